//! Member startup: builds the four parts from a data directory.

use std::sync::Arc;

use dmq_log::{
    CommitHint, Corruption, DataDir, DataDirError, Disk, Log, LogError, LogOptions, LogReader,
    OpenError, RecoveredLog, RecoveryReport, SnapshotError, SnapshotStore, SpareMaker,
};
use dmq_metadata::{ClusterId, Image, Rejection};
use dmq_raft::{
    ConfigError, Configuration, EntryId, EntryKind, EntryMeta, IoSeq, LogIndex, MemberId, Persist,
    Raft, Restored, StartPoint,
};

use crate::snapshot::{SnapshotFailure, load};
use crate::{
    Applier, Driver, DriverStart, KnownCommit, LogWriter, MemberIdentity, ProjectorFeed, Settings,
    View,
};

/// A started member: its four parts, and the handles that the runtime shares with them.
pub struct Member<D: Disk> {
    pub driver: Driver,
    pub writer: LogWriter<D>,
    pub applier: Applier<D>,
    pub feed: ProjectorFeed,
    /// The view to publish before the first message.
    pub view: View,
    /// Used to fill appends and to verify the store's position.
    pub reader: LogReader<D>,
    /// Used by the snapshot thread and by snapshot transfers.
    pub snapshots: SnapshotStore<D>,
    /// Used by the thread that preallocates segments.
    pub spares: SpareMaker<D>,
    /// Used by the thread that periodically syncs the commit hint.
    pub commit_hint: CommitHint<D>,
    /// The index of the snapshot that the image was loaded from, or 0. There are no change sets up
    /// to this index.
    pub image_from: LogIndex,
    /// The findings of log recovery.
    pub report: RecoveryReport,
    /// Corrupt snapshots that are newer than the one in use.
    pub damaged_snapshots: Vec<Corruption>,
}

/// Why a member failed to start. A failed start loses no data.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("{0}")]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Directory(#[from] DataDirError),
    /// The log is corrupt or unreadable.
    #[error(transparent)]
    Log(#[from] OpenError),
    /// Writing a snapshot's start point failed.
    #[error(transparent)]
    Write(#[from] LogError),
    /// A snapshot file is corrupt or unreadable.
    #[error(transparent)]
    Snapshot(#[from] SnapshotFailure),
    /// The data directory has an invalid cluster id.
    #[error("{0}")]
    ClusterId(Rejection),
    /// The entries between the latest intact snapshot and the log are lost. The member must be
    /// wiped and rejoin.
    #[error(
        "entries are missing: the log starts after {start}, but the latest intact snapshot is at \
         {snapshot}; wipe this node and add it again"
    )]
    MissingSnapshot {
        /// The position before the log's first entry.
        start: EntryId,
        /// The latest intact snapshot, or zero if there is none.
        snapshot: EntryId,
    },
    /// The log and the snapshot must come from different histories, because both positions were
    /// committed and terms never decrease. The member must be wiped and rejoin.
    #[error(
        "the log (starting after {start}) and the latest snapshot (at {snapshot}) belong to \
         different histories; wipe this node and add it again"
    )]
    OtherHistory {
        /// The position before the log's first entry.
        start: EntryId,
        /// The latest intact snapshot.
        snapshot: EntryId,
    },
}

impl From<SnapshotError> for StartError {
    fn from(error: SnapshotError) -> Self {
        Self::Snapshot(error.into())
    }
}

impl<D: Disk> Member<D> {
    /// Recovers the log and image from a data directory, completing any interrupted snapshot
    /// install. All state passed to the core is durable.
    pub fn open(
        dir: &DataDir<D>,
        mut settings: Settings,
        options: LogOptions,
    ) -> Result<Self, StartError> {
        let identity = identity_of(dir);
        settings.raft.id = identity.member;
        settings.raft.validate()?;
        let (mut log, recovered) = Log::open(dir, options)?;
        let snapshots = SnapshotStore::open(dir)?;
        let newest = snapshots.newest()?;
        let (view, snapshot_bytes) = match &newest.reader {
            Some(reader) => load(reader)?,
            None => (empty_view(&identity.cluster_id)?, 0),
        };
        let report = recovered.report.clone();
        let mut restored = restore(&mut log, recovered, &view)?;
        let commit_hint = dir.commit_hint();
        let known = commit_hint
            .read()
            .and_then(|hinted| known_commit(&restored, hinted));
        if let Some(known) = known {
            restored.commit = known.committed;
        }
        let pinned = dir.pinned()?;
        let was_member = was_member(&restored, identity.member);
        let raft = Raft::new(settings.raft.clone(), restored);
        let start = DriverStart {
            identity,
            pinned,
            raft,
            view: view.clone(),
            snapshot_bytes,
            known,
            was_member,
        };
        let feed = ProjectorFeed::new(view.clone()).with_queue_limit(settings.feed_bytes);
        let mut driver = Driver::new(settings, start);
        if let Some(damaged) = newest.damaged.first() {
            driver.newer_snapshot_damaged(damaged.to_string());
        }
        if newest.reader.is_some() && view.configuration.1.is_empty() {
            driver.replace_snapshot_without_voters();
        }
        if let Some(reason) = dir.superseded()? {
            driver.supersede(reason);
        }
        let (reader, spares) = (log.reader(), log.spares());
        // Without a commit hint, any entry in the log may already have been applied.
        let replayed = known.map_or_else(|| reader.last().index, |known| known.committed);
        Ok(Self {
            driver,
            writer: LogWriter::new(log),
            applier: Applier::new(view.clone(), reader.clone(), snapshots.clone())
                .auditing_after(replayed),
            feed,
            commit_hint,
            image_from: view.last.index,
            view,
            reader,
            snapshots,
            spares,
            report,
            damaged_snapshots: newest.damaged,
        })
    }
}

