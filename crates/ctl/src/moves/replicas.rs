//! Identifies partitions, and derives the replica sets of a reassignment.

use std::fmt;

use dmq_api::rest::planning::Plan;
use dmq_api::rest::plans::PlannedMove;
use dmq_api::rest::topics::PartitionResponse;

/// Identifies a partition by its topic's name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub(crate) topic: String,
    pub(crate) partition: u32,
}

impl Key {
    pub(crate) fn new(topic: &str, partition: u32) -> Self {
        let topic = topic.to_owned();
        Self { topic, partition }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.topic, self.partition)
    }
}

pub(super) fn key(step: &PlannedMove) -> Key {
    Key::new(&step.topic_name, step.partition_id)
}

pub(super) fn steps(plan: &Plan) -> Vec<PlannedMove> {
    plan.moves.iter().map(|it| it.step.clone()).collect()
}

/// Returns the brokers that must copy the partition.
pub(super) fn added(step: &PlannedMove) -> impl Iterator<Item = u32> {
    step.to.iter().copied().filter(|id| !step.from.contains(id))
}

/// Whether the move copies data, rather than only reordering or removing replicas.
pub(super) fn copies(step: &PlannedMove) -> bool {
    added(step).next().is_some()
}

pub(super) fn is_moving(partition: &PartitionResponse) -> bool {
    !partition.adding_replicas.is_empty() || !partition.removing_replicas.is_empty()
}

/// Returns the replicas that the partition has once its reassignment, if any, has completed.
pub(crate) fn target(partition: &PartitionResponse) -> Vec<u32> {
    without(&partition.replicas, &partition.removing_replicas)
}

/// Returns the replicas that are not being added, in no particular order.
pub(super) fn sources(partition: &PartitionResponse) -> Vec<u32> {
    without(&partition.replicas, &partition.adding_replicas)
}

pub(super) fn is_same_set(brokers: &[u32], others: &[u32]) -> bool {
    brokers.len() == others.len() && brokers.iter().all(|id| others.contains(id))
}

pub(crate) fn without(brokers: &[u32], others: &[u32]) -> Vec<u32> {
    let left = brokers.iter().filter(|broker| !others.contains(broker));
    left.copied().collect()
}
