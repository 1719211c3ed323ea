//! `RECORD_EVENT` adds an event for something that changes no other row, such as an election.

use super::body::Body;
use super::decision::Decision;
use crate::rows::events::{EventKind, EventSubject};
use crate::rows::reply::{Noop, Reply};
use crate::rows::wire::wire_struct;

/// No front end passes this on from a client. The actor, time and evidence are the entry's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordEvent {
    pub kind: EventKind,
    pub subject: EventSubject,
    pub message: String,
}

impl Body for RecordEvent {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let body = Self {
            kind: EventKind::MemberLost,
            subject: EventSubject::member(crate::rows::ids::NodeId(3)),
            message: "why".to_owned(),
        };
        Some((body, Reply::EventRecorded(Noop)))
    }

    #[cfg(test)]
    fn draw(_rng: &mut dmq_ids::Rng) -> Option<Self> {
        Self::example().map(|(body, _)| body)
    }
}

impl RecordEvent {
    /// `apply` adds the event, as it does for any other command.
    pub(super) fn decide() -> Decision {
        Decision::new(Reply::EventRecorded(Noop), Vec::new())
    }
}

wire_struct! { RecordEvent = RecordEvent { kind, subject, message } }
