//! Row counts for metrics. They are updated on every change, so a scrape never has to scan the
//! image.

use std::sync::Arc;

use super::Image;
use crate::rows::health::{PartitionState, StateCounts};
use crate::rows::ids::TopicId;
use crate::rows::partition::Partition;

/// Row counts. The equivalent Kafka metric is given in parentheses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Topics (`GlobalTopicCount`).
    pub topics: usize,
    /// Partitions (`GlobalPartitionCount`).
    pub partitions: usize,
    /// Live partitions without a leader (`OfflinePartitionsCount`).
    pub offline_partitions: usize,
    /// Live partitions not led by their preferred replica (`PreferredReplicaImbalanceCount`).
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
    /// The part of `topics` that only waits to be purged.
    pub deleted_topics: usize,
    /// The partitions of those topics.
    pub deleted_partitions: usize,
}

impl Counts {
    pub const fn live_topics(&self) -> usize {
        self.topics - self.deleted_topics
    }

    pub const fn live_partitions(&self) -> usize {
        self.partitions - self.deleted_partitions
    }
}

impl Image {
    /// Returns the row counts used for metrics.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// Counts the states of the live ones among `partitions`, visiting each one.
    pub fn count_states<'a>(
        &self,
        partitions: impl Iterator<Item = &'a Arc<Partition>>,
    ) -> StateCounts {
        let mut counts = StateCounts::default();
        let mut known: Option<(TopicId, u32)> = None;
        for row in partitions.filter(|row| self.is_live(row)) {
            let min_insync = match known {
                Some((topic, min_insync)) if topic == row.topic_id => min_insync,
                // A complete ISR satisfies every minimum, which saves the config lookup.
                _ if row.isr.len() == row.replicas.len() => 1,
                _ => {
                    let min_insync = self.min_insync_replicas(row.topic_id);
                    known = Some((row.topic_id, min_insync));
                    min_insync
                }
            };
            let count = |state| u32::from(row.is_in_state(state, min_insync));
            counts.offline += count(PartitionState::Offline);
            counts.under_min_isr += count(PartitionState::UnderMinIsr);
            counts.under_replicated += count(PartitionState::UnderReplicated);
            counts.reassigning += count(PartitionState::Reassigning);
        }
        counts
    }
}
