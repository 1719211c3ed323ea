//! Lays out a group commit as records, frames and segments. The whole batch is validated first, so
//! an invalid batch is rejected before anything is written.

use dmq_raft::{
    Configuration, Entry, EntryId, EntryKind, HardState, LogIndex, Persist, StartPoint,
};

use crate::error::LogError;
use crate::frame::{BLOCK_BYTES, FRAME_HEADER_BYTES, frame_bytes};
use crate::record::RECORD_HEADER_BYTES;
use crate::segment::{FIRST_FRAME_OFFSET, SegmentHead};
use crate::state::{Contents, check_entry, check_hard_state};

/// An instruction for the writer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step<'a> {
    /// Adds an entry record to the current frame.
    Entry(&'a Entry, Option<Configuration>),
    /// Adds a hard state record to the current frame.
    HardState(HardState),
    /// Adds a truncation record to the current frame.
    Truncate(LogIndex),
    /// Flushes the current frame if it has records, then starts a new segment with this head.
    Switch(SegmentHead),
}

/// The writer's position in the current segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Position {
    pub(crate) segment_bytes: u64,
    /// Byte offset of the next frame.
    pub(crate) offset: u64,
    /// The first index after the current segment's start point.
    pub(crate) first_index: LogIndex,
}

impl Position {
    /// Returns the space left for the next frame's body. The last block of every segment is
    /// reserved for an empty frame, so protecting the last frame never needs a new segment.
    fn room(&self) -> u64 {
        body_room(self.segment_bytes.saturating_sub(self.offset))
    }
}

/// Returns the largest frame body that fits in `bytes` and still leaves a block for an empty frame.
fn body_room(bytes: u64) -> u64 {
    bytes.saturating_sub(BLOCK_BYTES + FRAME_HEADER_BYTES as u64)
}

/// Converts a batch into steps, or rejects the whole batch.
pub(crate) fn plan<'a>(
    contents: &Contents,
    position: Position,
    batch: &'a [Persist],
) -> Result<Vec<Step<'a>>, LogError> {
    let mut planner = Planner::new(contents, position);
    let head = planner.tail.head_at_end();
    if batch_bytes(batch) > planner.room && planner.room_after_head(&head) > planner.room {
        planner.switch(head)?;
    }
    for persist in batch {
        planner.take(persist)?;
    }
    Ok(planner.steps)
}

/// Returns the total size of a batch's records. Slightly overestimates if a truncation starts a new
/// segment.
fn batch_bytes(batch: &[Persist]) -> u64 {
    let bytes = |persist: &Persist| {
        let entries = persist.entries.iter().map(entry_bytes).sum::<u64>();
        let hard_state = u64::from(persist.hard_state.is_some()) * HARD_STATE_BYTES;
        let truncate = u64::from(persist.truncate_from.is_some()) * RECORD_HEADER_BYTES as u64;
        hard_state + truncate + entries
    };
    batch.iter().map(bytes).sum()
}

const HARD_STATE_BYTES: u64 = RECORD_HEADER_BYTES as u64 + 20;

fn entry_bytes(entry: &Entry) -> u64 {
    (RECORD_HEADER_BYTES + entry.payload.len()) as u64
}

struct Planner<'c, 'a> {
    tail: Tail<'c>,
    segment_bytes: u64,
    first_index: LogIndex,
    /// Bytes left in the current frame.
    room: u64,
    steps: Vec<Step<'a>>,
}

impl<'c, 'a> Planner<'c, 'a> {
    fn new(contents: &'c Contents, position: Position) -> Self {
        Self {
            tail: Tail::new(contents),
            segment_bytes: position.segment_bytes,
            first_index: position.first_index,
            room: position.room(),
            steps: Vec::new(),
        }
    }

    /// Plans the parts of a write in the order that [`Persist`] specifies.
    fn take(&mut self, persist: &'a Persist) -> Result<(), LogError> {
        if let Some(state) = persist.hard_state {
            self.hard_state(state)?;
        }
        if let Some(start) = &persist.start {
            self.start(start)?;
        }
        if let Some(from) = persist.truncate_from {
            self.truncate(from)?;
        }
        persist
            .entries
            .iter()
            .try_for_each(|entry| self.entry(entry))
    }

