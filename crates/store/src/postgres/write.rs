//! Writes row changes, using one `DELETE` per affected table and one combined statement for the
//! rest. Large numbers of new topics and partitions are written with `COPY`.

use std::sync::Arc;

use dmq_metadata::encoding::encode_outcome;
use dmq_metadata::{Broker, LeaderRecovery, LogIndex, Partition, Rack, Topic, TopicId};
use sqlx::error::BoxDynError;
use sqlx::postgres::PgArguments;
use sqlx::{Arguments, Encode, PgConnection, Postgres, Type};
use uuid::Uuid;

use super::charset::Charset;
use super::columns::Columns;
use super::combined::{Combined, Table};
use super::connect::PgSession;
use super::copy::CopyRows;
use super::statements::{
    ADVANCE, DELETE_BROKERS, DELETE_CONFIGS, DELETE_GROUPS, DELETE_PARTITIONS, DELETE_PROPERTIES,
    DELETE_TOPICS,
};
use crate::sql::{
    definition_text, departures_text, directories_text, features_text, fingerprint_text,
    kafka_text, listeners_text, reassignment_lists, related_text, settings, signed, stale_settings,
};
use crate::store::Claim;
use crate::{Checkpoint, RowChanges};

/// The number of new partitions at which `COPY` becomes worth its extra statements.
const COPY_PARTITIONS_MIN: usize = 128;

/// Whether [`add_rows`] can write all of these changes. Most deletes need a separate statement,
/// because the parts of one statement cannot see each other's effects.
pub(super) fn fit_one_statement(rows: &RowChanges, first: LogIndex) -> bool {
    stale_settings(rows, first).is_empty()
        && rows.deleted_partitions.is_empty()
        && rows.deleted_brokers.is_empty()
        && rows.properties.is_empty()
        && rows.groups.is_empty()
        && !is_worth_a_copy(rows, first)
}

/// Writes an arbitrary set of changes. Must be called inside a transaction.
pub(super) async fn write_rows(
    session: &mut PgSession,
    rows: &RowChanges,
    first: LogIndex,
) -> sqlx::Result<()> {
    let (connection, charset) = (&mut session.connection, &session.charset);
    delete_rows(connection, charset, rows, first).await?;
    let mut statement = Combined::always(charset);
    if is_worth_a_copy(rows, first) {
        let (new, stored) = new_and_stored(rows, first);
        copy_new_rows(connection, charset, rows, new).await?;
        add_other_rows(&mut statement, rows, stored);
    } else {
        add_rows(&mut statement, rows, first);
    }
    if statement.has_rows() {
        statement.run(connection).await?;
    }
    Ok(())
}

/// Deletes removed topics, partitions and brokers, and the old rows of changed configs, flags and
/// groups.
async fn delete_rows(
    connection: &mut PgConnection,
    charset: &Charset,
    rows: &RowChanges,
    first: LogIndex,
) -> sqlx::Result<()> {
    delete(connection, DELETE_CONFIGS, stale_settings(rows, first)).await?;
    let topics = rows.deleted_topics.iter().map(|id| id.0);
    delete(connection, DELETE_TOPICS, topics.collect()).await?;
    let topics = rows.deleted_partitions.iter().map(|id| id.0);
    delete(connection, DELETE_PARTITIONS, topics.collect()).await?;
    let brokers = rows.deleted_brokers.iter().map(|id| i64::from(id.0));
    delete(connection, DELETE_BROKERS, brokers.collect()).await?;
    let groups = rows.groups.keys().map(|id| charset.escape(id));
    delete(connection, DELETE_GROUPS, groups.collect()).await?;
    delete_properties(connection, charset, rows).await
}

