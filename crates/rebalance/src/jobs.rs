//! Decides what a move job does next. See `docs/development/move-jobs.md`.

pub(crate) mod draft;
mod finish;
mod requests;
mod running;
mod wave;

use std::fmt;

use dmq_metadata::moves::{GoalKind, JobId, JobState, MoveJob};
use dmq_metadata::{BrokerId, Command, Image, LogTime};

use self::draft::Draft;
pub use self::requests::{plan_again, rejected, set_state, set_throttle, submit, submitted};
pub use self::running::revert;
use crate::disks::{DELETE_DELAY, DiskWait};
use crate::sizes::Snapshot;

/// The most moves or elections in one write.
const BATCH_MAX: usize = 250;
/// How long it can take for the space of a removed replica to be freed and reported.
const BACKOFF_MS: u64 = DELETE_DELAY.as_secs() * 1_500;

/// What the controller knows when it decides.
#[derive(Clone, Copy)]
pub struct Observed<'a> {
    pub image: &'a Image,
    pub sizes: &'a Snapshot,
    /// The controller's log time, which advances between entries too.
    pub now: LogTime,
    /// Whether a held broker keeps all leaders and replicas as they are.
    pub is_held: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Commit this, and decide again.
    Write(Box<Command>),
    /// Commit the result of [`plan_again`].
    Plan,
    Wait(Reason),
}

/// Why a job takes no step. `partition` names the first move that this applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    Stale,
    Held,
    Paused,
    Copies,
    OtherJob { partition: String, job: JobId },
    Disk { partition: String, wait: DiskWait },
    Backoff { partition: String },
    Quarantined { partition: String, broker: BrokerId },
    Unthrottled { partition: String, broker: BrokerId },
}

/// Returns the next step of an unfinished job. Do not call it while the job's plan is being stored.
pub fn next_step(job: &MoveJob, observed: Observed<'_>) -> Step {
    if job.is_stale {
        return Step::Wait(Reason::Stale);
    }
    if observed.is_held {
        return Step::Wait(Reason::Held);
    }
    let mut draft = Draft::new(job, observed);
    for part in [
        Draft::settle,
        Draft::adopt,
        Draft::cancel,
        Draft::keep_writable,
        Draft::throttle,
    ] {
        part(&mut draft);
        if draft.has_changes() {
            return draft.write();
        }
    }
    let is_ending = job.state == JobState::Cancelling || job.progress.error.is_some();
    let (has_running, has_pending) = (job.running().len() > 0, job.pending().next().is_some());
    if is_ending && has_running {
        Step::Wait(Reason::Copies)
    } else if is_ending {
        draft.finish()
    } else if job.is_loading && job.spec.goal.kind == GoalKind::File {
        draft.abandon_load()
    } else if job.is_loading {
        Step::Plan
    } else if !has_running && !has_pending {
        draft.conclude()
    } else if job.state == JobState::Paused {
        Step::Wait(Reason::Paused)
    } else if let Some(error) = draft.withdrawal() {
        draft.fail(error)
    } else {
        draft.start_wave()
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stale => f.write_str(
                "the job is from before a restore or recovery, so it must be resumed or cancelled",
            ),
            Self::Held => f.write_str("no replica can move while a broker is held"),
            Self::Paused => f.write_str("the job is paused"),
            Self::Copies => f.write_str("the job waits for its moves in progress"),
            Self::OtherJob { partition, job } => {
                write!(f, "{partition} waits for job {job}, which is moving it")
            }
            Self::Disk { partition, wait } => write!(f, "{partition} cannot start: {wait}"),
            Self::Quarantined { partition, broker } => write!(
                f,
                "{partition} cannot start while broker {broker} is quarantined"
            ),
            Self::Unthrottled { partition, broker } => write!(
                f,
                "{partition} would be copied at full speed, because another client's rates on \
                 broker {broker} do not limit followers; set \
                 follower.replication.throttled.rate there, or unset both rates"
            ),
            Self::Backoff { partition } => write!(
                f,
                "{partition} was reverted to protect a disk, and waits for the space to be freed"
            ),
        }
    }
}
