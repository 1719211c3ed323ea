//! Reads the state of a stopped member without writing to its data directory, which may therefore
//! be a read-only copy.

use std::path::{Path, PathBuf};

use dmq_log::{
    DataDirError, Disk, Identity, Record, SnapshotError, SnapshotReader, VerifyError, Visit,
};
use dmq_metadata::{Envelope, Image};
use dmq_raft::{Configuration, Entry, EntryId, EntryKind, Term};

use crate::RecoveryError;
use crate::member::{check_start, empty_view};
use crate::recovery::{check_complete, contains_after};
use crate::snapshot::load;

/// The snapshot and log of a stopped member.
pub struct OfflineMember<D: Disk> {
    pub identity: Identity,
    /// The highest known term.
    pub term: Term,
    pub last: EntryId,
    /// The last configuration in the log.
    pub configuration: Configuration,
    snapshot: Option<SnapshotReader<D>>,
    /// The entries after the snapshot.
    entries: Vec<Entry>,
}

/// Why a data directory cannot be read as that of a stopped member.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    #[error("it is not the data directory of a node, which is `<log-dir>/node-<id>`")]
    NotFormatted,
    #[error("the node is still running; stop it first")]
    Running,
    #[error("the node has yielded to another quorum, so its state is outdated: {0}")]
    Superseded(String),
    #[error(transparent)]
    Unreadable(Box<RecoveryError>),
}

impl<D: Disk> OfflineMember<D> {
    /// Reads and verifies the latest intact snapshot and the whole log.
    pub fn read(disk: &D, root: &Path) -> Result<Self, OfflineError> {
        let superseded = dmq_log::superseded(disk, root).map_err(unreadable)?;
        if let Some(reason) = superseded {
            return Err(OfflineError::Superseded(reason));
        }
        let files = dmq_log::snapshot_files(disk, root);
        let files = files.map_err(|error| unreadable(dmq_log::OpenError::from(error)))?;
        let snapshot = newest_intact(disk, &files).map_err(unreadable)?;
        let meta = snapshot.as_ref().map(|reader| &reader.info().meta);
        let committed = meta.map_or(EntryId::ZERO, |meta| meta.last);

        let (mut entries, mut continues) = (Vec::new(), false);
        let log = dmq_log::verify(disk, root, &mut |visit| {
            let Visit::Frame { records, .. } = visit else {
                return;
            };
            for (_, record) in records {
                continues = contains_after(record, committed).unwrap_or(continues);
                collect(&mut entries, record, committed);
            }
        })
        .map_err(|error| match error {
            VerifyError::DataDir(DataDirError::NotFormatted { .. }) => OfflineError::NotFormatted,
            other => unreadable(other),
        })?;
        if log.locked {
            return Err(OfflineError::Running);
        }
        check_start(log.start, committed).map_err(unreadable)?;
        // As at startup, a snapshot whose install was interrupted replaces the log.
        let (last, (_, configuration)) = match meta {
            Some(meta) if !continues => {
                entries.clear();
                (meta.last, meta.configuration.clone())
            }
            _ => (log.last, log.configuration),
        };
        Ok(Self {
            identity: log.identity,
            term: log.hard_state.term.max(last.term),
            last,
            configuration,
            snapshot,
            entries,
        })
    }

    /// Applies the whole log, including entries that may be uncommitted.
    pub fn replay(self) -> Result<Image, RecoveryError> {
        let view = match &self.snapshot {
            Some(reader) => load(reader)?.0,
            None => empty_view(&self.identity.cluster_id)?,
        };
        let (mut image, mut reached) = (view.image, view.last);
        for entry in self.entries {
            let index = entry.index;
            if entry.kind == EntryKind::Command {
                let envelope = Envelope::decode(&entry.payload).map_err(|error| {
                    RecoveryError::NotApplied(format!("failed to decode entry {index}: {error}"))
                })?;
                dmq_metadata::apply(&mut image, index, &envelope)?;
            } else {
                dmq_metadata::advance(&mut image, index)?;
            }
            reached = entry.id();
        }
        check_complete(reached, self.last)?;
        Ok(image)
    }
}

fn unreadable(error: impl Into<RecoveryError>) -> OfflineError {
    OfflineError::Unreadable(Box::new(error.into()))
}

/// Opens the first of `files` that is not corrupt.
fn newest_intact<D: Disk>(
    disk: &D,
    files: &[PathBuf],
) -> Result<Option<SnapshotReader<D>>, SnapshotError> {
    let mut readers = files.iter().map(|file| SnapshotReader::open(disk, file));
    let found = readers.find(|reader| !matches!(reader, Err(SnapshotError::Corrupt(_))));
    found.transpose()
}

/// Applies a record of the log to the list of the entries after `snapshot`.
fn collect(entries: &mut Vec<Entry>, record: &Record, snapshot: EntryId) {
    let first_removed = match record {
        Record::Entry(entry) if entry.index > snapshot.index => return entries.push(entry.clone()),
        Record::Truncate(from) => *from,
        Record::StartAt(start) => start.index.next(),
        _ => return,
    };
    entries.truncate(entries.partition_point(|entry| entry.index < first_removed));
}

#[cfg(test)]
mod tests {
    use dmq_raft::LogIndex;

    use super::*;

    fn at(term: u64, index: u64) -> EntryId {
        EntryId::new(Term(term), LogIndex(index))
    }

    fn entry(term: u64, index: u64) -> Record {
        Record::Entry(Entry {
            index: LogIndex(index),
            term: Term(term),
            kind: EntryKind::Noop,
            payload: bytes::Bytes::new(),
        })
    }

    #[test]
    fn replay_skips_entries_that_were_truncated_or_are_in_the_snapshot() {
        let records = [
            entry(1, 1),
            entry(1, 2),
            entry(1, 3),
            Record::StartAt(at(1, 3)),
            entry(1, 4),
            entry(1, 5),
            Record::Truncate(LogIndex(4)),
            entry(2, 4),
            entry(2, 5),
            Record::StartAt(at(2, 4)),
        ];
        let mut entries = Vec::new();
        for record in &records {
            collect(&mut entries, record, at(1, 2));
        }
        let found: Vec<EntryId> = entries.iter().map(Entry::id).collect();
        assert_eq!(found, [at(1, 3), at(2, 4)]);
    }
}
