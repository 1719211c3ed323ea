//! Forced recovery (DESIGN 6.1): one survivor begins a new log history with its own state, offline.
//!
//! The survivor applies its whole log, also entries that may not be committed. It writes a new data directory beside
//! the old one, and swaps the two in the last step. A recovery that was killed is run again.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dmq_log::{
    Corruption, DataDir, DataDirError, Disk, Identity, Incarnation, IoFailure, Log, LogError,
    LogOptions, OpenError, Origin, Record, SnapshotError, SnapshotStore, Succession, VerifyError,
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

/// The new history begins so many indexes after the old one. So everything that is derived from an index, like epochs
/// of brokers, is higher than in the old history. [`dmq_metadata::begin_anew_at`] raises the epochs of partitions.
pub const INDEX_GAP: u64 = 1 << 32;

/// The new history begins so many terms above the highest one that the survivor knows. So no term of the other members
/// is used again.
pub const TERM_GAP: u64 = 1 << 32;

/// The state of a forced recovery. Nothing is changed yet.
pub enum Recovery<D: Disk> {
    /// The old directory must be recovered.
    Needed(Survivor<D>),
    /// An earlier run was killed between the two renames. Only the second one is missing.
    Interrupted(DataDir<D>, Origin),
    /// The directory comes from an earlier run, and was not used since.
    Done(DataDir<D>, Origin),
}

/// The directory that is to be recovered.
pub struct Survivor<D: Disk> {
    dir: DataDir<D>,
    /// What it knows.
    pub survey: Survey,
    /// The incarnation that begins. `None`: the next number with new random bits.
    pub next: Option<Incarnation>,
}

/// What a member can tell from its own directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    /// Cluster, history and member.
    pub identity: Identity,
    /// The highest term that it knows.
    pub term: Term,
    /// Its last entry.
    pub last: EntryId,
    /// The newest snapshot. Everything up to here was committed; about later entries the disk does not say.
    pub committed: EntryId,
    /// The configuration in force at the end of the log, and the index of its entry.
    pub configuration: (LogIndex, Configuration),
    /// Damaged snapshots that are newer than the one in use.
    pub damaged_snapshots: Vec<Corruption>,
}

/// What a forced recovery has made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The member of the new history.
    pub identity: Identity,
    /// Where it came from.
    pub origin: Origin,
    /// Where this run put the old directory.
    pub kept: Option<PathBuf>,
}

