//! The metadata image, which holds the complete state at one log index. It uses persistent maps, so
//! cloning is cheap.

mod brokers;
mod configs;
mod counts;
mod deletions;
pub(crate) mod history;
mod isr_changes;
mod kafka;
mod rows;
pub mod snapshot;
mod update;
mod usage;

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

pub use self::configs::{ConfigSource, DescribedConfig};
pub use self::counts::Counts;
use self::history::History;
use self::isr_changes::IsrChanges;
use self::kafka::KafkaState;
use self::usage::Usage;
use crate::rows::broker::Broker;
use crate::rows::dedup::{DedupEntry, DedupKey};
use crate::rows::group::Group;
use crate::rows::hash::row_hash;
use crate::rows::ids::{BrokerId, FeatureLevel, LogIndex, LogTime, PartitionId, TopicId};
use crate::rows::log_dirs::ReplicaIndex;
use crate::rows::moves::Jobs;
use crate::rows::names::{ClusterId, TopicName};
use crate::rows::partition::{Partition, PartitionKey};
use crate::rows::property::Property;
use crate::rows::row::{Settings, StateHash};
use crate::rows::scope::PropertyKey;
use crate::rows::topic::{Topic, TopicRef};

/// Brokers by ID. The map is cheap to clone and, unlike an old image, does not keep partitions in
/// memory.
pub type Brokers = OrdMap<BrokerId, Arc<Broker>>;

/// Selects how a broker's offline partitions are found. With up to this many offline partitions,
/// the offline index is scanned. With more, the broker's partitions are scanned instead.
const OFFLINE_SCAN_MAX: usize = 1_000;

/// The metadata as of the entry at [`Image::index`]. It is only modified through
/// [`crate::apply()`].
#[derive(Clone, Debug)]
pub struct Image {
    cluster_id: ClusterId,
    index: LogIndex,
    kafka_offset: u64,
    settings: Settings,
    topics: OrdMap<TopicId, Arc<Topic>>,
    partitions: OrdMap<PartitionKey, Arc<Partition>>,
    brokers: Brokers,
    dedup: OrdMap<DedupKey, Arc<DedupEntry>>,
    /// Excludes ACLs, quotas, credentials and tokens, whose rows are in `kafka`.
    properties: OrdMap<PropertyKey, Arc<Property>>,
    kafka: KafkaState,
    jobs: Jobs,
    groups: OrdMap<String, Arc<Group>>,
    history: History,
    indexes: Indexes,
    counts: Counts,
    usage: Usage,
    unclean_elections: u64,
    isr_changes: IsrChanges,
    hash: StateHash,
}

/// Secondary indexes derived from the rows.
#[derive(Clone, Debug, Default)]
struct Indexes {
    topics_by_name: OrdMap<TopicName, TopicId>,
    /// Contains only names that can collide. See [`TopicName::collision_form`].
    topics_by_collision_form: OrdMap<String, TopicId>,
    partitions_by_broker: OrdSet<(BrokerId, PartitionKey)>,
    /// Leaves out deleted topics, which have no leaders on purpose.
    offline_partitions: OrdSet<PartitionKey>,
    deleted_topics: OrdSet<TopicId>,
    /// The topics with a [`Topic::deletion`], by its end.
    deletions_by_end: OrdSet<(LogTime, TopicId)>,
    moving_partitions: OrdSet<PartitionKey>,
    /// The partitions that have a leader and eligible replicas.
    degraded_partitions: OrdSet<PartitionKey>,
    /// The brokers that are quarantined or on probation.
    quarantines: Brokers,
    /// Log time never decreases, so index order is also expiry order.
    dedup_by_index: OrdMap<LogIndex, DedupKey>,
}

