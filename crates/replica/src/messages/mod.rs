//! The messages exchanged between the four parts of a member, and between the driver and the
//! runtime.
//!
//! The runtime must guarantee two things: messages from one sender to one receiver arrive in order,
//! and [`ApplierOutput::view`] is published before the driver receives the rest of that output.
//!
//! The driver never blocks on a queue, because all work is bounded at its source: writes by the
//! core (uncommitted bytes on a leader, the replication window on a follower), unacknowledged
//! applier entries by a limit of 4,096, requests by [`crate::Settings::waiters_max`], and change
//! sets by [`crate::Settings::feed_bytes`]. Only clients can exceed a limit, and they get an error.

use std::ops::RangeInclusive;

use dmq_log::DataDirError;
use dmq_metadata::{BrokerSession, FeatureLevel, LogIndex};
use dmq_raft::{Entry, EntryId, MemberId, Message};

mod alarm;
mod components;
mod fencing;
mod projection;
mod split_brain;
mod view;

pub use alarm::*;
pub use components::*;
pub use fencing::*;
pub use projection::*;
pub use split_brain::*;
pub use view::*;

use crate::{
    CommittedWrite, Heartbeat, HeartbeatOutcome, HeldBroker, InitializeRequest, Membership,
    MembershipRequest, Proposal, QuorumEvent, ReadRequest, Reply, Response, TransferOutcome,
    TransferRequest,
};

/// The SHA-256 of an initialize request. Each voter pins it, that is, stores it durably and rejects
/// any other.
pub type PinDigest = [u8; 32];

#[derive(Debug)]
pub enum DriverInput {
    /// One [`crate::Settings::tick`] has elapsed.
    Tick,
    /// A Raft message from a peer. For `InstallSnapshot`, the file is already durable locally.
    Peer(Message),
    /// A report from a peer. Reports may be lost or reordered.
    PeerReport(MemberReport),
    /// A peer's supported feature levels, from the connection handshake.
    PeerFeatures {
        member: MemberId,
        /// The lowest and highest supported feature level.
        features: (FeatureLevel, FeatureLevel),
    },
    /// A peer has committed a configuration without this member, at this index.
    Removed(LogIndex),
    /// A rival has called this node.
    RivalCalled(Rival),
    /// A rival has responded at the configured address of its node id.
    RivalReached(Rival, Claim),
    /// A client's command.
    Propose(Proposal, Reply<CommittedWrite>),
    /// A read that is linearizable or waits for an index. The response is the minimum index at
    /// which it may be served, which the published view has reached.
    Read(ReadRequest, Reply<LogIndex>),
    /// A broker heartbeat. Responds once the heartbeat has taken effect.
    Heartbeat(Heartbeat, Reply<HeartbeatOutcome>),
    /// `POST /quorum:initialize`. Responds once the voter set is durable as entry 1 of term 1.
    Initialize(InitializeRequest, Reply<()>),
    /// `POST /quorum/leader:transfer`.
    Transfer(TransferRequest, Reply<TransferOutcome>),
    /// A change of voters or observers. Responds once the final configuration is committed.
    ChangeMembership(MembershipRequest, Reply<Membership>),
    /// `POST /quorum/snapshots`. Responds with the last entry that the durable snapshot covers.
    TakeSnapshot(Reply<EntryId>),
    /// A peer asks this voter to pin a digest. The runtime has checked that the request is
    /// addressed to this voter. Responds once the pin is durable.
    PinRequest(PinDigest, Reply<()>),
    /// The result of an item in [`DriverOutput::pins`].
    PinStored {
        digest: PinDigest,
        result: Result<(), PinError>,
    },
    /// The result of an item in [`DriverOutput::request_pins`].
    PinReply {
        from: MemberId,
        result: Result<(), PinError>,
    },
    /// Start an election immediately. Used during bootstrap.
    Campaign,
    /// Start a graceful shutdown (SIGTERM).
    Stop,
    /// The runtime has no open requests left, so shutdown need not wait for clients.
    Drained,
    /// Whether the runtime is so busy that heartbeats may be waiting in its queues. No broker
    /// session expires meanwhile.
    HeartbeatsDelayed(bool),
    /// The processes that the Kafka listener holds, in order of ID. Replaces the previous report.
    HeldBrokers(Vec<HeldBroker>),
    /// The Kafka listener has evidence that this broker's process has exited.
    BrokerCrashed(BrokerSession),
    /// Raises an alarm from the runtime with these details, or clears it.
    Alarm(AlarmKind, Option<String>),
    Log(LogOutput),
    /// The applier has applied these entries and already published the view.
    Applied(AppliedBatch),
    /// The applier's image, to be written as a snapshot.
    HeldImage(HeldImage),
    /// The applier has installed a snapshot.
    Installed(InstalledImage),
    /// The applier accepts no further entries.
    ApplierStopped(ApplierStop),
    Projection(ProjectionReport),
    /// The snapshot thread has finished a write.
    SnapshotWritten {
        /// The last entry that the snapshot covers.
        last: EntryId,
        /// The file size in bytes, or the error.
        result: Result<u64, String>,
    },
    /// This member's latest snapshot is missing or corrupt, for the given reason.
    SnapshotDamaged(String),
    /// A transfer from [`DriverOutput::send_snapshots`] has finished.
    SnapshotSent {
        to: MemberId,
        /// Whether the file is durable on the peer.
        ok: bool,
    },
    /// The connection to this peer was lost.
    Unreachable(MemberId),
    /// This peer's process has exited: the connection was lost and its port is closed.
    Gone(MemberId),
}

