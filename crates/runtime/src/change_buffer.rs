//! In-memory buffer of recent metadata changes, for clients that follow the change stream. The
//! applier never waits for a reader; the oldest entries are evicted when the buffer is full.
//!
//! The applier only groups entries into blocks. Another thread compresses those, and a reader
//! expands the block that it needs.

mod block;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use dmq_metadata::{
    Change, Changes, FeatureLevel, Image, LogIndex, Scope, Topic, TopicId, TopicName,
};

use self::block::Block;

/// The weight at which a block is complete. Larger blocks compress better, but delay their reader.
const BLOCK_WEIGHT: usize = 512;
/// Blocks are evicted whole, so a small buffer has lighter blocks, and at least this many.
const BLOCKS_MIN: usize = 256;
/// This many bytes of config values count as one extra row towards the limit.
const ROW_BYTES: usize = 200;

/// The changes made by the most recent log entries.
#[derive(Debug)]
pub struct ChangeLog {
    weight_max: usize,
    retained: Mutex<Retained>,
}

/// The changes made by one log entry.
#[derive(Debug, PartialEq, Eq)]
pub struct ChangeRecord {
    pub index: LogIndex,
    /// The changed rows in order, excluding idempotency records and move jobs.
    pub rows: Vec<LoggedRow>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoggedRow {
    /// A topic or partition change, with the topic's name.
    OfTopic(TopicName, Change),
    /// Any other change, including that of a deleted topic's partition, which only brokers need.
    Other(Change),
    /// A feature level change.
    Level(FeatureLevel),
}

/// The result of [`ChangeLog::next`].
#[derive(Debug)]
pub enum Next {
    /// The first entry at or after the requested index that changed something.
    Entry(Arc<ChangeRecord>),
    /// There are no further changes up to this index.
    NothingUpTo(LogIndex),
    /// The requested index has been evicted. Only entries after this index are retained.
    Compacted(LogIndex),
}

#[derive(Debug, Default)]
struct Retained {
    /// `blocks` and `newest` hold every entry after this index that changed something.
    after: LogIndex,
    /// Index of the last applied entry.
    last: LogIndex,
    blocks: VecDeque<Arc<Block>>,
    /// The entries that follow the blocks, and do not fill one yet.
    newest: Vec<Arc<ChangeRecord>>,
    newest_weight: usize,
    /// The weight of all entries.
    weight: usize,
}

impl ChangeLog {
    /// Creates a buffer that starts after `index` and retains about `rows_max` rows.
    pub fn new(index: LogIndex, rows_max: usize) -> Self {
        Self {
            weight_max: rows_max,
            retained: Mutex::new(Retained::starting_after(index)),
        }
    }

    /// Clears the buffer after a snapshot has replaced the image, because the changes up to `index`
    /// are unknown.
    pub fn restart(&self, index: LogIndex) {
        let _old = std::mem::replace(&mut *self.retained(), Retained::starting_after(index));
    }

    /// Records the entries that turned `before` into `after`.
    pub fn record<'a>(
        &self,
        before: &Image,
        after: &Image,
        entries: impl Iterator<Item = (LogIndex, &'a Changes)>,
    ) {
        let mut names = Names {
            images: [before, after],
            written: BTreeMap::new(),
        };
        let mut level = before.feature_level();
        let mut new = Vec::new();
        for (index, changes) in entries {
            names.learn(changes);
            let mut rows = Vec::with_capacity(changes.rows.len());
            rows.extend(changes.rows.iter().filter_map(|change| names.row(change)));
            if std::mem::replace(&mut level, changes.feature_level) != level {
                rows.push(LoggedRow::Level(level));
            }
            if !rows.is_empty() {
                new.push(Arc::new(ChangeRecord { index, rows }));
            }
        }
        // Free the evicted rows after releasing the lock.
        let _dropped = self.retained().extend(new, after.index(), self.weight_max);
    }

    /// Returns the next changes for a reader that has seen everything before `index`.
    pub fn next(&self, index: LogIndex) -> Next {
        let retained = self.retained();
        if index <= retained.after {
            return Next::Compacted(retained.after);
        }
        let position = retained.blocks.partition_point(|block| block.last < index);
        let Some(block) = retained.blocks.get(position).cloned() else {
            let entry = first_from(&retained.newest, index);
            return entry.map_or(Next::NothingUpTo(retained.last), Next::Entry);
        };
        let previous = position.checked_sub(1);
        let previous = previous.and_then(|previous| retained.blocks.get(previous).cloned());
        // Decoding must not delay the applier.
        drop(retained);
        let entry = block.first_from(index, previous.as_deref());
        entry.map_or(Next::Compacted(block.last), Next::Entry)
    }

    /// Compresses the new blocks, and frees the expanded rows that no reader is using. Call it
    /// regularly, from a thread that may block.
    pub fn compress(&self) {
        let blocks: Vec<_> = self.retained().blocks.iter().map(Arc::downgrade).collect();
        for block in blocks.iter().filter_map(Weak::upgrade) {
            // The next change evicts a block that exceeds the limit by itself.
            if block.weight <= self.weight_max {
                block.compress();
            }
        }
    }

