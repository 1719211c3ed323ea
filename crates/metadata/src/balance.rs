//! Which partitions return to their preferred leaders. The controller asks from time to time.

use crate::command::{Election, Operation, UpdateLeader};
use crate::image::Image;
use crate::partition::Partition;
use crate::scope::Scope;
use crate::topic::TopicRef;

/// Seconds between two rounds; `None` if `auto.leader.rebalance.enable` is off.
pub fn interval_seconds(image: &Image) -> Option<u64> {
    let setting = |name| image.setting(&Scope::Broker(None), name);
    let seconds = setting("leader.imbalance.check.interval.seconds")?
        .parse()
        .ok();
    seconds.filter(|_| setting("auto.leader.rebalance.enable") == Some("true"))
}

/// The elections that would succeed now. Each names the leader epoch, so it never undoes a newer election.
pub fn elections(image: &Image) -> impl Iterator<Item = Operation> {
    let imbalanced = image.partitions().filter(|row| !row.has_preferred_leader());
    let imbalanced = imbalanced.take(image.counts().preferred_leader_imbalance);
    imbalanced.filter(|row| can_return(row)).map(|row| {
        Operation::UpdateLeader(UpdateLeader {
            topic: TopicRef::Id(row.topic_id),
            partition_id: row.partition_id,
            election: Election::Preferred,
            leader_epoch: Some(row.leader_epoch),
            partition_epoch: None,
        })
    })
}

/// Every in-sync replica of a partition with a leader is active.
fn can_return(partition: &Partition) -> bool {
    let preferred = partition.preferred_leader();
    partition.leader.is_some()
        && partition.reassignment.is_none()
        && preferred.is_some_and(|broker| partition.is_in_sync(broker))
}