    fn hard_state(&mut self, state: HardState) -> Result<(), LogError> {
        check_hard_state(self.tail.hard_state, state).map_err(contract)?;
        self.tail.hard_state = state;
        self.record(HARD_STATE_BYTES, Step::HardState(state))
    }

    /// Plans a start point. It always opens a new segment, so that older segments can be purged. If
    /// the log contains the position, the log is truncated after it, as in recovery.
    fn start(&mut self, start: &StartPoint) -> Result<(), LogError> {
        if start.last.index < self.tail.start.index {
            return Err(contract("start point is before the start of the log"));
        }
        if start.configuration.0 > start.last.index {
            return Err(contract("configuration index is after the start point"));
        }
        self.tail.start_at(start.last, start.configuration.clone());
        self.switch(self.tail.head_at_end())
    }

    fn truncate(&mut self, from: LogIndex) -> Result<(), LogError> {
        let last = self.tail.last();
        if from <= self.tail.start.index || from > last.index.next() {
            return Err(contract("truncation index is outside the log"));
        }
        if from > last.index {
            return Ok(());
        }
        self.tail.truncate_after(from.previous());
        if from < self.first_index {
            // The new segment's start point truncates the entries in older segments.
            return self.switch(self.tail.head_at_end());
        }
        self.record(RECORD_HEADER_BYTES as u64, Step::Truncate(from))
    }

    fn entry(&mut self, entry: &'a Entry) -> Result<(), LogError> {
        check_entry(self.tail.last(), self.tail.hard_state, entry.id()).map_err(contract)?;
        let configuration = decode_configuration(entry)?;
        let bytes = entry_bytes(entry);
        self.make_room(bytes).map_err(|_| self.too_large(entry))?;
        self.tail.push(entry.id(), configuration.clone());
        self.record(bytes, Step::Entry(entry, configuration))
    }

    fn record(&mut self, bytes: u64, step: Step<'a>) -> Result<(), LogError> {
        self.make_room(bytes)?;
        self.room -= bytes;
        self.steps.push(step);
        Ok(())
    }

    fn make_room(&mut self, bytes: u64) -> Result<(), LogError> {
        if bytes <= self.room {
            return Ok(());
        }
        self.switch(self.tail.head_at_end())?;
        if bytes <= self.room {
            Ok(())
        } else {
            Err(contract("record does not fit in a segment"))
        }
    }

    fn switch(&mut self, head: SegmentHead) -> Result<(), LogError> {
        self.room = self.room_after_head(&head);
        if self.room < HARD_STATE_BYTES {
            return Err(contract("configuration does not fit in a segment"));
        }
        self.first_index = head.start.index.next();
        self.steps.push(Step::Switch(head));
        Ok(())
    }

    /// Returns the space for a frame body in a new segment, after its header and first frame.
    fn room_after_head(&self, head: &SegmentHead) -> u64 {
        let used = FIRST_FRAME_OFFSET + frame_bytes(head.encode().len());
        body_room(self.segment_bytes.saturating_sub(used))
    }

    fn too_large(&self, entry: &Entry) -> LogError {
        LogError::TooLarge {
            index: entry.index,
            size_bytes: RECORD_HEADER_BYTES + entry.payload.len(),
            max_bytes: usize::try_from(self.room).unwrap_or(usize::MAX),
        }
    }
}

fn contract(rule: &str) -> LogError {
    LogError::Contract(rule.into())
}

fn decode_configuration(entry: &Entry) -> Result<Option<Configuration>, LogError> {
    match entry.kind {
        EntryKind::Noop | EntryKind::Command => Ok(None),
        EntryKind::Configuration => match Configuration::decode(&entry.payload) {
            Ok(configuration) => Ok(Some(configuration)),
            Err(error) => Err(LogError::Contract(format!(
                "malformed configuration: {error}"
            ))),
        },
    }
}

