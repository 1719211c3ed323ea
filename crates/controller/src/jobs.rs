//! Schedules the steps of move jobs, the disk guard and the clean-up after moves.
//! [`dmq_rebalance::jobs`] decides each step. See `docs/development/move-jobs.md`.
//!
//! The caller works in turns, so that each decision sees the one before. In a turn, it calls
//! [`Scheduler::step`], and then commits all that [`Scheduler::next_writes`] returns. A plan takes
//! seconds, so it is made outside of the turns, and takes one for each of its writes.

mod board;
mod legacy;
mod rounds;
mod writes;

use std::collections::VecDeque;
use std::mem;
use std::time::Duration;

use dmq_metadata::events::{EventSubject, Evidence};
use dmq_metadata::moves::{JobId, JobState, MoveJob};
use dmq_metadata::undo::Reconciler;
use dmq_metadata::{Command, Image, Principal, TopicName};
use dmq_rebalance::disks::{Overflow, overflowing};
use dmq_rebalance::jobs::{self, Observed, Step};
use dmq_rebalance::sizes::Snapshot;
use dmq_replica::RequestError;

pub use self::board::{Board, Wait};
pub use self::legacy::Staged;
pub use self::rounds::{Pause, Refresh};
use self::rounds::{Rounds, Task, Turn};
pub use self::writes::{Purpose, WriteError, Writes, barrier, effect, rejected};
use crate::LocalState;

/// A fraction of the time between two samples of the copies.
const GUARD_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug)]
pub struct Observations<'a> {
    pub local: LocalState<'a>,
    /// The brokers' latest reports about all partitions.
    pub sizes: &'a Snapshot,
    /// Their latest reports about the moving ones.
    pub samples: &'a Snapshot,
    /// Whether no plan is being made or stored.
    pub may_plan: bool,
}

/// What the caller does after a turn.
#[derive(Debug)]
pub enum Action {
    /// Take the next turn.
    Continue,
    Wait(Pause),
    /// Ask the brokers for sizes while the turns go on, and then call [`Scheduler::refreshed`].
    Refresh(Refresh),
    /// Store the result of [`jobs::plan_again`], and then call [`Scheduler::end_planning`].
    Plan(Box<MoveJob>),
}

/// Something to log or to show to users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A job has completed, or has been cancelled.
    Finished(JobId, JobState),
    /// A job has failed, or was lost on its way to the log.
    Failed(JobId, String),
    /// The disk guard has reverted a copy, which may be a job's.
    Reverted(Option<JobId>, String),
    /// A write has failed unexpectedly, and will be retried.
    Retrying(Option<JobId>, String),
}

/// The memory of the controller during one term.
#[derive(Debug, Default)]
pub struct Scheduler {
    board: Board,
    rounds: Rounds,
    reconciler: Reconciler,
    /// What remains to be done in this turn.
    backlog: VecDeque<Pending>,
    /// The task whose step is being decided.
    deciding: Option<Task>,
    /// The job that is getting a new plan, and takes no step meanwhile.
    planning: Option<JobId>,
    /// `None` until the turn after a check, so that a slow one cannot starve the steps.
    next_guard: Option<Duration>,
    next_replication: Duration,
    notices: Vec<Notice>,
}

#[derive(Debug)]
enum Pending {
    Writes(Writes),
    /// It is conditional on the partition as it was in the image, where it was found safe.
    Revert(Overflow, Box<Image>),
    /// Follows the writes that move the jobs from memory to the log.
    EndOfReplication,
}

impl Scheduler {
    pub fn board(&self) -> &Board {
        &self.board
    }

