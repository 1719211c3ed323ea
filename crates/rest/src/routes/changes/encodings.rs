//! Caches the JSON of recently read rows. All streams share the cache, regardless of format and
//! filter.
//!
//! Rows are encoded on demand, in blocks, so the applier does no extra work and rows that are never
//! read use no memory.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use dmq_metadata::LogIndex;
use dmq_runtime::change_buffer::{ChangeRecord, LoggedRow};

use super::filter::render;

/// Number of rows that are encoded together as one block.
pub(super) const BLOCK_ROWS: usize = 128;
/// Per-block memory overhead for allocations and cache keys.
const BLOCK_OVERHEAD_BYTES: usize = 192;

/// A FIFO cache of encoded blocks.
#[derive(Debug)]
pub(super) struct Encodings {
    bytes_max: usize,
    cache: Mutex<Cache>,
}

/// The JSON of up to [`BLOCK_ROWS`] consecutive rows.
#[derive(Debug)]
pub(super) struct Block {
    json: Vec<u8>,
    /// The start offset of each row in `json`, followed by the end offset of the last row.
    bounds: Vec<usize>,
}

/// An entry's index, and the position of the block's first row within that entry.
type Key = (LogIndex, usize);

#[derive(Debug, Default)]
struct Cache {
    blocks: BTreeMap<Key, Arc<Block>>,
    order: VecDeque<Key>,
    bytes: usize,
    #[cfg(test)]
    encoded_rows: usize,
}

impl Encodings {
    /// Creates a cache limited to `bytes_max`. It always keeps the newest block, even if that alone
    /// exceeds the limit.
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            cache: Mutex::default(),
        }
    }

    /// Returns the block that contains `row`. Encoding happens under the lock, so concurrent
    /// readers do not duplicate the work.
    pub(super) fn block(&self, entry: &ChangeRecord, row: usize) -> Arc<Block> {
        let first = row - row % BLOCK_ROWS;
        let key = (entry.index, first);
        let mut cache = self.lock();
        if let Some(block) = cache.blocks.get(&key) {
            return Arc::clone(block);
        }
        let end = entry.rows.len().min(first + BLOCK_ROWS);
        let block = Arc::new(Block::encode(&entry.rows[first..end]));
        cache.insert(key, Arc::clone(&block), self.bytes_max);
        block
    }

    /// Returns the total number of rows encoded so far.
    #[cfg(test)]
    pub(super) fn encoded_rows(&self) -> usize {
        self.lock().encoded_rows
    }

    fn lock(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cache {
    fn insert(&mut self, key: Key, block: Arc<Block>, bytes_max: usize) {
        #[cfg(test)]
        {
            self.encoded_rows += block.bounds.len() - 1;
        }
        self.bytes += block.bytes();
        while self.bytes > bytes_max
            && let Some(oldest) = self.order.pop_front()
        {
            self.bytes -= self.blocks.remove(&oldest).map_or(0, |old| old.bytes());
        }
        self.order.push_back(key);
        self.blocks.insert(key, block);
    }
}

impl Block {
    fn encode(rows: &[LoggedRow]) -> Self {
        let mut json = Vec::new();
        let mut bounds = Vec::with_capacity(rows.len() + 1);
        bounds.push(0);
        for row in rows {
            if let Some(shown) = render(row) {
                // Strings, numbers and lists always serialise.
                drop(serde_json::to_writer(&mut json, &shown));
            }
            bounds.push(json.len());
        }
        json.shrink_to_fit();
        Self { json, bounds }
    }

    /// Returns the JSON of the row at this position in the entry, or `None` if the row is hidden
    /// from readers.
    pub(super) fn row(&self, row: usize) -> Option<&[u8]> {
        let offset = row % BLOCK_ROWS;
        let json = &self.json[self.bounds[offset]..self.bounds[offset + 1]];
        (!json.is_empty()).then_some(json)
    }

    fn bytes(&self) -> usize {
        BLOCK_OVERHEAD_BYTES + self.json.len() + size_of_val(self.bounds.as_slice())
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::FeatureLevel;

    use super::*;

    /// Builds an entry in which each row's feature level equals its position.
    fn entry(index: u64, rows: u32) -> ChangeRecord {
        let rows = (0..rows).map(|row| LoggedRow::Level(FeatureLevel(row)));
        ChangeRecord {
            index: LogIndex(index),
            rows: rows.collect(),
        }
    }

    #[test]
    fn cache_stays_within_its_limit_and_reencodes_evicted_rows() {
        const BYTES_MAX: usize = 20_000;
        let encodings = Encodings::new(BYTES_MAX);
        let entries = [entry(1, 1), entry(2, 1_000), entry(3, 129)];
        for entry in entries.iter().chain(&entries) {
            for row in 0..entry.rows.len() {
                let expected = format!(r#"{{"kind":"featureLevel","featureLevel":{row}}}"#);
                let block = encodings.block(entry, row);
                assert_eq!(block.row(row), Some(expected.as_bytes()));
                let cache = encodings.lock();
                let held: usize = cache.blocks.values().map(|block| block.bytes()).sum();
                assert!(held <= BYTES_MAX, "{held}");
                assert_eq!((cache.bytes, cache.order.len()), (held, cache.blocks.len()));
            }
        }
        assert_eq!(encodings.encoded_rows(), 2 * 1_130);
    }

    #[test]
    fn block_larger_than_the_cache_is_still_shared() {
        let (encodings, entry) = (Encodings::new(1), entry(1, 100));
        let first = encodings.block(&entry, 0);
        assert!(Arc::ptr_eq(&first, &encodings.block(&entry, 99)));
    }
}
