//! Which changes a reader wants, and how they look.

use dmq_api::rest::changes::ChangedRow;
use dmq_api::status::Code;
use dmq_metadata::{Change, Scope, TopicName};

use crate::rest::error::ApiError;
use crate::rest::routes::convert;
use crate::runtime::change_buffer::LoggedRow;

/// The values of the parameter `kinds`.
const KINDS: [&str; 6] = [
    "topics",
    "partitions",
    "brokers",
    "configs",
    "features",
    "groups",
];

/// The wishes of a reader.
#[derive(Debug)]
pub(super) struct Filter {
    kinds: Vec<&'static str>,
    topic: Option<TopicName>,
    prefix: String,
}

impl Filter {
    /// The filter of these parameters.
    pub(super) fn new(
        kinds: Option<&str>,
        topic: Option<&str>,
        prefix: Option<String>,
    ) -> Result<Self, ApiError> {
        let known = |given: &str| {
            let found = KINDS
                .into_iter()
                .find(|kind| kind.eq_ignore_ascii_case(given.trim()));
            let rule = || format!("some of {}", KINDS.join(", "));
            found.ok_or_else(|| ApiError::of_field(Code::InvalidParameter, "kinds", given, &rule()))
        };
        let mut kinds = kinds.map_or(Ok(KINDS.to_vec()), |kinds| {
            kinds.split(',').map(known).collect()
        })?;
        kinds.sort_unstable();
        kinds.dedup();
        Ok(Self {
            kinds,
            topic: topic.map(TopicName::parse).transpose()?,
            prefix: prefix.unwrap_or_default(),
        })
    }

    /// The row as the reader gets it; `None` if the reader does not want it.
    pub(super) fn show(&self, row: &LoggedRow) -> Option<ChangedRow> {
        match row {
            LoggedRow::OfTopic(name, change) => {
                let is_named = self.topic.as_ref().is_none_or(|topic| topic == name);
                (is_named && name.as_str().starts_with(&self.prefix)).then_some(())?;
                self.of_topic(name, change)
            }
            LoggedRow::Other(change) => {
                other(change).and_then(|(kind, row)| self.wants(kind).then_some(row))
            }
            LoggedRow::Level(level) => self.wants("features").then_some(ChangedRow::FeatureLevel {
                feature_level: level.0,
            }),
        }
    }

    /// A reader of partitions gets the deletions of topics too, because no other event removes a partition.
    fn of_topic(&self, name: &TopicName, change: &Change) -> Option<ChangedRow> {
        let (topics, partitions) = (self.wants("topics"), self.wants("partitions"));
        match change {
            Change::PutTopic(topic) if topics => Some(ChangedRow::Topic {
                topic_name: name.to_string(),
                topic_id: topic.id.0,
                num_partitions: topic.partition_count,
                configs: convert::configs(&topic.configs),
            }),
            Change::DeleteTopic(id) if topics || partitions => Some(ChangedRow::TopicDeleted {
                topic_name: name.to_string(),
                topic_id: id.0,
            }),
            Change::PutPartition(partition) if partitions => Some(ChangedRow::Partition {
                topic_name: name.to_string(),
                topic_id: partition.topic_id.0,
                partition: convert::partition(partition),
            }),
            _ => None,
        }
    }

    fn wants(&self, kind: &str) -> bool {
        self.kinds.contains(&kind)
    }
}

/// A row that belongs to no topic, with its kind. Readers do not get the registrations of controllers.
fn other(change: &Change) -> Option<(&'static str, ChangedRow)> {
    let flag = |name: &str, on| {
        (
            "features",
            ChangedRow::Flag {
                name: name.to_owned(),
                on,
            },
        )
    };
    Some(match change {
        Change::PutBroker(broker) => (
            "brokers",
            ChangedRow::Broker {
                broker: convert::broker(broker),
            },
        ),
        Change::DeleteBroker(id) => ("brokers", ChangedRow::BrokerDeleted { broker_id: id.0 }),
        Change::PutProperty(row) if matches!(row.scope, Scope::Controller(_)) => return None,
        Change::DeleteProperty(key) if matches!(key.scope, Scope::Controller(_)) => return None,
        Change::PutProperty(row) if row.scope == Scope::Flags => flag(&row.name, true),
        Change::DeleteProperty(key) if key.scope == Scope::Flags => flag(&key.name, false),
        Change::PutProperty(row) => {
            let (resource, name) = (row.scope.to_string(), row.name.clone());
            let value = row.shown().map(str::to_owned);
            (
                "configs",
                ChangedRow::Config {
                    resource,
                    name,
                    value,
                },
            )
        }
        Change::DeleteProperty(key) => {
            let (resource, name) = (key.scope.to_string(), key.name.clone());
            ("configs", ChangedRow::ConfigDeleted { resource, name })
        }
        Change::PutGroup(group) => {
            let (group_id, broker_id) = (group.id(), group.leader.0);
            (
                "groups",
                ChangedRow::Group {
                    group_id,
                    broker_id,
                },
            )
        }
        Change::DeleteGroup(id) => (
            "groups",
            ChangedRow::GroupDeleted {
                group_id: id.clone(),
            },
        ),
        _ => return None,
    })
}
