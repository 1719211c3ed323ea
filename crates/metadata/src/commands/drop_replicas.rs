//! `DROP_REPLICAS` removes the replicas that reassignments have marked, after a replica that stays
//! has shown that it is alive. See [`crate::reassignment`].

use super::body::Body;
use super::decision::{Context, Decision, repeated};
use super::operation::OPERATIONS_MAX;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerId, PartitionEpoch, PartitionId, TopicId};
use crate::rows::rejection::{Rejection, RejectionCode};
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::wire::{wire_list, wire_struct};
use crate::rules::election::successor;
use crate::rules::reassignment;

/// The controller's request to drop replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropReplicas {
    pub confirmations: Vec<Confirmation>,
}

/// States that a broker was alive after it had read a partition's row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Confirmation {
    pub topic_id: TopicId,
    pub partition_id: PartitionId,
    pub partition_epoch: PartitionEpoch,
    pub broker_id: BrokerId,
}

impl Body for DropReplicas {
    fn check(&self) -> Result<(), Rejection> {
        let keys = self.confirmations.iter();
        let keys = keys.map(|it| (it.topic_id, it.partition_id));
        let count = self.confirmations.len();
        if count <= OPERATIONS_MAX && repeated(keys).is_none() {
            return Ok(());
        }
        let rule = format!("must name at most {OPERATIONS_MAX} partitions, and each only once");
        let code = RejectionCode::InvalidRequest;
        Err(Rejection::new(code, "confirmations", count, &rule))
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let confirmations = vec![Confirmation {
            topic_id: crate::fixtures::topic_id("orders"),
            partition_id: PartitionId(2),
            partition_epoch: PartitionEpoch(7),
            broker_id: BrokerId(3),
        }];
        Some((Self { confirmations }, Reply::KafkaUpdated(1)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let confirmations = vec![Confirmation {
            topic_id: crate::fixtures::topic_id("a"),
            partition_id: PartitionId(rng.scaled(2)),
            partition_epoch: PartitionEpoch(rng.scaled(4)),
            broker_id: BrokerId(rng.scaled(6)),
        }];
        Some(Self { confirmations })
    }
}

impl DropReplicas {
    /// Skips each partition that has changed since its confirmation, because that change may be
    /// what has made a replica dispensable.
    pub(super) fn decide(&self, context: &Context<'_>) -> Decision {
        let image = context.image;
        let change = |confirmation: &Confirmation| {
            let old = image.partition(confirmation.topic_id, confirmation.partition_id)?;
            let new = reassignment::after_removal(image, old)?;
            let is_confirmed = old.partition_epoch == confirmation.partition_epoch
                && new.is_in_sync(confirmation.broker_id);
            let new = is_confirmed.then(|| successor(image, old, new))??;
            Some(Change::PutPartition(new))
        };
        Decision::for_kafka(self.confirmations.iter().filter_map(change).collect())
    }
}

wire_struct! { DropReplicas = DropReplicas { confirmations } }
wire_struct! { Confirmation = Confirmation { topic_id, partition_id, partition_epoch, broker_id } }
wire_list!(Confirmation);
