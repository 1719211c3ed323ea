//! Bounds on the logs of replicas that are out of sync, so that an election does not wait for a
//! replica that has nothing to add.
//!
//! A replica that has left the ISR has no record that it acknowledged beyond where its leader's log
//! ended afterwards. Unlike the time since it left, that holds however much a crash takes from the
//! leader. What it copies while it is out of sync does not count, which the guarantees except.

use std::collections::BTreeMap;
use std::ops::RangeBounds;

use crate::broker::Broker;
use crate::changes::Change;
use crate::command::Command;
use crate::directories;
use crate::ids::{BrokerId, FeatureLevel, LeaderEpoch};
use crate::image::Image;
use crate::kafka::replica_rows::{self, CEILINGS};
use crate::longest_log::{self, LogEnd};
use crate::partition::{Partition, ReplicaKey};
use crate::wire::wire_struct;

/// Where a leader's log ended while a replica was out of sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ceiling {
    pub leader_epoch: LeaderEpoch,
    pub end_offset: u64,
    /// The epoch of the last record, or `None` if the log had no records.
    pub last_epoch: Option<LeaderEpoch>,
}

wire_struct! { Ceiling = Ceiling { leader_epoch, end_offset, last_epoch } }

impl Ceiling {
    /// Whether a log that ends at `end` has every acknowledged record that this leader had. One that
    /// ends in an epoch between its last record and its leadership may have diverged from it.
    pub fn is_reached_by(self, end: LogEnd) -> bool {
        let end = end.before_gap();
        // A log whose records have all expired has no epoch.
        let epochs = end.epoch.zip(self.last_epoch);
        end.offset >= self.end_offset
            && epochs.is_none_or(|(own, last)| own == last || own >= self.leader_epoch)
    }

    /// Parses `LEADER_EPOCH END_OFFSET [LAST_EPOCH]`.
    pub(crate) fn parse(value: &str) -> Option<Self> {
        let mut words = value.split(' ');
        let ceiling = Self {
            leader_epoch: LeaderEpoch(words.next()?.parse().ok()?),
            end_offset: words.next()?.parse().ok()?,
            last_epoch: words
                .next()
                .map(str::parse)
                .transpose()
                .ok()?
                .map(LeaderEpoch),
        };
        words.next().is_none().then_some(ceiling)
    }

    pub(crate) fn put(self, replica: ReplicaKey) -> Change {
        let last_epoch = self.last_epoch.map_or_default(|epoch| format!(" {epoch}"));
        let value = format!("{} {}{last_epoch}", self.leader_epoch, self.end_offset);
        CEILINGS.put(replica, value)
    }
}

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
pub(crate) fn follow(image: &Image, command: &Command, changes: &[Change]) -> Vec<Change> {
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
                if new.reassignment.is_some() && !matches!(command, Command::AdoptReplicas(_)) {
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
