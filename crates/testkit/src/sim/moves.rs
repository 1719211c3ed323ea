//! Runs move jobs on every node that believes it is the controller, and checks each committed step.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use dmq_ids::Rng;
use dmq_metadata::moves::{CheckKind, Goal, GoalKind, JobId, JobSpec, JobState, Move};
use dmq_metadata::undo::Reconciler;
use dmq_metadata::{
    BrokerId, ClusterId, Command, DeleteTopic, Envelope, FeatureLevel, Image, IsrMember,
    LeaderRecovery, LogTime, Partition, Principal, Reply, RequestId, TopicRef, UpdatePartition,
    WallTime, advance, apply, throttle,
};
use dmq_rebalance::assessment::{PlanRequest, assess};
use dmq_rebalance::jobs::{self, Observed, Step};
use dmq_rebalance::sizes::Snapshot;
use dmq_replica::{Ack, CommittedWrite, DriverInput, Proposal, RequestError};
use uuid::Uuid;

use super::client::BROKERS;
use super::history::Violation;
use super::node::CLUSTER;
use super::params::{MS, Params, SECOND};
use super::responses::RoutedResponse;
use super::world::{Event, World};

/// The most unfinished jobs.
const JOBS_MAX: usize = 3;
const WAVE_SIZE: u32 = 2;

/// One process's job runner, which has at most one write in flight.
#[derive(Debug, Default)]
pub(super) struct Runner {
    writes: VecDeque<Command>,
    is_waiting: bool,
}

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

    /// Applies a command, and returns how many copies a job started with it.
    fn replay(&mut self, envelope: &Envelope) -> Result<u64, Violation> {
        let (before, mut started) = (self.image.clone(), 0);
        apply(&mut self.image, before.index().next(), envelope).map_err(|it| it.to_string())?;
        if let Command::EditMoveJob(write) = &envelope.command
            && let Some(old) = before.jobs().get(write.edit.id)
            && let Some(job) = self.image.jobs().get(old.id)
            && job.revision != old.revision
        {
            let copies = job.running().filter(|it| it.copies()).count();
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
        if self.image.active_brokers().len() < BROKERS {
            self.undisturbed.clear();
        }
        Ok(started)
    }

    fn is_clean(&self) -> bool {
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
            if let Some(envelope) = self.history.take_command(index)? {
                self.faults.job_copies += self.moves.replay(&envelope)?;
            } else {
                advance(&mut self.moves.image, index).map_err(|it| it.to_string())?;
            }
        }
        for node in 0..self.nodes.len() {
            self.take_job_turn(node);
        }
        Ok(())
    }

    fn take_job_turn(&mut self, node: usize) {
        let Some(process) = &mut self.nodes[node].process else {
            return;
        };
        let (status, runner) = (process.driver.status(), &mut process.runner);
        let (image, rng) = (&process.view.image, &mut self.moves.rng);
        let is_ready = status.is_leader() && process.view.last.term == status.term;
        if !is_ready || image.feature_level() < FeatureLevel::MOVE_JOBS {
            runner.writes.clear();
            return;
        }
        if runner.is_waiting {
            return;
        }
        let sizes = Snapshot::default();
        let observed = Observed {
            image,
            jobs: image.jobs(),
            sizes: &sizes,
            now: status.log_time,
            is_held: false,
        };
        if runner.writes.is_empty() {
            runner.writes = decide(observed, self.plan.chaos, rng).into();
        }
        let (other, write) = (
            interfere(image, self.plan.chaos, rng),
            runner.writes.pop_front(),
        );
        runner.is_waiting = write.is_some();
        // The other command goes first, so that it makes the decision stale.
        if let Some(command) = other {
            self.propose(node, command, dmq_replica::Reply::new(drop));
        }
        if let Some(command) = write {
            let reply = self.reply(|result: Result<CommittedWrite, RequestError>| {
                RoutedResponse::Job(result.is_ok_and(|it| match it.outcome {
                    Ok(Reply::TransactionDone(done)) => done.holds,
                    outcome => outcome.is_ok(),
                }))
            });
            self.propose(node, command, reply);
        }
    }

    pub(super) fn propose(
        &mut self,
        node: usize,
        command: Command,
        reply: dmq_replica::Reply<CommittedWrite>,
    ) {
        let envelope = Envelope {
            request_id: RequestId(Uuid::from_u128(self.moves.rng.next_u128())),
            principal: Principal::controller(),
            idempotency: None,
            log_time: LogTime::default(),
            wall_clock: WallTime(0),
            seed: 0,
            is_admin: true,
            state_budget: None,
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
    pub(super) fn on_job_response(&mut self, node: usize, is_done: bool) -> Result<(), Violation> {
        if let Some(process) = &mut self.nodes[node].process {
            process.runner.is_waiting = false;
            process.runner.writes.retain(|_| is_done);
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

fn decide(observed: Observed<'_>, is_chaos: bool, rng: &mut Rng) -> Vec<Command> {
    let unfinished: Vec<_> = observed.jobs.unfinished().collect();
    if is_chaos && unfinished.len() < JOBS_MAX && rng.once_in(10) {
        return submission(observed, rng).unwrap_or_default();
    }
    if let Some(job) = rng.pick(&unfinished) {
        match jobs::next_step(job, observed) {
            Step::Write(command) => return vec![*command],
            Step::Plan => return jobs::plan_again(job, observed),
            Step::Wait(_) => {}
        }
    }
    let due = Reconciler::default().due(observed.image, observed.jobs, Duration::ZERO);
    due.into_iter().map(Command::Transaction).collect()
}

/// Submits a throttled goal or plan file for a few topics.
fn submission(observed: Observed<'_>, rng: &mut Rng) -> Option<Vec<Command>> {
    let (image, mut goal) = (observed.image, Goal::default());
    let topics = image.topics_by_name(None).skip(rng.below(3)).take(3);
    goal.topics = topics.map(|it| it.name.to_string()).collect();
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
    let plan = assess(image, observed.jobs, observed.sizes, &request).ok()?;
    let mut spec = JobSpec::new(Principal::anonymous(), request.goal);
    (spec.throttle, spec.limits.wave_size) = (request.throttle, WAVE_SIZE);
    spec.accepted = CheckKind::ALL.to_vec();
    Some(
        jobs::submit(JobId(image.index().0), spec, &plan, observed, None)
            .ok()?
            .1,
    )
}

/// Sometimes pauses, resumes or cancels a job, or completes a copy.
fn interfere(image: &Image, is_chaos: bool, rng: &mut Rng) -> Option<Command> {
    let unfinished: Vec<_> = image.jobs().unfinished().collect();
    if let Some(job) = rng.pick(&unfinished) {
        let state = match (job.state, rng.below(100)) {
            (JobState::Paused, 0..20) => Some(JobState::Running),
            (JobState::Running, 0..5) if is_chaos => Some(JobState::Paused),
            (_, 99) if is_chaos => Some(JobState::Cancelling),
            _ => None,
        };
        if let Some(state) = state {
            return Some(jobs::set_state(job, state, image));
        }
    }
    let moving: Vec<_> = image.moving_partitions().collect();
    let row = rng.pick(&moving).filter(|_| rng.once_in(4))?;
    let topic = TopicRef::Id(row.topic_id);
    let Some(leader) = row.leader else {
        // Its only complete replica may be gone for good.
        return (!is_chaos).then_some(Command::DeleteTopic(DeleteTopic { topic }));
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
