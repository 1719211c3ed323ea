//! Abstracts the differences between SQLite and PostgreSQL: connections, the writer lock, parameter
//! binding and SQL text.

use std::fmt;

use async_trait::async_trait;
use dmq_metadata::LogIndex;
use serde::de::DeserializeOwned;
use sqlx::migrate::Migrator;
use sqlx::{Decode, Postgres, Type};
use uuid::Uuid;

use super::SqlError;
use crate::store::Claim;
use crate::{Batch, Checkpoint, DatabaseState, Owner, RowChanges, StoreError};

/// A database and its SQL dialect.
#[async_trait]
pub trait Dialect: fmt::Debug + Send + Sync + Sized + 'static {
    type Connection: fmt::Debug + Send;
    type Row<'r>: SqlRow;
    /// Holds the writer lock until the writer's connection is established.
    type Lock: Send;

    /// Whether the database is a separate server. A server can stall, so every call gets a timeout.
    const IS_SERVER: bool;
    /// The name and SQL of each migration, oldest first.
    const MIGRATIONS: &'static [(&'static str, &'static str)];
    /// Starts a write transaction.
    const BEGIN: &'static str;
    /// Starts a read transaction on a consistent snapshot.
    const BEGIN_AUDIT: &'static str;
    /// Selects all topics, including `created_at_ms` and `configs` (a JSON array of name-value
    /// pairs).
    const TOPICS: &'static str;
    /// Selects all brokers, including `registered_at_ms` and the 64-bit `port_number`.
    const BROKERS: &'static str;

    /// Returns the type and location of the database for logging, with the password redacted.
    fn describe(&self) -> String;

    /// See [`StateStore::warnings`](crate::StateStore::warnings).
    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Reports what the database contains, without modifying it.
    async fn probe(&self) -> Result<DatabaseState, StoreError>;

    /// Opens a connection for reading.
    async fn reader(&self) -> Result<Self::Connection, StoreError>;

    /// Takes the writer lock for `me` and inspects the database while holding it. `epoch_seen` is
    /// the highest owner epoch that this store has claimed.
    async fn lock(
        &mut self,
        me: &Owner,
        epoch_seen: u64,
    ) -> Result<(Self::Lock, DatabaseState), StoreError>;

    /// Whether the rows are stored in another form than this binary writes, so that an update or a
    /// delete could miss them.
    async fn has_outdated_rows(_lock: &mut Self::Lock) -> Result<bool, SqlError> {
        Ok(false)
    }

    /// Drops the store's tables, whatever their schema version, and nothing else.
    async fn remove_tables(&mut self, lock: &mut Self::Lock) -> Result<(), StoreError>;

    /// Returns the writer's connection.
    async fn writer(&mut self, lock: Self::Lock) -> Result<Self::Connection, StoreError>;

    /// Checks that the writer's connection still refers to this database.
    fn check_writer(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Executes a statement that has no parameters.
    async fn run(connection: &mut Self::Connection, sql: &'static str) -> Result<(), SqlError>;

    /// Runs a query that has no parameters, and maps each row with `read`.
    async fn rows<T: Send, F: Fn(&Self::Row<'_>) -> Result<T, SqlError> + Send>(
        connection: &mut Self::Connection,
        sql: &'static str,
        read: F,
    ) -> Result<Vec<T>, SqlError>;

    /// Lists the tables that use one of our names, and whether we created each of them.
    async fn tables(connection: &mut Self::Connection) -> Result<Vec<(String, bool)>, SqlError>;

    /// Lists the columns, keys and views of the latest schema that have been dropped manually.
    async fn missing(connection: &mut Self::Connection) -> Result<Vec<String>, SqlError>;

    /// Runs pending migrations and records them in the migrations table.
    async fn migrate(
        connection: &mut Self::Connection,
        migrations: &Migrator,
    ) -> Result<(), SqlError>;

    /// Records the claim, by inserting a position at index 0 or raising the epoch of the existing
    /// one.
    async fn claim(connection: &mut Self::Connection, claim: &Claim) -> Result<(), SqlError>;

    /// Writes row changes. Topics created before `first` may already exist, in which case their
    /// configs are replaced.
    async fn write_rows(
        connection: &mut Self::Connection,
        rows: &RowChanges,
        first: LogIndex,
    ) -> Result<(), SqlError>;

    /// Advances the position if it is at `expected`, or regardless of its index if that is `None`.
    /// Returns `false` if the position or owner does not match.
    async fn advance(
        connection: &mut Self::Connection,
        at: &Checkpoint,
        expected: Option<LogIndex>,
        claim: &Claim,
    ) -> Result<bool, SqlError>;

    /// Writes the rows and the position in a single autocommit statement, with the same result as
    /// [`Self::advance`]. Returns `None`, having done nothing, if the batch needs several
    /// statements.
    async fn commit_at_once(
        _connection: &mut Self::Connection,
        _batch: &Batch,
        _claim: &Claim,
    ) -> Option<Result<bool, SqlError>> {
        None
    }

    /// Called with the writer's errors, so that the dialect can track the state of the database.
    fn on_error(&mut self, _error: &SqlError) {}
}

/// A row of a query result.
pub trait SqlRow {
    /// Reads a column of a type that both databases support.
    fn value<T: SqlValue>(&self, column: &str) -> Result<T, SqlError>;

    fn uuid(&self, column: &str) -> Result<Option<Uuid>, SqlError>;

    /// Reads a column that holds a list of integers.
    fn numbers(&self, column: &str) -> Result<Vec<i64>, SqlError>;
}

/// A type that can be decoded from both databases.
pub trait SqlValue:
    rusqlite::types::FromSql + Type<Postgres> + for<'r> Decode<'r, Postgres>
{
    /// Converts the value if it is text.
    fn map_text(self, _convert: fn(String) -> Result<String, SqlError>) -> Result<Self, SqlError> {
        Ok(self)
    }
}

impl SqlValue for bool {}
impl SqlValue for i32 {}
impl SqlValue for i64 {}
impl SqlValue for Vec<u8> {}

impl SqlValue for String {
    fn map_text(self, convert: fn(String) -> Result<String, SqlError>) -> Result<Self, SqlError> {
        convert(self)
    }
}

impl<T: SqlValue> SqlValue for Option<T> {
    fn map_text(self, convert: fn(String) -> Result<String, SqlError>) -> Result<Self, SqlError> {
        self.map(|value| value.map_text(convert)).transpose()
    }
}

/// Parses the text of a JSON column.
pub(crate) fn json<T: DeserializeOwned>(column: &str, text: &str) -> Result<T, SqlError> {
    serde_json::from_str(text).map_err(|error| SqlError::invalid(column, text, error))
}
