//! Lookups that tell deleted topics from live ones.
//!
//! A deleted topic keeps its rows until it is purged, and the other lookups return them, because the
//! rules that keep replicas safe must go on applying. Anything that reports on the cluster, or acts for
//! a client, uses these instead.

use std::sync::Arc;

use super::Image;
use crate::rows::ids::{BrokerId, LogTime, TopicId};
use crate::rows::partition::Partition;
use crate::rows::topic::{Topic, TopicRef};

impl Image {
    pub fn is_deleted(&self, topic: TopicId) -> bool {
        self.indexes.deleted_topics.contains(&topic)
    }

    /// Whether Kafka's metadata has a fenced broker without listeners under the ID -1, which is the
    /// leader of any partition that has none.
    ///
    /// Kafka 4.3 and 4.4 drop a transaction's marker if they know no such broker (KAFKA-20734). The
    /// transaction would then stay open in an undeleted topic, and block its consumers for good.
    pub fn has_placeholder_broker(&self) -> bool {
        self.counts.deleted_topics > 0
    }

    pub fn is_live(&self, partition: &Partition) -> bool {
        !self.is_deleted(partition.topic_id)
    }

    pub fn live_topic(&self, topic: &TopicRef) -> Option<&Arc<Topic>> {
        self.topic(topic).filter(|topic| !topic.is_deleted())
    }

    /// Iterates over the live topics in ID order.
    pub fn live_topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.topics().filter(|topic| !topic.is_deleted())
    }

    /// Iterates over the deleted topics in ID order.
    pub fn deleted_topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        let ids = self.indexes.deleted_topics.iter();
        ids.filter_map(|id| self.topic_by_id(*id))
    }

    /// Returns the fewest replicas, of any partition of the topic, that are known to have all its
    /// committed records.
    pub fn fewest_copies(&self, topic: TopicId) -> usize {
        let copies = |row: &Arc<Partition>| {
            let replicas = row.replicas.iter();
            replicas
                .filter(|id| row.has_committed_records(**id))
                .count()
        };
        self.partitions_of(topic).map(copies).min().unwrap_or(0)
    }

    /// Iterates over the deleted topics that could not be undeleted whole without these brokers.
    pub fn deleted_topics_needing(
        &self,
        brokers: &[BrokerId],
    ) -> impl Iterator<Item = &Arc<Topic>> {
        let stays = |id: &BrokerId, row: &Partition| {
            row.has_committed_records(*id) && !brokers.contains(id)
        };
        self.deleted_topics().filter(move |topic| {
            let mut rows = self.partitions_of(topic.id);
            rows.any(|row| {
                row.replicas.iter().any(|id| brokers.contains(id))
                    && !row.replicas.iter().any(|id| stays(id, row))
            })
        })
    }

    pub fn live_partitions(&self) -> impl Iterator<Item = &Arc<Partition>> {
        self.partitions().filter(|row| self.is_live(row))
    }

    pub fn live_partitions_on(&self, broker: BrokerId) -> impl Iterator<Item = &Arc<Partition>> {
        let rows = self.partitions_on(broker, None);
        rows.filter(|row| self.is_live(row))
    }

    pub fn has_live_replicas_on(&self, broker: BrokerId) -> bool {
        self.live_partitions_on(broker).next().is_some()
    }

    /// Iterates over the live partitions that their preferred replica does not lead.
    pub fn imbalanced_partitions(&self) -> impl Iterator<Item = &Arc<Partition>> {
        let rows = self.partitions();
        let rows = rows.filter(|row| !row.has_preferred_leader() && self.is_live(row));
        rows.take(self.counts.preferred_leader_imbalance)
    }

    /// Iterates over the topics whose [`Topic::deletion`] has ended by `now`, the earliest first.
    pub fn ended_deletions(&self, now: LogTime) -> impl Iterator<Item = &Arc<Topic>> {
        let ends = self.indexes.deletions_by_end.iter();
        let ended = ends.take_while(move |(end, _)| *end <= now);
        ended.filter_map(|(_, id)| self.topic_by_id(*id))
    }
}
