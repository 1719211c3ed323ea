//! Which partitions need a comparison of their logs for an unclean election, and its result.
//!
//! `apply` leaves a partition offline if it has no in-sync or eligible replica, because a broker opens
//! its port only once it is unfenced. The controller then collects each [`LogEnd`], and proposes a
//! [`LogChoice`].

use crate::directories::is_available;
use crate::ids::{BrokerEpoch, BrokerId, LeaderEpoch};
use crate::image::Image;
use crate::partition::{Partition, PartitionKey};
use crate::wire::{wire_choice, wire_struct};

/// Where a replica's log ends. Two logs with the same end have the same records, apart from gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEnd {
    /// The epoch of the last record, or `None` if the log has no records.
    pub epoch: Option<LeaderEpoch>,
    pub offset: u64,
    /// Where a power cut has taken records from before the end, if that is known.
    pub gap: Option<Gap>,
}

/// The start of a range of offsets that a log counts, but has no records for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Gap {
    /// The epoch of the record before it, or `None` if there is none.
    pub epoch: Option<LeaderEpoch>,
    pub offset: u64,
    /// The offset after the log's last record. It equals `offset` if no record follows the gap.
    pub records_end: u64,
}

impl LogEnd {
    /// Returns the end of a log without a known gap.
    pub const fn new(epoch: Option<LeaderEpoch>, offset: u64) -> Self {
        Self {
            epoch,
            offset,
            gap: None,
        }
    }

    /// Returns the end of the records up to which the log is complete.
    #[must_use]
    pub fn before_gap(self) -> Self {
        self.gap
            .map_or(self, |gap| Self::new(gap.epoch, gap.offset))
    }
}

/// Asks a broker where its log of a partition ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Question {
    pub key: PartitionKey,
    /// Leaves out the records of later epochs. The log must have some.
    pub up_to: Option<LeaderEpoch>,
}

impl From<PartitionKey> for Question {
    fn from(key: PartitionKey) -> Self {
        Self { key, up_to: None }
    }
}

/// Which logs a choice is based on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Coverage {
    /// Those of all replicas.
    Complete,
    /// Those of the replicas that responded.
    Partial,
    /// The winner's log is unknown.
    Skipped,
}

/// The winner of a comparison, with the epochs for which it holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogChoice {
    pub broker: BrokerId,
    pub broker_epoch: BrokerEpoch,
    pub leader_epoch: LeaderEpoch,
    pub coverage: Coverage,
}

wire_struct! { LogChoice = LogChoice { broker, broker_epoch, leader_epoch, coverage } }
wire_choice! { "coverage": Coverage { Complete = 0, Partial = 1, Skipped = 2 } }

impl LogChoice {
    pub(crate) fn is_current(&self, image: &Image, partition: &Partition) -> bool {
        partition.is_replica(self.broker)
            && epochs(image, partition, self.broker) == Some((self.broker_epoch, self.leader_epoch))
    }
}

/// A log changes only under a leader or in a restart, so its end is valid while these are the same.
pub type Epochs = (BrokerEpoch, LeaderEpoch);

/// Returns `None` unless the replica is available.
pub fn epochs(image: &Image, partition: &Partition, broker: BrokerId) -> Option<Epochs> {
    let epochs = (image.broker(broker)?.epoch, partition.leader_epoch);
    is_available(image, partition, broker).then_some(epochs)
}

/// Whether an unclean election of the partition needs a comparison.
pub fn applies(image: &Image, partition: &Partition) -> bool {
    let mut brokers = partition.replicas.iter().filter_map(|id| image.broker(*id));
    image.compares_logs() && partition.replicas.len() > 1 && brokers.all(|it| it.kafka.is_some())
}

/// Iterates over the replicas that could be elected now, in assignment order, except that those on
/// probation or in quarantine come later, and those with a gap last.
pub fn candidates(image: &Image, partition: &Partition) -> impl Iterator<Item = BrokerId> {
    let mut replicas = partition.replicas.clone();
    replicas.retain(|id| is_available(image, partition, *id));
    replicas.sort_by_key(|id| (image.has_gap(partition, *id), image.stage(*id)));
    replicas.into_iter()
}

/// Whether only a clean election is safe, because nothing bounds what an eligible replica has.
pub fn awaits_eligible(image: &Image, partition: &Partition) -> bool {
    let mut clean = partition.isr.iter().chain(partition.eligible_replicas());
    clean.any(|id| image.ceiling(partition, *id).is_none())
}

/// Returns the absent replicas that an offline partition is waiting for. Those with a ceiling may
/// have nothing to add, so they are named only if there are no others.
pub fn awaited(image: &Image, partition: &Partition) -> Vec<BrokerId> {
    let awaits_eligible = awaits_eligible(image, partition);
    let is_awaited = |id: BrokerId| {
        if awaits_eligible {
            partition.has_committed_records(id)
        } else {
            applies(image, partition) || partition.last_known_leader() == Some(id)
        }
    };
    let mut replicas = partition.replicas.clone();
    replicas.retain(|id| is_awaited(*id) && !is_available(image, partition, *id));
    let is_unbounded = |id: &BrokerId| image.ceiling(partition, *id).is_none();
    if !awaits_eligible && replicas.iter().any(is_unbounded) {
        replicas.retain(is_unbounded);
    }
    replicas
}

/// Returns the last known leader, if it would be elected now without a comparison.
pub fn returned_leader(image: &Image, partition: &Partition) -> Option<BrokerId> {
    let leader = partition.last_known_leader();
    candidates(image, partition)
        .find(|id| Some(*id) == leader && !awaits_eligible(image, partition))
}

/// Whether the offline partition would have a leader without the comparison.
pub fn has_fallback(image: &Image, partition: &Partition) -> bool {
    returned_leader(image, partition).is_some()
        || (candidates(image, partition).next().is_some()
            && image.allows_unclean(partition.topic_id))
}

/// Whether the logs are searched for gaps. A topic that allows unclean elections fails over to
/// replicas that have not crashed, and is in a hurry.
pub fn may_follow_power_cut(image: &Image, partition: &Partition) -> bool {
    let is_failover = partition.has_clean_replica() && image.allows_unclean(partition.topic_id);
    partition.leader.is_none() && !is_failover
}
