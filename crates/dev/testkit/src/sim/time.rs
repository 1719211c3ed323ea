//! Simulated time and the event queue. Events are ordered by time, with ties broken by insertion
//! order.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::world::Event;

/// The simulated clock, the pending events and a hash of past events.
#[derive(Debug)]
pub(super) struct Time {
    /// Simulated microseconds since the start of the run.
    pub(super) now: u64,
    events: Queue<Event>,
    /// A hash of all events so far. A seed produces the same hash on every machine.
    pub(super) trace: u64,
    /// The number of events processed.
    pub(super) steps: u64,
}

impl Time {
    pub(super) fn new() -> Self {
        Self {
            now: 0,
            events: Queue::default(),
            trace: 0xcbf2_9ce4_8422_2325,
            steps: 0,
        }
    }

    /// Schedules an event.
    pub(super) fn at(&mut self, at: u64, event: Event) {
        self.events.push(at, event);
    }

    /// Advances the clock to the next event and returns it, unless it is after `end`.
    pub(super) fn next(&mut self, end: u64) -> Option<Event> {
        let (now, event) = self.events.pop_until(end)?;
        self.now = now;
        self.steps += 1;
        Some(event)
    }

    /// Mixes an event into the trace hash.
    pub(super) fn record(&mut self, kind: u64, detail: u64) {
        for word in [self.now, kind, detail] {
            self.trace = (self.trace ^ word).wrapping_mul(0x100_0000_01b3);
        }
    }
}

/// A priority queue of events. The events stay in their slots, so the heap only moves small keys.
#[derive(Debug)]
struct Queue<T> {
    order: u64,
    times: BinaryHeap<Reverse<(u64, u64, usize)>>,
    slots: Vec<Option<T>>,
    free: Vec<usize>,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self {
            order: 0,
            times: BinaryHeap::new(),
            slots: Vec::new(),
            free: Vec::new(),
        }
    }
}

impl<T> Queue<T> {
    fn push(&mut self, at: u64, event: T) {
        self.order += 1;
        let slot = if let Some(slot) = self.free.pop() {
            self.slots[slot] = Some(event);
            slot
        } else {
            self.slots.push(Some(event));
            self.slots.len() - 1
        };
        self.times.push(Reverse((at, self.order, slot)));
    }

    /// Removes and returns the next event, unless it is after `end`.
    fn pop_until(&mut self, end: u64) -> Option<(u64, T)> {
        let Reverse((at, _, slot)) = *self.times.peek()?;
        if at > end {
            return None;
        }
        self.times.pop();
        self.free.push(slot);
        self.slots[slot].take().map(|event| (at, event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_ordered_by_time_then_insertion() {
        let mut queue = Queue::default();
        for (at, name) in [(5, 'c'), (3, 'a'), (5, 'd'), (3, 'b'), (9, 'e')] {
            queue.push(at, name);
        }
        let mut seen = Vec::new();
        while let Some((_, name)) = queue.pop_until(5) {
            seen.push(name);
            if name == 'a' {
                queue.push(4, 'x');
            }
        }
        assert_eq!(seen, ['a', 'b', 'x', 'c', 'd']);
        assert_eq!(queue.pop_until(9), Some((9, 'e')));
        assert_eq!(queue.pop_until(u64::MAX), None);
    }
}
