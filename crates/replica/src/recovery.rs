//! Forced recovery: an offline operation that starts a new log history from one survivor's state.
//!
//! The survivor applies its whole log, including entries that may be uncommitted. It writes a new
//! data directory next to the old one, and swaps the two as the last step. An interrupted recovery
//! can safely be run again.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dmq_log::{
    Corruption, DataDir, DataDirError, DirectorySwap, Disk, Identity, Incarnation, IoFailure, Log,
    LogError, LogOptions, OpenError, Origin, Record, SnapshotError, SnapshotStore, VerifyError,
    Visit, crash_point, random_directory_id, verify,
};
use dmq_metadata::{ApplyError, LogIndex};
use dmq_raft::{Configuration, EntryId, Term};

use crate::member::{empty_view, restore};
use crate::snapshot::{SnapshotFailure, load};
use crate::{
    Applier, ApplierInput, ApplierStop, CommittedEntries, DriverInput, StartError, View,
    write_snapshot,
};

/// The new history starts this many indexes after the old one, so that values derived from an
/// index, such as broker epochs, keep increasing. [`dmq_metadata::start_new_history_at`] raises the
/// partition epochs.
pub const INDEX_GAP: u64 = 1 << 32;

/// The new history starts this many terms above the survivor's highest term, so that no term used
/// by another member is reused.
pub const TERM_GAP: u64 = 1 << 32;

/// The state of a forced recovery, as found on disk before anything is changed.
pub enum Recovery<D: Disk> {
    /// The directory has not been recovered yet.
    Needed(Survivor<D>),
    /// An earlier run was interrupted between the two renames. Only the second one remains.
    Interrupted(DataDir<D>, Origin),
    /// An earlier run produced this directory, and it has not been used since.
    Done(DataDir<D>, Origin),
}

/// The data directory to recover.
pub struct Survivor<D: Disk> {
    dir: DataDir<D>,
    pub survey: Survey,
    /// The new incarnation. Defaults to the next number with a random nonce.
    pub next: Option<Incarnation>,
}

/// A summary of the state in a member's data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    pub identity: Identity,
    /// The highest known term.
    pub term: Term,
    pub last: EntryId,
    /// The latest snapshot. Everything up to it is committed; later entries may or may not be.
    pub committed: EntryId,
    /// The last configuration in the log, with its index.
    pub configuration: (LogIndex, Configuration),
    /// Corrupt snapshots that are newer than the one in use.
    pub damaged_snapshots: Vec<Corruption>,
}

/// The result of a forced recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryOutcome {
    /// The member's identity in the new history.
    pub identity: Identity,
    /// The history that it was recovered from.
    pub origin: Origin,
    /// Where the old directory was moved, if this run moved it.
    pub kept: Option<PathBuf>,
    /// Whether this run wrote a state that serves Kafka brokers.
    pub serves_kafka: bool,
}

/// Why a directory cannot be recovered. The directory is left unchanged.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    #[error(transparent)]
    Directory(#[from] DataDirError),
    /// An error that would also prevent a normal startup.
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(transparent)]
    Log(#[from] VerifyError),
    #[error("nothing to recover in {}: the node was never part of a quorum", path.display())]
    NoState { path: PathBuf },
    #[error("failed to apply the log: {0}")]
    NotApplied(String),
    /// The term or index is too high to start a new history. No real log gets this far, so the log
    /// is corrupt or forged.
    #[error(
        "cannot recover: the log ends at {last} in term {term}, and advancing the index by {} \
         and the term by {} would overflow",
        INDEX_GAP,
        TERM_GAP
    )]
    NoRoom { last: EntryId, term: Term },
    #[error("failed to generate random numbers: {0}")]
    Random(std::io::Error),
}

impl From<OpenError> for RecoveryError {
    fn from(error: OpenError) -> Self {
        Self::Start(error.into())
    }
}

impl From<LogError> for RecoveryError {
    fn from(error: LogError) -> Self {
        Self::Start(error.into())
    }
}

impl From<SnapshotFailure> for RecoveryError {
    fn from(error: SnapshotFailure) -> Self {
        Self::Start(error.into())
    }
}

impl From<SnapshotError> for RecoveryError {
    fn from(error: SnapshotError) -> Self {
        Self::Start(error.into())
    }
}

impl From<ApplyError> for RecoveryError {
    fn from(error: ApplyError) -> Self {
        Self::NotApplied(error.to_string())
    }
}

