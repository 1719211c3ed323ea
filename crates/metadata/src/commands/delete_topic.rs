//! `DELETE_TOPIC` deletes a topic along with its configs, partitions and consumer groups, at once or
//! [with a delay](crate::rules::deletion).

use super::body::Body;
use super::decision::{Context, Decision};
use crate::image::Image;
use crate::rows::config::{DELETE_TOPIC, REMOTE_STORAGE};
use crate::rows::ids::FeatureLevel;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::{Reply, TopicDeleted};
use crate::rows::topic::{Topic, TopicRef, check_delay};
use crate::rows::wire::message::{self, delete_topic};
use crate::rows::wire::{DecodeError, Wire, present};
use crate::rules::deletion;
use crate::rules::policies::Policies;

/// A request to delete a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteTopic {
    pub topic: TopicRef,
    /// How long the topic can be undeleted. A policy may make that longer.
    pub delay_ms: u64,
}

impl Body for DeleteTopic {
    fn since(&self) -> FeatureLevel {
        match self.delay_ms {
            0 => FeatureLevel::ZERO,
            _ => FeatureLevel::DELAYED_DELETION,
        }
    }

    fn check(&self) -> Result<(), Rejection> {
        check_delay("delayMs", self.delay_ms)
    }
}

impl DeleteTopic {
    /// Creates a request that asks for no delay.
    pub const fn new(topic: TopicRef) -> Self {
        Self { topic, delay_ms: 0 }
    }

    /// Checks that the cluster allows topics to be deleted.
    ///
    /// # Errors
    /// Returns `TOPIC_DELETION_DISABLED` if it does not.
    pub fn check_enabled(image: &Image) -> Result<(), Rejection> {
        if image.controller_config(DELETE_TOPIC) != Some("false") {
            return Ok(());
        }
        let rule = "topic deletion is disabled; to allow it, set this config to true on \
                    brokers/default";
        let code = RejectionCode::TopicDeletionDisabled;
        Err(Rejection::new(code, DELETE_TOPIC, false, rule))
    }

    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let (image, topic) = (context.image, context.topic(&self.topic)?);
        Self::check_enabled(image)?;
        let policies = Policies::of(image);
        let matching = policies.matching(&topic.name);
        matching.check_deletion()?;
        let required = matching.deletion_delay().filter(|(delay, _)| *delay > 0);
        let delay_ms = self.delay_ms.max(required.map_or(0, |(delay, _)| delay));
        let changes = if delay_ms == 0 {
            deletion::purge(image, topic)
        } else {
            check_delayable(image, topic, required.map(|(_, policy)| policy))?;
            deletion::delay(image, topic, delay_ms)
        };
        Ok(Decision::new(deleted(topic, delay_ms), changes))
    }
}

pub(super) fn deleted(topic: &Topic, delay_ms: u64) -> Reply {
    Reply::TopicDeleted(TopicDeleted {
        topic_id: topic.id,
        name: topic.name.clone(),
        delay_ms,
    })
}

/// Only a leader completes a move, and only a leader deletes remote logs. `policy` is the one that
/// requires the delay.
fn check_delayable(image: &Image, topic: &Topic, policy: Option<&str>) -> Result<(), Rejection> {
    let is_tiered = image.topic_setting(topic, REMOTE_STORAGE) == Some("true");
    let mut partitions = image.partitions_of(topic.id);
    let obstacle = if is_tiered && image.has_tiered_storage() {
        "with tiered storage, because brokers would never delete the remote logs"
    } else if partitions.any(|row| row.reassignment.is_some()) {
        "until the topic's reassignments have completed or are cancelled"
    } else {
        return Ok(());
    };
    let (code, cause) = match policy {
        Some(policy) => (
            RejectionCode::PolicyViolation,
            format!("topic policy '{policy}' requires a delay, but "),
        ),
        None => (RejectionCode::InvalidRequest, String::new()),
    };
    let rule = format!("{cause}a deletion cannot be delayed {obstacle}");
    Err(Rejection::new(code, "topicName", &topic.name, &rule))
}

impl Wire for DeleteTopic {
    type Message = message::DeleteTopic;

    fn to_message(&self) -> message::DeleteTopic {
        message::DeleteTopic {
            topic: Some(match &self.topic {
                TopicRef::Name(name) => delete_topic::Topic::Name(name.to_message()),
                TopicRef::Id(id) => delete_topic::Topic::Id(id.to_message()),
            }),
            delay_ms: self.delay_ms,
        }
    }

    fn from_message(message: message::DeleteTopic) -> Result<Self, DecodeError> {
        Ok(Self {
            topic: match present("topic", message.topic)? {
                delete_topic::Topic::Name(name) => TopicRef::Name(Wire::from_message(name)?),
                delete_topic::Topic::Id(id) => TopicRef::Id(Wire::from_message(id)?),
            },
            delay_ms: message.delay_ms,
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::RejectionCode::{UnknownTopicId, UnknownTopicOrPartition};
    use crate::tests::fixtures::{Cluster, create, create_topic, delete, topic_id};
    use crate::{BrokerId, Command, CreateTopic, DeleteTopic, TopicRef};

    #[test]
    fn topic_deletion_removes_its_partitions() {
        let mut cluster = Cluster::with_brokers(3);
        cluster.expect(create("orders", 5, 3));
        cluster.expect(create("payments", 2, 1));
        cluster.expect(delete("orders"));
        assert_eq!(
            (
                cluster.image.counts().topics,
                cluster.image.counts().partitions
            ),
            (1, 2)
        );
        assert_eq!(cluster.image.topic_by_id(topic_id("orders")), None);
        assert_eq!(cluster.image.partitions_of(topic_id("orders")).count(), 0);
        let left = |id| cluster.image.partitions_on_any(&[BrokerId(id)]).len();
        assert_eq!(left(1) + left(2) + left(3), 2);
        cluster.expect_rejection(delete("orders"), UnknownTopicOrPartition, "topicName");
    }

    #[test]
    fn deletion_by_old_id_does_not_affect_recreated_topic() {
        let mut cluster = Cluster::with_brokers(1);
        cluster.expect(create("orders", 1, 1));
        cluster.expect(delete("orders"));
        let successor = CreateTopic {
            topic_id: topic_id("successor"),
            ..create_topic("orders", 1, 1)
        };
        cluster.expect(Command::CreateTopic(successor));
        let old = DeleteTopic::new(TopicRef::Id(topic_id("orders")));
        cluster.expect_rejection(Command::DeleteTopic(old), UnknownTopicId, "topicId");
        let new = DeleteTopic::new(TopicRef::Id(topic_id("successor")));
        cluster.expect(Command::DeleteTopic(new));
    }
}
