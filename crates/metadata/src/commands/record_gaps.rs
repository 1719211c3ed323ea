//! `RECORD_GAPS` stores which replicas lack records that another has.
//! See [`crate::rules::gaps`].

use super::body::Body;
use super::decision::{Context, Decision};
use super::set_ceilings::check_count;
use crate::rows::ids::{BrokerId, PartitionId, TopicId};
use crate::rows::kafka::replica_rows::GAPS;
use crate::rows::rejection::Rejection;
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::wire::{wire_list, wire_struct};

/// The controller's request to store what a comparison of logs has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordGaps {
    pub replicas: Vec<ReplicaGap>,
}

/// Where the gap in one replica's log starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaGap {
    pub topic_id: TopicId,
    pub partition_id: PartitionId,
    pub broker_id: BrokerId,
    pub offset: u64,
}

impl Body for RecordGaps {
    fn check(&self) -> Result<(), Rejection> {
        check_count(self.replicas.len())
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let replicas = vec![ReplicaGap {
            topic_id: crate::fixtures::topic_id("orders"),
            partition_id: PartitionId(2),
            broker_id: BrokerId(3),
            offset: 52,
        }];
        Some((Self { replicas }, Reply::KafkaUpdated(1)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let replicas = vec![ReplicaGap {
            topic_id: crate::fixtures::topic_id("a"),
            partition_id: PartitionId(rng.scaled(2)),
            broker_id: BrokerId(rng.scaled(6)),
            offset: rng.between(0, 9),
        }];
        Some(Self { replicas })
    }
}

impl RecordGaps {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.serving_kafka()?;
        let change = |gap: &ReplicaGap| {
            let partition = image.partition(gap.topic_id, gap.partition_id)?;
            let row = GAPS.put((partition.key(), gap.broker_id), gap.offset.to_string());
            partition.is_replica(gap.broker_id).then_some(row)
        };
        let changes = self.replicas.iter().filter_map(change);
        Ok(Decision::for_kafka(changes.collect()))
    }
}

wire_struct! { RecordGaps = RecordGaps { replicas } }
wire_struct! { ReplicaGap = ReplicaGap { topic_id, partition_id, broker_id, offset } }
wire_list!(ReplicaGap);
