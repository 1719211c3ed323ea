//! Decides when to take a snapshot, how far to purge the log and when to resend a snapshot. None of
//! this depends on the database.

use dmq_raft::{EntryId, LogIndex};

use super::resend::Resends;
use crate::{HeldImage, Reply, Settings};

/// The size of the last snapshot divided by this gives the number of entries until the next one.
/// This keeps the cost of snapshots below a third of the cost of applying.
const SNAPSHOT_BYTES_PER_ENTRY: u64 = 50;
/// The log may grow by this multiple of the last snapshot's size. Snapshots are compressed, whereas
/// the log is not.
const LOG_BYTES_PER_SNAPSHOT_BYTE: u64 = 2;
/// The number of changed rows that count as one entry, because a single entry can change a million
/// rows.
pub(super) const ROWS_PER_ENTRY: u64 = 4;
/// The most entries that a restart replays, regardless of the state size. This takes a few seconds.
const ENTRIES_MAX: u64 = 500_000;
/// During a graceful shutdown, the entry threshold is divided by this.
const SHUTDOWN_DIVISOR: u64 = 10;

#[derive(Debug)]
pub(super) struct Snapshots {
    settings: Settings,
    /// The latest durable snapshot.
    newest: Option<EntryId>,
    newest_bytes: u64,
    /// Log growth since the latest snapshot.
    grown: Growth,
    /// The part of `grown` that the snapshot in progress is certain to cover.
    covered: Growth,
    /// The tick at which the last successful snapshot started.
    taken_at: u64,
    /// The tick at which the snapshot in progress started.
    began_at: u64,
    /// After a failure, no snapshot is due before this tick.
    backoff_until: u64,
    stage: Stage,
    is_shutting_down: bool,
    callers: Vec<Caller>,
    /// The highest index that the log has been asked to purge.
    purged: LogIndex,
    /// Set when a corrupt snapshot must be replaced by one that covers this index.
    replace_from: Option<LogIndex>,
    pub(super) resends: Resends,
}

/// The size and number of applied entries.
#[derive(Clone, Copy, Debug, Default)]
struct Growth {
    bytes: u64,
    entries: u64,
}

/// A caller waiting for a snapshot.
#[derive(Debug)]
struct Caller {
    reply: Reply<EntryId>,
    /// The applied index at the time of the request, which the snapshot must cover.
    at: LogIndex,
}

#[derive(Clone, Debug)]
enum Stage {
    Idle,
    /// Waiting for the applier to send the image.
    Requested,
    /// Waiting for the image's index to become durable in the log.
    Held(Box<HeldImage>),
    /// The file is being written.
    Writing,
}

impl Snapshots {
    pub(super) fn new(settings: &Settings, newest: Option<EntryId>, newest_bytes: u64) -> Self {
        Self {
            settings: settings.clone(),
            newest,
            newest_bytes,
            grown: Growth::default(),
            covered: Growth::default(),
            taken_at: 0,
            began_at: 0,
            backoff_until: 0,
            stage: Stage::Idle,
            is_shutting_down: false,
            callers: Vec::new(),
            purged: LogIndex(0),
            replace_from: None,
            resends: Resends::default(),
        }
    }

    /// Accounts for newly applied entries.
    pub(super) fn grow(&mut self, bytes: u64, entries: u64) {
        self.grown.bytes += bytes;
        self.grown.entries += entries;
    }

    /// Requests a snapshot that covers `applied`, even if none is due.
    pub(super) fn request(&mut self, reply: Reply<EntryId>, applied: LogIndex) {
        let at = applied;
        self.callers.push(Caller { reply, at });
    }

    /// Starts a snapshot if one is needed. Returns whether to ask the applier for the image.
    pub(super) fn start(&mut self, now: u64, applied: LogIndex) -> bool {
        let wanted = self.is_due(now) || !self.callers.is_empty();
        let replaces = self.replaces(applied) && now >= self.backoff_until;
        let needed = replaces || (wanted && applied > self.covered());
        let start = matches!(self.stage, Stage::Idle) && needed;
        if start {
            self.stage = Stage::Requested;
            self.began_at = now;
            self.covered = self.grown;
        }
        start
    }

