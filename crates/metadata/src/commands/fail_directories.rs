//! `FAIL_DIRECTORIES` takes a broker's failed log directories offline, and moves leadership away
//! from the replicas in them (KIP-858).

use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision};
use crate::rows::broker::Broker;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerEpoch, BrokerId, DirectoryId};
use crate::rows::partition::Partition;
use crate::rows::rejection::Rejection;
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::wire::wire_struct;
use crate::rules::election::{elect, revise};

/// A broker's report of failed directories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailDirectories {
    pub broker_id: BrokerId,
    pub epoch: BrokerEpoch,
    /// Directories that are not online are ignored, because every heartbeat repeats the report.
    pub directories: Vec<DirectoryId>,
}

impl Body for FailDirectories {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let body = Self {
            broker_id: BrokerId(1),
            epoch: BrokerEpoch(2),
            directories: vec![DirectoryId::from_u128(400)],
        };
        Some((body, Reply::KafkaUpdated(3)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self {
            broker_id: BrokerId(rng.scaled(6)),
            epoch: BrokerEpoch(rng.scaled(20).into()),
            directories: vec![DirectoryId::from_u128(100 + u128::from(rng.scaled(2)))],
        })
    }
}

impl FailDirectories {
    /// The replicas in the directories are treated like those of a fenced broker. They can stay
    /// eligible, because the disk may return with its data.
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let (image, id) = (context.image, self.broker_id);
        let old = context.broker(id, self.epoch)?;
        let has_failed = |directory: DirectoryId| self.directories.contains(&directory);
        let mut broker = Broker::clone(old);
        if let Some(kafka) = &mut broker.kafka {
            kafka.directories.retain(|online| !has_failed(*online));
        }
        if broker == **old {
            return Ok(Decision::for_kafka(Vec::new()));
        }
        let revised = |old: &Arc<Partition>| {
            let new = elect(image, old, |other| other != id && image.is_running(other));
            revise(image, old, new).map(Change::PutPartition)
        };
        let mut affected = image.partitions_on_any(&[id]);
        affected.retain(|row| row.directory_of(id).is_some_and(has_failed));
        let mut changes = vec![Change::PutBroker(Arc::new(broker))];
        changes.extend(affected.into_iter().filter_map(revised));
        Ok(Decision::for_kafka(changes))
    }
}

wire_struct! { FailDirectories = FailDirectories { broker_id, epoch, directories } }
