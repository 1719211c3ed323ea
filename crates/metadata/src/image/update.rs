//! Writes changes to the image, keeping the rows, indexes, counts and state hash consistent.

use std::sync::Arc;

use imbl::OrdSet;

use super::Image;
use crate::rows::broker::Broker;
use crate::rows::changes::Change;
use crate::rows::dedup::{DedupEntry, DedupKey};
use crate::rows::events::{Event, EventId};
use crate::rows::group::Group;
use crate::rows::hash::row_hash;
use crate::rows::ids::{BrokerId, FeatureLevel, LogIndex, LogTime, TopicId};
use crate::rows::kafka::{KafkaValue, MalformedRow};
use crate::rows::partition::{Partition, PartitionKey};
use crate::rows::property::Property;
use crate::rows::row::{Row, Settings};
use crate::rows::scope::PropertyKey;
use crate::rows::topic::Topic;

impl Image {
    pub(crate) fn set_index(&mut self, index: LogIndex) {
        self.index = index;
    }

    /// Sets the log time, which must not decrease.
    pub(crate) fn set_log_time(&mut self, log_time: LogTime) {
        if log_time != self.settings.log_time {
            self.put_settings(Settings {
                log_time,
                ..self.settings
            });
        }
    }

    /// Sets the feature level and recomputes the state hash, because the level determines which
    /// bytes are hashed.
    pub(crate) fn set_feature_level(&mut self, feature_level: FeatureLevel) {
        self.settings.feature_level = feature_level;
        self.hash = self.rehash();
    }

    /// Applies changes in order.
    ///
    /// # Errors
    /// Fails if a property does not parse. The image is then unchanged.
    pub(crate) fn update(&mut self, changes: &[Change]) -> Result<(), MalformedRow> {
        let mut values = Vec::new();
        for change in changes {
            if let Change::PutProperty(row) = change {
                values.push(KafkaValue::parse(row)?);
            }
        }
        self.jobs = self.jobs.updated(changes)?;
        let mut values = values.into_iter();
        for change in changes {
            match change {
                Change::PutTopic(topic) => self.put_topic(topic),
                Change::DeleteTopic(id) => self.delete_topic(*id),
                Change::PutPartition(partition) => self.put_partition(partition),
                Change::DeletePartitions(topic) => self.delete_partitions(*topic),
                Change::PutBroker(broker) => self.put_broker(broker),
                Change::DeleteBroker(id) => self.delete_broker(*id),
                Change::PutDedup(entry) => self.put_dedup(entry),
                Change::DeleteDedup(key) => self.delete_dedup(key),
                Change::PutProperty(row) => self.put_property(row, values.next().flatten()),
                Change::DeleteProperty(key) => self.delete_property(key),
                Change::PutGroup(group) => self.set_group(group.id(), Some(group)),
                Change::DeleteGroup(id) => self.set_group(id.clone(), None),
                Change::PutEvent(event) => self.put_event(event),
                Change::DeleteEvent(id) => self.delete_event(*id),
            }
        }
        Ok(())
    }

    fn put_settings(&mut self, settings: Settings) {
        let old = std::mem::replace(&mut self.settings, settings);
        self.unhash(Row::Settings(&old));
        self.hash_in(Row::Settings(&settings));
    }

    fn put_topic(&mut self, topic: &Arc<Topic>) {
        self.hash_in(Row::Topic(topic));
        if self.is_deleted(topic.id) != topic.is_deleted() {
            self.index_liveness(topic);
        }
        if let Some(old) = self.topics.insert(topic.id, Arc::clone(topic)) {
            self.forget_topic(&old);
        }
        if let Some(deletion) = topic.deletion {
            let ends = &mut self.indexes.deletions_by_end;
            ends.insert((deletion.ends_at, topic.id));
        }
        if topic.is_deleted() {
            self.indexes.deleted_topics.insert(topic.id);
            self.counts.deleted_topics += 1;
            self.counts.deleted_partitions += topic.partition_count as usize;
        }
        self.indexes
            .topics_by_name
            .insert(topic.name.clone(), topic.id);
        if topic.name.can_collide() {
            self.indexes
                .topics_by_collision_form
                .insert(topic.name.collision_form(), topic.id);
        }
        self.counts.topics = self.topics.len();
    }

