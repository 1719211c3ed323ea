//! The store logic shared by SQLite and PostgreSQL: claims, batches, rebuilds and audits.
//!
//! Each entry is applied exactly once, because the rows and the position are updated in the same
//! transaction, and only if the owner epoch still matches the writer's.

mod audit;
mod broker_json;
mod chunks;
mod dialect;
mod error;
mod kafka_json;
mod row;
mod schema;

use std::time::Duration;

use async_trait::async_trait;
use dmq_metadata::{Image, LogIndex};

pub(crate) use self::audit::audit;
pub(crate) use self::broker_json::{features_text, listeners_text};
pub(crate) use self::dialect::{Dialect, SqlRow, SqlValue, json};
pub(crate) use self::error::SqlError;
pub(crate) use self::kafka_json::{
    definition_text, departures_text, directories_text, kafka_text, related_text,
};
pub(crate) use self::row::{
    fingerprint_text, nonce_text, reassignment_lists, settings, signed, stale_settings,
};
pub(crate) use self::schema::{MIGRATIONS_TABLE, inspect};
use crate::store::Claim;
use crate::{Audit, Batch, Checkpoint, DatabaseState, Owner, Position, StateStore, StoreError};

/// Timeout for a batch. The server-side timeouts are shorter, so this only fires if the server
/// stalls.
const BATCH_TIMEOUT: Duration = Duration::from_secs(90);
/// Timeout for a rebuild or an audit. A million rows take less than a minute.
const REBUILD_TIMEOUT: Duration = Duration::from_mins(30);
/// Timeout for the health check of an idle database.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for acquiring the lock, running migrations and dropping tables.
const CLAIM_TIMEOUT: Duration = Duration::from_mins(1);

/// Uses `DELETE` instead of `TRUNCATE`, so that readers see the old rows until the commit.
const DELETE_ROWS: [&str; 8] = [
    "DELETE FROM topics",
    "DELETE FROM topic_configs",
    "DELETE FROM partitions",
    "DELETE FROM brokers",
    "DELETE FROM request_dedup",
    "DELETE FROM cluster_properties",
    "DELETE FROM consumer_groups",
    "DELETE FROM cluster_events",
];

/// A store backed by the SQL database `D`.
///
/// A lock excludes other writers. The owner epoch fences a writer that has lost its lock without
/// noticing: a transaction advances the position only if the stored epoch still matches the
/// writer's.
#[derive(Debug)]
pub struct SqlStore<D: Dialect> {
    database: D,
    /// Taken for the duration of each write, so that a failed or cancelled write closes the
    /// connection. An in-flight commit may still succeed, which is why the next claim rereads the
    /// position under the writer lock.
    session: Option<Session<D::Connection>>,
    /// The highest owner epoch that this store has ever claimed.
    epoch_seen: u64,
}

/// The writer's connection and its state.
#[derive(Debug)]
struct Session<C> {
    connection: C,
    claim: Claim,
    /// The last index written to the database.
    index: LogIndex,
}

#[async_trait]
impl<D: Dialect> StateStore for SqlStore<D> {
    fn describe(&self) -> String {
        self.database.describe()
    }

    fn warnings(&self) -> Vec<String> {
        self.database.warnings()
    }

    fn is_server(&self) -> bool {
        D::IS_SERVER
    }

    async fn position(&mut self) -> Result<DatabaseState, StoreError> {
        self.session = None;
        within::<D, _>(
            CLAIM_TIMEOUT,
            StoreError::Unavailable,
            self.database.probe(),
        )
        .await
    }

    async fn claim(&mut self, me: &Owner) -> Result<DatabaseState, StoreError> {
        self.session = None;
        let claimed = self.lock_and_own(me);
        within::<D, _>(CLAIM_TIMEOUT, StoreError::Unavailable, claimed).await
    }

    async fn wipe(&mut self, me: &Owner) -> Result<(), StoreError> {
        self.session = None;
        let emptied = self.lock_and_empty(me);
        within::<D, _>(CLAIM_TIMEOUT, StoreError::Unavailable, emptied).await
    }

    async fn apply(&mut self, batch: &Batch) -> Result<(), StoreError> {
        if let Some(session) = &self.session {
            batch.check_follows(session.index)?;
        }
        let mut session = self.take_session()?;
        let written = self.write_batch(&mut session, batch);
        within::<D, _>(BATCH_TIMEOUT, StoreError::CommitUnknown, written).await?;
        self.session = Some(session);
        Ok(())
    }