/// The actions that result from one turn. The runtime executes the fields from top to bottom, and
/// the items in each field in order. In particular:
///
/// - `log` comes first, so that writes never wait for anything else.
/// - `durable` comes before `applier`. It decreases when uncommitted entries are truncated, and the
///   projector must know that before their replacements are applied.
/// - `exit` comes last, so that every caller gets a response before the process exits.
#[derive(Debug, Default)]
pub struct DriverOutput {
    pub log: Vec<LogInput>,
    /// The local durable index, for the projector feed. It can decrease.
    pub durable: Option<LogIndex>,
    /// Messages to send to peers immediately.
    pub send: Vec<(MemberId, PeerMessage)>,
    /// For each message, send the peer the latest snapshot file (at least `message.last`), then the
    /// message with that file's `last` and configuration. Completed by `SnapshotSent`, which is
    /// preceded by `SnapshotDamaged` if no such file is readable.
    pub send_snapshots: Vec<Message>,
    pub applier: Vec<ApplierInput>,
    /// An image for the snapshot thread to write. The log is durable up to its index. Completed by
    /// `SnapshotWritten`.
    pub write_snapshot: Option<HeldImage>,
    /// Digests to pin in the data directory. Completed by `PinStored`.
    pub pins: Vec<PinDigest>,
    /// Pin requests to send to other voters. Completed by `PinReply`.
    pub request_pins: Vec<(MemberId, PinDigest)>,
    /// Record in the data directory that this member has yielded to a rival, for this reason.
    pub superseded: Option<String>,
    /// Alarms that were raised or cleared.
    pub alarms: Vec<Alarm>,
    /// The brokers whose fencing by this controller has been applied.
    pub fenced: Vec<(BrokerSession, FenceReason)>,
    /// Set if the role, term, leader, membership or shutdown state changed.
    pub event: Option<QuorumEvent>,
    /// Whether to publish [`crate::Driver::status`]. Callers may read it as soon as they get their
    /// response.
    pub status: bool,
    pub responses: Vec<Response>,
    /// Set if the process must exit.
    pub exit: Option<ExitReason>,
}

/// An outgoing message to a peer.
#[derive(Debug)]
pub enum PeerMessage {
    /// A Raft message that is ready to send.
    Raft(Message),
    /// An `Append` whose entries the sender must first read from the log with [`crate::fill`]. If
    /// they are gone, the message is dropped and the driver gets [`DriverInput::Unreachable`].
    Fill {
        message: Message,
        range: RangeInclusive<LogIndex>,
    },
    /// A report, delivered on a best-effort basis.
    Report(MemberReport),
}

/// A range of committed entries for the applier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedEntries {
    pub range: RangeInclusive<LogIndex>,
    /// The cached suffix of `range`. The applier reads the rest from the log.
    pub entries: Vec<Entry>,
}

/// Why a digest was not pinned.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PinError {
    /// The voter will never accept this digest.
    #[error("{0}")]
    Refused(String),
    /// The voter could not pin the digest right now. The request can be retried.
    #[error("{0}")]
    Unreachable(String),
}

impl From<DataDirError> for PinError {
    /// Treats only a conflicting pin as permanent, because a failing or full disk may recover.
    fn from(error: DataDirError) -> Self {
        match error {
            DataDirError::Pinned { .. } => Self::Refused(error.to_string()),
            other => Self::Unreachable(other.to_string()),
        }
    }
}
