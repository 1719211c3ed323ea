//! Reads facts back from the evidence of events.

use super::frozen;
use crate::image::history::History;
use crate::rows::events::{EventKind, EventSubject};
use crate::rows::ids::TopicId;
use crate::rows::names::TopicName;

impl History {
    /// Returns the name that a deleted topic had.
    pub fn deleted_topic(&self, id: TopicId) -> Option<&TopicName> {
        let evidence = frozen::deleted_topic(id);
        let mut events = self.newest_first(EventKind::TopicDeleted);
        match &events.find(|event| event.evidence == evidence)?.subject {
            EventSubject::Topic(name) => Some(name),
            _ => None,
        }
    }
}