    /// Starts a turn. The disk guard comes first, so that it waits for at most one step.
    pub fn step(&mut self, seen: Observations<'_>) -> Action {
        let local = seen.local;
        self.guard_disks(seen);
        if self.backlog.is_empty() && seen.may_plan && local.now >= self.next_replication {
            self.replicate(local);
        }
        if !self.backlog.is_empty() {
            return Action::Continue;
        }
        match self.rounds.next(self.board.jobs(local.image), local) {
            Turn::Take(task) => {
                self.deciding = Some(task);
                let action = match task {
                    Task::Job(id) => self.step_job(id, seen),
                    Task::CleanUp => self.clean_up(local),
                };
                self.deciding = None;
                action
            }
            Turn::Refresh(refresh) => Action::Refresh(refresh),
            Turn::Wait(mut pause) => {
                if local.image.counts().moving_partitions > 0 {
                    let next_guard = self.next_guard.get_or_insert(local.now + GUARD_INTERVAL);
                    pause.time = pause.time.min(next_guard.saturating_sub(local.now));
                }
                Action::Wait(pause)
            }
        }
    }

    /// Reports that a step has panicked. Only its own task is delayed.
    pub fn recover(&mut self, error: String, now: Duration) {
        let task = self.deciding.take().unwrap_or(Task::CleanUp);
        self.retry(task, &WriteError::Internal(error), now);
    }

    /// Returns the turn's next writes. Report their result to [`Self::finish`].
    pub fn next_writes(&mut self, local: LocalState<'_>) -> Option<Writes> {
        loop {
            match self.backlog.pop_front()? {
                Pending::Writes(writes) => return Some(writes),
                Pending::Revert(..) if local.status.is_leadership_frozen => {}
                Pending::Revert(overflow, image) => {
                    return Some(self.revert(&overflow, &image, local));
                }
                Pending::EndOfReplication => self.board.in_memory = None,
            }
        }
    }

    pub fn finish(
        &mut self,
        purpose: Purpose,
        result: Result<(), WriteError>,
        local: LocalState<'_>,
    ) {
        match (purpose, result) {
            (Purpose::Step(id) | Purpose::Plan(id) | Purpose::Failure(id), Ok(())) => {
                self.rounds.hurry();
                self.report_end(id, local.image);
            }
            (Purpose::Step(id), Err(error)) => {
                if !self.fail_if_lasting(id, &error, local.image) {
                    self.retry(Task::Job(id), &error, local.now);
                }
            }
            (Purpose::Plan(id), Err(error)) => {
                if !self.fail_if_lasting(id, &error, local.image) {
                    self.report(Some(id), &error, local.now);
                }
            }
            (Purpose::Failure(id), Err(error)) => self.retry(Task::Job(id), &error, local.now),
            (Purpose::CleanUp, Ok(())) => self.rounds.hurry(),
            (Purpose::CleanUp, Err(error)) => self.retry(Task::CleanUp, &error, local.now),
            (Purpose::Revert(job, message), Ok(())) => {
                self.notices.push(Notice::Reverted(job, message));
            }
            (Purpose::Revert(job, _), Err(error)) => self.report(job, &error, local.now),
            (Purpose::Replication(_), Ok(())) => {}
            (Purpose::Replication(id), Err(error)) => {
                let message = format!("failed to replicate job {id}; submit it again: {error}");
                self.notices.push(Notice::Failed(id, message));
            }
        }
    }

    /// Starts another round of steps as soon as this one ends.
    pub fn wake(&mut self) {
        self.rounds.hurry();
    }

    pub fn refreshed(&mut self, now: Duration) {
        self.rounds.refreshed(now);
    }

    pub fn start_planning(&mut self, id: JobId) {
        self.planning = Some(id);
    }

    pub fn end_planning(&mut self) {
        self.planning = None;
    }

    pub fn take_notices(&mut self) -> Vec<Notice> {
        mem::take(&mut self.notices)
    }

    fn step_job(&mut self, id: JobId, seen: Observations<'_>) -> Action {
        let observed = self.board.observe(seen.local, seen.sizes);
        let is_due = |job: &&MoveJob| self.planning != Some(id) && !job.state.is_finished();
        let Some(job) = observed.jobs.get(id).filter(is_due) else {
            return Action::Continue;
        };
        match jobs::next_step(job, observed) {
            Step::Write(command) => {
                let writes = Writes::one(*command, Purpose::Step(id));
                self.backlog.push_back(Pending::Writes(writes));
                self.board.waits.remove(&id);
            }
            Step::Wait(reason) => self.board.wait(id, Ok(reason), seen.local.now),
            Step::Plan if seen.may_plan => {
                self.planning = Some(id);
                return Action::Plan(Box::new(job.clone()));
            }
            Step::Plan => {}
        }
        Action::Continue
    }

