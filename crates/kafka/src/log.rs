//! The recent part of Kafka's metadata log, which every node keeps in memory.

pub(crate) mod batch;
mod entry;
pub(crate) mod leader;
pub(crate) mod records;
mod saved;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::Arc;

use dmq_ids::{LogIndex, Term};
use dmq_metadata::{Changes, Image};

pub use self::entry::Backlog;
pub(crate) use self::entry::{Entry, batches};
pub use self::saved::CorruptRecords;

/// A bounded buffer of the applied entries that have records, and the image that follows them.
#[derive(Debug)]
pub struct MetadataLog {
    /// Has no gaps, and ends at the image's end offset.
    entries: VecDeque<Arc<Entry>>,
    /// The sum of the entries' weights.
    weight: usize,
    rows_max: usize,
    /// The source of snapshots. A caller's own image could be at an offset that the buffer does
    /// not continue from.
    image: Image,
    /// Any term of the image's generation.
    term: Term,
}

impl MetadataLog {
    /// Creates an empty buffer that continues from `image`, and keeps about `rows_max` records.
    pub fn new(image: &Image, term: Term, rows_max: usize) -> Self {
        Self {
            entries: VecDeque::new(),
            weight: 0,
            rows_max,
            image: image.clone(),
            term,
        }
    }

    /// Empties the buffer and continues from `image`, after entries were skipped.
    pub fn restart(&mut self, image: &Image, term: Term) {
        *self = Self::new(image, term, self.rows_max);
    }

    /// Appends applied entries. `after` must be the image that follows the last of them.
    ///
    /// Entries before a gap in the offsets are dropped. Enabling Kafka leaves such a gap.
    pub fn append<'a>(
        &mut self,
        entries: impl Iterator<Item = (LogIndex, Term, &'a Changes)>,
        after: &Image,
    ) {
        for (index, term, changes) in entries {
            self.term = term;
            if let Some(entry) = Entry::new(index, term, changes) {
                self.clear_unless_at(entry.offsets().start);
                self.push(entry);
            }
        }
        self.clear_unless_at(after.kafka_offset());
        self.image = after.clone();
    }

    /// Returns the offset of the next record, which is also the high watermark.
    pub fn end_offset(&self) -> u64 {
        self.image.kafka_offset()
    }

    /// Returns the index of the last entry that a broker has in full, given the last offset that it
    /// applied. Returns index 0 if that offset is outside the buffer.
    pub fn index_at(&self, offset: i64) -> LogIndex {
        let kept = self.start_offset()..=self.end_offset();
        let next = u64::try_from(offset).ok().map(|offset| offset + 1);
        let Some(next) = next.filter(|next| kept.contains(next)) else {
            return LogIndex(0);
        };
        let missing = self.entries_from(next).next();
        missing.map_or(self.image.index(), |entry| entry.index().previous())
    }

    /// Returns the end offset of a log whose last entry is `index`, or `None` if that entry is
    /// older than the buffer.
    pub fn offset_after(&self, index: LogIndex) -> Option<u64> {
        if index >= self.image.index() {
            return Some(self.end_offset());
        }
        let count = self.entries.partition_point(|entry| entry.index() <= index);
        Some(self.entries.get(count.checked_sub(1)?)?.offsets().end)
    }

    /// Returns the lowest offset that a broker can fetch from without a snapshot.
    pub fn start_offset(&self) -> u64 {
        let oldest = self.entries.front();
        oldest.map_or(self.end_offset(), |entry| entry.offsets().start)
    }

    /// Returns the entries that have records at or after `offset`, for encoding.
    pub fn backlog(&self, offset: u64) -> Backlog {
        Backlog(self.entries_from(offset).cloned().collect())
    }

    /// Iterates over the entries that have records at or after `offset`.
    pub(crate) fn entries_from(&self, offset: u64) -> impl Iterator<Item = &Arc<Entry>> {
        let is_before = |entry: &Arc<Entry>| entry.offsets().end <= offset;
        let first = self.entries.partition_point(is_before);
        self.entries.range(first..)
    }

    pub(crate) fn image(&self) -> &Image {
        &self.image
    }

    pub(crate) fn term(&self) -> Term {
        self.term
    }

    fn clear_unless_at(&mut self, offset: u64) {
        let newest = self.entries.back();
        if newest.is_some_and(|entry| entry.offsets().end != offset) {
            self.entries.clear();
            self.weight = 0;
        }
    }

    fn push(&mut self, entry: Entry) {
        self.weight += self.weight_of(&entry);
        self.entries.push_back(Arc::new(entry));
        while self.weight > self.rows_max
            && self.entries.len() > 1
            && let Some(oldest) = self.entries.pop_front()
        {
            self.weight -= self.weight_of(&oldest);
        }
    }

    /// An entry counts for at most half of the bound. A larger one would otherwise evict its
    /// predecessors and be evicted by its successor, before any broker has read them.
    fn weight_of(&self, entry: &Entry) -> usize {
        entry.weight().min(self.rows_max / 2).max(1)
    }
}

/// Converts an offset, size or broker epoch to Kafka's signed type. None of them gets near the
/// limit.
pub(crate) fn int64(value: impl TryInto<i64>) -> i64 {
    value.try_into().unwrap_or(i64::MAX)
}

/// Converts an ID, count or epoch to Kafka's signed type, saturating at its limit.
fn int32(value: impl TryInto<i32>) -> i32 {
    value.try_into().unwrap_or(i32::MAX)
}
