//! Schedules the steps of move jobs, the disk guard and the clean-up after moves.
//! [`dmq_rebalance::jobs`] decides each step. See `docs/development/move-jobs.md`.
//!
//! The caller works in turns, so that each decision sees the one before. In a turn, it calls
//! [`Scheduler::step`], and then commits all that [`Scheduler::next_writes`] returns. A plan takes
//! seconds, so it is made outside of the turns, and takes one for each of its writes.

mod rounds;
mod writes;

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use dmq_metadata::events::{EventSubject, Evidence};
use dmq_metadata::moves::{JobId, JobState, MoveJob};
use dmq_metadata::undo::Reconciler;
use dmq_metadata::{Command, Image, Partition, Principal, TopicName};
use dmq_rebalance::disks::{Overflow, overflowing};
use dmq_rebalance::jobs::{self, Observed, Reason, Step};
use dmq_rebalance::sizes::Snapshot;
use dmq_replica::RequestError;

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

/// Something to log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A job has completed, or has been cancelled.
    Finished(JobId, JobState),
    Failed(JobId, String),
    /// The disk guard has reverted a copy, which may be a job's.
    Reverted(Option<JobId>, String),
    /// A write has failed unexpectedly, and will be retried.
    Retrying(Option<JobId>, String),
}

/// Why a job has taken no step.
#[derive(Clone, Debug)]
pub struct Wait {
    /// What it waits for, or the error after which it waits to retry.
    pub reason: Result<Reason, String>,
    pub decided_at: Duration,
}

/// The memory of the controller during one term.
#[derive(Debug, Default)]
pub struct Scheduler {
    waits: BTreeMap<JobId, Wait>,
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
    notices: Vec<Notice>,
}

#[derive(Debug)]
enum Pending {
    Writes(Writes),
    /// It is conditional on the partition as it was when the revert was found safe.
    Revert(Overflow, Arc<Partition>),
}

/// Returns what the steps and the plans of jobs are decided from.
pub fn observe<'a>(local: LocalState<'a>, sizes: &'a Snapshot) -> Observed<'a> {
    Observed {
        image: local.image,
        sizes,
        now: local.status.log_time.max(local.image.log_time()),
        is_held: local.status.is_leadership_frozen,
    }
}

impl Scheduler {
    pub fn waits(&self) -> &BTreeMap<JobId, Wait> {
        &self.waits
    }

    /// Starts a turn. The disk guard comes first, so that it waits for at most one step.
    pub fn step(&mut self, seen: Observations<'_>) -> Action {
        let local = seen.local;
        self.guard_disks(seen);
        if !self.backlog.is_empty() {
            return Action::Continue;
        }
        match self.rounds.next(local) {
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
                Pending::Revert(overflow, row) => return Some(revert(&overflow, &row, local)),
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
        let observed = observe(seen.local, seen.sizes);
        let is_due = |job: &&MoveJob| self.planning != Some(id) && !job.state.is_finished();
        let Some(job) = observed.image.jobs().get(id).filter(is_due) else {
            return Action::Continue;
        };
        match jobs::next_step(job, observed) {
            Step::Write(command) => {
                let writes = Writes::one(*command, Purpose::Step(id));
                self.backlog.push_back(Pending::Writes(writes));
                self.waits.remove(&id);
            }
            Step::Wait(reason) => self.wait(id, Ok(reason), seen.local.now),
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
        for transaction in self.reconciler.due(local.image) {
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
        let has_job = |key| image.jobs().running(key).is_some();
        for overflow in overflowing(image, seen.samples, has_job) {
            let (topic, number) = overflow.partition;
            let row = image.partition(topic, number).cloned();
            self.backlog
                .extend(row.map(|row| Pending::Revert(overflow, row)));
        }
    }

    fn wait(&mut self, id: JobId, reason: Result<Reason, String>, decided_at: Duration) {
        self.waits.insert(id, Wait { reason, decided_at });
    }

    /// Fails the job if no retry can get past `error`, and returns whether it does.
    fn fail_if_lasting(&mut self, id: JobId, error: &WriteError, image: &Image) -> bool {
        if let WriteError::Request(RequestError::Rejected(rejection)) = error
            && let Some(job) = image.jobs().get(id)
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
            self.wait(id, Err(error.to_string()), now);
        }
        self.notices.push(Notice::Retrying(job, error.to_string()));
    }

    fn report_end(&mut self, id: JobId, image: &Image) {
        let job = image.jobs().get(id);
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

/// Uses the jobs as they are now, because each revert changes its job's revision.
fn revert(overflow: &Overflow, row: &Partition, local: LocalState<'_>) -> Writes {
    let job = local.image.jobs().running(row.key()).map(|job| job.id);
    let topic = local
        .image
        .topic_by_id(row.topic_id)
        .map(|topic| &topic.name);
    let evidence = topic.map(|name| Evidence {
        subject: EventSubject::Topic(name.clone()),
        text: overflow.to_string(),
    });
    let (topic, number) = (topic.map_or("", TopicName::as_str), row.partition_id);
    let message = format!("reverted the move of {topic}:{number}: {overflow}");
    Writes {
        account: Principal::controller(),
        evidence: Vec::from_iter(evidence),
        commands: jobs::revert(overflow, row, observe(local, &Snapshot::default())),
        purpose: Purpose::Revert(job, message),
    }
}

#[cfg(test)]
mod tests;