/// The tail of the log after the steps planned so far: `contents` up to `kept`, then the added
/// entries.
struct Tail<'c> {
    contents: &'c Contents,
    hard_state: HardState,
    start: EntryId,
    /// The last position at which `contents` is still valid. Later entries come from `added`.
    kept: EntryId,
    added: Vec<EntryId>,
    configurations: Vec<(LogIndex, Configuration)>,
}

impl<'c> Tail<'c> {
    fn new(contents: &'c Contents) -> Self {
        Self {
            contents,
            hard_state: contents.hard_state,
            start: contents.start(),
            kept: contents.last(),
            added: Vec::new(),
            configurations: Vec::new(),
        }
    }

    fn last(&self) -> EntryId {
        self.added.last().copied().unwrap_or(self.kept)
    }

    fn holds(&self, id: EntryId) -> bool {
        if id.index > self.kept.index {
            return self.added.contains(&id);
        }
        let after_start = id.index > self.start.index;
        id == self.start || (after_start && self.contents.term_at(id.index) == Some(id.term))
    }

    fn term_kept(&self, index: LogIndex) -> Option<EntryId> {
        if index == self.start.index {
            return Some(self.start);
        }
        self.contents
            .term_at(index)
            .map(|term| EntryId::new(term, index))
    }

    fn truncate_after(&mut self, last: LogIndex) {
        self.added.retain(|id| id.index <= last);
        self.configurations.retain(|(index, _)| *index <= last);
        if last < self.kept.index {
            self.kept = self.term_kept(last).unwrap_or(self.start);
        }
    }

    fn start_at(&mut self, at: EntryId, configuration: (LogIndex, Configuration)) {
        if self.holds(at) {
            self.truncate_after(at.index);
        } else {
            self.start = at;
            self.kept = at;
            self.added.clear();
            self.configurations = vec![configuration];
        }
    }

    fn push(&mut self, id: EntryId, configuration: Option<Configuration>) {
        self.configurations
            .extend(configuration.map(|configuration| (id.index, configuration)));
        self.added.push(id);
    }

    /// Returns the head for a new segment that starts at the end of the log.
    fn head_at_end(&self) -> SegmentHead {
        let start = self.last();
        let configuration = match self.configurations.last() {
            Some(newest) => newest.clone(),
            None => self.contents.configuration_at(start.index),
        };
        SegmentHead {
            hard_state: self.hard_state,
            start,
            configuration,
        }
    }
}

#[cfg(test)]
mod tests {
    use dmq_raft::{IoSeq, Term};

    use super::*;
    use crate::state::{Change, Slot};

    const SEGMENT_BYTES: u64 = 32 << 10;

    /// Returns a log with entries 1 to `last`, all in term 1.
    fn contents(last: u64) -> Contents {
        let mut contents = Contents::default();
        contents
            .apply(Change::HardState(HardState {
                term: Term(1),
                vote: None,
            }))
            .unwrap();
        for index in 1..=last {
            let (kind, term) = (EntryKind::Command, Term(1));
            let slot = Slot {
                term,
                segment: 1,
                offset: 0,
                payload_bytes: 9,
                crc: 0,
                kind,
            };
            contents
                .apply(Change::Entry(LogIndex(index), slot, None))
                .unwrap();
        }
        contents
    }

    /// Returns a position in a segment that starts at `first_index` and has `blocks_left` free
    /// blocks.
    fn position(first_index: u64, blocks_left: u64) -> Position {
        let offset = SEGMENT_BYTES - blocks_left * BLOCK_BYTES;
        Position {
            segment_bytes: SEGMENT_BYTES,
            offset,
            first_index: LogIndex(first_index),
        }
    }

    fn persist(first: u64, sizes: &[usize]) -> Persist {
        let entry = |(index, size): (u64, &usize)| Entry {
            index: LogIndex(index),
            term: Term(1),
            kind: EntryKind::Command,
            payload: vec![0; *size].into(),
        };
        let entries = (first..).zip(sizes).map(entry).collect();
        Persist {
            io: IoSeq(1),
            hard_state: None,
            start: None,
            truncate_from: None,
            entries,
        }
    }

