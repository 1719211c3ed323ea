//! Write statements for SQLite, which are cached as prepared statements.

use dmq_metadata::encoding::encode_outcome;
use dmq_metadata::{BrokerId, LeaderRecovery, LogIndex, Rack};
use rusqlite::{Connection, Result, params, params_from_iter};

use super::insert::insert;
use crate::sql::{
    definition_text, departures_text, directories_text, features_text, fingerprint_text,
    kafka_text, listeners_text, nonce_text, reassignment_lists, related_text, settings, signed,
    stale_settings,
};
use crate::store::Claim;
use crate::{Checkpoint, RowChanges, SCHEMA_VERSION};

/// Uses `INSERT` because `REPLACE` would silently delete another topic with the same name instead
/// of reporting the conflict.
const PUT_TOPIC: &str = "
    INSERT INTO topics
        (topic_id, name, partition_count, replication_factor, created_at_ms, created_index, deleted,
         deletion_start_ms, deletion_end_ms)";
const PUT_CONFIG: &str = "REPLACE INTO topic_configs (topic_id, name, value)";
const PUT_PARTITION: &str = "
    REPLACE INTO partitions
        (topic_id, partition_id, replicas, isr, leader, leader_epoch, partition_epoch, recovering, original_replicas,
         target_replicas, eligible_leader_replicas, last_known_leader, log_directories, isr_departures)";
const PUT_BROKER: &str = "
    REPLACE INTO brokers
        (broker_id, broker_epoch, incarnation_id, host, port, rack, fenced, registered_at_ms, registered_index, listeners,
         features, shutdown_index, kafka)";
const PUT_PROPERTY: &str = "REPLACE INTO cluster_properties (scope, name, value)";
const PUT_GROUP: &str = "
    REPLACE INTO consumer_groups (group_id, topic, app_id, broker_id, created_at_ms, modified_at_ms)";
const PUT_EVENT: &str = "
    INSERT INTO cluster_events
        (log_index, position, occurred_at_ms, kind, ordinal, subject, job_id, actor, message, evidence, config_name,
         old_value, new_value, related, topic_definition)";
const PUT_DEDUP: &str = "
    REPLACE INTO request_dedup
        (principal, idempotency_key, fingerprint, entry_index, log_time_ms, outcome)";
/// Advances the position only if the position and owner are unchanged. Runs last in each
/// transaction.
const ADVANCE: &str = "
    UPDATE node_meta SET
        last_applied_index = ?1,
        last_applied_term = ?2,
        last_config = ?3,
        last_config_index = ?4,
        feature_level = ?5,
        log_time_ms = ?6,
        state_hash = ?7,
        snapshot_index = ?8,
        updated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now')
    WHERE id = 1
      AND last_applied_index = coalesce(?9, last_applied_index)
      AND owner_epoch = ?10
      AND directory_id = ?11";
/// Records the owner of an empty database, or raises the epoch of the existing owner.
const CLAIM: &str = "
    INSERT INTO node_meta
        (id, cluster_id, incarnation, incarnation_nonce, node_id, directory_id, schema_version, owner_epoch,
         last_applied_index, last_applied_term, feature_level, log_time_ms, state_hash, snapshot_index, updated_at)
    VALUES (1, ?1, ?2, ?3, ?4, ?5, ?6, ?7, 0, 0, 0, 0, ?8, 0, strftime('%Y-%m-%dT%H:%M:%fZ', 'now'))
    ON CONFLICT (id) DO UPDATE SET
        schema_version = excluded.schema_version,
        owner_epoch = excluded.owner_epoch,
        updated_at = excluded.updated_at";

/// Applies the deletes. Updated topics are deleted too, since [`PUT_TOPIC`] can only insert.
pub(super) fn delete_rows(
    connection: &Connection,
    rows: &RowChanges,
    first: LogIndex,
) -> Result<()> {
    let delete = |sql, key: &[&str]| {
        let mut statement = connection.prepare_cached(sql)?;
        statement.execute(params_from_iter(key)).map(drop)
    };
    for id in stale_settings(rows, first) {
        let id = &id.to_string();
        delete("DELETE FROM topic_configs WHERE topic_id = ?1", &[id])?;
        delete("DELETE FROM topics WHERE topic_id = ?1", &[id])?;
    }
    for id in &rows.deleted_partitions {
        let id = &id.to_string();
        delete("DELETE FROM partitions WHERE topic_id = ?1", &[id])?;
    }
    for id in &rows.deleted_brokers {
        let id = &id.to_string();
        delete("DELETE FROM brokers WHERE broker_id = ?1", &[id])?;
    }
    for key in &rows.deleted_dedup {
        let sql = "DELETE FROM request_dedup WHERE principal = ?1 AND idempotency_key = ?2";
        delete(sql, &[key.principal.as_str(), key.key.as_str()])?;
    }
    for key in rows.properties.keys() {
        let sql = "DELETE FROM cluster_properties WHERE scope = ?1 AND name = ?2";
        delete(sql, &[&key.scope.to_string(), &key.name])?;
    }
    for id in rows.groups.keys() {
        delete("DELETE FROM consumer_groups WHERE group_id = ?1", &[id])?;
    }
    let sql = "DELETE FROM cluster_events WHERE log_index = ?1 AND position = ?2";
    let mut statement = connection.prepare_cached(sql)?;
    for id in rows.deleted_events() {
        statement.execute(params![signed(id.index.0), id.position])?;
    }
    Ok(())
}

pub(super) fn put_rows(connection: &Connection, rows: &RowChanges) -> Result<()> {
    put_topics(connection, rows)?;
    put_partitions(connection, rows)?;
    put_brokers(connection, rows)?;
    put_settings(connection, rows)?;
    put_groups(connection, rows)?;
    put_events(connection, rows)?;
    put_idempotency_records(connection, rows)
}

