//! Error types. Each variant tells the caller how to react.

use std::io;
use std::path::{Path, PathBuf};

use dmq_raft::{EntryId, LogIndex};

use crate::codec::hex;
use crate::identity::Identity;

/// An error from writing to the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogError {
    /// The disk has no space for a new segment. Nothing was written, the log is still readable, and
    /// the call can be retried later.
    #[error("no space to allocate a {wanted_bytes}-byte log segment in {}", dir.display())]
    NoSpace { dir: PathBuf, wanted_bytes: u64 },
    /// A write or sync failed, so the state on disk is unknown. The process must exit. Nothing is
    /// retried, and every later call returns the same error.
    #[error("the log is unusable: {0}")]
    Fatal(IoFailure),
    /// The caller violated the contract of [`crate::Log::append`]. Nothing was written.
    #[error("invalid log write: {0}")]
    Contract(String),
    /// An entry does not fit in a segment. Nothing was written.
    #[error("entry {index} is too large for a log segment: {size_bytes} bytes, limit {max_bytes}")]
    TooLarge {
        index: LogIndex,
        /// Size of the entry's record, including the header.
        size_bytes: usize,
        /// Size of the largest record that fits in a segment.
        max_bytes: usize,
    },
    #[error("the log is closed")]
    Closed,
}

/// An error from opening the log. Only [`OpenError::Io`] may go away on retry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// Acknowledged data is corrupt or missing. Wipe the member and let it rejoin.
    #[error(transparent)]
    Corrupt(#[from] Corruption),
    /// An I/O error occurred while reading the log or repairing its unacknowledged tail.
    #[error(transparent)]
    Io(#[from] IoFailure),
}

/// Corruption found in a file. It is reported, never repaired.
///
/// The operator detects a damaged volume by the `corrupt: ` prefix of this message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("corrupt: {} at offset {offset}: {reason}", file.display())]
pub struct Corruption {
    pub file: PathBuf,
    /// Byte offset within the file.
    pub offset: u64,
    pub reason: String,
}

/// A failed file operation. Unlike [`io::Error`] it is `Clone`, because a failed log returns the
/// same error from every later call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot {operation} {}: {message}", path.display())]
pub struct IoFailure {
    /// The operation that failed, such as `write` or `sync`.
    pub operation: &'static str,
    pub path: PathBuf,
    pub kind: io::ErrorKind,
    /// The operating system's error message.
    pub message: String,
}

impl IoFailure {
    pub(crate) fn new(operation: &'static str, path: &Path, error: &io::Error) -> Self {
        Self {
            operation,
            path: path.into(),
            kind: error.kind(),
            message: error.to_string(),
        }
    }

    /// Wraps an error injected at a crash point, which stands in for a failure of the next
    /// operation.
    pub fn of_point(point: &'static str, error: &io::Error) -> Self {
        Self::new("pass crash point", Path::new(point), error)
    }

    /// Returns a closure for `map_err` that adds the operation and path to an I/O error.
    pub(crate) fn on(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::new(operation, path, &error)
    }
}

/// An error from reading entries.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The range starts before the first entry. The caller should send a snapshot instead.
    #[error("the requested entries were compacted: the log starts after {start}")]
    Compacted { start: EntryId },
    /// The range starts after the last durable entry.
    #[error("the requested entries are beyond the end of the log at {last}")]
    Beyond { last: EntryId },
    /// The data on disk no longer matches what was written.
    #[error(transparent)]
    Corrupt(#[from] Corruption),
    #[error(transparent)]
    Io(#[from] IoFailure),
}

/// An error from formatting, opening or pinning a data directory.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DataDirError {
    /// `format` has not been run, or did not complete.
    #[error("{} is not formatted: run `dmq-metadata format` first", path.display())]
    NotFormatted { path: PathBuf },
    /// A forced recovery or a restore was started but did not complete.
    #[error("{} is incomplete: run `dmq-metadata {command}` again to finish{}",
        path.display(), give_up.as_ref().map_or_default(|staging| {
            format!(" (or remove {} to abort)", staging.display())
        }))]
    Unfinished {
        path: PathBuf,
        /// `recover` or `restore`.
        command: &'static str,
        /// The staging directory, if it can be removed to abort without losing data.
        give_up: Option<PathBuf>,
    },
    /// Other files occupy the path that the recovered directory must be moved to.
    #[error("cannot move the recovered directory to {}, which already contains `{found}`: move the \
         existing directory aside and run `dmq-metadata recover` again", path.display())]
    InTheWay {
        path: PathBuf,
        /// One of the directory's entries.
        found: String,
    },
    #[error("{} is locked by another process", path.display())]
    Locked { path: PathBuf },
    #[error("{} is already formatted ({identity}); an existing data directory is never overwritten",
        path.display())]
    AlreadyFormatted {
        path: PathBuf,
        identity: Box<Identity>,
    },
    /// The directory to format contains unrelated files.
    #[error("cannot format {}: the directory is not empty (it contains `{found}`)",
        path.display())]
    NotEmpty {
        path: PathBuf,
        /// One of the directory's entries.
        found: String,
    },
    /// The directory belongs to a different node or cluster.
    #[error("{} belongs to {key} {found}, but the configured value is {expected}", path.display())]
    Foreign {
        path: PathBuf,
        /// The setting that differs.
        key: &'static str,
        /// The configured value.
        expected: String,
        /// The value stored in the directory.
        found: String,
    },
    /// An argument to `format` is invalid.
    #[error("{key} `{value}` is invalid: must be {rule}")]
    Invalid {
        key: &'static str,
        value: String,
        rule: &'static str,
    },
    /// This binary does not support the directory's format version.
    #[error("{} has format version {found}, but this binary only supports up to {}", path.display(),
        crate::format_version::DATA_DIR_VERSION)]
    Version { path: PathBuf, found: u32 },
    /// A file failed its checksum. The operator matches on ` is damaged` in this message.
    #[error("{} is damaged (checksum mismatch): wipe the member and let it rejoin",
        path.display())]
    Damaged { path: PathBuf },
    /// The node is already pinned to a different `quorum:initialize` body.
    #[error(
        "this node has already accepted a different initialize request (digest {})",
        hex(pinned)
    )]
    Pinned {
        pinned: [u8; 32],
        /// The digest that was rejected.
        digest: [u8; 32],
    },
    /// Permission was denied, or the file system is read-only.
    #[error("{} is not writable: {}", path.display(), failure.message)]
    Unwritable { path: PathBuf, failure: IoFailure },
    #[error(transparent)]
    Io(#[from] IoFailure),
}

impl DataDirError {
    /// Classifies an I/O error as [`Self::Unwritable`] or [`Self::Io`].
    pub(crate) fn io(operation: &'static str, path: &Path, error: &io::Error) -> Self {
        let failure = IoFailure::new(operation, path, error);
        match error.kind() {
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
                Self::Unwritable {
                    path: path.into(),
                    failure,
                }
            }
            _ => Self::Io(failure),
        }
    }
}
