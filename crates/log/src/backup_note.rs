//! Which backup a data directory was restored from: the file `restored` with the SHA-256 of the backup as text.
//!
//! The end of a restore may go unseen, because its machine died at that moment. The next run of the same restore then finds
//! its own work and changes nothing.

use std::path::Path;

use crate::data_dir::DataDir;
use crate::disk::{self, Disk};
use crate::error::DataDirError;
use crate::layout::RESTORED;

impl<D: Disk> DataDir<D> {
    /// Writes down, durably, which backup is in this directory: the last that is written before [`Self::take_free_place`].
    pub fn note_backup(&self, sha256: &str) -> Result<(), DataDirError> {
        let path = self.path().join(RESTORED);
        let points = ["recover-origin-synced", "recover-origin-renamed"];
        disk::write_atomically(self.disk(), &path, sha256.as_bytes(), points)
            .map_err(|error| DataDirError::io("write", &path, &error))
    }

    /// The directory that an earlier restore of this backup made in this place; `None` if the place is free. Refuses a place
    /// with anything else.
    pub fn find_restored(
        disk: &D,
        root: &Path,
        sha256: &str,
    ) -> Result<Option<Self>, DataDirError> {
        match Self::check_free(disk, root) {
            Err(DataDirError::AlreadyFormatted { .. })
                if noted(disk, root)?.as_deref() == Some(sha256.as_bytes()) =>
            {
                Self::open(disk, root).map(Some)
            }
            free => free.map(|()| None),
        }
    }
}

fn noted<D: Disk>(disk: &D, root: &Path) -> Result<Option<Vec<u8>>, DataDirError> {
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