    /// Plans the batch and renders the steps in a compact form, such as `S3@1 e4`.
    fn steps(last: u64, position: Position, batch: &[Persist]) -> Result<String, LogError> {
        let letter = |step: &Step<'_>| match step {
            Step::Entry(entry, _) => format!("e{}", entry.index),
            Step::HardState(state) => format!("h{}", state.term),
            Step::Truncate(from) => format!("t{from}"),
            Step::Switch(head) => format!("S{}", head.start),
        };
        let steps = plan(&contents(last), position, batch)?;
        Ok(steps.iter().map(letter).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn batch_that_fits_uses_one_frame() {
        let batch = [persist(4, &[10, 10]), persist(6, &[10])];
        assert_eq!(steps(3, position(1, 2), &batch).unwrap(), "e4 e5 e6");
    }

    #[test]
    fn last_block_is_reserved_for_an_empty_frame() {
        let whole = 4096 - FRAME_HEADER_BYTES - RECORD_HEADER_BYTES;
        assert_eq!(
            steps(3, position(1, 2), &[persist(4, &[whole])]).unwrap(),
            "e4"
        );
        assert_eq!(
            steps(3, position(1, 2), &[persist(4, &[whole + 1])]).unwrap(),
            "S3@1 e4"
        );
        assert_eq!(
            steps(3, position(1, 1), &[persist(4, &[0])]).unwrap(),
            "S3@1 e4"
        );
        assert_eq!(
            steps(3, position(1, 0), &[persist(4, &[0])]).unwrap(),
            "S3@1 e4"
        );
    }

    #[test]
    fn batch_that_does_not_fit_moves_to_a_new_segment() {
        let batch = [persist(4, &[3000, 3000])];
        assert_eq!(steps(3, position(1, 2), &batch).unwrap(), "S3@1 e4 e5");
    }

    #[test]
    fn batch_larger_than_a_segment_is_split_between_entries() {
        let batch = [persist(4, &[9000; 4])];
        assert_eq!(
            steps(3, position(1, 5), &batch).unwrap(),
            "S3@1 e4 e5 S5@1 e6 e7"
        );
        let fresh = position(4, 6);
        assert_eq!(
            steps(3, fresh, &batch).unwrap(),
            "e4 e5 S5@1 e6 e7",
            "switching first would gain no space"
        );
    }

    #[test]
    fn truncation_starts_a_new_segment_only_if_it_reaches_an_older_one() {
        let cut = |from| {
            let batch = [Persist {
                truncate_from: Some(LogIndex(from)),
                ..persist(from, &[1])
            }];
            steps(9, position(5, 4), &batch)
        };
        assert_eq!(cut(9).unwrap(), "t9 e9");
        assert_eq!(cut(5).unwrap(), "t5 e5");
        assert_eq!(cut(4).unwrap(), "S3@1 e4");
        assert_eq!(cut(10).unwrap(), "e10", "nothing to truncate");
        assert!(matches!(cut(11), Err(LogError::Contract(_))));
        assert!(matches!(cut(0), Err(LogError::Contract(_))));
    }

    #[test]
    fn truncation_accounts_for_segments_started_earlier_in_the_batch() {
        let big = persist(4, &[9000; 3]);
        let cut = Persist {
            truncate_from: Some(LogIndex(4)),
            ..persist(4, &[1])
        };
        let planned = steps(3, position(1, 5), &[big, cut]).unwrap();
        assert_eq!(planned, "S3@1 e4 e5 S5@1 e6 S3@1 e4");
    }

    #[test]
    fn moving_the_log_start_opens_a_segment_with_the_new_configuration() {
        let configuration = (LogIndex(40), Configuration::default());
        let last = EntryId::new(Term(3), LogIndex(50));
        let state = HardState {
            term: Term(3),
            vote: None,
        };
        let start = Some(StartPoint {
            last,
            configuration: configuration.clone(),
        });
        let batch = [Persist {
            hard_state: Some(state),
            start,
            ..persist(51, &[])
        }];
        let contents = contents(9);
        let planned = plan(&contents, position(1, 4), &batch).unwrap();
        let head = SegmentHead {
            hard_state: state,
            start: last,
            configuration,
        };
        assert_eq!(planned, [Step::HardState(state), Step::Switch(head)]);
    }
}
