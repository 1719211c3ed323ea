//! An applied entry that has records. It is encoded on first use, which frees its rows, and all
//! brokers share the bytes.

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use dmq_ids::{LogIndex, Term};
use dmq_metadata::kafka::{BATCH_RECORDS, Span, has_records};
use dmq_metadata::{Change, Changes, FeatureLevel};

use super::batch::Writer;
use super::records;
use crate::epoch;

/// This many bytes of a config value count as one extra record towards the buffer's bound.
const RECORD_BYTES: usize = 200;

type Batches = Option<Box<[Bytes]>>;

pub(crate) struct Entry {
    index: LogIndex,
    offsets: Range<u64>,
    config_weight: usize,
    batches: LazyLock<Batches, Box<dyn FnOnce() -> Batches + Send>>,
}

/// Entries to encode ahead of their first use, or to save, without holding the log's lock.
#[derive(Debug)]
pub struct Backlog(pub(super) Vec<Arc<Entry>>);

impl Backlog {
    /// Encodes the entries. Their records take much less memory than rows that the image has since
    /// replaced.
    pub fn encode(self) {
        for entry in self.0 {
            LazyLock::force(&entry.batches);
        }
    }
}

impl Entry {
    /// Returns `None` if the changes have no records.
    pub(super) fn new(index: LogIndex, term: Term, changes: &Changes) -> Option<Self> {
        let span = changes.kafka.as_deref()?.clone();
        // The buffer's bound does not count the other rows.
        let rows = changes.rows.iter().filter(|row| has_records(row));
        let rows: Vec<Change> = rows.cloned().collect();
        let level = changes.feature_level;
        Some(Self {
            index,
            offsets: span.offsets.clone(),
            config_weight: config_weight(&span, &rows),
            batches: LazyLock::new(Box::new(move || encode(term, level, &span, &rows))),
        })
    }

    /// Creates an entry that was encoded earlier. `weight` is what [`Self::weight`] returned.
    pub(super) fn encoded(
        index: LogIndex,
        offsets: Range<u64>,
        weight: usize,
        batches: Box<[Bytes]>,
    ) -> Self {
        let mut entry = Self {
            index,
            offsets,
            config_weight: 0,
            batches: LazyLock::new(Box::new(|| Some(batches))),
        };
        entry.config_weight = weight.saturating_sub(entry.record_count());
        entry
    }

    pub(super) fn index(&self) -> LogIndex {
        self.index
    }

    pub(crate) fn offsets(&self) -> &Range<u64> {
        &self.offsets
    }

    pub(crate) fn record_count(&self) -> usize {
        self.records_before(self.offsets.end)
    }

    pub(super) fn weight(&self) -> usize {
        self.record_count() + self.config_weight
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
        let batches = self.batches.as_deref()?;
        batches.get(self.records_before(offset) / BATCH_RECORDS..)
    }

    fn records_before(&self, offset: u64) -> usize {
        let count = offset.saturating_sub(self.offsets.start);
        usize::try_from(count).unwrap_or(usize::MAX)
    }
}

fn config_weight(span: &Span, rows: &[Change]) -> usize {
    let edits = span.topics.iter().flat_map(|topic| &topic.configs);
    let of_topics = edits.filter_map(|(_, value)| value.as_ref());
    let others = rows.iter().filter_map(|row| match row {
        Change::PutProperty(property) => Some(&property.value),
        _ => None,
    });
    let values = of_topics.chain(others);
    values.map(|value| value.len() / RECORD_BYTES).sum()
}

fn encode(term: Term, level: FeatureLevel, span: &Span, rows: &[Change]) -> Batches {
    let records = records::of_entry(level, rows, span)?;
    if records.len() as u64 != span.offsets.end - span.offsets.start {
        return None;
    }
    let mut writer = Writer::new(span.offsets.start, epoch::batch(term), span.timestamp.0);
    for record in &records {
        writer.push(record);
    }
    let (bytes, starts) = writer.finish();
    let ends = starts.iter().skip(1).copied().chain([bytes.len()]);
    let bounds = starts.iter().copied().zip(ends);
    Some(bounds.map(|(start, end)| bytes.slice(start..end)).collect())
}

impl fmt::Debug for Entry {
    /// Omits the records, which can contain sensitive configs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Entry {{ {}, {:?} }}", self.index, self.offsets)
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
