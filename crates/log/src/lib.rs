//! A member's data directory: its identity, the durable Raft log and snapshot files.
//!
//! Suggested reading order:
//!
//! 1. `disk`: the guarantees that the log expects from the file system.
//! 2. `record`, `frame` and `segment`: the on-disk format, with diagrams.
//! 3. `state`: the in-memory state built from records.
//! 4. `plan` and `writer`: laying out a group commit and writing it.
//! 5. `view` and `log`: the API.
//! 6. `scan`, `recovery`, `reader` and `spare`: recovery, reads and segment preallocation.
//! 7. `layout`, `data_dir`, `format`, `directory_swap`, `restore_marker` and `superseded`: the
//!    directory.
//! 8. `snapshot_file`, `commit_hint`, `verify` (offline checks) and `crash_point` (tests only).
//!
//! # Invariants
//!
//! - Everything reported as durable is on disk, and a term and vote are persisted before the
//!   entries of that term. After a crash, the log is a prefix of the requested writes and includes
//!   every acknowledged one.
//! - Corruption is reported with its file and offset, and is never repaired. The only exception is
//!   the last frame, which looks like a torn write until an empty frame follows it; see `recovery`.
//! - A failed write or sync is fatal. Running out of space for a new segment is not.
//! - Data and directory entries that an earlier process may have left unsynced are made durable
//!   before they are relied on.

mod bootstrap_digest;
mod codec;
mod commit_hint;
pub mod crash_point;
mod data_dir;
mod directory_swap;
mod disk;
mod error;
mod format;
mod format_version;
mod frame;
mod frames;
mod identity;
mod kafka_records;
mod layout;
mod log;
mod plan;
mod reader;
mod record;
mod recovery;
mod restore_marker;
mod scan;
mod segment;
mod segment_writer;
mod snapshot_file;
mod spare;
mod state;
mod superseded;
mod verify;
mod view;
mod writer;

pub use dmq_ids::Incarnation;

pub use commit_hint::CommitHint;
pub use data_dir::{DataDir, random_directory_id};
pub use directory_swap::{DirectorySwap, Origin};
pub use disk::{Access, DirEntry, Disk, DiskFile, FileDisk, sim};
pub use error::{Corruption, DataDirError, IoFailure, LogError, OpenError, ReadError};
pub use format::{FormatOptions, FormatOutcome, SEGMENT_BYTES_DEFAULT, SEGMENT_BYTES_RANGE};
pub use format_version::{DATA_DIR_VERSION, SNAPSHOT_VERSION};
pub use identity::Identity;
pub use log::{Log, LogOptions};
pub use reader::LogReader;
pub use record::Record;
pub use recovery::{RecoveredLog, RecoveryReport, TornTail};
pub use snapshot_file::{
    Chunks, IncomingSnapshot, NewestSnapshot, SnapshotEncoder, SnapshotError, SnapshotInfo,
    SnapshotMeta, SnapshotOffer, SnapshotReader, SnapshotStore, SnapshotWriter,
};
pub use spare::{SpareError, SpareMaker};
pub use superseded::superseded;
pub use verify::{VerifyError, VerifyReport, Visit, snapshot_files, verify};
