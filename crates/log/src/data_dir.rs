//! A node's data directory: formatting, locking, identity and the bootstrap pin.
//!
//! ```text
//! node-<id>/
//!   lock          locked while a process is using the directory
//!   identity      the directory's owner; written once by `format`
//!   formatting    marks an incomplete `format`; the contents were never used
//!   pin           digest of the `quorum:initialize` body that this node accepted
//!   committed     commit hint; lets a restarted node serve reads without a leader
//!   recovered     the origin of a directory created by a forced recovery
//!   restored      the backup that the directory was restored from
//!   superseded    why the node yielded to another quorum of the same cluster
//!   peers         peer addresses that the node has learned; written by the server
//!   kafka-records the Kafka listener's recent records; saved by the server with each snapshot
//!   log/          segments and spare segments
//!   snapshots/    snapshot files
//! ```

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use dmq_raft::{DirectoryId, NodeId};

use crate::bootstrap_digest;
use crate::disk::Disk;
use crate::error::{DataDirError, IoFailure};
use crate::format;
use crate::identity::{Identity, IdentityFile};
use crate::layout::{
    LOG, PIN, SNAPSHOTS, is_formatted, read_identity, reject_unfinished, sync_parent, take_lock,
};

/// A formatted data directory. It stays locked until the last clone is dropped.
#[derive(Clone)]
pub struct DataDir<D: Disk> {
    inner: Arc<Inner<D>>,
}

struct Inner<D: Disk> {
    disk: D,
    root: PathBuf,
    file: IdentityFile,
    /// Makes checking and writing the pin atomic.
    pinning: Mutex<()>,
    _lock: D::Lock,
}

impl<D: Disk> DataDir<D> {
    /// Writes an identity and an empty log to an empty or missing directory. Never overwrites a
    /// formatted directory. An interrupted format is restarted from scratch.
    pub fn format(
        disk: &D,
        root: &Path,
        identity: &Identity,
        options: &format::FormatOptions,
    ) -> Result<format::FormatOutcome, DataDirError> {
        format::format(disk, root, identity, options)
    }

    /// Opens and locks a formatted directory. Fails if a recovery or restore is incomplete.
    pub fn open(disk: &D, root: &Path) -> Result<Self, DataDirError> {
        reject_unfinished(disk, root)?;
        Self::open_unchecked(disk, root)
    }

    /// Opens and locks a formatted directory without checking for an incomplete recovery.
    pub(crate) fn open_unchecked(disk: &D, root: &Path) -> Result<Self, DataDirError> {
        if !is_formatted(disk, root)? {
            return Err(DataDirError::NotFormatted { path: root.into() });
        }
        let lock = take_lock(disk, root)?;
        let file = read_identity(disk, root)?;
        sync_names(disk, root)?;
        sync_parent(disk, root)?;
        let inner = Inner {
            disk: disk.clone(),
            root: root.into(),
            file,
            pinning: Mutex::new(()),
            _lock: lock,
        };
        Ok(Self {
            inner: Arc::new(inner),
        })
    }

    pub fn identity(&self) -> &Identity {
        &self.inner.file.identity
    }

    /// Returns the directory's path, `<log-dir>/node-<id>`.
    pub fn path(&self) -> &Path {
        &self.inner.root
    }

    pub fn disk(&self) -> &D {
        &self.inner.disk
    }

    /// Fails if the directory belongs to a different cluster or node than the configured one.
    pub fn expect_owner(&self, cluster_id: &str, node: NodeId) -> Result<(), DataDirError> {
        let found = self.identity();
        let foreign = |key, expected: String, found: String| {
            Err(DataDirError::Foreign {
                path: self.path().into(),
                key,
                expected,
                found,
            })
        };
        if found.cluster_id != cluster_id {
            return foreign("cluster id", cluster_id.into(), found.cluster_id.clone());
        }
        if found.node != node {
            return foreign("node id", node.to_string(), found.node.to_string());
        }
        Ok(())
    }

    /// Durably pins this node to the `quorum:initialize` body with this digest, so that it rejects
    /// any other body. Pinning the same digest again succeeds.
    pub fn pin(&self, digest: [u8; 32]) -> Result<(), DataDirError> {
        let _guard = self.inner.pinning.lock();
        match self.pinned()? {
            Some(pinned) if pinned == digest => sync_names(self.disk(), self.path()),
            Some(pinned) => Err(DataDirError::Pinned { pinned, digest }),
            None => bootstrap_digest::write(self.disk(), &self.inner.root.join(PIN), digest),
        }
    }

    /// Returns the pinned digest, if any.
    pub fn pinned(&self) -> Result<Option<[u8; 32]>, DataDirError> {
        bootstrap_digest::read(self.disk(), &self.inner.root.join(PIN))
    }

    /// Returns the free space on the directory's file system.
    pub fn available_bytes(&self) -> Result<u64, IoFailure> {
        self.disk()
            .available_bytes(self.path())
            .map_err(IoFailure::on("stat", self.path()))
    }

    /// Returns the fixed size of this directory's segments.
    pub fn segment_bytes(&self) -> u64 {
        self.inner.file.segment_bytes
    }

    pub(crate) fn log_path(&self) -> PathBuf {
        self.inner.root.join(LOG)
    }

    pub(crate) fn snapshots_path(&self) -> PathBuf {
        self.inner.root.join(SNAPSHOTS)
    }

    pub(crate) fn identity_file(&self) -> &IdentityFile {
        &self.inner.file
    }
}

/// Generates a random ID (a version 4 UUID) for a new data directory.
pub fn random_directory_id<D: Disk>(disk: &D) -> io::Result<DirectoryId> {
    const VERSION_4: u128 = 4 << 76;
    const VARIANT: u128 = 2 << 62;
    let bits = (u128::from(disk.random()?) << 64) | u128::from(disk.random()?);
    Ok(DirectoryId::from_u128(
        (bits & !(0xf << 76) & !(3 << 62)) | VERSION_4 | VARIANT,
    ))
}

/// Syncs the directory. Renames and removals by a killed process are visible, but may not be
/// durable yet.
fn sync_names<D: Disk>(disk: &D, root: &Path) -> Result<(), DataDirError> {
    disk.sync_dir(root)
        .map_err(|error| DataDirError::io("sync", root, &error))
}
