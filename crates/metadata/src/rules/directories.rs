//! Which log directory a replica gets, and whether it is online (KIP-858).
//!
//! A directory is online while the registration of its broker lists it. A replica in any other
//! directory can neither lead nor be in the ISR of an online partition.

use super::quarantine::is_barred;
use crate::image::Image;
use crate::rows::broker::Broker;
use crate::rows::directories::Directories;
use crate::rows::ids::{BrokerId, DirectoryId};
use crate::rows::partition::Partition;

/// Returns the broker's online directories, or `None` if it is not a Kafka broker.
pub(crate) fn online(broker: &Broker) -> Option<&[DirectoryId]> {
    Some(broker.kafka.as_ref()?.directories.as_slice())
}

fn online_on(image: &Image, broker: BrokerId) -> Option<&[DirectoryId]> {
    online(image.broker(broker)?)
}

/// Whether the broker's replica is in a directory that has failed or is no longer registered. An
/// unassigned replica is not.
pub(crate) fn is_offline(image: &Image, partition: &Partition, broker: BrokerId) -> bool {
    partition.directory_of(broker).is_some_and(|directory| {
        online_on(image, broker).is_some_and(|online| !online.contains(&directory))
    })
}

impl Image {
    /// Returns the replicas that are in an offline directory, each with that directory.
    pub fn offline_replicas(
        &self,
        partition: &Partition,
    ) -> impl Iterator<Item = (BrokerId, DirectoryId)> {
        // Most replicas are in a live ISR, which saves looking up their brokers.
        let replicas = partition.replicas.iter().copied();
        replicas
            .filter(move |id| partition.leader.is_none() || !partition.is_in_sync(*id))
            .filter(move |id| is_offline(self, partition, *id))
            .filter_map(move |id| Some((id, partition.directory_of(id)?)))
    }
}

/// Whether the replica could lead a partition that has no better candidate.
pub(crate) fn is_available(image: &Image, partition: &Partition, broker: BrokerId) -> bool {
    image.is_running(broker)
        && !is_offline(image, partition, broker)
        && !is_barred(image, partition, broker)
}

/// Returns the directories for `replicas`. Those that `old` already has keep theirs. A new replica
/// gets its broker's only directory, and is unassigned if the broker has a choice.
pub(crate) fn place(image: &Image, old: Option<&Partition>, replicas: &[BrokerId]) -> Directories {
    let existing = |broker: BrokerId| old.filter(|old| old.is_replica(broker));
    let is_new_on_kafka =
        |broker: &BrokerId| existing(*broker).is_none() && online_on(image, *broker).is_some();
    let is_tracked = old.is_some_and(|old| !old.directories.is_empty())
        || (image.serves_kafka() && replicas.iter().any(is_new_on_kafka));
    if !is_tracked {
        return Directories::default();
    }
    let directory = |broker: &BrokerId| match (existing(*broker), online_on(image, *broker)) {
        (Some(old), _) => old.directory_of(*broker),
        (None, Some([only])) => Some(*only),
        (None, _) => None,
    };
    replicas.iter().map(directory).collect()
}