fn identity_of<D: Disk>(dir: &DataDir<D>) -> MemberIdentity {
    let identity = dir.identity();
    MemberIdentity {
        cluster_id: identity.cluster_id.clone(),
        incarnation: identity.incarnation,
        member: identity.member(),
    }
}

/// Returns the view before the first entry.
pub(crate) fn empty_view(cluster_id: &str) -> Result<View, StartError> {
    let cluster_id = ClusterId::parse(cluster_id).map_err(StartError::ClusterId)?;
    let configuration = (LogIndex(0), Arc::new(Configuration::default()));
    Ok(View {
        image: Image::new(cluster_id),
        last: EntryId::ZERO,
        configuration,
    })
}

/// Builds the core's initial state. If the log does not contain the snapshot's position, the
/// process exited after receiving the snapshot but before writing its start point, so the start
/// point is written now.
pub(crate) fn restore<D: Disk>(
    log: &mut Log<D>,
    recovered: RecoveredLog,
    view: &View,
) -> Result<Restored, StartError> {
    let snapshot = view.last;
    check_start(recovered.start, snapshot)?;
    let mut restored = Restored {
        hard_state: recovered.hard_state,
        commit: snapshot.index,
        applied: snapshot.index,
        snapshot: (snapshot != EntryId::ZERO).then_some(snapshot),
        ..Restored::default()
    };
    if recovered.term_at(snapshot.index) == Some(snapshot.term) {
        restored.start = recovered.start;
        restored.start_configuration = recovered.start_configuration;
        restored.entries = recovered.entries;
    } else {
        restored.start = snapshot;
        restored.start_configuration =
            (view.configuration.0, view.configuration.1.as_ref().clone());
        log.append(&[start_at(&restored)])?;
    }
    Ok(restored)
}

fn was_member(restored: &Restored, member: MemberId) -> bool {
    let entries = restored.entries.iter();
    entries
        .filter_map(|entry| entry.configuration.as_ref())
        .chain([&restored.start_configuration.1])
        .any(|configuration| configuration.is_member(&member))
}

/// Validates the commit hint against the log. Returns `None` if the hinted entry is neither in the
/// log nor covered by the snapshot.
fn known_commit(restored: &Restored, hinted: EntryId) -> Option<KnownCommit> {
    let (start, snapshot) = (restored.start, restored.applied);
    let term = match hinted.index.0.checked_sub(start.index.0) {
        Some(0) => Some(start.term),
        Some(position) => {
            let position = usize::try_from(position - 1).ok()?;
            restored.entries.get(position).map(|entry| entry.term)
        }
        None => None,
    };
    // Everything that a snapshot covers is committed too.
    let is_covered = hinted.index <= snapshot;
    let is_command = |entry: &EntryMeta| entry.kind == EntryKind::Command;
    let commands = restored.entries.iter().rposition(is_command);
    (is_covered || term == Some(hinted.term)).then(|| KnownCommit {
        committed: hinted.index.max(snapshot),
        last_command: commands.map_or(start.index, |last| {
            LogIndex(start.index.0 + 1 + last as u64)
        }),
    })
}

/// Checks that the latest snapshot is at or after the log's start, and in the same history. The log
/// entry at the snapshot's index may have a different term, which means it was never committed.
pub(crate) fn check_start(start: EntryId, snapshot: EntryId) -> Result<(), StartError> {
    if snapshot.index < start.index {
        return Err(StartError::MissingSnapshot { start, snapshot });
    }
    let same_place = snapshot.index == start.index;
    if snapshot.term < start.term || (same_place && snapshot.term != start.term) {
        return Err(StartError::OtherHistory { start, snapshot });
    }
    Ok(())
}

/// Builds the write that persists a restored start point.
fn start_at(restored: &Restored) -> Persist {
    let (last, configuration) = (restored.start, restored.start_configuration.clone());
    Persist {
        io: IoSeq(0),
        // The core adopts the snapshot's term itself if it is higher.
        hard_state: None,
        start: Some(StartPoint {
            last,
            configuration,
        }),
        truncate_from: None,
        entries: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use dmq_raft::Term;

    use super::*;

    fn at(term: u64, index: u64) -> EntryId {
        EntryId::new(Term(term), LogIndex(index))
    }

    #[test]
    fn snapshot_must_continue_the_history_of_the_log() {
        for snapshot in [at(2, 10), at(2, 11), at(3, 11)] {
            assert!(check_start(at(2, 10), snapshot).is_ok(), "{snapshot}");
        }
        assert!(check_start(EntryId::ZERO, EntryId::ZERO).is_ok());
        assert!(check_start(EntryId::ZERO, at(1, 5)).is_ok());
        let missing = check_start(at(2, 10), at(2, 9));
        assert!(matches!(missing, Err(StartError::MissingSnapshot { .. })));
        for foreign in [at(1, 10), at(3, 10), at(1, 12)] {
            let rejected = check_start(at(2, 10), foreign);
            assert!(
                matches!(rejected, Err(StartError::OtherHistory { .. })),
                "{foreign}"
            );
        }
    }
}
