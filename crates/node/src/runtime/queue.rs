//! A bounded queue between threads and tasks whose reader takes everything at once: batching comes from
//! draining, and no writer ever waits.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The queue is full, or its reader is gone; the item comes back.
#[derive(Debug)]
pub struct Full<T>(pub T);

/// The writing side; clones share the queue and the room in it.
pub struct Sender<T> {
    shared: Arc<Shared<T>>,
    room: Room,
}

/// The reading side; one thread waits on it. Dropping it closes the queue.
pub struct Receiver<T> {
    shared: Arc<Shared<T>>,
}

/// Wakes the reader when it is dropped.
pub struct LateWakeUp<'s, T>(&'s Sender<T>);

struct Shared<T> {
    state: Mutex<State<T>>,
    filled: Condvar,
}

/// The part of a queue that some senders share. Who fills it takes no place from the others.
#[derive(Clone, Copy)]
struct Room {
    number: usize,
    bound: usize,
}

struct State<T> {
    /// Each with the number of the room in which it takes a place; those that came past the bound take none.
    items: VecDeque<(Option<usize>, T)>,
    /// Places that are taken, by the number of the room.
    taken: Vec<usize>,
    /// When the first single item came from outside, since the reader last asked.
    first_at: Option<Instant>,
    reader_waits: bool,
    /// A [`LateWakeUp`] exists.
    wake_up_is_due: bool,
    /// Says which items need not wake the reader.
    can_wait: Option<fn(&T) -> bool>,
    closed: bool,
}

/// A queue of at most `bound` items that come from outside; see [`Sender::push_always`].
pub fn bounded<T>(bound: usize) -> (Sender<T>, Receiver<T>) {
    let state = State {
        items: VecDeque::new(),
        taken: vec![0],
        first_at: None,
        reader_waits: false,
        wake_up_is_due: false,
        can_wait: None,
        closed: false,
    };
    let shared = Arc::new(Shared {
        state: Mutex::new(state),
        filled: Condvar::new(),
    });
    let room = Room { number: 0, bound };
    (
        Sender {
            shared: Arc::clone(&shared),
            room,
        },
        Receiver { shared },
    )
}

impl<T> Sender<T> {
    /// A sender with room of its own for `bound` items: whatever others push, it has places left, and the other way
    /// round. The reader gets the items of all in the order in which they came.
    #[must_use]
    pub fn with_own_room(&self, bound: usize) -> Self {
        let mut state = self.shared.lock();
        let number = state.taken.len();
        state.taken.push(0);
        Self {
            room: Room { number, bound },
            ..self.clone()
        }
    }

    /// Adds an item, or gives it back when the room is full or the queue closed. Never waits.
    pub fn push(&self, item: T) -> Result<(), Full<T>> {
        let state = self.add(item)?;
        self.wake_for_last(state);
        Ok(())
    }

    /// As [`Self::push`], but the reader sleeps on, so more items can gather. The first item for a sleeping reader gets the wake-up.
    pub fn push_quietly(&self, item: T) -> Result<Option<LateWakeUp<'_, T>>, Full<T>> {
        let mut state = self.add(item)?;
        let is_first = state.reader_waits && !state.wake_up_is_due && !state.last_can_wait();
        state.wake_up_is_due |= is_first;
        Ok(is_first.then(|| LateWakeUp(self)))
    }

    fn add(&self, item: T) -> Result<MutexGuard<'_, State<T>>, Full<T>> {
        let Room { number, bound } = self.room;
        let mut state = self.shared.lock();
        if state.closed || state.taken[number] >= bound {
            return Err(Full(item));
        }
        state.taken[number] += 1;
        state.first_at.get_or_insert_with(Instant::now);
        state.items.push_back((Some(number), item));
        Ok(state)
    }

    /// Adds the first items for which there is room, under one lock; the others stay in `items`. Never waits.
    pub fn push_all(&self, items: &mut Vec<T>) {
        if items.is_empty() {
            return;
        }
        let Room { number, bound } = self.room;
        let mut state = self.shared.lock();
        if state.closed {
            return;
        }
        let count = items.len().min(bound.saturating_sub(state.taken[number]));
        state.taken[number] += count;
        let added = items.drain(..count).map(|item| (Some(number), item));
        state.items.extend(added);
        self.wake(state);
    }

    /// Adds an item past the bound: for messages between the parts of one member, of which only a bounded
    /// number exists, and which must not get lost. After the reader's end they vanish.
    pub fn push_always(&self, item: T) {
        let mut state = self.shared.lock();
        if !state.closed {
            state.items.push_back((None, item));
            self.wake_for_last(state);
        }
    }

    /// Adds several items past the bound, under one lock: the reader sees all of them or none.
    pub fn push_all_always(&self, items: impl IntoIterator<Item = T>) {
        let mut state = self.shared.lock();
        if !state.closed {
            state
                .items
                .extend(items.into_iter().map(|item| (None, item)));
            self.wake(state);
        }
    }

    /// Number of waiting items.
    pub fn len(&self) -> usize {
        self.shared.lock().items.len()
    }

    /// Whether nothing waits.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Closes the queue: the reader gets what is in it, then the end.
    pub fn close(&self) {
        self.shared.lock().closed = true;
        self.shared.filled.notify_one();
    }

    fn wake_for_last(&self, state: MutexGuard<'_, State<T>>) {
        if !state.last_can_wait() {
            self.wake(state);
        }
    }

    /// Wakes the reader if there is something for it, once per wait, after the lock is free.
    fn wake(&self, mut state: MutexGuard<'_, State<T>>) {
        if state.reader_waits && !state.items.is_empty() {
            state.reader_waits = false;
            drop(state);
            self.shared.filled.notify_one();
        }
    }
}