impl Image {
    /// Creates the empty image that precedes a cluster's first entry.
    pub fn new(cluster_id: ClusterId) -> Self {
        let mut image = Self {
            cluster_id,
            index: LogIndex::default(),
            kafka_offset: 0,
            settings: Settings::default(),
            topics: OrdMap::new(),
            partitions: OrdMap::new(),
            brokers: OrdMap::new(),
            dedup: OrdMap::new(),
            properties: OrdMap::new(),
            kafka: KafkaState::default(),
            jobs: Jobs::default(),
            groups: OrdMap::new(),
            history: History::default(),
            unclean_elections: 0,
            isr_changes: IsrChanges::default(),
            indexes: Indexes::default(),
            counts: Counts::default(),
            usage: Usage::default(),
            hash: StateHash::default(),
        };
        image.hash = image.rehash();
        image
    }

    pub fn cluster_id(&self) -> &ClusterId {
        &self.cluster_id
    }

    /// Returns the index of the last applied entry.
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Returns the log time as of the last applied entry.
    pub fn log_time(&self) -> LogTime {
        self.settings.log_time
    }

    pub fn feature_level(&self) -> FeatureLevel {
        self.settings.feature_level
    }

    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the hash of all rows. Members that have applied the same entries have the same hash.
    pub fn state_hash(&self) -> StateHash {
        self.hash
    }

