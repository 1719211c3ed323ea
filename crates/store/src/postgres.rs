//! The PostgreSQL store. Each node has its own database or schema, and a single writer session.

mod charset;
mod columns;
mod combined;
mod connect;
mod copy;
mod credentials;
mod error;
mod lock;
mod pooler;
mod statements;
mod url;
mod write;

use async_trait::async_trait;
use dmq_metadata::LogIndex;
use futures::TryStreamExt;
use sqlx::migrate::Migrator;
use sqlx::postgres::PgRow;
use sqlx::{Connection, Row};
use uuid::Uuid;

use self::connect::PgSession;
pub(crate) use self::connect::Target;
pub use self::credentials::Credentials;
use self::error::{of_commit, unavailable};
use self::statements::{CLAIM, DROP_OURS, MISSING, TABLES_FOUND};
use crate::open::invalid_url;
use crate::sql::{
    Dialect, MIGRATIONS_TABLE, SqlError, SqlRow, SqlStore, SqlValue, inspect, nonce_text, signed,
};
use crate::store::Claim;
use crate::{Batch, Checkpoint, DatabaseState, Owner, RowChanges, SCHEMA_VERSION, StoreError};

/// The store's tables as of [`SCHEMA_VERSION`].
const TABLES: [&str; 9] = [
    "node_meta",
    "topics",
    "topic_configs",
    "partitions",
    "brokers",
    "request_dedup",
    "cluster_properties",
    "consumer_groups",
    "cluster_events",
];

/// The columns and types that the migrations create, and the keys that upserts rely on.
const COLUMNS: &str = include_str!("../migrations/postgres/columns.txt");

/// A store backed by PostgreSQL.
///
/// Commits are asynchronous, so a server crash can roll back the most recent transactions. The
/// writer lock is a session-level advisory lock.
pub type PostgresStore = SqlStore<Target>;

impl PostgresStore {
    /// Creates a store for `postgres://[user[:password]@][host][:port]/database[?parameters]`
    /// without connecting to it.
    ///
    /// Accepts the libpq parameters (`host=/dir` for a Unix socket, `sslmode`, `options` and so
    /// on), plus `schema`. Nodes that share a database each need their own schema, such as
    /// `schema=node_1`. The database and schema are created if they do not exist.
    ///
    /// # Errors
    /// Returns `Invalid` if the URL is malformed or conflicts with the credentials.
    pub fn new(url: &str, credentials: Credentials) -> Result<Self, StoreError> {
        let target = Target::parse(url, credentials);
        target
            .map(Self::over)
            .map_err(|rule| invalid_url(url, &rule))
    }
}

#[async_trait]
impl Dialect for Target {
    type Connection = PgSession;
    type Row<'r> = PgRow;
    /// The lock belongs to a session, which then becomes the writer's connection.
    type Lock = PgSession;

