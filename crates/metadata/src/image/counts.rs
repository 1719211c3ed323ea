//! Row counts for metrics. They are updated on every change, so a scrape never has to scan the
//! image.

use super::Image;

/// Row counts. The equivalent Kafka metric is given in parentheses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Topics (`GlobalTopicCount`).
    pub topics: usize,
    /// Partitions (`GlobalPartitionCount`).
    pub partitions: usize,
    /// Partitions without a leader (`OfflinePartitionsCount`).
    pub offline_partitions: usize,
    /// Partitions not led by their preferred replica (`PreferredReplicaImbalanceCount`).
    pub preferred_leader_imbalance: usize,
    /// Unfenced brokers (`ActiveBrokerCount`).
    pub active_brokers: usize,
    /// Fenced brokers (`FencedBrokerCount`).
    pub fenced_brokers: usize,
    /// Idempotency records.
    pub dedup_entries: usize,
    /// Batch and transaction operations held in idempotency records.
    pub dedup_operations: usize,
    /// Partitions that are being reassigned (`ReassigningPartitions`).
    pub moving_partitions: usize,
    /// Consumer groups.
    pub groups: usize,
}

impl Image {
    /// Returns the row counts used for metrics.
    pub fn counts(&self) -> Counts {
        self.counts
    }
}
