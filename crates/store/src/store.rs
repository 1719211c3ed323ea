//! The trait of a store and the values that it takes and gives.

use async_trait::async_trait;
use dmq_metadata::{
    ClusterId, DirectoryId, FeatureLevel, Image, Incarnation, LogIndex, LogTime, NodeId, Row,
    Settings, StateHash, Term, row_hash,
};

use crate::{RowChanges, StoreError};

/// Keeps the rows of one node's image in a database, with the log position that they show.
///
/// Order of calls: [`position`](Self::position), then [`claim`](Self::claim) or
/// [`wipe`](Self::wipe) (all three by [`prepare`](crate::prepare)), then [`rebuild`](Self::rebuild)
/// and [`apply`](Self::apply). After a retryable error the order begins again. If a future is dropped, the database has
/// the state before or after the call, never one between.
#[async_trait]
pub trait StateStore: Send {
    /// Names the database for logs: kind and place, without the password.
    fn describe(&self) -> String;

    /// Whether the database is a process of its own.
    fn is_server(&self) -> bool {
        false
    }

    /// Connects if need be, and reads what the database holds. Writes nothing, so that a foreign database stays as it is.
    ///
    /// # Errors
    /// `Unavailable`.
    async fn position(&mut self) -> Result<Found, StoreError>;

    /// Takes the writer lock, brings an empty or older schema up to date and raises the owner epoch, which fences off the
    /// earlier writer. Reads the position again under the lock: from here on only this store changes it. An empty database
    /// gets its `node_meta` row for `me` at index 0 and is reported as [`Found::Empty`].
    ///
    /// # Errors
    /// `Unavailable` while another process holds the lock; `Fenced` if another owner came after an earlier claim of this
    /// store; `Invalid` if the schema is unknown or foreign.
    async fn claim(&mut self, me: &Owner) -> Result<Found, StoreError>;

    /// Takes the writer lock, deletes every row (and the tables of an unknown schema), and claims the empty database.
    ///
    /// # Errors
    /// As [`claim`](Self::claim).
    async fn wipe(&mut self, me: &Owner) -> Result<(), StoreError>;

    /// Writes the rows of a batch and its position in one transaction.
    ///
    /// # Errors
    /// `Gap` if the batch does not begin right after the position; `Fenced` if another owner came;
    /// `Poison` if the database refuses a row; `Unavailable`, nothing written; `CommitUnknown`.
    async fn apply(&mut self, batch: &Batch) -> Result<(), StoreError>;

    /// Replaces all rows by those of `image`, whose position is `at`, in one transaction: readers
    /// see the old rows or the new ones.
    ///
    /// # Errors
    /// As [`apply`](Self::apply), without `Gap`.
    async fn rebuild(&mut self, image: &Image, at: &Checkpoint) -> Result<(), StoreError>;

    /// Checks through the writing session that the database is still there and still ours. A projection with nothing to
    /// write would otherwise not notice a loss.
    ///
    /// # Errors
    /// `Unavailable`, also if another owner came: the next claim is refused then.
    async fn check(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Reads all rows back as of one moment and hashes them again. Finds rows that were edited by hand.
    ///
    /// # Errors
    /// `Unavailable`. A row that is no valid metadata is a finding, not an error.
    async fn audit(&mut self) -> Result<Audit, StoreError>;
}

/// The owner of the rows. Cluster and node never change; incarnation and directory name one life of the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The log history.
    pub incarnation: Incarnation,
    /// The node.
    pub node: NodeId,
    /// Its data directory.
    pub directory: DirectoryId,
}

/// An owner, and the epoch under which it writes.
#[derive(Clone, Debug)]
pub struct Claim {
    /// The owner.
    pub owner: Owner,
    /// Its epoch: higher than that of every owner before.
    pub epoch: u64,
}

/// The state that the rows show: the columns of `node_meta` that move with the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// Last entry that is in the rows; 0 before the first.
    pub index: LogIndex,
    /// Term of that entry.
    pub term: Term,
    /// Log time after it.
    pub log_time: LogTime,
    /// Feature level after it.
    pub feature_level: FeatureLevel,
    /// State hash of the image after it.
    pub state_hash: StateHash,
    /// The newest membership up to that entry; `None` before the first.
    pub configuration: Option<StoredConfiguration>,
    /// Index of the newest snapshot of this node, 0 without one. For people.
    pub snapshot_index: LogIndex,
}

/// A membership as the log encodes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredConfiguration {
    /// Index of its entry.
    pub index: LogIndex,
    /// The entry as the log encodes it; not read here.
    pub bytes: Vec<u8>,
}

/// The changes of consecutive entries, for one transaction. An entry is never split over two.
#[derive(Clone, Debug)]
pub struct Batch {
    /// Index of the first entry: the next one after the position of the store.
    pub first: LogIndex,
    /// The state after the last entry; `at.index` is its index.
    pub at: Checkpoint,
    /// The last write of every row that the entries touched.
    pub rows: RowChanges,
}

