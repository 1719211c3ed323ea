//! Conversions between database rows and image values that are shared by SQLite and PostgreSQL.

use std::fmt;

use dmq_metadata::encoding::decode_outcome;
use dmq_metadata::events::{ConfigChange, Event, EventId, EventKind, EventSubject};
use dmq_metadata::{
    AppId, Broker, BrokerEpoch, BrokerId, BrokerIncarnation, ClusterId, DedupEntry, DedupKey,
    Deletion, Directories, DirectoryId, Eligible, FeatureLevel, Fingerprint, Group, Host,
    IdempotencyKey, Incarnation, JobId, LeaderEpoch, LeaderRecovery, LogIndex, LogTime, NodeId,
    Partition, PartitionEpoch, PartitionId, Principal, Property, Rack, Reassignment, Scope,
    StateHash, Term, Topic, TopicConfigs, TopicId, TopicName, WallTime,
};
use uuid::Uuid;

use super::{SqlError, SqlRow, broker_json, json, kafka_json};
use crate::{Checkpoint, Owner, Position, RowChanges, StoredConfiguration};

/// Decodes a `topics` row whose `configs` column aggregates its `topic_configs` rows.
pub(super) fn topic(row: &impl SqlRow, level: FeatureLevel) -> Result<Topic, SqlError> {
    let configs: String = row.value("configs")?;
    let pairs: Vec<(String, String)> = json("configs", &configs)?;
    Ok(Topic {
        id: TopicId(key(row, "topic_id")?),
        name: parsed(row, "name", TopicName::parse)?,
        partition_count: number(row, "partition_count")?,
        replication_factor: number(row, "replication_factor")?,
        created_at: WallTime(row.value("created_at_ms")?),
        created_index: LogIndex(unsigned(row, "created_index")?),
        configs: TopicConfigs::from_stored(pairs),
        deletion: if level >= FeatureLevel::DELAYED_DELETION {
            deletion(row)?
        } else {
            None
        },
    })
}

fn deletion(row: &impl SqlRow) -> Result<Option<Deletion>, SqlError> {
    let is_deleted: bool = row.value("deleted")?;
    if !is_deleted && row.value::<Option<i64>>("deletion_end_ms")?.is_none() {
        return Ok(None);
    }
    Ok(Some(Deletion {
        starts_at: LogTime(unsigned(row, "deletion_start_ms")?),
        ends_at: LogTime(unsigned(row, "deletion_end_ms")?),
        is_undone: !is_deleted,
    }))
}

/// Decodes a `partitions` row. Newer columns are read only at the feature levels that use them,
/// since they may not exist before then.
pub(super) fn partition(row: &impl SqlRow, level: FeatureLevel) -> Result<Partition, SqlError> {
    let recovery = if row.value("recovering")? {
        LeaderRecovery::Recovering
    } else {
        LeaderRecovery::Recovered
    };
    let mut partition = Partition {
        topic_id: TopicId(key(row, "topic_id")?),
        partition_id: PartitionId(number(row, "partition_id")?),
        replicas: brokers(row, "replicas")?,
        isr: brokers(row, "isr")?,
        leader: optional_broker(row, "leader")?,
        leader_epoch: LeaderEpoch(number(row, "leader_epoch")?),
        partition_epoch: PartitionEpoch(number(row, "partition_epoch")?),
        recovery,
        reassignment: None,
        eligible: None,
        directories: Directories::default(),
        departures: Box::default(),
    };
    if level >= FeatureLevel::CONTROLLER_WORK {
        partition.reassignment = reassignment(row)?;
    }
    if level >= FeatureLevel::DATA_PROTECTION {
        partition.eligible = Eligible::new(
            brokers(row, "eligible_leader_replicas")?,
            optional_broker(row, "last_known_leader")?,
        );
        partition.directories = kafka_json::directories(row)?;
    }
    if level >= FeatureLevel::DEPARTURES {
        partition.departures = kafka_json::departures(row)?;
    }
    Ok(partition)
}

fn reassignment(row: &impl SqlRow) -> Result<Option<Box<Reassignment>>, SqlError> {
    let (original, target) = (
        brokers(row, "original_replicas")?,
        brokers(row, "target_replicas")?,
    );
    let moves = !original.is_empty() || !target.is_empty();
    Ok(moves.then(|| Box::new(Reassignment { original, target })))
}

/// Returns the values of the `original_replicas` and `target_replicas` columns.
pub(crate) fn reassignment_lists(partition: &Partition) -> [&[BrokerId]; 2] {
    match &partition.reassignment {
        Some(reassignment) => [&reassignment.original, &reassignment.target],
        None => [&[], &[]],
    }
}

