//! Runs move jobs on every node that believes it is the controller, and checks each committed step.

use std::collections::BTreeSet;
use std::time::Duration;

use dmq_controller::jobs::{Notice, effect};
use dmq_controller::{LocalState, active_term};
use dmq_ids::{Rng, Term};
use dmq_metadata::moves::{CheckKind, Goal, GoalKind, JobId, JobSpec, JobState, Move};
use dmq_metadata::{
    BrokerId, ClusterId, Command, DeleteTopic, Envelope, Image, IsrMember, LeaderRecovery, LogTime,
    Partition, Principal, RequestId, TopicRef, UpdatePartition, WallTime, advance, apply, throttle,
};
use dmq_rebalance::assessment::{PlanRequest, assess};
use dmq_rebalance::jobs::{self, Observed};
use dmq_rebalance::sizes::Snapshot;
use dmq_replica::{Ack, CommittedWrite, DriverInput, Proposal, Reply, RequestError};
use uuid::Uuid;

use super::brokers::BUSY;
use super::client::BROKERS;
use super::history::Violation;
use super::node::CLUSTER;
use super::params::{MS, Params, SECOND};
use super::responses::RoutedResponse;
use super::runner::Runner;
use super::world::{Event, World};

/// The most unfinished jobs.
const JOBS_MAX: usize = 3;
const WAVE_SIZE: u32 = 2;

/// Replays the committed log one entry at a time, because a node's views skip entries.
pub(super) struct Moves {
    rng: Rng,
    image: Image,
    /// The jobs since whose last edit all brokers were up. Copies to the others have their own limit.
    undisturbed: BTreeSet<JobId>,
}

impl Moves {
    pub(super) fn new(params: &Params) -> Self {
        Self {
            rng: Rng::new(params.seed),
            image: Image::new(ClusterId::parse(CLUSTER).expect("a valid cluster ID")),
            undisturbed: BTreeSet::new(),
        }
    }

    /// Applies the next entry, and returns how many copies a job started with it.
    pub(super) fn replay(&mut self, envelope: Option<&Envelope>) -> Result<u64, Violation> {
        let index = self.image.index().next();
        let Some(envelope) = envelope else {
            advance(&mut self.image, index).map_err(|it| it.to_string())?;
            return Ok(0);
        };
        let (before, mut started) = (self.image.clone(), 0);
        apply(&mut self.image, index, envelope).map_err(|it| it.to_string())?;
        if let Command::EditMoveJob(write) = &envelope.command
            && let Some(old) = before.jobs().get(write.edit.id)
            && let Some(job) = self.image.jobs().get(old.id)
            && job.revision != old.revision
        {
            // A copy that has caught up may still wait for a heartbeat, but loads no broker.
            let is_copying = |running: &&Move| {
                let row = before.partition(running.partition.0, running.partition.1);
                row.is_some_and(|row| running.added().any(|id| !row.is_in_sync(id)))
            };
            let copies = job.running().filter(is_copying).count();
            for row in self.image.moving_partitions() {
                let was = before.partition(row.topic_id, row.partition_id);
                let is_new = |id: &&BrokerId| was.is_some_and(|it| !it.is_replica(**id));
                for id in row.replicas.iter().filter(is_new) {
                    let problem = if old.state != JobState::Running {
                        "while it was not running"
                    } else if copies > WAVE_SIZE as usize && self.undisturbed.contains(&job.id) {
                        "beyond its limit"
                    } else if !is_throttled(&self.image, row, *id) {
                        "without a throttle"
                    } else {
                        started += 1;
                        continue;
                    };
                    return Err(format!("a job started a copy {problem}: {job:?}"));
                }
            }
            self.undisturbed.insert(job.id);
        }
        if self.image.active_brokers().len() < self.image.brokers().count().max(BROKERS) {
            self.undisturbed.clear();
        }
        Ok(started)
    }

    pub(super) fn is_clean(&self) -> bool {
        let mut topics = self.image.topics();
        self.image.jobs().unfinished().next().is_none()
            && self.image.moving_partitions().next().is_none()
            && throttle::rate(&self.image).is_none()
            && topics.all(|it| it.configs.own(throttle::LISTS[1]).is_none())
    }
}

