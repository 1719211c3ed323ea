//! Decides which topics must be spread, and counts their replicas or leaders on each broker.

use crate::brokers::Slot;
use crate::problem::Problem;

/// If more topics than this are named, only the large ones are spread.
const NAMED_TOPICS_MAX: usize = 10_000;
/// Bounds the counters of a large topic in a cluster in which few brokers are open.
const COUNTERS_PER_PARTITION: usize = 16;

pub(crate) struct Tally {
    /// A counter for each broker, or none if the topic need not be spread.
    topics: Vec<Vec<u32>>,
    /// Whether the topics were named, so that their spread matters more than disk usage.
    pub(crate) is_named: bool,
}

impl Tally {
    pub(crate) fn new(problem: &Problem<'_>) -> Self {
        let (cluster, brokers) = (problem.cluster, &problem.brokers);
        let mut is_selected = vec![false; cluster.topic_sizes.len()];
        for row in &cluster.rows {
            is_selected[row.topic] |= row.is_selected;
        }
        let is_named = cluster.names_topics
            && problem.goal.rebalances()
            && is_selected.iter().filter(|it| **it).count() <= NAMED_TOPICS_MAX;
        let large = (brokers.open().count()).max(brokers.len() / COUNTERS_PER_PARTITION);
        let counters = |(size, is_selected): (&usize, bool)| {
            let is_spread = is_selected && *size > 1 && (is_named || *size >= large);
            vec![0; if is_spread { brokers.len() } else { 0 }]
        };
        let topics = cluster.topic_sizes.iter().zip(is_selected);
        Self {
            topics: topics.map(counters).collect(),
            is_named,
        }
    }

    /// Returns the topic's count on each broker, or nothing if it need not be spread.
    pub(crate) fn of(&self, topic: usize) -> &[u32] {
        &self.topics[topic]
    }

    pub(crate) fn spreads(&self, topic: usize) -> bool {
        !self.topics[topic].is_empty()
    }

    pub(crate) fn spreads_any(&self) -> bool {
        (0..self.topics.len()).any(|topic| self.spreads(topic))
    }

    pub(crate) fn add(&mut self, topic: usize, slot: Slot, change: i32) {
        if let Some(count) = self.topics[topic].get_mut(usize::from(slot)) {
            *count = count.saturating_add_signed(change);
        }
    }
}
