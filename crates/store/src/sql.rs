//! The projection in an SQL database, for SQLite and PostgreSQL alike: claims, batches, rebuilds and audits. It is
//! exactly-once because rows and position change in one transaction, and only under the writer's own epoch.

mod audit;
mod broker_json;
mod chunks;
mod dialect;
mod error;
mod row;
mod schema;

use std::time::Duration;

use async_trait::async_trait;
use dmq_metadata::{Image, LogIndex};

pub(crate) use self::audit::audit;
pub(crate) use self::broker_json::{features_text, listeners_text};
pub(crate) use self::dialect::{Dialect, SqlRow, SqlValue, json};
pub(crate) use self::error::SqlError;
pub(crate) use self::row::{
    fingerprint_text, move_lists, nonce_text, settings, signed, stale_settings,
};
pub(crate) use self::schema::{MIGRATIONS_TABLE, inspect};
use crate::store::Claim;
use crate::{Audit, Batch, Checkpoint, Found, Owner, Position, StateStore, StoreError};

/// Longest wait for a batch. The server's own limits end sooner; this one is for a server that stands still.
const BATCH_TIMEOUT: Duration = Duration::from_secs(90);
/// Longest wait for a rebuild or an audit: a million rows take less than a minute.
const REBUILD_TIMEOUT: Duration = Duration::from_mins(30);
/// Longest wait for the check of an idle database.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for the lock, the migrations and the removal of tables.
const CLAIM_TIMEOUT: Duration = Duration::from_mins(1);

/// Deletes instead of truncating, so that readers keep the old rows until the commit.
const DELETE_ROWS: [&str; 7] = [
    "DELETE FROM topics",
    "DELETE FROM topic_configs",
    "DELETE FROM partitions",
    "DELETE FROM brokers",
    "DELETE FROM request_dedup",
    "DELETE FROM cluster_properties",
    "DELETE FROM consumer_groups",
];

/// A projection in the database `D`.
///
/// A lock keeps a second writer out. The owner epoch stops a writer that lost its lock without noticing: every
/// transaction moves the position only if the epoch is still the writer's own.
#[derive(Debug)]
pub struct SqlStore<D: Dialect> {
    database: D,
    /// Taken out during every write. If the write fails or is dropped, the connection closes. A commit that is on
    /// its way may still take effect, so the next claim reads the position under the writer lock.
    session: Option<Session<D::Connection>>,
    /// The highest owner epoch that this store ever had.
    epoch_seen: u64,
}

/// The connection that writes.
#[derive(Debug)]
struct Session<C> {
    connection: C,
    claim: Claim,
    /// Where the projection stands.
    index: LogIndex,
}

#[async_trait]
impl<D: Dialect> StateStore for SqlStore<D> {
    fn describe(&self) -> String {
        self.database.describe()
    }

    fn is_server(&self) -> bool {
        D::IS_SERVER
    }

    async fn position(&mut self) -> Result<Found, StoreError> {
        self.session = None;
        within::<D, _>(CLAIM_TIMEOUT, StoreError::Unavailable, self.database.look()).await
    }

    async fn claim(&mut self, me: &Owner) -> Result<Found, StoreError> {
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
    /// A store over `database`. Nothing is opened yet.
    pub(crate) const fn over(database: D) -> Self {
        Self {
            database,
            session: None,
            epoch_seen: 0,
        }
    }

    async fn lock_and_own(&mut self, me: &Owner) -> Result<Found, StoreError> {
        let (lock, found) = self.database.lock(me, self.epoch_seen).await?;
        let position = match &found {
            Found::Empty => Position::before_first(me),
            Found::At(position) => position.clone(),
            Found::UnknownSchema { .. } | Found::Foreign(_) => {
                return Err(StoreError::Invalid(format!("cannot be claimed: {found:?}")));
            }
        };
        position.check_claim(me, self.epoch_seen)?;
        self.own(lock, me, &position).await?;
        Ok(found)
    }

    async fn lock_and_empty(&mut self, me: &Owner) -> Result<(), StoreError> {
        let (mut lock, found) = self.database.lock(me, self.epoch_seen).await?;
        let owner_epoch = match found {
            Found::Foreign(text) => return Err(StoreError::Invalid(text)),
            Found::UnknownSchema { .. } => {
                self.database.remove_tables(&mut lock).await?;
                0
            }
            Found::At(position) => position.owner_epoch,
            Found::Empty => 0,
        };
        let empty = Position {
            owner_epoch,
            ..Position::before_first(me)
        };
        self.own(lock, me, &empty).await
    }

    /// Brings the schema up to date, writes the owner under a higher epoch than any before, and keeps the connection.
    async fn own(&mut self, lock: D::Lock, me: &Owner, from: &Position) -> Result<(), StoreError> {
        let mut connection = self.database.writer(lock).await?;
        D::migrate(&mut connection, &schema::migrations::<D>()).await?;
        let highest = from.owner_epoch.max(self.epoch_seen);
        let claim = Claim {
            owner: me.clone(),
            epoch: highest + 1,
        };
        // Before the answer. If that is lost, the database may have the new epoch all the same.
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
            session.ok_or_else(|| StoreError::Invalid("claim the store first".to_owned()))?;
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

    /// Notes the new position, or rolls back and finds the reason. `false`: the position was not ours any more.
    async fn finish(
        &mut self,
        session: &mut Session<D::Connection>,
        committed: Result<bool, SqlError>,
        index: LogIndex,
    ) -> Result<(), StoreError> {
        let refused_row = match committed {
            Ok(true) => {
                session.index = index;
                return Ok(());
            }
            Ok(false) => None,
            Err(SqlError::Refused(text)) => Some(text),
            Err(error) => return Err(self.noticed(error)),
        };
        // PostgreSQL answers no question in a transaction that failed. SQLite may have ended it already.
        drop(D::run(&mut session.connection, "ROLLBACK").await);
        let found = self.inspect(session).await?;
        Err(found.why_refused(&session.claim, refused_row))
    }

    async fn inspect(&mut self, session: &mut Session<D::Connection>) -> Result<Found, StoreError> {
        let found = inspect::<D>(&mut session.connection).await;
        found.map_err(|error| self.noticed(error))
    }

    fn noticed(&mut self, error: SqlError) -> StoreError {
        self.database.notice(&error);
        error.into()
    }
}

/// Claims a database whose position is before the first entry. It may still have rows, if only the position was deleted by
/// hand. They are deleted in the same transaction, or the next start would take them for rows of this log.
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

/// Commits the rows of a batch and its position. `false`: the position is not ours any more.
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

/// Commits all rows of an image in place of the present ones. `false`: the position is not ours any more.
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

/// Waits no longer than `limit` for a server, and then fails with `late`. The server may still have done the work.
async fn within<D: Dialect, T>(
    limit: Duration,
    late: fn(String) -> StoreError,
    work: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    if !D::IS_SERVER {
        return work.await;
    }
    match tokio::time::timeout(limit, work).await {
        Ok(done) => done,
        Err(_) => Err(late(format!("no answer within {limit:?}"))),
    }
}
