//! The planner's output: a plan or an error.

use std::fmt;

use crate::MAX_BROKERS;

/// The moves that reach a goal. Partitions are identified by their push order, and every list is
/// sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Those of `repaired` partitions come before all others.
    pub moves: Vec<Move>,
    /// Moved partitions that give up a replica in an offline log directory.
    pub repaired: Vec<usize>,
    /// Every broker that is registered or holds a replica.
    pub brokers: Vec<BrokerChange>,
    /// Selected partitions that the goal applies to, but that cannot move. Unless this is empty, a
    /// drain or a replication factor change is incomplete, and the caller must report that.
    pub skipped: Vec<Skipped>,
    /// Moved partitions that span fewer racks than before, although they have enough replicas to
    /// span as many.
    pub fewer_racks: Vec<usize>,
    /// Moved partitions that keep a replica on an offline broker. Their reassignment may not
    /// complete until that broker returns.
    pub waiting: Vec<usize>,
    /// Partitions that must get a replica on a broker with more than its share, because brokers
    /// with and without a rack are mixed.
    pub mixed_racks: Vec<usize>,
    /// A broker whose headroom keeps a rebalance from going further.
    pub full_broker: Option<u32>,
    /// Whether enough sizes are known to even out bytes.
    pub evens_bytes: bool,
}

/// A new assignment for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    pub partition: usize,
    /// The target replicas, with the preferred leader first.
    pub replicas: Vec<u32>,
    /// The bytes that all new replicas copy together, if that is known.
    pub bytes: Option<u64>,
}

/// A broker's load before and after a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerChange {
    pub id: u32,
    pub before: Load,
    pub after: Load,
    /// Whether the plan copies any replica to the broker.
    pub receives: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    pub replicas: u64,
    /// The number of partitions whose preferred leader is this broker.
    pub leaders: u64,
    /// The total size of the replicas whose size is known.
    pub bytes: u64,
    /// The number of replicas whose size is unknown.
    pub unmeasured: u64,
}

/// A partition that cannot move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Skipped {
    pub partition: usize,
    pub reason: SkipReason,
}

/// Why a partition cannot move. It displays as the cause and the fix, for one partition or many.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SkipReason {
    NoLeader,
    /// The target would include this unregistered broker, which the controller rejects.
    UnregisteredBroker(u32),
    /// A replica is on this offline broker. Only a rebalance skips such partitions.
    OfflineBroker(u32),
    /// A replica is in an offline log directory of this broker, and no broker is left to take it.
    OfflineDirectory(u32),
    /// No broker that gives the best rack spread has the headroom for a new replica.
    NoRoom,
    /// No in-sync replica can take over from a demoted broker.
    NoSuccessor,
    /// The copy needs a lower minimum ISR, which would also apply to other partitions.
    WeakensOthers,
}

impl fmt::Display for SkipReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoLeader => f.write_str(
                "there is no leader to copy from; start a broker that has a replica, or elect a \
                 leader",
            ),
            Self::UnregisteredBroker(id) => write!(
                f,
                "a replica is on broker {id}, which is not registered; start that broker, or \
                 drain it together with any others"
            ),
            Self::OfflineBroker(id) => write!(
                f,
                "a replica is on broker {id}, which is offline or quarantined; start, release or \
                 drain that broker"
            ),
            Self::OfflineDirectory(id) => write!(
                f,
                "a replica is in an offline log directory of broker {id}, and no broker is left to \
                 take it; replace that disk, or add a broker"
            ),
            Self::NoRoom => f.write_str(
                "no broker in a suitable rack has enough disk space; add a broker, or free some \
                 space",
            ),
            Self::WeakensOthers => f.write_str(dmq_metadata::min_isr::WEAKENS),
            Self::NoSuccessor => f.write_str(
                "no other in-sync replica can take over as the leader; wait for a replica to \
                 catch up, or add one",
            ),
        }
    }
}

/// Why a goal cannot be planned. The message does not name the partition, because only the caller
/// knows its name: see [`PlanError::partition`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlanError {
    NothingToDrain,
    ZeroReplicationFactor,
    TooFewBrokers {
        partition: usize,
        needed: usize,
        available: usize,
    },
    BelowMinInsync {
        partition: usize,
        factor: u32,
        min_insync: u32,
    },
    TooManyBrokers {
        count: usize,
    },
}

impl PlanError {
    /// Returns the first partition that has this problem, if it concerns a partition.
    pub fn partition(&self) -> Option<usize> {
        match *self {
            Self::TooFewBrokers { partition, .. } | Self::BelowMinInsync { partition, .. } => {
                Some(partition)
            }
            Self::NothingToDrain | Self::ZeroReplicationFactor | Self::TooManyBrokers { .. } => {
                None
            }
        }
    }
}

impl fmt::Display for PlanError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NothingToDrain => f.write_str("no broker to drain; specify at least one"),
            Self::ZeroReplicationFactor => f.write_str("the replication factor must be at least 1"),
            Self::TooFewBrokers {
                needed, available, ..
            } => write!(
                f,
                "too few brokers for a replication factor of {needed}: only {available} can hold \
                 a replica; add, start or uncordon a broker, or use a lower replication factor"
            ),
            Self::BelowMinInsync {
                factor, min_insync, ..
            } => write!(
                f,
                "a replication factor of {factor} is below min.insync.replicas ({min_insync}), so \
                 writes with acks=all would fail; lower min.insync.replicas first"
            ),
            Self::TooManyBrokers { count } => write!(
                f,
                "cannot plan for {count} brokers, because the limit is {MAX_BROKERS}; unregister \
                 unused brokers, or reassign partitions explicitly"
            ),
        }
    }
}

impl std::error::Error for PlanError {}
