//! Which partitions need a comparison of their logs for an unclean election, and its result.
//!
//! `apply` leaves a partition offline if it has no in-sync or eligible replica, because a broker opens
//! its port only once it is unfenced. The controller then collects each [`LogEnd`], and proposes a
//! [`LogChoice`].

use super::directories::is_available;
use crate::image::Image;
use crate::rows::ids::{BrokerEpoch, BrokerId, LeaderEpoch};
pub use crate::rows::log_ends::{Coverage, Gap, LogEnd};
use crate::rows::partition::{Partition, PartitionKey};
use crate::rows::wire::wire_struct;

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

/// The winner of a comparison, with the epochs for which it holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogChoice {
    pub broker: BrokerId,
    pub broker_epoch: BrokerEpoch,
    pub leader_epoch: LeaderEpoch,
    pub coverage: Coverage,
}

wire_struct! { LogChoice = LogChoice { broker, broker_epoch, leader_epoch, coverage } }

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
