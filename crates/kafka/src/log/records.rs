//! Translates change sets and images to Kafka's records, in the versions that `metadata.version` 25
//! uses. Feature level 6 freezes their number, order and content.

mod brokers;
mod fields;
mod security;

use std::borrow::Cow;

use bytes::BufMut;
use dmq_metadata::kafka::{self, KafkaValue, Span, Voter};
use dmq_metadata::{
    Broker, BrokerId, Change, FeatureLevel, Image, LeaderRecovery, Partition, Property, Scope,
    Topic, TopicId,
};
use uuid::Uuid;

pub(crate) use self::fields::put_varint;
use self::fields::{put_length, put_nullable_string, put_string, put_tags};
pub(crate) use self::security::Security;
use super::int32;

/// Kafka's ID for a replica whose log directory is not known yet.
const UNASSIGNED_DIRECTORY: Uuid = Uuid::from_u128(1);
/// Kafka's ID for the leader of a partition that has none.
const NO_BROKER: i32 = -1;

// Kafka's config resource types.
const TOPIC: u8 = 2;
const BROKER: u8 = 4;
const CLIENT_METRICS: u8 = 16;
const GROUP: u8 = 32;

/// A metadata record or a control record.
pub(crate) enum Record<'a> {
    RegisterBroker(&'a Broker),
    UnregisterBroker(BrokerId),
    /// See [`Image::has_placeholder_broker`].
    RegisterPlaceholder,
    UnregisterPlaceholder,
    Topic(&'a Topic),
    Partition(&'a Partition),
    /// A value of `None` deletes the config.
    Config {
        resource: (u8, Cow<'a, str>),
        name: &'a str,
        value: Option<Cow<'a, str>>,
    },
    RemoveTopic(TopicId),
    /// Level 0 disables the feature.
    FeatureLevel(&'a str, i16),
    /// The first ID of the next block. Only an export has this record.
    ProducerIds(i64),
    Security(Box<Security>),
    NoOp,
    BeginTransaction,
    EndTransaction,
    SnapshotHeader,
    SnapshotFooter,
    KraftVersion,
    Voters(Vec<(i32, Voter)>),
}

/// Returns the records of an entry, given its rows that [have any](kafka::has_records). No row is
/// ever skipped: if one cannot be translated, the result is `None`.
pub(super) fn of_entry<'a>(
    level: FeatureLevel,
    rows: &'a [Change],
    span: &'a Span,
) -> Option<Vec<Record<'a>>> {
    let mut records = Vec::with_capacity(span.repeated.len() + rows.len() + 2);
    let mut edits = span.topics.iter();
    records.extend((span.placeholder == Some(true)).then_some(Record::RegisterPlaceholder));
    for row in span.repeated.iter().chain(rows) {
        let Change::PutTopic(topic) = row else {
            records.push(of_row(level, row)?);
            continue;
        };
        let edit = edits.next()?;
        // Repeating this record would make brokers drop the topic's partitions.
        records.extend(edit.is_new.then_some(Record::Topic(topic)));
        for (name, value) in &edit.configs {
            records.push(topic_config(topic, name, value.as_deref().map(Cow::from)));
        }
    }
    records.extend((span.placeholder == Some(false)).then_some(Record::UnregisterPlaceholder));
    if records.is_empty() {
        records.push(Record::NoOp);
    } else if kafka::is_transaction(records.len(), &span.repeated) {
        records.insert(0, Record::BeginTransaction);
        records.push(Record::EndTransaction);
    }
    Some(records)
}

fn of_row(level: FeatureLevel, row: &Change) -> Option<Record<'_>> {
    match row {
        Change::DeleteTopic(id) => Some(Record::RemoveTopic(*id)),
        Change::PutPartition(partition) => Some(Record::Partition(partition)),
        Change::PutBroker(broker) => Some(Record::RegisterBroker(broker)),
        Change::DeleteBroker(id) => Some(Record::UnregisterBroker(*id)),
        Change::PutProperty(row) => of_property(level, row),
        Change::DeleteProperty(key) if key.scope == Scope::KafkaFeatures => {
            Some(Record::FeatureLevel(&key.name, 0))
        }
        Change::DeleteProperty(key) => config(&key.scope, &key.name, None)
            .or_else(|| Security::of_delete(key).map(Record::from)),
        _ => None,
    }
}

fn of_property(level: FeatureLevel, row: &Property) -> Option<Record<'_>> {
    let Some(value) = KafkaValue::parse(row).ok()? else {
        return config(&row.scope, &row.name, kafka::property_value_at(level, row));
    };
    Some(match value {
        KafkaValue::Acl(acl) => Security::Acl(kafka::acl_id(&row.name), acl).into(),
        KafkaValue::Quota(quota) => Security::of_quota(quota).into(),
        KafkaValue::Credential(credential) => Security::Credential(credential).into(),
        KafkaValue::Token(token) => Security::Token(token).into(),
        KafkaValue::Feature(name, level) => Record::FeatureLevel(name, level),
        KafkaValue::Voters(voters) => Record::Voters(voters.to_vec()),
        KafkaValue::IdBase(_)
        | KafkaValue::LostOffsets(_)
        | KafkaValue::AbandonedOffsets(_)
        | KafkaValue::BrokerMinIsr(_)
        | KafkaValue::Holds(_)
        | KafkaValue::LogComparison
        | KafkaValue::UncleanElections(_)
        | KafkaValue::Served(_)
        | KafkaValue::ComparisonWorked
        | KafkaValue::Ceiling(..)
        | KafkaValue::Gap(..)
        | KafkaValue::RemovalOffset(..)
        | KafkaValue::IntactCredentials(_)
        | KafkaValue::Unchecked(_) => return None,
    })
}

