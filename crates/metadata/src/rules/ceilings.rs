//! Bounds on the logs of replicas that are out of sync, so that an election does not wait for a
//! replica that has nothing to add.
//!
//! A replica that has left the ISR has no record that it acknowledged beyond where its leader's log
//! ended afterwards. Unlike the time since it left, that holds however much a crash takes from the
//! leader. What it copies while it is out of sync does not count, which the guarantees except.

use std::collections::BTreeMap;
use std::ops::RangeBounds;

use super::{directories, longest_log};
use crate::image::Image;
use crate::rows::broker::Broker;
pub use crate::rows::ceilings::Ceiling;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerId, FeatureLevel};
use crate::rows::kafka::replica_rows::{self, CEILINGS};
use crate::rows::partition::{Partition, ReplicaKey};

impl Image {
    /// Returns the bound on a replica's log. One from before a restore or recovery does not count,
    /// because the replica may have been in sync again in the history that was lost.
    pub fn ceiling(&self, partition: &Partition, broker: BrokerId) -> Option<Ceiling> {
        let ceiling = *self.kafka().ceilings.get(&(partition.key(), broker))?;
        let is_current = ceiling.leader_epoch.generation() == partition.leader_epoch.generation();
        (is_current && longest_log::applies(self, partition)).then_some(ceiling)
    }
}

/// Whether the replica cannot copy any records.
pub fn is_absent(image: &Image, partition: &Partition, broker: BrokerId) -> bool {
    image.broker(broker).is_none_or(|broker| broker.fenced)
        || directories::is_offline(image, partition, broker)
}

/// Returns the changes that keep the ceilings true after the `changes` of a command.
pub(crate) fn follow(image: &Image, is_adoption: bool, changes: &[Change]) -> Vec<Change> {
    if image.feature_level() < FeatureLevel::CEILINGS {
        return Vec::new();
    }
    let mut edits = Edits {
        image,
        latest: BTreeMap::new(),
    };
    for change in changes {
        match change {
            Change::PutPartition(new) => {
                edits.end_for_changed(new);
                // An adopted replica already has records.
                if new.reassignment.is_some() && !is_adoption {
                    edits.start_for_added(new);
                }
            }
            Change::DeletePartitions(topic) => edits.end(replica_rows::of_topic(*topic), |_| true),
            Change::PutBroker(new) if !new.fenced => edits.end_for_returned(new),
            _ => {}
        }
    }
    let change = |(replica, ceiling): (ReplicaKey, Option<Ceiling>)| match ceiling {
        Some(ceiling) => ceiling.put(replica),
        None => CEILINGS.delete(replica),
    };
    edits.latest.into_iter().map(change).collect()
}

/// The ceilings that an entry sets or ends. A batch can change a partition more than once.
struct Edits<'a> {
    /// The state before the entry.
    image: &'a Image,
    latest: BTreeMap<ReplicaKey, Option<Ceiling>>,
}

impl Edits<'_> {
    fn end(
        &mut self,
        range: impl RangeBounds<ReplicaKey> + Clone,
        ends: impl Fn(ReplicaKey) -> bool,
    ) {
        let is_ended = |replica: &ReplicaKey, _: &mut Option<Ceiling>| ends(*replica);
        self.latest
            .extract_if(range.clone(), is_ended)
            .for_each(drop);
        let stored = self.image.kafka().ceilings.range(range);
        let ended = stored.filter(|(replica, _)| ends(**replica));
        self.latest
            .extend(ended.map(|(replica, _)| (*replica, None)));
    }

    /// Covers the replicas that are in sync again, have left, or start over in another directory.
    fn end_for_changed(&mut self, new: &Partition) {
        let image = self.image;
        self.end(replica_rows::of_partition(new.key()), |(_, broker)| {
            let old = image.partition(new.topic_id, new.partition_id);
            let has_moved =
                old.is_some_and(|old| old.directory_of(broker) != new.directory_of(broker));
            new.is_in_sync(broker) || !new.is_replica(broker) || has_moved
        });
    }

    /// A replica that returns catches up before it rejoins the ISR, so it is worth waiting for again.
    fn end_for_returned(&mut self, new: &Broker) {
        let image = self.image;
        if image.broker(new.id).is_some_and(|old| !old.fenced) {
            return;
        }
        let online = directories::online(new).unwrap_or_default();
        self.end(.., |((topic, id), broker)| {
            let directory = || image.partition(topic, id)?.directory_of(broker);
            broker == new.id && directory().is_none_or(|directory| online.contains(&directory))
        });
    }

    /// A replica that a move adds to a fenced broker has no records.
    fn start_for_added(&mut self, new: &Partition) {
        let image = self.image;
        let Some(old) = image.partition(new.topic_id, new.partition_id) else {
            return;
        };
        let empty = Ceiling {
            leader_epoch: new.leader_epoch,
            end_offset: 0,
            last_epoch: None,
        };
        for &broker in &new.replicas {
            if !old.is_replica(broker)
                && is_absent(image, new, broker)
                && longest_log::applies(image, new)
            {
                self.latest.insert((new.key(), broker), Some(empty));
            }
        }
    }
}
