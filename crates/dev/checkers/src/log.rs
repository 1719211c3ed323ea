//! Reconstructs the committed log of a run from the members' data directories.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context as _;
use bytes::Bytes;
use dmq_log::{FileDisk, Record, Visit, verify};
use dmq_raft::{Entry, EntryId, LogIndex};

/// Every committed entry, by index.
#[derive(Clone, Debug, Default)]
pub struct CommittedLog {
    entries: BTreeMap<u64, Entry>,
    wrong: Vec<String>,
}

impl CommittedLog {
    /// Adds a committed entry. Records a violation if a different entry already has its index.
    pub fn push(&mut self, entry: &Entry) {
        match self.entries.get(&entry.index.0) {
            Some(known) if known != entry => {
                let index = entry.index;
                self.wrong.push(format!(
                    "conflicting entries at {index}: {known:?} and {entry:?}"
                ));
            }
            Some(_) => {}
            None => drop(self.entries.insert(entry.index.0, entry.clone())),
        }
    }

    pub fn get(&self, index: u64) -> Option<&Entry> {
        self.entries.get(&index)
    }

    /// Returns the inconsistencies found while building the log.
    pub fn wrong(&self) -> &[String] {
        &self.wrong
    }
}

/// The entries observed in the members' logs, both during the run and after shutdown.
///
/// After shutdown, every entry up to the commit index is known to be committed. For a purged index,
/// however, several entries may have been observed, and the committed one is not necessarily the
/// last one seen or the one with the highest term: an entry from a later term can be replaced by
/// one from an earlier term (Raft dissertation, figure 3.7). By the Log Matching property, an entry
/// determines all entries before it, so the committed log is recovered by following each entry back
/// to its observed predecessor.
#[derive(Clone, Debug, Default)]
pub struct SeenLogs {
    seen: BTreeMap<EntryId, SeenEntry>,
    committed: CommittedLog,
}

#[derive(Clone, Debug)]
struct SeenEntry {
    entry: Entry,
    before: Option<EntryId>,
}

impl SeenLogs {
    /// Records the entries in a member's data directory (`<log-dir>/node-<id>`). The member may be
    /// running, in which case the valid prefix of its log is read. This captures entries before
    /// they are purged.
    pub fn absorb(&mut self, directory: &Path) {
        // Reading fails if a segment is purged concurrently, but the entries read so far are valid.
        let _ = self.read(directory);
    }

    /// Records every entry that the log has held and returns the log's final state.
    fn read(&mut self, directory: &Path) -> anyhow::Result<LiveLog> {
        let mut log = LiveLog::default();
        let mut take = |record: &Record| {
            if let Some((entry, before)) = log.take(record) {
                self.see(entry, before);
            }
        };
        verify(&FileDisk, directory, &mut |visit| {
            if let Visit::Frame { records, .. } = visit {
                for (_, record) in records {
                    take(record);
                }
            }
        })?;
        Ok(log)
    }

    /// Records an entry and its predecessor, if known.
    fn see(&mut self, entry: &Entry, before: Option<EntryId>) {
        let id = entry.id();
        let Some(known) = self.seen.get_mut(&id) else {
            // The payload is a slice of the frame. Copy it so that the frame can be freed.
            let payload = Bytes::copy_from_slice(&entry.payload);
            let entry = Entry {
                payload,
                ..entry.clone()
            };
            self.seen.insert(id, SeenEntry { entry, before });
            return;
        };
        let wrong = &mut self.committed.wrong;
        if known.entry != *entry {
            let known = &known.entry;
            wrong.push(format!(
                "conflicting entries at {id}: {known:?} and {entry:?}"
            ));
        }
        match (known.before, before) {
            (Some(one), Some(other)) if one != other => {
                wrong.push(format!("{id} has two predecessors: {one} and {other}"));
            }
            (None, Some(_)) => known.before = before,
            _ => {}
        }
    }

    /// Records a member's data directory after its final shutdown, treating entries up to `commit`
    /// as committed.
    pub fn absorb_final(
        &mut self,
        member: &str,
        directory: &Path,
        commit: u64,
    ) -> anyhow::Result<()> {
        let log = self
            .read(directory)
            .with_context(|| format!("failed to read the log of {member}"))?;
        for index in log.start.index.0 + 1..=commit {
            match log.entries.get(&index) {
                Some(entry) => self.committed.push(entry),
                None => self
                    .committed
                    .wrong
                    .push(format!("{member} has no entry at index {index}")),
            }
        }
        Ok(())
    }

    /// Returns the committed log, made up of the final logs and their observed predecessors. The
    /// oldest entries are missing if they were purged before they were observed.
    #[must_use]
    pub fn committed(mut self) -> CommittedLog {
        let mut next = self.committed.entries.values().next_back().map(Entry::id);
        while let Some(before) = next.and_then(|id| self.seen.get(&id)?.before) {
            if let Some(seen) = self.seen.get(&before) {
                self.committed.push(&seen.entry);
            }
            next = Some(before);
        }
        self.committed
    }
}