    async fn rebuild(&mut self, image: &Image, at: &Checkpoint) -> Result<(), StoreError> {
        let mut session = self.take_session()?;
        let written = self.write_image(&mut session, image, at);
        within::<D, _>(REBUILD_TIMEOUT, StoreError::CommitUnknown, written).await?;
        self.session = Some(session);
        Ok(())
    }

    async fn check(&mut self) -> Result<(), StoreError> {
        let mut session = self.take_session()?;
        let found = self.inspect(&mut session);
        let found = within::<D, _>(CHECK_TIMEOUT, StoreError::Unavailable, found).await?;
        found.check_still_owned(session.claim.epoch)?;
        self.session = Some(session);
        Ok(())
    }

    async fn audit(&mut self) -> Result<Audit, StoreError> {
        let audited = async { audit::<D>(&mut self.database.reader().await?).await };
        within::<D, _>(REBUILD_TIMEOUT, StoreError::Unavailable, audited).await
    }
}

impl<D: Dialect> SqlStore<D> {
    /// Creates a store for `database` without connecting to it.
    pub(crate) const fn over(database: D) -> Self {
        Self {
            database,
            session: None,
            epoch_seen: 0,
        }
    }

    async fn lock_and_own(&mut self, me: &Owner) -> Result<DatabaseState, StoreError> {
        let (mut lock, mut found) = self.database.lock(me, self.epoch_seen).await?;
        let mut position = match &found {
            DatabaseState::Empty => Position::before_first(me),
            DatabaseState::At(position) => position.clone(),
            DatabaseState::UnknownSchema { .. } | DatabaseState::Foreign(_) => {
                let text = "cannot claim the database: its schema is not recognised";
                return Err(StoreError::Invalid(text.to_owned()));
            }
        };
        position.check_claim(me, self.epoch_seen)?;
        // Unlike a wipe, this keeps the tables, and so the user's views and grants.
        if found != DatabaseState::Empty && D::has_outdated_rows(&mut lock).await? {
            tracing::warn!("the database escapes text in another way, so its rows will be rebuilt");
            position.at = Checkpoint::before_first();
            found = DatabaseState::Empty;
        }
        self.own(lock, me, &position).await?;
        Ok(found)
    }

    async fn lock_and_empty(&mut self, me: &Owner) -> Result<(), StoreError> {
        let (mut lock, found) = self.database.lock(me, self.epoch_seen).await?;
        let owner_epoch = match found {
            DatabaseState::Foreign(text) => return Err(StoreError::Invalid(text)),
            DatabaseState::UnknownSchema { .. } => {
                self.database.remove_tables(&mut lock).await?;
                0
            }
            DatabaseState::At(position) => position.owner_epoch,
            DatabaseState::Empty => 0,
        };
        let empty = Position {
            owner_epoch,
            ..Position::before_first(me)
        };
        self.own(lock, me, &empty).await
    }

    /// Migrates the schema, records the owner with a new highest epoch, and keeps the connection as
    /// the writer session.
    async fn own(&mut self, lock: D::Lock, me: &Owner, from: &Position) -> Result<(), StoreError> {
        let mut connection = self.database.writer(lock).await?;
        D::migrate(&mut connection, &schema::migrations::<D>()).await?;
        let highest = from.owner_epoch.max(self.epoch_seen);
        let claim = Claim {
            owner: me.clone(),
            epoch: highest + 1,
        };
        // Record the epoch first, because the claim may commit even if its response is lost.
        self.epoch_seen = claim.epoch;
        let index = from.at.index;
        if index == LogIndex(0) {
            claim_empty::<D>(&mut connection, &claim).await?;
        } else {
            D::claim(&mut connection, &claim).await?;
        }
        self.session = Some(Session {
            connection,
            claim,
            index,
        });
        Ok(())
    }

    fn take_session(&mut self) -> Result<Session<D::Connection>, StoreError> {
        let session = self.session.take();
        let session =
            session.ok_or_else(|| StoreError::Invalid("the store is not claimed".to_owned()))?;
        self.database.check_writer()?;
        Ok(session)
    }

    async fn write_batch(
        &mut self,
        session: &mut Session<D::Connection>,
        batch: &Batch,
    ) -> Result<(), StoreError> {
        let committed = commit_batch::<D>(&mut session.connection, batch, &session.claim).await;
        self.finish(session, committed, batch.at.index).await
    }

