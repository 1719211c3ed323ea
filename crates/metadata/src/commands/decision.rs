//! The inputs and result of evaluating a command.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::image::Image;
use crate::rows::broker::Broker;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerEpoch, BrokerId, FeatureLevel, LogIndex, PartitionId, WallTime};
use crate::rows::partition::Partition;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::Reply;
use crate::rows::topic::{Topic, TopicRef};

/// The inputs to a decision, other than the command itself.
#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    /// The state before the entry.
    pub(crate) image: &'a Image,
    /// The index of the entry being applied.
    pub(crate) index: LogIndex,
    /// The timestamp to record in new rows.
    pub(crate) wall_clock: WallTime,
    /// The seed for any random choices, such as replica placement.
    pub(crate) seed: u64,
    /// The state budget that applies to the entry, if any.
    pub(crate) state_budget: Option<u64>,
}

/// The effects of an accepted command, which are applied atomically.
pub(crate) struct Decision {
    pub(crate) reply: Reply,
    /// The rows to write and delete, in order.
    pub(crate) changes: Vec<Change>,
    /// The new feature level, if it changes.
    pub(crate) feature_level: Option<FeatureLevel>,
    /// The first Kafka offset, if the command enables Kafka.
    pub(crate) kafka_offset: Option<u64>,
}

impl Decision {
    pub(super) fn new(reply: Reply, changes: Vec<Change>) -> Self {
        Self {
            reply,
            changes,
            feature_level: None,
            kafka_offset: None,
        }
    }

    /// Creates the decision of a Kafka command, whose reply is the number of changed rows.
    pub(super) fn for_kafka(changes: Vec<Change>) -> Self {
        Self::new(Reply::KafkaUpdated(count(changes.len())), changes)
    }

    /// Creates a decision that replaces the partition with `revised`, or changes nothing if it is
    /// `None`.
    pub(super) fn for_partition(
        partition: &Arc<Partition>,
        revised: Option<Arc<Partition>>,
        reply: impl FnOnce(Arc<Partition>) -> Reply,
    ) -> Self {
        match revised {
            None => Self::new(reply(Arc::clone(partition)), Vec::new()),
            Some(row) => Self::new(reply(Arc::clone(&row)), vec![Change::PutPartition(row)]),
        }
    }
}

impl<'a> Context<'a> {
    /// Returns the image, and rejects the command unless the cluster serves Kafka.
    pub(super) fn serving_kafka(&self) -> Result<&'a Image, Rejection> {
        if self.image.serves_kafka() {
            return Ok(self.image);
        }
        let rule = "the cluster does not serve Kafka; set kafka.port on every node";
        let code = RejectionCode::InvalidRequest;
        Err(Rejection::new(code, "command", "for Kafka", rule))
    }

    /// Looks up a topic, and rejects the command if it does not exist or is deleted.
    pub(super) fn topic(&self, reference: &TopicRef) -> Result<&'a Arc<Topic>, Rejection> {
        let topic = self.stored_topic(reference)?;
        if topic.is_deleted() {
            return Err(unknown_topic(reference, &topic.explain_deletion()));
        }
        Ok(topic)
    }

    /// Like [`Self::topic`], but also finds a deleted topic that has not been purged.
    pub(super) fn stored_topic(&self, topic: &TopicRef) -> Result<&'a Arc<Topic>, Rejection> {
        let rule = match topic {
            TopicRef::Name(_) => "there is no such topic",
            TopicRef::Id(_) => "there is no topic with this ID",
        };
        let found = self.image.topic(topic);
        found.ok_or_else(|| unknown_topic(topic, rule))
    }

    /// Looks up a partition, and rejects the command if it does not exist.
    pub(super) fn partition(
        &self,
        topic: &Topic,
        partition: PartitionId,
    ) -> Result<&'a Arc<Partition>, Rejection> {
        self.image.partition(topic.id, partition).ok_or_else(|| {
            let (name, last) = (&topic.name, topic.last_partition());
            let rule = format!("topic {name} only has partitions 0 to {last}");
            let code = RejectionCode::UnknownTopicOrPartition;
            Rejection::new(code, "partitionId", partition, &rule)
        })
    }

    /// Looks up a broker, and rejects the command if it is not registered.
    pub(super) fn registered(&self, id: BrokerId) -> Result<&'a Arc<Broker>, Rejection> {
        self.image.broker(id).ok_or_else(|| {
            let rule = "the broker is not registered";
            Rejection::new(RejectionCode::BrokerIdNotRegistered, "brokerId", id, rule)
        })
    }

    /// Looks up a broker, and rejects the command unless `epoch` is its current epoch.
    pub(super) fn broker(
        &self,
        id: BrokerId,
        epoch: BrokerEpoch,
    ) -> Result<&'a Arc<Broker>, Rejection> {
        let broker = self.registered(id)?;
        if broker.epoch == epoch {
            return Ok(broker);
        }
        let current = broker.epoch;
        let rule = format!("the current epoch of broker {id} is {current}");
        let code = RejectionCode::StaleBrokerEpoch;
        Err(Rejection::new(code, "brokerEpoch", epoch, &rule))
    }
}

fn unknown_topic(topic: &TopicRef, rule: &str) -> Rejection {
    match topic {
        TopicRef::Name(name) => {
            let code = RejectionCode::UnknownTopicOrPartition;
            Rejection::new(code, "topicName", name, rule)
        }
        TopicRef::Id(id) => Rejection::new(RejectionCode::UnknownTopicId, "topicId", id, rule),
    }
}

/// Returns the first duplicate item, if any.
pub(super) fn repeated<T: Ord + Copy>(items: impl IntoIterator<Item = T>) -> Option<T> {
    let mut seen = BTreeSet::new();
    items.into_iter().find(|item| !seen.insert(*item))
}

/// Converts a length to the `u32` used in rows and replies, saturating on overflow.
pub(super) fn count(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}