    fn retained(&self) -> MutexGuard<'_, Retained> {
        self.retained.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LoggedRow {
    /// Returns the changes that would build `image` from an empty one.
    pub fn all_of(image: &Image) -> impl Iterator<Item = Self> {
        let names = Names {
            images: [image; 2],
            written: BTreeMap::new(),
        };
        let rows = image
            .as_changes()
            .filter(|change| !matches!(change, Change::PutTopic(topic) if topic.is_deleted()))
            .filter_map(move |change| names.row(&change));
        std::iter::once(Self::Level(image.feature_level())).chain(rows)
    }

    fn weight(&self) -> usize {
        let bytes = match self {
            Self::OfTopic(_, Change::PutTopic(topic)) => {
                topic.configs.iter().map(|(_, value)| value.len()).sum()
            }
            Self::Other(Change::PutProperty(property)) => property.value.len(),
            _ => 0,
        };
        1 + bytes / ROW_BYTES
    }
}

impl ChangeRecord {
    fn weight(&self) -> usize {
        1 + self.rows.iter().map(LoggedRow::weight).sum::<usize>()
    }
}

impl Retained {
    fn starting_after(index: LogIndex) -> Self {
        Self {
            after: index,
            last: index,
            ..Self::default()
        }
    }

    /// Adds entries and returns the evicted blocks. New entries are kept even if they exceed the
    /// limit, so a reader that keeps up never misses any.
    fn extend(
        &mut self,
        new: Vec<Arc<ChangeRecord>>,
        last: LogIndex,
        weight_max: usize,
    ) -> Vec<Arc<Block>> {
        self.last = last;
        let mut dropped = Vec::new();
        if new.is_empty() {
            return dropped;
        }
        self.weight += new.iter().map(|entry| entry.weight()).sum::<usize>();
        // A block stays for as long as its last entry is within the limit.
        let is_surplus =
            |block: &Block, weight| weight - block.weight + block.last_weight > weight_max;
        while let Some(oldest) = self
            .blocks
            .pop_front_if(|block| is_surplus(block, self.weight))
        {
            self.weight -= oldest.weight;
            self.after = oldest.last;
            dropped.push(oldest);
        }
        let block_weight = BLOCK_WEIGHT.min(weight_max / BLOCKS_MIN);
        for entry in new {
            self.newest_weight += entry.weight();
            self.newest.push(entry);
            if self.newest_weight >= block_weight {
                let weight = std::mem::take(&mut self.newest_weight);
                let block = Block::new(std::mem::take(&mut self.newest), weight);
                self.blocks.extend(block.map(Arc::new));
            }
        }
        dropped
    }
}

/// Returns the first of `entries` at or after `index`.
fn first_from(entries: &[Arc<ChangeRecord>], index: LogIndex) -> Option<Arc<ChangeRecord>> {
    let position = entries.partition_point(|entry| entry.index < index);
    entries.get(position).cloned()
}

/// Resolves topic names for partition rows and deletions, which carry only the topic ID.
struct Names<'a> {
    /// The earlier one first.
    images: [&'a Image; 2],
    /// Topics written between the two images. A topic that was created and then deleted is in
    /// neither image.
    written: BTreeMap<TopicId, Arc<Topic>>,
}

impl Names<'_> {
    fn learn(&mut self, changes: &Changes) {
        for change in &changes.rows {
            if let Change::PutTopic(topic) = change {
                self.written.insert(topic.id, Arc::clone(topic));
            }
        }
    }

    fn row(&self, change: &Change) -> Option<LoggedRow> {
        let name = match change {
            Change::PutTopic(topic) => topic.name.clone(),
            Change::PutPartition(partition) => match self.topic(partition.topic_id)? {
                topic if topic.is_deleted() => return Some(LoggedRow::Other(change.clone())),
                topic => topic.name.clone(),
            },
            Change::DeleteTopic(id) => self.topic(*id)?.name.clone(),
            Change::DeletePartitions(_)
            | Change::PutDedup(_)
            | Change::DeleteDedup(_)
            | Change::PutEvent(_)
            | Change::DeleteEvent(_) => {
                return None;
            }
            // No reader sees a plan, which would evict the changes that readers need.
            Change::PutProperty(row) if row.scope == Scope::MoveJobs => return None,
            Change::DeleteProperty(key) if key.scope == Scope::MoveJobs => return None,
            _ => return Some(LoggedRow::Other(change.clone())),
        };
        Some(LoggedRow::OfTopic(name, change.clone()))
    }

    fn topic(&self, id: TopicId) -> Option<&Arc<Topic>> {
        let stored = || self.images.iter().find_map(|image| image.topic_by_id(id));
        self.written.get(&id).or_else(stored)
    }
}
