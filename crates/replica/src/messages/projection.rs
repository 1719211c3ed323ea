//! Messages of the projector feed.

use std::sync::Arc;

use dmq_metadata::{Changes, FeatureLevel, LogTime, StateHash};
use dmq_raft::{Configuration, EntryId, LogIndex};

use super::View;

/// To the projector feed.
#[derive(Debug)]
pub enum FeedInput {
    /// The store was opened, and its position was checked (DESIGN 6.4).
    Start(FeedStart),
    /// Entries up to here are durable on this node. The index may fall.
    Durable(LogIndex),
    /// Applied entries, in order, and the view after the last of them.
    Changes {
        /// One change set for each entry.
        sets: Vec<ChangeSet>,
        /// The view after them.
        view: View,
    },
    /// A snapshot replaced the image. There are no change sets in between.
    Replaced(View),
    /// What became of the work that the feed gave out last.
    Stored(StoreResult),
}

/// How the projector begins with a store that was opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FeedStart {
    /// The store is at this index of this log. The next entries follow.
    Resume {
        /// The store's position.
        at: LogIndex,
    },
    /// The store is empty or too old: copy the image.
    Rebuild,
    /// Never write to this store. The text says why.
    Stop(String),
}

/// The changes of one entry. They are never split over two transactions.
#[derive(Clone, Debug)]
pub struct ChangeSet {
    /// The entry.
    pub id: EntryId,
    /// Its rows; none for a no-op or a configuration.
    pub changes: Changes,
    /// The newest configuration at or below the entry, and its index.
    pub configuration: (LogIndex, Arc<Configuration>),
    /// The state hash after the entry.
    pub state_hash: StateHash,
    /// Feature level after the entry.
    pub feature_level: FeatureLevel,
    /// Log time after the entry.
    pub log_time: LogTime,
    /// What the set counts against the feed's memory limit, in bytes.
    pub size_bytes: usize,
}

/// What became of a piece of the projector's work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreResult {
    /// Done: the store is at the end of the batch or of the copied image.
    Done,
    /// The store is not reachable, or the outcome of a COMMIT is unknown. The shell opens the store again and sends
    /// [`FeedInput::Start`].
    Unavailable(String),
    /// The store belongs to another node or has another writer, or it refuses a batch for good.
    Stopped(String),
}

/// How the projection is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProjectionReport {
    /// Index up to which the database has everything.
    pub index: LogIndex,
    /// Its health.
    pub health: ProjectionHealth,
}

/// Whether the projection follows the image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProjectionHealth {
    /// Not opened yet, or not reachable. The text says why, once it was tried.
    Down(Option<String>),
    /// The image is being copied.
    Rebuilding,
    /// Batches are written.
    Healthy,
    /// An operator is needed. The text says why.
    Stopped(String),
}