/// Adds every change that [`delete_rows`] does not handle.
pub(super) fn add_rows(statement: &mut Combined<'_>, rows: &RowChanges, first: LogIndex) {
    let (new, stored) = new_and_stored(rows, first);
    topic_columns(statement.table("topics", new.topics)).insert();
    partition_columns(statement.table("partitions", new.partitions)).insert();
    setting_columns(statement.table("topic_configs", settings(rows))).insert();
    add_other_rows(statement, rows, stored);
}

/// Creates a statement that advances the position. Rows added to it are written only if the
/// position is at `expected` and `claim` still owns it.
pub(super) fn advance<'c>(
    charset: &'c Charset,
    at: &Checkpoint,
    expected: Option<LogIndex>,
    claim: &Claim,
) -> Combined<'c> {
    Combined::when(charset, ADVANCE, advance_arguments(at, expected, claim))
}

fn advance_arguments(
    at: &Checkpoint,
    expected: Option<LogIndex>,
    claim: &Claim,
) -> Result<PgArguments, BoxDynError> {
    let configuration = at.configuration.as_ref();
    let mut arguments = PgArguments::default();
    arguments.add(signed(at.index.0))?;
    arguments.add(signed(at.term.0))?;
    arguments.add(configuration.map(|configuration| configuration.bytes.as_slice()))?;
    arguments.add(configuration.map(|configuration| signed(configuration.index.0)))?;
    arguments.add(i64::from(at.feature_level.0))?;
    arguments.add(signed(at.log_time.0))?;
    arguments.add(at.state_hash.to_string())?;
    arguments.add(signed(at.snapshot_index.0))?;
    arguments.add(expected.map(|index| signed(index.0)))?;
    arguments.add(signed(claim.epoch))?;
    arguments.add(claim.owner.directory.0)?;
    Ok(arguments)
}

fn is_worth_a_copy(rows: &RowChanges, first: LogIndex) -> bool {
    let partitions = rows.partitions.values();
    let mut new = partitions.filter(|row| is_new(rows, row.topic_id, first));
    new.nth(COPY_PARTITIONS_MIN - 1).is_some()
}

async fn copy_new_rows(
    connection: &mut PgConnection,
    charset: &Charset,
    rows: &RowChanges,
    TopicRows { topics, partitions }: TopicRows<'_>,
) -> sqlx::Result<()> {
    let topics = topic_columns(CopyRows::new(charset, "topics", topics));
    topics.run(connection).await?;
    let partitions = partition_columns(CopyRows::new(charset, "partitions", partitions));
    partitions.run(connection).await?;
    let settings = setting_columns(CopyRows::new(charset, "topic_configs", settings(rows)));
    settings.run(connection).await
}

/// Adds all rows except new topics, their partitions, and topic configs.
fn add_other_rows(statement: &mut Combined<'_>, rows: &RowChanges, stored: TopicRows<'_>) {
    topic_columns(statement.table("topics", stored.topics)).upsert(1);
    partition_columns(statement.table("partitions", stored.partitions)).upsert(2);
    broker_table(statement, rows).upsert(1);
    add_properties(statement, rows);
    add_groups(statement, rows);
    add_events(statement, rows);
    add_idempotency_records(statement, rows);
}

/// A subset of the topics and partitions in a batch.
struct TopicRows<'r> {
    topics: Vec<&'r Topic>,
    partitions: Vec<&'r Partition>,
}

/// Splits the rows into those of new topics and those of topics already in the database.
fn new_and_stored(rows: &RowChanges, first: LogIndex) -> (TopicRows<'_>, TopicRows<'_>) {
    let topics = rows.topics.values().map(Arc::as_ref);
    let (new_topics, topics) = topics.partition(|row| is_new_topic(row, first));
    let partitions = rows.partitions.values().map(Arc::as_ref);
    let (new_partitions, partitions) =
        partitions.partition(|row| is_new(rows, row.topic_id, first));
    let new = TopicRows {
        topics: new_topics,
        partitions: new_partitions,
    };
    (new, TopicRows { topics, partitions })
}