impl<D: Disk> Recovery<D> {
    /// Locks and inspects the data directory of a stopped node.
    pub fn find(disk: &D, root: &Path) -> Result<Self, RecoveryError> {
        let dir = match DirectorySwap::open(disk, root)? {
            DirectorySwap::Old(dir) => dir,
            DirectorySwap::Between(dir) => {
                let origin = dir.origin()?.ok_or(DataDirError::NotFormatted {
                    path: dir.path().into(),
                })?;
                return Ok(Self::Interrupted(dir, origin));
            }
        };
        let survey = survey(&dir)?;
        match dir.origin()? {
            Some(origin) if survey.last == origin.begins => Ok(Self::Done(dir, origin)),
            _ => Ok(Self::Needed(Survivor {
                dir,
                survey,
                next: None,
            })),
        }
    }

    pub fn identity(&self) -> &Identity {
        match self {
            Self::Needed(survivor) => survivor.dir.identity(),
            Self::Interrupted(dir, _) | Self::Done(dir, _) => dir.identity(),
        }
    }

    /// Performs the remaining steps of the recovery.
    pub fn finish(self) -> Result<RecoveryOutcome, RecoveryError> {
        match self {
            Self::Needed(survivor) => survivor.recover(),
            Self::Interrupted(dir, origin) => {
                let identity = dir.identity().clone();
                dir.move_into_place()?;
                Ok(RecoveryOutcome {
                    identity,
                    origin,
                    kept: None,
                    serves_kafka: false,
                })
            }
            Self::Done(dir, origin) => Ok(RecoveryOutcome {
                identity: dir.identity().clone(),
                origin,
                kept: None,
                serves_kafka: false,
            }),
        }
    }
}

impl<D: Disk> Survivor<D> {
    fn recover(self) -> Result<RecoveryOutcome, RecoveryError> {
        let Self { dir, survey, next } = self;
        let old = replay_log(&dir)?;
        let mut identity = next_identity(dir.disk(), dir.identity())?;
        identity.incarnation = next.unwrap_or(identity.incarnation);
        let successor = dir.format_successor(&identity)?;
        reach("recover-successor-formatted")?;
        let view = start_new_history(&old, survey.term, &identity)?;
        let origin = Origin {
            incarnation: survey.identity.incarnation,
            directory: survey.identity.directory,
            last: old.last,
            begins: view.last,
        };
        fill(&successor, &view)?;
        reach("recover-successor-filled")?;
        successor.write_origin(&origin)?;
        reach("recover-whole")?;
        let kept = dir.replace(successor)?;
        Ok(RecoveryOutcome {
            identity,
            origin,
            kept: Some(kept),
            serves_kafka: view.image.serves_kafka(),
        })
    }
}

/// Reads the whole directory. The only modification is removing leftovers of an interrupted
/// snapshot.
pub(crate) fn survey<D: Disk>(dir: &DataDir<D>) -> Result<Survey, RecoveryError> {
    let newest = SnapshotStore::open(dir)?.newest()?;
    let snapshot = newest.reader.as_ref().map(|reader| &reader.info().meta);
    let committed = snapshot.map_or(EntryId::ZERO, |meta| meta.last);
    let mut holds = false;
    let log = verify(dir.disk(), dir.path(), &mut |visit| {
        if let Visit::Frame { records, .. } = visit {
            let mut decided = records
                .iter()
                .filter_map(|(_, it)| contains_after(it, committed));
            holds = decided.next_back().unwrap_or(holds);
        }
    })?;
    // If the log does not contain the snapshot's position, its install was interrupted and the
    // snapshot takes precedence.
    let (last, configuration) = match snapshot {
        Some(meta) if !holds => (meta.last, meta.configuration.clone()),
        _ => (log.last, log.configuration),
    };
    if last == EntryId::ZERO {
        let path = dir.path().into();
        return Err(RecoveryError::NoState { path });
    }
    Ok(Survey {
        identity: log.identity,
        term: log.hard_state.term.max(last.term),
        last,
        committed,
        configuration,
        damaged_snapshots: newest.damaged,
    })
}

/// Returns whether the log contains `at` after this record, or `None` if the record does not affect
/// it.
pub(crate) fn contains_after(record: &Record, at: EntryId) -> Option<bool> {
    match record {
        Record::Entry(entry) if entry.index == at.index => Some(entry.term == at.term),
        Record::Truncate(from) if *from <= at.index => Some(false),
        Record::StartAt(start) if start.index == at.index => Some(start.term == at.term),
        _ => None,
    }
}