    async fn write_image(
        &mut self,
        session: &mut Session<D::Connection>,
        image: &Image,
        at: &Checkpoint,
    ) -> Result<(), StoreError> {
        let committed = commit_image::<D>(&mut session.connection, image, at, &session.claim).await;
        self.finish(session, committed, at.index).await
    }

    /// Records the new position, or rolls back and determines the cause of the failure. `Ok(false)`
    /// in `committed` means that the position or owner had changed.
    async fn finish(
        &mut self,
        session: &mut Session<D::Connection>,
        committed: Result<bool, SqlError>,
        index: LogIndex,
    ) -> Result<(), StoreError> {
        let rejected_row = match committed {
            Ok(true) => {
                session.index = index;
                return Ok(());
            }
            Ok(false) => None,
            Err(SqlError::Rejected(text)) => Some(text),
            Err(error) => return Err(self.record_error(error)),
        };
        // PostgreSQL rejects queries in a failed transaction. SQLite may have rolled back already.
        drop(D::run(&mut session.connection, "ROLLBACK").await);
        let found = self.inspect(session).await?;
        Err(found.classify_failure(&session.claim, rejected_row))
    }

    async fn inspect(
        &mut self,
        session: &mut Session<D::Connection>,
    ) -> Result<DatabaseState, StoreError> {
        let found = inspect::<D>(&mut session.connection).await;
        found.map_err(|error| self.record_error(error))
    }

    fn record_error(&mut self, error: SqlError) -> StoreError {
        self.database.on_error(&error);
        error.into()
    }
}

/// Claims a database at index 0. It may still contain rows if the position was deleted manually.
/// They are deleted in the same transaction, or the next start would assume that they came from
/// this log.
async fn claim_empty<D: Dialect>(
    connection: &mut D::Connection,
    claim: &Claim,
) -> Result<(), SqlError> {
    D::run(connection, D::BEGIN).await?;
    delete_rows::<D>(connection).await?;
    D::run(connection, "DELETE FROM node_meta").await?;
    D::claim(connection, claim).await?;
    D::run(connection, "COMMIT").await
}

/// Commits a batch and its position. Returns `false` if the position or owner has changed.
async fn commit_batch<D: Dialect>(
    connection: &mut D::Connection,
    batch: &Batch,
    claim: &Claim,
) -> Result<bool, SqlError> {
    if let Some(committed) = D::commit_at_once(connection, batch, claim).await {
        return committed;
    }
    D::run(connection, D::BEGIN).await?;
    D::write_rows(connection, &batch.rows, batch.first).await?;
    advance_and_commit::<D>(connection, &batch.at, Some(batch.expected()), claim).await
}

/// Replaces all rows with those of `image`. Returns `false` if the owner has changed.
async fn commit_image<D: Dialect>(
    connection: &mut D::Connection,
    image: &Image,
    at: &Checkpoint,
    claim: &Claim,
) -> Result<bool, SqlError> {
    D::run(connection, D::BEGIN).await?;
    delete_rows::<D>(connection).await?;
    for chunk in chunks::of(image) {
        D::write_rows(connection, &chunk, LogIndex(0)).await?;
    }
    advance_and_commit::<D>(connection, at, None, claim).await
}

async fn advance_and_commit<D: Dialect>(
    connection: &mut D::Connection,
    at: &Checkpoint,
    expected: Option<LogIndex>,
    claim: &Claim,
) -> Result<bool, SqlError> {
    if !D::advance(connection, at, expected, claim).await? {
        return Ok(false);
    }
    let committed = D::run(connection, "COMMIT").await;
    committed.map_err(|error| SqlError::CommitUnknown(error.to_string()))?;
    Ok(true)
}

async fn delete_rows<D: Dialect>(connection: &mut D::Connection) -> Result<(), SqlError> {
    for sql in DELETE_ROWS {
        D::run(connection, sql).await?;
    }
    Ok(())
}

/// Runs `work` with a timeout if the database is a server, and builds the timeout error with
/// `on_timeout`. The server may still complete the work.
async fn within<D: Dialect, T>(
    limit: Duration,
    on_timeout: fn(String) -> StoreError,
    work: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    if !D::IS_SERVER {
        return work.await;
    }
    match tokio::time::timeout(limit, work).await {
        Ok(done) => done,
        Err(_) => Err(on_timeout(format!("timed out after {limit:?}"))),
    }
}
