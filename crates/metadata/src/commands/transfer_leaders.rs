//! `TRANSFER_LEADERS` pauses the partitions that a safe quarantine has left to a broker, and ends
//! those pauses. See [`crate::kept_leaders`].

use std::collections::BTreeMap;
use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision, repeated};
use super::operation::OPERATIONS_MAX;
use crate::image::Image;
use crate::rows::broker::Broker;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerId, LeaderEpoch, PartitionId, TopicId};
use crate::rows::partition::{Partition, PartitionKey, without};
use crate::rows::rejection::{Rejection, RejectionCode};
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::wire::{wire_list, wire_struct};
use crate::rules::election::{LeaderAndIsr, revise};
use crate::rules::kept_leaders::{paused_leader, successors};

/// The controller's request to change the leaders of a quarantined broker's partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransferLeaders {
    pub broker_id: BrokerId,
    pub transfers: Vec<Transfer>,
}

/// One step in the transfer of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    pub topic_id: TopicId,
    pub partition_id: PartitionId,
    /// The epoch in which the controller has compared the logs.
    pub leader_epoch: LeaderEpoch,
    /// `None` pauses the partition. A broker ends the pause, and may be the quarantined one.
    pub leader: Option<BrokerId>,
}

impl Body for TransferLeaders {
    fn check(&self) -> Result<(), Rejection> {
        let count = self.transfers.len();
        if count <= OPERATIONS_MAX && repeated(self.transfers.iter().map(Transfer::key)).is_none() {
            return Ok(());
        }
        let rule = format!("must name at most {OPERATIONS_MAX} partitions, and each only once");
        let code = RejectionCode::InvalidRequest;
        Err(Rejection::new(code, "transfers", count, &rule))
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let transfers = vec![Transfer {
            topic_id: crate::fixtures::topic_id("orders"),
            partition_id: PartitionId(2),
            leader_epoch: LeaderEpoch(7),
            leader: Some(BrokerId(3)),
        }];
        let body = Self {
            broker_id: BrokerId(1),
            transfers,
        };
        Some((body, Reply::KafkaUpdated(1)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let transfers = vec![Transfer {
            topic_id: crate::fixtures::topic_id("a"),
            partition_id: PartitionId(rng.scaled(2)),
            leader_epoch: LeaderEpoch(rng.scaled(4)),
            leader: rng.once_in(2).then(|| BrokerId(rng.scaled(6))),
        }];
        Some(Self {
            broker_id: BrokerId(rng.scaled(6)),
            transfers,
        })
    }
}

impl TransferLeaders {
    /// Skips each partition whose leader epoch has changed, because its logs may have changed too.
    pub(super) fn decide(&self, context: &Context<'_>) -> Decision {
        let image = context.image;
        let rows = self.transfers.iter().filter_map(|transfer| {
            let row = transfer.revised(image, self.broker_id)?;
            Some((row.key(), row))
        });
        let rows: BTreeMap<_, _> = rows.collect();
        let broker = self.hidden_broker(image, &rows).map(Change::PutBroker);
        let partitions = rows.into_values().map(Change::PutPartition);
        Decision::for_kafka(broker.into_iter().chain(partitions).collect())
    }

    /// Returns the broker's new row if `rows` take its last partition, so that clients avoid it.
    fn hidden_broker(
        &self,
        image: &Image,
        rows: &BTreeMap<PartitionKey, Arc<Partition>>,
    ) -> Option<Arc<Broker>> {
        let mut partitions = image.partitions_on(self.broker_id, None);
        let is_member = |old: &Arc<Partition>| {
            let row = rows.get(&old.key()).unwrap_or(old);
            row.is_in_sync(self.broker_id)
        };
        if rows.is_empty() || partitions.any(is_member) {
            return None;
        }
        let mut broker = Broker::clone(image.broker(self.broker_id)?);
        broker.quarantine.as_mut()?.keeps_partitions = false;
        Some(Arc::new(broker))
    }
}

impl Transfer {
    pub fn new(partition: &Partition, leader: Option<BrokerId>) -> Self {
        Self {
            topic_id: partition.topic_id,
            partition_id: partition.partition_id,
            leader_epoch: partition.leader_epoch,
            leader,
        }
    }

    fn key(&self) -> PartitionKey {
        (self.topic_id, self.partition_id)
    }

    fn revised(&self, image: &Image, broker: BrokerId) -> Option<Arc<Partition>> {
        let old = image.partition(self.topic_id, self.partition_id)?;
        if old.leader_epoch != self.leader_epoch {
            return None;
        }
        let successors = successors(image, old, broker);
        let is_paused = paused_leader(image, old) == Some(broker);
        let (leader, isr) = match self.leader {
            None if !is_paused && !successors.is_empty() => (None, old.isr.clone()),
            Some(leader) if is_paused && successors.contains(&leader) => {
                let isr = if old.is_in_sync(leader) {
                    without(&old.isr, &[broker])
                } else {
                    vec![leader]
                };
                (Some(leader), isr)
            }
            Some(_) if is_paused => (Some(broker), old.isr.clone()),
            _ => return None,
        };
        let new = LeaderAndIsr {
            leader,
            isr,
            recovery: old.recovery,
        };
        revise(image, old, new)
    }
}

wire_struct! { TransferLeaders = TransferLeaders { broker_id, transfers } }
wire_struct! { Transfer = Transfer { topic_id, partition_id, leader_epoch, leader } }
wire_list!(Transfer);
