//! Keeps a slow commit hint from delaying responses. The applier thread writes the hint before it
//! publishes a result, but a disk can block that write for minutes. When that happens, a second
//! thread, the deputy, takes over applying entries.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use dmq_raft::EntryId;
use dmq_replica::ApplierOutput;

use super::Threads;
use crate::exit::Failure;
use crate::queue::Receiver;

/// How long a hint write may take before the deputy takes over, and how often the deputy checks. A
/// write to the page cache normally takes microseconds.
const TAKEOVER_AFTER: Duration = Duration::from_millis(20);
/// How often an active deputy polls for entries. It has to poll, because only the applier thread
/// may block on the queue.
const DEPUTY_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The work shared by the applier thread and its deputy.
pub(super) trait Work: Send + 'static {
    /// Performs one unit of work. Returns `None` if there is nothing to do.
    fn next(&mut self) -> Option<ApplierOutput>;

    /// Publishes the result of a unit of work.
    fn publish(&mut self, output: ApplierOutput);
}

/// Work whose results are held until the commit hint is written. A panic in the work poisons the
/// lock, which stops both threads.
pub(super) struct HintedWork<W> {
    state: Mutex<State<W>>,
    /// When the current hint write started. This has its own lock, so that a busy deputy sees
    /// immediately when the write finishes.
    write_began: Mutex<Option<Instant>>,
}

struct State<W> {
    work: W,
    /// The result that is waiting for its hint.
    held: Option<ApplierOutput>,
    /// The entry to record in the next hint.
    next_hint: Option<EntryId>,
}

impl<W: Work> HintedWork<W> {
    /// Starts the deputy thread.
    pub(super) fn start(threads: &mut Threads, work: W) -> Result<Arc<Self>, Failure> {
        let hinted = Arc::new(Self::new(work));
        let shared = Arc::clone(&hinted);
        threads.with_queue("applier-deputy", move |end| shared.run_deputy(end))?;
        Ok(hinted)
    }

    /// Performs all pending work on the applier thread. Returns `None` if the deputy has panicked.
    pub(super) fn run(&self, write_note: impl Fn(EntryId)) -> Option<()> {
        let mut state = self.state.lock().ok()?;
        while state.hold_next() {
            while let Some(last) = state.next_hint.take() {
                drop(state);
                *self.write_began() = Some(Instant::now());
                write_note(last);
                *self.write_began() = None;
                state = self.state.lock().ok()?;
            }
            state.release();
        }
        Some(())
    }

    const fn new(work: W) -> Self {
        let (held, next_hint) = (None, None);
        Self {
            state: Mutex::new(State {
                work,
                held,
                next_hint,
            }),
            write_began: Mutex::new(None),
        }
    }

    /// Runs until `end` is closed.
    fn run_deputy(&self, end: &Receiver<()>) {
        while let Some(delay) = self.deputize(Instant::now())
            && end.wait_until(Some(Instant::now() + delay))
        {}
    }

    /// Performs one unit of work if the hint is overdue. Returns the delay before the next call, or
    /// `None` if the work has panicked.
    fn deputize(&self, now: Instant) -> Option<Duration> {
        // Take this lock first. The applier thread needs it after a slow write, and so is sure to
        // see any state that the deputy leaves.
        let mut state = self.state.lock().ok()?;
        let began = self.write_began().unwrap_or(now);
        let remaining = TAKEOVER_AFTER.saturating_sub(now.saturating_duration_since(began));
        if !remaining.is_zero() {
            return Some(remaining);
        }
        state.release();
        if !state.hold_next() {
            return Some(DEPUTY_POLL_INTERVAL);
        }
        state.release();
        Some(Duration::ZERO)
    }

