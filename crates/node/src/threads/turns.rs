//! Which thread makes the driver's next turn. A short turn costs less than the wake-up of a thread, so a sender with little input
//! makes the turn itself. The driver's own thread makes all other turns, and keeps the clock going.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use crate::queue::Receiver;

/// A sender makes the turn only for this many waiting inputs. More are work for the driver's own thread.
const SENDER_INPUTS_MAX: usize = 8;

/// Work that goes in turns, one at a time.
pub(super) trait Turns<T>: Send + 'static {
    /// Takes inputs out of `inbox` and handles them. Never waits.
    fn turn(&mut self, inbox: &Receiver<T>);

    /// The latest time for the next turn. `None`: the work is over.
    fn deadline(&self) -> Option<Instant>;

    /// Whether the next turn may be long, however few inputs wait.
    fn is_busy(&self) -> bool;
}

/// Runs until the work is over or the queue is closed. If a sender's turn ends the work or panics, this thread ends at its next wake-up.
pub(super) fn run<T: Send + 'static>(work: impl Turns<T>, inbox: Receiver<T>) {
    let mut deadline = work.deadline();
    let shared = Arc::new(Shared {
        work: Mutex::new(work),
        inbox,
    });
    // The queue outlives this thread, and must not keep the work alive.
    let weak = Arc::downgrade(&shared);
    let stand_in = move || weak.upgrade().is_some_and(|shared| shared.turn_of_sender());
    shared.inbox.set_stand_in(stand_in);
    while deadline.is_some() && shared.inbox.wait_until(deadline) {
        deadline = shared.own_turn();
    }
}

/// Inputs leave the queue only under the lock of the work, so they keep their order.
struct Shared<W, T> {
    work: Mutex<W>,
    inbox: Receiver<T>,
}

impl<T, W: Turns<T>> Shared<W, T> {
    /// Returns the next deadline.
    fn own_turn(&self) -> Option<Instant> {
        let mut work = self.work.lock().ok()?;
        work.deadline()?;
        work.turn(&self.inbox);
        work.deadline()
    }

    /// `false`: the own thread must handle the inputs.
    fn turn_of_sender(&self) -> bool {
        // A panic poisons the lock and so ends the work. The sender must go on: its request may be in the log already.
        catch_unwind(AssertUnwindSafe(|| self.short_turn())).unwrap_or(false)
    }

    /// A sender never waits for the lock, which a turn on the same thread may hold.
    fn short_turn(&self) -> bool {
        let Ok(mut work) = self.work.try_lock() else {
            return false;
        };
        if work.deadline().is_none() || work.is_busy() || self.inbox.len() > SENDER_INPUTS_MAX {
            return false;
        }
        work.turn(&self.inbox);
        self.inbox.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread::{self, JoinHandle, ThreadId};
    use std::time::Duration;

    use super::*;
    use crate::queue::{self, Sender};

    /// Inputs with a meaning. All others are only reported.
    const BUSY: u32 = u32::MAX;
    const END: u32 = u32::MAX - 1;
    const PANIC: u32 = u32::MAX - 2;
    /// The turn itself sends a 0.
    const ECHO: u32 = u32::MAX - 3;

    const HUNG_AFTER: Duration = Duration::from_mins(5);

    /// Has no clock that would make up for a lost wake-up.
    struct Work {
        last: u32,
        own_queue: Sender<u32>,
        handled: mpsc::Sender<(u32, ThreadId)>,
    }

    impl Turns<u32> for Work {
        fn turn(&mut self, inbox: &Receiver<u32>) {
            let mut batch = Vec::new();
            inbox.drain_until(&mut batch, Some(Instant::now()));
            for input in batch {
                assert_ne!(input, PANIC);
                self.last = input;
                self.handled.send((input, thread::current().id())).unwrap();
                if input == ECHO {
                    self.own_queue.push_always(0);
                }
            }
        }

        fn deadline(&self) -> Option<Instant> {
            (self.last != END).then(|| Instant::now() + Duration::from_hours(1))
        }

        fn is_busy(&self) -> bool {
            self.last == BUSY
        }
    }

    struct Running {
        sender: Sender<u32>,
        handled: mpsc::Receiver<(u32, ThreadId)>,
        thread: JoinHandle<()>,
    }

    impl Running {
        fn start() -> Self {
            let (sender, inbox) = queue::bounded(0);
            let sender = sender.standing_in();
            let (report, handled) = mpsc::channel();
            let work = Work {
                last: 0,
                own_queue: sender.clone(),
                handled: report,
            };
            let thread = thread::spawn(move || run(work, inbox));
            Self {
                sender,
                handled,
                thread,
            }
        }

        /// Sends inputs while the own thread sleeps. `true`: this thread has handled them.
        fn is_handled_here(&self, inputs: &[u32]) -> bool {
            self.sender.wait_for_sleeping_reader();
            self.sender.push_all_always(inputs.iter().copied());
            let threads: Vec<ThreadId> = inputs.iter().map(|_| self.next().1).collect();
            threads[0] == thread::current().id()
        }

        fn next(&self) -> (u32, ThreadId) {
            self.handled.recv_timeout(HUNG_AFTER).unwrap()
        }

        /// The work is dropped, and has handled nothing more.
        fn assert_ends(self) {
            let next = self.handled.recv_timeout(HUNG_AFTER);
            assert_eq!(next, Err(mpsc::RecvTimeoutError::Disconnected));
            self.thread.join().unwrap();
        }
    }

    #[test]
    fn a_sender_makes_only_short_turns() {
        let running = Running::start();
        assert!(running.is_handled_here(&[1; SENDER_INPUTS_MAX]));
        assert!(!running.is_handled_here(&[1; SENDER_INPUTS_MAX + 1]));
        assert!(running.is_handled_here(&[BUSY]));
        assert!(!running.is_handled_here(&[1]));
        assert!(running.is_handled_here(&[1]));
    }

    #[test]
    fn an_input_that_a_turn_sends_goes_to_the_own_thread() {
        let running = Running::start();
        assert!(running.is_handled_here(&[ECHO]));
        let own_thread = running.thread.thread().id();
        assert_eq!(running.next(), (0, own_thread));
    }

    #[test]
    fn the_end_in_a_turn_of_a_sender_ends_the_own_thread() {
        let running = Running::start();
        assert!(running.is_handled_here(&[END]));
        running.sender.push_always(1);
        running.assert_ends();
    }

    #[test]
    fn a_panic_in_a_turn_ends_the_work_and_not_the_sender() {
        let running = Running::start();
        running.sender.wait_for_sleeping_reader();
        running.sender.push_always(PANIC);
        running.sender.push_always(1);
        running.assert_ends();
    }

    #[test]
    fn inputs_of_many_senders_are_all_handled_in_their_order() {
        const SENDERS: u32 = 4;
        const EACH: u32 = 5_000;
        let running = Running::start();
        for first in 0..SENDERS {
            let sender = running.sender.clone();
            thread::spawn(move || {
                for number in 0..EACH {
                    sender.push_always(first + number * SENDERS);
                    thread::yield_now();
                }
            });
        }
        let mut next: Vec<u32> = (0..SENDERS).collect();
        for _ in 0..SENDERS * EACH {
            let (input, _) = running.next();
            let expected = &mut next[(input % SENDERS) as usize];
            assert_eq!(input, *expected);
            *expected += SENDERS;
        }
        running.sender.close();
        running.assert_ends();
    }
}
