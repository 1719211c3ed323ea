//! File names in a data directory, and the checks that run before formatting, opening or recovering
//! one.

use std::io;
use std::path::{Path, PathBuf};

use crate::disk::{self, Disk, parent, with_suffix};
use crate::error::DataDirError;
use crate::identity::{BadIdentity, IdentityFile};

pub(crate) const LOCK: &str = "lock";
pub(crate) const IDENTITY: &str = "identity";
pub(crate) const PIN: &str = "pin";
pub(crate) const LOG: &str = "log";
pub(crate) const SNAPSHOTS: &str = "snapshots";
/// Exists while a directory is being formatted.
pub(crate) const FORMATTING: &str = "formatting";
/// Records the origin of a directory created by a forced recovery.
pub(crate) const ORIGIN: &str = "recovered";
/// Records the backup that the directory was restored from.
pub(crate) const RESTORED: &str = "restored";
/// Records why the node yielded to another quorum of the same cluster.
pub(crate) const SUPERSEDED: &str = "superseded";
/// Has the recent records of the Kafka listener.
pub(crate) const KAFKA_RECORDS: &str = "kafka-records";
/// Suffix of the staging directory that a recovery or restore prepares.
pub(crate) const STAGING_SUFFIX: &str = ".recovering";

/// Returns whether `format` has completed in this directory.
pub(crate) fn is_formatted<D: Disk>(disk: &D, root: &Path) -> Result<bool, DataDirError> {
    let check = |name: &str| {
        let path = root.join(name);
        disk::exists(disk, &path).map_err(|error| DataDirError::io("open", &path, &error))
    };
    Ok(check(IDENTITY)? && !check(FORMATTING)?)
}

/// Locks the directory, or fails with [`DataDirError::Locked`].
pub(crate) fn take_lock<D: Disk>(disk: &D, root: &Path) -> Result<D::Lock, DataDirError> {
    let path = root.join(LOCK);
    let lock = disk
        .lock(&path)
        .map_err(|error| DataDirError::io("lock", &path, &error))?;
    lock.ok_or_else(|| DataDirError::Locked { path: root.into() })
}

pub(crate) fn read_identity<D: Disk>(disk: &D, root: &Path) -> Result<IdentityFile, DataDirError> {
    let path = root.join(IDENTITY);
    let bytes = disk::read_all(disk, &path).map_err(|e| DataDirError::io("read", &path, &e))?;
    IdentityFile::decode(&bytes).map_err(|bad| match bad {
        BadIdentity::Version(found) => DataDirError::Version { path, found },
        BadIdentity::Damaged => DataDirError::Damaged { path },
    })
}

/// Fails if a recovery or restore of this directory was started but did not complete.
pub(crate) fn reject_unfinished<D: Disk>(disk: &D, root: &Path) -> Result<(), DataDirError> {
    let staging = staging(root);
    if !is_dir(disk, &staging)? {
        return Ok(());
    }
    let old_in_place = is_formatted(disk, root)?;
    // A recovery writes the origin file before it moves the old directory away. A restore never
    // writes one.
    let command = if old_in_place || has_origin(disk, &staging)? {
        "recover"
    } else {
        "restore"
    };
    let can_abort = old_in_place || command == "restore";
    Err(DataDirError::Unfinished {
        path: root.into(),
        command,
        give_up: can_abort.then_some(staging),
    })
}

/// Returns whether a forced recovery created this directory and finished writing it.
pub(crate) fn has_origin<D: Disk>(disk: &D, root: &Path) -> Result<bool, DataDirError> {
    let path = root.join(ORIGIN);
    disk::exists(disk, &path).map_err(|error| DataDirError::io("read", &path, &error))
}

/// Syncs the parent directory. Renames by a killed recovery may not be durable yet, and a power
/// failure must not bring the old directory back after writes were acknowledged in the new one. A
/// permission error is ignored, because a recovery could not have renamed anything there either.
pub(crate) fn sync_parent<D: Disk>(disk: &D, root: &Path) -> Result<(), DataDirError> {
    match disk.sync_dir(parent(root)) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        other => other.map_err(|error| DataDirError::io("sync", parent(root), &error)),
    }
}

/// Returns the staging directory in which a recovery or restore prepares the replacement for
/// `root`.
pub(crate) fn staging(root: &Path) -> PathBuf {
    with_suffix(root, STAGING_SUFFIX)
}

pub(crate) fn is_dir<D: Disk>(disk: &D, path: &Path) -> Result<bool, DataDirError> {
    match disk.list(path) {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(DataDirError::io("list", path, &error)),
    }
}
