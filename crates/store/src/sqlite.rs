//! The embedded store: a SQLite file in the node's directory, with a single writer.

mod check;
mod file;
mod insert;
mod write;

use std::path::PathBuf;
use std::time::Instant;

use async_trait::async_trait;
use dmq_metadata::LogIndex;
use rusqlite::{Connection, Error, ErrorCode, params};
use sqlx::migrate::Migrator;
use uuid::Uuid;

use self::file::DatabaseFile;
use crate::sql::{Dialect, MIGRATIONS_TABLE, SqlError, SqlRow, SqlStore, SqlValue, json};
use crate::store::Claim;
use crate::{Checkpoint, DatabaseState, Owner, RowChanges, StoreError};

/// The `PRAGMA application_id` that marks a file as ours ("DMQM" in ASCII).
const APPLICATION_ID: i64 = 0x444d_514d;

/// The columns and views that the migrations create.
const COLUMNS: &str = include_str!("../migrations/sqlite/columns.txt");
/// Lists the expected columns and views that are missing from the schema.
const MISSING: &str = "
    SELECT value FROM json_each(?1)
    EXCEPT
    SELECT t.name || '.' || c.name FROM sqlite_schema t, pragma_table_xinfo(t.name) c WHERE t.type = 'table'
    EXCEPT
    SELECT name FROM sqlite_schema WHERE type = 'view'";

/// Creates the migrations table, with the same layout in every release.
const CREATE_MIGRATIONS: &str = "
    CREATE TABLE IF NOT EXISTS dmq_migrations (
        version BIGINT PRIMARY KEY,
        description TEXT NOT NULL,
        installed_on TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP,
        success BOOLEAN NOT NULL,
        checksum BLOB NOT NULL,
        execution_time BIGINT NOT NULL
    )";
const RECORD_MIGRATION: &str = "
    INSERT INTO dmq_migrations (version, description, success, checksum, execution_time)
    VALUES (?1, ?2, TRUE, ?3, ?4)";

/// Flushes the schema and application id, then disables syncing. The id must be durable, because a
/// file without it is never deleted. Further syncs would only delay those of the Raft log.
const DISABLE_SYNC: &str = "PRAGMA wal_checkpoint(PASSIVE); PRAGMA synchronous = OFF";

/// A store backed by a SQLite file.
///
/// It uses WAL mode, `synchronous = OFF` and `BEGIN IMMEDIATE`. A process crash loses nothing, but
/// a power loss or OS crash can lose recent transactions or corrupt the file. The first claim
/// therefore verifies the whole file, and a corrupt file is rebuilt.
///
/// The writer holds a lock on `<file>.lock` to exclude other writers. Readers are not blocked.
///
/// The store's futures run SQLite inline and block the polling thread, because handing off to
/// another thread would cost more than a small transaction. Poll them on a dedicated thread.
pub type SqliteStore = SqlStore<DatabaseFile>;

impl SqliteStore {
    /// Creates a store for the file at `path` without opening it. The file does not have to exist.
    pub const fn new(path: PathBuf) -> Self {
        Self::over(DatabaseFile::new(path))
    }
}

#[async_trait]
impl Dialect for DatabaseFile {
    type Connection = Connection;
    type Row<'r> = rusqlite::Row<'r>;
    /// `DatabaseFile` holds the lock itself.
    type Lock = ();

