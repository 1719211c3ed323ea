//! Kafka's state in its parsed form, and the image's position in the log that brokers fetch.

mod clients;
mod cluster;
mod elections;
mod fetches;

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::Bound::{self, Unbounded};
use std::ops::Range;
use std::sync::Arc;

use imbl::OrdMap;
use xxhash_rust::xxh3::xxh3_128;

use super::Image;
use crate::rows::ceilings::Ceiling;
use crate::rows::ids::{BrokerId, DirectoryId, FeatureLevel, TopicId};
use crate::rows::kafka::elections::{
    COMPARISON_WORKED, LOG_COMPARISON, UNCLEAN_ELECTIONS, UncleanElections,
};
use crate::rows::kafka::holds::{HOLDS, UNCHECKED};
use crate::rows::kafka::properties::{
    ABANDONED_OFFSETS, BROKER_MIN_ISR, BrokerMinimums, LOST_OFFSETS, SERVED,
};
use crate::rows::kafka::replica_rows::{CEILINGS, GAPS};
use crate::rows::kafka::voters::{ID_BASE, VOTERS};
use crate::rows::kafka::{Acl, DelegationToken, Hold, KafkaValue, Quota, ScramCredential, Voter};
use crate::rows::partition::ReplicaKey;
use crate::rows::property::Property;
use crate::rows::row::StateHash;
use crate::rows::scope::{PropertyKey, Scope};
use crate::rows::size;
use crate::rows::topic::Topic;

/// The parsed properties. The tables can be large, so they own their rows. The rows of the
/// other fields stay with the image's other properties.
#[derive(Clone, Debug, Default)]
pub(crate) struct KafkaState {
    pub(crate) acls: Table<Acl>,
    pub(crate) quotas: Table<Quota>,
    pub(crate) credentials: Table<ScramCredential>,
    pub(crate) tokens: Table<DelegationToken>,
    /// The part of the state's size that the tokens take.
    pub(crate) token_bytes: u64,
    /// The same for each principal that owns a token.
    pub(crate) token_bytes_by_owner: OrdMap<String, u64>,
    pub(crate) features: OrdMap<&'static str, i16>,
    pub(crate) id_base: i32,
    pub(crate) voters: Arc<[(i32, Voter)]>,
    pub(crate) lost_offsets: Arc<[Range<u64>]>,
    pub(crate) abandoned_offsets: Arc<[Range<u64>]>,
    pub(crate) holds: Arc<[Hold]>,
    pub(crate) broker_min_isr: Arc<BrokerMinimums>,
    pub(crate) unchecked: Arc<[BrokerId]>,
    pub(crate) compares_logs: bool,
    pub(crate) has_comparison_worked: bool,
    pub(crate) ceilings: OrdMap<ReplicaKey, Ceiling>,
    pub(crate) gaps: OrdMap<ReplicaKey, u64>,
    pub(crate) unclean_elections: Option<Arc<UncleanElections>>,
    pub(crate) served: Arc<[DirectoryId]>,
}

/// The rows of one scope with their parsed values. They are ordered by the stored name, like the
/// rows of a snapshot.
#[derive(Clone, Debug)]
pub(crate) struct Table<T>(OrdMap<ByName, Arc<T>>);

/// A row that is its own key. This saves the copy of the name that the state budget allows for,
/// which makes room for a parsed ACL. A credential's decoded secrets are not charged.
#[derive(Clone, Debug)]
struct ByName(Arc<Property>);

impl Image {
    /// Whether `ENABLE_KAFKA` has been applied. It cannot be undone.
    pub fn serves_kafka(&self) -> bool {
        self.kafka_offset > 0
    }

    /// Returns the offset of the next Kafka record, or 0 if the cluster does not serve Kafka. Like
    /// the index, it is not part of the state hash.
    pub fn kafka_offset(&self) -> u64 {
        self.kafka_offset
    }

