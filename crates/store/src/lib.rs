//! Projects the applied state into SQLite or PostgreSQL, where users and tools can query it.
//!
//! A store only writes the changes it is given, and its rows are never loaded back into the image.
//! Read the modules in this order:
//!
//! - `store`: the trait and its types
//! - [`changes`]: coalesces change sets into the last write to each row
//! - [`restart`]: a pure function that decides what to do with an existing database
//! - `prepare`: carries out that decision
//! - `sql`: the implementation shared by both databases
//! - `sqlite` and `postgres`: the database-specific parts
//! - `open`: selects a store by URL
//!
//! Invariant: the rows and the position are updated in the same transaction, and only while this
//! writer owns the database.

pub mod changes;
#[cfg(feature = "conformance")]
pub mod conformance;
mod error;
#[cfg(feature = "local-postgres")]
pub mod local_postgres;
#[cfg(feature = "conformance")]
pub mod memory;
mod open;
mod postgres;
mod prepare;
mod redact;
pub mod restart;
mod sql;
mod sqlite;
mod store;

pub use changes::RowChanges;
pub use error::StoreError;
#[cfg(feature = "conformance")]
pub use memory::{MemoryDatabase, MemoryStore};
pub use open::{open_as, try_open};
pub use postgres::{Credentials, PostgresStore};
pub use prepare::{PrepareOutcome, prepare};
pub use redact::redact;
pub use restart::{Decision, LogView, RebuildReason, RejectReason, StopReason, WipeReason, decide};
pub use sqlite::SqliteStore;
pub use store::{
    Audit, Batch, Checkpoint, DatabaseState, Owner, Position, StateStore, StoredConfiguration,
};

/// The schema version that this binary writes, which is the number of the newest migration.
pub const SCHEMA_VERSION: u32 = 6;
