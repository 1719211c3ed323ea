//! The applier owns the image and applies committed entries to it in log order.

use std::collections::VecDeque;
use std::sync::Arc;

use dmq_log::{Disk, IoFailure, LogReader, ReadError, SnapshotError, SnapshotStore, crash_point};
use dmq_metadata::audit;
use dmq_metadata::events::EntryActions;
use dmq_metadata::{ApplyError, Broker, Change, Changes, Envelope, Image, LogIndex, Outcome};
use dmq_raft::{Configuration, Entry, EntryId, EntryKind};

use crate::snapshot::{self, SnapshotFailure};
use crate::{
    AppliedBatch, AppliedEntry, ApplierInput, ApplierOutput, ApplierStop, ChangeSet,
    CommittedEntries, DriverInput, FeedInput, InstalledImage, StateHashAt, StoredHolds, View,
};

/// Maximum number of entries in one chunk of work.
const CHUNK_ENTRIES: usize = 1_024;
/// Maximum number of bytes in one read from the log.
const CHUNK_BYTES: usize = 1 << 20;
/// A chunk ends once it has changed this many rows. It keeps every version of its rows in memory,
/// and replaying a single fencing entry can change all partitions.
const CHUNK_ROWS: u64 = 16_384;
/// State hashes are recorded at indexes that are multiples of this, to detect divergence.
pub const HASH_INTERVAL: u64 = 1_024;
/// Estimated memory overhead of a row in bytes, in addition to the size of its entry.
const ROW_BYTES: usize = 256;

/// The part of a member that owns the image.
pub struct Applier<D: Disk> {
    view: View,
    reader: LogReader<D>,
    snapshots: SnapshotStore<D>,
    queue: VecDeque<ApplierInput>,
    phase: Phase,
    /// Whether the image serves reads. If so, its position is written to the commit hint.
    readable: bool,
    /// Only entries after this index are audited.
    audit_after: LogIndex,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Running,
    /// The next entries were compacted into a snapshot, which is about to be installed.
    AwaitsInstall,
    /// The next entry cannot be applied. Reads are still served.
    Stopped,
}

enum ApplyFailure {
    Entry(String),
    Read(ReadError),
}

/// The results of one chunk of work.
#[derive(Default)]
struct Chunk {
    entries: Vec<AppliedEntry>,
    sets: Vec<ChangeSet>,
    hashes: Vec<StateHashAt>,
    size_bytes: u64,
    rows: u64,
    brokers_changed: bool,
    broker_rows: Vec<Arc<Broker>>,
    actions: Vec<EntryActions>,
}

impl<D: Disk> Applier<D> {
    pub fn new(view: View, reader: LogReader<D>, snapshots: SnapshotStore<D>) -> Self {
        Self {
            view,
            reader,
            snapshots,
            queue: VecDeque::new(),
            phase: Phase::Running,
            readable: false,
            audit_after: LogIndex(u64::MAX),
        }
    }

    /// Reports the actions of the entries after `index`. Earlier entries are only being replayed.
    #[must_use]
    pub fn auditing_after(mut self, index: LogIndex) -> Self {
        self.audit_after = index;
        self
    }

    pub fn view(&self) -> &View {
        &self.view
    }

    pub fn push(&mut self, input: ApplierInput) {
        self.queue.push_back(input);
    }

    /// Processes one chunk of the queued work. Returns `None` if the queue is empty.
    pub fn work(&mut self) -> Option<ApplierOutput> {
        match self.queue.front()? {
            ApplierInput::Apply(_) if self.phase == Phase::Running => Some(self.apply_chunk()),
            ApplierInput::Apply(_) => {
                self.queue.pop_front();
                Some(ApplierOutput::default())
            }
            ApplierInput::Install(last) => {
                let last = *last;
                self.queue.pop_front();
                Some(self.install(last))
            }
            ApplierInput::Readable => {
                self.queue.pop_front();
                self.readable = true;
                Some(ApplierOutput {
                    commit_hint: self.commit_hint(),
                    ..ApplierOutput::default()
                })
            }
            ApplierInput::HoldImage => {
                self.queue.pop_front();
                let driver = vec![DriverInput::HeldImage(self.view.clone())];
                Some(ApplierOutput {
                    driver,
                    ..ApplierOutput::default()
                })
            }
        }
    }

