//! What an applied entry did to the rows: everything that a database must write.

use std::sync::Arc;

use crate::broker::Broker;
use crate::dedup::{DedupEntry, DedupKey};
use crate::group::Group;
use crate::ids::{BrokerId, FeatureLevel, LogTime, TopicId};
use crate::partition::Partition;
use crate::property::Property;
use crate::row::Settings;
use crate::scope::PropertyKey;
use crate::topic::Topic;
use crate::wire::{DecodeError, FORMAT, Wire, check_format, known, message, present, wire_enum};

/// The effect of one entry. Replayed in order on the rows before it, it gives the rows after it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Rows written and deleted, in order.
    pub rows: Vec<Change>,
    /// Log time after the entry.
    pub log_time: LogTime,
    /// Feature level after the entry.
    pub feature_level: FeatureLevel,
}

/// One row written or deleted. `Put` writes the whole row, whether it exists or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Writes a topic.
    PutTopic(Arc<Topic>),
    /// Deletes a topic. Its partitions are deleted before.
    DeleteTopic(TopicId),
    /// Writes a partition.
    PutPartition(Arc<Partition>),
    /// Deletes all partitions of a topic.
    DeletePartitions(TopicId),
    /// Writes a broker.
    PutBroker(Arc<Broker>),
    /// Deletes a broker.
    DeleteBroker(BrokerId),
    /// Writes a remembered answer.
    PutDedup(Arc<DedupEntry>),
    /// Deletes a remembered answer.
    DeleteDedup(DedupKey),
    /// Writes a setting or a flag.
    PutProperty(Arc<Property>),
    /// Deletes a setting or a flag.
    DeleteProperty(PropertyKey),
    /// Writes a consumer group.
    PutGroup(Arc<Group>),
    /// Deletes the consumer group with this id.
    DeleteGroup(String),
}

wire_enum! {
    Change = change::Kind {
        PutTopic, DeleteTopic, PutPartition, DeletePartitions, PutBroker, DeleteBroker, PutDedup,
        DeleteDedup, PutProperty, DeleteProperty, PutGroup, DeleteGroup,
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
        let settings = Settings::from_message(present("settings of changes", message.settings)?)?;
        let row = |row: message::Change| Change::from_message(known("a change", row.kind)?);
        Ok(Self {
            rows: message
                .rows
                .into_iter()
                .map(row)
                .collect::<Result<_, _>>()?,
            log_time: settings.log_time,
            feature_level: settings.feature_level,
        })
    }
}
