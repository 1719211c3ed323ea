//! Moves a new data directory into place, either replacing an old one (forced recovery) or at an
//! unused path (restore).
//!
//! ```text
//! node-<id>                       the old directory, if any; afterwards the new one
//! node-<id>.recovering            the new directory while it is being staged
//! node-<id>.before-recovery-<n>   the old directory after the swap
//! ```
//!
//! The new directory is staged next to the old one, which is not modified. Once it is durable, two
//! renames swap the directories, and each rename is synced before the next step. While
//! `.recovering` exists, `node-<id>` cannot be formatted or opened. A killed run starts over,
//! unless it was between the two renames, in which case the next run completes it. A restore has no
//! old directory, so it only needs the second rename.
//!
//! ```text
//! recovered:  magic "DMQRECOV" | old incarnation: number u64, nonce u64 | old directory u128
//!           | last entry: index u64, term u64 | new start point: index u64, term u64
//!           | CRC32C of the above u32
//! ```

use std::io;
use std::path::{Path, PathBuf};

use dmq_ids::Incarnation;
use dmq_raft::{DirectoryId, EntryId, LogIndex, Term};

use crate::codec::Fields;
use crate::crash_point::reach;
use crate::data_dir::DataDir;
use crate::disk::{self, Disk, parent, with_suffix};
use crate::error::DataDirError;
use crate::format::{self, FormatOptions};
use crate::identity::Identity;
use crate::layout::{
    LOG, ORIGIN, SNAPSHOTS, STAGING_SUFFIX, has_origin, is_dir, is_formatted, read_identity,
    reject_unfinished, staging,
};

const KEPT_SUFFIX: &str = ".before-recovery-";
const MAGIC: &[u8; 8] = b"DMQRECOV";

/// Describes the directory that a forced recovery replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The old incarnation.
    pub incarnation: Incarnation,
    /// The old directory's ID.
    pub directory: DirectoryId,
    /// The last entry in the old log.
    pub last: EntryId,
    /// The position after which the new incarnation's log starts.
    pub begins: EntryId,
}

/// The progress of a forced recovery.
pub enum DirectorySwap<D: Disk> {
    /// The old directory is still in place. Any staging directory will be recreated.
    Old(DataDir<D>),
    /// The old directory has been moved aside. The new one is complete but not yet in place.
    Between(DataDir<D>),
}

impl<D: Disk> DirectorySwap<D> {
    /// Opens and locks the directory from which a forced recovery of `root` should continue.
    pub fn open(disk: &D, root: &Path) -> Result<Self, DataDirError> {
        let staging = staging(root);
        if is_formatted(disk, root)? || !is_dir(disk, &staging)? {
            return DataDir::open_unchecked(disk, root).map(Self::Old);
        }
        if !has_origin(disk, &staging)? {
            reject_unfinished(disk, root)?;
        }
        if let Some(found) = first_entry(disk, root)? {
            let path = root.into();
            return Err(DataDirError::InTheWay { path, found });
        }
        DataDir::open_unchecked(disk, &staging).map(Self::Between)
    }
}

impl<D: Disk> DataDir<D> {
    /// Formats the staging directory that will replace this one, overwriting any earlier attempt.
    pub fn format_successor(&self, identity: &Identity) -> Result<Self, DataDirError> {
        let options = FormatOptions {
            if_empty: false,
            segment_bytes: self.segment_bytes(),
        };
        let staging = staging(self.path());
        format::format_staging(self.disk(), &staging, identity, &options)?;
        Self::open_unchecked(self.disk(), &staging)
    }

    /// Fails if `root` contains anything that a restore would have to overwrite.
    pub fn check_free(disk: &D, root: &Path) -> Result<(), DataDirError> {
        let path = root.into();
        if is_formatted(disk, root)? {
            let identity = Box::new(read_identity(disk, root)?.identity);
            return Err(DataDirError::AlreadyFormatted { path, identity });
        }
        if has_origin(disk, &staging(root))? {
            return reject_unfinished(disk, root);
        }
        match first_entry(disk, root)? {
            Some(found) => Err(DataDirError::NotEmpty { path, found }),
            None => Ok(()),
        }
    }

    /// Formats the staging directory for a restore into `root`, overwriting any earlier attempt.
    pub fn format_beside(
        disk: &D,
        root: &Path,
        identity: &Identity,
        options: &FormatOptions,
    ) -> Result<Self, DataDirError> {
        Self::check_free(disk, root)?;
        let staging = staging(root);
        format::format_staging(disk, &staging, identity, options)?;
        Self::open_unchecked(disk, &staging)
    }

    /// Durably records this directory's origin. This must be the last write before
    /// [`Self::replace`].
    pub fn write_origin(&self, origin: &Origin) -> Result<(), DataDirError> {
        let path = self.path().join(ORIGIN);
        let bytes = encode(origin);
        let points = ["recover-origin-synced", "recover-origin-renamed"];
        disk::write_atomically(self.disk(), &path, &bytes, points)
            .map_err(|error| DataDirError::io("write", &path, &error))
    }

    /// Returns this directory's origin if it was created by a forced recovery.
    pub fn origin(&self) -> Result<Option<Origin>, DataDirError> {
        let path = self.path().join(ORIGIN);
        if !has_origin(self.disk(), self.path())? {
            return Ok(None);
        }
        let bytes = disk::read_all(self.disk(), &path)
            .map_err(|error| DataDirError::io("read", &path, &error))?;
        decode(&bytes)
            .map(Some)
            .ok_or(DataDirError::Damaged { path })
    }