    const IS_SERVER: bool = false;
    const MIGRATIONS: &'static [(&'static str, &'static str)] = &[
        (
            "projection",
            include_str!("../migrations/sqlite/0001_projection.sql"),
        ),
        (
            "controller",
            include_str!("../migrations/sqlite/0002_controller.sql"),
        ),
        (
            "eligible replicas",
            include_str!("../migrations/sqlite/0003_eligible_replicas.sql"),
        ),
        (
            "events",
            include_str!("../migrations/sqlite/0004_events.sql"),
        ),
        (
            "ISR departures",
            include_str!("../migrations/sqlite/0005_isr_departures.sql"),
        ),
        (
            "delayed deletion",
            include_str!("../migrations/sqlite/0006_delayed_deletion.sql"),
        ),
    ];
    const BEGIN: &'static str = "BEGIN IMMEDIATE";
    const BEGIN_AUDIT: &'static str = "BEGIN";
    const TOPICS: &'static str = "
        SELECT *, (SELECT json_group_array(json_array(c.name, c.value))
                   FROM topic_configs c WHERE c.topic_id = t.topic_id) AS configs
        FROM topics t";
    const BROKERS: &'static str = "SELECT *, port AS port_number FROM brokers";

    fn describe(&self) -> String {
        format!("sqlite:{}", self.path().display())
    }

    async fn probe(&self) -> Result<DatabaseState, StoreError> {
        match self.inspect().await {
            Ok(DatabaseState::Empty | DatabaseState::At(_)) if self.damaged => {
                Ok(DatabaseState::UNREADABLE)
            }
            // A corrupt file can be rebuilt if it is ours. Any other file is left untouched.
            Err(SqlError::Corrupt(_)) if self.has_our_header() => Ok(self.salvage().await),
            Err(SqlError::Corrupt(error)) => Ok(DatabaseState::Foreign(format!(
                "{}: {error}. If this is the node's own database, remove the file and restart \
                 the node",
                self.describe()
            ))),
            found => Ok(found?),
        }
    }

    async fn reader(&self) -> Result<Connection, StoreError> {
        Ok(self.connect_read_only()?)
    }

    async fn lock(&mut self, _: &Owner, _: u64) -> Result<((), DatabaseState), StoreError> {
        self.take_lock()?;
        let found = self.probe().await?;
        if matches!(found, DatabaseState::Empty | DatabaseState::At(_)) {
            self.check_once(&found).await?;
        }
        Ok(((), found))
    }

    async fn remove_tables(&mut self, (): &mut ()) -> Result<(), StoreError> {
        self.remove()
    }

    async fn writer(&mut self, (): ()) -> Result<Connection, StoreError> {
        Ok(self.connect_writer()?)
    }

    fn check_writer(&self) -> Result<(), StoreError> {
        if self.was_replaced() {
            let text = format!("{} was removed or replaced", self.describe());
            return Err(StoreError::Unavailable(text));
        }
        Ok(())
    }

    async fn run(connection: &mut Connection, sql: &'static str) -> Result<(), SqlError> {
        connection.prepare_cached(sql)?.execute([])?;
        Ok(())
    }

    async fn rows<T: Send, F: Fn(&rusqlite::Row<'_>) -> Result<T, SqlError> + Send>(
        connection: &mut Connection,
        sql: &'static str,
        read: F,
    ) -> Result<Vec<T>, SqlError> {
        connection.prepare(sql)?.query_and_then([], read)?.collect()
    }

    /// The application id covers the whole file, so without our id no table is ours. The exception
    /// is the migrations table, which early releases created before setting the id.
    async fn tables(connection: &mut Connection) -> Result<Vec<(String, bool)>, SqlError> {
        let tables = "
            SELECT name, name = ?1 OR (SELECT application_id = ?2 FROM pragma_application_id)
            FROM sqlite_schema WHERE type = 'table' ORDER BY name";
        let ours = params![MIGRATIONS_TABLE, APPLICATION_ID];
        let mut tables = connection.prepare(tables)?;
        let tables = tables.query_and_then(ours, |row| Ok((row.get(0)?, row.get(1)?)))?;
        tables.collect()
    }

    async fn missing(connection: &mut Connection) -> Result<Vec<String>, SqlError> {
        let columns = COLUMNS.lines().collect::<serde_json::Value>();
        let mut missing = connection.prepare(MISSING)?;
        let missing = missing.query_and_then([columns.to_string()], |row| Ok(row.get(0)?))?;
        missing.collect()
    }

    async fn migrate(connection: &mut Connection, migrations: &Migrator) -> Result<(), SqlError> {
        let transaction = connection.transaction()?;
        transaction.execute(CREATE_MIGRATIONS, [])?;
        let newest = "SELECT coalesce(max(version), 0) FROM dmq_migrations";
        let newest: i64 = transaction.query_row(newest, [], |row| row.get(0))?;
        for migration in migrations.iter().filter(|next| next.version > newest) {
            let began = Instant::now();
            transaction.execute_batch(migration.sql.as_str())?;
            let took = i64::try_from(began.elapsed().as_nanos()).unwrap_or(i64::MAX);
            let (description, checksum) = (&*migration.description, &*migration.checksum);
            let note = params![migration.version, description, checksum, took];
            transaction.execute(RECORD_MIGRATION, note)?;
        }
        transaction.commit()?;
        Ok(connection.execute_batch(DISABLE_SYNC)?)
    }

    async fn claim(connection: &mut Connection, claim: &Claim) -> Result<(), SqlError> {
        Ok(write::claim(connection, claim)?)
    }

    async fn write_rows(
        connection: &mut Connection,
        rows: &RowChanges,
        first: LogIndex,
    ) -> Result<(), SqlError> {
        write::delete_rows(connection, rows, first)?;
        Ok(write::put_rows(connection, rows)?)
    }

    async fn advance(
        connection: &mut Connection,
        at: &Checkpoint,
        expected: Option<LogIndex>,
        claim: &Claim,
    ) -> Result<bool, SqlError> {
        Ok(write::advance(connection, at, expected, claim)?)
    }

    fn on_error(&mut self, error: &SqlError) {
        self.damaged |= matches!(error, SqlError::Corrupt(_));
    }
}

