//! The flow solver's tie-break, which spreads each topic over the brokers.

use crate::brokers::{Brokers, Slot};

/// A topic is tracked if it has a partition for at least every this many brokers, which bounds the
/// counters per partition. The [`scattered`] order alone spreads smaller topics.
const BROKERS_PER_PARTITION: usize = 16;

/// The load that each topic puts on each broker.
pub(crate) struct Spread {
    topics: Vec<Option<TrackedTopic>>,
    /// A row for each broker, because consecutive moves use the same brokers.
    counts: Vec<Vec<u32>>,
    /// The number of brokers that share the load.
    sharers: i64,
}

#[derive(Clone, Copy)]
struct TrackedTopic {
    /// The topic's position in each row of counters.
    column: usize,
    total: i64,
}

impl Spread {
    pub(crate) fn new(brokers: &Brokers, topic_sizes: &[usize]) -> Self {
        let mut columns = 0;
        let track = |size: &usize| {
            (*size > 1 && size * BROKERS_PER_PARTITION >= brokers.len()).then(|| {
                let column = columns;
                columns += 1;
                TrackedTopic { column, total: 0 }
            })
        };
        let topics = topic_sizes.iter().map(track).collect();
        let shares = brokers
            .iter()
            .map(|(_, info)| info.is_online && !info.is_drained);
        Self {
            topics,
            counts: vec![vec![0; columns]; brokers.len()],
            sharers: shares.map(i64::from).sum(),
        }
    }

    pub(crate) fn add(&mut self, topic: usize, slot: Slot, change: i32) {
        if let Some(tracked) = &mut self.topics[topic] {
            tracked.total += i64::from(change);
            let count = &mut self.counts[usize::from(slot)][tracked.column];
            *count = count.saturating_add_signed(change);
        }
    }

    pub(crate) fn count(&self, topic: usize, slot: Slot) -> u32 {
        self.topics[topic].map_or(0, |tracked| self.counts[usize::from(slot)][tracked.column])
    }

    /// Returns how far a move would leave `from` below its fair share of the topic and `to` above
    /// it. Zero is ideal.
    pub(crate) fn penalty(&self, topic: usize, from: Slot, to: Slot) -> i64 {
        self.topics[topic].map_or(0, |tracked| {
            let left = (i64::from(self.count(topic, from)) - 1) * self.sharers;
            let reached = (i64::from(self.count(topic, to)) + 1) * self.sharers;
            // A share is rarely a whole number, so rounding it either way is free.
            let beyond = |gap: i64| (gap + 1 - self.sharers).max(0);
            beyond(tracked.total - left) + beyond(reached - tracked.total)
        })
    }
}

/// Visits `0..count` in steps of the golden ratio, so that any run of the sequence samples every
/// topic in proportion to its size.
pub(crate) fn scattered(count: usize) -> impl Iterator<Item = usize> {
    let mut step = count / 987 * 610 + count % 987 * 610 / 987;
    while gcd(step, count) > 1 {
        step += 1;
    }
    std::iter::successors(Some(0), move |at| (at + step).checked_rem(count)).take(count)
}

fn gcd(a: usize, b: usize) -> usize {
    if b == 0 { a } else { gcd(b, a % b) }
}