    /// Schedules a snapshot that covers `from`, to replace a corrupt one.
    pub(super) fn replace(&mut self, from: LogIndex) {
        self.replace_from = self.replace_from.max(Some(from));
    }

    /// Whether a corrupt snapshot still needs replacing.
    pub(super) fn is_replacing(&self) -> bool {
        self.replace_from.is_some()
    }

    /// Whether a snapshot at this index would replace the corrupt one.
    fn replaces(&self, at: LogIndex) -> bool {
        self.replace_from.is_some_and(|from| at >= from)
    }

    /// Returns the last index covered by the latest snapshot.
    pub(super) fn covered(&self) -> LogIndex {
        self.newest.map_or(LogIndex(0), |newest| newest.index)
    }

    fn is_due(&self, now: u64) -> bool {
        let grown =
            self.grown.bytes >= self.bytes_max() || self.grown.entries >= self.entries_max();
        let old = now >= self.taken_at + self.settings.snapshot_ticks;
        (grown || old) && now >= self.backoff_until
    }

    /// Lowers the entry threshold for shutdown, because the next startup has to replay every entry
    /// after the latest snapshot.
    pub(super) fn begin_shutdown(&mut self) {
        self.is_shutting_down = true;
    }

    /// Whether a snapshot is in progress or about to start.
    pub(super) fn is_busy(&self, now: u64) -> bool {
        !matches!(self.stage, Stage::Idle) || (self.grown.entries > 0 && self.is_due(now))
    }

    fn bytes_max(&self) -> u64 {
        let scaled = self
            .newest_bytes
            .saturating_mul(LOG_BYTES_PER_SNAPSHOT_BYTE);
        self.settings.snapshot_bytes_min.max(scaled)
    }

    /// Returns the number of entries that triggers a snapshot. It scales with the state, so that
    /// snapshots use a small, constant share of the CPU.
    fn entries_max(&self) -> u64 {
        let scaled = (self.newest_bytes / SNAPSHOT_BYTES_PER_ENTRY).min(ENTRIES_MAX);
        let entries = self.settings.snapshot_entries_min.max(scaled);
        if self.is_shutting_down {
            entries / SHUTDOWN_DIVISOR
        } else {
            entries
        }
    }

    /// Removes and returns the callers that the latest snapshot already satisfies. If that snapshot
    /// is corrupt, they wait for its replacement.
    pub(super) fn already_covered(&mut self) -> Option<(EntryId, Vec<Reply<EntryId>>)> {
        let newest = self.newest.filter(|newest| !self.replaces(newest.index))?;
        let callers = self.take_callers(newest.index);
        (!callers.is_empty()).then_some((newest, callers))
    }

    /// Removes and returns the callers that a snapshot at `up_to` satisfies.
    fn take_callers(&mut self, up_to: LogIndex) -> Vec<Reply<EntryId>> {
        let taken = self.callers.extract_if(.., |caller| caller.at <= up_to);
        taken.map(|caller| caller.reply).collect()
    }

    /// Removes and returns all callers when the process exits.
    pub(super) fn drain(&mut self) -> Vec<Reply<EntryId>> {
        self.take_callers(LogIndex(u64::MAX))
    }

    /// Accepts the image from the applier.
    pub(super) fn held(&mut self, image: HeldImage) {
        if matches!(self.stage, Stage::Requested) {
            self.stage = Stage::Held(Box::new(image));
        }
    }

    /// Returns the image to write once the log is durable up to its index. Drops the image if a
    /// newer snapshot was installed in the meantime.
    pub(super) fn write(&mut self, durable: LogIndex) -> Option<HeldImage> {
        let Stage::Held(image) = &self.stage else {
            return None;
        };
        let last = image.last.index;
        if last <= self.covered() && !self.replaces(last) {
            self.stage = Stage::Idle;
            return None;
        }
        if last > durable {
            return None;
        }
        match std::mem::replace(&mut self.stage, Stage::Writing) {
            Stage::Held(image) => Some(*image),
            _ => None,
        }
    }