impl<T> Receiver<T> {
    /// Moves all waiting items into `batch`; waits for the first one until `deadline`. `false`: the queue
    /// is closed and empty.
    pub fn drain_until(&self, batch: &mut Vec<T>, deadline: Option<Instant>) -> bool {
        self.drain_some_until(batch, usize::MAX, deadline)
    }

    /// Waits for an item until `deadline`, and takes none. `false`: the queue is closed and empty.
    pub fn wait_until(&self, deadline: Option<Instant>) -> bool {
        self.shared.wait_until(deadline).is_open()
    }

    /// From now on, a single item for which `can_wait` is true does not wake the reader. The reader gets it at its next wake-up.
    pub fn sleep_through(&self, can_wait: Option<fn(&T) -> bool>) {
        self.shared.lock().can_wait = can_wait;
    }

    /// The age of the first single item that came from outside since the last call.
    pub fn longest_wait(&self) -> Option<Duration> {
        self.shared.lock().first_at.take().map(|at| at.elapsed())
    }

    /// As [`Receiver::drain_until`], but at most `max` items.
    pub fn drain_some_until(
        &self,
        batch: &mut Vec<T>,
        max: usize,
        deadline: Option<Instant>,
    ) -> bool {
        let mut state = self.shared.wait_until(deadline);
        if !state.is_open() {
            return false;
        }
        let State { items, taken, .. } = &mut *state;
        let count = items.len().min(max);
        batch.extend(items.drain(..count).map(|(room, item)| {
            if let Some(number) = room {
                taken[number] -= 1;
            }
            item
        }));
        true
    }
}

impl<T> Shared<T> {
    /// A panic of another thread while it held the lock left the queue whole: every change is one call.
    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns when there is an item, the queue is closed, or the deadline has passed.
    fn wait_until(&self, deadline: Option<Instant>) -> MutexGuard<'_, State<T>> {
        let mut state = self.lock();
        while state.items.is_empty() && !state.closed {
            let Some(wait) = remaining(deadline) else {
                break;
            };
            state.reader_waits = true;
            state = self.wait(state, wait);
            state.reader_waits = false;
        }
        state
    }

    fn wait<'a>(
        &self,
        state: MutexGuard<'a, State<T>>,
        wait: Duration,
    ) -> MutexGuard<'a, State<T>> {
        let (state, _) = self
            .filled
            .wait_timeout(state, wait)
            .unwrap_or_else(PoisonError::into_inner);
        state
    }
}

impl<T> State<T> {
    /// A closed queue ends after its content.
    fn is_open(&self) -> bool {
        !self.closed || !self.items.is_empty()
    }

    fn last_can_wait(&self) -> bool {
        let last = self.can_wait.zip(self.items.back());
        last.is_some_and(|(can_wait, (_, item))| can_wait(item))
    }
}

impl<T> Drop for LateWakeUp<'_, T> {
    fn drop(&mut self) {
        let mut state = self.0.shared.lock();
        state.wake_up_is_due = false;
        self.0.wake(state);
    }
}

/// Time until the deadline; `None` once it has passed. Without a deadline: a long while.
fn remaining(deadline: Option<Instant>) -> Option<Duration> {
    match deadline {
        None => Some(Duration::from_hours(1)),
        Some(deadline) => {
            let left = deadline.saturating_duration_since(Instant::now());
            (!left.is_zero()).then_some(left)
        }
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
            room: self.room,
        }
    }
}