impl World {
    /// Checks the new entries, and gives each controller a turn.
    pub(super) fn run_moves(&mut self) -> Result<(), Violation> {
        if !self.requests.quiet {
            self.after(20 * MS, Event::Moves);
        }
        while self.moves.image.index() < self.history.last() {
            let index = self.moves.image.index().next();
            let envelope = self.history.take_command(index)?;
            self.faults.job_copies += self.moves.replay(envelope.as_ref())?;
        }
        for node in 0..self.nodes.len() {
            self.take_job_turn(node);
        }
        Ok(())
    }

    pub(super) fn take_job_turn(&mut self, node: usize) {
        let Some(process) = &mut self.nodes[node].process else {
            return;
        };
        let status = process.driver.status();
        let image = &process.view.image;
        let Some(term) = active_term(&status) else {
            return;
        };
        let runner = &mut process.runner;
        if runner.term != term {
            *runner = Runner::new(term);
        }
        let local = LocalState {
            now: Duration::from_micros(self.time.now),
            image,
            status: &status,
        };
        let unknown = Snapshot::default();
        let sizes = process
            .controller
            .tenure
            .as_ref()
            .map_or(&unknown, |it| &it.sizes);
        let is_chaos = self.plan.chaos;
        let rng = &mut self.moves.rng;
        // The model brokers take minutes to copy, so their administrator acts less often.
        let is_acting = !self.params.outages || rng.once_in(8);
        if is_acting && is_chaos && image.jobs().unfinished().count() < JOBS_MAX && rng.once_in(10)
        {
            runner.submit(local, sizes, |observed| submission(observed, rng));
        }
        let write = runner.poll(local, sizes, rng);
        let notices = runner.take_notices();
        let reverts = notices
            .iter()
            .filter(|it| matches!(it, Notice::Reverted(..)));
        self.faults.reverted_copies += reverts.count() as u64;
        let other = is_acting
            .then(|| administer(image, is_chaos, rng))
            .flatten();
        let other = other.or_else(|| {
            self.params
                .moves
                .then(|| complete_copy(image, is_chaos, rng))?
        });
        // The other command goes first, so that it makes the decision stale.
        if let Some(command) = other {
            self.propose(node, command, Reply::new(drop));
        }
        if let Some(command) = write {
            let reply = self.reply(move |result: Result<CommittedWrite, RequestError>| {
                RoutedResponse::Job(term, result.and_then(|it| effect(it.outcome)))
            });
            self.propose(node, command, reply);
        }
    }

    pub(super) fn propose(&mut self, node: usize, command: Command, reply: Reply<CommittedWrite>) {
        let envelope = Envelope {
            request_id: RequestId(Uuid::from_u128(self.moves.rng.next_u128())),
            principal: Principal::controller(),
            idempotency: None,
            log_time: LogTime::default(),
            wall_clock: WallTime(0),
            seed: 0,
            is_admin: true,
            state_budget: None,
            evidence: Vec::new(),
            command,
        };
        let proposal = Proposal {
            envelope,
            ack: Ack::Applied,
            weight: 1,
        };
        let pid = self.nodes[node].pid;
        self.queue_driver(node, pid, DriverInput::Propose(proposal, reply));
    }

    #[expect(
        clippy::unnecessary_wraps,
        reason = "all response handlers share one signature"
    )]
    pub(super) fn on_job_response(
        &mut self,
        node: usize,
        term: Term,
        result: Result<(), RequestError>,
    ) -> Result<(), Violation> {
        let process = self.nodes[node].process.as_mut();
        if let Some(process) = process.filter(|it| it.runner.term == term) {
            let local = LocalState {
                now: Duration::from_micros(self.time.now),
                image: &process.view.image,
                status: &process.driver.status(),
            };
            process.runner.on_response(result, local);
        }
        Ok(())
    }

    /// Checks that every job ends after the faults, and leaves nothing behind.
    pub(super) fn finish_jobs(&mut self) -> Result<(), Violation> {
        if self.run(self.time.now + 60 * SECOND, |it| it.moves.is_clean())? {
            return Ok(());
        }
        let jobs: Vec<_> = self.moves.image.jobs().unfinished().collect();
        let moving: Vec<_> = self.moves.image.moving_partitions().collect();
        Err(format!(
            "jobs, moves or throttles remain after the faults: {jobs:?}, {moving:?}"
        ))
    }
}