    fn apply_chunk(&mut self) -> ApplierOutput {
        let mut chunk = Chunk::default();
        let failure = match self.gather() {
            Ok(entries) => self
                .fill_chunk(entries, &mut chunk)
                .err()
                .map(ApplyFailure::Entry),
            Err(error) => Some(ApplyFailure::Read(error)),
        };
        let mut output = self.publish(chunk);
        match failure {
            None => {}
            // A snapshot that is being installed covers these entries.
            Some(ApplyFailure::Read(ReadError::Compacted { .. })) => {
                self.phase = Phase::AwaitsInstall;
            }
            Some(ApplyFailure::Read(error)) => {
                self.stop(ApplierStop::Unreadable(error.to_string()), &mut output);
            }
            Some(ApplyFailure::Entry(reason)) => {
                self.stop(ApplierStop::UnknownEntry(reason), &mut output);
            }
        }
        output
    }

    /// Applies entries until the chunk is full, and requeues the rest.
    fn fill_chunk(&mut self, entries: Vec<Entry>, chunk: &mut Chunk) -> Result<(), String> {
        let mut rest = entries.into_iter();
        while chunk.rows < CHUNK_ROWS
            && let Some(entry) = rest.next()
        {
            self.apply(&entry, chunk)?;
        }
        let entries: Vec<Entry> = rest.collect();
        if let (Some(first), Some(last)) = (entries.first(), entries.last()) {
            let range = first.index..=last.index;
            let committed = CommittedEntries { range, entries };
            self.queue.push_front(ApplierInput::Apply(committed));
        }
        Ok(())
    }

    fn commit_hint(&self) -> Option<EntryId> {
        self.readable.then_some(self.view.last)
    }

    fn stop(&mut self, stop: ApplierStop, output: &mut ApplierOutput) {
        self.phase = Phase::Stopped;
        output.driver.push(DriverInput::ApplierStopped(stop));
    }

    /// Collects the next entries to apply, merging small messages.
    fn gather(&mut self) -> Result<Vec<Entry>, ReadError> {
        let mut entries = Vec::new();
        while entries.len() < CHUNK_ENTRIES {
            let Some(ApplierInput::Apply(front)) = self.queue.front_mut() else {
                break;
            };
            let next = *front.range.start();
            let taken = take(front, CHUNK_ENTRIES - entries.len(), &self.reader)?;
            let after = LogIndex(next.0 + taken.len() as u64);
            front.range = after..=*front.range.end();
            if front.range.is_empty() {
                self.queue.pop_front();
            }
            if taken.is_empty() {
                break;
            }
            entries.extend(taken);
        }
        Ok(entries)
    }

    fn apply(&mut self, entry: &Entry, chunk: &mut Chunk) -> Result<(), String> {
        let image = &mut self.view.image;
        let index = entry.index;
        let step = match entry.kind {
            EntryKind::Command => apply_command(image, entry, index > self.audit_after)?,
            EntryKind::Noop => advance(image, index)?,
            EntryKind::Configuration => {
                let configuration = Configuration::decode(&entry.payload)
                    .map_err(|error| format!("entry {index}: {error}"))?;
                self.view.configuration = (entry.index, Arc::new(configuration));
                advance(image, index)?
            }
        };
        self.view.last = entry.id();
        self.record(entry, step, chunk);
        Ok(())
    }

    fn record(&self, entry: &Entry, step: Step, chunk: &mut Chunk) {
        let image = &self.view.image;
        let rows = &step.changes.rows;
        for row in rows {
            chunk.brokers_changed |= matches!(row, Change::PutBroker(_) | Change::DeleteBroker(_));
            if let Change::PutBroker(broker) = row {
                chunk.broker_rows.push(Arc::clone(broker));
            }
        }
        chunk.size_bytes += entry.size_bytes() as u64;
        chunk.rows += rows.len() as u64;
        if entry.index.0.is_multiple_of(HASH_INTERVAL) {
            chunk.hashes.push(StateHashAt {
                index: entry.index,
                hash: image.divergence_hash(),
                level: image.feature_level(),
            });
        }
        chunk.sets.push(ChangeSet {
            id: entry.id(),
            size_bytes: entry.size_bytes() + rows.len() * ROW_BYTES,
            changes: step.changes,
            configuration: self.view.configuration.clone(),
            state_hash: image.state_hash(),
            feature_level: image.feature_level(),
            log_time: image.log_time(),
        });
        chunk.actions.extend(step.actions);
        chunk.entries.push(AppliedEntry {
            id: entry.id(),
            outcome: step.outcome,
        });
    }

