//! Tracks a reader's position in the change stream and produces its next chunk. Does no I/O.

use std::io::Write as _;
use std::sync::Arc;

use dmq_api::problem::Problem;
use dmq_api::rest::changes::{ChangeEvent, EventKind};
use dmq_api::status::Code;
use dmq_metadata::LogIndex;
use dmq_runtime::change_buffer::{ChangeLog, ChangeRecord, Next};

use super::encodings::{BLOCK_ROWS, Encodings};
use super::filter::Filter;
use super::history::History;

/// A chunk ends with the row that takes it to this size, which bounds the memory used by a reader
/// of a large entry.
const CHUNK_BYTES: usize = 32 * 1024;
/// Leaves room for a typical final row on top of a full chunk.
const CHUNK_CAPACITY: usize = CHUNK_BYTES + 1024;
/// Maximum number of rows scanned per chunk, including rows that the filter skips.
const CHUNK_ROWS: usize = 1_024;

/// How events are delimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    /// Newline-delimited JSON.
    Lines,
    /// Server-sent events.
    Events,
}

/// Why [`Cursor::fill`] stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FillOutcome {
    /// The chunk hit its size or row limit, and more changes may be available.
    Full,
    /// The reader has received every available change.
    CaughtUp,
    /// The reader is ahead of this node, so the node has no progress to report.
    Ahead,
    /// The chunk contains the final event of the stream.
    Ended,
}

/// A reader's position in the change stream.
#[derive(Debug)]
pub(super) struct Cursor {
    history: History,
    /// The next index to deliver.
    next: LogIndex,
    /// The last index to deliver, or `None` to follow the log indefinitely.
    until: Option<LogIndex>,
    filter: Filter,
    format: Format,
    writing: Option<Writing>,
}

/// An entry whose event has been only partly written.
#[derive(Debug)]
struct Writing {
    entry: Arc<ChangeRecord>,
    /// Position of the next row.
    row: usize,
    /// Whether the start of the event has been written.
    is_open: bool,
}

impl Format {
    pub(super) const fn media_type(self) -> &'static str {
        match self {
            Self::Lines => "application/x-ndjson",
            Self::Events => "text/event-stream",
        }
    }

    /// Writes the framing that precedes an event's JSON.
    fn open(self, index: u64, chunk: &mut Vec<u8>) {
        if self == Self::Events {
            // Writing to a vector cannot fail.
            drop(write!(chunk, "id: {index}\ndata: "));
        }
    }

    /// Writes the framing that follows an event's JSON.
    fn close(self, chunk: &mut Vec<u8>) {
        let end = match self {
            Self::Lines => "\n",
            Self::Events => "\n\n",
        };
        chunk.extend_from_slice(end.as_bytes());
    }
}

impl Cursor {
    pub(super) fn new(
        history: History,
        from: LogIndex,
        until: Option<LogIndex>,
        filter: Filter,
        format: Format,
    ) -> Self {
        Self {
            history,
            next: from,
            until,
            filter,
            format,
            writing: None,
        }
    }

    /// Fills an empty chunk with the next changes. `controller` is reported in the final event of a
    /// bounded stream.
    pub(super) fn fill(
        &mut self,
        log: &ChangeLog,
        encodings: &Encodings,
        controller: Option<u32>,
        chunk: &mut Vec<u8>,
    ) -> FillOutcome {
        let mut rows = 0;
        while rows < CHUNK_ROWS && chunk.len() < CHUNK_BYTES {
            if self.writing.is_some() {
                rows += self.write_block(encodings, chunk);
            } else if let Some(outcome) = self.take_entry(log, controller, chunk) {
                return outcome;
            }
        }
        FillOutcome::Full
    }

    /// Returns the last index that has been fully delivered.
    pub(super) fn position(&self) -> LogIndex {
        self.next.previous()
    }

    /// Whether a new event can start here, meaning that none is partly written.
    pub(super) fn is_between_events(&self) -> bool {
        self.writing.as_ref().is_none_or(|writing| !writing.is_open)
    }

    /// Writes a `progress` event with the reader's position.
    pub(super) fn progress(&self, controller_id: Option<u32>, chunk: &mut Vec<u8>) {
        let progress = self.history.event(EventKind::Progress, self.position());
        self.write_event(
            &ChangeEvent {
                controller_id,
                ..progress
            },
            chunk,
        );
    }