    /// Records the result of a snapshot write and returns the callers that were waiting for it;
    /// later callers wait for the next one. A failed snapshot that was due is retried after a
    /// backoff.
    pub(super) fn written(
        &mut self,
        last: EntryId,
        size_bytes: Option<u64>,
        now: u64,
    ) -> Vec<Reply<EntryId>> {
        self.stage = Stage::Idle;
        if let Some(size_bytes) = size_bytes {
            self.grown.bytes -= self.covered.bytes;
            self.grown.entries -= self.covered.entries;
            self.taken_at = self.began_at;
            self.newest_is(last, size_bytes);
        } else {
            self.backoff_until = now + self.settings.snapshot_backoff_ticks;
        }
        self.take_callers(last.index)
    }

    pub(super) fn installed(&mut self, last: EntryId, size_bytes: u64) {
        self.grown = Growth::default();
        self.covered = Growth::default();
        self.newest_is(last, size_bytes);
    }

    fn newest_is(&mut self, last: EntryId, size_bytes: u64) {
        if self.replaces(last.index) {
            self.replace_from = None;
        }
        if self.newest.is_none_or(|newest| newest.index < last.index) {
            self.newest = Some(last);
            self.newest_bytes = size_bytes;
        }
    }

    /// Returns the index to purge up to, if it has advanced. That is the latest snapshot minus the
    /// retained entries, capped at `allowed` so that a running snapshot transfer keeps the entries
    /// it needs.
    pub(super) fn purge(&mut self, allowed: LogIndex) -> Option<LogIndex> {
        let newest = self.newest?.index.0;
        let up_to = LogIndex(newest.saturating_sub(self.settings.kept_entries)).min(allowed);
        if up_to <= self.purged {
            return None;
        }
        self.purged = up_to;
        Some(up_to)
    }

    pub(super) fn newest(&self) -> Option<EntryId> {
        self.newest
    }
}

#[cfg(test)]
mod tests {
    use dmq_raft::Term;

    use super::*;
    use crate::reply::tests::Callers;

    fn snapshots(kept_entries: u64) -> Snapshots {
        let settings = Settings {
            snapshot_bytes_min: 100,
            snapshot_entries_min: 1_000,
            snapshot_ticks: 50,
            snapshot_backoff_ticks: 10,
            kept_entries,
            ..Settings::for_test()
        };
        Snapshots::new(&settings, None, 0)
    }

    /// Completes the replies and returns their callers' numbers.
    fn caller_numbers(callers: &Callers<EntryId>, replies: Vec<Reply<EntryId>>) -> Vec<u64> {
        for reply in replies {
            reply.with(Ok(at(1))).deliver();
        }
        let responses = callers.take().into_iter();
        responses.map(|(number, _)| number).collect()
    }

    fn at(index: u64) -> EntryId {
        EntryId::new(Term(1), LogIndex(index))
    }

    #[test]
    fn snapshot_is_triggered_by_size_age_or_request_if_state_changed() {
        let mut by_growth = snapshots(0);
        by_growth.grow(99, 1);
        assert!(!by_growth.start(1, LogIndex(5)));
        by_growth.grow(1, 1);
        assert!(by_growth.start(1, LogIndex(5)));
        assert!(!by_growth.start(1, LogIndex(5)), "one at a time");

        let mut by_age = snapshots(0);
        assert!(!by_age.start(60, LogIndex(0)), "nothing is applied");
        assert!(by_age.start(60, LogIndex(1)));

        let mut by_request = snapshots(0);
        let callers = Callers::new();
        by_request.request(callers.reply(1), LogIndex(1));
        assert!(by_request.start(0, LogIndex(1)));
        assert_eq!(
            caller_numbers(&callers, by_request.written(at(1), Some(10), 0)),
            [1]
        );
        by_request.request(callers.reply(2), LogIndex(1));
        assert!(!by_request.start(0, LogIndex(1)));
        let (covered, covers) = by_request.already_covered().unwrap();
        assert_eq!(
            (covered, caller_numbers(&callers, covers)),
            (at(1), vec![2])
        );
    }

