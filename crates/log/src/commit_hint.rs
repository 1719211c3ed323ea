//! The commit hint, which records how far a member had applied the log when it last served reads.
//! It may also run slightly ahead of that point.
//!
//! ```text
//! committed:  magic "DMQCOMMT" | directory u128 | term u64 | index u64 | CRC32C of the above u32
//! ```
//!
//! The hint lets a restarted member serve reads without waiting for a leader. It is advisory,
//! and correctness never depends on it. It identifies a committed entry, which stays committed
//! forever, and readers look that entry up in the log before using it. The hint may therefore be
//! stale, or be written before the log contains the entry. In that case, or if the hint is missing,
//! torn or from another directory, startup is merely slower. The file is overwritten in place and
//! synced periodically.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use dmq_raft::{DirectoryId, EntryId, LogIndex, Term};

use crate::codec::Fields;
use crate::data_dir::DataDir;
use crate::disk::{Access, Disk, DiskFile};

const NAME: &str = "committed";
const MAGIC: &[u8; 8] = b"DMQCOMMT";
const HINT_BYTES: usize = 8 + 16 + 8 + 8 + 4;

/// Handle to a data directory's commit hint. Clones share the same file.
pub struct CommitHint<D: Disk> {
    inner: Arc<Inner<D::File>>,
}

struct Inner<F> {
    /// `None` if the file could not be opened. The member then runs without a hint.
    file: Option<F>,
    directory: DirectoryId,
    unsynced: AtomicBool,
}

impl<D: Disk> Clone for CommitHint<D> {
    fn clone(&self) -> Self {
        let inner = Arc::clone(&self.inner);
        Self { inner }
    }
}

impl<D: Disk> DataDir<D> {
    /// Opens the directory's commit hint, creating an empty file if there is none.
    pub fn commit_hint(&self) -> CommitHint<D> {
        let inner = Inner {
            file: open(self.disk(), self.path()).ok(),
            directory: self.identity().directory,
            unsynced: AtomicBool::new(false),
        };
        CommitHint {
            inner: Arc::new(inner),
        }
    }
}

impl<D: Disk> CommitHint<D> {
    /// Returns the recorded entry, or `None` if there is no valid hint.
    pub fn read(&self) -> Option<EntryId> {
        let mut bytes = [0; HINT_BYTES];
        let file = self.inner.file.as_ref()?;
        file.read_exact_at(&mut bytes, 0).ok()?;
        decode(&bytes, self.inner.directory)
    }

    /// Records a committed entry. The hint survives a process crash immediately, and a power
    /// failure after [`Self::sync`].
    pub fn write(&self, last: EntryId) {
        let bytes = encode(self.inner.directory, last);
        let written = self
            .inner
            .file
            .as_ref()
            .map(|file| file.write_at(&bytes, 0));
        if matches!(written, Some(Ok(()))) {
            self.inner.unsynced.store(true, Ordering::Release);
        }
    }

    /// Syncs the hint if it has changed since the last sync.
    pub fn sync(&self) {
        if let Some(file) = &self.inner.file
            && self.inner.unsynced.swap(false, Ordering::AcqRel)
        {
            // Ignore errors: losing the hint only slows down the next startup.
            let _ = file.sync();
        }
    }
}

fn open<D: Disk>(disk: &D, root: &Path) -> io::Result<D::File> {
    let path = root.join(NAME);
    match disk.open(&path, Access::Write) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let file = disk.open(&path, Access::Create)?;
            disk.sync_dir(root)?;
            Ok(file)
        }
        opened => opened,
    }
}

fn encode(directory: DirectoryId, last: EntryId) -> Vec<u8> {
    let mut out = Vec::with_capacity(HINT_BYTES);
    out.extend_from_slice(MAGIC);
    out.extend_from_slice(&directory.as_u128().to_le_bytes());
    out.extend_from_slice(&last.term.0.to_le_bytes());
    out.extend_from_slice(&last.index.0.to_le_bytes());
    out.extend_from_slice(&crc32c::crc32c(&out).to_le_bytes());
    out
}

fn decode(bytes: &[u8], directory: DirectoryId) -> Option<EntryId> {
    let (checked, crc) = bytes.split_last_chunk::<4>()?;
    if crc32c::crc32c(checked) != u32::from_le_bytes(*crc) {
        return None;
    }
    let mut fields = Fields(checked.strip_prefix(MAGIC)?);
    let is_own = fields.u128()? == directory.as_u128();
    let (term, index) = (Term(fields.number()?), LogIndex(fields.number()?));
    (is_own && fields.is_empty()).then_some(EntryId::new(term, index))
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: DirectoryId = DirectoryId::from_u128(7);

    #[test]
    fn commit_hint_is_valid_only_in_the_directory_that_wrote_it() {
        let last = EntryId::new(Term(3), LogIndex(99));
        let bytes = encode(OWN, last);
        assert_eq!(bytes.len(), HINT_BYTES);
        assert_eq!(decode(&bytes, OWN), Some(last));
        assert_eq!(decode(&bytes, DirectoryId::from_u128(8)), None);
    }

    #[test]
    fn corrupt_or_truncated_commit_hint_is_ignored() {
        let bytes = encode(OWN, EntryId::new(Term(3), LogIndex(99)));
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&flipped, OWN), None, "bit {bit}");
        }
        for len in 0..bytes.len() {
            assert_eq!(decode(&bytes[..len], OWN), None, "{len}");
        }
    }
}