/// Applies the whole log, including entries that may be uncommitted, and returns the resulting
/// view.
fn replay_log<D: Disk>(dir: &DataDir<D>) -> Result<View, RecoveryError> {
    let (mut log, recovered) = Log::open(dir, LogOptions::default())?;
    let snapshots = SnapshotStore::open(dir)?;
    let view = match &snapshots.newest()?.reader {
        Some(reader) => load(reader)?.0,
        None => empty_view(&dir.identity().cluster_id)?,
    };
    restore(&mut log, recovered, &view)?;
    let range = view.last.index.next()..=log.last().index;
    let mut applier = Applier::new(view, log.reader(), snapshots);
    if !range.is_empty() {
        let entries = Vec::new();
        applier.push(ApplierInput::Apply(CommittedEntries { range, entries }));
    }
    while let Some(output) = applier.work() {
        for message in output.driver {
            if let DriverInput::ApplierStopped(stop) = message {
                return Err(RecoveryError::NotApplied(reason(stop)));
            }
        }
    }
    let view = applier.view().clone();
    check_complete(view.last, log.last())?;
    log.close()?;
    Ok(view)
}

fn reason(stop: ApplierStop) -> String {
    match stop {
        ApplierStop::UnknownEntry(reason) | ApplierStop::Unreadable(reason) => reason,
    }
}

fn reach(point: &'static str) -> Result<(), RecoveryError> {
    let failed = |error| LogError::Fatal(IoFailure::of_point(point, &error)).into();
    crash_point::reach(point).map_err(failed)
}

/// Creates the identity for the new history: the next incarnation and a new directory id. The nonce
/// is random, so that two separately recovered survivors never form a quorum.
pub(crate) fn next_identity<D: Disk>(
    disk: &D,
    ended: &Identity,
) -> Result<Identity, RecoveryError> {
    let random = disk.random().map_err(RecoveryError::Random)?;
    let directory = random_directory_id(disk).map_err(RecoveryError::Random)?;
    let incarnation = Incarnation {
        number: ended.incarnation.number + 1,
        // Nonce 0 is reserved for the first incarnation.
        nonce: random.max(1),
    };
    Ok(Identity {
        incarnation,
        directory,
        ..ended.clone()
    })
}

/// Returns the view that the new history starts with. `term` is the highest known term of the old
/// history.
pub(crate) fn start_new_history(
    old: &View,
    term: Term,
    identity: &Identity,
) -> Result<View, RecoveryError> {
    let last = history_start(old.last, term)?;
    let index = last.index;
    let mut image = old.image.clone();
    dmq_metadata::start_new_history_at(&mut image, index)?;
    let configuration = Configuration {
        voters: BTreeSet::from([identity.member()]),
        ..Configuration::default()
    };
    Ok(View {
        image,
        last,
        configuration: (index, Arc::new(configuration)),
    })
}

/// Returns the position after which the new history starts. `term` is the survivor's highest known
/// term.
fn history_start(last: EntryId, term: Term) -> Result<EntryId, RecoveryError> {
    let above = term.max(last.term).0 + TERM_GAP;
    EntryId::checked(above, last.index.0 + INDEX_GAP).ok_or(RecoveryError::NoRoom { last, term })
}

/// Writes the image to the new directory as a snapshot, and starts the log from it as a normal
/// startup would.
pub(crate) fn fill<D: Disk>(successor: &DataDir<D>, view: &View) -> Result<(), RecoveryError> {
    let snapshots = SnapshotStore::open(successor)?;
    write_snapshot(&snapshots, successor.identity(), view)?;
    let written = load(&snapshots.reader(view.last)?)?.0;
    let (mut log, recovered) = Log::open(successor, LogOptions::default())?;
    restore(&mut log, recovered, &written)?;
    log.close()?;
    check_complete(log.last(), view.last)
}

/// Checks that no entries are missing at the end.
pub(crate) fn check_complete(reached: EntryId, wanted: EntryId) -> Result<(), RecoveryError> {
    if reached == wanted {
        return Ok(());
    }
    let text = format!("stopped at entry {reached}, but the log ends at {wanted}");
    Err(RecoveryError::NotApplied(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_is_rejected_if_the_index_or_term_would_overflow() {
        let last = |term, index| EntryId::new(Term(term), LogIndex(index));
        let begins = history_start(last(3, 7), Term(5)).unwrap();
        assert_eq!(begins, last(5 + TERM_GAP, 7 + INDEX_GAP));
        let (term, index) = (Term::MAX.0 - TERM_GAP, LogIndex::MAX.0 - INDEX_GAP);
        assert!(history_start(last(1, index), Term(term)).is_ok());
        for (last, term) in [(last(1, index + 1), 1), (last(1, 1), term + 1)] {
            let rejected = history_start(last, Term(term));
            assert!(matches!(rejected, Err(RecoveryError::NoRoom { .. })));
        }
    }
}