/// Submits a throttled goal or plan file for a few topics.
fn submission(observed: Observed<'_>, rng: &mut Rng) -> Option<(JobId, Vec<Command>)> {
    let (image, mut goal) = (observed.image, Goal::default());
    // The invariants of quarantines rely on the replicas of `BUSY`.
    let topics = image.topics_by_name(None).filter(|it| it.id != BUSY);
    let topics = topics.skip(rng.below(3)).take(3);
    goal.topics = topics.map(|it| it.name.to_string()).collect();
    if goal.topics.is_empty() {
        return None;
    }
    let mut request = PlanRequest::new(goal);
    match rng.below(4) {
        0 => {
            request.goal.kind = GoalKind::Drain;
            request.goal.brokers = vec![BrokerId(1)];
        }
        1 => {
            request.goal.kind = GoalKind::ReplicationFactor;
            request.goal.replication_factor = 1 + rng.scaled(3);
        }
        2 => {
            let rows = image
                .partitions()
                .filter(|it| request.goal.covers(image, it));
            let moves =
                rows.map(|it| Move::new(it.key(), Vec::new(), vec![BrokerId(1 + rng.scaled(3))]));
            let moves: Vec<_> = moves.collect();
            (request.goal, request.moves) = (Goal::file(&moves), Some(moves));
        }
        _ => {}
    }
    request.throttle = Some(rng.between(1, 2) * 1_000_000);
    let plan = assess(image, observed.sizes, &request).ok()?;
    let mut spec = JobSpec::new(Principal::anonymous(), request.goal);
    (spec.throttle, spec.limits.wave_size) = (request.throttle, WAVE_SIZE);
    spec.accepted = CheckKind::ALL.to_vec();
    jobs::submit(JobId(image.index().0), spec, &plan, observed, None).ok()
}

/// Sometimes pauses, resumes or cancels a job.
fn administer(image: &Image, is_chaos: bool, rng: &mut Rng) -> Option<Command> {
    let unfinished: Vec<_> = image.jobs().unfinished().collect();
    let job = rng.pick(&unfinished)?;
    let state = match (job.state, rng.below(100)) {
        (JobState::Paused, 0..20) => JobState::Running,
        (JobState::Running, 0..5) if is_chaos => JobState::Paused,
        (_, 99) if is_chaos => JobState::Cancelling,
        _ => return None,
    };
    Some(jobs::set_state(job, state, image))
}

/// Sometimes reports a copy as complete, for brokers that have no logs.
fn complete_copy(image: &Image, is_chaos: bool, rng: &mut Rng) -> Option<Command> {
    let moving: Vec<_> = image.moving_partitions().collect();
    let row = rng.pick(&moving).filter(|_| rng.once_in(4))?;
    let topic = TopicRef::Id(row.topic_id);
    let Some(leader) = row.leader else {
        // Its only complete replica may be gone for good.
        return (!is_chaos).then_some(Command::DeleteTopic(DeleteTopic::new(topic)));
    };
    let is_recovered = row.recovery == LeaderRecovery::Recovered;
    let isr = row
        .replicas
        .iter()
        .filter(|id| is_recovered || **id == leader);
    Some(Command::UpdatePartition(UpdatePartition {
        topic,
        partition_id: row.partition_id,
        broker_id: leader,
        broker_epoch: image.broker(leader)?.epoch,
        leader_epoch: row.leader_epoch,
        partition_epoch: row.partition_epoch,
        new_isr: isr
            .map(|&broker_id| IsrMember {
                broker_id,
                broker_epoch: None,
            })
            .collect(),
        recovery: LeaderRecovery::Recovered,
    }))
}

fn is_throttled(image: &Image, row: &Partition, broker: BrokerId) -> bool {
    let topic = image.topic_by_id(row.topic_id);
    let followers = topic.and_then(|it| it.configs.own(throttle::LISTS[1]));
    let entry = format!("{}:{broker}", row.partition_id);
    followers.is_some_and(|list| list.split(',').any(|it| it == entry))
}
