//! The `superseded` text file, which marks a node that yielded to another quorum of the same
//! cluster and must not serve again. An administrator can delete the file to undo this.

use std::io::ErrorKind;
use std::path::Path;

use crate::data_dir::DataDir;
use crate::disk::{self, Disk};
use crate::error::DataDirError;
use crate::layout::SUPERSEDED;

impl<D: Disk> DataDir<D> {
    /// Durably records why this node yielded.
    pub fn mark_superseded(&self, reason: &str) -> Result<(), DataDirError> {
        let path = self.path().join(SUPERSEDED);
        let points = ["pin-synced", "pin-renamed"];
        disk::write_atomically(self.disk(), &path, reason.as_bytes(), points)
            .map_err(|error| DataDirError::io("write", &path, &error))
    }

    /// Returns why this node yielded, or `None` if it has not.
    pub fn superseded(&self) -> Result<Option<String>, DataDirError> {
        superseded(self.disk(), self.path())
    }
}

/// Returns why the node in `root` yielded, without locking its directory.
pub fn superseded<D: Disk>(disk: &D, root: &Path) -> Result<Option<String>, DataDirError> {
    let path = root.join(SUPERSEDED);
    match disk::read_all(disk, &path) {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(DataDirError::io("read", &path, &error)),
    }
}