/// Decodes a `brokers` row, including the columns that exist at the feature level.
pub(super) fn broker(row: &impl SqlRow, level: FeatureLevel) -> Result<Broker, SqlError> {
    let rack: Option<String> = row.value("rack")?;
    let rack = rack
        .map(|rack| Rack::parse(&rack).map_err(|error| SqlError::invalid("rack", &rack, error)));
    let mut broker = Broker {
        id: BrokerId(number(row, "broker_id")?),
        epoch: BrokerEpoch(unsigned(row, "broker_epoch")?),
        incarnation: row.uuid("incarnation_id")?.map(BrokerIncarnation),
        host: parsed(row, "host", Host::parse)?,
        port: number(row, "port_number")?,
        rack: rack.transpose()?,
        fenced: row.value("fenced")?,
        registered_at: WallTime(row.value("registered_at_ms")?),
        registered_index: LogIndex(unsigned(row, "registered_index")?),
        listeners: Vec::new(),
        features: None,
        shutdown_index: None,
        kafka: None,
        quarantine: None,
    };
    if level >= FeatureLevel::CONTROLLER_WORK {
        let shutdown_index: Option<i64> = row.value("shutdown_index")?;
        broker.shutdown_index = shutdown_index.map(|index| LogIndex(index.cast_unsigned()));
        broker.listeners = broker_json::listeners(row)?;
        broker.features = broker_json::features(row)?;
    }
    if level >= FeatureLevel::DATA_PROTECTION {
        (broker.kafka, broker.quarantine) = kafka_json::kafka(row)?;
    }
    Ok(broker)
}

/// Decodes a `cluster_properties` row. Sensitive values are not stored and decode as empty.
pub(super) fn property(row: &impl SqlRow) -> Result<Property, SqlError> {
    Ok(Property {
        scope: parsed(row, "scope", Scope::parse)?,
        name: row.value("name")?,
        value: row.value::<Option<String>>("value")?.unwrap_or_default(),
    })
}

/// Decodes a `cluster_events` row, including the columns that exist at the feature level.
pub(super) fn event(row: &impl SqlRow, level: FeatureLevel) -> Result<Event, SqlError> {
    let kind = |name: &str| EventKind::from_name(name).ok_or("unknown kind of event");
    let job: Option<i64> = row.value("job_id")?;
    let config_name: Option<String> = row.value("config_name")?;
    let old_value = row.value("old_value")?;
    let new_value = row.value("new_value")?;
    Ok(Event {
        id: EventId {
            index: LogIndex(unsigned(row, "log_index")?),
            position: number(row, "position")?,
        },
        time: WallTime(row.value("occurred_at_ms")?),
        kind: parsed(row, "kind", kind)?,
        ordinal: unsigned(row, "ordinal")?,
        subject: parsed(row, "subject", EventSubject::parse)?,
        related: if level >= FeatureLevel::FAIR_HISTORY {
            kafka_json::related(row)?
        } else {
            Vec::new()
        },
        topic: if level >= FeatureLevel::DELAYED_DELETION {
            kafka_json::definition(row)?
        } else {
            None
        },
        job: job.map(|id| JobId(id.cast_unsigned())),
        actor: parsed(row, "actor", Principal::parse)?,
        message: row.value("message")?,
        evidence: row.value("evidence")?,
        config: config_name.map(|name| ConfigChange {
            name,
            old_value,
            new_value,
        }),
    })
}

/// Decodes a `consumer_groups` row.
pub(super) fn group(row: &impl SqlRow) -> Result<Group, SqlError> {
    Ok(Group {
        topic: parsed(row, "topic", TopicName::parse)?,
        app: parsed(row, "app_id", AppId::parse)?,
        leader: BrokerId(number(row, "broker_id")?),
        created_at: WallTime(row.value("created_at_ms")?),
        modified_at: WallTime(row.value("modified_at_ms")?),
    })
}

/// Decodes a `request_dedup` row.
pub(super) fn dedup(row: &impl SqlRow) -> Result<DedupEntry, SqlError> {
    let outcome: Vec<u8> = row.value("outcome")?;
    let outcome = decode_outcome(&outcome)
        .map_err(|error| SqlError::invalid("outcome", hex::encode(&outcome), error))?;
    Ok(DedupEntry {
        key: DedupKey {
            principal: parsed(row, "principal", Principal::parse)?,
            key: parsed(row, "idempotency_key", IdempotencyKey::parse)?,
        },
        fingerprint: Fingerprint(parsed(row, "fingerprint", hex_u128)?),
        index: LogIndex(unsigned(row, "entry_index")?),
        log_time: LogTime(unsigned(row, "log_time_ms")?),
        outcome,
    })
}