    const IS_SERVER: bool = true;
    const MIGRATIONS: &'static [(&'static str, &'static str)] = &[
        (
            "projection",
            include_str!("../migrations/postgres/0001_projection.sql"),
        ),
        (
            "controller",
            include_str!("../migrations/postgres/0002_controller.sql"),
        ),
        (
            "eligible replicas",
            include_str!("../migrations/postgres/0003_eligible_replicas.sql"),
        ),
        (
            "events",
            include_str!("../migrations/postgres/0004_events.sql"),
        ),
        (
            "ISR departures",
            include_str!("../migrations/postgres/0005_isr_departures.sql"),
        ),
        (
            "delayed deletion",
            include_str!("../migrations/postgres/0006_delayed_deletion.sql"),
        ),
    ];
    const BEGIN: &'static str = "BEGIN";
    const BEGIN_AUDIT: &'static str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";
    /// A NUL must be escaped inside JSON, so it is converted here.
    const TOPICS: &'static str = r"
        SELECT *, floor(extract(epoch FROM created_at) * 1000)::bigint AS created_at_ms,
               replace(coalesce((SELECT json_agg(json_build_array(c.name, c.value))
                                 FROM topic_configs c WHERE c.topic_id = t.topic_id)::text, '[]'),
                       '<U+0000>', E'\\u0000') AS configs
        FROM topics t";
    const BROKERS: &'static str = "
        SELECT *, port::bigint AS port_number,
               floor(extract(epoch FROM registered_at) * 1000)::bigint AS registered_at_ms
        FROM brokers";

    fn describe(&self) -> String {
        self.shown().to_owned()
    }

    fn warnings(&self) -> Vec<String> {
        self.warnings.clone()
    }

    async fn probe(&self) -> Result<DatabaseState, StoreError> {
        let Some(mut session) = self.connect().await? else {
            return Ok(DatabaseState::Empty);
        };
        let found = inspect::<Self>(&mut session).await?;
        session.connection.close().await.map_err(unavailable)?;
        Ok(found)
    }

    async fn reader(&self) -> Result<PgSession, StoreError> {
        let missing = || StoreError::Unavailable("the database does not exist".to_owned());
        self.connect().await?.ok_or_else(missing)
    }

    async fn lock(
        &mut self,
        me: &Owner,
        epoch_seen: u64,
    ) -> Result<(PgSession, DatabaseState), StoreError> {
        let mut session = self.connect_or_create().await?;
        // A fenced store must not terminate the session of the owner that replaced it.
        if let DatabaseState::At(position) = inspect::<Self>(&mut session).await? {
            position.check_not_fenced(epoch_seen)?;
        }
        lock::take(&mut session.connection, me).await?;
        let found = inspect::<Self>(&mut session).await?;
        Ok((session, found))
    }

    async fn has_outdated_rows(lock: &mut PgSession) -> Result<bool, SqlError> {
        Ok(!lock.charset.matches_rows(&mut lock.connection).await?)
    }

    async fn remove_tables(&mut self, lock: &mut PgSession) -> Result<(), StoreError> {
        Ok(Self::run(lock, DROP_OURS).await?)
    }

    async fn writer(&mut self, lock: PgSession) -> Result<PgSession, StoreError> {
        Ok(lock)
    }

    async fn run(session: &mut PgSession, sql: &'static str) -> Result<(), SqlError> {
        sqlx::raw_sql(sql).execute(&mut session.connection).await?;
        Ok(())
    }

    /// The statement is not cached, because PostgreSQL rejects a prepared query after a schema
    /// change.
    async fn rows<T: Send, F: Fn(&PgRow) -> Result<T, SqlError> + Send>(
        session: &mut PgSession,
        sql: &'static str,
        read: F,
    ) -> Result<Vec<T>, SqlError> {
        let mut rows = sqlx::query(sql)
            .persistent(false)
            .fetch(&mut session.connection);
        let mut values = Vec::new();
        while let Some(row) = rows.try_next().await? {
            values.push(read(&row)?);
        }
        Ok(values)
    }

    /// Every inspection starts here, so none mistakes another node's schema for its own.
    async fn tables(session: &mut PgSession) -> Result<Vec<(String, bool)>, SqlError> {
        if let Some(mark) = &session.mark {
            mark.check(&mut session.connection).await?;
        }
        let tables = sqlx::query_as(TABLES_FOUND)
            .bind(TABLES.to_vec())
            .bind(MIGRATIONS_TABLE);
        Ok(tables.fetch_all(&mut session.connection).await?)
    }

    async fn missing(session: &mut PgSession) -> Result<Vec<String>, SqlError> {
        let columns: Vec<&str> = COLUMNS.lines().collect();
        let missing = sqlx::query_scalar(MISSING).bind(columns);
        Ok(missing.fetch_all(&mut session.connection).await?)
    }

    async fn migrate(session: &mut PgSession, migrations: &Migrator) -> Result<(), SqlError> {
        // The future returned by `run` is not `Send` when used in a trait method.
        let done = migrations
            .run_direct(None, &mut session.connection, false)
            .await;
        done.map_err(|error| SqlError::Unavailable(error.to_string()))
    }

    async fn claim(session: &mut PgSession, claim: &Claim) -> Result<(), SqlError> {
        let owner = &claim.owner;
        sqlx::query(CLAIM)
            .bind(owner.cluster_id.as_str())
            .bind(signed(owner.incarnation.number))
            .bind(nonce_text(owner.incarnation.nonce))
            .bind(i64::from(owner.node.0))
            .bind(owner.directory.0)
            .bind(i32::try_from(SCHEMA_VERSION).unwrap_or(i32::MAX))
            .bind(signed(claim.epoch))
            .bind(Checkpoint::before_first().state_hash.to_string())
            .execute(&mut session.connection)
            .await?;
        let record = session.charset.record();
        Self::run(session, record).await
    }

    async fn write_rows(
        session: &mut PgSession,
        rows: &RowChanges,
        first: LogIndex,
    ) -> Result<(), SqlError> {
        Ok(write::write_rows(session, rows, first).await?)
    }

    async fn advance(
        session: &mut PgSession,
        at: &Checkpoint,
        expected: Option<LogIndex>,
        claim: &Claim,
    ) -> Result<bool, SqlError> {
        let statement = write::advance(&session.charset, at, expected, claim);
        Ok(statement.run(&mut session.connection).await?)
    }

    async fn commit_at_once(
        session: &mut PgSession,
        batch: &Batch,
        claim: &Claim,
    ) -> Option<Result<bool, SqlError>> {
        if !write::fit_one_statement(&batch.rows, batch.first) {
            return None;
        }
        let mut statement =
            write::advance(&session.charset, &batch.at, Some(batch.expected()), claim);
        write::add_rows(&mut statement, &batch.rows, batch.first);
        Some(
            statement
                .run(&mut session.connection)
                .await
                .map_err(of_commit),
        )
    }
}

impl SqlRow for PgRow {
    fn value<T: SqlValue>(&self, column: &str) -> Result<T, SqlError> {
        self.try_get::<T, _>(column)?.map_text(charset::unescape)
    }

    fn uuid(&self, column: &str) -> Result<Option<Uuid>, SqlError> {
        Ok(self.try_get(column)?)
    }

    fn numbers(&self, column: &str) -> Result<Vec<i64>, SqlError> {
        Ok(self.try_get(column)?)
    }
}
