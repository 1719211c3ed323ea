//! The commit note's thread: a disk that does not answer holds up nobody for long.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use dmq_log::{CommitNote, Disk};
use dmq_raft::EntryId;

use super::Threads;
use crate::exit::Failure;

/// How long an answer waits for the note. A write into the page cache takes microseconds.
const PATIENCE: Duration = Duration::from_millis(20);

/// The applier's end: says what is to be noted. Dropping it ends the thread.
pub struct NoteKeeper(Arc<Shared>);

/// The driver's end: lets the thread write while the applier works.
pub struct EarlyNote(Arc<Shared>);

/// The thread's end.
pub(super) struct NoteThread(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    wanted: Option<EntryId>,
    written: Option<EntryId>,
    /// The disk was late, and has not caught up since.
    late: bool,
    ended: bool,
}

impl State {
    fn is_behind(&self) -> bool {
        self.written != self.wanted
    }

    fn has_written(&self, last: EntryId) -> bool {
        self.written
            .is_some_and(|written| written.index >= last.index)
    }
}

/// Starts the thread, which ends with the keeper.
pub fn spawn<D: Disk>(threads: &mut Threads, note: CommitNote<D>) -> Result<NoteKeeper, Failure> {
    let (keeper, thread) = note_keeper();
    let run = move || {
        thread.run(|last| note.write(last));
        // An orderly stop: the note outlives a loss of power.
        note.sync();
    };
    threads.start("note", || (), run)?;
    Ok(keeper)
}

/// Both ends.
pub(super) fn note_keeper() -> (NoteKeeper, NoteThread) {
    let shared = Arc::<Shared>::default();
    (NoteKeeper(Arc::clone(&shared)), NoteThread(shared))
}

impl NoteKeeper {
    /// Returns when the entry or a later one is noted, or at once while the disk is late.
    pub fn keep(&self, last: EntryId) {
        self.0.want(last);
        let state = self.0.lock();
        if state.late {
            return;
        }
        let waited = self
            .0
            .changed
            .wait_timeout_while(state, PATIENCE, |state| !state.has_written(last));
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.late = !state.has_written(last);
    }

    /// An end for the driver.
    pub fn early(&self) -> EarlyNote {
        EarlyNote(Arc::clone(&self.0))
    }
}

impl EarlyNote {
    /// Asks for the note, and returns at once.
    pub fn begin(&self, last: EntryId) {
        self.0.want(last);
    }
}

impl Drop for NoteKeeper {
    fn drop(&mut self) {
        self.0.change(|state| state.ended = true);
    }
}

impl NoteThread {
    /// Writes the newest entry that is wanted, until the keeper is gone and has what it wanted.
    fn run(&self, write: impl Fn(EntryId)) {
        while let Some(last) = self.next() {
            write(last);
            self.0.change(|state| {
                state.written = Some(last);
                state.late &= state.is_behind();
            });
        }
    }

    fn next(&self) -> Option<EntryId> {
        let idle = |state: &mut State| !state.is_behind() && !state.ended;
        let waited = self.0.changed.wait_while(self.0.lock(), idle);
        let state = waited.unwrap_or_else(PoisonError::into_inner);
        state.wanted.filter(|_| state.is_behind())
    }
}

impl Shared {
    /// The note only moves forward: the driver may be ahead of the applier.
    fn want(&self, last: EntryId) {
        let mut state = self.lock();
        if state.wanted.is_none_or(|wanted| wanted.index < last.index) {
            state.wanted = Some(last);
            drop(state);
            self.changed.notify_all();
        }
    }

    /// Releases the lock first, or the other thread would wake up only to wait for the lock.
    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.lock());
        self.changed.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;

    use dmq_raft::{LogIndex, Term};

    use super::*;

    fn entry(index: u64) -> EntryId {
        EntryId::new(Term(1), LogIndex(index))
    }

    #[test]
    fn a_note_is_written_before_the_answer() {
        let (keeper, thread) = note_keeper();
        let (sender, noted) = mpsc::channel();
        let writer = thread::spawn(move || thread.run(|last| sender.send(last).unwrap()));
        for index in 1..100 {
            keeper.keep(entry(index));
        }
        drop(keeper);
        writer.join().unwrap();
        assert_eq!(noted.iter().last(), Some(entry(99)));
    }

    #[test]
    fn an_early_note_is_written_once_and_never_goes_back() {
        let (keeper, thread) = note_keeper();
        let (sender, noted) = mpsc::channel();
        let writer = thread::spawn(move || thread.run(|last| sender.send(last).unwrap()));
        keeper.early().begin(entry(9));
        assert_eq!(noted.recv(), Ok(entry(9)));
        for index in [7, 9, 10] {
            keeper.keep(entry(index));
        }
        drop(keeper);
        writer.join().unwrap();
        assert_eq!(noted.iter().collect::<Vec<_>>(), [entry(10)]);
    }

    /// The disk answers no write at first. The applier goes on, and the newest position is written in the end.
    #[test]
    fn a_disk_that_does_not_answer_holds_nobody_up() {
        let (keeper, thread) = note_keeper();
        let (answer, answers) = mpsc::channel::<()>();
        let (sender, noted) = mpsc::channel();
        let writer = thread::spawn(move || {
            thread.run(|last| {
                let _ = answers.recv();
                sender.send(last).unwrap();
            });
        });
        for index in 1..=10_000 {
            keeper.keep(entry(index));
        }
        assert!(noted.try_recv().is_err(), "the disk has not answered");
        drop(answer);
        drop(keeper);
        writer.join().unwrap();
        assert_eq!(noted.iter().last(), Some(entry(10_000)));
    }
}
