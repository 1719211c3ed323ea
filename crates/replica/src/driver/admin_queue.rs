//! Limits the admin work that is in the log but not applied yet. Entries are applied in order, so a
//! broker's command would otherwise wait for all of it.

use std::collections::VecDeque;

/// The queue holds this many times the weight in flight. More could not be applied before its
/// clients time out.
const QUEUE_FACTOR: usize = 200;

/// Admin commands that wait for earlier ones to be applied, oldest first.
#[derive(Debug)]
pub(super) struct AdminQueue<T> {
    waiting: VecDeque<(usize, T)>,
    waiting_weight: usize,
    /// The weight of the commands that have left the queue and have no outcome yet.
    in_flight: usize,
    in_flight_max: usize,
}

impl<T> AdminQueue<T> {
    pub(super) fn new(in_flight_max: usize) -> Self {
        Self {
            waiting: VecDeque::new(),
            waiting_weight: 0,
            in_flight: 0,
            in_flight_max,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn is_full(&self) -> bool {
        self.waiting_weight >= self.in_flight_max.saturating_mul(QUEUE_FACTOR)
    }

    pub(super) fn push(&mut self, weight: usize, command: T) {
        self.waiting_weight += weight;
        self.waiting.push_back((weight, command));
    }

    /// Takes the next command if there is room for it, or if it cannot wait.
    pub(super) fn pop(&mut self, cannot_wait: impl FnOnce(&T) -> bool) -> Option<T> {
        let has_room = self.in_flight < self.in_flight_max;
        let is_due = |(_, command): &mut (usize, T)| has_room || cannot_wait(command);
        let (weight, command) = self.waiting.pop_front_if(is_due)?;
        self.waiting_weight -= weight;
        self.in_flight += weight;
        Some(command)
    }

    /// Records that a command has been applied or has failed.
    pub(super) fn finish(&mut self, weight: usize) {
        self.in_flight -= weight;
    }
}
