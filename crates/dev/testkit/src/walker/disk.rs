//! A model of a member's log. Each member has two: the durable log and the log as the core sees it.

use dmq_raft::{
    Entry, EntryId, EntryKind, EntryMeta, HardState, LogIndex, Persist, Restored, Term,
};

use super::payloads::{Payloads, Slot};

/// The index of a configuration entry, and the configuration's number in the [`Payloads`].
pub(crate) type ConfigurationAt = (LogIndex, u32);

/// A snapshot file. Only its position and configuration are modelled.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SnapshotFile {
    pub(crate) last: EntryId,
    pub(crate) configuration: ConfigurationAt,
}

/// A log, together with the term, the vote and the latest snapshot file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk {
    pub(crate) hard: HardState,
    pub(crate) start: EntryId,
    base: ConfigurationAt,
    slots: Vec<Slot>,
    /// The configuration entries in `slots`.
    later: Vec<ConfigurationAt>,
    pub(crate) snapshot: Option<SnapshotFile>,
}

impl Disk {
    /// Applies a write, in field order.
    pub(crate) fn take(&mut self, write: &Persist, payloads: &mut Payloads) {
        self.hard = write.hard_state.unwrap_or(self.hard);
        if let Some(start) = &write.start {
            let (index, configuration) = &start.configuration;
            self.begin_at(start.last, (*index, payloads.intern(configuration)));
        }
        if let Some(from) = write.truncate_from {
            self.truncate(from);
        }
        for entry in &write.entries {
            assert!(
                entry.index == self.last().index.next(),
                "entries must be consecutive"
            );
            let slot = payloads.slot(entry);
            self.push(entry.index, slot);
        }
    }

    fn push(&mut self, index: LogIndex, slot: Slot) {
        if slot.kind == EntryKind::Configuration {
            self.later.push((index, slot.content));
        }
        self.slots.push(slot);
    }

    fn truncate(&mut self, from: LogIndex) {
        assert!(
            from > self.start.index,
            "truncation at {from} is before the start of the log"
        );
        self.slots
            .truncate(offset(self.start.index, from.previous()));
        while self.later.pop_if(|(index, _)| *index >= from).is_some() {}
    }

    /// Copies `other` into `self`, reusing the existing allocations.
    pub(crate) fn copy(&mut self, other: &Self) {
        (self.hard, self.start, self.base) = (other.hard, other.start, other.base);
        self.slots.clone_from(&other.slots);
        self.later.clone_from(&other.later);
        self.snapshot = other.snapshot;
    }

    pub(crate) fn last(&self) -> EntryId {
        let term = self.slots.last().map_or(self.start.term, |slot| slot.term);
        EntryId::new(term, LogIndex(self.start.index.0 + self.slots.len() as u64))
    }

    pub(crate) fn term_at(&self, index: LogIndex) -> Option<Term> {
        match index.cmp(&self.start.index) {
            std::cmp::Ordering::Less => None,
            std::cmp::Ordering::Equal => Some(self.start.term),
            std::cmp::Ordering::Greater => {
                let at = offset(self.start.index, index) - 1;
                self.slots.get(at).map(|slot| slot.term)
            }
        }
    }

    /// Returns the entries from `first` to `last`, or `None` if any is missing.
    pub(crate) fn range(
        &self,
        first: LogIndex,
        last: LogIndex,
        payloads: &Payloads,
    ) -> Option<Vec<Entry>> {
        if first <= self.start.index {
            return None;
        }
        let from = offset(self.start.index, first) - 1;
        let slots = self.slots.get(from..offset(self.start.index, last))?;
        let indexes = (first.0..).map(LogIndex);
        let entries = indexes.zip(slots);
        Some(
            entries
                .map(|(index, slot)| payloads.entry(index, *slot))
                .collect(),
        )
    }

    /// Whether the entry `id` is in the log or covered by a snapshot.
    pub(crate) fn keeps(&self, id: EntryId) -> bool {
        let inside = self
            .snapshot
            .is_some_and(|file| file.last.index >= id.index);
        inside || self.start.index >= id.index || self.term_at(id.index) == Some(id.term)
    }

    /// Returns the highest index in the log or the snapshot.
    pub(crate) fn reach(&self) -> LogIndex {
        let snapshot = self.snapshot.map_or(LogIndex(0), |file| file.last.index);
        self.last().index.max(snapshot)
    }

    /// Returns the configuration that is active at `index`.
    pub(crate) fn configuration_at(&self, index: LogIndex) -> ConfigurationAt {
        let found = self.later.iter().rev().find(|(at, _)| *at <= index);
        *found.unwrap_or(&self.base)
    }

    /// Returns the latest configuration.
    pub(crate) fn active(&self) -> ConfigurationAt {
        *self.later.last().unwrap_or(&self.base)
    }

    /// Returns the total size of the entries after `index`.
    pub(crate) fn bytes_after(&self, index: LogIndex, payloads: &Payloads) -> u64 {
        let open = self.slots.iter().skip(offset(self.start.index, index));
        open.map(|slot| meta(*slot, payloads).size_bytes as u64)
            .sum()
    }

    /// Discards the entries up to `index`, which must be in the log.
    pub(crate) fn purge(&mut self, index: LogIndex) {
        let configuration = self.configuration_at(index);
        if let Some(term) = self.term_at(index) {
            self.slots.drain(..offset(self.start.index, index));
            self.later.retain(|(at, _)| *at > index);
            (self.start, self.base) = (EntryId::new(term, index), configuration);
        }
    }

    /// Returns the state that a restart recovers. If the snapshot's last entry is not in the log,
    /// the log is reset to start there, which completes an interrupted installation.
    pub(crate) fn recover(&mut self, payloads: &Payloads) -> Restored {
        let missing = |file: &SnapshotFile| self.term_at(file.last.index) != Some(file.last.term);
        let below = |file: &SnapshotFile| file.last.index < self.start.index;
        if let Some(file) = self.snapshot.filter(|file| missing(file) && !below(file)) {
            self.begin_at(file.last, file.configuration);
        }
        let snapshot = self.snapshot.map(|file| file.last);
        let commit = snapshot.map_or(LogIndex(0), |last| last.index);
        let (index, configuration) = self.base;
        Restored {
            hard_state: self.hard,
            start: self.start,
            start_configuration: (index, payloads.configuration(configuration).clone()),
            entries: self
                .slots
                .iter()
                .map(|slot| meta(*slot, payloads))
                .collect(),
            commit,
            applied: commit,
            snapshot,
        }
    }

    fn begin_at(&mut self, start: EntryId, configuration: ConfigurationAt) {
        (self.start, self.base) = (start, configuration);
        self.slots.clear();
        self.later.clear();
    }
}

/// Returns the number of entries after `start`, up to and including `index`.
fn offset(start: LogIndex, index: LogIndex) -> usize {
    usize::try_from(index.0.saturating_sub(start.0)).unwrap_or(usize::MAX)
}

fn meta(slot: Slot, payloads: &Payloads) -> EntryMeta {
    let is_configuration = slot.kind == EntryKind::Configuration;
    EntryMeta {
        term: slot.term,
        kind: slot.kind,
        size_bytes: payloads.entry(LogIndex(0), slot).size_bytes(),
        configuration: is_configuration.then(|| payloads.configuration(slot.content).clone()),
    }
}
