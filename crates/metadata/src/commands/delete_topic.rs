//! `DELETE_TOPIC` deletes a topic along with its configs, partitions and consumer groups.

use super::body::Body;
use super::decision::{Context, Decision};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::config::DELETE_TOPIC;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::{Reply, TopicDeleted};
use crate::rows::topic::TopicRef;
use crate::rows::wire::{DecodeError, Wire, message};
use crate::rules::policies::Policies;

/// A request to delete a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteTopic {
    pub topic: TopicRef,
}

impl Body for DeleteTopic {}

impl DeleteTopic {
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
        let topic = context.topic(&self.topic)?;
        Self::check_enabled(context.image)?;
        Policies::of(context.image)
            .matching(&topic.name)
            .check_deletion()?;
        let reply = Reply::TopicDeleted(TopicDeleted {
            topic_id: topic.id,
            name: topic.name.clone(),
        });
        let mut changes = vec![
            Change::DeletePartitions(topic.id),
            Change::DeleteTopic(topic.id),
        ];
        let groups = context.image.groups_of(&topic.name);
        changes.extend(groups.map(|group| Change::DeleteGroup(group.id())));
        Ok(Decision::new(reply, changes))
    }
}

impl Wire for DeleteTopic {
    type Message = message::TopicRef;

    fn to_message(&self) -> message::TopicRef {
        self.topic.to_message().unwrap_or_default()
    }

    fn from_message(message: message::TopicRef) -> Result<Self, DecodeError> {
        let topic = TopicRef::from_message(Some(message))?;
        Ok(Self { topic })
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
        let old = DeleteTopic {
            topic: TopicRef::Id(topic_id("orders")),
        };
        cluster.expect_rejection(Command::DeleteTopic(old), UnknownTopicId, "topicId");
        let new = DeleteTopic {
            topic: TopicRef::Id(topic_id("successor")),
        };
        cluster.expect(Command::DeleteTopic(new));
    }
}
