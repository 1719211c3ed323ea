//! An applied entry that has records. It is encoded on first use, and all brokers share the bytes.

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use dmq_ids::{LogIndex, Term};
use dmq_metadata::kafka::{BATCH_RECORDS, Span, has_records};
use dmq_metadata::{Change, Changes, FeatureLevel};

use super::batch::Writer;
use super::records;
use crate::epoch;

pub(crate) struct Entry {
    index: LogIndex,
    epoch: i32,
    level: FeatureLevel,
    span: Span,
    /// Only those that have records, because the buffer's bound does not count the others.
    rows: Vec<Change>,
    batches: OnceLock<Option<Vec<Bytes>>>,
}

impl Entry {
    /// Returns `None` if the changes have no records.
    pub(super) fn new(index: LogIndex, term: Term, changes: &Changes) -> Option<Self> {
        let span = changes.kafka.as_deref()?.clone();
        let rows = changes.rows.iter().filter(|row| has_records(row));
        Some(Self {
            index,
            epoch: epoch::batch(term),
            level: changes.feature_level,
            span,
            rows: rows.cloned().collect(),
            batches: OnceLock::new(),
        })
    }

    pub(super) fn index(&self) -> LogIndex {
        self.index
    }

    pub(crate) fn offsets(&self) -> &Range<u64> {
        &self.span.offsets
    }

    pub(crate) fn record_count(&self) -> usize {
        self.records_before(self.span.offsets.end)
    }

    /// Whether one of the entry's batches starts at `offset`, which must be within the entry.
    pub(crate) fn starts_batch(&self, offset: u64) -> bool {
        self.records_before(offset).is_multiple_of(BATCH_RECORDS)
    }

    /// Returns the batches from the one that contains `offset`, or all if `offset` is earlier.
    ///
    /// Returns `None` if the records do not fill the offsets that `apply` counted. That would be a
    /// bug, and sending them would corrupt the log of every broker.
    pub(crate) fn batches_from(&self, offset: u64) -> Option<&[Bytes]> {
        let batches = self.batches.get_or_init(|| self.encode()).as_deref()?;
        batches.get(self.records_before(offset) / BATCH_RECORDS..)
    }

    fn records_before(&self, offset: u64) -> usize {
        let count = offset.saturating_sub(self.span.offsets.start);
        usize::try_from(count).unwrap_or(usize::MAX)
    }

    fn encode(&self) -> Option<Vec<Bytes>> {
        let records = records::of_entry(self.level, &self.rows, &self.span.topics)?;
        if records.len() != self.record_count() {
            return None;
        }
        let mut writer = Writer::new(self.span.offsets.start, self.epoch, self.span.timestamp.0);
        for record in &records {
            writer.push(record);
        }
        let (bytes, starts) = writer.finish();
        let ends = starts.iter().skip(1).copied().chain([bytes.len()]);
        let bounds = starts.iter().copied().zip(ends);
        Some(bounds.map(|(start, end)| bytes.slice(start..end)).collect())
    }
}

impl fmt::Debug for Entry {
    /// Omits the records, which can contain sensitive configs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Entry {{ {}, {:?} }}", self.index, self.span.offsets)
    }
}

/// Selects whole batches from `offset` up to `bytes_max`. The first batch is exempt from that limit,
/// so that the broker always makes progress.
pub(crate) fn batches(entries: &[Arc<Entry>], offset: u64, bytes_max: usize) -> Option<Vec<Bytes>> {
    let mut chosen: Vec<Bytes> = Vec::new();
    let mut size = 0;
    'entries: for entry in entries {
        for batch in entry.batches_from(offset)? {
            size += batch.len();
            if size > bytes_max && !chosen.is_empty() {
                break 'entries;
            }
            chosen.push(batch.clone());
        }
    }
    Some(chosen)
}