/// Why a directory cannot be recovered. The directory is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The data directory cannot be used.
    #[error(transparent)]
    Directory(#[from] DataDirError),
    /// A member could not start from this directory either.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The log cannot be read.
    #[error(transparent)]
    Log(#[from] VerifyError),
    /// There is nothing to recover.
    #[error("{} holds no state: the node was never part of a quorum", path.display())]
    NoState {
        /// The directory.
        path: PathBuf,
    },
    /// An entry of the log was not applied.
    #[error("the log cannot be applied: {0}")]
    NotApplied(String),
    /// Terms or indexes are too high for a new history. No real log gets there, so this one is damaged or made up.
    #[error(
        "the log ends at {last} in term {term}; a new history would begin {} indexes and {} terms later, beyond the \
        limits of a log",
        INDEX_GAP,
        TERM_GAP
    )]
    NoRoom {
        /// The old history's last entry.
        last: EntryId,
        /// The highest term that the survivor knows.
        term: Term,
    },
    /// The system gave no random numbers.
    #[error("no random numbers: {0}")]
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
    /// Reads the directory of a node that does not run, and locks it.
    pub fn find(disk: &D, root: &Path) -> Result<Self, RecoveryError> {
        let dir = match Succession::open(disk, root)? {
            Succession::Old(dir) => dir,
            Succession::Between(dir) => {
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

    /// Whose directory it is.
    pub fn identity(&self) -> &Identity {
        match self {
            Self::Needed(survivor) => survivor.dir.identity(),
            Self::Interrupted(dir, _) | Self::Done(dir, _) => dir.identity(),
        }
    }

    /// Does what is left to do.
    pub fn finish(self) -> Result<Recovered, RecoveryError> {
        match self {
            Self::Needed(survivor) => survivor.recover(),
            Self::Interrupted(dir, origin) => {
                let identity = dir.identity().clone();
                dir.take_place()?;
                Ok(Recovered {
                    identity,
                    origin,
                    kept: None,
                })
            }
            Self::Done(dir, origin) => Ok(Recovered {
                identity: dir.identity().clone(),
                origin,
                kept: None,
            }),
        }
    }
}

impl<D: Disk> Survivor<D> {
    fn recover(self) -> Result<Recovered, RecoveryError> {
        let Self { dir, survey, next } = self;
        let old = whole_image(&dir)?;
        let mut identity = next_life(dir.disk(), dir.identity())?;
        identity.incarnation = next.unwrap_or(identity.incarnation);
        let successor = dir.format_successor(&identity)?;
        reach("recover-successor-formatted")?;
        let view = begin_anew(&old, survey.term, &identity)?;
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
        Ok(Recovered {
            identity,
            origin,
            kept: Some(kept),
        })
    }
}

/// Reads everything. The only change is that it removes what an interrupted snapshot left.
pub(crate) fn survey<D: Disk>(dir: &DataDir<D>) -> Result<Survey, RecoveryError> {
    let newest = SnapshotStore::open(dir)?.newest()?;
    let snapshot = newest.reader.as_ref().map(|reader| &reader.info().meta);
    let committed = snapshot.map_or(EntryId::ZERO, |meta| meta.last);
    let mut holds = false;
    let log = verify(dir.disk(), dir.path(), &mut |visit| {
        if let Visit::Frame { records, .. } = visit {
            let mut decided = records.iter().filter_map(|(_, it)| decides(it, committed));
            holds = decided.next_back().unwrap_or(holds);
        }
    })?;
    // If the log does not hold the snapshot, its install was interrupted. The snapshot counts.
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

/// Whether the log holds this position after the record; `None` if the record says nothing about it.
fn decides(record: &Record, at: EntryId) -> Option<bool> {
    match record {
        Record::Entry(entry) if entry.index == at.index => Some(entry.term == at.term),
        Record::Truncate(from) if *from <= at.index => Some(false),
        Record::StartAt(start) if start.index == at.index => Some(start.term == at.term),
        _ => None,
    }
}

/// The image with the whole log applied, also with entries that may not be committed.
fn whole_image<D: Disk>(dir: &DataDir<D>) -> Result<View, RecoveryError> {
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
    whole(view.last, log.last())?;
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

/// The identity in the new history: the next incarnation and a new directory id. The incarnation has random bits, so
/// that two survivors that were both recovered never form a quorum.
pub(crate) fn next_life<D: Disk>(disk: &D, ended: &Identity) -> Result<Identity, RecoveryError> {
    let random = disk.random().map_err(RecoveryError::Random)?;
    let directory = random_directory_id(disk).map_err(RecoveryError::Random)?;
    let incarnation = Incarnation {
        number: ended.incarnation.number + 1,
        // The first history has 0.
        nonce: random.max(1),
    };
    Ok(Identity {
        incarnation,
        directory,
        ..ended.clone()
    })
}

/// The image where the new history begins. `term` is the highest one that is known of the old history.
pub(crate) fn begin_anew(
    old: &View,
    term: Term,
    identity: &Identity,
) -> Result<View, RecoveryError> {
    let last = beginning(old.last, term)?;
    let index = last.index;
    let mut image = old.image.clone();
    dmq_metadata::begin_anew_at(&mut image, index)?;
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

/// The position after which the new history begins. `term` is the highest one that the survivor knows.
fn beginning(last: EntryId, term: Term) -> Result<EntryId, RecoveryError> {
    let above = term.max(last.term).0 + TERM_GAP;
    EntryId::checked(above, last.index.0 + INDEX_GAP).ok_or(RecoveryError::NoRoom { last, term })
}

/// Writes the image into the new directory, and begins its log there in the same way as a start.
pub(crate) fn fill<D: Disk>(successor: &DataDir<D>, view: &View) -> Result<(), RecoveryError> {
    let snapshots = SnapshotStore::open(successor)?;
    write_snapshot(&snapshots, successor.identity(), view)?;
    let written = load(&snapshots.reader(view.last)?)?.0;
    let (mut log, recovered) = Log::open(successor, LogOptions::default())?;
    restore(&mut log, recovered, &written)?;
    log.close()?;
    whole(log.last(), view.last)
}

/// Checks that nothing is missing at the end.
fn whole(reached: EntryId, wanted: EntryId) -> Result<(), RecoveryError> {
    if reached == wanted {
        return Ok(());
    }
    let text =
        format!("the last applied entry is {reached}, and the last one of the log is {wanted}");
    Err(RecoveryError::NotApplied(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_history_begins_within_what_a_log_may_hold_or_not_at_all() {
        let last = |term, index| EntryId::new(Term(term), LogIndex(index));
        let begins = beginning(last(3, 7), Term(5)).unwrap();
        assert_eq!(begins, last(5 + TERM_GAP, 7 + INDEX_GAP));
        let (term, index) = (Term::MAX.0 - TERM_GAP, LogIndex::MAX.0 - INDEX_GAP);
        assert!(beginning(last(1, index), Term(term)).is_ok());
        for (last, term) in [(last(1, index + 1), 1), (last(1, 1), term + 1)] {
            let refused = beginning(last, Term(term));
            assert!(matches!(refused, Err(RecoveryError::NoRoom { .. })));
        }
    }
}