/// What a database says about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// The owner of the rows.
    pub owner: Owner,
    /// The state they show.
    pub at: Checkpoint,
    /// Number of owners so far.
    pub owner_epoch: u64,
}

/// What [`StateStore::position`] found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// None of our tables, or our tables without a row in `node_meta`.
    Empty,
    /// Rows of a known schema.
    At(Position),
    /// Our tables, in a newer, damaged or changed schema.
    UnknownSchema {
        /// The schema version, if it can be read.
        version: Option<u32>,
        /// The owner, if it can be read.
        owner: Option<Owner>,
    },
    /// A table that bears one of our names and is not ours; names it.
    Foreign(String),
}

/// The result of an audit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Audit {
    /// The state that the rows claim to show.
    pub at: Checkpoint,
    /// Hash of the rows as they are; `Err` names a value that is no valid metadata.
    pub rows_hash: Result<StateHash, String>,
}

impl Checkpoint {
    /// The state before the first entry: no rows but the settings.
    pub fn before_first() -> Self {
        let state_hash = row_hash(Row::Settings(&Settings::default()), FeatureLevel::ZERO);
        Self {
            state_hash,
            ..Self::default()
        }
    }
}

impl Batch {
    /// The position that the store must have before this batch.
    pub const fn expected(&self) -> LogIndex {
        LogIndex(self.first.0.saturating_sub(1))
    }

    /// Checks that the batch goes on from `position`.
    ///
    /// # Errors
    /// `Gap` if it does not; `Invalid` if it ends before it begins.
    pub fn check_follows(&self, position: LogIndex) -> Result<(), StoreError> {
        if self.first != position.next() {
            return Err(StoreError::Gap {
                position,
                first: self.first,
            });
        }
        if self.at.index < self.first {
            let (first, last) = (self.first, self.at.index);
            return Err(StoreError::Invalid(format!(
                "batch {first}..={last} ends before it begins"
            )));
        }
        Ok(())
    }
}

impl Position {
    /// The position of an empty database that `me` takes over.
    pub(crate) fn before_first(me: &Owner) -> Self {
        Self {
            owner: me.clone(),
            at: Checkpoint::before_first(),
            owner_epoch: 0,
        }
    }

    /// Checks that no owner came after the one of `epoch`; 0 stands for no owner yet. A lower epoch in the database is no
    /// later owner: it means that the database went back in time.
    pub(crate) fn check_not_fenced(&self, epoch: u64) -> Result<(), StoreError> {
        if epoch > 0 && self.owner_epoch > epoch {
            return Err(self.fenced(epoch));
        }
        Ok(())
    }

    /// Checks that `me`, whose highest epoch so far is `epoch_seen`, may claim the rows at this position.
    pub(crate) fn check_claim(&self, me: &Owner, epoch_seen: u64) -> Result<(), StoreError> {
        if self.owner != *me {
            return Err(StoreError::Invalid(
                "the rows are not this owner's to claim".to_owned(),
            ));
        }
        self.check_not_fenced(epoch_seen)
    }

    fn fenced(&self, epoch: u64) -> StoreError {
        let (index, directory) = (self.at.index, self.owner.directory);
        let found = self.owner_epoch;
        StoreError::Fenced(format!(
            "the position is now {index}, owner epoch {found}, directory {directory}; our owner epoch is {epoch}"
        ))
    }
}

impl Found {
    /// Our tables, with nothing that can be read about them.
    pub(crate) const UNREADABLE: Self = Self::UnknownSchema {
        version: None,
        owner: None,
    };

    /// Why a transaction of `claim` was refused. A writer that was fenced off may break constraints too, because its rows
    /// are old. So a refused row is the reason only if the database is still the writer's.
    pub(crate) fn why_refused(&self, claim: &Claim, refused_row: Option<String>) -> StoreError {
        let Self::At(position) = self else {
            return StoreError::Unavailable(format!("the rows went away: {self:?}"));
        };
        let is_ours = position.owner == claim.owner && position.owner_epoch == claim.epoch;
        match refused_row {
            Some(error) if is_ours => StoreError::Poison(error),
            _ => position.fenced(claim.epoch),
        }
    }

    /// Checks that the owner of `epoch` may go on. Otherwise the order of calls begins anew, where the database is judged.
    pub(crate) fn check_still_owned(&self, epoch: u64) -> Result<(), StoreError> {
        match self {
            Self::At(position) if position.owner_epoch == epoch => Ok(()),
            found => Err(StoreError::Unavailable(format!(
                "the rows of this node are not there any more, found was: {found:?}"
            ))),
        }
    }
}

impl Audit {
    /// Whether the rows are what they claim to be.
    pub fn is_clean(&self) -> bool {
        self.rows_hash.as_ref() == Ok(&self.at.state_hash)
    }
}