/// Whether the topic has no rows in the database yet. `first` is 0 during a rebuild, which starts
/// by deleting all rows.
fn is_new(rows: &RowChanges, topic: TopicId, first: LogIndex) -> bool {
    let topic = rows.topics.get(&topic);
    first == LogIndex(0) || topic.is_some_and(|topic| is_new_topic(topic, first))
}

/// Whether the topic was created at or after entry `first`.
fn is_new_topic(topic: &Topic, first: LogIndex) -> bool {
    topic.created_index >= first
}

fn topic_columns<'r, C: Columns<&'r Topic>>(table: C) -> C {
    table
        .column("topic_id", |row| row.id.0)
        .column("name", |row| row.name.as_str())
        .column("partition_count", |row| i64::from(row.partition_count))
        .column("replication_factor", |row| {
            i64::from(row.replication_factor)
        })
        .time("created_at", |row| row.created_at.0)
        .column("created_index", |row| signed(row.created_index.0))
        .column("deleted", Topic::is_deleted)
        .column("deletion_start_ms", |row| {
            Some(signed(row.deletion?.starts_at.0))
        })
        .column("deletion_end_ms", |row| {
            Some(signed(row.deletion?.ends_at.0))
        })
}

fn partition_columns<'r, C: Columns<&'r Partition>>(table: C) -> C {
    let recovering = LeaderRecovery::Recovering;
    table
        .column("topic_id", |row| row.topic_id.0)
        .column("partition_id", |row| i64::from(row.partition_id.0))
        .brokers("replicas", |row| &row.replicas)
        .brokers("isr", |row| &row.isr)
        .column("leader", |row| row.leader.map(|id| i64::from(id.0)))
        .column("leader_epoch", |row| i64::from(row.leader_epoch.0))
        .column("partition_epoch", |row| i64::from(row.partition_epoch.0))
        .column("recovering", |row| row.recovery == recovering)
        .brokers("original_replicas", |row| reassignment_lists(row)[0])
        .brokers("target_replicas", |row| reassignment_lists(row)[1])
        .brokers("eligible_leader_replicas", Partition::eligible_replicas)
        .column("last_known_leader", |row| {
            row.last_known_leader().map(|id| i64::from(id.0))
        })
        .column("log_directories", directories_text)
        .column("isr_departures", departures_text)
}

fn setting_columns<'r, C: Columns<(Uuid, &'r str, &'r str)>>(table: C) -> C {
    table
        .column("topic_id", |row| row.0)
        .column("name", |row| row.1)
        .column("value", |row| row.2)
}

fn broker_table<'s, 'c, 'r>(
    statement: &'s mut Combined<'c>,
    rows: &'r RowChanges,
) -> Table<'s, 'c, &'r Broker> {
    statement
        .table("brokers", rows.brokers.values().map(Arc::as_ref))
        .column("broker_id", |row| i64::from(row.id.0))
        .column("broker_epoch", |row| signed(row.epoch.0))
        .column("incarnation_id", |row| row.incarnation.map(|id| id.0))
        .column("host", |row| row.host.as_str())
        .column("port", |row| i32::from(row.port))
        .column("rack", |row| row.rack.as_ref().map(Rack::as_str))
        .column("fenced", |row| row.fenced)
        .time("registered_at", |row| row.registered_at.0)
        .column("registered_index", |row| signed(row.registered_index.0))
        .column("listeners", listeners_text)
        .column("features", features_text)
        .column("shutdown_index", |row| {
            row.shutdown_index.map(|index| signed(index.0))
        })
        .column("kafka", kafka_text)
}

/// Adds cluster configs and feature flags.
fn add_properties(statement: &mut Combined<'_>, rows: &RowChanges) {
    let charset = statement.charset;
    statement
        .table("cluster_properties", rows.properties.values().flatten())
        .column("scope", |row| row.scope.to_string())
        .column("name", |row| charset.escape_key(&row.name))
        .column("value", |row| row.visible_value())
        .insert();
}

