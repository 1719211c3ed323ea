//! Reads entries concurrently with the writer.

use std::ops::RangeInclusive;
use std::sync::Arc;

use dmq_raft::{ENTRY_OVERHEAD_BYTES, Entry, EntryId, LogIndex, Term};

use crate::disk::{Disk, DiskFile};
use crate::error::{Corruption, IoFailure, ReadError};
use crate::record::{self, RECORD_HEADER_BYTES, Record};
use crate::segment::Segment;
use crate::state::{Contents, Slot};
use crate::view::SharedView;

/// Limits the span of a single disk read.
const PIECE_BYTES: u32 = 1 << 20;

/// Reads durable entries. Cheap to clone and usable from any thread. Readers and the writer never
/// block on each other's disk I/O.
pub struct LogReader<D: Disk> {
    shared: SharedView<D::File>,
}

impl<D: Disk> Clone for LogReader<D> {
    fn clone(&self) -> Self {
        Self {
            shared: self.shared.clone(),
        }
    }
}

/// Consecutive entries in one segment that can be fetched with a single read.
struct Piece<F> {
    segment: Arc<Segment<F>>,
    first: LogIndex,
    slots: Vec<Slot>,
}

/// The reason why a piece could not be read as its slots describe.
enum Mismatch {
    Io(IoFailure),
    Bytes { offset: u32 },
}

impl<D: Disk> LogReader<D> {
    pub(crate) fn new(shared: SharedView<D::File>) -> Self {
        Self { shared }
    }

    /// Reads consecutive durable entries from the start of `range`, up to `max_bytes` as counted by
    /// [`Entry::size_bytes`]. Returns at least one entry unless the range is empty.
    pub fn read(
        &self,
        range: RangeInclusive<LogIndex>,
        max_bytes: usize,
    ) -> Result<Vec<Entry>, ReadError> {
        let mut entries = Vec::new();
        let (mut next, end) = (*range.start(), *range.end());
        let mut left = max_bytes;
        while next <= end {
            let piece = match self.piece(next, end, left, entries.is_empty()) {
                Ok(Some(piece)) => piece,
                Ok(None) => break,
                // Return the entries read so far, which are still valid.
                Err(_) if !entries.is_empty() => break,
                Err(error) => return Err(error),
            };
            let Some(read) = self.read_piece(&piece)? else {
                continue;
            };
            left = left.saturating_sub(read.iter().map(Entry::size_bytes).sum());
            next = LogIndex(next.0 + read.len() as u64);
            entries.extend(read);
        }
        Ok(entries)
    }

    /// Returns the term of the durable entry or start point at `index`.
    pub fn term_at(&self, index: LogIndex) -> Option<Term> {
        self.shared.read().contents.term_at(index)
    }

    /// Returns the start point, i.e. the position before the first entry.
    pub fn start(&self) -> EntryId {
        self.shared.read().contents.start()
    }

    /// Returns the position of the last durable entry, or the start point if the log is empty.
    pub fn last(&self) -> EntryId {
        self.shared.read().contents.last()
    }

    /// Locates the next entries to read. Returns `None` if the first one does not fit in
    /// `max_bytes`.
    fn piece(
        &self,
        first: LogIndex,
        end: LogIndex,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<Option<Piece<D::File>>, ReadError> {
        let view = self.shared.read();
        let contents = &view.contents;
        let front = contents
            .slot(first)
            .ok_or_else(|| missing(contents, first))?;
        let mut left = max_bytes;
        let mut slots = Vec::new();
        let mut index = first;
        while let Some(slot) = contents.slot(index).filter(|_| index <= end) {
            let size = slot.payload_bytes as usize + ENTRY_OVERHEAD_BYTES;
            let far = slot.segment != front.segment || slot.offset - front.offset > PIECE_BYTES;
            let is_first = at_least_one && slots.is_empty();
            if far || (size > left && !is_first) {
                break;
            }
            left = left.saturating_sub(size);
            slots.push(*slot);
            index = index.next();
        }
        let segment = view.segments.get(&front.segment);
        let segment = segment.ok_or_else(|| missing(contents, first))?;
        let piece = Piece {
            segment: Arc::clone(segment),
            first,
            slots,
        };
        Ok((!piece.slots.is_empty()).then_some(piece))
    }

    /// Reads a piece. Returns `None` if its segment was purged and recycled during the read.
    fn read_piece(&self, piece: &Piece<D::File>) -> Result<Option<Vec<Entry>>, ReadError> {
        match decode_piece(piece) {
            Ok(entries) => Ok(Some(entries)),
            Err(_) if !self.is_current(piece) => Ok(None),
            Err(Mismatch::Io(failure)) => Err(failure.into()),
            Err(Mismatch::Bytes { offset }) => Err(ReadError::Corrupt(Corruption {
                file: piece.segment.path.clone(),
                offset: offset.into(),
                reason: "entry checksum mismatch".into(),
            })),
        }
    }

    fn is_current(&self, piece: &Piece<D::File>) -> bool {
        let view = self.shared.read();
        let indexes = (piece.first.0..).map(LogIndex);
        indexes
            .zip(&piece.slots)
            .all(|(index, slot)| view.contents.slot(index) == Some(slot))
    }
}

fn missing(contents: &Contents, index: LogIndex) -> ReadError {
    if index <= contents.start().index {
        ReadError::Compacted {
            start: contents.start(),
        }
    } else {
        ReadError::Beyond {
            last: contents.last(),
        }
    }
}

fn decode_piece<F: DiskFile>(piece: &Piece<F>) -> Result<Vec<Entry>, Mismatch> {
    let (Some(front), Some(back)) = (piece.slots.first(), piece.slots.last()) else {
        return Ok(Vec::new());
    };
    let len = (back.offset - front.offset) as usize + record_bytes(back);
    let mut bytes = vec![0; len];
    let Segment { file, path, .. } = &*piece.segment;
    let read = file.read_exact_at(&mut bytes, front.offset.into());
    read.map_err(|error| Mismatch::Io(IoFailure::new("read", path, &error)))?;
    let indexes = (piece.first.0..).map(LogIndex);
    let decode = |(index, slot): (LogIndex, &Slot)| {
        let at = (slot.offset - front.offset) as usize;
        let record = &bytes[at..at + record_bytes(slot)];
        decode_entry(record, index, slot).ok_or(Mismatch::Bytes {
            offset: slot.offset,
        })
    };
    indexes.zip(&piece.slots).map(decode).collect()
}

/// Decodes an entry, or returns `None` if it does not match the slot's checksum and position.
fn decode_entry(bytes: &[u8], index: LogIndex, slot: &Slot) -> Option<Entry> {
    if crc32c::crc32c(bytes) != slot.crc {
        return None;
    }
    match record::decode(bytes)? {
        (Record::Entry(entry), _) if entry.id() == EntryId::new(slot.term, index) => Some(entry),
        _ => None,
    }
}

fn record_bytes(slot: &Slot) -> usize {
    RECORD_HEADER_BYTES + slot.payload_bytes as usize
}