impl<T> std::fmt::Debug for Sender<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sender")
            .field("len", &self.len())
            .finish_non_exhaustive()
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        let mut state = self.shared.lock();
        state.closed = true;
        state.items.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_that_can_wait_lets_the_reader_sleep() {
        let (sender, receiver) = bounded(8);
        receiver.sleep_through(Some(|item| *item == 0));
        sender.shared.lock().reader_waits = true;
        let sleeps = [0, 1].map(|item| {
            sender.push(item).unwrap();
            sender.shared.lock().reader_waits
        });
        assert_eq!((sleeps, sender.len()), ([true, false], 2));
    }

    #[test]
    fn the_reader_takes_everything_at_once() {
        let (sender, receiver) = bounded(8);
        for item in 0..5 {
            sender.push(item).unwrap();
        }
        let mut batch = Vec::new();
        assert!(receiver.drain_until(&mut batch, None));
        assert_eq!(batch, [0, 1, 2, 3, 4]);
        assert!(sender.is_empty());
    }

    #[test]
    fn a_full_queue_gives_the_item_back_but_takes_internal_ones() {
        let (sender, receiver) = bounded(1);
        sender.push(1).unwrap();
        let Full(back) = sender.push(2).unwrap_err();
        assert_eq!(back, 2);
        sender.push_always(3);
        let mut batch = Vec::new();
        receiver.drain_until(&mut batch, None);
        assert_eq!(batch, [1, 3]);
    }

    #[test]
    fn a_room_of_its_own_stays_free_whatever_others_push() {
        let (clients, receiver) = bounded(2);
        let peers = clients.with_own_room(1);
        clients.push(1).unwrap();
        clients.push(2).unwrap();
        clients.push(3).unwrap_err();
        peers.clone().push(4).unwrap();
        peers.push(5).unwrap_err();
        // What was taken out makes room where it was.
        let mut batch = Vec::new();
        receiver.drain_some_until(&mut batch, 1, None);
        peers.push(6).unwrap_err();
        clients.push(7).unwrap();
        receiver.drain_until(&mut batch, None);
        assert_eq!(batch, [1, 2, 4, 7], "in the order of all");
        peers.push(8).unwrap();
    }

    #[test]
    fn of_several_items_those_without_room_stay() {
        let (clients, receiver) = bounded(1);
        let peers = clients.with_own_room(3);
        peers.push(1).unwrap();
        let mut items = vec![2, 3, 4, 5];
        peers.push_all(&mut items);
        assert_eq!(items, [4, 5]);
        clients.push_all(&mut items);
        assert_eq!(items, [5]);
        let mut batch = Vec::new();
        receiver.drain_until(&mut batch, None);
        assert_eq!(batch, [1, 2, 3, 4]);
        peers.push_all(&mut items);
        assert!(items.is_empty(), "what was taken out made room");
        peers.close();
        items.push(6);
        peers.push_all(&mut items);
        assert_eq!(items, [6]);
    }

    #[test]
    fn a_closed_queue_ends_after_its_content() {
        let (sender, receiver) = bounded(4);
        sender.push(1).unwrap();
        sender.close();
        assert!(sender.push(2).is_err());
        let mut batch = Vec::new();
        assert!(receiver.drain_until(&mut batch, None));
        assert_eq!(batch, [1]);
        assert!(!receiver.drain_until(&mut batch, None));
    }

    #[test]
    fn a_writer_in_another_thread_wakes_the_reader() {
        let (sender, receiver) = bounded(4);
        let writer = std::thread::spawn(move || sender.push(7).is_ok());
        let mut batch = Vec::new();
        while batch.is_empty() {
            receiver.drain_until(&mut batch, None);
        }
        assert_eq!(batch, [7]);
        assert!(writer.join().unwrap());
    }

    #[test]
    fn a_reader_sleeps_on_while_there_is_nothing_for_it() {
        let (sender, _receiver) = bounded(4);
        sender.shared.lock().reader_waits = true;
        sender.push_all_always([]);
        assert!(sender.shared.lock().reader_waits);
        sender.push_all_always([7]);
        assert!(!sender.shared.lock().reader_waits);
    }

    #[test]
    fn quiet_items_share_one_wake_up_and_delay_no_other_item() {
        let (sender, _receiver) = bounded(8);
        let sleep = || sender.shared.lock().reader_waits = true;
        let sleeps = || sender.shared.lock().reader_waits;
        assert!(
            sender.push_quietly(1).unwrap().is_none(),
            "the reader works"
        );
        sleep();
        let wake_up = sender.push_quietly(2).unwrap();
        assert!(sender.push_quietly(3).unwrap().is_none() && sleeps());
        drop(wake_up);
        assert!(!sleeps());

        sleep();
        let wake_up = sender.push_quietly(4).unwrap();
        sender.push(5).unwrap();
        assert!(wake_up.is_some() && !sleeps());
    }

    #[tokio::test]
    async fn a_request_wakes_the_driver_after_other_tasks_or_when_its_caller_leaves() {
        for is_leaving in [false, true] {
            let (driver, inbox) = bounded(8);
            driver.shared.lock().reader_waits = true;
            let mut asking = Box::pin(crate::runtime::threads::ask(
                &driver,
                dmq_replica::DriverInput::TakeSnapshot,
            ));
            assert!(futures::poll!(&mut asking).is_pending());
            assert!(driver.len() == 1 && driver.shared.lock().reader_waits);
            if is_leaving {
                drop(asking);
            } else {
                assert!(futures::poll!(&mut asking).is_pending());
            }
            assert!(!driver.shared.lock().reader_waits);
            assert!(inbox.longest_wait().is_some() && inbox.longest_wait().is_none());
        }
    }

    #[test]
    fn a_passed_deadline_returns_without_items() {
        let (_sender, receiver) = bounded::<u8>(4);
        let mut batch = Vec::new();
        assert!(receiver.drain_until(&mut batch, Some(Instant::now())));
        assert!(batch.is_empty());
    }
}
