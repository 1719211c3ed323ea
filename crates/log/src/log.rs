//! The log's write API. Each group commit takes one frame and one sync, and is durable on return.

use std::sync::Arc;

use dmq_raft::{EntryId, HardState, LogIndex, Persist};

use crate::data_dir::DataDir;
use crate::disk::Disk;
use crate::error::{IoFailure, LogError, OpenError};
use crate::plan::{Step, plan};
use crate::reader::LogReader;
use crate::recovery::{self, RecoveredLog};
use crate::segment::Segment;
use crate::spare::SpareMaker;
use crate::view::SharedView;
use crate::writer::Writer;

#[derive(Clone, Copy, Debug)]
pub struct LogOptions {
    /// Maximum number of spare segments to keep (at least 1). Additional purged segments are
    /// deleted.
    pub spares_max: usize,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self { spares_max: 2 }
    }
}

/// A member's durable Raft log. It has a single writer; use [`Log::reader`] to read concurrently.
///
/// After [`LogError::Fatal`], every write returns the same error. The state on disk is unknown
/// until the process restarts and runs recovery.
pub struct Log<D: Disk> {
    shared: SharedView<D::File>,
    spares: SpareMaker<D>,
    writer: Writer<D>,
    failed: Option<LogError>,
}

impl<D: Disk> Log<D> {
    /// Opens and recovers the log in a data directory. On return, everything in [`RecoveredLog`] is
    /// durable and any torn tail has been discarded.
    pub fn open(dir: &DataDir<D>, options: LogOptions) -> Result<(Self, RecoveredLog), OpenError> {
        let found = recovery::recover(dir)?;
        let (path, spares_max) = (dir.log_path(), options.spares_max.max(1));
        let spares = SpareMaker::open(dir.disk(), &path, dir.segment_bytes(), spares_max);
        let spares = spares.map_err(IoFailure::on("list", &path))?;
        let shared = SharedView::new(found.view);
        let mut writer = Writer::new(
            dir.clone(),
            shared.clone(),
            spares.clone(),
            found.newest,
            found.tail,
        );
        writer.write_empty_frame()?;
        Ok((
            Self {
                shared,
                spares,
                writer,
                failed: None,
            },
            found.recovered,
        ))
    }

    /// Durably appends a batch of writes in order. This takes one frame and one sync unless the
    /// batch crosses a segment boundary. A crash always leaves a prefix of the batch.
    ///
    /// # Errors
    /// Nothing was written if the error is [`LogError::NoSpace`], [`LogError::Contract`] or
    /// [`LogError::TooLarge`]. After [`LogError::Fatal`], the process must exit.
    pub fn append(&mut self, batch: &[Persist]) -> Result<(), LogError> {
        self.check_usable()?;
        let steps = plan(&self.shared.read().contents, self.writer.position(), batch)?;
        let switches = steps
            .iter()
            .filter(|step| matches!(step, Step::Switch(_)))
            .count();
        self.ensure_spares(switches)?;
        let done = self.writer.execute(&steps);
        self.latch_failure(done.map_err(LogError::Fatal))
    }

    /// Appends an empty frame unless the last frame is already empty. Until another frame follows
    /// it, corruption of the last acknowledged frame looks like a torn write, so call this after a
    /// short idle period.
    pub fn idle(&mut self) -> Result<(), LogError> {
        self.check_usable()?;
        let done = self.writer.write_empty_frame();
        self.latch_failure(done.map_err(LogError::Fatal))
    }

    /// Shuts the log down cleanly by calling [`Self::idle`]. Later writes fail.
    pub fn close(&mut self) -> Result<(), LogError> {
        self.idle()?;
        self.failed = Some(LogError::Closed);
        Ok(())
    }

    /// Purges the oldest segments that contain no entry after `up_to`, always keeping the newest
    /// segment. Returns the new start point, i.e. the position before the first remaining entry.
    pub fn purge(&mut self, up_to: LogIndex) -> Result<EntryId, LogError> {
        self.check_usable()?;
        while let Some(oldest) = self.purgeable(up_to) {
            // Hide the segment from readers before its file is recycled.
            self.forget(&oldest);
            let done = self.spares.recycle(&oldest.path).map_err(LogError::Fatal);
            self.latch_failure(done)?;
        }
        Ok(self.start())
    }

    /// Returns a reader that other threads can use to read durable entries.
    pub fn reader(&self) -> LogReader<D> {
        LogReader::new(self.shared.clone())
    }

    /// Returns a handle that a background thread can use to preallocate segments.
    pub fn spares(&self) -> SpareMaker<D> {
        self.spares.clone()
    }

    /// Returns the start point, i.e. the position before the first entry.
    pub fn start(&self) -> EntryId {
        self.shared.read().contents.start()
    }

    /// Returns the position of the last durable entry.
    pub fn last(&self) -> EntryId {
        self.shared.read().contents.last()
    }

    /// Returns the durable term and vote.
    pub fn hard_state(&self) -> HardState {
        self.shared.read().contents.hard_state
    }

    /// Returns the total [`dmq_raft::Entry::size_bytes`] of all entries. Used to trigger snapshots.
    pub fn size_bytes(&self) -> u64 {
        self.shared.read().contents.entries_bytes()
    }

    /// Returns the number of segments.
    pub fn segments(&self) -> usize {
        self.shared.read().segments.len()
    }

    fn check_usable(&self) -> Result<(), LogError> {
        self.failed.clone().map_or(Ok(()), Err)
    }

    /// Stores a fatal error, so that later calls return it instead of retrying.
    fn latch_failure(&mut self, done: Result<(), LogError>) -> Result<(), LogError> {
        if let Err(error @ LogError::Fatal(_)) = &done {
            self.failed = Some(error.clone());
        }
        done
    }

    /// Allocates all the spares that a batch needs before any of it is written, so that `NoSpace`
    /// leaves the log unchanged.
    fn ensure_spares(&mut self, count: usize) -> Result<(), LogError> {
        let done = self.spares.ensure(count);
        self.latch_failure(done.map_err(LogError::from))
    }

    fn purgeable(&self, up_to: LogIndex) -> Option<Arc<Segment<D::File>>> {
        let view = self.shared.read();
        let (sequence, oldest) = view.segments.first_key_value()?;
        let is_last = view.segments.len() == 1;
        let needed = view
            .contents
            .last_within(*sequence)
            .is_some_and(|last| last > up_to);
        (!is_last && !needed).then(|| Arc::clone(oldest))
    }

    fn forget(&self, oldest: &Segment<D::File>) {
        let mut view = self.shared.write();
        let start = view.contents.start_without(oldest.name.sequence + 1);
        view.contents.forget(start);
        view.segments.remove(&oldest.name.sequence);
    }
}
