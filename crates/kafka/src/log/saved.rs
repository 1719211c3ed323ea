//! The buffer as a file, which lets a restarted node serve the records from before its snapshot.
//!
//! The file has [`MAGIC`], the entries, and a CRC-32C of both. An entry has its index, its first and
//! end offsets, its weight and its number of batches, and then each batch after its length. These
//! numbers have 64 bits, and all numbers are big-endian.

use bytes::{Buf, Bytes};
use dmq_ids::LogIndex;

use super::{Backlog, Entry, MetadataLog};

const MAGIC: &[u8] = b"DMQKREC1";

/// Saved records that cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the file is corrupt, or has an unknown format")]
pub struct CorruptRecords;

impl Backlog {
    /// Passes the content of the file to `write`, in pieces.
    ///
    /// # Errors
    /// Returns the first error of `write`.
    pub fn save<E>(&self, mut write: impl FnMut(&[u8]) -> Result<(), E>) -> Result<(), E> {
        let mut checksum = 0;
        let mut put = |bytes: &[u8]| {
            checksum = crc32c::crc32c_append(checksum, bytes);
            write(bytes)
        };
        put(MAGIC)?;
        for entry in &self.0 {
            let offsets = entry.offsets();
            // The gap makes the reader drop the earlier entries too.
            let Some(batches) = entry.batches_from(offsets.start) else {
                continue;
            };
            let (weight, count) = (entry.weight() as u64, batches.len() as u64);
            for number in [entry.index().0, offsets.start, offsets.end, weight, count] {
                put(&number.to_be_bytes())?;
            }
            for batch in batches {
                put(&(batch.len() as u64).to_be_bytes())?;
                put(batch)?;
            }
        }
        write(&checksum.to_be_bytes())
    }
}

impl MetadataLog {
    /// Fills an empty buffer with the saved entries that lead up to its image. It stays empty if they
    /// end earlier, for example because the node has since received a snapshot from a peer.
    ///
    /// # Errors
    /// Fails without a change if [`Backlog::save`] did not write `file`.
    pub fn load(&mut self, file: &[u8]) -> Result<(), CorruptRecords> {
        let entries = decode(file).ok_or(CorruptRecords)?;
        // The node applies the later entries again.
        let last = self.image.index();
        for entry in entries.into_iter().filter(|entry| entry.index() <= last) {
            self.clear_unless_at(entry.offsets().start);
            self.push(entry);
        }
        self.clear_unless_at(self.end_offset());
        Ok(())
    }
}

fn decode(file: &[u8]) -> Option<Vec<Entry>> {
    let (content, checksum) = file.split_last_chunk()?;
    if crc32c::crc32c(content) != u32::from_be_bytes(*checksum) {
        return None;
    }
    let mut rest = content.strip_prefix(MAGIC)?;
    let mut entries = Vec::new();
    while !rest.is_empty() {
        entries.push(take_entry(&mut rest)?);
    }
    Some(entries)
}

fn take_entry(rest: &mut &[u8]) -> Option<Entry> {
    let index = LogIndex(rest.try_get_u64().ok()?);
    let offsets = rest.try_get_u64().ok()?..rest.try_get_u64().ok()?;
    let (weight, count) = (take_size(rest)?, take_size(rest)?);
    let batches: Option<Box<[Bytes]>> = (0..count).map(|_| take_batch(rest)).collect();
    Some(Entry::encoded(index, offsets, weight, batches?))
}

/// Copies the batch, because a slice would keep the whole file in memory.
fn take_batch(rest: &mut &[u8]) -> Option<Bytes> {
    let length = take_size(rest)?;
    rest.split_off(..length).map(Bytes::copy_from_slice)
}

fn take_size(rest: &mut &[u8]) -> Option<usize> {
    rest.try_get_u64().ok()?.try_into().ok()
}