    /// Writes an `end` event with the reason for closing the stream.
    pub(super) fn end(&self, problem: Problem, chunk: &mut Vec<u8>) {
        let end = self.history.event(EventKind::End, self.position());
        self.write_event(
            &ChangeEvent {
                error: Some(problem),
                ..end
            },
            chunk,
        );
    }

    /// Starts the next entry, or returns the reason why there is none.
    fn take_entry(
        &mut self,
        log: &ChangeLog,
        controller: Option<u32>,
        chunk: &mut Vec<u8>,
    ) -> Option<FillOutcome> {
        let is_within = |index: LogIndex| self.until.is_none_or(|until| index <= until);
        match (log.next(self.next), self.until) {
            (Next::Compacted(after), _) if is_within(self.next) => {
                self.end(compacted(self.next, after), chunk);
                Some(FillOutcome::Ended)
            }
            (Next::Entry(entry), _) if is_within(entry.index) => {
                self.writing = Some(Writing {
                    entry,
                    row: 0,
                    is_open: false,
                });
                None
            }
            (Next::NothingUpTo(last), None) if last.next() < self.next => Some(FillOutcome::Ahead),
            (Next::NothingUpTo(last), None) => {
                self.next = last.next();
                Some(FillOutcome::CaughtUp)
            }
            (_, until) => {
                self.next = self.next.max(until.unwrap_or_default().next());
                self.progress(controller, chunk);
                Some(FillOutcome::Ended)
            }
        }
    }

    /// Copies matching rows until the block ends or the chunk is full, and returns the number of
    /// rows scanned. An entry produces an event only if at least one of its rows matches the
    /// filter.
    fn write_block(&mut self, encodings: &Encodings, chunk: &mut Vec<u8>) -> usize {
        let Some(writing) = &mut self.writing else {
            return 0;
        };
        let (entry, first) = (&*writing.entry, writing.row);
        let end = entry
            .rows
            .len()
            .min((first + 1).next_multiple_of(BLOCK_ROWS));
        let mut block = None;
        while writing.row < end && chunk.len() < CHUNK_BYTES {
            let row = writing.row;
            writing.row += 1;
            if !self.filter.wants(&entry.rows[row]) {
                continue;
            }
            let block = block.get_or_insert_with(|| {
                if entry.rows.len() > BLOCK_ROWS {
                    chunk.reserve_exact(CHUNK_CAPACITY - chunk.len());
                }
                encodings.block(entry, row)
            });
            let Some(json) = block.row(row) else {
                continue;
            };
            if std::mem::replace(&mut writing.is_open, true) {
                chunk.push(b',');
            } else {
                self.format.open(entry.index.0, chunk);
                write_head(&self.history, entry.index, chunk);
            }
            chunk.extend_from_slice(json);
        }
        let scanned = writing.row - first;
        if writing.row == entry.rows.len() {
            if writing.is_open {
                chunk.extend_from_slice(b"]}");
                self.format.close(chunk);
            }
            self.next = entry.index.next();
            self.writing = None;
        }
        scanned
    }

    fn write_event(&self, event: &ChangeEvent, chunk: &mut Vec<u8>) {
        self.format.open(event.index, chunk);
        // Strings, numbers and lists always serialise.
        drop(serde_json::to_writer(&mut *chunk, event));
        self.format.close(chunk);
    }
}

/// Writes the JSON of a `changes` event up to its first row. No value here needs escaping.
fn write_head(history: &History, index: LogIndex, chunk: &mut Vec<u8>) {
    // Writing to a vector cannot fail.
    drop(write!(
        chunk,
        r#"{{"type":"changes","index":{index},"clusterId":"{}","incarnation":"{}","changes":["#,
        history.cluster_id, history.incarnation
    ));
}

/// Builds the error for a reader whose position has been compacted.
pub(super) fn compacted(wanted: LogIndex, after: LogIndex) -> Problem {
    let rule = format!(
        "this node only retains changes from index {} onwards; reload with GET /snapshot, then \
         follow from the snapshot's index + 1",
        after.next()
    );
    Problem::of_field(Code::Compacted, "from", &wanted.to_string(), &rule)
}