    #[test]
    fn request_during_a_snapshot_waits_for_the_next_one() {
        let mut snapshots = snapshots(0);
        let callers = Callers::new();
        snapshots.request(callers.reply(1), LogIndex(5));
        assert!(snapshots.start(0, LogIndex(5)));
        snapshots.request(callers.reply(2), LogIndex(9));
        assert_eq!(
            caller_numbers(&callers, snapshots.written(at(5), Some(10), 1)),
            [1]
        );
        assert!(snapshots.already_covered().is_none());
        assert!(
            snapshots.start(1, LogIndex(9)),
            "the second caller is still waiting"
        );
        assert_eq!(
            caller_numbers(&callers, snapshots.written(at(9), None, 2)),
            [2]
        );
        assert!(snapshots.drain().is_empty());
    }

    #[test]
    fn failed_snapshot_is_retried_after_a_backoff() {
        let mut snapshots = snapshots(0);
        snapshots.grow(100, 1);
        assert!(snapshots.start(1, LogIndex(5)));
        snapshots.written(at(5), None, 3);
        assert!(!snapshots.start(12, LogIndex(5)), "still backing off");
        assert!(
            snapshots.start(13, LogIndex(5)),
            "the size threshold is still exceeded"
        );
        snapshots.grow(30, 1);
        snapshots.written(at(5), Some(1), 14);
        snapshots.grow(69, 1);
        assert!(
            !snapshots.start(15, LogIndex(6)),
            "only 99 bytes since the snapshot"
        );
        snapshots.grow(1, 1);
        assert!(snapshots.start(15, LogIndex(6)));
        snapshots.written(at(6), None, 60);
        assert!(snapshots.start(70, LogIndex(6)));
        snapshots.written(at(6), Some(1), 71);
        assert!(!snapshots.start(119, LogIndex(7)));
        assert!(
            snapshots.start(120, LogIndex(7)),
            "age is measured from the last successful snapshot"
        );
    }

    fn image(index: u64) -> HeldImage {
        let cluster = dmq_metadata::ClusterId::parse("dmq").unwrap();
        HeldImage {
            image: dmq_metadata::Image::new(cluster),
            last: at(index),
            configuration: (LogIndex(0), std::sync::Arc::default()),
        }
    }

    #[test]
    fn snapshot_is_not_written_until_its_index_is_durable() {
        let mut snapshots = snapshots(0);
        snapshots.grow(100, 1);
        assert!(snapshots.start(1, LogIndex(5)));
        snapshots.held(image(5));
        assert!(snapshots.write(LogIndex(4)).is_none());
        assert!(snapshots.write(LogIndex(5)).is_some());
    }

    #[test]
    fn corrupt_snapshot_is_replaced_without_new_entries() {
        let mut snapshots = snapshots(0);
        snapshots.written(at(5), Some(10), 0);
        assert!(!snapshots.start(1, LogIndex(5)));
        snapshots.replace(snapshots.covered());
        let callers = Callers::new();
        snapshots.request(callers.reply(1), LogIndex(5));
        assert!(snapshots.already_covered().is_none());
        assert!(snapshots.start(1, LogIndex(5)));
        snapshots.held(image(5));
        assert!(snapshots.write(LogIndex(5)).is_some());
        assert_eq!(
            caller_numbers(&callers, snapshots.written(at(5), None, 2)),
            [1]
        );
        assert!(!snapshots.start(11, LogIndex(5)), "still backing off");
        assert!(snapshots.start(12, LogIndex(5)));
        snapshots.written(at(5), Some(10), 13);
        assert!(!snapshots.is_replacing() && !snapshots.start(14, LogIndex(5)));

        // If the corrupt file is newer than the one in use, the one in use still satisfies callers.
        snapshots.replace(snapshots.covered().next());
        snapshots.request(callers.reply(2), LogIndex(5));
        let (_, covers) = snapshots.already_covered().unwrap();
        assert_eq!(caller_numbers(&callers, covers), [2]);
    }

