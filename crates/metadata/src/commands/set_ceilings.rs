//! `SET_CEILINGS` stores bounds on the logs of replicas that are out of sync. See
//! [`crate::ceilings`].

use super::body::Body;
use super::decision::{Context, Decision};
use super::operation::OPERATIONS_MAX;
use crate::rows::ceilings::Ceiling;
use crate::rows::ids::{BrokerId, PartitionEpoch, PartitionId, TopicId};
use crate::rows::rejection::{Rejection, RejectionCode};
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::wire::{wire_list, wire_struct};

/// The controller's request to store what leaders have reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetCeilings {
    pub replicas: Vec<ReplicaCeiling>,
}

/// A bound on one replica's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaCeiling {
    pub topic_id: TopicId,
    pub partition_id: PartitionId,
    /// The epoch from before the leader was asked.
    pub partition_epoch: PartitionEpoch,
    pub broker_id: BrokerId,
    pub ceiling: Ceiling,
}

impl Body for SetCeilings {
    fn check(&self) -> Result<(), Rejection> {
        check_count(self.replicas.len())
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let replicas = vec![ReplicaCeiling {
            topic_id: crate::fixtures::topic_id("orders"),
            partition_id: PartitionId(2),
            partition_epoch: PartitionEpoch(7),
            broker_id: BrokerId(3),
            ceiling: Ceiling::parse("5 900 4")?,
        }];
        Some((Self { replicas }, Reply::KafkaUpdated(1)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let replicas = vec![ReplicaCeiling {
            topic_id: crate::fixtures::topic_id("a"),
            partition_id: PartitionId(rng.scaled(2)),
            partition_epoch: PartitionEpoch(rng.scaled(4)),
            broker_id: BrokerId(rng.scaled(6)),
            ceiling: Ceiling::parse(rng.pick(&["0 0", "1 7 0"])?)?,
        }];
        Some(Self { replicas })
    }
}

impl SetCeilings {
    /// Skips each partition that has changed since its leader was asked, because the replica may have
    /// been in sync meanwhile.
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.serving_kafka()?;
        let change = |replica: &ReplicaCeiling| {
            let partition = image.partition(replica.topic_id, replica.partition_id)?;
            let broker = replica.broker_id;
            let is_valid = partition.partition_epoch == replica.partition_epoch
                && partition.is_replica(broker)
                && !partition.is_in_sync(broker);
            is_valid.then(|| replica.ceiling.put((partition.key(), broker)))
        };
        let changes = self.replicas.iter().filter_map(change);
        Ok(Decision::for_kafka(changes.collect()))
    }
}

pub(super) fn check_count(replicas: usize) -> Result<(), Rejection> {
    if replicas <= OPERATIONS_MAX {
        return Ok(());
    }
    let rule = format!("must name at most {OPERATIONS_MAX} replicas");
    let code = RejectionCode::InvalidRequest;
    Err(Rejection::new(code, "replicas", replicas, &rule))
}

wire_struct! { SetCeilings = SetCeilings { replicas } }
wire_struct! {
    ReplicaCeiling = ReplicaCeiling { topic_id, partition_id, partition_epoch, broker_id }
    required { ceiling }
}
wire_list!(ReplicaCeiling);
