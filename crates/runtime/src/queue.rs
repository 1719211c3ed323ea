//! A bounded multi-producer queue for threads and tasks. Senders never block, and the reader
//! batches work by draining all queued items at once.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Returns the item to the sender when the queue is full or closed.
#[derive(Debug)]
pub struct Full<T>(pub T);

/// The sending half. Clones share the queue and the same quota.
pub struct Sender<T> {
    shared: Arc<Shared<T>>,
    quota: Quota,
}

/// The receiving half, for use by a single thread. Dropping it closes the queue.
pub struct Receiver<T> {
    shared: Arc<Shared<T>>,
}

/// Guard that wakes the reader when dropped.
pub struct LateWakeUp<'s, T>(&'s Sender<T>);

struct Shared<T> {
    state: Mutex<State<T>>,
    filled: Condvar,
}

/// Queue capacity shared by a group of senders. Exhausting one quota does not affect the others.
#[derive(Clone, Copy)]
struct Quota {
    number: usize,
    bound: usize,
}

struct State<T> {
    /// Each item is paired with the number of the quota that it counts against, or `None` if it
    /// bypassed the bound.
    items: VecDeque<(Option<usize>, T)>,
    /// Number of queued items per quota.
    used: Vec<usize>,
    /// When the first bounded, single-item push happened since the last [`Receiver::longest_wait`].
    first_at: Option<Instant>,
    reader_waits: bool,
    /// Whether a [`LateWakeUp`] is outstanding.
    wake_up_is_due: bool,
    /// Selects the items that do not need to wake the reader.
    can_wait: Option<fn(&T) -> bool>,
    closed: bool,
}

/// Creates a queue that holds up to `bound` items. [`Sender::push_always`] bypasses the bound.
pub fn bounded<T>(bound: usize) -> (Sender<T>, Receiver<T>) {
    let state = State {
        items: VecDeque::new(),
        used: vec![0],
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
    let quota = Quota { number: 0, bound };
    (
        Sender {
            shared: Arc::clone(&shared),
            quota,
        },
        Receiver { shared },
    )
}

impl<T> Sender<T> {
    /// Returns a sender with its own quota of `bound` items, independent of the other senders. The
    /// reader still receives all items in arrival order.
    #[must_use]
    pub fn with_own_quota(&self, bound: usize) -> Self {
        let mut state = self.shared.lock();
        let number = state.used.len();
        state.used.push(0);
        Self {
            quota: Quota { number, bound },
            ..self.clone()
        }
    }

    /// Adds an item without blocking. Returns it if the quota is exhausted or the queue is closed.
    pub fn push(&self, item: T) -> Result<(), Full<T>> {
        let state = self.add(item)?;
        self.wake_for_last(state);
        Ok(())
    }

    /// Like [`Self::push`], but defers waking the reader so that more items can accumulate. The
    /// first caller to find the reader asleep gets a guard that wakes it.
    pub fn push_quietly(&self, item: T) -> Result<Option<LateWakeUp<'_, T>>, Full<T>> {
        let mut state = self.add(item)?;
        let is_first = state.reader_waits && !state.wake_up_is_due && !state.last_can_wait();
        state.wake_up_is_due |= is_first;
        Ok(is_first.then(|| LateWakeUp(self)))
    }

    fn add(&self, item: T) -> Result<MutexGuard<'_, State<T>>, Full<T>> {
        let Quota { number, bound } = self.quota;
        let mut state = self.shared.lock();
        if state.closed || state.used[number] >= bound {
            return Err(Full(item));
        }
        state.used[number] += 1;
        state.first_at.get_or_insert_with(Instant::now);
        state.items.push_back((Some(number), item));
        Ok(state)
    }

    /// Moves as many items as fit into the queue, under one lock and without blocking. The rest
    /// remain in `items`.
    pub fn push_all(&self, items: &mut Vec<T>) {
        if items.is_empty() {
            return;
        }
        let Quota { number, bound } = self.quota;
        let mut state = self.shared.lock();
        if state.closed {
            return;
        }
        let count = items.len().min(bound.saturating_sub(state.used[number]));
        state.used[number] += count;
        let added = items.drain(..count).map(|item| (Some(number), item));
        state.items.extend(added);
        self.wake(state);
    }

    /// Adds an item regardless of the bound. Use this for internal messages, which are limited in
    /// number and must not be lost. The item is discarded if the queue is closed.
    pub fn push_always(&self, item: T) {
        let mut state = self.shared.lock();
        if !state.closed {
            state.items.push_back((None, item));
            self.wake_for_last(state);
        }
    }

    /// Adds several items atomically, regardless of the bound.
    pub fn push_all_always(&self, items: impl IntoIterator<Item = T>) {
        let mut state = self.shared.lock();
        if !state.closed {
            state
                .items
                .extend(items.into_iter().map(|item| (None, item)));
            self.wake(state);
        }
    }

    pub fn len(&self) -> usize {
        self.shared.lock().items.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Closes the queue. The reader can still drain the remaining items.
    pub fn close(&self) {
        self.shared.lock().closed = true;
        self.shared.filled.notify_one();
    }

    fn wake_for_last(&self, state: MutexGuard<'_, State<T>>) {
        if !state.last_can_wait() {
            self.wake(state);
        }
    }

    /// Wakes the reader if it is waiting and items are queued. Notifies once per wait, after
    /// releasing the lock.
    fn wake(&self, mut state: MutexGuard<'_, State<T>>) {
        if state.reader_waits && !state.items.is_empty() {
            state.reader_waits = false;
            drop(state);
            self.shared.filled.notify_one();
        }
    }
}

