//! Numbers for metrics. Every change updates them, so that no scrape has to count.

/// Numbers of rows, with the names of Kafka's controller metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Topics (`GlobalTopicCount`).
    pub topics: usize,
    /// Partitions (`GlobalPartitionCount`).
    pub partitions: usize,
    /// Partitions without a leader (`OfflinePartitionsCount`).
    pub offline_partitions: usize,
    /// Partitions whose first replica does not lead (`PreferredReplicaImbalanceCount`).
    pub preferred_leader_imbalance: usize,
    /// Brokers that are not fenced (`ActiveBrokerCount`).
    pub active_brokers: usize,
    /// Brokers that are fenced (`FencedBrokerCount`).
    pub fenced_brokers: usize,
    /// Remembered answers.
    pub dedup_entries: usize,
    /// Operations in the remembered answers to batches and transactions.
    pub dedup_operations: usize,
    /// Partitions with a reassignment (`ReassigningPartitions`).
    pub moving_partitions: usize,
    /// Consumer groups.
    pub groups: usize,
}