    /// Recomputes the state hash from all rows. This is slow on a large image.
    pub fn rehash(&self) -> StateHash {
        let level = self.feature_level();
        self.rows().map(|row| row_hash(row, level)).sum()
    }

    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.topics.get(&id)
    }

    pub fn topic_by_name(&self, name: &TopicName) -> Option<&Arc<Topic>> {
        self.topic_by_id(*self.indexes.topics_by_name.get(name)?)
    }

    /// Looks up a topic by name or ID.
    pub fn topic(&self, topic: &TopicRef) -> Option<&Arc<Topic>> {
        match topic {
            TopicRef::Name(name) => self.topic_by_name(name),
            TopicRef::Id(id) => self.topic_by_id(*id),
        }
    }

    /// Returns the topic that has this name, or whose name would collide with it in metric names.
    pub fn colliding_topic(&self, name: &TopicName) -> Option<&Arc<Topic>> {
        if !name.can_collide() {
            return self.topic_by_name(name);
        }
        let id = self
            .indexes
            .topics_by_collision_form
            .get(&name.collision_form())?;
        self.topic_by_id(*id)
    }

    /// Iterates over all topics in ID order.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.topics.values()
    }

    /// Iterates over the live topics in name order, starting after `after` for pagination.
    pub fn topics_by_name<'a>(
        &'a self,
        after: Option<&TopicName>,
    ) -> impl Iterator<Item = &'a Arc<Topic>> {
        self.topics_with_prefix("", after)
    }

    /// Like [`Self::named_topics`], without the deleted ones.
    pub fn topics_with_prefix<'a>(
        &'a self,
        prefix: &str,
        after: Option<&TopicName>,
    ) -> impl Iterator<Item = &'a Arc<Topic>> {
        let topics = self.named_topics(prefix, after);
        topics.filter(|topic| !topic.is_deleted())
    }

    /// Iterates over the topics whose names start with `prefix`, in name order and starting after
    /// `after`. Other topics are not scanned.
    pub fn named_topics<'a>(
        &'a self,
        prefix: &str,
        after: Option<&TopicName>,
    ) -> impl Iterator<Item = &'a Arc<Topic>> {
        use std::ops::Bound::{Excluded, Included, Unbounded};
        let after = after.map(TopicName::as_str).filter(|name| *name >= prefix);
        let start = after.map_or(Included(prefix), Excluded);
        let range = self
            .indexes
            .topics_by_name
            .range::<_, str>((start, Unbounded));
        range
            .take_while(move |(name, _)| name.as_str().starts_with(prefix))
            .filter_map(|(_, id)| self.topic_by_id(*id))
    }

    pub fn partition(&self, topic: TopicId, partition: PartitionId) -> Option<&Arc<Partition>> {
        self.partitions.get(&(topic, partition))
    }

    /// Iterates over all partitions, ordered by topic ID and partition ID.
    pub fn partitions(&self) -> impl Iterator<Item = &Arc<Partition>> {
        self.partitions.values()
    }

    /// Iterates over a topic's partitions in order.
    pub fn partitions_of(&self, topic: TopicId) -> impl Iterator<Item = &Arc<Partition>> {
        let range = (topic, PartitionId(0))..=(topic, PartitionId(u32::MAX));
        self.partitions.range(range).map(|(_, partition)| partition)
    }

    /// Returns the partitions that have a replica on any of `brokers`, sorted by topic ID and
    /// partition ID.
    pub fn partitions_on_any(&self, brokers: &[BrokerId]) -> Vec<&Arc<Partition>> {
        let last = (TopicId(uuid::Uuid::max()), PartitionId(u32::MAX));
        let keys_on = |broker: &BrokerId| {
            let range = (*broker, PartitionKey::default())..=(*broker, last);
            let keys = self.indexes.partitions_by_broker.range(range);
            keys.map(|(_, key)| *key)
        };
        let mut keys: Vec<PartitionKey> = brokers.iter().flat_map(keys_on).collect();
        keys.sort();
        keys.dedup();
        keys.iter()
            .filter_map(|key| self.partitions.get(key))
            .collect()
    }

    /// Iterates over the partitions that have a replica on `broker`, starting after `after`.
    pub fn partitions_on(
        &self,
        broker: BrokerId,
        after: Option<PartitionKey>,
    ) -> impl Iterator<Item = &Arc<Partition>> {
        let index = &self.indexes.partitions_by_broker;
        (index.range((broker, after.unwrap_or_default())..))
            .take_while(move |(id, _)| *id == broker)
            .filter(move |(_, key)| Some(*key) != after)
            .filter_map(|(_, key)| self.partitions.get(key))
    }

    pub fn replica_index(&self) -> ReplicaIndex {
        ReplicaIndex(self.indexes.partitions_by_broker.clone())
    }

    /// Whether any partition has a replica on `broker`.
    pub fn has_replicas_on(&self, broker: BrokerId) -> bool {
        self.first_partition_on(broker).is_some()
    }

    fn first_partition_on(&self, broker: BrokerId) -> Option<PartitionKey> {
        let index = &self.indexes.partitions_by_broker;
        let (id, key) = index.get_next(&(broker, PartitionKey::default()))?;
        (*id == broker).then_some(*key)
    }

    /// Returns the IDs of the brokers that have replicas, registered or not, in order.
    pub fn brokers_with_replicas(&self) -> impl Iterator<Item = BrokerId> {
        let first_from = |id: u32| {
            let index = &self.indexes.partitions_by_broker;
            let first = index.get_next(&(BrokerId(id), PartitionKey::default()));
            first.map(|(broker, _)| *broker)
        };
        std::iter::successors(first_from(0), move |id| first_from(id.0.checked_add(1)?))
    }

    /// Returns the offline partitions that have a replica on any of `brokers`, sorted by topic ID
    /// and partition ID.
    pub fn offline_partitions_on_any(&self, brokers: &[BrokerId]) -> Vec<&Arc<Partition>> {
        let is_offline = |row: &&Arc<Partition>| row.leader.is_none() && self.is_live(row);
        if self.counts.offline_partitions > OFFLINE_SCAN_MAX {
            let mut rows = self.partitions_on_any(brokers);
            rows.retain(is_offline);
            return rows;
        }
        let on_any =
            |row: &&Arc<Partition>| row.replicas.iter().any(|broker| brokers.contains(broker));
        self.offline_partitions().filter(on_any).collect()
    }

    /// Iterates over the live partitions that have no leader.
    pub fn offline_partitions(&self) -> impl Iterator<Item = &Arc<Partition>> {
        self.indexes
            .offline_partitions
            .iter()
            .filter_map(|key| self.partitions.get(key))
    }

    /// Counts the partitions of a topic that have no leader.
    pub(crate) fn offline_count(&self, topic: TopicId) -> usize {
        let keys = (topic, PartitionId(0))..=(topic, PartitionId(u32::MAX));
        self.indexes.offline_partitions.range(keys).count()
    }

    /// Returns the partitions that a change to `min.insync.replicas` can affect: those being
    /// reassigned, those with both a leader and eligible replicas, and those in which a
    /// quarantined broker shares the ISR. Covers all topics if `topic` is `None`.
    pub(crate) fn partitions_depending_on_min_isr(
        &self,
        topic: Option<TopicId>,
    ) -> Vec<&Arc<Partition>> {
        let all = (TopicId::default(), TopicId(uuid::Uuid::max()));
        let (first, last) = topic.map_or(all, |topic| (topic, topic));
        let range = (first, PartitionId(0))..=(last, PartitionId(u32::MAX));
        let moving = self.indexes.moving_partitions.range(range.clone());
        let degraded = self.indexes.degraded_partitions.range(range.clone());
        let mut keys: BTreeSet<&PartitionKey> = moving.chain(degraded).collect();
        for broker in self.quarantined_brokers() {
            let range = (broker.id, *range.start())..=(broker.id, *range.end());
            let replicas = self.indexes.partitions_by_broker.range(range);
            let is_shared = |key: &&PartitionKey| {
                let row = self.partitions.get(*key);
                row.is_some_and(|row| row.isr.len() > 1 && row.is_in_sync(broker.id))
            };
            keys.extend(replicas.map(|(_, key)| key).filter(is_shared));
        }
        let rows = keys.into_iter().filter_map(|key| self.partitions.get(key));
        rows.collect()
    }

    /// Iterates over the partitions that are being reassigned, ordered by topic ID and partition
    /// ID.
    pub fn moving_partitions(&self) -> impl Iterator<Item = &Arc<Partition>> {
        let keys = self.indexes.moving_partitions.iter();
        keys.filter_map(|key| self.partitions.get(key))
    }

    pub fn group(&self, id: &str) -> Option<&Arc<Group>> {
        self.groups.get(id)
    }

    /// Iterates over all consumer groups in ID order.
    pub fn groups(&self) -> impl Iterator<Item = &Arc<Group>> {
        self.groups.values()
    }

    /// Iterates over a topic's consumer groups in ID order. Only groups with the topic's ID prefix
    /// are scanned.
    pub(crate) fn groups_of(&self, topic: &TopicName) -> impl Iterator<Item = &Arc<Group>> {
        let prefix = crate::rows::group::group_id(topic, "");
        let range = self.groups.range(prefix.clone()..);
        let with_prefix = range.take_while(move |(id, _)| id.starts_with(&prefix));
        with_prefix
            .map(|(_, group)| group)
            .filter(move |group| group.topic == *topic)
    }

    pub fn history(&self) -> &History {
        &self.history
    }

    /// Returns the idempotency record for a key, even if it has expired.
    pub fn dedup(&self, key: &DedupKey) -> Option<&Arc<DedupEntry>> {
        self.dedup.get(key)
    }

    /// Iterates over all idempotency records, ordered by principal and key.
    pub fn dedup_entries(&self) -> impl Iterator<Item = &Arc<DedupEntry>> {
        self.dedup.values()
    }

    /// Iterates over the idempotency records, oldest first.
    pub fn dedup_by_age(&self) -> impl Iterator<Item = &Arc<DedupEntry>> {
        self.indexes
            .dedup_by_index
            .values()
            .filter_map(|key| self.dedup.get(key))
    }
}

#[cfg(test)]
impl Image {
    /// Returns the sizes of the topic name index and the collision index.
    pub(crate) fn topic_index_sizes(&self) -> (usize, usize) {
        let indexes = &self.indexes;
        (
            indexes.topics_by_name.len(),
            indexes.topics_by_collision_form.len(),
        )
    }
}

impl PartialEq for Image {
    /// Compares the cluster ID, positions and rows. Everything else is derived from the rows.
    fn eq(&self, other: &Self) -> bool {
        self.cluster_id == other.cluster_id
            && self.index == other.index
            && self.kafka_offset == other.kafka_offset
            && self.settings == other.settings
            && self.topics == other.topics
            && self.partitions == other.partitions
            && self.brokers == other.brokers
            && self.dedup == other.dedup
            && self.properties().eq(other.properties())
            && self.groups == other.groups
            && self.history == other.history
    }
}

impl Eq for Image {}
