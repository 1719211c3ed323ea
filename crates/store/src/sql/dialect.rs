//! What differs between SQLite and PostgreSQL: connections, the writer lock, parameters and the text of statements.

use std::fmt;

use async_trait::async_trait;
use dmq_metadata::LogIndex;
use serde::de::DeserializeOwned;
use sqlx::migrate::Migrator;
use sqlx::{Decode, Postgres, Type};
use uuid::Uuid;

use super::SqlError;
use crate::store::Claim;
use crate::{Batch, Checkpoint, Found, Owner, RowChanges, StoreError};

/// One database, and the SQL that it speaks.
#[async_trait]
pub trait Dialect: fmt::Debug + Send + Sync + Sized + 'static {
    /// A connection.
    type Connection: fmt::Debug + Send;
    /// A row of a result.
    type Row<'r>: SqlRow;
    /// What holds the writer lock until the writer's connection is there.
    type Lock: Send;

    /// Whether a server answers, which may stand still: then every wait has a limit.
    const IS_SERVER: bool;
    /// Names and contents of the migrations, oldest first.
    const MIGRATIONS: &'static [(&'static str, &'static str)];
    /// Begins a transaction that writes.
    const BEGIN: &'static str;
    /// Begins a transaction that reads one state.
    const BEGIN_AUDIT: &'static str;
    /// Topics, with `created_at_ms` and with their settings as `configs`: a JSON array of pairs.
    const TOPICS: &'static str;
    /// Brokers, with `registered_at_ms` and the 64-bit number `port_number`.
    const BROKERS: &'static str;

    /// Names the database for logs: kind and place, without the password.
    fn describe(&self) -> String;

    /// What the database holds. Writes nothing.
    async fn look(&self) -> Result<Found, StoreError>;

    /// A connection that only reads.
    async fn reader(&self) -> Result<Self::Connection, StoreError>;

    /// Takes the writer lock for `me`, and looks under it. `epoch_seen` is the highest owner epoch of this store.
    async fn lock(
        &mut self,
        me: &Owner,
        epoch_seen: u64,
    ) -> Result<(Self::Lock, Found), StoreError>;

    /// Removes all our tables, whatever their version, and nothing else.
    async fn remove_tables(&mut self, lock: &mut Self::Lock) -> Result<(), StoreError>;

    /// The connection that writes.
    async fn writer(&mut self, lock: Self::Lock) -> Result<Self::Connection, StoreError>;

    /// Checks that the writer's connection still leads to this database.
    fn check_writer(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Runs one statement without parameters.
    async fn run(connection: &mut Self::Connection, sql: &'static str) -> Result<(), SqlError>;

    /// What `read` makes of each row of a query without parameters.
    async fn rows<T: Send, F: Fn(&Self::Row<'_>) -> Result<T, SqlError> + Send>(
        connection: &mut Self::Connection,
        sql: &'static str,
        read: F,
    ) -> Result<Vec<T>, SqlError>;

    /// Tables that bear one of our names, and whether we made them.
    async fn tables(connection: &mut Self::Connection) -> Result<Vec<(String, bool)>, SqlError>;

    /// Columns, keys and views of the newest schema that are not there, because they were removed by hand.
    async fn missing(connection: &mut Self::Connection) -> Result<Vec<String>, SqlError>;

    /// Runs the migrations that are missing, and notes them in their table.
    async fn migrate(
        connection: &mut Self::Connection,
        migrations: &Migrator,
    ) -> Result<(), SqlError>;

    /// Writes the owner: a new position before the first entry, or a higher epoch at the present one.
    async fn claim(connection: &mut Self::Connection, claim: &Claim) -> Result<(), SqlError>;

    /// Writes rows. Topics older than `first` may be in the database, with settings that are replaced.
    async fn write_rows(
        connection: &mut Self::Connection,
        rows: &RowChanges,
        first: LogIndex,
    ) -> Result<(), SqlError>;

    /// Moves the position from `expected`; `None` stands for any. `false`: it was elsewhere, or is not ours any more.
    async fn advance(
        connection: &mut Self::Connection,
        at: &Checkpoint,
        expected: Option<LogIndex>,
        claim: &Claim,
    ) -> Result<bool, SqlError>;

    /// Writes rows and position with one statement, which commits by itself. `false` as for [`Self::advance`]. `None`: the
    /// batch needs more statements, and nothing was done.
    async fn commit_at_once(
        _connection: &mut Self::Connection,
        _batch: &Batch,
        _claim: &Claim,
    ) -> Option<Result<bool, SqlError>> {
        None
    }

    /// Notes an error of the writer that says something about the state of the database.
    fn notice(&mut self, _error: &SqlError) {}
}

/// A row of a result.
pub trait SqlRow {
    /// A value of a type that both databases have.
    fn value<T: SqlValue>(&self, column: &str) -> Result<T, SqlError>;

    /// A UUID.
    fn uuid(&self, column: &str) -> Result<Option<Uuid>, SqlError>;

    /// A list of numbers.
    fn numbers(&self, column: &str) -> Result<Vec<i64>, SqlError>;
}

/// A type that both databases have.
pub trait SqlValue:
    rusqlite::types::FromSql + Type<Postgres> + for<'r> Decode<'r, Postgres>
{
}

impl<T> SqlValue for T where
    T: rusqlite::types::FromSql + Type<Postgres> + for<'r> Decode<'r, Postgres>
{
}

/// A JSON text of the database.
pub(crate) fn json<T: DeserializeOwned>(column: &str, text: &str) -> Result<T, SqlError> {
    serde_json::from_str(text).map_err(|error| SqlError::invalid(column, text, error))
}
