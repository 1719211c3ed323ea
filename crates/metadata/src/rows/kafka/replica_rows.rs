//! The names of the properties in [`Scope::Kafka`] that describe one replica each.

use std::ops::RangeInclusive;

use crate::rows::changes::Change;
use crate::rows::ids::{BrokerId, PartitionId, TopicId};
use crate::rows::partition::{PartitionKey, ReplicaKey};
use crate::rows::scope::Scope;

/// A kind of row. Its names are `KIND.TOPIC_ID.PARTITION.BROKER`.
#[derive(Clone, Copy)]
pub(crate) struct ReplicaRows(&'static str);

pub(crate) const CEILINGS: ReplicaRows = ReplicaRows("ceiling");
pub(crate) const GAPS: ReplicaRows = ReplicaRows("gap");

impl ReplicaRows {
    pub(crate) fn put(self, replica: ReplicaKey, value: String) -> Change {
        Change::put(Scope::Kafka, &self.name(replica), value)
    }

    pub(crate) fn delete(self, replica: ReplicaKey) -> Change {
        Change::DeleteProperty(Scope::Kafka.key(&self.name(replica)))
    }

    /// Accepts only the spelling that is written, so that no replica has two rows.
    pub(crate) fn parse(self, name: &str) -> Option<ReplicaKey> {
        let mut parts = name.strip_prefix(self.0)?.split('.').skip(1);
        let topic = TopicId(parts.next()?.parse().ok()?);
        let partition = PartitionId(parts.next()?.parse().ok()?);
        let replica = ((topic, partition), BrokerId(parts.next()?.parse().ok()?));
        (self.name(replica) == name).then_some(replica)
    }

    fn name(self, ((topic, partition), broker): ReplicaKey) -> String {
        format!("{}.{topic}.{partition}.{broker}", self.0)
    }
}

pub(crate) fn of_partition(key: PartitionKey) -> RangeInclusive<ReplicaKey> {
    (key, BrokerId(0))..=(key, BrokerId(u32::MAX))
}

pub(crate) fn of_topic(topic: TopicId) -> RangeInclusive<ReplicaKey> {
    ((topic, PartitionId(0)), BrokerId(0))..=((topic, PartitionId(u32::MAX)), BrokerId(u32::MAX))
}