    #[test]
    fn size_threshold_is_twice_the_size_of_the_last_snapshot() {
        let mut snapshots = snapshots(0);
        snapshots.grow(100, 1);
        assert!(snapshots.start(0, LogIndex(5)));
        snapshots.written(at(5), Some(1_000), 0);
        snapshots.grow(1_999, 1);
        assert!(!snapshots.start(1, LogIndex(6)));
        snapshots.grow(1, 1);
        assert!(snapshots.start(1, LogIndex(6)));
    }

    #[test]
    fn entry_threshold_scales_with_state_and_drops_at_shutdown() {
        let mut snapshots = snapshots(0);
        snapshots.grow(1, 999);
        assert!(!snapshots.start(1, LogIndex(999)));
        snapshots.grow(1, 1);
        assert!(snapshots.start(1, LogIndex(1_000)));
        snapshots.written(at(1_000), Some(2_000 * SNAPSHOT_BYTES_PER_ENTRY), 1);
        snapshots.grow(1, 1_999);
        assert!(!snapshots.start(1, LogIndex(2_999)), "the state has grown");
        snapshots.grow(1, 1);
        assert!(snapshots.start(1, LogIndex(3_000)));
        snapshots.written(at(3_000), Some(0), 1);
        snapshots.grow(1, 99);
        snapshots.begin_shutdown();
        assert!(!snapshots.is_busy(1) && !snapshots.start(1, LogIndex(3_099)));
        snapshots.grow(1, 1);
        assert!(snapshots.is_busy(1) && snapshots.start(1, LogIndex(3_100)));
        snapshots.written(at(3_100), None, 2);
        assert!(
            !snapshots.is_busy(3),
            "shutdown does not wait for a failed snapshot"
        );
    }

    #[test]
    fn entry_threshold_is_capped_for_large_states() {
        let mut snapshots = snapshots(0);
        snapshots.grow(1_000, 1);
        assert!(snapshots.start(0, LogIndex(5)));
        snapshots.written(at(5), Some(u64::MAX), 0);
        snapshots.grow(1, ENTRIES_MAX - 1);
        assert!(!snapshots.start(1, LogIndex(ENTRIES_MAX)));
        snapshots.grow(1, 1);
        assert!(snapshots.start(1, LogIndex(ENTRIES_MAX + 5)));
    }

    /// Each new topic adds 25 bytes to a snapshot and 150 bytes to the log.
    #[test]
    fn total_snapshot_cost_is_a_small_multiple_of_state_size() {
        const TOPICS: u64 = 2_000_000;
        let mut snapshots = Snapshots::new(&Settings::for_test(), None, 0);
        let mut written = 0;
        for topics in (1_000..=TOPICS).step_by(1_000) {
            snapshots.grow(1_000 * 150, 1_000);
            if snapshots.start(0, LogIndex(topics)) {
                snapshots.written(at(topics), Some(topics * 25), 0);
                written += topics;
            }
        }
        assert!((2..10).contains(&(written / TOPICS)), "{written}");
    }

    #[test]
    fn purge_keeps_entries_needed_for_retention_or_a_snapshot_transfer() {
        let mut snapshots = snapshots(10);
        assert_eq!(snapshots.purge(LogIndex(u64::MAX)), None);
        snapshots.written(at(30), Some(1), 0);
        assert_eq!(snapshots.purge(LogIndex(15)), Some(LogIndex(15)));
        assert_eq!(snapshots.purge(LogIndex(15)), None);
        assert_eq!(snapshots.purge(LogIndex(u64::MAX)), Some(LogIndex(20)));
    }
}
