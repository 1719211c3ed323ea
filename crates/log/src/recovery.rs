//! Crash recovery, which either restores every acknowledged write or reports corruption.
//!
//! Only the newest segment can have a torn tail. Recovery takes these steps:
//!
//! 1. Scan the frames. Let S be the highest `synced_to` in any header, including headers after the
//!    first bad frame. If the first bad frame is at or below S, or in an older segment, the log is
//!    corrupt.
//! 2. Sync the log directory, because a killed process may have renamed a segment without syncing
//!    it.
//! 3. Zero the first bad frame and everything after it, then sync.
//! 4. Rewrite the valid frames after S in place, then sync. After a failed sync they may exist only
//!    in the page cache, and the Raft core must only see durable state.
//! 5. Append an empty frame to record that the last valid frame is durable.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use dmq_raft::{Configuration, EntryId, EntryMeta, HardState, LogIndex};

use crate::data_dir::DataDir;
use crate::disk::{Access, Disk, DiskFile};
use crate::error::{Corruption, IoFailure, OpenError};
use crate::frames::zero_tail;
use crate::scan::{Scan, Tail, scan};
use crate::segment::Segment;
use crate::state::Contents;
use crate::view::View;

/// The state of the log when it was opened. Used to build [`dmq_raft::Restored`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveredLog {
    pub hard_state: HardState,
    /// The position before the first entry.
    pub start: EntryId,
    /// The configuration in effect at `start`, with the index of its entry. Empty if there is none
    /// yet.
    pub start_configuration: (LogIndex, Configuration),
    /// The consecutive entries after `start`.
    pub entries: Vec<EntryMeta>,
    pub report: RecoveryReport,
}

impl RecoveredLog {
    /// Returns the position of the last entry, or `start` if the log is empty.
    pub fn last(&self) -> EntryId {
        let index = LogIndex(self.start.index.0 + self.entries.len() as u64);
        EntryId::new(
            self.entries
                .last()
                .map_or(self.start.term, |entry| entry.term),
            index,
        )
    }

    /// Returns the term of the entry or start point at `index`.
    pub fn term_at(&self, index: LogIndex) -> Option<dmq_raft::Term> {
        if index == self.start.index {
            return Some(self.start.term);
        }
        let position = index.0.checked_sub(self.start.index.0)?.checked_sub(1)?;
        self.entries
            .get(usize::try_from(position).ok()?)
            .map(|entry| entry.term)
    }
}

/// A summary of recovery, for logs and metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    pub segments: usize,
    /// Number of valid frames.
    pub frames: u64,
    /// The torn tail that was discarded, if any. It was never acknowledged.
    pub torn: Option<TornTail>,
    /// Number of bytes zeroed after the last valid frame, in whole 4 KiB blocks. In a recycled
    /// segment, most of this is stale data from the file's previous use.
    pub cleared_bytes: u64,
}

/// The location of a discarded torn write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// Path of the newest segment.
    pub file: PathBuf,
    /// Byte offset of the torn frame.
    pub offset: u64,
}

/// The result of [`recover`].
pub(crate) struct RecoveredFiles<F> {
    pub(crate) view: View<F>,
    /// The segment to append to.
    pub(crate) newest: Arc<Segment<F>>,
    pub(crate) tail: Tail,
    /// The state to pass to the Raft core.
    pub(crate) recovered: RecoveredLog,
}

/// Recovers the log. The caller performs the last step, writing the empty frame.
pub(crate) fn recover<D: Disk>(dir: &DataDir<D>) -> Result<RecoveredFiles<D::File>, OpenError> {
    let path = dir.log_path();
    let file = dir.identity_file();
    let scan = scan(dir.disk(), &path, file, Access::Write, &mut |_| {})?;
    sync_names(dir.disk(), &path)?;
    let no_segment = || Corruption {
        file: path.clone(),
        offset: 0,
        reason: "no log segments found".into(),
    };
    let (_, newest) = scan.segments.last_key_value().ok_or_else(no_segment)?;
    let newest = Arc::clone(newest);
    let cleared_bytes = clear_tail(&newest, scan.tail.offset, file.segment_bytes)?;
    rewrite_unsynced(&newest, &scan)?;
    let torn = TornTail {
        file: newest.path.clone(),
        offset: scan.tail.offset,
    };
    let report = RecoveryReport {
        segments: scan.segments.len(),
        frames: scan.frames,
        torn: scan.tail.torn.then_some(torn),
        cleared_bytes,
    };
    let recovered = recovered(&scan.contents, report);
    let tail = scan.tail;
    let view = View {
        contents: scan.contents,
        segments: scan.segments,
    };
    Ok(RecoveredFiles {
        view,
        newest,
        tail,
        recovered,
    })
}

fn recovered(contents: &Contents, report: RecoveryReport) -> RecoveredLog {
    let start = contents.start();
    RecoveredLog {
        hard_state: contents.hard_state,
        start,
        start_configuration: contents.configuration_at(start.index),
        entries: contents.entry_metas(),
        report,
    }
}

/// Syncs the log directory. A process killed between a rename and the directory sync leaves a
/// segment that is visible but not durable, and appending to it would be unsafe.
fn sync_names<D: Disk>(disk: &D, dir: &Path) -> Result<(), IoFailure> {
    disk.sync_dir(dir).map_err(IoFailure::on("sync", dir))
}

fn clear_tail<F: DiskFile>(
    newest: &Segment<F>,
    from: u64,
    segment_bytes: u64,
) -> Result<u64, IoFailure> {
    let cleared_bytes = zero_tail(newest, from, segment_bytes)?;
    newest
        .file
        .sync()
        .map_err(IoFailure::on("sync", &newest.path))?;
    Ok(cleared_bytes)
}

fn rewrite_unsynced<F: DiskFile>(newest: &Segment<F>, scan: &Scan<F>) -> Result<(), IoFailure> {
    let (from, to) = (scan.tail.unsynced_offset, scan.tail.offset);
    let mut bytes = vec![0; usize::try_from(to - from).unwrap_or_default()];
    newest
        .file
        .read_exact_at(&mut bytes, from)
        .map_err(IoFailure::on("read", &newest.path))?;
    newest
        .file
        .write_at(&bytes, from)
        .map_err(IoFailure::on("write", &newest.path))?;
    newest
        .file
        .sync()
        .map_err(IoFailure::on("sync", &newest.path))
}