fn add_groups(statement: &mut Combined<'_>, rows: &RowChanges) {
    statement
        .table("consumer_groups", rows.groups.values().flatten())
        .column("group_id", |row| row.id())
        .column("topic", |row| row.topic.as_str())
        .column("app_id", |row| row.app.as_str())
        .column("broker_id", |row| i64::from(row.leader.0))
        .column("created_at_ms", |row| row.created_at.0)
        .column("modified_at_ms", |row| row.modified_at.0)
        .insert();
}

/// A full history drops an event for each one that it adds, so both go in the same statement.
fn add_events(statement: &mut Combined<'_>, rows: &RowChanges) {
    statement
        .table("cluster_events", rows.deleted_events())
        .column("log_index", |id| signed(id.index.0))
        .column("position", |id| i64::from(id.position))
        .delete();
    statement
        .table("cluster_events", rows.events.values().flatten())
        .column("log_index", |row| signed(row.id.index.0))
        .column("position", |row| i64::from(row.id.position))
        .column("occurred_at_ms", |row| row.time.0)
        .column("kind", |row| row.kind.as_str())
        .column("ordinal", |row| signed(row.ordinal))
        .column("subject", |row| row.subject.to_string())
        .column("job_id", |row| row.job.map(|id| signed(id.0)))
        .column("actor", |row| row.actor.as_str())
        .column("message", |row| row.message.as_str())
        .column("evidence", |row| row.evidence.as_str())
        .column("config_name", |row| {
            Some(row.config.as_ref()?.name.as_str())
        })
        .column("old_value", |row| row.config.as_ref()?.old_value.as_deref())
        .column("new_value", |row| row.config.as_ref()?.new_value.as_deref())
        .column("related", |row| related_text(row))
        .column("topic_definition", |row| definition_text(row))
        .insert();
}

/// Adds idempotency records. Under load some expire in every batch, so they are deleted in the same
/// statement to save a round trip.
fn add_idempotency_records(statement: &mut Combined<'_>, rows: &RowChanges) {
    let expired = rows.deleted_dedup.iter();
    statement
        .table(
            "request_dedup",
            expired.filter(|key| !rows.dedup.contains_key(key)),
        )
        .column("principal", |key| key.principal.as_str())
        .column("idempotency_key", |key| key.key.as_str())
        .delete();
    statement
        .table("request_dedup", rows.dedup.values())
        .column("principal", |row| row.key.principal.as_str())
        .column("idempotency_key", |row| row.key.key.as_str())
        .column("fingerprint", |row| fingerprint_text(row.fingerprint))
        .column("entry_index", |row| signed(row.index.0))
        .column("log_time_ms", |row| signed(row.log_time.0))
        .column("outcome", |row| encode_outcome(&row.outcome))
        .upsert(2);
}

async fn delete<T: Send>(
    connection: &mut PgConnection,
    sql: &'static str,
    ids: Vec<T>,
) -> sqlx::Result<()>
where
    Vec<T>: for<'t> Encode<'t, Postgres> + Type<Postgres>,
{
    if ids.is_empty() {
        return Ok(());
    }
    let deleted = sqlx::query(sql).bind(ids).execute(connection).await;
    deleted.map(drop)
}

async fn delete_properties(
    connection: &mut PgConnection,
    charset: &Charset,
    rows: &RowChanges,
) -> sqlx::Result<()> {
    if rows.properties.is_empty() {
        return Ok(());
    }
    let keys = rows.properties.keys();
    let keys = keys.map(|key| {
        (
            charset.escape(key.scope.to_string()),
            charset.escape_key(&key.name).0,
        )
    });
    let (scopes, names): (Vec<_>, Vec<_>) = keys.unzip();
    let query = sqlx::query(DELETE_PROPERTIES).bind(scopes).bind(names);
    query.execute(connection).await.map(drop)
}
