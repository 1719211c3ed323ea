//! Move jobs: the drains, rebalances and plan files that the controller runs. This module stores
//! and edits them, and decides no step. See `docs/development/move-jobs.md`.

mod edit;
pub(crate) mod properties;
pub(crate) mod spec;

use std::sync::Arc;

use imbl::OrdMap;

pub use self::edit::{DETAILS_MAX, EDIT_MOVES_MAX, EDIT_PAGES_MAX, JobEdit, PAGE_MOVES, Slot};
pub use self::spec::{CheckKind, Goal, GoalKind, JobSpec, Limits, matches};
use super::ids::{BrokerId, JobId, LogTime, TopicId, WallTime};
use super::partition::PartitionKey;

/// All unfinished jobs and the latest finished ones. It is cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Jobs(OrdMap<JobId, Arc<MoveJob>>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MoveJob {
    pub id: JobId,
    /// Incremented by every change to the job.
    pub revision: u64,
    pub spec: JobSpec,
    pub state: JobState,
    pub progress: Progress,
    /// Whether its plan is only partly stored. This is not a state, so that a pause survives a load.
    pub is_loading: bool,
    /// Whether it predates a restore or recovery, and has not been resumed or cancelled since.
    pub is_stale: bool,
    pub created_at: WallTime,
    pub updated_at: WallTime,
    /// The pending moves. No page is empty.
    pages: OrdMap<u32, Arc<Vec<Move>>>,
    running: OrdMap<PartitionKey, Arc<Move>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobState {
    Running,
    Paused,
    Cancelling,
    Completed,
    Cancelled,
    Failed,
}

/// What a job's steps have achieved and learnt so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    pub completed: u64,
    pub completed_bytes: u64,
    /// The time of its last step.
    pub active_at: LogTime,
    /// Whether its running moves were throttled, so that only another client can have lifted that.
    pub is_throttled: bool,
    /// Whether the current plan was accepted although sizes or free space were unknown.
    pub lacks_sizes: bool,
    /// How many moves of the current plan were set aside.
    pub rejected: u64,
    /// How many partitions the current plan cannot move, or the job has given up as it ends.
    pub skipped: u64,
    /// How many plans in a row have started no move.
    pub fruitless_plans: u32,
    /// How many plans have run out of moves without reaching the goal.
    pub exhausted_plans: u32,
    pub failures: Vec<String>,
    pub warnings: Vec<String>,
    /// Why the job starts no more moves, and fails once its copies have ended.
    pub error: Option<String>,
    /// The topics whose uneven replica counts come from this job's own increase.
    pub grown: Vec<TopicId>,
    /// The brokers that get no replicas in the next plan.
    pub avoided: Vec<BrokerId>,
}

/// The reassignment of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Move {
    pub partition: PartitionKey,
    /// The replicas that the plan assumed.
    pub from: Vec<BrokerId>,
    pub to: Vec<BrokerId>,
    /// How often it was reverted to protect a disk.
    pub reverts: u32,
    /// When the backoff after the last revert ends.
    pub not_before: LogTime,
}

impl Jobs {
    pub fn get(&self, id: JobId) -> Option<&MoveJob> {
        self.0.get(&id).map(|job| &**job)
    }

    /// Iterates in ID order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &MoveJob> {
        self.0.values().map(|job| &**job)
    }

    pub fn unfinished(&self) -> impl Iterator<Item = &MoveJob> {
        self.iter().filter(|job| !job.state.is_finished())
    }

    /// Returns the job that is moving the partition. There is at most one.
    pub fn running(&self, partition: PartitionKey) -> Option<&MoveJob> {
        self.iter().find(|job| job.running.contains_key(&partition))
    }
}

impl MoveJob {
    /// Iterates over the moves that have not started, in plan order.
    pub fn pending(&self) -> impl Iterator<Item = (Slot, &Move)> {
        self.pages.iter().flat_map(|(&page, moves)| {
            let slots = (0..).map(move |position| Slot { page, position });
            slots.zip(moves.iter())
        })
    }

    pub fn pending_count(&self) -> usize {
        self.pages.values().map(|moves| moves.len()).sum()
    }

    /// Returns how many pending moves an edit with [`JobEdit::discard`] would remove.
    pub fn discarded_next(&self) -> usize {
        let pages = self.pages.values().take(EDIT_PAGES_MAX);
        pages.map(|moves| moves.len()).sum()
    }

    pub fn running(&self) -> impl ExactSizeIterator<Item = &Move> {
        self.running.values().map(|it| &**it)
    }

    pub fn running_move(&self, partition: PartitionKey) -> Option<&Move> {
        self.running.get(&partition).map(|it| &**it)
    }
}

impl Progress {
    /// Sets aside the moves that another job has redirected, so a goal plans again and a file fails.
    fn lose(&mut self, count: usize, to: JobId) {
        self.rejected += count as u64;
        self.fruitless_plans = 0;
        self.failures.push(format!(
            "job {to} redirected {count} of the moves in progress"
        ));
        self.failures.truncate(DETAILS_MAX);
    }
}

impl JobState {
    pub const fn is_finished(self) -> bool {
        matches!(self, Self::Completed | Self::Cancelled | Self::Failed)
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Running => "RUNNING",
            Self::Paused => "PAUSED",
            Self::Cancelling => "CANCELLING",
            Self::Completed => "COMPLETED",
            Self::Cancelled => "CANCELLED",
            Self::Failed => "FAILED",
        }
    }
}

impl Move {
    pub fn new(partition: PartitionKey, from: Vec<BrokerId>, to: Vec<BrokerId>) -> Self {
        Self {
            partition,
            from,
            to,
            ..Self::default()
        }
    }

    /// Returns the brokers that must copy the partition.
    pub fn added(&self) -> impl Iterator<Item = BrokerId> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    /// Whether the move copies data, rather than only reordering or removing replicas.
    pub fn copies(&self) -> bool {
        self.added().next().is_some()
    }
}
