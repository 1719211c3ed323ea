//! What an event is about.

use std::fmt;

use crate::rows::ids::{BrokerId, JobId, NodeId};
use crate::rows::names::TopicName;
use crate::rows::rejection::Rejection;
use crate::rows::scope::Scope;
use crate::rows::wire::{DecodeError, Wire, malformed};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventSubject {
    Cluster,
    Topic(TopicName),
    Job(JobId),
    /// A broker, a member, or any other resource that has properties.
    Scope(Scope),
}

impl EventSubject {
    pub const fn broker(id: BrokerId) -> Self {
        Self::Scope(Scope::Broker(Some(id)))
    }

    pub const fn member(id: NodeId) -> Self {
        Self::Scope(Scope::Controller(id))
    }

    /// Parses `cluster`, `topics/NAME`, `jobs/ID` or a [`Scope`].
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        if text == "cluster" {
            Ok(Self::Cluster)
        } else if let Some(name) = text.strip_prefix("topics/") {
            TopicName::parse(name).map(Self::Topic)
        } else if let Some(id) = text.strip_prefix("jobs/").and_then(|id| id.parse().ok()) {
            Ok(Self::Job(JobId(id)))
        } else {
            Scope::parse(text).map(Self::Scope)
        }
    }
}

impl fmt::Display for EventSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Topic(name) => write!(f, "topics/{name}"),
            Self::Job(id) => write!(f, "jobs/{id}"),
            Self::Scope(scope) => scope.fmt(f),
        }
    }
}

impl Wire for EventSubject {
    type Message = String;

    fn to_message(&self) -> String {
        self.to_string()
    }

    fn from_message(text: String) -> Result<Self, DecodeError> {
        Self::parse(&text).map_err(|rejection| malformed("subject", rejection.message))
    }
}