    fn write_began(&self) -> MutexGuard<'_, Option<Instant>> {
        self.write_began
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl<W: Work> State<W> {
    /// Performs the next unit of work and holds its result. Returns `false` if there is nothing to
    /// do.
    fn hold_next(&mut self) -> bool {
        let Some(output) = self.work.next() else {
            return false;
        };
        self.next_hint = output.commit_hint.or(self.next_hint);
        self.held = Some(output);
        true
    }

    fn release(&mut self) {
        if let Some(output) = self.held.take() {
            self.work.publish(output);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::sync::mpsc;

    use dmq_raft::{LogIndex, Term};

    use self::Event::{HintWritten, Published};
    use super::*;

    /// An entry with this index makes the work panic.
    const PANIC_INDEX: u64 = 0;
    const HUNG_AFTER: Duration = Duration::from_mins(5);

    #[derive(Debug, PartialEq, Eq)]
    enum Event {
        HintWritten(u64),
        Published(u64),
    }

    struct Entries {
        committed: mpsc::Receiver<u64>,
        report: mpsc::Sender<Event>,
    }

    impl Work for Entries {
        fn next(&mut self) -> Option<ApplierOutput> {
            let index = self.committed.try_recv().ok()?;
            assert_ne!(index, PANIC_INDEX);
            Some(ApplierOutput {
                commit_hint: Some(EntryId::new(Term(1), LogIndex(index))),
                ..ApplierOutput::default()
            })
        }

        fn publish(&mut self, output: ApplierOutput) {
            let index = output.commit_hint.unwrap().index.0;
            self.report.send(Published(index)).unwrap();
        }
    }

    /// The test's side of [`Entries`].
    struct Script {
        commit: mpsc::Sender<u64>,
        report: mpsc::Sender<Event>,
        events: mpsc::Receiver<Event>,
    }

    impl Script {
        fn of(indexes: &[u64]) -> (Self, Entries) {
            let ((commit, committed), (report, events)) = (mpsc::channel(), mpsc::channel());
            for index in indexes {
                commit.send(*index).unwrap();
            }
            let entries = Entries {
                committed,
                report: report.clone(),
            };
            (
                Self {
                    commit,
                    report,
                    events,
                },
                entries,
            )
        }

        fn write_hint(&self, last: EntryId) {
            self.report.send(HintWritten(last.index.0)).unwrap();
        }

        fn events(&self) -> Vec<Event> {
            self.events.try_iter().collect()
        }
    }

    fn too_late() -> Instant {
        Instant::now() + TAKEOVER_AFTER
    }

    #[test]
    fn result_is_published_after_the_commit_index_is_saved() {
        let (script, entries) = Script::of(&[1, 2]);
        let work = HintedWork::new(entries);
        assert_eq!(work.deputize(too_late()), Some(TAKEOVER_AFTER));
        let write = |last| {
            let began = work.write_began().unwrap();
            assert_eq!(
                work.deputize(began + TAKEOVER_AFTER / 2),
                Some(TAKEOVER_AFTER / 2)
            );
            script.write_hint(last);
        };
        work.run(write).unwrap();
        assert_eq!(
            script.events(),
            [HintWritten(1), Published(1), HintWritten(2), Published(2)]
        );
    }

    #[test]
    fn results_are_not_delayed_when_saving_the_commit_index_blocks() {
        let (script, entries) = Script::of(&[1]);
        let mut threads = Threads::new(tokio::sync::mpsc::unbounded_channel().0);
        let work = HintedWork::start(&mut threads, entries).unwrap();
        let write = |last: EntryId| {
            if last.index.0 == 1 {
                for index in 1..=100 {
                    assert_eq!(script.events.recv_timeout(HUNG_AFTER), Ok(Published(index)));
                    script.commit.send(index + 1).unwrap();
                }
            }
            script.write_hint(last);
        };
        work.run(write).unwrap();
        threads.stop();
        assert!(script.events().contains(&HintWritten(101)));
    }

    #[test]
    fn results_wait_for_the_commit_index_again_once_the_disk_recovers() {
        let (script, entries) = Script::of(&[1, 2, 3]);
        let work = HintedWork::new(entries);
        let write = |last: EntryId| {
            let began = work.write_began().unwrap();
            work.deputize(if last.index.0 == 1 { too_late() } else { began })
                .unwrap();
            script.write_hint(last);
        };
        work.run(write).unwrap();
        let events = script.events();
        assert_eq!(events[..2], [Published(1), Published(2)]);
        assert_eq!(
            events[2..],
            [HintWritten(1), HintWritten(2), HintWritten(3), Published(3)]
        );
        assert_eq!(work.deputize(too_late()), Some(TAKEOVER_AFTER));
    }

    #[test]
    fn panic_in_the_standby_thread_stops_the_applier() {
        let (script, entries) = Script::of(&[1, PANIC_INDEX, 3]);
        let work = HintedWork::new(entries);
        let write = |_| {
            catch_unwind(AssertUnwindSafe(|| work.deputize(too_late()))).unwrap_err();
        };
        assert_eq!(work.run(write), None);
        assert_eq!(work.deputize(too_late()), None);
        assert_eq!(script.events(), [Published(1)]);
    }
}