/// Advances the position. Returns `false` if the position or owner does not match.
pub(super) fn advance(
    connection: &Connection,
    at: &Checkpoint,
    expected: Option<LogIndex>,
    claim: &Claim,
) -> Result<bool> {
    let configuration = at.configuration.as_ref();
    let moved = connection.prepare_cached(ADVANCE)?.execute(params![
        signed(at.index.0),
        signed(at.term.0),
        configuration.map(|configuration| &configuration.bytes),
        configuration.map(|configuration| signed(configuration.index.0)),
        at.feature_level.0,
        signed(at.log_time.0),
        at.state_hash.to_string(),
        signed(at.snapshot_index.0),
        expected.map(|index| signed(index.0)),
        signed(claim.epoch),
        claim.owner.directory.to_string(),
    ])?;
    Ok(moved == 1)
}

/// Records the owner and its epoch.
pub(super) fn claim(connection: &Connection, claim: &Claim) -> Result<()> {
    let owner = &claim.owner;
    let values = params![
        owner.cluster_id.as_str(),
        signed(owner.incarnation.number),
        nonce_text(owner.incarnation.nonce),
        owner.node.0,
        owner.directory.to_string(),
        SCHEMA_VERSION,
        signed(claim.epoch),
        Checkpoint::before_first().state_hash.to_string(),
    ];
    connection.execute(CLAIM, values).map(drop)
}

fn put_topics(connection: &Connection, rows: &RowChanges) -> Result<()> {
    let topics = rows.topics.values();
    insert(connection, PUT_TOPIC, topics, |row, values| {
        values.bind(params![
            row.id.to_string(),
            row.name.as_str(),
            row.partition_count,
            row.replication_factor,
            row.created_at.0,
            signed(row.created_index.0),
            row.is_deleted(),
            row.deletion.map(|it| signed(it.starts_at.0)),
            row.deletion.map(|it| signed(it.ends_at.0)),
        ])
    })
}

fn put_partitions(connection: &Connection, rows: &RowChanges) -> Result<()> {
    let partitions = rows.partitions.values();
    insert(connection, PUT_PARTITION, partitions, |row, values| {
        values.bind(params![
            row.topic_id.to_string(),
            row.partition_id.0,
            list(&row.replicas),
            list(&row.isr),
            row.leader.map(|id| id.0),
            row.leader_epoch.0,
            row.partition_epoch.0,
            row.recovery == LeaderRecovery::Recovering,
            list(reassignment_lists(row)[0]),
            list(reassignment_lists(row)[1]),
            list(row.eligible_replicas()),
            row.last_known_leader().map(|id| id.0),
            directories_text(row),
            departures_text(row),
        ])
    })
}

fn put_brokers(connection: &Connection, rows: &RowChanges) -> Result<()> {
    let brokers = rows.brokers.values();
    insert(connection, PUT_BROKER, brokers, |row, values| {
        values.bind(params![
            row.id.0,
            signed(row.epoch.0),
            row.incarnation.map(|id| id.to_string()),
            row.host.as_str(),
            row.port,
            row.rack.as_ref().map(Rack::as_str),
            row.fenced,
            row.registered_at.0,
            signed(row.registered_index.0),
            listeners_text(row),
            features_text(row),
            row.shutdown_index.map(|index| signed(index.0)),
            kafka_text(row),
        ])
    })
}

/// Writes topic configs, cluster configs and feature flags.
fn put_settings(connection: &Connection, rows: &RowChanges) -> Result<()> {
    insert(connection, PUT_CONFIG, settings(rows), |row, values| {
        values.bind(params![row.0.to_string(), row.1, row.2])
    })?;
    let properties = rows.properties.values().flatten();
    insert(connection, PUT_PROPERTY, properties, |row, values| {
        values.bind(params![
            row.scope.to_string(),
            row.name,
            row.visible_value()
        ])
    })
}

fn put_groups(connection: &Connection, rows: &RowChanges) -> Result<()> {
    let groups = rows.groups.values().flatten();
    insert(connection, PUT_GROUP, groups, |row, values| {
        values.bind(params![
            row.id(),
            row.topic.as_str(),
            row.app.as_str(),
            row.leader.0,
            row.created_at.0,
            row.modified_at.0,
        ])
    })
}

fn put_events(connection: &Connection, rows: &RowChanges) -> Result<()> {
    let events = rows.events.values().flatten();
    insert(connection, PUT_EVENT, events, |row, values| {
        let config = row.config.as_ref();
        values.bind(params![
            signed(row.id.index.0),
            row.id.position,
            row.time.0,
            row.kind.as_str(),
            signed(row.ordinal),
            row.subject.to_string(),
            row.job.map(|id| signed(id.0)),
            row.actor.as_str(),
            row.message,
            row.evidence,
            config.map(|it| &it.name),
            config.and_then(|it| it.old_value.as_ref()),
            config.and_then(|it| it.new_value.as_ref()),
            related_text(row),
            definition_text(row),
        ])
    })
}

fn put_idempotency_records(connection: &Connection, rows: &RowChanges) -> Result<()> {
    insert(connection, PUT_DEDUP, rows.dedup.values(), |row, values| {
        values.bind(params![
            row.key.principal.as_str(),
            row.key.key.as_str(),
            fingerprint_text(row.fingerprint),
            signed(row.index.0),
            signed(row.log_time.0),
            encode_outcome(&row.outcome),
        ])
    })
}

/// Formats broker ids as a JSON array, such as `[1,2,3]`.
fn list(brokers: &[BrokerId]) -> String {
    let ids: Vec<u32> = brokers.iter().map(|id| id.0).collect();
    serde_json::to_string(&ids).unwrap_or_default()
}