    /// Replaces this directory with a complete `successor`, and returns the path where the old one
    /// is kept. No other handle to either directory may be in use, because their paths become
    /// stale.
    pub fn replace(self, successor: Self) -> Result<PathBuf, DataDirError> {
        let (disk, root) = (self.disk(), self.path());
        sync_all_names(&self)?;
        sync_all_names(&successor)?;
        let kept = next_kept_path(disk, root)?;
        rename(
            disk,
            root,
            &kept,
            ["recover-old-renamed", "recover-old-named"],
        )?;
        successor.move_into_place()?;
        Ok(kept)
    }

    /// Moves a complete directory created by [`Self::format_beside`] into place.
    pub fn sync_and_move_into_place(self) -> Result<(), DataDirError> {
        sync_all_names(&self)?;
        self.move_into_place()
    }

    /// Renames this staging directory to its final path. This is the second of the two renames.
    pub fn move_into_place(self) -> Result<(), DataDirError> {
        let (disk, staging) = (self.disk(), self.path());
        // A killed process may have done the first rename without syncing it.
        sync(disk, parent(staging))?;
        let points = ["recover-new-renamed", "recover-new-named"];
        rename(disk, staging, &final_path(staging), points)
    }
}

fn final_path(staging: &Path) -> PathBuf {
    let text = staging.to_string_lossy();
    let place = text.strip_suffix(STAGING_SUFFIX);
    debug_assert!(place.is_some(), "{text} is not a staging directory");
    PathBuf::from(place.unwrap_or(&text))
}

/// Returns the first entry in `root`, if any. A concurrent `format` may have created an empty
/// directory, which the rename can replace. Anything else must be left alone.
fn first_entry<D: Disk>(disk: &D, root: &Path) -> Result<Option<String>, DataDirError> {
    match disk.list(root) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(DataDirError::io("list", root, &error)),
        Ok(entries) => Ok(entries.into_iter().next().map(|entry| entry.name)),
    }
}

fn next_kept_path<D: Disk>(disk: &D, root: &Path) -> Result<PathBuf, DataDirError> {
    let mut number = 1_u64;
    loop {
        let kept = with_suffix(root, &format!("{KEPT_SUFFIX}{number}"));
        if !is_dir(disk, &kept)? {
            return Ok(kept);
        }
        number += 1;
    }
}

fn sync_all_names<D: Disk>(dir: &DataDir<D>) -> Result<(), DataDirError> {
    let root = dir.path();
    for path in [&root.join(LOG), &root.join(SNAPSHOTS), root] {
        sync(dir.disk(), path)?;
    }
    Ok(())
}

fn sync<D: Disk>(disk: &D, path: &Path) -> Result<(), DataDirError> {
    disk.sync_dir(path)
        .map_err(|error| DataDirError::io("sync", path, &error))
}

fn rename<D: Disk>(
    disk: &D,
    from: &Path,
    to: &Path,
    points: [&'static str; 2],
) -> Result<(), DataDirError> {
    disk.rename(from, to)
        .and_then(|()| reach(points[0]))
        .map_err(|error| DataDirError::io("rename", from, &error))?;
    sync(disk, parent(to))?;
    reach(points[1]).map_err(|error| DataDirError::io("sync", to, &error))
}

fn encode(origin: &Origin) -> Vec<u8> {
    let mut out = MAGIC.to_vec();
    out.extend_from_slice(&origin.incarnation.number.to_le_bytes());
    out.extend_from_slice(&origin.incarnation.nonce.to_le_bytes());
    out.extend_from_slice(&origin.directory.as_u128().to_le_bytes());
    for position in [origin.last, origin.begins] {
        out.extend_from_slice(&position.index.0.to_le_bytes());
        out.extend_from_slice(&position.term.0.to_le_bytes());
    }
    out.extend_from_slice(&crc32c::crc32c(&out).to_le_bytes());
    out
}

fn decode(bytes: &[u8]) -> Option<Origin> {
    let (checked, crc) = bytes.split_last_chunk::<4>()?;
    if crc32c::crc32c(checked) != u32::from_le_bytes(*crc) {
        return None;
    }
    let mut fields = Fields(checked.strip_prefix(MAGIC)?);
    let incarnation = Incarnation {
        number: fields.number()?,
        nonce: fields.u64()?,
    };
    let directory = DirectoryId::from_u128(fields.u128()?);
    let mut position = || {
        let index = LogIndex(fields.number()?);
        Some(EntryId::new(Term(fields.number()?), index))
    };
    let origin = Origin {
        incarnation,
        directory,
        last: position()?,
        begins: position()?,
    };
    fields.is_empty().then_some(origin)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_file_round_trips_and_bit_flips_are_detected() {
        let origin = Origin {
            incarnation: Incarnation {
                number: 3,
                nonce: 9,
            },
            directory: DirectoryId::from_u128(77),
            last: EntryId::new(Term(5), LogIndex(1234)),
            begins: EntryId::new(Term(6), LogIndex(1234 + (1 << 32))),
        };
        let bytes = encode(&origin);
        assert_eq!(decode(&bytes), Some(origin));
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&flipped), None, "bit {bit}");
        }
    }

    #[test]
    fn staging_path_maps_back_to_the_data_directory() {
        let root = Path::new("/data/node-1");
        assert_eq!(final_path(&staging(root)), root);
    }
}
