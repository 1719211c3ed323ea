//! Messages to and from the log writer and the applier, and the reports that members exchange.

use std::sync::Arc;

use dmq_metadata::events::EntryActions;
use dmq_metadata::{Broker, BrokerId, Brokers, FeatureLevel, Image, LogTime, Outcome, StateHash};
use dmq_raft::{EntryId, IoSeq, LogIndex, MemberId, Persist};

use super::{CommittedEntries, DriverInput, FeedInput, View};
use crate::HeldBroker;

#[derive(Debug)]
pub enum LogInput {
    Persist(Persist),
    /// Purge entries up to this index.
    Purge(LogIndex),
    Tick,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogOutput {
    /// All writes up to this one are durable.
    Persisted(IoSeq),
    /// The log now starts after this position.
    Purged(EntryId),
    /// Allocating a segment failed (true) or works again (false). Reads are unaffected.
    NoSpace(bool),
    /// A write or sync failed. It cannot be retried safely, so the process must exit.
    Fatal(String),
}

#[derive(Debug)]
pub enum ApplierInput {
    /// Committed entries, in order.
    Apply(CommittedEntries),
    /// Replace the image with the durable snapshot at this position.
    Install(EntryId),
    /// The image now serves reads, so start recording its position in the commit hint.
    Readable,
    /// Send the current image to the driver.
    HoldImage,
}

/// The result of one bounded chunk of the applier's work.
#[derive(Debug, Default)]
pub struct ApplierOutput {
    /// The position to write to the commit hint before any response based on this output is sent,
    /// so that a restarted controller can serve what it has acknowledged.
    pub commit_hint: Option<EntryId>,
    /// Must be published before the rest of this output is forwarded.
    pub view: Option<View>,
    pub feed: Option<FeedInput>,
    /// What the new entries have done that the node should log.
    pub actions: Vec<EntryActions>,
    pub driver: Vec<DriverInput>,
}

/// Why the applier accepts no further entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApplierStop {
    /// This version does not support the next entry. The image stays at the preceding one until the
    /// binary is upgraded. Reads are still served.
    UnknownEntry(String),
    /// The log or a snapshot is unreadable, so the process must exit.
    Unreadable(String),
}

/// A summary of newly applied entries, for the driver.
#[derive(Clone, Debug)]
pub struct AppliedBatch {
    /// In log order.
    pub entries: Vec<AppliedEntry>,
    /// The size of the entries, which counts towards the snapshot threshold.
    pub size_bytes: u64,
    /// The number of rows changed.
    pub rows: u64,
    /// The estimated state size after the batch.
    pub state_bytes: u64,
    pub holds: StoredHolds,
    /// The log time after the batch.
    pub log_time: LogTime,
    /// The feature level after the batch.
    pub feature_level: FeatureLevel,
    /// All brokers after the batch, if any of them changed. The driver does not get the whole
    /// image, because dropping its partitions is slow.
    pub brokers: Option<Brokers>,
    /// The broker rows written, in order.
    pub broker_rows: Vec<Arc<Broker>>,
    /// The state hashes at indexes that are multiples of 1,024.
    pub hashes: Vec<StateHashAt>,
}

/// What the image says about Kafka brokers that may have seen lost changes.
#[derive(Clone, Debug, Default)]
pub struct StoredHolds {
    /// Whether a recovery has lost Kafka offsets, and is not confirmed yet.
    pub has_lost_offsets: bool,
    pub held: Vec<HeldBroker>,
    /// The brokers that have not fetched since the incarnation began.
    pub unchecked: Vec<BrokerId>,
}

impl StoredHolds {
    pub(crate) fn of(image: &Image) -> Self {
        let held = image.active_holds().map(|hold| HeldBroker {
            id: hold.broker,
            offset: hold.offset,
            has_replicas: image.broker(hold.broker).is_some() && image.has_replicas_on(hold.broker),
            is_duplicate: false,
        });
        Self {
            has_lost_offsets: !image.lost_offsets().is_empty(),
            held: held.collect(),
            unchecked: image.unchecked_brokers().to_vec(),
        }
    }
}

#[derive(Clone, Debug)]
pub struct AppliedEntry {
    pub id: EntryId,
    /// The command's outcome, or `None` for a no-op or configuration entry.
    pub outcome: Option<Outcome>,
}

/// The result of installing a snapshot.
#[derive(Clone, Debug)]
pub struct InstalledImage {
    pub view: View,
    /// The size of the snapshot file.
    pub size_bytes: u64,
}

/// A member's state hash at one index, used to detect divergence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StateHashAt {
    /// Always a multiple of 1,024.
    pub index: LogIndex,
    /// The hash after applying `index`.
    pub hash: StateHash,
    /// The feature level, which determines the hashed encoding.
    pub level: FeatureLevel,
}

/// Status that members exchange outside Raft. Followers report to the controller, which sends the
/// whole table to all members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberReport {
    pub from: MemberId,
    /// The sender's row. A controller includes the other members' rows too.
    pub rows: Vec<ReportRow>,
}

/// One member's row of the shared table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportRow {
    pub member: MemberId,
    /// The last eight state hashes, oldest first.
    pub hashes: Vec<StateHashAt>,
    /// The lowest and highest feature level that the member's binary supports.
    pub features: (FeatureLevel, FeatureLevel),
    /// Whether the projection is healthy and keeping up.
    pub projection_healthy: bool,
    /// Whether the member is currently unable to write its log.
    pub log_blocked: bool,
    /// Whether the member's image is far behind, so that it lets others campaign first.
    pub holds_back: bool,
    /// The names of the active alarms.
    pub alarms: Vec<String>,
    /// The state budgets that the member knows, including its own.
    pub budgets: Vec<(MemberId, u64)>,
}
