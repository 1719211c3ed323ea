//! Writes rows: one statement for each table, one array for each column.
//!
//! Lists of brokers travel as array literals in text, since the inner arrays of an array must have one length. Times
//! travel as milliseconds.

use std::sync::Arc;

use dmq_metadata::encoding::encode_outcome;
use dmq_metadata::{BrokerId, LeaderRecovery, LogIndex, Partition, Rack, Topic, TopicId};
use sqlx::{Encode, PgConnection, Postgres, Type};

use super::statements::{
    ADD_CONFIGS, ADD_PARTITIONS, ADD_TOPICS, DELETE_BROKERS, DELETE_CONFIGS, DELETE_DEDUP,
    DELETE_GROUPS, DELETE_PARTITIONS, DELETE_PROPERTIES, DELETE_TOPICS, PUT_BROKERS, PUT_DEDUP,
    PUT_GROUPS, PUT_PARTITIONS, PUT_PROPERTIES, PUT_TOPICS,
};
use crate::RowChanges;
use crate::sql::{
    features_text, fingerprint_text, listeners_text, move_lists, settings, signed, stale_settings,
};

/// Deletes rows of every kind. Tables without any are left out.
pub(super) async fn delete_rows(
    connection: &mut PgConnection,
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
    let keys: Vec<_> = rows.deleted_dedup.iter().collect();
    if keys.is_empty() {
        return Ok(());
    }
    let query = sqlx::query(DELETE_DEDUP)
        .bind(column(&keys, |key| key.principal.as_str()))
        .bind(column(&keys, |key| key.key.as_str()));
    query.execute(connection).await.map(drop)
}

/// Writes topics and their settings. [`delete_rows`] has deleted their former settings.
pub(super) async fn put_topics(
    connection: &mut PgConnection,
    rows: &RowChanges,
    first: LogIndex,
) -> sqlx::Result<()> {
    let topics = rows.topics.values().map(Arc::as_ref);
    let (new, old): (Vec<_>, Vec<_>) = topics.partition(|row| is_new(rows, row.id, first));
    write_topics(connection, PUT_TOPICS, &old).await?;
    write_topics(connection, ADD_TOPICS, &new).await?;
    let settings = settings(rows);
    if settings.is_empty() {
        return Ok(());
    }
    let settings: Vec<_> = settings.iter().collect();
    let query = sqlx::query(ADD_CONFIGS)
        .bind(column(&settings, |row| row.0))
        .bind(column(&settings, |row| row.1))
        .bind(column(&settings, |row| row.2));
    query.execute(connection).await.map(drop)
}

/// Writes partitions.
pub(super) async fn put_partitions(
    connection: &mut PgConnection,
    rows: &RowChanges,
    first: LogIndex,
) -> sqlx::Result<()> {
    let partitions = rows.partitions.values().map(Arc::as_ref);
    let (new, old): (Vec<_>, Vec<_>) =
        partitions.partition(|row| is_new(rows, row.topic_id, first));
    write_partitions(connection, PUT_PARTITIONS, &old).await?;
    write_partitions(connection, ADD_PARTITIONS, &new).await
}

/// The entry `first` or a later one created the topic, so the database has no row of that topic.
fn is_new(rows: &RowChanges, topic: TopicId, first: LogIndex) -> bool {
    let topic = rows.topics.get(&topic);
    topic.is_some_and(|topic| topic.created_index >= first)
}

async fn write_topics(
    connection: &mut PgConnection,
    sql: &'static str,
    topics: &[&Topic],
) -> sqlx::Result<()> {
    if topics.is_empty() {
        return Ok(());
    }
    let query = sqlx::query(sql)
        .bind(column(topics, |row| row.id.0))
        .bind(column(topics, |row| row.name.as_str()))
        .bind(column(topics, |row| i64::from(row.partition_count)))
        .bind(column(topics, |row| i64::from(row.replication_factor)))
        .bind(column(topics, |row| row.created_at.0))
        .bind(column(topics, |row| signed(row.created_index.0)));
    query.execute(connection).await.map(drop)
}

async fn write_partitions(
    connection: &mut PgConnection,
    sql: &'static str,
    partitions: &[&Partition],
) -> sqlx::Result<()> {
    if partitions.is_empty() {
        return Ok(());
    }
    let recovering = LeaderRecovery::Recovering;
    let query = sqlx::query(sql)
        .bind(column(partitions, |row| row.topic_id.0))
        .bind(column(partitions, |row| i64::from(row.partition_id.0)))
        .bind(column(partitions, |row| array_literal(&row.replicas)))
        .bind(column(partitions, |row| array_literal(&row.isr)))
        .bind(column(partitions, |row| {
            row.leader.map(|id| i64::from(id.0))
        }))
        .bind(column(partitions, |row| i64::from(row.leader_epoch.0)))
        .bind(column(partitions, |row| i64::from(row.partition_epoch.0)))
        .bind(column(partitions, |row| row.recovery == recovering))
        .bind(column(partitions, |row| array_literal(move_lists(row)[0])))
        .bind(column(partitions, |row| array_literal(move_lists(row)[1])));
    query.execute(connection).await.map(drop)
}

