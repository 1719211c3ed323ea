//! Client requests to a member, and their responses.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

pub use dmq_metadata::liveness::Heartbeat;
use dmq_metadata::{BrokerEpoch, BrokerId, Envelope, Incarnation, Outcome, Principal};
use dmq_raft::{Configuration, EntryId, LogIndex, MemberId, MembershipChange, NodeId, Term};

/// A command to append to the log.
#[derive(Clone, Debug)]
pub struct Proposal {
    /// The driver fills in the log time and state budget.
    pub envelope: Envelope,
    pub ack: Ack,
    /// See [`dmq_metadata::Command::admin_weight`]. A command of weight 0 may overtake the others.
    pub weight: usize,
}

/// When a write is acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ack {
    /// Once the controller has applied it to its image.
    Applied,
    /// Once it is also in the controller's database. Waits at most 1 s, and not at all if the
    /// database is down, lagging or being rebuilt.
    #[default]
    Projected,
}

#[derive(Clone, Debug)]
pub struct CommittedWrite {
    pub id: EntryId,
    /// The result of applying the command.
    pub outcome: Outcome,
    /// The database's index at the time of the response. Below `id.index` if the response did not
    /// wait for the database.
    pub projected: LogIndex,
}

/// A read that may have to wait before it is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadRequest {
    /// Whether the controller must confirm its leadership first.
    pub linearizable: bool,
    /// The image must be at or past this index.
    pub min_index: Option<LogIndex>,
    /// The timeout. Defaults to the timeouts in [`crate::Settings`].
    pub wait: Option<Duration>,
}

/// A process that the Kafka listener sends no metadata, because it has seen records that the quorum
/// does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldBroker {
    pub id: BrokerId,
    /// The offset that it fetches from.
    pub offset: u64,
    /// Whether a broker with this ID is registered and has replicas.
    pub has_replicas: bool,
    /// Whether the process is known not to be the broker with this ID.
    pub is_duplicate: bool,
}

/// The result of a broker heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatOutcome {
    pub broker: BrokerId,
    /// The epoch of the broker's current registration.
    pub epoch: BrokerEpoch,
    /// Whether the broker has read the metadata at least up to its own registration.
    pub caught_up: bool,
    /// Whether the broker is fenced, now that the heartbeat has taken effect.
    pub fenced: bool,
    /// Whether the broker's controlled shutdown is approved, because it no longer leads any
    /// partition.
    pub should_shut_down: bool,
    /// The controller's last applied entry at the time of the response.
    pub applied: EntryId,
}

/// The body of `POST /quorum:initialize`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitializeRequest {
    /// Must match on every voter.
    pub cluster_id: String,
    /// Must match on every voter.
    pub incarnation: Incarnation,
    /// The initial voter set, which becomes entry 1.
    pub voters: BTreeSet<MemberId>,
}

/// A request to transfer leadership to another voter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransferRequest {
    /// The next controller, or `None` to pick the best voter.
    pub to: Option<NodeId>,
    /// If set, the transfer is rejected in any other term.
    pub expected_term: Option<Term>,
    /// If set, the request is recorded in the event history.
    pub actor: Option<Principal>,
}

/// The controller and term after a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransferOutcome {
    pub to: NodeId,
    pub term: Term,
}

/// A change of voters or observers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembershipRequest {
    pub change: MembershipChange,
    /// The index that the caller expects the latest committed configuration to have.
    pub expected: LogIndex,
    /// If set, the change is recorded in the event history.
    pub actor: Option<Principal>,
}

/// A configuration and the index of its entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    pub index: LogIndex,
    pub configuration: Arc<Configuration>,
}
