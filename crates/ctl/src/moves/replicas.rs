//! Identifies partitions, and derives the replica sets of a reassignment.

use std::fmt;

use dmq_api::rest::topics::PartitionResponse;

/// Identifies a partition by its topic's name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub(crate) topic: String,
    pub(crate) partition: u32,
}

impl Key {
    pub(crate) fn new(topic: &str, partition: u32) -> Self {
        let topic = topic.to_owned();
        Self { topic, partition }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.topic, self.partition)
    }
}

/// Returns the replicas that the partition has once its reassignment, if any, has completed.
pub(crate) fn target(partition: &PartitionResponse) -> Vec<u32> {
    without(&partition.replicas, &partition.removing_replicas)
}

pub(super) fn is_same_set(brokers: &[u32], others: &[u32]) -> bool {
    brokers.len() == others.len() && brokers.iter().all(|id| others.contains(id))
}

pub(crate) fn without(brokers: &[u32], others: &[u32]) -> Vec<u32> {
    let left = brokers.iter().filter(|broker| !others.contains(broker));
    left.copied().collect()
}
