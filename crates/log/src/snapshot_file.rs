//! Snapshot storage. Each snapshot is a single file that appears atomically.
//!
//! ```text
//! snapshots/<index>-<term>.snap         complete and durable
//! snapshots/<index>-<term>.snap.tmp     being written from the local metadata image
//! snapshots/<...>.part                  being received; kept across restarts for resuming
//! ```

mod container;
mod encoder;
mod error;
mod incoming;
mod meta;
mod reader;
mod store;
mod writer;

pub use encoder::SnapshotEncoder;
pub use error::SnapshotError;
pub use incoming::IncomingSnapshot;
pub use meta::{SnapshotInfo, SnapshotMeta, SnapshotOffer};
pub use reader::{Chunks, SnapshotReader};
pub(crate) use store::SNAPSHOT_SUFFIX;
pub use store::{NewestSnapshot, SnapshotStore};
pub use writer::SnapshotWriter;
