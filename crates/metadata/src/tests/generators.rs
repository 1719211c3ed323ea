//! Random generators for parts of commands, using brokers 0 to 5 and topics `a` and `b.c`.

use dmq_ids::Rng;

use super::fixtures::{by_name, create_topic};
use crate::commands::Body;
use crate::{BrokerId, DeleteTopic, Election, Operation, PartitionId, TopicRef, UpdateLeader};

pub(crate) fn one_of<T: Clone>(rng: &mut Rng, all: &[T]) -> T {
    rng.pick(all).unwrap().clone()
}

pub(crate) fn topic(rng: &mut Rng) -> TopicRef {
    by_name(one_of(rng, &["a", "b.c"]))
}

/// Returns up to three brokers, possibly with duplicates.
pub(crate) fn brokers(rng: &mut Rng) -> Vec<BrokerId> {
    let count = rng.below(4);
    (0..count).map(|_| BrokerId(rng.scaled(6))).collect()
}

/// Returns up to three operations.
pub(crate) fn operations(rng: &mut Rng) -> Vec<Operation> {
    let count = rng.below(4);
    (0..count).map(|_| operation(rng)).collect()
}

fn operation(rng: &mut Rng) -> Operation {
    match rng.below(8) {
        0 | 1 => Operation::CreateTopic(create_topic(one_of(rng, &["a", "b.c"]), 2, 2)),
        2 => Operation::DeleteTopic(DeleteTopic {
            topic: topic(rng),
            delay_ms: rng.between(0, 1),
        }),
        3 => Operation::UpdateLeader(UpdateLeader {
            topic: topic(rng),
            partition_id: PartitionId(0),
            election: Election::Designated(BrokerId(rng.scaled(6))),
            leader_epoch: None,
            partition_epoch: None,
        }),
        4 => Operation::CreatePartitions(Body::draw(rng).unwrap()),
        5 => Operation::AlterConfigs(Body::draw(rng).unwrap()),
        _ => Operation::AlterReassignment(Body::draw(rng).unwrap()),
    }
}