    fn publish(&self, chunk: Chunk) -> ApplierOutput {
        if chunk.entries.is_empty() {
            return ApplierOutput::default();
        }
        let image = &self.view.image;
        let batch = AppliedBatch {
            entries: chunk.entries,
            size_bytes: chunk.size_bytes,
            rows: chunk.rows,
            state_bytes: image.state_bytes(),
            holds: StoredHolds::of(image),
            log_time: image.log_time(),
            feature_level: image.feature_level(),
            brokers: chunk.brokers_changed.then(|| image.broker_rows().clone()),
            broker_rows: chunk.broker_rows,
            hashes: chunk.hashes,
        };
        ApplierOutput {
            commit_hint: self.commit_hint(),
            view: Some(self.view.clone()),
            feed: Some(FeedInput::Changes {
                sets: chunk.sets,
                view: self.view.clone(),
            }),
            actions: chunk.actions,
            driver: vec![DriverInput::Applied(batch)],
        }
    }

    /// Replaces the image with the contents of a durable snapshot.
    fn install(&mut self, last: EntryId) -> ApplierOutput {
        let mut output = ApplierOutput::default();
        match self.load(last) {
            Ok((view, size_bytes)) => {
                self.view = view.clone();
                self.phase = Phase::Running;
                output.commit_hint = self.commit_hint();
                output.view = Some(view.clone());
                output.feed = Some(FeedInput::Replaced(view.clone()));
                output
                    .driver
                    .push(DriverInput::Installed(InstalledImage { view, size_bytes }));
            }
            // A newer snapshot has arrived since, and this file was removed.
            Err(SnapshotFailure::File(SnapshotError::NotFound { .. })) if self.awaits_newer() => {
                self.phase = Phase::AwaitsInstall;
            }
            Err(error) => self.stop(ApplierStop::Unreadable(error.to_string()), &mut output),
        }
        output
    }

    fn load(&self, last: EntryId) -> Result<(View, u64), SnapshotFailure> {
        let reach = |point| {
            let failed = |error| SnapshotError::Io(IoFailure::of_point(point, &error));
            crash_point::reach(point).map_err(failed)
        };
        reach("install-begun")?;
        let loaded = snapshot::load(&self.snapshots.reader(last)?)?;
        reach("install-loaded")?;
        Ok(loaded)
    }

    fn awaits_newer(&self) -> bool {
        let is_install = |input: &ApplierInput| matches!(input, ApplierInput::Install(_));
        self.queue.iter().any(is_install)
    }
}

/// The effects of applying one entry.
struct Step {
    outcome: Option<Outcome>,
    changes: Changes,
    actions: Option<EntryActions>,
}

fn apply_command(image: &mut Image, entry: &Entry, is_audited: bool) -> Result<Step, String> {
    let index = entry.index;
    let envelope = Envelope::decode(&entry.payload)
        .map_err(|error| format!("failed to decode entry {index}: {error}"))?;
    let applied = dmq_metadata::apply(image, index, &envelope).map_err(failure)?;
    let is_logged = is_audited && applied.actions.actions.iter().any(audit::is_logged);
    Ok(Step {
        outcome: Some(applied.outcome),
        changes: applied.changes,
        actions: is_logged.then_some(applied.actions),
    })
}

fn advance(image: &mut Image, index: LogIndex) -> Result<Step, String> {
    dmq_metadata::advance(image, index).map_err(failure)?;
    let (log_time, feature_level) = (image.log_time(), image.feature_level());
    let changes = Changes {
        rows: Vec::new(),
        log_time,
        feature_level,
        kafka: None,
    };
    Ok(Step {
        outcome: None,
        changes,
        actions: None,
    })
}

#[expect(clippy::needless_pass_by_value, reason = "passed to map_err")]
fn failure(error: ApplyError) -> String {
    error.to_string()
}

/// Takes the next entries of a message. Entries that the message does not carry are read from the
/// log.
fn take<D: Disk>(
    committed: &mut CommittedEntries,
    count: usize,
    reader: &LogReader<D>,
) -> Result<Vec<Entry>, ReadError> {
    let next = *committed.range.start();
    let cached = committed
        .entries
        .first()
        .map_or(committed.range.end().next(), |e| e.index);
    if next < cached {
        let limit = LogIndex(next.0 + count as u64 - 1);
        let mut found = reader.read(next..=cached.previous().min(limit), CHUNK_BYTES)?;
        found.truncate(count);
        return Ok(found);
    }
    let count = count.min(committed.entries.len());
    Ok(committed.entries.drain(..count).collect())
}