/// Writes brokers.
pub(super) async fn put_brokers(
    connection: &mut PgConnection,
    rows: &RowChanges,
) -> sqlx::Result<()> {
    let brokers: Vec<_> = rows.brokers.values().collect();
    if brokers.is_empty() {
        return Ok(());
    }
    let query = sqlx::query(PUT_BROKERS)
        .bind(column(&brokers, |row| i64::from(row.id.0)))
        .bind(column(&brokers, |row| signed(row.epoch.0)))
        .bind(column(&brokers, |row| row.incarnation.map(|id| id.0)))
        .bind(column(&brokers, |row| row.host.as_str()))
        .bind(column(&brokers, |row| i32::from(row.port)))
        .bind(column(&brokers, |row| row.rack.as_ref().map(Rack::as_str)))
        .bind(column(&brokers, |row| row.fenced))
        .bind(column(&brokers, |row| row.registered_at.0))
        .bind(column(&brokers, |row| signed(row.registered_index.0)))
        .bind(column(&brokers, |row| listeners_text(row)))
        .bind(column(&brokers, |row| features_text(row)))
        .bind(column(&brokers, |row| {
            row.shutdown_index.map(|index| signed(index.0))
        }));
    query.execute(connection).await.map(drop)
}

/// Deletes the settings and flags that changed, and writes those that remain.
pub(super) async fn set_properties(
    connection: &mut PgConnection,
    rows: &RowChanges,
) -> sqlx::Result<()> {
    let keys: Vec<_> = rows.properties.keys().collect();
    if keys.is_empty() {
        return Ok(());
    }
    let query = sqlx::query(DELETE_PROPERTIES)
        .bind(column(&keys, |key| key.scope.to_string()))
        .bind(column(&keys, |key| key.name.as_str()));
    query.execute(&mut *connection).await?;
    let properties: Vec<_> = rows.properties.values().flatten().collect();
    let query = sqlx::query(PUT_PROPERTIES)
        .bind(column(&properties, |row| row.scope.to_string()))
        .bind(column(&properties, |row| row.name.as_str()))
        .bind(column(&properties, |row| row.shown()));
    query.execute(connection).await.map(drop)
}

/// Deletes the consumer groups that changed, and writes those that remain.
pub(super) async fn set_groups(
    connection: &mut PgConnection,
    rows: &RowChanges,
) -> sqlx::Result<()> {
    if rows.groups.is_empty() {
        return Ok(());
    }
    delete(
        connection,
        DELETE_GROUPS,
        rows.groups.keys().cloned().collect(),
    )
    .await?;
    let groups: Vec<_> = rows.groups.values().flatten().collect();
    let query = sqlx::query(PUT_GROUPS)
        .bind(column(&groups, |row| row.id()))
        .bind(column(&groups, |row| row.topic.as_str()))
        .bind(column(&groups, |row| row.app.as_str()))
        .bind(column(&groups, |row| i64::from(row.leader.0)))
        .bind(column(&groups, |row| row.created_at.0))
        .bind(column(&groups, |row| row.modified_at.0));
    query.execute(connection).await.map(drop)
}

/// Writes remembered answers.
pub(super) async fn put_dedup(
    connection: &mut PgConnection,
    rows: &RowChanges,
) -> sqlx::Result<()> {
    let entries: Vec<_> = rows.dedup.values().collect();
    if entries.is_empty() {
        return Ok(());
    }
    let query = sqlx::query(PUT_DEDUP)
        .bind(column(&entries, |row| row.key.principal.as_str()))
        .bind(column(&entries, |row| row.key.key.as_str()))
        .bind(column(&entries, |row| fingerprint_text(row.fingerprint)))
        .bind(column(&entries, |row| signed(row.index.0)))
        .bind(column(&entries, |row| signed(row.log_time.0)))
        .bind(column(&entries, |row| encode_outcome(&row.outcome)));
    query.execute(connection).await.map(drop)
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

/// One value of every row.
fn column<'r, R, T>(rows: &[&'r R], value: impl Fn(&'r R) -> T) -> Vec<T> {
    rows.iter().map(|row| value(row)).collect()
}

/// `{1,2,3}`.
fn array_literal(brokers: &[BrokerId]) -> String {
    let ids: Vec<String> = brokers.iter().map(ToString::to_string).collect();
    format!("{{{}}}", ids.join(","))
}
