//! Partition state.

use super::departures::Departure;
use super::directories::Directories;
use super::ids::{BrokerId, DirectoryId, LeaderEpoch, PartitionEpoch, PartitionId, TopicId};
use super::wire::{DecodeError, Wire, wire_choice, wire_struct};

/// Identifies a partition. Keys sort by topic ID, then by partition ID.
pub type PartitionKey = (TopicId, PartitionId);

/// Identifies one replica of a partition.
pub type ReplicaKey = (PartitionKey, BrokerId);

/// Whether the leader may have lost acknowledged records (KIP-704).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LeaderRecovery {
    /// The leader was in sync when it was elected, or has recovered since.
    #[default]
    Recovered,
    /// The leader was elected uncleanly and has not reported recovery yet.
    Recovering,
}

/// The replicas, leader and ISR of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    pub topic_id: TopicId,
    pub partition_id: PartitionId,
    /// The assigned brokers, with the preferred leader first. Never empty, and free of duplicates.
    pub replicas: Vec<BrokerId>,
    /// The in-sync replicas, in the same order as `replicas`. Empty only while the partition is
    /// offline. `eligible` is then set, unless it was imported from KRaft without one.
    pub isr: Vec<BrokerId>,
    /// `None` while the partition is offline.
    pub leader: Option<BrokerId>,
    /// Incremented whenever `leader` changes. In a cluster that serves Kafka, it is also
    /// incremented when a replica is removed.
    pub leader_epoch: LeaderEpoch,
    /// Incremented on every change to this row.
    pub partition_epoch: PartitionEpoch,
    /// Whether the leader is still recovering from an unclean election.
    pub recovery: LeaderRecovery,
    /// Set during a reassignment, when `replicas` contains both the original and the target
    /// replicas.
    pub reassignment: Option<Box<Reassignment>>,
    /// Set only while the ISR is below its minimum size.
    pub eligible: Option<Box<Eligible>>,
    /// The log directory of each replica, in the same order as `replicas`.
    pub directories: Directories,
    /// The replicas that have left the ISR, with the latest last. Only a Kafka cluster has them.
    pub departures: Box<[Departure]>,
}

/// The replicas outside the ISR that can become leader (KIP-966).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Eligible {
    /// The replicas that hold every committed record, in assignment order.
    pub replicas: Vec<BrokerId>,
    /// The last leader of an offline partition. It is elected uncleanly once no replica is known
    /// to hold every committed record.
    pub last_leader: Option<BrokerId>,
}

impl Eligible {
    /// Returns `None` if there are no replicas and no last leader, so that an empty set has only
    /// one representation.
    pub fn new(replicas: Vec<BrokerId>, last_leader: Option<BrokerId>) -> Option<Box<Self>> {
        (!replicas.is_empty() || last_leader.is_some()).then(|| {
            Box::new(Self {
                replicas,
                last_leader,
            })
        })
    }
}

/// A reassignment in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// The replicas to restore if the reassignment is cancelled.
    pub original: Vec<BrokerId>,
    /// The target replicas, with the preferred leader first.
    pub target: Vec<BrokerId>,
}

wire_struct! {
    Partition = Partition {
        topic_id, partition_id, replicas, isr, leader, leader_epoch, partition_epoch, recovery,
        reassignment, eligible, directories, departures,
    }
}
wire_struct! { Eligible = Eligible { replicas, last_leader } }
wire_struct! { Reassignment = Reassignment { original, target } }

impl Partition {
    pub fn key(&self) -> PartitionKey {
        (self.topic_id, self.partition_id)
    }

    /// Returns the target replicas of the reassignment, or the current replicas if there is none.
    pub fn target(&self) -> &[BrokerId] {
        let reassignment = self.reassignment.as_ref();
        reassignment.map_or(&self.replicas, |reassignment| &reassignment.target)
    }