    /// Returns the hash that members compare to detect divergence. From level 7, it also covers the
    /// end offset, because members with equal rows could still serve them at different offsets.
    pub fn divergence_hash(&self) -> StateHash {
        if self.feature_level() < FeatureLevel::STORED_HOLDS || !self.serves_kafka() {
            return self.state_hash();
        }
        StateHash(self.state_hash().0 ^ xxh3_128(&self.kafka_offset.to_be_bytes()))
    }

    pub(crate) fn set_kafka_offset(&mut self, offset: u64) {
        self.kafka_offset = offset;
    }

    pub(crate) fn kafka(&self) -> &KafkaState {
        &self.kafka
    }

    /// Returns the topic map, which is cheap to clone.
    pub(crate) fn topic_rows(&self) -> &OrdMap<TopicId, Arc<Topic>> {
        &self.topics
    }

    /// Looks up a property, wherever it is kept.
    pub(super) fn property_row(&self, key: &PropertyKey) -> Option<&Arc<Property>> {
        match key.scope {
            Scope::Acls => self.kafka.acls.row(&key.name),
            Scope::ClientQuotas => self.kafka.quotas.row(&key.name),
            Scope::ScramCredentials => self.kafka.credentials.row(&key.name),
            Scope::DelegationTokens => self.kafka.tokens.row(&key.name),
            _ => self.properties.get(key),
        }
    }

    /// Stores a property whose key is vacant, together with the result of parsing it.
    pub(super) fn insert_property(&mut self, row: Arc<Property>, value: Option<KafkaValue>) {
        let kafka = &mut self.kafka;
        match value {
            Some(KafkaValue::Acl(acl)) => return kafka.acls.insert(row, acl),
            Some(KafkaValue::Quota(quota)) => return kafka.quotas.insert(row, quota),
            Some(KafkaValue::Credential(it)) => return kafka.credentials.insert(row, it),
            Some(KafkaValue::Token(token)) => return kafka.insert_token(row, token),
            Some(KafkaValue::Feature(name, level)) => _ = kafka.features.insert(name, level),
            Some(KafkaValue::IdBase(base)) => kafka.id_base = base,
            Some(KafkaValue::Voters(voters)) => kafka.voters = voters,
            Some(KafkaValue::LostOffsets(ranges)) => kafka.lost_offsets = ranges,
            Some(KafkaValue::AbandonedOffsets(ranges)) => kafka.abandoned_offsets = ranges,
            Some(KafkaValue::Holds(holds)) => kafka.holds = holds,
            Some(KafkaValue::BrokerMinIsr(minimums)) => kafka.broker_min_isr = minimums,
            Some(KafkaValue::Unchecked(brokers)) => kafka.unchecked = brokers,
            Some(KafkaValue::LogComparison) => kafka.compares_logs = true,
            Some(KafkaValue::ComparisonWorked) => kafka.has_comparison_worked = true,
            Some(KafkaValue::Ceiling(key, ceiling)) => _ = kafka.ceilings.insert(key, ceiling),
            Some(KafkaValue::Gap(key, offset)) => _ = kafka.gaps.insert(key, offset),
            Some(KafkaValue::UncleanElections(it)) => kafka.unclean_elections = Some(it),
            Some(KafkaValue::Served(directories)) => kafka.served = directories,
            // These are read too rarely to keep them parsed.
            Some(KafkaValue::RemovalOffset(..) | KafkaValue::IntactCredentials(_)) | None => {}
        }
        self.properties.insert(row.key(), row);
    }

