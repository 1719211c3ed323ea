//! Paces the rounds in which each unfinished job takes one step, followed by the clean-up.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::time::Duration;

use dmq_metadata::LogIndex;
use dmq_metadata::moves::{JobId, JobState, Jobs, MoveJob};

use crate::LocalState;

/// How often decisions are repeated while the image stays the same, because sizes and time change.
const TICK: Duration = Duration::from_secs(1);
/// The shortest time between two rounds that write nothing.
const BUSY_INTERVAL: Duration = Duration::from_millis(20);
/// The same while there is no job.
const IDLE_INTERVAL: Duration = Duration::from_millis(100);
/// A round that writes nothing is followed by a rest that is this many times as long. Large jobs
/// that only wait would otherwise take a whole core under a stream of writes.
const REST_FACTOR: u32 = 4;
/// Keeps a lasting rejection from filling the log.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Which sizes a round waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refresh {
    /// Sizes that are measured from now on. A new controller has none, and a job that accepts
    /// unknown sizes would not wait for them.
    Fresh,
    /// Sizes that are recent enough for moves to start.
    Recent,
}

/// The time until the next turn, unless the caller wakes the scheduler or has refreshed its sizes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pause {
    pub time: Duration,
    /// Whether a new log entry ends it too.
    pub ends_on_change: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    Job(JobId),
    CleanUp,
}

pub(super) enum Turn {
    Take(Task),
    Refresh(Refresh),
    Wait(Pause),
}

#[derive(Debug, Default)]
pub(super) struct Rounds {
    phase: Phase,
    /// What remains of the current round.
    tasks: VecDeque<Task>,
    /// The index of the image when the last round started.
    index: LogIndex,
    /// Whether the next round starts without a rest.
    is_hurried: bool,
    /// Whether the brokers have had the time to report their disks.
    has_reports: bool,
    /// When each task may write again after a rejection.
    delayed: BTreeMap<Task, Duration>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    #[default]
    Due,
    Refreshing,
    Stepping {
        since: Duration,
    },
    Resting {
        until: Duration,
    },
}

impl Task {
    pub(super) fn job(self) -> Option<JobId> {
        match self {
            Self::Job(id) => Some(id),
            Self::CleanUp => None,
        }
    }
}

impl Rounds {
    pub(super) fn next(&mut self, local: LocalState<'_>) -> Turn {
        let (now, jobs) = (local.now, local.image.jobs());
        let interval = match jobs.unfinished().next() {
            Some(_) => BUSY_INTERVAL,
            None => IDLE_INTERVAL,
        };
        let wait = |until: Duration, ends_on_change| {
            let time = until.saturating_sub(now);
            Turn::Wait(Pause {
                time,
                ends_on_change,
            })
        };
        loop {
            self.phase = match self.phase {
                Phase::Due => {
                    self.start(jobs, local);
                    if let Some(refresh) = self.refresh(jobs) {
                        self.phase = Phase::Refreshing;
                        return Turn::Refresh(refresh);
                    }
                    Phase::Stepping { since: now }
                }
                Phase::Stepping { since } => {
                    if let Some(task) = self.tasks.pop_front() {
                        return Turn::Take(task);
                    }
                    let rest = (now.saturating_sub(since) * REST_FACTOR).clamp(interval, TICK);
                    Phase::Resting { until: now + rest }
                }
                Phase::Resting { until } if self.has_rested(until, local) => Phase::Due,
                Phase::Resting { until } if now < until => return wait(until, false),
                Phase::Resting { until } => return wait(until + TICK, true),
                Phase::Refreshing => return wait(now + TICK, false),
            };
        }
    }

    pub(super) fn hurry(&mut self) {
        self.is_hurried = true;
    }

    pub(super) fn refreshed(&mut self, now: Duration) {
        if matches!(self.phase, Phase::Refreshing) {
            self.phase = Phase::Stepping { since: now };
        }
    }

    pub(super) fn delay(&mut self, task: Task, now: Duration) {
        self.delayed.insert(task, now + RETRY_DELAY);
    }

    fn has_rested(&self, until: Duration, local: LocalState<'_>) -> bool {
        let has_changed = local.image.index() != self.index;
        self.is_hurried || (has_changed && local.now >= until) || local.now >= until + TICK
    }

    fn start(&mut self, jobs: &Jobs, local: LocalState<'_>) {
        self.index = local.image.index();
        self.is_hurried = false;
        self.delayed.retain(|_, until| *until > local.now);
        let tasks = jobs.unfinished().map(|job| Task::Job(job.id));
        self.tasks = (tasks.chain([Task::CleanUp]))
            .filter(|task| !self.delayed.contains_key(task))
            .collect();
    }

    fn refresh(&mut self, jobs: &Jobs) -> Option<Refresh> {
        let may_start = |job: &MoveJob| {
            job.state == JobState::Running && !job.is_stale && job.pending_count() > 0
        };
        if jobs.unfinished().next().is_some() && !mem::replace(&mut self.has_reports, true) {
            Some(Refresh::Fresh)
        } else {
            jobs.unfinished().any(may_start).then_some(Refresh::Recent)
        }
    }
}
