//! `CORDON_DIRECTORIES` stores which log directories a Kafka broker has cordoned (KIP-1066). Only
//! the broker can map the paths in its `cordoned.log.dirs` to directory IDs.

use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision};
use crate::rows::broker::Broker;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerEpoch, BrokerId, DirectoryId};
use crate::rows::rejection::Rejection;
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::wire::wire_struct;

/// A broker's report of all its cordoned directories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CordonDirectories {
    pub broker_id: BrokerId,
    pub epoch: BrokerEpoch,
    /// Directories that are not online are ignored.
    pub directories: Vec<DirectoryId>,
}

impl Body for CordonDirectories {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let body = Self {
            broker_id: BrokerId(1),
            epoch: BrokerEpoch(2),
            directories: vec![DirectoryId::from_u128(400)],
        };
        Some((body, Reply::KafkaUpdated(1)))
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

impl CordonDirectories {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let old = context.broker(self.broker_id, self.epoch)?;
        let mut broker = Broker::clone(old);
        // Older brokers could not read the record.
        if context.image.supports_cordoned_directories()
            && let Some(kafka) = &mut broker.kafka
        {
            kafka.cordoned = kafka.online_among(&self.directories);
        }
        let change = (broker != **old).then(|| Change::PutBroker(Arc::new(broker)));
        Ok(Decision::for_kafka(Vec::from_iter(change)))
    }
}

wire_struct! { CordonDirectories = CordonDirectories { broker_id, epoch, directories } }
