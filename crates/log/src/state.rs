//! The in-memory state of the log, built by applying its records in order. The writer and recovery
//! share this code, so a recovered log always matches the one that was written.

use std::collections::{BTreeMap, VecDeque};

use dmq_raft::{
    Configuration, ENTRY_OVERHEAD_BYTES, EntryId, EntryKind, EntryMeta, HardState, LogIndex, Term,
};

/// The metadata and on-disk location of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Slot {
    pub(crate) term: Term,
    /// Sequence number of the segment.
    pub(crate) segment: u64,
    /// Byte offset of the record within the segment.
    pub(crate) offset: u32,
    pub(crate) payload_bytes: u32,
    /// CRC32C of the record, computed when it was written or recovered.
    pub(crate) crc: u32,
    pub(crate) kind: EntryKind,
}

/// The effect of one record on the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// Appends an entry. A configuration entry also carries its decoded configuration.
    Entry(LogIndex, Slot, Option<Configuration>),
    /// Sets the term and vote.
    HardState(HardState),
    /// Removes this entry and all later ones.
    Truncate(LogIndex),
    /// Truncates the log after this position if the log contains it. Otherwise, resets the log to
    /// start there.
    StartAt(EntryId),
    /// Sets the configuration in effect at the preceding start point.
    Configuration(LogIndex, Configuration),
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Contents {
    pub(crate) hard_state: HardState,
    start: EntryId,
    /// `slots[0]` is the first entry after `start`.
    slots: VecDeque<Slot>,
    /// The configuration in effect at `start` and all later ones, keyed by entry index.
    configurations: BTreeMap<LogIndex, Configuration>,
    entries_bytes: u64,
}

impl Contents {
    /// Returns the start point, i.e. the position before the first entry.
    pub(crate) fn start(&self) -> EntryId {
        self.start
    }

    /// Returns the position of the last entry, or the start point if the log is empty.
    pub(crate) fn last(&self) -> EntryId {
        let index = LogIndex(self.start.index.0 + self.slots.len() as u64);
        EntryId::new(
            self.slots.back().map_or(self.start.term, |slot| slot.term),
            index,
        )
    }

    /// Returns the total size of the entries in bytes, as `raft` counts it.
    pub(crate) fn entries_bytes(&self) -> u64 {
        self.entries_bytes
    }

    pub(crate) fn slot(&self, index: LogIndex) -> Option<&Slot> {
        let position = index.0.checked_sub(self.start.index.0)?.checked_sub(1)?;
        self.slots.get(usize::try_from(position).ok()?)
    }

    /// Returns the term of the entry or start point at `index`.
    pub(crate) fn term_at(&self, index: LogIndex) -> Option<Term> {
        if index == self.start.index {
            return Some(self.start.term);
        }
        self.slot(index).map(|slot| slot.term)
    }

    /// Returns the configuration in effect at `index`, with the index of its entry. Returns an
    /// empty configuration if there is none yet.
    pub(crate) fn configuration_at(&self, index: LogIndex) -> (LogIndex, Configuration) {
        let found = self.configurations.range(..=index).next_back();
        found.map_or_default(|(at, configuration)| (*at, configuration.clone()))
    }

    /// Returns the per-entry metadata that `raft` needs.
    pub(crate) fn entry_metas(&self) -> Vec<EntryMeta> {
        let mut index = self.start.index;
        let meta = |slot: &Slot| {
            index = index.next();
            let configuration = match slot.kind {
                EntryKind::Configuration => self.configurations.get(&index).cloned(),
                EntryKind::Noop | EntryKind::Command => None,
            };
            let size_bytes = slot.payload_bytes as usize + ENTRY_OVERHEAD_BYTES;
            EntryMeta {
                term: slot.term,
                kind: slot.kind,
                size_bytes,
                configuration,
            }
        };
        self.slots.iter().map(meta).collect()
    }

