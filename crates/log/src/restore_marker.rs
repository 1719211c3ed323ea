//! The `restored` file, which records the SHA-256 (as text) of the backup that a data directory was
//! restored from.
//!
//! A host can crash just after a restore completes, before success is reported. This file makes the
//! restore idempotent: a second run recognises the result and changes nothing.

use std::path::Path;

use crate::data_dir::DataDir;
use crate::disk::{self, Disk};
use crate::error::DataDirError;
use crate::layout::RESTORED;

impl<D: Disk> DataDir<D> {
    /// Durably records which backup this directory was restored from. This must be the last write
    /// before [`Self::take_free_place`].
    pub fn record_backup(&self, sha256: &str) -> Result<(), DataDirError> {
        let path = self.path().join(RESTORED);
        let points = ["recover-origin-synced", "recover-origin-renamed"];
        disk::write_atomically(self.disk(), &path, sha256.as_bytes(), points)
            .map_err(|error| DataDirError::io("write", &path, &error))
    }

    /// Opens `root` if it was already restored from this backup. Returns `None` if `root` is empty
    /// or missing, and fails if it contains anything else.
    pub fn find_restored(
        disk: &D,
        root: &Path,
        sha256: &str,
    ) -> Result<Option<Self>, DataDirError> {
        match Self::check_free(disk, root) {
            Err(DataDirError::AlreadyFormatted { .. })
                if read_marker(disk, root)?.as_deref() == Some(sha256.as_bytes()) =>
            {
                Self::open(disk, root).map(Some)
            }
            free => free.map(|()| None),
        }
    }
}

fn read_marker<D: Disk>(disk: &D, root: &Path) -> Result<Option<Vec<u8>>, DataDirError> {
    let path = root.join(RESTORED);
    let read = || {
        if disk::exists(disk, &path)? {
            disk::read_all(disk, &path).map(Some)
        } else {
            Ok(None)
        }
    };
    read().map_err(|error| DataDirError::io("read", &path, &error))
}
