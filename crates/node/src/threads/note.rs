//! The applier's thread writes the commit note before it hands a result on. A disk may block that write for minutes, so a
//! second thread, the deputy, then applies the entries. No answer waits long for the note.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use dmq_raft::EntryId;
use dmq_replica::ApplierOutput;

/// The deputy looks this often, and takes over if the note has taken this long. A write into the page cache takes microseconds.
const PATIENCE: Duration = Duration::from_millis(20);
/// A deputy that has taken over looks for entries this often. Only the applier's thread may wait on the queue.
const DEPUTY_PAUSE: Duration = Duration::from_millis(1);

/// The work that the two threads share.
pub(super) trait Work {
    /// Does one piece. `None`: no work waits.
    fn next(&mut self) -> Option<ApplierOutput>;

    /// Makes the result of a piece known.
    fn hand_on(&mut self, output: ApplierOutput);
}

/// Work whose results wait for the commit note. A panic of either thread poisons the lock, which ends both threads.
pub(super) struct NotedWork<W>(Mutex<State<W>>);

struct State<W> {
    work: W,
    /// The result that waits for its note.
    held: Option<ApplierOutput>,
    /// The newest entry whose note is not begun.
    unnoted: Option<EntryId>,
    /// Since then the applier's thread writes notes.
    writes_since: Option<Instant>,
}

impl<W: Work> NotedWork<W> {
    pub(super) const fn new(work: W) -> Self {
        Self(Mutex::new(State {
            work,
            held: None,
            unnoted: None,
            writes_since: None,
        }))
    }

    /// For the applier's thread: does all the work that waits. `None`: the deputy has panicked.
    pub(super) fn run(&self, write_note: impl Fn(EntryId)) -> Option<()> {
        let mut state = self.0.lock().ok()?;
        while state.hold_next() {
            while let Some(last) = state.unnoted.take() {
                state.writes_since.get_or_insert_with(Instant::now);
                drop(state);
                write_note(last);
                state = self.0.lock().ok()?;
            }
            state.writes_since = None;
            state.release();
        }
        Some(())
    }

    /// For the deputy: does one piece if the note is late. Returns the pause before the next call, or `None` if the applier's
    /// thread has panicked.
    pub(super) fn deputize(&self, now: Instant) -> Option<Duration> {
        let mut state = self.0.lock().ok()?;
        if state
            .writes_since
            .is_none_or(|since| now < since + PATIENCE)
        {
            return Some(PATIENCE);
        }
        state.release();
        if !state.hold_next() {
            return Some(DEPUTY_PAUSE);
        }
        state.release();
        Some(Duration::ZERO)
    }
}

impl<W: Work> State<W> {
    /// `false`: no work waits.
    fn hold_next(&mut self) -> bool {
        let Some(output) = self.work.next() else {
            return false;
        };
        self.unnoted = output.note.or(self.unnoted);
        self.held = Some(output);
        true
    }

    fn release(&mut self) {
        if let Some(output) = self.held.take() {
            self.work.hand_on(output);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::collections::VecDeque;
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use dmq_raft::{LogIndex, Term};

    use self::Event::{HandedOn, Noted};
    use super::*;

    /// The index of an entry that makes the work panic.
    const DEFECT: u64 = 0;

    #[derive(Debug, PartialEq, Eq)]
    enum Event {
        Noted(u64),
        HandedOn(u64),
    }

    /// The tests play the deputy inside the write of a note, so they need no thread and no real wait.
    #[derive(Default)]
    struct Script {
        entries: RefCell<VecDeque<u64>>,
        events: RefCell<Vec<Event>>,
    }

    impl Script {
        fn commit(&self, indexes: &[u64]) {
            self.entries.borrow_mut().extend(indexes);
        }

        fn note(&self, last: EntryId) {
            self.events.borrow_mut().push(Noted(last.index.0));
        }
    }

    impl Work for &Script {
        fn next(&mut self) -> Option<ApplierOutput> {
            let index = self.entries.borrow_mut().pop_front()?;
            assert_ne!(index, DEFECT);
            Some(ApplierOutput {
                note: Some(EntryId::new(Term(1), LogIndex(index))),
                ..ApplierOutput::default()
            })
        }

        fn hand_on(&mut self, output: ApplierOutput) {
            let index = output.note.unwrap().index.0;
            self.events.borrow_mut().push(HandedOn(index));
        }
    }

    fn too_late() -> Instant {
        Instant::now() + PATIENCE
    }

    #[test]
    fn a_result_waits_for_a_note_that_is_in_time() {
        let script = Script::default();
        let work = NotedWork::new(&script);
        script.commit(&[1, 2]);
        let start = Instant::now();
        assert_eq!(work.deputize(too_late()), Some(PATIENCE));
        let write = |last| {
            assert_eq!(work.deputize(start), Some(PATIENCE));
            script.note(last);
        };
        work.run(write).unwrap();
        let expected = [Noted(1), HandedOn(1), Noted(2), HandedOn(2)];
        assert_eq!(script.events.take(), expected);
    }

    #[test]
    fn the_deputy_works_until_the_note_has_caught_up() {
        let script = Script::default();
        let work = NotedWork::new(&script);
        script.commit(&[1, 2, 3]);
        let late = std::cell::OnceCell::new();
        let write = |last: EntryId| {
            // The second write is late from its start.
            let now = *late.get_or_init(too_late);
            while work.deputize(now) == Some(Duration::ZERO) {}
            script.note(last);
            if last.index.0 == 1 {
                script.commit(&[4]);
            }
        };
        work.run(write).unwrap();
        let first = [HandedOn(1), HandedOn(2), HandedOn(3), Noted(1)];
        let events = script.events.take();
        assert_eq!(events[..4], first);
        assert_eq!(events[4..], [HandedOn(4), Noted(3), Noted(4)]);

        script.commit(&[5]);
        assert_eq!(work.deputize(too_late()), Some(PATIENCE));
        work.run(|last| script.note(last)).unwrap();
        assert_eq!(script.events.take(), [Noted(5), HandedOn(5)]);
    }

    #[test]
    fn the_applier_does_the_work_that_the_deputy_has_left() {
        let script = Script::default();
        let work = NotedWork::new(&script);
        script.commit(&[1, 2, 3]);
        let write = |last: EntryId| {
            if last.index.0 == 1 {
                work.deputize(too_late()).unwrap();
            }
            script.note(last);
        };
        work.run(write).unwrap();
        let events = script.events.take();
        assert_eq!(events[..2], [HandedOn(1), HandedOn(2)]);
        assert_eq!(events[2..], [Noted(1), Noted(2), Noted(3), HandedOn(3)]);
    }

    #[test]
    fn a_panic_of_the_deputy_ends_the_applier() {
        let script = Script::default();
        let work = NotedWork::new(&script);
        script.commit(&[1, DEFECT, 3]);
        let write = |_| {
            catch_unwind(AssertUnwindSafe(|| work.deputize(too_late()))).unwrap_err();
        };
        assert_eq!(work.run(write), None);
        assert_eq!(work.deputize(too_late()), None);
        assert_eq!(script.events.take(), [HandedOn(1)]);
    }
}
