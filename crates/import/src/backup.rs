//! Reads a backup's state, and writes an imported or rebuilt one.

use std::io;
use std::path::Path;

use dmq_kafka::migrate::import::ImportedCluster;
use dmq_log::{Disk as _, FileDisk};
pub use dmq_replica::Backup;

use crate::Error;

/// Returns the directory that a file is in, which is `.` for a bare name.
pub fn parent_of(path: &Path) -> &Path {
    let parent = path.parent().filter(|it| !it.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

pub fn read_backup(file: &Path) -> Result<Backup, Error> {
    Backup::read(&FileDisk, file).map_err(|error| Error(error.to_string()))
}

/// Writes a temporary file that only the user can read, verifies it, and renames it into place.
pub fn write_backup(output: &Path, cluster: ImportedCluster) -> Result<Backup, Error> {
    let failed = |error: io::Error| Error(format!("cannot write {}: {error}", output.display()));
    let directory = parent_of(output);
    let part = tempfile::Builder::new()
        .suffix(".part")
        .tempfile_in(directory);
    let part = part.map_err(failed)?;
    Backup::write_imported(&cluster.image, cluster.term, part.as_file()).map_err(failed)?;
    part.as_file().sync_all().map_err(failed)?;
    // The verification loads a second image, which reuses this one's memory.
    drop(cluster);
    let backup = read_backup(part.path())?;
    let placed = part.persist_noclobber(output);
    placed.map_err(|error| failed(error.error))?;
    FileDisk.sync_dir(directory).map_err(failed)?;
    Ok(backup)
}
