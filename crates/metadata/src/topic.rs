//! The row of a topic, and how commands name a topic.

use crate::config::TopicConfigs;
use crate::ids::{LogIndex, TopicId, WallTime};
use crate::names::TopicName;
use crate::wire::message::{self, topic_ref};
use crate::wire::{DecodeError, Wire, present, wire_struct};

/// A topic. Its partitions are rows of their own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// UUID of the topic; never used again.
    pub id: TopicId,
    /// Name, unique among the topics that exist.
    pub name: TopicName,
    /// Number of partitions. They are numbered from 0.
    pub partition_count: u32,
    /// Replicas of partition 0, after its reassignment if it has one.
    pub replication_factor: u32,
    /// Time of the creation, shown to people.
    pub created_at: WallTime,
    /// Index of the entry that created the topic.
    pub created_index: LogIndex,
    /// Settings that differ from the defaults.
    pub configs: TopicConfigs,
}

wire_struct! {
    Topic = Topic {
        id, name, partition_count, replication_factor, created_at, created_index, configs,
    }
}

/// A topic by name or by id. Only the id is safe against another topic that has taken the name since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicRef {
    /// By name.
    Name(TopicName),
    /// By id.
    Id(TopicId),
}

impl Topic {
    /// Number of the last partition.
    pub fn last_partition(&self) -> u32 {
        self.partition_count.saturating_sub(1)
    }
}

/// The field of a message that names a topic.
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