impl SqlRow for rusqlite::Row<'_> {
    fn value<T: SqlValue>(&self, column: &str) -> Result<T, SqlError> {
        Ok(self.get(column)?)
    }

    fn uuid(&self, column: &str) -> Result<Option<Uuid>, SqlError> {
        let text: Option<String> = self.get(column)?;
        let parsed = text.map(|text| {
            let id = text.parse();
            id.map_err(|_| SqlError::invalid(column, &text, "not a UUID"))
        });
        parsed.transpose()
    }

    fn numbers(&self, column: &str) -> Result<Vec<i64>, SqlError> {
        let text: String = self.get(column)?;
        json(column, &text)
    }
}

impl From<Error> for SqlError {
    /// Treats a value of an unexpected type as invalid metadata. Omits the SQL text from errors
    /// about statements that do not match the schema.
    fn from(error: Error) -> Self {
        let text = match &error {
            Error::SqlInputError { msg, .. } => msg.clone(),
            error => error.to_string(),
        };
        if matches!(
            error,
            Error::InvalidColumnType(..)
                | Error::FromSqlConversionFailure(..)
                | Error::IntegralValueOutOfRange(..)
        ) {
            return Self::Invalid(text);
        }
        match error.sqlite_error_code() {
            Some(ErrorCode::ConstraintViolation | ErrorCode::TypeMismatch | ErrorCode::TooBig) => {
                Self::Rejected(text)
            }
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => Self::Corrupt(text),
            _ => Self::Unavailable(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn writer_disables_sync_after_migrating() {
        let directory = tempfile::tempdir().unwrap();
        let mut file = DatabaseFile::new(directory.path().join("metadata.db"));
        let mut writer = file.connect_writer().unwrap();
        let syncs = |writer: &Connection| -> bool {
            let setting = writer.query_row("PRAGMA synchronous", [], |row| row.get(0));
            setting.unwrap()
        };
        assert!(syncs(&writer));
        let none = Migrator::with_migrations(Vec::new());
        DatabaseFile::migrate(&mut writer, &none).await.unwrap();
        assert!(!syncs(&writer));
    }
}
