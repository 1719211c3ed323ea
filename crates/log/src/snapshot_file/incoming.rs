//! Receives a snapshot in pieces. An interrupted transfer resumes after its last valid chunk.

use std::path::{Path, PathBuf};

use dmq_raft::EntryId;

use super::container::{self, CHUNK_BYTES};
use super::error::SnapshotError;
use super::meta::{SnapshotInfo, SnapshotOffer};
use super::store::{BusyGuard, SnapshotStore};
use crate::codec::hex;
use crate::crash_point::reach;
use crate::disk::{self, Access, Disk, DiskFile};
use crate::error::Corruption;

/// Suffix of a partially received snapshot.
pub(super) const PART_SUFFIX: &str = ".part";

/// A snapshot being received. If it is dropped before [`Self::finish`], the partial file is kept,
/// and a later [`SnapshotStore::receive`] for the same offer resumes from it.
pub struct IncomingSnapshot<D: Disk> {
    store: SnapshotStore<D>,
    offer: SnapshotOffer,
    file: D::File,
    path: PathBuf,
    offset: u64,
    synced: u64,
    _guard: BusyGuard,
}

impl<D: Disk> IncomingSnapshot<D> {
    pub(super) fn new(
        store: SnapshotStore<D>,
        offer: &SnapshotOffer,
        guard: BusyGuard,
    ) -> Result<Self, SnapshotError> {
        let path = store.dir().join(part_name(offer));
        let disk = store.disk();
        store.remove_parts_except(&path)?;
        let on = |operation| SnapshotError::on(operation, &path);
        let file = if disk::exists(disk, &path).map_err(on("open"))? {
            disk.open(&path, Access::Write).map_err(on("open"))?
        } else {
            disk.open(&path, Access::Create).map_err(on("create"))?
        };
        let offset = cut_to_good_prefix(&file, &path, offer.file_bytes)?;
        let offer = offer.clone();
        Ok(Self {
            store,
            offer,
            file,
            path,
            offset,
            synced: offset,
            _guard: guard,
        })
    }

    /// Returns the byte offset at which the sender should continue.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    pub fn offer(&self) -> &SnapshotOffer {
        &self.offer
    }

    /// Writes the next piece after checking it against `crc`, its CRC32C.
    pub fn write(&mut self, offset: u64, piece: &[u8], crc: u32) -> Result<(), SnapshotError> {
        if crc32c::crc32c(piece) != crc {
            return Err(SnapshotError::DamagedPiece { offset });
        }
        if offset != self.offset || piece.len() as u64 > self.offer.file_bytes - offset {
            return Err(SnapshotError::WrongOffset {
                expected: self.offset,
                found: offset,
            });
        }
        self.put(offset, piece).inspect_err(|_| self.discard())?;
        self.offset += piece.len() as u64;
        if self.offset - self.synced >= CHUNK_BYTES as u64 {
            self.sync()?;
        }
        Ok(())
    }

    /// Verifies the file against the offer, and durably renames it into place. A file that fails
    /// verification is removed.
    pub fn finish(mut self) -> Result<SnapshotInfo, SnapshotError> {
        let (offset, file_bytes) = (self.offset, self.offer.file_bytes);
        if offset != file_bytes {
            return Err(SnapshotError::Incomplete { offset, file_bytes });
        }
        self.sync()?;
        let info = self.check().inspect_err(|_| self.discard())?;
        let points = ["receive-renamed", "receive-named"];
        self.store.place(&self.path, self.offer.last, points)?;
        Ok(info)
    }

    fn put(&self, offset: u64, piece: &[u8]) -> Result<(), SnapshotError> {
        self.file
            .write_at(piece, offset)
            .and_then(|()| reach("receive-piece-written"))
            .map_err(SnapshotError::on("write", &self.path))
    }

    /// Syncs the file, and discards it on failure. After a failed sync the page cache may hold data
    /// that is not on disk, and a later sync would not report it.
    fn sync(&mut self) -> Result<(), SnapshotError> {
        let synced = self
            .file
            .sync()
            .and_then(|()| reach("receive-piece-synced"))
            .map_err(SnapshotError::on("sync", &self.path));
        synced.inspect_err(|_| self.discard())?;
        self.synced = self.offset;
        Ok(())
    }

    /// Removes the partial file. Best effort: if even this fails, so will the next transfer.
    fn discard(&self) {
        let _ = self.store.disk().remove(&self.path);
    }

    fn check(&self) -> Result<SnapshotInfo, SnapshotError> {
        let (info, _) = container::verify(&self.file, &self.path)?;
        self.store.check_owner(&info.meta)?;
        if info.offer() != self.offer {
            let reason = "the received snapshot is not the one that the sender announced".into();
            return Err(Corruption {
                file: self.path.clone(),
                offset: 0,
                reason,
            }
            .into());
        }
        Ok(info)
    }
}

/// Returns a file name that encodes the whole offer, so that pieces of different snapshots are
/// never mixed.
fn part_name(offer: &SnapshotOffer) -> String {
    let EntryId { term, index } = offer.last;
    let (bytes, sha256) = (offer.file_bytes, hex(&offer.sha256));
    format!(
        "{:020}-{:020}-{bytes}-{sha256}{PART_SUFFIX}",
        index.0, term.0
    )
}

/// Truncates the file after its last valid chunk. Data that was not synced before a crash may be
/// garbage, which the chunk checksums detect.
fn cut_to_good_prefix<F: DiskFile>(
    file: &F,
    path: &Path,
    file_bytes: u64,
) -> Result<u64, SnapshotError> {
    let good = container::good_prefix(file, path)?.min(file_bytes);
    let on = |operation| SnapshotError::on(operation, path);
    file.set_len(good).map_err(on("truncate"))?;
    file.sync().map_err(on("sync"))?;
    Ok(good)
}