    /// Restores the throttles and minimums that no copy needs.
    fn clean_up(&mut self, local: LocalState<'_>) -> Action {
        let jobs = self.board.jobs(local.image);
        for transaction in self.reconciler.due(local.image, jobs, local.now) {
            let command = Command::Transaction(transaction);
            let writes = Writes::one(command, Purpose::CleanUp);
            self.backlog.push_back(Pending::Writes(writes));
        }
        Action::Continue
    }

    /// Reverts the copies that are about to fill a disk, including those of other tools. All reverts
    /// share a turn, so that no step delays them or changes what they assume.
    fn guard_disks(&mut self, seen: Observations<'_>) {
        let LocalState { now, image, .. } = seen.local;
        if now < *self.next_guard.get_or_insert(now + GUARD_INTERVAL) {
            return;
        }
        self.next_guard = None;
        if seen.samples.reports.is_empty() {
            return;
        }
        let jobs = self.board.jobs(image);
        for overflow in overflowing(image, seen.samples, |key| jobs.running(key).is_some()) {
            let image = Box::new(image.clone());
            self.backlog.push_back(Pending::Revert(overflow, image));
        }
    }

    /// Uses the jobs as they are now, because each revert changes its job's revision.
    fn revert(&self, overflow: &Overflow, found_in: &Image, local: LocalState<'_>) -> Writes {
        let sizes = Snapshot::default();
        let observed = Observed {
            image: found_in,
            ..self.board.observe(local, &sizes)
        };
        let job = observed.jobs.running(overflow.partition).map(|it| it.id);
        let (topic, partition) = overflow.partition;
        let topic = found_in.topic_by_id(topic).map(|it| &it.name);
        let evidence = topic.map(|name| Evidence {
            subject: EventSubject::Topic(name.clone()),
            text: overflow.to_string(),
        });
        let topic = topic.map_or("", TopicName::as_str);
        let message = format!("reverted the move of {topic}:{partition}: {overflow}");
        Writes {
            account: Principal::controller(),
            evidence: Vec::from_iter(evidence),
            commands: jobs::revert(overflow, observed),
            purpose: Purpose::Revert(job, message),
        }
    }

    /// Fails the job if no retry can get past `error`, and returns whether it does.
    fn fail_if_lasting(&mut self, id: JobId, error: &WriteError, image: &Image) -> bool {
        if let WriteError::Request(RequestError::Rejected(rejection)) = error
            && let Some(job) = self.board.jobs(image).get(id)
            && let Some(command) = jobs::rejected(job, rejection)
        {
            let writes = Writes::one(command, Purpose::Failure(id));
            self.backlog.push_front(Pending::Writes(writes));
            return true;
        }
        false
    }

    fn retry(&mut self, task: Task, error: &WriteError, now: Duration) {
        if error.is_unexpected() {
            self.rounds.delay(task, now);
        }
        self.report(task.job(), error, now);
    }

    fn report(&mut self, job: Option<JobId>, error: &WriteError, now: Duration) {
        if !error.is_unexpected() {
            return;
        }
        if let Some(id) = job {
            self.board.wait(id, Err(error.to_string()), now);
        }
        self.notices.push(Notice::Retrying(job, error.to_string()));
    }

    fn report_end(&mut self, id: JobId, image: &Image) {
        let job = self.board.jobs(image).get(id);
        let Some(job) = job.filter(|it| it.state.is_finished()) else {
            return;
        };
        self.notices.push(match (job.state, &job.progress.error) {
            (JobState::Failed, Some(error)) => {
                Notice::Failed(id, format!("job {id} failed: {error}"))
            }
            (state, _) => Notice::Finished(id, state),
        });
    }
}

#[cfg(test)]
mod tests;