impl<T> Receiver<T> {
    /// Waits until `deadline` for an item, then moves all queued items into `batch`. Returns
    /// `false` if the queue is closed and empty.
    pub fn drain_until(&self, batch: &mut Vec<T>, deadline: Option<Instant>) -> bool {
        self.drain_some_until(batch, usize::MAX, deadline)
    }

    /// Waits until `deadline` for an item, without removing it. Returns `false` if the queue is
    /// closed and empty.
    pub fn wait_until(&self, deadline: Option<Instant>) -> bool {
        self.shared.wait_until(deadline).is_open()
    }

    /// Sets a predicate for items that do not wake the reader when pushed individually. The reader
    /// receives them the next time it wakes up.
    pub fn sleep_through(&self, can_wait: Option<fn(&T) -> bool>) {
        self.shared.lock().can_wait = can_wait;
    }

    /// Returns the age of the first bounded, single-item push since the last call.
    pub fn longest_wait(&self) -> Option<Duration> {
        self.shared.lock().first_at.take().map(|at| at.elapsed())
    }

    /// Like [`Receiver::drain_until`], but takes at most `max` items.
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
        let State { items, used, .. } = &mut *state;
        let count = items.len().min(max);
        batch.extend(items.drain(..count).map(|(quota, item)| {
            if let Some(number) = quota {
                used[number] -= 1;
            }
            item
        }));
        true
    }
}

impl<T> Shared<T> {
    /// Locks the state. Poisoning is ignored, because a panic cannot leave it partially updated.
    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks until an item is queued, the queue is closed, or the deadline passes.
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
    /// Whether the reader should continue. A closed queue counts as open until it has been drained.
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

/// Returns the time left until the deadline (an hour if there is none), or `None` once it has
/// passed.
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
            quota: self.quota,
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
    fn deferrable_item_does_not_wake_the_reader() {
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
    fn drain_takes_all_queued_items() {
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
    fn full_queue_accepts_only_forced_pushes() {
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
    fn sender_quotas_are_independent() {
        let (clients, receiver) = bounded(2);
        let peers = clients.with_own_quota(1);
        clients.push(1).unwrap();
        clients.push(2).unwrap();
        clients.push(3).unwrap_err();
        peers.clone().push(4).unwrap();
        peers.push(5).unwrap_err();
        // Draining an item frees capacity only in the quota that it used.
        let mut batch = Vec::new();
        receiver.drain_some_until(&mut batch, 1, None);
        peers.push(6).unwrap_err();
        clients.push(7).unwrap();
        receiver.drain_until(&mut batch, None);
        assert_eq!(batch, [1, 2, 4, 7], "items must arrive in push order");
        peers.push(8).unwrap();
    }

    #[test]
    fn bulk_push_leaves_items_that_do_not_fit_with_the_caller() {
        let (clients, receiver) = bounded(1);
        let peers = clients.with_own_quota(3);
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
        assert!(items.is_empty(), "draining should free capacity");
        peers.close();
        items.push(6);
        peers.push_all(&mut items);
        assert_eq!(items, [6]);
    }

    #[test]
    fn closed_queue_yields_remaining_items_then_ends() {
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
    fn push_from_another_thread_wakes_the_reader() {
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
    fn empty_push_does_not_wake_the_reader() {
        let (sender, _receiver) = bounded(4);
        sender.shared.lock().reader_waits = true;
        sender.push_all_always([]);
        assert!(sender.shared.lock().reader_waits);
        sender.push_all_always([7]);
        assert!(!sender.shared.lock().reader_waits);
    }

    #[test]
    fn deferred_wake_ups_are_coalesced_and_do_not_delay_normal_pushes() {
        let (sender, _receiver) = bounded(8);
        let sleep = || sender.shared.lock().reader_waits = true;
        let sleeps = || sender.shared.lock().reader_waits;
        assert!(
            sender.push_quietly(1).unwrap().is_none(),
            "a busy reader needs no wake-up"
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
    async fn request_wakes_the_driver_after_yielding_or_when_cancelled() {
        for is_cancelled in [false, true] {
            let (driver, inbox) = bounded(8);
            driver.shared.lock().reader_waits = true;
            let mut asking = Box::pin(crate::call::call(
                &driver,
                dmq_replica::DriverInput::TakeSnapshot,
            ));
            assert!(futures::poll!(&mut asking).is_pending());
            assert!(driver.len() == 1 && driver.shared.lock().reader_waits);
            if is_cancelled {
                drop(asking);
            } else {
                assert!(futures::poll!(&mut asking).is_pending());
            }
            assert!(!driver.shared.lock().reader_waits);
            assert!(inbox.longest_wait().is_some() && inbox.longest_wait().is_none());
        }
    }

    #[test]
    fn drain_returns_no_items_after_the_deadline() {
        let (_sender, receiver) = bounded::<u8>(4);
        let mut batch = Vec::new();
        assert!(receiver.drain_until(&mut batch, Some(Instant::now())));
        assert!(batch.is_empty());
    }
}