    /// Applies a change. If it violates an invariant, returns the reason and leaves the log
    /// unchanged.
    pub(crate) fn apply(&mut self, change: Change) -> Result<(), &'static str> {
        match change {
            Change::Entry(index, slot, configuration) => self.push(index, slot, configuration),
            Change::HardState(state) => self.set_hard_state(state),
            Change::Truncate(from) => self.truncate(from),
            Change::StartAt(at) => {
                self.start_at(at);
                Ok(())
            }
            Change::Configuration(index, configuration) => {
                if index > self.last().index {
                    return Err("configuration index is after the start point");
                }
                self.configurations.insert(index, configuration);
                Ok(())
            }
        }
    }

    fn push(
        &mut self,
        index: LogIndex,
        slot: Slot,
        configuration: Option<Configuration>,
    ) -> Result<(), &'static str> {
        let last = self.last();
        check_entry(last, self.hard_state, EntryId::new(slot.term, index))?;
        if let Some(configuration) = configuration {
            self.configurations.insert(index, configuration);
        }
        self.entries_bytes += slot_bytes(&slot);
        self.slots.push_back(slot);
        Ok(())
    }

    fn set_hard_state(&mut self, state: HardState) -> Result<(), &'static str> {
        check_hard_state(self.hard_state, state)?;
        self.hard_state = state;
        Ok(())
    }

    fn truncate(&mut self, from: LogIndex) -> Result<(), &'static str> {
        if from <= self.start.index || from > self.last().index {
            return Err("truncation index is outside the log");
        }
        self.truncate_after(from.previous());
        Ok(())
    }

    fn start_at(&mut self, at: EntryId) {
        if self.term_at(at.index) == Some(at.term) {
            self.truncate_after(at.index);
        } else {
            *self = Self {
                hard_state: self.hard_state,
                start: at,
                ..Self::default()
            };
        }
    }

    fn truncate_after(&mut self, last: LogIndex) {
        while self.last().index > last {
            if let Some(slot) = self.slots.pop_back() {
                self.entries_bytes -= slot_bytes(&slot);
            }
        }
        self.configurations.split_off(&last.next());
    }

    /// Returns what the start point would be after purging all segments before `first_kept`.
    pub(crate) fn start_without(&self, first_kept: u64) -> EntryId {
        let gone = self.slots.partition_point(|slot| slot.segment < first_kept);
        match gone.checked_sub(1).and_then(|last| self.slots.get(last)) {
            Some(slot) => EntryId::new(slot.term, LogIndex(self.start.index.0 + gone as u64)),
            None => self.start,
        }
    }

    /// Returns the index of the last entry stored in this segment or an older one.
    pub(crate) fn last_within(&self, sequence: u64) -> Option<LogIndex> {
        let last = self.start_without(sequence + 1).index;
        (last > self.start.index).then_some(last)
    }

    /// Drops the entries up to `start`, which must come from [`Self::start_without`].
    pub(crate) fn forget(&mut self, start: EntryId) {
        debug_assert_eq!(self.term_at(start.index), Some(start.term));
        let (index, configuration) = self.configuration_at(start.index);
        while self.start.index < start.index {
            let Some(slot) = self.slots.pop_front() else {
                break;
            };
            self.entries_bytes -= slot_bytes(&slot);
            self.start = EntryId::new(slot.term, self.start.index.next());
        }
        self.configurations = self.configurations.split_off(&start.index.next());
        self.configurations.insert(index, configuration);
    }
}

/// Checks that `entry` may follow `last`. A term must be persisted before its entries (Raft
/// dissertation, figure 3.1).
pub(crate) fn check_entry(
    last: EntryId,
    hard_state: HardState,
    entry: EntryId,
) -> Result<(), &'static str> {
    if entry.index != last.index.next() {
        return Err("entry index is not contiguous with the previous entry");
    }
    if entry.term < last.term {
        return Err("entry term is lower than that of the previous entry");
    }
    if entry.term > hard_state.term {
        return Err("entry term is higher than the persisted term");
    }
    Ok(())
}

/// Checks that `new` may replace `old`: the term never decreases, and a vote never changes within a
/// term.
pub(crate) fn check_hard_state(old: HardState, new: HardState) -> Result<(), &'static str> {
    if new.term < old.term {
        return Err("hard state term is lower than the persisted term");
    }
    if new.term == old.term && old.vote.is_some() && new.vote != old.vote {
        return Err("vote changed within a term");
    }
    Ok(())
}

fn slot_bytes(slot: &Slot) -> u64 {
    u64::from(slot.payload_bytes) + ENTRY_OVERHEAD_BYTES as u64
}