/// Passes the records of a snapshot to `emit`, in order.
pub(crate) fn of_image(image: &Image, mut emit: impl FnMut(&Record<'_>)) {
    emit(&Record::SnapshotHeader);
    emit(&Record::KraftVersion);
    let voters = image.kafka_voters().into_iter();
    let voters = voters.map(|voter| (image.kafka_id(voter.node), voter));
    emit(&Record::Voters(voters.collect()));
    for (name, level) in image.kafka_features() {
        emit(&Record::FeatureLevel(name, level));
    }
    if image.has_placeholder_broker() {
        emit(&Record::RegisterPlaceholder);
    }
    for broker in image.brokers() {
        emit(&Record::RegisterBroker(broker));
    }
    for topic in image.topics() {
        emit(&Record::Topic(topic));
        for (name, value) in kafka::topic_configs(image, topic) {
            emit(&topic_config(topic, name, Some(value.into())));
        }
        for partition in image.partitions_of(topic.id) {
            emit(&Record::Partition(partition));
        }
    }
    for property in image.properties() {
        let value = kafka::property_value_at(image.feature_level(), property);
        if value.is_some()
            && let Some(record) = config(&property.scope, &property.name, value)
        {
            emit(&record);
        }
    }
    for record in Security::of_image(image) {
        emit(&Record::from(record));
    }
    emit(&Record::SnapshotFooter);
}

fn topic_config<'a>(topic: &'a Topic, name: &'a str, value: Option<Cow<'a, str>>) -> Record<'a> {
    Record::Config {
        resource: (TOPIC, topic.name.as_str().into()),
        name,
        value,
    }
}

/// Returns `None` for a scope that is not one of Kafka's config resources.
fn config<'a>(scope: &'a Scope, name: &'a str, value: Option<String>) -> Option<Record<'a>> {
    let resource = match scope {
        Scope::Broker(None) => (BROKER, Cow::Borrowed("")),
        Scope::Broker(Some(id)) => (BROKER, Cow::Owned(id.to_string())),
        Scope::Group(group) => (GROUP, Cow::Borrowed(group.as_str())),
        Scope::ClientMetrics(metrics) => (CLIENT_METRICS, Cow::Borrowed(metrics.as_str())),
        _ => return None,
    };
    Some(Record::Config {
        resource,
        name,
        value: value.map(Cow::Owned),
    })
}

