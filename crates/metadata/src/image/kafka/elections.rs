//! Looks up what elections in a Kafka cluster depend on: the comparison of logs, their gaps, and
//! the minimum ISR that each broker uses.

use crate::image::Image;
use crate::rows::config::MIN_INSYNC_REPLICAS;
use crate::rows::ids::{BrokerId, LogTime, TopicId};
use crate::rows::kafka::elections::UncleanElections;
use crate::rows::partition::{Partition, ReplicaKey};

const RECENT_MS: u64 = 24 * 60 * 60 * 1_000;

impl Image {
    /// Whether unclean elections wait for the controller to compare the replicas' logs.
    pub fn compares_logs(&self) -> bool {
        self.kafka().compares_logs
    }

    /// Returns `None` unless the latest unclean election was less than a day before `now`.
    pub fn recent_unclean_elections(&self, now: LogTime) -> Option<&UncleanElections> {
        let recorded = self.kafka().unclean_elections.as_deref();
        recorded.filter(|it| now.0.saturating_sub(it.latest_at.0) < RECENT_MS)
    }

    /// Whether the replica is known to lack records that another has.
    pub fn has_gap(&self, partition: &Partition, broker: BrokerId) -> bool {
        self.kafka().gaps.contains_key(&(partition.key(), broker))
    }

    /// Iterates over those replicas, each with the offset at which its gap starts.
    pub fn gaps(&self) -> impl Iterator<Item = (ReplicaKey, u64)> {
        let gaps = self.kafka().gaps.iter();
        gaps.map(|(replica, offset)| (*replica, *offset))
    }

    /// Returns the `min.insync.replicas` of the topics that do not set their own.
    pub fn default_min_isr(&self) -> u32 {
        self.default_count(MIN_INSYNC_REPLICAS)
    }

    /// Returns the minimum that the broker has reported, if that was below the cluster's default.
    pub fn reported_min_isr(&self, broker: BrokerId) -> Option<u32> {
        self.kafka().broker_min_isr.get(&broker).copied()
    }

    /// Returns the `min.insync.replicas` that the broker applies as a leader of the topic.
    pub(crate) fn min_isr_on(&self, broker: BrokerId, topic: TopicId) -> u32 {
        let configured = self.min_insync_replicas(topic);
        // A broker applies a topic's own configs separately from its dynamic ones.
        let inherits = |_: &u32| {
            let topic = self.topic_by_id(topic);
            topic.is_some_and(|topic| topic.configs.own(MIN_INSYNC_REPLICAS).is_none())
        };
        let reported = self.reported_min_isr(broker).filter(inherits);
        reported.map_or(configured, |reported| reported.min(configured))
    }
}
