//! The row changes produced by applying an entry, which the database must write.

use std::sync::Arc;

use super::broker::Broker;
use super::dedup::{DedupEntry, DedupKey};
use super::events::{Event, EventId};
use super::group::Group;
use super::ids::{BrokerId, FeatureLevel, LogTime, TopicId};
use super::kafka::Span;
use super::partition::Partition;
use super::property::Property;
use super::row::Settings;
use super::scope::{PropertyKey, Scope};
use super::topic::Topic;
use super::wire::{DecodeError, FORMAT, Wire, check_format, known, message, present, wire_enum};

/// The effect of one entry. Applying these changes in order to the previous state yields the new
/// state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// The row writes and deletions, in order.
    pub rows: Vec<Change>,
    /// The log time after the entry.
    pub log_time: LogTime,
    /// The feature level after the entry.
    pub feature_level: FeatureLevel,
    /// The entry's Kafka records. `None` if it has none, which includes the entry that enables
    /// Kafka. It is not a row, so it is neither written to the database nor encoded.
    pub kafka: Option<Box<Span>>,
}

/// A write or deletion of one row. `Put` variants insert or replace the whole row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    PutTopic(Arc<Topic>),
    /// Always preceded by the deletion of the topic's partitions.
    DeleteTopic(TopicId),
    PutPartition(Arc<Partition>),
    /// Deletes all partitions of a topic.
    DeletePartitions(TopicId),
    PutBroker(Arc<Broker>),
    DeleteBroker(BrokerId),
    /// Writes an idempotency record.
    PutDedup(Arc<DedupEntry>),
    /// Deletes an idempotency record.
    DeleteDedup(DedupKey),
    PutProperty(Arc<Property>),
    DeleteProperty(PropertyKey),
    PutGroup(Arc<Group>),
    /// Deletes the consumer group with this ID.
    DeleteGroup(String),
    PutEvent(Arc<Event>),
    DeleteEvent(EventId),
}

impl Change {
    /// Returns the change that sets a property.
    pub(crate) fn put(scope: Scope, name: &str, value: String) -> Self {
        let name = name.to_owned();
        Self::PutProperty(Arc::new(Property { scope, name, value }))
    }
}

wire_enum! {
    Change = change::Kind {
        PutTopic, DeleteTopic, PutPartition, DeletePartitions, PutBroker, DeleteBroker, PutDedup,
        DeleteDedup, PutProperty, DeleteProperty, PutGroup, DeleteGroup, PutEvent, DeleteEvent,
    }
}

impl Wire for Changes {
    type Message = message::Changes;

    fn to_message(&self) -> message::Changes {
        let settings = Settings {
            feature_level: self.feature_level,
            log_time: self.log_time,
        };
        let row = |change: &Change| message::Change {
            kind: Some(change.to_message()),
        };
        message::Changes {
            format: FORMAT,
            settings: Some(settings.to_message()),
            rows: self.rows.iter().map(row).collect(),
        }
    }

    fn from_message(message: message::Changes) -> Result<Self, DecodeError> {
        check_format("changes", message.format)?;
        let settings = Settings::from_message(present("change set settings", message.settings)?)?;
        let row = |row: message::Change| Change::from_message(known("a change", row.kind)?);
        Ok(Self {
            rows: message
                .rows
                .into_iter()
                .map(row)
                .collect::<Result<_, _>>()?,
            log_time: settings.log_time,
            feature_level: settings.feature_level,
            kafka: None,
        })
    }
}
