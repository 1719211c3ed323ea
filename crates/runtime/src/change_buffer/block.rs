//! Consecutive entries of the change buffer, which are compressed while no reader needs them.

use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use dmq_metadata::encoding::{decode_change, encode_change};
use dmq_metadata::{FeatureLevel, LogIndex, TopicName};
use prost::Message;

use super::{ChangeRecord, LoggedRow, first_from};

const ZSTD_LEVEL: i32 = 1;

#[derive(Debug)]
pub(super) struct Block {
    /// The index of the last entry.
    pub(super) last: LogIndex,
    pub(super) last_weight: usize,
    pub(super) weight: usize,
    /// Shared by all readers. Empty only if `compressed` is set.
    expanded: Mutex<Vec<Arc<ChangeRecord>>>,
    compressed: OnceLock<Box<[u8]>>,
}

/// A row before compression. The format never leaves the process.
#[derive(Message)]
struct EncodedRow {
    /// Set on the first row of each entry.
    #[prost(uint64, optional, tag = "1")]
    index: Option<u64>,
    #[prost(string, optional, tag = "2")]
    topic: Option<String>,
    #[prost(bytes = "vec", tag = "3")]
    change: Vec<u8>,
    #[prost(uint32, optional, tag = "4")]
    level: Option<u32>,
}

impl Block {
    /// Returns `None` if there are no entries.
    pub(super) fn new(entries: Vec<Arc<ChangeRecord>>, weight: usize) -> Option<Self> {
        let last = entries.last()?;
        Some(Self {
            last: last.index,
            last_weight: last.weight(),
            weight,
            expanded: Mutex::new(entries),
            compressed: OnceLock::new(),
        })
    }

    /// Returns the first entry at or after `index`, or `None` if the block cannot be decoded.
    ///
    /// Expanding the block releases the `previous` one, so that a reader of the whole buffer does
    /// not leave all of it expanded.
    pub(super) fn first_from(
        &self,
        index: LogIndex,
        previous: Option<&Self>,
    ) -> Option<Arc<ChangeRecord>> {
        let mut expanded = self.expanded();
        if expanded.is_empty() {
            if let Some(previous) = previous {
                previous.release();
            }
            *expanded = decode(self.compressed.get()?)
                .inspect_err(|error| tracing::error!(%error, "failed to decode buffered changes"))
                .ok()?;
        }
        first_from(&expanded, index)
    }

    /// Compresses the entries if they are new, and frees them unless a reader is using one.
    pub(super) fn compress(&self) {
        if self.compressed.get().is_none() {
            let entries = self.expanded().clone();
            match zstd::bulk::compress(&encode(&entries), ZSTD_LEVEL) {
                // A copy, because shrinking the worst-case buffer would fragment the heap.
                Ok(bytes) => drop(self.compressed.set(bytes.as_slice().into())),
                Err(error) => tracing::warn!(%error, "failed to compress buffered changes"),
            }
        }
        self.release();
    }

    /// Keeps the entries while a reader holds one, or each slow reader would have its own copy.
    fn release(&self) {
        // If the lock is taken, a reader is using the block.
        if let Ok(mut expanded) = self.expanded.try_lock()
            && self.compressed.get().is_some()
            && expanded.iter().all(|entry| Arc::strong_count(entry) == 1)
        {
            *expanded = Vec::new();
        }
    }

    fn expanded(&self) -> MutexGuard<'_, Vec<Arc<ChangeRecord>>> {
        self.expanded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of expanded entries, and the compressed size.
    #[cfg(test)]
    pub(super) fn usage(&self) -> (usize, usize) {
        let bytes = self.compressed.get().map_or(0, |bytes| bytes.len());
        (self.expanded().len(), bytes)
    }
}

fn encode(entries: &[Arc<ChangeRecord>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for entry in entries {
        let mut index = Some(entry.index.0);
        for row in &entry.rows {
            let (topic, change, level) = match row {
                LoggedRow::OfTopic(name, change) => (Some(name.to_string()), Some(change), None),
                LoggedRow::Other(change) => (None, Some(change), None),
                LoggedRow::Level(level) => (None, None, Some(level.0)),
            };
            let row = EncodedRow {
                index: index.take(),
                topic,
                change: change.map_or_default(encode_change),
                level,
            };
            bytes.extend(row.encode_length_delimited_to_vec());
        }
    }
    bytes
}

fn decode(compressed: &[u8]) -> Result<Vec<Arc<ChangeRecord>>, Box<dyn Error>> {
    let bytes = zstd::decode_all(compressed)?;
    let mut unread = bytes.as_slice();
    let mut entries = Vec::new();
    while !unread.is_empty() {
        let row = EncodedRow::decode_length_delimited(&mut unread)?;
        entries.extend(row.index.map(|index| ChangeRecord {
            index: LogIndex(index),
            rows: Vec::with_capacity(1),
        }));
        let entry = entries.last_mut().ok_or("the first row has no index")?;
        entry.rows.push(match (row.level, row.topic) {
            (Some(level), _) => LoggedRow::Level(FeatureLevel(level)),
            (None, None) => LoggedRow::Other(decode_change(&row.change)?),
            (None, Some(name)) => {
                LoggedRow::OfTopic(TopicName::parse(&name)?, decode_change(&row.change)?)
            }
        });
    }
    Ok(entries.into_iter().map(Arc::new).collect())
}
