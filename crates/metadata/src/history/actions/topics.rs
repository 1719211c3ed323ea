//! What an entry does to topics.

use super::{Action, Collector};
use crate::history::{frozen, message};
use crate::rows::config::TopicConfigs;
use crate::rows::events::{EventKind, EventSubject, TopicDefinition};
use crate::rows::ids::{FeatureLevel, TopicId};
use crate::rows::topic::Topic;

impl<'a> Collector<'a> {
    pub(super) fn put_topic(&mut self, new: &'a Topic) {
        let old = self.topic(new.id);
        match old {
            // Events of their own would let new topics displace the changes of configs.
            None => {
                let action = self.add_for_topic(EventKind::TopicCreated, new);
                action.evidence = frozen::topic_configs(new);
            }
            Some(old) => {
                if new.partition_count > old.partition_count {
                    self.add_for_topic(EventKind::PartitionsAdded, new);
                }
                self.change_topic_configs(old, new);
            }
        }
        match (old.is_some_and(Topic::is_deleted), new.is_deleted()) {
            (false, true) => self.add_deletion(new),
            (true, false) => _ = self.add_for_topic(EventKind::TopicUndeleted, new),
            _ => {}
        }
        self.topics.insert(new.id, new);
    }

    pub(super) fn delete_topic(&mut self, id: TopicId) {
        match self.topic(id) {
            Some(topic) if topic.is_deleted() => {
                let action = self.add_for_topic(EventKind::TopicPurged, topic);
                action.evidence = frozen::deleted_topic(id);
            }
            Some(topic) => self.add_deletion(topic),
            None => {}
        }
    }

    fn add_deletion(&mut self, topic: &Topic) {
        let is_defined = self.before.feature_level() >= FeatureLevel::DELAYED_DELETION;
        let action = self.add_for_topic(EventKind::TopicDeleted, topic);
        action.evidence = frozen::deleted_topic(topic.id);
        action.topic = is_defined.then(|| Box::new(definition(topic)));
        if let Some(deletion) = topic.deletion.filter(|_| topic.is_deleted()) {
            let delay_ms = deletion.left_ms(deletion.starts_at);
            action.message = Some(message::with_delay(&message::of(action), delay_ms));
        }
    }

    fn add_for_topic(&mut self, kind: EventKind, topic: &Topic) -> &mut Action {
        let subject = EventSubject::Topic(topic.name.clone());
        let action = self.add(kind, subject, topic.name.to_string());
        action.partitions = topic.partition_count as usize;
        action
    }
}

/// Leaves out the lists of throttled replicas, which can be long and would not fit a new topic.
fn definition(topic: &Topic) -> TopicDefinition {
    let configs = topic.configs.iter();
    let configs = configs.filter(|(name, _)| !name.ends_with(".throttled.replicas"));
    let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned()));
    TopicDefinition {
        partition_count: topic.partition_count,
        replication_factor: topic.replication_factor,
        configs: TopicConfigs::from_stored(configs),
    }
}