/// Decodes the owner from `node_meta`. These columns are the same in every schema version.
pub(super) fn owner(row: &impl SqlRow) -> Result<Owner, SqlError> {
    let nonce = |text: &str| u64::from_str_radix(text, 16);
    Ok(Owner {
        cluster_id: parsed(row, "cluster_id", ClusterId::parse)?,
        incarnation: Incarnation {
            number: unsigned(row, "incarnation")?,
            nonce: parsed(row, "incarnation_nonce", nonce)?,
        },
        node: NodeId(number(row, "node_id")?),
        directory: DirectoryId(key(row, "directory_id")?),
    })
}

/// Decodes the full `node_meta` row.
pub(super) fn position(row: &impl SqlRow) -> Result<Position, SqlError> {
    let config: Option<Vec<u8>> = row.value("last_config")?;
    let config_index: Option<i64> = row.value("last_config_index")?;
    let configuration = match (config, config_index) {
        (Some(bytes), Some(index)) => Some(StoredConfiguration {
            index: LogIndex(index.cast_unsigned()),
            bytes,
        }),
        (None, None) => None,
        (_, index) => {
            let index = index.map_or("null".to_owned(), |index| index.to_string());
            let rule = "must be null if and only if last_config is null";
            return Err(SqlError::invalid("last_config_index", index, rule));
        }
    };
    let at = Checkpoint {
        index: LogIndex(unsigned(row, "last_applied_index")?),
        term: Term(unsigned(row, "last_applied_term")?),
        log_time: LogTime(unsigned(row, "log_time_ms")?),
        feature_level: FeatureLevel(number(row, "feature_level")?),
        state_hash: StateHash(parsed(row, "state_hash", hex_u128)?),
        configuration,
        snapshot_index: LogIndex(unsigned(row, "snapshot_index")?),
    };
    Ok(Position {
        owner: owner(row)?,
        at,
        owner_epoch: unsigned(row, "owner_epoch")?,
    })
}

/// Reinterprets the bits as signed, since SQL has no unsigned integers. In practice, indexes,
/// epochs and timestamps never become negative.
pub(crate) const fn signed(number: u64) -> i64 {
    number.cast_signed()
}

/// Formats a nonce as 16 hex digits.
pub(crate) fn nonce_text(nonce: u64) -> String {
    format!("{nonce:016x}")
}

/// Formats a fingerprint as 32 hex digits.
pub(crate) fn fingerprint_text(fingerprint: Fingerprint) -> String {
    format!("{:032x}", fingerprint.0)
}

/// Returns the topics whose stored configs must be deleted before new ones are written: deleted
/// topics, and updated topics that were created before entry `first`.
pub(crate) fn stale_settings(rows: &RowChanges, first: LogIndex) -> Vec<Uuid> {
    let rewritten = rows
        .topics
        .values()
        .filter(|topic| topic.created_index < first);
    let deleted = rows.deleted_topics.iter().copied();
    deleted
        .chain(rewritten.map(|topic| topic.id))
        .map(|id| id.0)
        .collect()
}

/// Returns the topic id, name and value of every topic config to write.
pub(crate) fn settings(rows: &RowChanges) -> Vec<(Uuid, &str, &str)> {
    rows.topics
        .values()
        .flat_map(|topic| {
            let pairs = topic.configs.iter();
            pairs.map(|(name, value)| (topic.id.0, name, value))
        })
        .collect()
}

fn key(row: &impl SqlRow, column: &str) -> Result<Uuid, SqlError> {
    let id = row.uuid(column)?;
    id.ok_or_else(|| SqlError::invalid(column, "null", "expected a UUID"))
}

fn unsigned(row: &impl SqlRow, column: &str) -> Result<u64, SqlError> {
    row.value(column).map(i64::cast_unsigned)
}

fn number<T: TryFrom<i64>>(row: &impl SqlRow, column: &str) -> Result<T, SqlError> {
    in_range(column, row.value(column)?)
}

fn in_range<T: TryFrom<i64>>(column: &str, number: i64) -> Result<T, SqlError> {
    T::try_from(number).map_err(|_| SqlError::invalid(column, number, "out of range"))
}

fn brokers(row: &impl SqlRow, column: &str) -> Result<Vec<BrokerId>, SqlError> {
    let ids = row.numbers(column)?.into_iter();
    ids.map(|id| in_range(column, id).map(BrokerId)).collect()
}

fn optional_broker(row: &impl SqlRow, column: &str) -> Result<Option<BrokerId>, SqlError> {
    let id: Option<i64> = row.value(column)?;
    id.map(|id| in_range(column, id).map(BrokerId)).transpose()
}

fn parsed<T, E: fmt::Display>(
    row: &impl SqlRow,
    column: &str,
    parse: impl Fn(&str) -> Result<T, E>,
) -> Result<T, SqlError> {
    let text: String = row.value(column)?;
    parse(&text).map_err(|error| SqlError::invalid(column, &text, error))
}

fn hex_u128(text: &str) -> Result<u128, std::num::ParseIntError> {
    u128::from_str_radix(text, 16)
}