    /// Removes a property and its parsed value, and returns the row.
    pub(super) fn remove_property(&mut self, key: &PropertyKey) -> Option<Arc<Property>> {
        let kafka = &mut self.kafka;
        match (&key.scope, key.name.as_str()) {
            (Scope::Acls, name) => return kafka.acls.remove(name),
            (Scope::ClientQuotas, name) => return kafka.quotas.remove(name),
            (Scope::ScramCredentials, name) => return kafka.credentials.remove(name),
            (Scope::DelegationTokens, name) => return kafka.remove_token(name),
            (Scope::KafkaFeatures, name) => _ = kafka.features.remove(name),
            (Scope::Kafka, ID_BASE) => kafka.id_base = 0,
            (Scope::Kafka, VOTERS) => kafka.voters = Arc::default(),
            (Scope::Kafka, LOST_OFFSETS) => kafka.lost_offsets = Arc::default(),
            (Scope::Kafka, ABANDONED_OFFSETS) => kafka.abandoned_offsets = Arc::default(),
            (Scope::Kafka, HOLDS) => kafka.holds = Arc::default(),
            (Scope::Kafka, BROKER_MIN_ISR) => kafka.broker_min_isr = Arc::default(),
            (Scope::Kafka, UNCHECKED) => kafka.unchecked = Arc::default(),
            (Scope::Kafka, LOG_COMPARISON) => kafka.compares_logs = false,
            (Scope::Kafka, UNCLEAN_ELECTIONS) => kafka.unclean_elections = None,
            (Scope::Kafka, SERVED) => kafka.served = Arc::default(),
            (Scope::Kafka, COMPARISON_WORKED) => kafka.has_comparison_worked = false,
            (Scope::Kafka, name) if let Some(replica) = CEILINGS.parse(name) => {
                kafka.ceilings.remove(&replica);
            }
            (Scope::Kafka, name) if let Some(replica) = GAPS.parse(name) => {
                kafka.gaps.remove(&replica);
            }
            _ => {}
        }
        self.properties.remove(key)
    }
}

impl KafkaState {
    fn insert_token(&mut self, row: Arc<Property>, token: DelegationToken) {
        let bytes = size::property(&row);
        self.token_bytes += bytes;
        *self
            .token_bytes_by_owner
            .entry(token.owner.clone())
            .or_default() += bytes;
        self.tokens.insert(row, token);
    }

    fn remove_token(&mut self, id: &str) -> Option<Arc<Property>> {
        let owner = self.tokens.get(id)?.owner.clone();
        let row = self.tokens.remove(id)?;
        let bytes = size::property(&row);
        self.token_bytes -= bytes;
        let owned = self.token_bytes_by_owner.remove(&owner).unwrap_or(0);
        if owned > bytes {
            self.token_bytes_by_owner.insert(owner, owned - bytes);
        }
        Some(row)
    }
}

impl<T> Table<T> {
    pub(crate) fn get(&self, name: &str) -> Option<&T> {
        self.0.get(name).map(|value| &**value)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.0.values().map(|value| &**value)
    }

    /// Iterates over the rows and their values from the name `start` onwards.
    pub(crate) fn range<'a>(
        &'a self,
        start: Bound<&str>,
    ) -> impl Iterator<Item = (&'a Property, &'a T)> + use<'a, T> {
        let rows = self.0.range::<_, str>((start, Unbounded));
        rows.map(|(row, value)| (&*row.0, &**value))
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = &Arc<Property>> {
        self.0.keys().map(|row| &row.0)
    }

    fn row(&self, name: &str) -> Option<&Arc<Property>> {
        self.0.get_key_value(name).map(|(row, _)| &row.0)
    }

    fn insert(&mut self, row: Arc<Property>, value: T) {
        self.0.insert(ByName(row), Arc::new(value));
    }

    fn remove(&mut self, name: &str) -> Option<Arc<Property>> {
        self.0.remove_with_key(name).map(|(row, _)| row.0)
    }
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self(OrdMap::new())
    }
}

impl Borrow<str> for ByName {
    fn borrow(&self) -> &str {
        &self.0.name
    }
}

impl Ord for ByName {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.name.cmp(&other.0.name)
    }
}

impl PartialOrd for ByName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ByName {
    fn eq(&self, other: &Self) -> bool {
        self.0.name == other.0.name
    }
}

impl Eq for ByName {}