/// A log that is rebuilt by replaying its records in order.
#[derive(Default)]
struct LiveLog {
    start: EntryId,
    entries: BTreeMap<u64, Entry>,
}

impl LiveLog {
    /// Applies a record. For an entry record, returns the entry and its predecessor, if known.
    fn take<'a>(&mut self, record: &'a Record) -> Option<(&'a Entry, Option<EntryId>)> {
        match record {
            Record::Entry(entry) => {
                let before = self.position(entry.index.previous());
                self.entries.insert(entry.index.0, entry.clone());
                return Some((entry, before));
            }
            Record::Truncate(from) => drop(self.entries.split_off(&from.0)),
            Record::StartAt(at) if self.position(at.index) == Some(*at) => {
                self.entries.split_off(&at.index.next().0);
            }
            Record::StartAt(at) => {
                self.entries.clear();
                self.start = *at;
            }
            Record::HardState(_) | Record::Configuration(..) => {}
        }
        None
    }

    fn position(&self, index: LogIndex) -> Option<EntryId> {
        let start = (self.start.index == index).then_some(self.start);
        start.or_else(|| self.entries.get(&index.0).map(Entry::id))
    }
}

#[cfg(test)]
mod tests {
    use dmq_raft::{EntryKind, Term};

    use super::*;

    fn entry(index: u64, term: u64) -> Entry {
        Entry {
            index: LogIndex(index),
            term: Term(term),
            kind: EntryKind::Command,
            payload: format!("{index} of {term}").into(),
        }
    }

    fn id(index: u64, term: u64) -> EntryId {
        EntryId::new(Term(term), LogIndex(index))
    }

    /// Records `entries` as if they had been read from a data directory.
    fn see(seen: &mut SeenLogs, entries: &[Entry]) {
        let mut log = LiveLog::default();
        for record in entries.iter().cloned().map(Record::Entry) {
            if let Some((entry, before)) = log.take(&record) {
                seen.see(entry, before);
            }
        }
    }

    /// A leads term 2 and writes entry 2 locally. B leads term 3, writes its own entry 2 locally
    /// and crashes. A then leads term 4 and commits its original entry 2. The entry from term 3 was
    /// observed but never committed.
    #[test]
    fn uncommitted_entry_from_later_term_is_ignored() {
        let kept = [entry(1, 1), entry(2, 2), entry(3, 4)];
        let given_up = [entry(1, 1), entry(2, 3)];
        for order in [[&kept[..], &given_up], [&given_up, &kept]] {
            let mut seen = SeenLogs::default();
            for log in order {
                see(&mut seen, log);
            }
            seen.committed.push(&kept[2]);
            let log = seen.committed();
            assert_eq!(log.wrong(), &[] as &[String]);
            let found: Vec<_> = (1..=3).filter_map(|index| log.get(index)).collect();
            assert_eq!(found, kept.iter().collect::<Vec<_>>());
        }
    }

    #[test]
    fn conflicting_committed_entries_are_detected() {
        let mut log = CommittedLog::default();
        log.push(&entry(5, 2));
        log.push(&entry(5, 2));
        assert!(log.wrong().is_empty());
        log.push(&entry(5, 3));
        assert_eq!(log.wrong().len(), 1);
    }

    #[test]
    fn conflicting_payload_or_predecessor_is_detected() {
        let mut seen = SeenLogs::default();
        see(&mut seen, &[entry(1, 1), entry(2, 2)]);
        see(&mut seen, &[entry(1, 1), entry(2, 2)]);
        assert!(seen.committed.wrong().is_empty());
        let other = Entry {
            payload: "other".into(),
            ..entry(2, 2)
        };
        seen.see(&other, Some(id(1, 1)));
        assert_eq!(seen.committed.wrong().len(), 1);
        seen.see(&entry(2, 2), Some(id(1, 2)));
        assert_eq!(seen.committed.wrong().len(), 2);
    }

    #[test]
    fn live_log_replays_records() {
        let mut log = LiveLog::default();
        let mut take = |record: Record| log.take(&record).and_then(|(_, before)| before);
        assert_eq!(take(Record::Entry(entry(1, 1))), Some(EntryId::ZERO));
        assert_eq!(take(Record::Entry(entry(2, 1))), Some(id(1, 1)));
        take(Record::Truncate(LogIndex(2)));
        assert_eq!(take(Record::Entry(entry(2, 3))), Some(id(1, 1)));
        take(Record::StartAt(id(1, 1)));
        assert_eq!(
            take(Record::Entry(entry(3, 4))),
            None,
            "truncated after index 1"
        );
        take(Record::StartAt(id(9, 4)));
        assert_eq!(take(Record::Entry(entry(10, 5))), Some(id(9, 4)));
        assert_eq!(log.entries.keys().copied().collect::<Vec<_>>(), [10]);
    }
}
