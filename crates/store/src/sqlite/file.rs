//! The file, its lock, and connections to it.

use std::fs::{File, TryLockError};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rusqlite::{Connection, OpenFlags};
use rustix::fs::Dev;

use super::check::check;
use crate::sql::{SqlError, inspect};
use crate::{Found, StoreError};

/// How long a statement waits for a person who writes, or for a reader that delays a checkpoint.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
/// The writer syncs only until its migrations are done. SQLite's default of a checkpoint after 1000 pages keeps each pause short.
/// After a large transaction the WAL shrinks to 64 MiB. Undo data stays in memory, since a container may have no temporary folder.
const WRITER_SETTINGS: &str = "
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = NORMAL;
    PRAGMA temp_store = MEMORY;
    PRAGMA journal_size_limit = 67108864";
/// More than there are statements, so that all stay prepared.
const STATEMENTS_KEPT: usize = 64;

/// Where `PRAGMA application_id` is in the header of a file.
const APPLICATION_ID_OFFSET: usize = 68;

/// One database file.
#[derive(Debug)]
pub struct DatabaseFile {
    path: PathBuf,
    /// Held from the first claim on. The lock ends with the handle.
    lock: Option<File>,
    /// Device and inode of the file that this store trusts: the store checked or made it.
    trusted: Option<(Dev, u64)>,
    /// Whether the check or a write found the content broken.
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

    /// What the file holds, seen through a connection that cannot write.
    pub(super) async fn inspect(&self) -> Result<Found, SqlError> {
        if !self.path.exists() {
            return Ok(Found::Empty);
        }
        inspect::<Self>(&mut self.connect_read_only()?).await
    }

    /// Reads the position of a damaged file, because the position guards against a lost log. The claim then finds the damage.
    ///
    /// After a crash the header may count more pages than the file has. SQLite reads such a file only with `writable_schema`.
    pub(super) async fn salvage(&self) -> Found {
        let read = async {
            let mut connection = self.connect_read_only()?;
            connection.execute_batch("PRAGMA writable_schema = ON")?;
            inspect::<Self>(&mut connection).await
        };
        match read.await {
            Ok(found @ Found::At(_)) if self.needs_check() => found,
            _ => Found::UNREADABLE,
        }
    }

    /// Checks a file that is new to this store. A damaged file counts as unreadable from then on.
    pub(super) async fn check_once(&mut self, found: &Found) -> Result<(), StoreError> {
        if !self.needs_check() {
            return Ok(());
        }
        let (began, path) = (Instant::now(), self.path.display());
        if let Err(finding) = check(&mut self.connect_read_only()?, found).await {
            self.damaged = true;
            tracing::warn!(%path, finding, "the database failed its check");
            let text = format!("{path} is damaged, and will be rebuilt: {finding}");
            return Err(StoreError::Unavailable(text));
        }
        tracing::info!(%path, took = ?began.elapsed(), "the database passed its check");
        self.trusted = self.identity();
        Ok(())
    }

    fn needs_check(&self) -> bool {
        !self.damaged && self.path.exists() && self.was_replaced()
    }

    /// Whether the header bears our mark, even if SQLite cannot read the rest.
    pub(super) fn has_our_header(&self) -> bool {
        let mut header = [0; 100];
        let read = File::open(&self.path).and_then(|mut file| file.read_exact(&mut header));
        let id = APPLICATION_ID_OFFSET..APPLICATION_ID_OFFSET + 4;
        read.is_ok() && header.starts_with(b"SQLite format 3\0") && header[id] == *b"DMQM"
    }

    /// Takes the writer lock: a lock on a file beside the database, since readers lock the database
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
                let text = format!("another process writes {}", self.path.display());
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
        connection.set_prepared_statement_cache_capacity(STATEMENTS_KEPT);
        self.trusted = self.identity();
        self.damaged = false;
        Ok(connection)
    }

    pub(super) fn connect_read_only(&self) -> Result<Connection, SqlError> {
        self.connect(OpenFlags::SQLITE_OPEN_READ_ONLY)
    }

    /// Whether the path no longer names the file that this store trusts. Then its writes are lost.
    pub(super) fn was_replaced(&self) -> bool {
        self.trusted != self.identity()
    }

    /// Removes the database, even while it is read. The lock stays.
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

    /// One thread at a time uses a connection, so that it needs no lock of its own.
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

    /// `<path>-wal` and `<path>-shm` as SQLite names them, and `<path>.lock`.
    fn companion(&self, kind: &str) -> PathBuf {
        let separator = if kind == "lock" { "." } else { "-" };
        let mut name = self.path.clone().into_os_string();
        name.push(separator);
        name.push(kind);
        name.into()
    }
}