impl Record<'_> {
    /// Returns the type in the key of a control record, or `None` for a metadata record.
    pub(super) fn control_type(&self) -> Option<i16> {
        match self {
            Self::SnapshotHeader => Some(3),
            Self::SnapshotFooter => Some(4),
            Self::KraftVersion => Some(5),
            Self::Voters(_) => Some(6),
            _ => None,
        }
    }

    /// Writes the record's value. A metadata record starts with the frame version, its type and its
    /// version, and a control record with its version. Both end with their tagged fields.
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::RegisterBroker(broker) => return brokers::put_registration(out, broker),
            Self::Partition(partition) => return put_partition(out, partition),
            Self::UnregisterBroker(id) => brokers::put_removal(out, int32(id.0)),
            Self::RegisterPlaceholder => brokers::put_placeholder(out),
            Self::UnregisterPlaceholder => brokers::put_removal(out, NO_BROKER),
            Self::Topic(topic) => {
                out.put_slice(&[1, 2, 0]);
                put_string(out, topic.name.as_str());
                out.put_slice(topic.id.0.as_bytes());
            }
            Self::Config {
                resource: (kind, resource),
                name,
                value,
            } => {
                out.put_slice(&[1, 4, 0, *kind]);
                put_string(out, resource);
                put_string(out, name);
                put_nullable_string(out, value.as_deref());
            }
            Self::RemoveTopic(id) => {
                out.put_slice(&[1, 9, 0]);
                out.put_slice(id.0.as_bytes());
            }
            Self::FeatureLevel(name, level) => {
                out.put_slice(&[1, 12, 0]);
                put_string(out, name);
                out.put_i16(*level);
            }
            Self::ProducerIds(next) => put_producer_ids(out, *next),
            Self::Security(record) => record.write(out),
            Self::NoOp => out.put_slice(&[1, 20, 0]),
            Self::BeginTransaction => out.put_slice(&[1, 23, 0]),
            Self::EndTransaction => out.put_slice(&[1, 24, 0]),
            Self::SnapshotHeader => {
                out.put_i16(0);
                out.put_i64(0); // The time of the last record, which the image does not have.
            }
            Self::SnapshotFooter => out.put_i16(0),
            Self::KraftVersion => {
                out.put_i16(0);
                out.put_i16(1);
            }
            Self::Voters(voters) => put_voters(out, voters),
        }
        put_tags(out, &[]);
    }
}

fn put_producer_ids(out: &mut Vec<u8>, next: i64) {
    out.put_slice(&[1, 15, 0]);
    // The ID and the epoch of the broker that asked for the last block, which Kafka never uses.
    out.put_i32(-1);
    out.put_i64(-1);
    out.put_i64(next);
}

fn put_voters(out: &mut Vec<u8>, voters: &[(i32, Voter)]) {
    out.put_i16(0);
    put_length(out, voters.len());
    for (id, voter) in voters {
        out.put_i32(*id);
        out.put_slice(voter.directory.0.as_bytes());
        put_length(out, 1);
        put_string(out, voter.listener.as_str());
        put_string(out, voter.host.as_str());
        out.put_u16(voter.port);
        put_tags(out, &[]);
        // The supported range of `kraft.version`.
        out.put_i16(0);
        out.put_i16(1);
        put_tags(out, &[]);
        put_tags(out, &[]);
    }
}

fn put_partition(out: &mut Vec<u8>, partition: &Partition) {
    let reassignment = partition.reassignment.as_deref();
    let adding = reassignment.map(dmq_metadata::Reassignment::adding);
    out.put_slice(&[1, 3, 2]);
    out.put_i32(int32(partition.partition_id.0));
    out.put_slice(partition.topic_id.0.as_bytes());
    put_brokers(out, &partition.replicas);
    put_brokers(out, &partition.isr);
    put_brokers(out, &partition.removing());
    put_brokers(out, &adding.unwrap_or_default());
    out.put_i32(partition.leader.map_or(NO_BROKER, |leader| int32(leader.0)));
    out.put_i32(int32(partition.leader_epoch.0));
    out.put_i32(int32(partition.partition_epoch.0));
    put_length(out, partition.replicas.len());
    for replica in &partition.replicas {
        let directory = partition.directory_of(*replica);
        out.put_slice(directory.map_or(UNASSIGNED_DIRECTORY, |id| id.0).as_bytes());
    }

    let recovery: &[u8] = match partition.recovery {
        LeaderRecovery::Recovered => &[],
        LeaderRecovery::Recovering => &[1],
    };
    let tagged = |brokers: &[BrokerId]| {
        let mut field = Vec::new();
        if !brokers.is_empty() {
            put_brokers(&mut field, brokers);
        }
        field
    };
    let eligible = tagged(partition.eligible_replicas());
    let last_known = tagged(partition.last_known_leader().as_slice());
    put_tags(out, &[recovery, &eligible, &last_known]);
}

fn put_brokers(out: &mut Vec<u8>, brokers: &[BrokerId]) {
    put_length(out, brokers.len());
    for broker in brokers {
        out.put_i32(int32(broker.0));
    }
}
