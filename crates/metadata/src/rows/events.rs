//! The rows of the event history. A feature level freezes everything about an event but its
//! `message`.

mod kind;
mod subject;

use std::fmt;

pub use self::kind::EventKind;
pub use self::subject::EventSubject;
use super::config::TopicConfigs;
use super::ids::{JobId, LogIndex, WallTime};
use super::names::Principal;
use super::wire::{wire_list, wire_struct};

/// One row of the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub id: EventId,
    pub time: WallTime,
    pub kind: EventKind,
    /// How many events of this kind came before it, so the oldest one shows how many were dropped.
    pub ordinal: u64,
    pub subject: EventSubject,
    /// Other subjects that it is about: a job's brokers, or the topics that share it.
    pub related: Vec<EventSubject>,
    /// The job that it is about, or whose moves it affects.
    pub job: Option<JobId>,
    pub actor: Principal,
    /// One line for people. It is not hashed, so that releases can word it differently.
    pub message: String,
    /// Why it happened, in one line. It is empty if no reason is known.
    pub evidence: String,
    pub config: Option<ConfigChange>,
    /// The topic that was deleted.
    pub topic: Option<Box<TopicDefinition>>,
}

/// What it takes to create a topic again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDefinition {
    pub partition_count: u32,
    pub replication_factor: u32,
    pub configs: TopicConfigs,
}

/// An event's log entry, and its position among the events of that entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventId {
    pub index: LogIndex,
    pub position: u32,
}

/// The values of a config. One is `None` if the resource had no value of its own, or if the config
/// is sensitive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigChange {
    pub name: String,
    pub old_value: Option<String>,
    pub new_value: Option<String>,
}

/// The controller's reason for what a command does to one subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    pub subject: EventSubject,
    pub text: String,
}

wire_struct! {
    Event = Event {
        time, kind, ordinal, subject, job, actor, message, evidence, config, related, topic,
    }
    required { id }
}
wire_struct! { TopicDefinition = TopicDefinition { partition_count, replication_factor, configs } }
wire_struct! { EventId = EventId { index, position } }
wire_struct! { ConfigChange = ConfigChange { name, old_value, new_value } }
wire_struct! { Evidence = Evidence { subject, text } }
wire_list!(Evidence);
wire_list!(EventSubject);

impl Event {
    pub fn is_about(&self, subject: &EventSubject) -> bool {
        self.subject == *subject || self.related.contains(subject)
    }
}

impl EventId {
    /// Parses the form in which an ID is displayed.
    pub fn parse(text: &str) -> Option<Self> {
        let (index, position) = text.split_once('-')?;
        Some(Self {
            index: LogIndex(index.parse().ok()?),
            position: position.parse().ok()?,
        })
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.index, self.position)
    }
}