    /// Removes the partitions of a topic that was deleted from the indexes of leaders, or adds those of
    /// one that was undeleted.
    fn index_liveness(&mut self, topic: &Topic) {
        let rows: Vec<_> = self.partitions_of(topic.id).cloned().collect();
        for row in &rows {
            if topic.is_deleted() {
                self.index_leader(Some(row), None);
            } else {
                self.index_leader(None, Some(row));
            }
        }
    }

    fn delete_topic(&mut self, id: TopicId) {
        if let Some(old) = self.topics.remove(&id) {
            self.forget_topic(&old);
        }
        self.counts.topics = self.topics.len();
    }

    fn forget_topic(&mut self, old: &Topic) {
        self.unhash(Row::Topic(old));
        if let Some(deletion) = old.deletion {
            let ends = &mut self.indexes.deletions_by_end;
            ends.remove(&(deletion.ends_at, old.id));
        }
        if old.is_deleted() {
            self.indexes.deleted_topics.remove(&old.id);
            self.counts.deleted_topics -= 1;
            self.counts.deleted_partitions -= old.partition_count as usize;
        }
        self.indexes.topics_by_name.remove(&old.name);
        if old.name.can_collide() {
            self.indexes
                .topics_by_collision_form
                .remove(&old.name.collision_form());
        }
    }

    pub(crate) fn put_partition(&mut self, partition: &Arc<Partition>) {
        self.hash_in(Row::Partition(partition));
        let old = self
            .partitions
            .insert(partition.key(), Arc::clone(partition));
        let is_live = self.is_live(partition);
        if let Some(old) = &old {
            self.unhash(Row::Partition(old));
            if is_live {
                self.isr_changes.record(old, partition);
            }
            self.unclean_elections += u64::from(partition.is_unclean_successor_of(old));
        }
        self.index_move(old.as_deref(), Some(partition));
        self.index_eligible(old.as_deref(), Some(partition));
        self.index_replicas(old.as_deref(), Some(partition));
        if is_live {
            self.index_leader(old.as_deref(), Some(partition));
        }
        self.counts.partitions = self.partitions.len();
    }

    fn delete_partitions(&mut self, topic: TopicId) {
        let keys: Vec<PartitionKey> = self.partitions_of(topic).map(|row| row.key()).collect();
        for key in keys {
            if let Some(old) = self.partitions.remove(&key) {
                self.unhash(Row::Partition(&old));
                self.index_replicas(Some(&old), None);
                if self.is_live(&old) {
                    self.index_leader(Some(&old), None);
                }
                self.index_move(Some(&old), None);
                self.index_eligible(Some(&old), None);
            }
        }
        self.counts.partitions = self.partitions.len();
    }

    /// Updates the partitions-by-broker index. Most changes leave the replicas alone and return
    /// early.
    fn index_replicas(&mut self, old: Option<&Partition>, new: Option<&Partition>) {
        let replicas_old = old.map_or(&[][..], |row| &row.replicas);
        let replicas_new = new.map_or(&[][..], |row| &row.replicas);
        if replicas_old == replicas_new {
            return;
        }
        let Some(key) = old.or(new).map(Partition::key) else {
            return;
        };
        for broker in replicas_old {
            self.indexes.partitions_by_broker.remove(&(*broker, key));
        }
        for broker in replicas_new {
            self.indexes.partitions_by_broker.insert((*broker, key));
        }
    }

    /// Updates the offline partition index and the preferred leader imbalance count.
    fn index_leader(&mut self, old: Option<&Partition>, new: Option<&Partition>) {
        let offline = |row: &Partition| row.leader.is_none();
        reindex(&mut self.indexes.offline_partitions, old, new, offline);
        self.counts.offline_partitions = self.indexes.offline_partitions.len();
        let imbalance = |row: Option<&Partition>| {
            usize::from(row.is_some_and(|row| !row.has_preferred_leader()))
        };
        self.counts.preferred_leader_imbalance += imbalance(new);
        self.counts.preferred_leader_imbalance -= imbalance(old);
    }

    /// Updates the index of partitions that are being reassigned.
    fn index_move(&mut self, old: Option<&Partition>, new: Option<&Partition>) {
        let moves = |row: &Partition| row.reassignment.is_some();
        reindex(&mut self.indexes.moving_partitions, old, new, moves);
        self.counts.moving_partitions = self.indexes.moving_partitions.len();
    }

