//! Newtypes for IDs, epochs and times, so that a term cannot be mistaken for an epoch.

use std::fmt;

use uuid::Uuid;

use super::wire::{DecodeError, Wire, wire_list};

pub use dmq_ids::{DirectoryId, Incarnation, LogIndex, MemberId, NodeId, Term};

/// The amount that [`start_new_history_at`](crate::start_new_history_at) adds to the leader epoch and
/// partition epoch of every partition. The entries lost in a forced recovery are assumed to change
/// any one partition fewer times than this.
pub const PARTITION_EPOCH_GAP: u32 = 1 << 20;

/// Defines an ordered newtype around an integer or UUID that displays as its inner value.
macro_rules! id {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        wire_id!($name($inner));
    };
}

/// Implements `Wire` for a newtype by encoding its inner value.
macro_rules! wire_id {
    ($name:ident($inner:ty)) => {
        impl Wire for $name {
            type Message = <$inner as Wire>::Message;

            fn to_message(&self) -> Self::Message {
                self.0.to_message()
            }

            fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
                <$inner>::from_message(message).map(Self)
            }
        }
    };
}

/// Defines `next` for counters that are incremented on every change.
macro_rules! counter {
    ($($name:ident),*) => {$(
        impl $name {
            /// Returns the next value. It saturates at the maximum, which is never reached in
            /// practice.
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0.saturating_add(1))
            }
        }
    )*};
}

id! {
    /// Kafka's `broker.id`. Zero is a valid ID.
    BrokerId(u32)
}
id! {
    /// The epoch of a broker registration, which is the index of the entry that created it
    /// (KIP-631). It may be higher for a broker that was imported from KRaft.
    BrokerEpoch(u64)
}
id! {
    /// Identifies one instance of a broker process. It changes on every restart (KIP-631).
    BrokerIncarnation(Uuid)
}
id! {
    /// A topic's UUID. A topic that is deleted and recreated gets a new one (KIP-516).
    TopicId(Uuid)
}
id! {
    /// The zero-based index of a partition within its topic.
    PartitionId(u32)
}
id! {
    /// Incremented whenever a partition's leader changes or is lost.
    LeaderEpoch(u32)
}
id! {
    /// Incremented on every change to a partition (KIP-841).
    PartitionEpoch(u32)
}
id! {
    /// The UUID that the receiving node assigns to a request, used in traces and by
    /// `GET /requests/{id}`.
    RequestId(Uuid)
}
id! {
    /// Identifies a move job. It is a log index, so no two controllers choose the same one.
    JobId(u64)
}
id! {
    /// The total time in milliseconds that the cluster has had an active controller. It is
    /// monotonic and unrelated to the wall clock. Idempotency records expire by log time.
    LogTime(u64)
}
id! {
    /// Milliseconds since the Unix epoch on the controller's clock. It is for display only and
    /// never affects a decision.
    WallTime(i64)
}
id! {
    /// The version of the command semantics, encoding and state hash. A new cluster starts at 0.
    FeatureLevel(u32)
}

counter!(LeaderEpoch, PartitionEpoch);
wire_id!(NodeId(u32));
wire_id!(DirectoryId(Uuid));
wire_list!(DirectoryId);

impl FeatureLevel {
    /// The level of a new cluster, which accepts only `SET_FEATURE_LEVEL`.
    pub const ZERO: Self = Self(0);
    /// The lowest level at which a quorum runs. Older data is replayed, and then raised to it.
    pub const MIN: Self = Self(10);
    /// The highest level that this version supports.
    pub const MAX: Self = Self(11);
    /// The level that adds reassignments, config changes, batches, transactions and controlled
    /// shutdown.
    pub const CONTROLLER_WORK: Self = Self(4);
    /// The level that adds eligible leader replicas and stricter validation.
    pub const DATA_PROTECTION: Self = Self(6);
    /// The level that stores the holds of Kafka brokers, and checks Kafka's offsets for divergence.
    pub(crate) const STORED_HOLDS: Self = Self(7);
    /// The level that compares the replicas' logs before an unclean election.
    pub(crate) const LONGEST_LOG: Self = Self(8);
    /// The level that stores move jobs, and records the configs that they change.
    pub(crate) const MOVE_JOBS: Self = Self(8);
    /// The level that records which directories were served, and what a rebuild has abandoned.
    pub(crate) const LINEAGE: Self = Self(8);
    /// The level that checks a tiered topic's local retention against the one that it inherits.
    pub(crate) const INHERITED_RETENTION: Self = Self(8);
    /// The level at which an automatic quarantine moves transaction coordinators in a second step.
    pub(crate) const KEPT_COORDINATORS: Self = Self(10);
    /// The level at which an automatic quarantine can leave a broker the partitions that it leads.
    pub const KEPT_LEADERS: Self = Self(11);
    /// The level that stores the event history.
    pub(crate) const EVENTS: Self = Self(9);
    /// The level at which a changed reassignment of an offline partition keeps every replica.
    pub(crate) const UNCOMPARED_REPLICAS: Self = Self(9);
    /// The level that records the order in which replicas leave the ISR.
    pub const DEPARTURES: Self = Self(10);
    /// The level that stores bounds on the logs of replicas that are out of sync.
    pub const CEILINGS: Self = Self(11);
    /// The level that keeps a replica with a gap in its log from leading.
    pub const GAPS: Self = Self(11);
    /// The level that stores whether the controller's connection to the brokers has worked.
    pub const UNLIMITED_WAIT: Self = Self(11);
    /// The level at which a replica is dropped only after one that stays has shown that it is alive.
    pub(crate) const CONFIRMED_REMOVALS: Self = Self(10);
    /// The level that stores which Kafka brokers use a lower `min.insync.replicas` than the cluster.
    pub const BROKER_MIN_ISR: Self = Self(11);
    /// The level at which a cancelled move does not wait for every original replica.
    pub const PROMPT_CANCELS: Self = Self(11);
    /// The level at which `apply` checks that an unclean election needs no request.
    pub(crate) const AUTOMATIC_ELECTIONS: Self = Self(10);
    /// The level at which the history records outages and recoveries, and is shared fairly.
    pub const FAIR_HISTORY: Self = Self(10);
    /// The level that records where each Kafka broker last lost a replica.
    pub const REMOVAL_OFFSETS: Self = Self(11);
    /// The level that repeats the SCRAM credentials for a Kafka broker that may have dropped them.
    pub const REPEATED_CREDENTIALS: Self = Self(11);
    /// The level at which delegation tokens end with their user's SCRAM credential.
    pub const REVOKED_TOKENS: Self = Self(11);
    /// The level that limits the delegation tokens of each owner.
    pub const TOKEN_SHARES: Self = Self(11);
    /// The level that adds topic policies, and protects Kafka's internal topics.
    pub const TOPIC_POLICIES: Self = Self(11);
    /// The level that can delay a topic's deletion, and keeps its definition in the event.
    pub const DELAYED_DELETION: Self = Self(11);
}

impl LeaderEpoch {
    /// Returns a number that each forced recovery or restore raises.
    pub const fn generation(self) -> u32 {
        self.0 / PARTITION_EPOCH_GAP
    }
}

impl LogTime {
    /// Adds `milliseconds`, saturating on overflow.
    #[must_use]
    pub const fn after_ms(self, milliseconds: u64) -> Self {
        Self(self.0.saturating_add(milliseconds))
    }
}
