//! Saves a downloaded snapshot as a backup file.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use sha2::{Digest as _, Sha256};
use tempfile::NamedTempFile;

use super::{ClientError, SnapshotDownload, SnapshotHead};

/// A backup that is being written to a temporary file, which only its owner can read. Dropping it
/// deletes that file and leaves the destination unchanged.
#[derive(Debug)]
pub struct BackupFile {
    part: NamedTempFile,
    path: PathBuf,
    overwrite: bool,
}

/// A complete download that has been synced to disk and matches its checksum.
#[derive(Debug)]
pub struct VerifiedBackup {
    file: BackupFile,
    head: SnapshotHead,
}

/// Why a backup was not saved.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The destination exists and may not be overwritten.
    #[error("{} already exists; choose another name or add --force to overwrite it", .0.display())]
    Exists(PathBuf),
    /// The destination is a directory, a device or a pipe.
    #[error("{} is not a regular file; give the name of the backup file to write", .0.display())]
    NotAFile(PathBuf),
    /// The file could not be written.
    #[error("cannot write {}: {}", .0.display(), .1)]
    Write(PathBuf, io::Error),
    /// The response does not describe a snapshot.
    #[error("the response has no snapshot checksum; check that the address is a node's REST port")]
    NoChecksum,
    /// The download ended early, for the given reason.
    #[error("the download was interrupted ({0}); run the backup again")]
    Interrupted(String),
    /// The download differs from the node's file.
    #[error("SHA-256 checksum mismatch: the download is damaged; run the backup again")]
    ChecksumMismatch,
}

impl BackupFile {
    /// Creates the temporary file next to `path`, so that an unusable destination is reported
    /// before the node takes a snapshot.
    pub fn create(path: &Path, overwrite: bool) -> Result<Self, BackupError> {
        // The backup is renamed into place, which would replace a device such as `/dev/null`.
        if path.exists() && !path.is_file() {
            return Err(BackupError::NotAFile(path.to_owned()));
        }
        if !overwrite && path.exists() {
            return Err(BackupError::Exists(path.to_owned()));
        }
        let part = tempfile::Builder::new()
            .suffix(".part")
            .tempfile_in(directory_of(path))
            .map_err(cannot_write(path))?;
        Ok(Self {
            part,
            path: path.to_owned(),
            overwrite,
        })
    }

    /// Writes and verifies the download, and calls `on_chunk` with the size of each chunk.
    pub async fn fill(
        self,
        download: SnapshotDownload,
        on_chunk: impl Fn(u64),
    ) -> Result<VerifiedBackup, BackupError> {
        let file = self.part.as_file();
        let head = download.copy_to(file, &self.path, on_chunk).await?;
        file.sync_all().map_err(cannot_write(&self.path))?;
        Ok(VerifiedBackup { file: self, head })
    }
}

impl SnapshotDownload {
    /// Writes the download to `output`, which errors call `name`, and calls `on_chunk` with the
    /// size of each chunk. The last one is written only if the checksum matches, so a reader that
    /// misses the error still never gets a damaged file of the full length.
    pub async fn copy_to(
        mut self,
        mut output: impl Write,
        name: &Path,
        on_chunk: impl Fn(u64),
    ) -> Result<SnapshotHead, BackupError> {
        let head = self.head().ok_or(BackupError::NoChecksum)?;
        let interrupted = |error: ClientError| BackupError::Interrupted(root_cause(&error));
        let (mut last, mut hash) = (Bytes::new(), Sha256::new());
        while let Some(chunk) = self.next().await.map_err(interrupted)? {
            hash.update(&chunk);
            on_chunk(chunk.len() as u64);
            if !chunk.is_empty() {
                output.write_all(&last).map_err(cannot_write(name))?;
                last = chunk;
            }
        }
        if hex::encode(hash.finalize()) != head.sha256 {
            return Err(BackupError::ChecksumMismatch);
        }
        let written = output.write_all(&last).and_then(|()| output.flush());
        written.map_err(cannot_write(name))?;
        Ok(head)
    }
}

impl VerifiedBackup {
    /// Returns the path of the temporary file, for further checks.
    pub fn temporary_path(&self) -> &Path {
        self.file.part.path()
    }

    /// Renames the file into place, durably. Unless overwriting is allowed, this fails if the
    /// destination was created in the meantime.
    pub fn persist(self) -> Result<SnapshotHead, BackupError> {
        let BackupFile {
            part,
            path,
            overwrite,
        } = self.file;
        let renamed = if overwrite {
            part.persist(&path)
        } else {
            part.persist_noclobber(&path)
        };
        renamed
            .map_err(io::Error::from)
            .and_then(|_| File::open(directory_of(&path))?.sync_all())
            .map_err(cannot_write(&path))?;
        Ok(self.head)
    }
}

fn directory_of(path: &Path) -> &Path {
    let parent = path.parent();
    parent
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or(Path::new("."))
}

fn cannot_write(path: &Path) -> impl Fn(io::Error) -> BackupError {
    move |error| BackupError::Write(path.to_owned(), error)
}

fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use crate::rest::header;
    use crate::rest::security::fingerprint;

    /// Returns a download that advertises the checksum of `whole` but contains `sent`.
    fn download(sent: &'static str) -> SnapshotDownload {
        let response = http::Response::builder()
            .header(http::header::CONTENT_LENGTH, "5")
            .header(header::METADATA_SHA256, fingerprint(b"whole"))
            .header(header::METADATA_INDEX, "7")
            .header(header::METADATA_TERM, "2")
            .header(header::METADATA_CLUSTER_ID, "dmq");
        SnapshotDownload::new(response.body(sent).unwrap().into())
    }

    #[tokio::test]
    async fn only_a_verified_download_replaces_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("backup");
        fs::write(&path, "old").unwrap();
        let kept = BackupFile::create(&path, false);
        assert!(matches!(kept, Err(BackupError::Exists(_))));
        let file = BackupFile::create(&path, true).unwrap();
        let damaged = file.fill(download("wh0le"), drop).await;
        assert!(matches!(damaged, Err(BackupError::ChecksumMismatch)));
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");

        let file = BackupFile::create(&path, true).unwrap();
        let verified = file.fill(download("whole"), drop).await.unwrap();
        assert_eq!(verified.persist().unwrap().index, 7);
        assert_eq!(fs::read_to_string(&path).unwrap(), "whole");
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[tokio::test]
    async fn damaged_download_is_never_copied_in_full() {
        for (sent, expected) in [("whole", "whole"), ("wh0le", "")] {
            let mut output = Vec::new();
            let copy = download(sent).copy_to(&mut output, Path::new("-"), drop);
            assert_eq!(copy.await.is_ok(), sent == expected);
            assert_eq!(output, expected.as_bytes());
        }
    }

    #[tokio::test]
    async fn file_created_during_the_download_is_not_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("backup");
        let file = BackupFile::create(&path, false).unwrap();
        let verified = file.fill(download("whole"), drop).await.unwrap();
        fs::write(&path, "other").unwrap();
        verified.persist().unwrap_err();
        assert_eq!(fs::read_to_string(&path).unwrap(), "other");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