    fn index_eligible(&mut self, old: Option<&Partition>, new: Option<&Partition>) {
        let is_degraded = |row: &Partition| row.leader.is_some() && row.eligible.is_some();
        reindex(&mut self.indexes.degraded_partitions, old, new, is_degraded);
    }

    pub(crate) fn put_broker(&mut self, broker: &Arc<Broker>) {
        self.hash_in(Row::Broker(broker));
        *self.broker_count(broker.fenced) += 1;
        if let Some(old) = self.brokers.insert(broker.id, Arc::clone(broker)) {
            self.forget_broker(&old);
        }
        if broker.quarantine.is_some() {
            let index = &mut self.indexes.quarantines;
            index.insert(broker.id, Arc::clone(broker));
        }
    }

    fn delete_broker(&mut self, id: BrokerId) {
        if let Some(old) = self.brokers.remove(&id) {
            self.forget_broker(&old);
        }
    }

    fn forget_broker(&mut self, old: &Broker) {
        self.unhash(Row::Broker(old));
        self.indexes.quarantines.remove(&old.id);
        *self.broker_count(old.fenced) -= 1;
    }

    fn broker_count(&mut self, fenced: bool) -> &mut usize {
        if fenced {
            &mut self.counts.fenced_brokers
        } else {
            &mut self.counts.active_brokers
        }
    }

    pub(crate) fn put_dedup(&mut self, entry: &Arc<DedupEntry>) {
        self.hash_in(Row::Dedup(entry));
        self.counts.dedup_operations += entry.operations();
        self.usage.add_record(entry);
        if let Some(old) = self.dedup.insert(entry.key.clone(), Arc::clone(entry)) {
            self.forget_dedup(&old);
        }
        self.indexes
            .dedup_by_index
            .insert(entry.index, entry.key.clone());
        self.counts.dedup_entries = self.dedup.len();
    }

    pub(crate) fn delete_dedup(&mut self, key: &DedupKey) {
        if let Some(old) = self.dedup.remove(key) {
            self.forget_dedup(&old);
        }
        self.counts.dedup_entries = self.dedup.len();
    }

    fn forget_dedup(&mut self, old: &DedupEntry) {
        self.unhash(Row::Dedup(old));
        self.counts.dedup_operations -= old.operations();
        self.usage.remove_record(old);
        self.indexes.dedup_by_index.remove(&old.index);
    }

    fn put_property(&mut self, row: &Arc<Property>, value: Option<KafkaValue>) {
        self.delete_property(&row.key());
        self.hash_in(Row::Property(row));
        self.insert_property(Arc::clone(row), value);
    }

    fn delete_property(&mut self, key: &PropertyKey) {
        if let Some(old) = self.remove_property(key) {
            self.unhash(Row::Property(&old));
        }
    }

    fn set_group(&mut self, id: String, new: Option<&Arc<Group>>) {
        if let Some(old) = self.groups.remove(&id) {
            self.unhash(Row::Group(&old));
        }
        if let Some(new) = new {
            self.hash_in(Row::Group(new));
            self.groups.insert(id, Arc::clone(new));
        }
        self.counts.groups = self.groups.len();
    }

    pub(crate) fn put_event(&mut self, event: &Arc<Event>) {
        self.hash_in(Row::Event(event));
        if let Some(old) = self.history.insert(Arc::clone(event)) {
            self.unhash(Row::Event(&old));
        }
    }

    pub(crate) fn delete_event(&mut self, id: EventId) {
        if let Some(old) = self.history.remove(id) {
            self.unhash(Row::Event(&old));
        }
    }

    fn hash_in(&mut self, row: Row<'_>) {
        self.hash += row_hash(row, self.feature_level());
        self.usage.add(row);
    }

    fn unhash(&mut self, row: Row<'_>) {
        self.hash -= row_hash(row, self.feature_level());
        self.usage.remove(row);
    }
}

/// Updates an index of the partitions that match a predicate.
fn reindex(
    index: &mut OrdSet<PartitionKey>,
    old: Option<&Partition>,
    new: Option<&Partition>,
    matches: impl Fn(&Partition) -> bool,
) {
    match (
        old.filter(|row| matches(row)),
        new.filter(|row| matches(row)),
    ) {
        (None, Some(row)) => drop(index.insert(row.key())),
        (Some(row), None) => drop(index.remove(&row.key())),
        (None, None) | (Some(_), Some(_)) => {}
    }
}
