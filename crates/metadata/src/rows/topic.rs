//! Topics, and references to them by name or ID.

use super::config::TopicConfigs;
use super::ids::{LogIndex, TopicId, WallTime};
use super::names::TopicName;
use super::wire::message::{self, topic_ref};
use super::wire::{DecodeError, Wire, present, wire_struct};

/// A topic. Its partitions are stored as separate rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// Never reused.
    pub id: TopicId,
    /// Unique among existing topics.
    pub name: TopicName,
    /// Partitions are numbered from 0.
    pub partition_count: u32,
    /// The replica count of partition 0, or its target count during a reassignment.
    pub replication_factor: u32,
    /// The creation time, for display only.
    pub created_at: WallTime,
    /// The index of the entry that created the topic.
    pub created_index: LogIndex,
    /// The config overrides.
    pub configs: TopicConfigs,
}

wire_struct! {
    Topic = Topic {
        id, name, partition_count, replication_factor, created_at, created_index, configs,
    }
}

/// Refers to a topic by name or ID. A name may match a different topic if the original was deleted
/// and recreated; an ID cannot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicRef {
    Name(TopicName),
    Id(TopicId),
}

impl Topic {
    /// Returns the highest partition ID.
    pub fn last_partition(&self) -> u32 {
        self.partition_count.saturating_sub(1)
    }
}

impl Wire for TopicRef {
    type Message = Option<message::TopicRef>;

    fn to_message(&self) -> Self::Message {
        let topic = match self {
            Self::Name(name) => topic_ref::Topic::Name(name.to_message()),
            Self::Id(id) => topic_ref::Topic::Id(id.to_message()),
        };
        Some(message::TopicRef { topic: Some(topic) })
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        match present("topic", message.and_then(|message| message.topic))? {
            topic_ref::Topic::Name(name) => TopicName::from_message(name).map(Self::Name),
            topic_ref::Topic::Id(id) => TopicId::from_message(id).map(Self::Id),
        }
    }
}
