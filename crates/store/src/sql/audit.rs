//! Reads all rows back and recomputes the state hash.

use dmq_metadata::{FeatureLevel, Row, Settings, StateHash, row_hash};

use super::row::{broker, dedup, event, group, partition, property, topic};
use super::{Dialect, SqlError, SqlRow, inspect};
use crate::{Audit, Checkpoint, DatabaseState, StoreError};

/// Counts configs that have no topic. They need a separate check because no row hash covers them.
const ORPHANS: &str = "
    SELECT count(*) AS orphans FROM topic_configs c
    WHERE NOT EXISTS (SELECT 1 FROM topics t WHERE t.topic_id = c.topic_id)";

/// Audits the database in a single transaction, so that the rows and the position are consistent.
pub(crate) async fn audit<D: Dialect>(connection: &mut D::Connection) -> Result<Audit, StoreError> {
    D::run(connection, D::BEGIN_AUDIT).await?;
    let DatabaseState::At(position) = inspect::<D>(connection).await? else {
        let text = "nothing to audit: the database is empty or its schema is not recognised";
        return Err(StoreError::Invalid(text.to_owned()));
    };
    let at = position.at;
    let rows_hash = match hash_rows::<D>(connection, &at).await {
        Ok(hash) => Ok(hash),
        Err(SqlError::Invalid(finding)) => Err(finding),
        Err(error) => return Err(error.into()),
    };
    Ok(Audit { at, rows_hash })
}

async fn hash_rows<D: Dialect>(
    connection: &mut D::Connection,
    at: &Checkpoint,
) -> Result<StateHash, SqlError> {
    let orphans = D::rows(connection, ORPHANS, |row| row.value::<i64>("orphans")).await?;
    let orphans: i64 = orphans.iter().sum();
    if orphans > 0 {
        let finding = format!("topic_configs: {orphans} rows without a topic");
        return Err(SqlError::Invalid(finding));
    }
    let level = at.feature_level;
    let settings = Settings {
        feature_level: level,
        log_time: at.log_time,
    };
    let mut hash = row_hash(Row::Settings(&settings), level);
    // Level 0 has no rows and hashes every row to 0, but a stray row must change the sum.
    let level = level.max(FeatureLevel(1));
    hash += sum::<D>(connection, "topics", D::TOPICS, |row| {
        Ok(row_hash(Row::Topic(&topic(row, level)?), level))
    })
    .await?;
    hash += sum::<D>(
        connection,
        "partitions",
        "SELECT * FROM partitions",
        |row| Ok(row_hash(Row::Partition(&partition(row, level)?), level)),
    )
    .await?;
    hash += sum::<D>(connection, "brokers", D::BROKERS, |row| {
        Ok(row_hash(Row::Broker(&broker(row, level)?), level))
    })
    .await?;
    hash += sum::<D>(
        connection,
        "request_dedup",
        "SELECT * FROM request_dedup",
        |row| Ok(row_hash(Row::Dedup(&dedup(row)?), level)),
    )
    .await?;
    let tables = D::tables(connection).await?;
    // The schema may be from before these tables.
    let has_table = |table: &str| tables.iter().any(|(name, _)| name == table);
    if has_table("consumer_groups") {
        hash += hash_later_tables::<D>(connection, level).await?;
    }
    if has_table("cluster_events") {
        let events = "SELECT * FROM cluster_events";
        hash += sum::<D>(connection, "cluster_events", events, |row| {
            Ok(row_hash(Row::Event(&event(row, level)?), level))
        })
        .await?;
    }
    Ok(hash)
}

async fn hash_later_tables<D: Dialect>(
    connection: &mut D::Connection,
    level: FeatureLevel,
) -> Result<StateHash, SqlError> {
    let properties = "SELECT * FROM cluster_properties";
    let mut hash = sum::<D>(connection, "cluster_properties", properties, |row| {
        Ok(row_hash(Row::Property(&property(row)?), level))
    })
    .await?;
    let groups = "SELECT * FROM consumer_groups";
    hash += sum::<D>(connection, "consumer_groups", groups, |row| {
        Ok(row_hash(Row::Group(&group(row)?), level))
    })
    .await?;
    Ok(hash)
}

/// Sums the hashes of all rows that `sql` selects from `table`.
async fn sum<D: Dialect>(
    connection: &mut D::Connection,
    table: &str,
    sql: &'static str,
    hash: impl Fn(&D::Row<'_>) -> Result<StateHash, SqlError> + Send,
) -> Result<StateHash, SqlError> {
    match D::rows(connection, sql, hash).await {
        Ok(hashes) => Ok(hashes.into_iter().sum()),
        Err(SqlError::Invalid(finding)) => Err(SqlError::Invalid(format!("{table}: {finding}"))),
        Err(error) => Err(error),
    }
}