    /// Returns the replicas from before the reassignment, or the current ones if there is none.
    pub fn original(&self) -> &[BrokerId] {
        let reassignment = self.reassignment.as_ref();
        reassignment.map_or(&self.replicas, |reassignment| &reassignment.original)
    }

    /// Whether the reassignment has returned to the original replicas, and only has those that it
    /// added left to drop. Lists of moves omit it, because Kafka's tool starts no move beside another.
    pub fn has_cancelled_move(&self) -> bool {
        self.reassignment.as_ref().is_some_and(|moving| {
            moving.target.len() == moving.original.len() && moving.adding().is_empty()
        })
    }

    /// Returns the preferred leader, which is the first replica.
    pub fn preferred_leader(&self) -> Option<BrokerId> {
        self.replicas.first().copied()
    }

    /// Whether the preferred replica is the current leader.
    pub fn has_preferred_leader(&self) -> bool {
        self.leader.is_some() && self.leader == self.preferred_leader()
    }

    pub fn is_replica(&self, broker: BrokerId) -> bool {
        self.replicas.contains(&broker)
    }

    pub fn is_in_sync(&self, broker: BrokerId) -> bool {
        self.isr.contains(&broker)
    }

    /// Returns the log directory of the broker's replica, or `None` if it is unassigned.
    pub fn directory_of(&self, broker: BrokerId) -> Option<DirectoryId> {
        let position = self.replicas.iter().position(|id| *id == broker)?;
        self.directories.get(position)
    }

    /// Returns the eligible leader replicas (ELR).
    pub fn eligible_replicas(&self) -> &[BrokerId] {
        self.eligible
            .as_ref()
            .map_or(&[], |eligible| &eligible.replicas)
    }

    /// Returns the last leader of an offline partition, if one was recorded.
    pub fn last_known_leader(&self) -> Option<BrokerId> {
        self.eligible.as_ref()?.last_leader
    }

    /// Whether the broker is known to hold every committed record. Electing any other replica is
    /// an unclean election.
    pub fn has_committed_records(&self, broker: BrokerId) -> bool {
        self.is_in_sync(broker) || self.eligible_replicas().contains(&broker)
    }

    /// Whether any replica, available or not, is known to hold every committed record.
    pub fn has_clean_replica(&self) -> bool {
        !self.isr.is_empty() || !self.eligible_replicas().is_empty()
    }

    /// Whether the change from `old` to this row was an unclean election. Checking for a leader
    /// outside the old ISR is not enough, because a replica can join the ISR and become leader in
    /// the entry that completes a reassignment. A replica can also lose its eligibility in the
    /// entry that elects it, if it was recreated in another directory.
    pub fn is_unclean_successor_of(&self, old: &Self) -> bool {
        let is_suspect = |leader| {
            old.recovery == LeaderRecovery::Recovered || !old.has_committed_records(leader)
        };
        self.recovery == LeaderRecovery::Recovering && self.leader.is_some_and(is_suspect)
    }

    /// Returns the replicas that will be removed when the reassignment completes.
    pub fn removing(&self) -> Vec<BrokerId> {
        without(&self.replicas, self.target())
    }
}

impl Reassignment {
    /// Returns the replicas that the reassignment adds.
    pub fn adding(&self) -> Vec<BrokerId> {
        without(&self.target, &self.original)
    }
}

pub(crate) fn without(brokers: &[BrokerId], others: &[BrokerId]) -> Vec<BrokerId> {
    let left = brokers.iter().filter(|broker| !others.contains(broker));
    left.copied().collect()
}

wire_choice! { "leader recovery state": LeaderRecovery { Recovered = 0, Recovering = 1 } }

impl Wire for Vec<BrokerId> {
    type Message = Vec<u32>;

    fn to_message(&self) -> Vec<u32> {
        self.iter().map(|broker| broker.0).collect()
    }

    fn from_message(numbers: Vec<u32>) -> Result<Self, DecodeError> {
        Ok(numbers.into_iter().map(BrokerId).collect())
    }
}
