//! The commands that end a [delayed deletion](crate::rules::deletion): `UNDELETE_TOPIC`, `PURGE_TOPIC`
//! and `EXPIRE_DELETIONS`.

use super::body::Body;
use super::decision::{Context, Decision, count};
use super::delete_topic::deleted;
use super::{OPERATIONS_MAX, PARTITIONS_PER_COMMAND_MAX};
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::{Reply, TopicCreated};
use crate::rows::topic::{Deletion, Topic, TopicRef};
use crate::rows::wire::{DecodeError, Wire, message, wire_struct};
use crate::rules::deletion;

/// A request to bring back a deleted topic that has not been purged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UndeleteTopic {
    pub topic: TopicRef,
}

/// A request to end the delay of a deletion now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PurgeTopic {
    pub topic: TopicRef,
}

/// Names no topic, so that it cannot purge one that was undeleted after it was proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpireDeletions;

impl Body for UndeleteTopic {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        use crate::fixtures::{by_name, topic_id, topic_name};
        let reply = Reply::TopicCreated(TopicCreated {
            topic_id: topic_id("orders"),
            name: topic_name("orders"),
            partition_count: 3,
            replication_factor: 2,
        });
        let topic = by_name("orders");
        Some((Self { topic }, reply))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let topic = crate::fixtures::by_name(rng.pick(&["a", "b.c"])?);
        Some(Self { topic })
    }
}

impl Body for PurgeTopic {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        use crate::fixtures::{by_name, topic_id, topic_name};
        let reply = Reply::TopicDeleted(crate::rows::reply::TopicDeleted {
            topic_id: topic_id("orders"),
            name: topic_name("orders"),
            delay_ms: 0,
        });
        let topic = by_name("orders");
        Some((Self { topic }, reply))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        UndeleteTopic::draw(rng).map(|UndeleteTopic { topic }| Self { topic })
    }
}

impl Body for ExpireDeletions {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        Some((Self, Reply::ConfigsAltered(1)))
    }

    #[cfg(test)]
    fn draw(_rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self)
    }
}

impl UndeleteTopic {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let (topic, pending) = deleted_topic(context, &self.topic)?;
        let mut changes = vec![deletion::undo(context.image, topic, pending)];
        let mut after = context.image.clone();
        after.update(&changes)?;
        changes.extend(deletion::reopen(&after, topic));
        let reply = Reply::TopicCreated(TopicCreated {
            topic_id: topic.id,
            name: topic.name.clone(),
            partition_count: topic.partition_count,
            replication_factor: topic.replication_factor,
        });
        Ok(Decision::new(reply, changes))
    }
}

impl PurgeTopic {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let (topic, _) = deleted_topic(context, &self.topic)?;
        let changes = deletion::purge(context.image, topic);
        Ok(Decision::new(deleted(topic, 0), changes))
    }
}

impl ExpireDeletions {
    /// Does about as much as one batch may, and replies with the number of topics.
    pub(super) fn decide(context: &Context<'_>) -> Decision {
        let image = context.image;
        let (mut changes, mut topics, mut partitions) = (Vec::new(), 0, 0);
        for topic in image.ended_deletions(image.log_time()).take(OPERATIONS_MAX) {
            changes.extend(deletion::expire(image, topic));
            topics += 1;
            partitions += topic.partition_count;
            if partitions >= PARTITIONS_PER_COMMAND_MAX {
                break;
            }
        }
        Decision::new(Reply::ConfigsAltered(count(topics)), changes)
    }
}

fn deleted_topic<'a>(
    context: &Context<'a>,
    reference: &TopicRef,
) -> Result<(&'a Topic, Deletion), Rejection> {
    let topic = context.stored_topic(reference)?;
    let pending = topic.deletion.filter(|_| topic.is_deleted());
    pending.map(|pending| (&**topic, pending)).ok_or_else(|| {
        let (code, rule) = (RejectionCode::InvalidRequest, "the topic is not deleted");
        Rejection::new(code, "topicName", &topic.name, rule)
    })
}

wire_struct! { UndeleteTopic = UndeleteTopic { topic } }
wire_struct! { PurgeTopic = PurgeTopic { topic } }

impl Wire for ExpireDeletions {
    type Message = message::ExpireDeletions;

    fn to_message(&self) -> Self::Message {
        message::ExpireDeletions {}
    }

    fn from_message(_: Self::Message) -> Result<Self, DecodeError> {
        Ok(Self)
    }
}
