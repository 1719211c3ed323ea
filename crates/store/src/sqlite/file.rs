//! Manages the database file, its lock and its connections.

use std::fs::{File, TryLockError};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rusqlite::{Connection, OpenFlags};
use rustix::fs::Dev;

use super::check::check;
use crate::sql::{SqlError, inspect};
use crate::{DatabaseState, StoreError};

/// How long a statement waits for an external writer, or for a reader that blocks a checkpoint.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
/// The writer syncs only until it has run the migrations. SQLite's default checkpoint interval of
/// 1000 pages keeps pauses short. The WAL is truncated to 64 MiB after a large transaction. Undo
/// data is kept in memory, because a container may have no temporary directory.
const WRITER_SETTINGS: &str = "
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = NORMAL;
    PRAGMA temp_store = MEMORY;
    PRAGMA journal_size_limit = 67108864";
/// Large enough to keep every statement prepared.
const STATEMENT_CACHE_CAPACITY: usize = 64;

/// Offset of `PRAGMA application_id` in the file header.
const APPLICATION_ID_OFFSET: usize = 68;

#[derive(Debug)]
pub struct DatabaseFile {
    path: PathBuf,
    /// Acquired by the first claim and released when the handle is dropped.
    lock: Option<File>,
    /// Device and inode of the file that this store has verified or created.
    trusted: Option<(Dev, u64)>,
    /// Whether the integrity check or a write has detected corruption.
    pub(super) damaged: bool,
}

impl DatabaseFile {
    pub(super) const fn new(path: PathBuf) -> Self {
        Self {
            path,
            lock: None,
            trusted: None,
            damaged: false,
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Inspects the file through a read-only connection.
    pub(super) async fn inspect(&self) -> Result<DatabaseState, SqlError> {
        if !self.path.exists() {
            return Ok(DatabaseState::Empty);
        }
        inspect::<Self>(&mut self.connect_read_only()?).await
    }

    /// Tries to read the position from a corrupt file, since it is needed to detect lost log
    /// entries. The subsequent claim detects the corruption.
    ///
    /// After a crash, the header may list more pages than the file contains. SQLite only reads such
    /// a file with `writable_schema` enabled.
    pub(super) async fn salvage(&self) -> DatabaseState {
        let read = async {
            let mut connection = self.connect_read_only()?;
            connection.execute_batch("PRAGMA writable_schema = ON")?;
            inspect::<Self>(&mut connection).await
        };
        match read.await {
            Ok(found @ DatabaseState::At(_)) if self.needs_check() => found,
            _ => DatabaseState::UNREADABLE,
        }
    }

    /// Verifies the file unless this store already trusts it. A corrupt file is reported as
    /// unreadable from then on.
    pub(super) async fn check_once(&mut self, found: &DatabaseState) -> Result<(), StoreError> {
        if !self.needs_check() {
            return Ok(());
        }
        let (began, path) = (Instant::now(), self.path.display());
        if let Err(finding) = check(&mut self.connect_read_only()?, found).await {
            self.damaged = true;
            tracing::warn!(%path, finding, "database integrity check failed");
            let text = format!("{path} is damaged and will be rebuilt: {finding}");
            return Err(StoreError::Unavailable(text));
        }
        tracing::info!(%path, took = ?began.elapsed(), "database integrity check passed");
        self.trusted = self.identity();
        Ok(())
    }

    fn needs_check(&self) -> bool {
        !self.damaged && self.path.exists() && self.was_replaced()
    }

    /// Whether the header has our application id. Works even if SQLite cannot open the file.
    pub(super) fn has_our_header(&self) -> bool {
        let mut header = [0; 100];
        let read = File::open(&self.path).and_then(|mut file| file.read_exact(&mut header));
        let id = APPLICATION_ID_OFFSET..APPLICATION_ID_OFFSET + 4;
        read.is_ok() && header.starts_with(b"SQLite format 3\0") && header[id] == *b"DMQM"
    }

    /// Takes the writer lock. It uses a separate lock file, because readers lock the database file
    /// itself.
    pub(super) fn take_lock(&mut self) -> Result<(), StoreError> {
        if self.lock.is_some() && self.companion("lock").exists() {
            return Ok(());
        }
        let path = self.companion("lock");
        let unavailable =
            |error: std::io::Error| StoreError::Unavailable(format!("{}: {error}", path.display()));
        let file = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path);
        let file = file.map_err(unavailable)?;
        file.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => {
                let text = format!("another process is writing to {}", self.path.display());
                StoreError::Unavailable(text)
            }
            TryLockError::Error(error) => unavailable(error),
        })?;
        self.lock = Some(file);
        Ok(())
    }

    pub(super) fn connect_writer(&mut self) -> Result<Connection, SqlError> {
        let create = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE;
        let connection = self.connect(create)?;
        connection.execute_batch(WRITER_SETTINGS)?;
        connection.set_prepared_statement_cache_capacity(STATEMENT_CACHE_CAPACITY);
        self.trusted = self.identity();
        self.damaged = false;
        Ok(connection)
    }

    pub(super) fn connect_read_only(&self) -> Result<Connection, SqlError> {
        self.connect(OpenFlags::SQLITE_OPEN_READ_ONLY)
    }

    /// Whether the path no longer refers to the trusted file, in which case writes would be lost.
    pub(super) fn was_replaced(&self) -> bool {
        self.trusted != self.identity()
    }

    /// Deletes the database files, even if readers have them open. Keeps the lock.
    pub(super) fn remove(&mut self) -> Result<(), StoreError> {
        let files = [
            self.path.clone(),
            self.companion("wal"),
            self.companion("shm"),
        ];
        for file in files.iter().filter(|file| file.exists()) {
            std::fs::remove_file(file)
                .map_err(|error| StoreError::Unavailable(format!("{}: {error}", file.display())))?;
        }
        Ok(())
    }

    /// Opens a connection without SQLite's mutex, since only one thread uses it at a time.
    fn connect(&self, flags: OpenFlags) -> Result<Connection, SqlError> {
        let flags = flags | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let connection = Connection::open_with_flags(&self.path, flags)?;
        connection.busy_timeout(BUSY_TIMEOUT)?;
        Ok(connection)
    }

    fn identity(&self) -> Option<(Dev, u64)> {
        let file = rustix::fs::stat(&self.path).ok()?;
        Some((file.st_dev, file.st_ino))
    }

    /// Returns the path of SQLite's `<path>-wal` or `<path>-shm` file, or of `<path>.lock`.
    fn companion(&self, kind: &str) -> PathBuf {
        let separator = if kind == "lock" { "." } else { "-" };
        let mut name = self.path.clone().into_os_string();
        name.push(separator);
        name.push(kind);
        name.into()
    }
}
