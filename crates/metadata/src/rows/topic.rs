//! Topics, and references to them by name or ID.

use super::config::TopicConfigs;
use super::ids::{LogIndex, LogTime, TopicId, WallTime};
use super::names::TopicName;
use super::rejection::{Rejection, RejectionCode};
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
    /// Set while a deletion is delayed, and briefly after it was undone. No record expires meanwhile.
    pub deletion: Option<Deletion>,
}

/// The longest delay of a deletion. By default, Kafka keeps the offsets of an idle group no longer.
pub const DELETION_DELAY_MAX_MS: u64 = 7 * 86_400_000;

pub(crate) fn check_delay(field: &str, delay_ms: u64) -> Result<(), Rejection> {
    if delay_ms <= DELETION_DELAY_MAX_MS {
        return Ok(());
    }
    let rule = "a deletion can be delayed by at most 7 days";
    Err(Rejection::new(
        RejectionCode::InvalidRequest,
        field,
        delay_ms,
        rule,
    ))
}

/// The delay of a topic's deletion, or the grace period that follows an undelete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deletion {
    pub starts_at: LogTime,
    /// When the topic is purged or, if the deletion was undone, its retention applies again.
    pub ends_at: LogTime,
    pub is_undone: bool,
}

impl Deletion {
    pub fn left_ms(self, now: LogTime) -> u64 {
        self.ends_at.0.saturating_sub(now.0)
    }
}

wire_struct! { Deletion = Deletion { starts_at, ends_at, is_undone } }

wire_struct! {
    Topic = Topic {
        id, name, partition_count, replication_factor, created_at, created_index, configs, deletion,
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
    /// Whether the topic only waits to be purged. It has no leaders, and clients cannot change it.
    pub fn is_deleted(&self) -> bool {
        self.deletion.is_some_and(|deletion| !deletion.is_undone)
    }

    /// Tells a client what it can do about a topic that [is deleted](Self::is_deleted).
    pub fn explain_deletion(&self) -> String {
        let name = &self.name;
        format!(
            "the topic was deleted with a delay, and keeps its name until it is purged; \
             `dmqctl topics undelete {name}` restores it, and `dmqctl topics purge {name}` frees the name"
        )
    }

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
