//! The replicas whose logs have a gap that another replica fills.
//!
//! Kafka never fetches below a log's end, so such a replica rejoins the ISR with its gap, and consumers
//! would skip those records while it leads. It therefore leads only while no other can. That may be
//! needed for the others to copy the records after its gap.

use std::collections::BTreeSet;

use super::directories;
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::BrokerId;
use crate::rows::kafka::replica_rows::{self, GAPS};
use crate::rows::partition::Partition;

/// Whether the replica has a gap, and one without a gap is ready to lead in its place.
pub(crate) fn must_yield(image: &Image, partition: &Partition, broker: BrokerId) -> bool {
    let can_take_over = |id: &BrokerId| image.is_active(*id) && !image.has_gap(partition, *id);
    image.has_gap(partition, broker) && partition.isr.iter().any(can_take_over)
}

/// Returns the changes that forget the gaps of the logs that `changes` delete or replace.
pub(crate) fn follow(image: &Image, changes: &[Change]) -> Vec<Change> {
    let gaps = &image.kafka().gaps;
    let mut gone = BTreeSet::new();
    for change in changes.iter().take_while(|_| !gaps.is_empty()) {
        match change {
            Change::PutPartition(new) => {
                let known = gaps.range(replica_rows::of_partition(new.key()));
                let replicas = known.map(|(replica, _)| *replica);
                gone.extend(replicas.filter(|(_, broker)| starts_over(image, new, *broker)));
            }
            Change::DeletePartitions(topic) => {
                let known = gaps.range(replica_rows::of_topic(*topic));
                gone.extend(known.map(|(replica, _)| *replica));
            }
            _ => {}
        }
    }
    gone.into_iter()
        .map(|replica| GAPS.delete(replica))
        .collect()
}

/// A move between two online directories copies the gap too.
fn starts_over(image: &Image, new: &Partition, broker: BrokerId) -> bool {
    let is_recreated = |old: &Partition| {
        directories::is_offline(image, old, broker)
            && old.directory_of(broker) != new.directory_of(broker)
    };
    let old = image.partition(new.topic_id, new.partition_id);
    !new.is_replica(broker) || old.is_some_and(|old| is_recreated(old))
}
