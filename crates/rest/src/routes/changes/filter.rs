//! Filters the rows of the change stream and converts them to their API representation.

use dmq_api::rest::changes::ChangedRow;
use dmq_api::status::Code;
use dmq_metadata::{Change, Scope, TopicName};
use dmq_runtime::change_buffer::LoggedRow;

use crate::error::ApiError;
use crate::routes::convert;

/// Accepted values of the `kinds` parameter, in the same order as [`Kind`].
const KINDS: [&str; 6] = [
    "topics",
    "partitions",
    "brokers",
    "configs",
    "features",
    "groups",
];

#[derive(Clone, Copy)]
enum Kind {
    Topics,
    Partitions,
    Brokers,
    Configs,
    Features,
    Groups,
}

/// Selects rows by kind, topic name and topic prefix.
#[derive(Debug)]
pub(super) struct Filter {
    /// Whether each [`Kind`] is selected.
    kinds: [bool; KINDS.len()],
    topic: Option<TopicName>,
    prefix: Option<String>,
}

impl Filter {
    /// Builds a filter from query parameters.
    pub(super) fn new(
        kinds: Option<&str>,
        topic: Option<&str>,
        prefix: Option<String>,
    ) -> Result<Self, ApiError> {
        let known = |given: &str| {
            let found = KINDS
                .into_iter()
                .position(|kind| kind.eq_ignore_ascii_case(given.trim()));
            let rule = || format!("expected one or more of {}", KINDS.join(", "));
            found.ok_or_else(|| ApiError::of_field(Code::InvalidParameter, "kinds", given, &rule()))
        };
        let mut wanted = [kinds.is_none(); KINDS.len()];
        for given in kinds.into_iter().flat_map(|kinds| kinds.split(',')) {
            wanted[known(given)?] = true;
        }
        Ok(Self {
            kinds: wanted,
            topic: topic.map(TopicName::parse).transpose()?,
            prefix,
        })
    }

    /// Renders the row, or returns `None` if it is filtered out.
    pub(super) fn show(&self, row: &LoggedRow) -> Option<ChangedRow> {
        if self.wants(row) { render(row) } else { None }
    }

    /// Whether the row matches the filter. Runs once per row per reader, so it must not allocate.
    pub(super) fn wants(&self, row: &LoggedRow) -> bool {
        match row {
            LoggedRow::OfTopic(name, change) => self.wants_change(change) && self.wants_topic(name),
            LoggedRow::Other(Change::PutPartition(_)) => false,
            LoggedRow::Other(change) => self.wants_change(change),
            LoggedRow::Level(_) => self.has(Kind::Features),
        }
    }

    fn wants_change(&self, change: &Change) -> bool {
        match change {
            Change::PutTopic(topic) if !topic.is_deleted() => self.has(Kind::Topics),
            // Deleting a topic is the only event that removes partitions.
            Change::PutTopic(_) | Change::DeleteTopic(_) => {
                self.has(Kind::Topics) || self.has(Kind::Partitions)
            }
            Change::PutPartition(_) => self.has(Kind::Partitions),
            Change::PutBroker(_) | Change::DeleteBroker(_) => self.has(Kind::Brokers),
            Change::PutProperty(row) => self.has(kind_of(&row.scope)),
            Change::DeleteProperty(key) => self.has(kind_of(&key.scope)),
            Change::PutGroup(_) | Change::DeleteGroup(_) => self.has(Kind::Groups),
            _ => false,
        }
    }

    fn wants_topic(&self, name: &TopicName) -> bool {
        let has_prefix = |prefix: &str| name.as_str().starts_with(prefix);
        self.topic.as_ref().is_none_or(|topic| topic == name)
            && self.prefix.as_deref().is_none_or(has_prefix)
    }

    fn has(&self, kind: Kind) -> bool {
        self.kinds[kind as usize]
    }
}

fn kind_of(scope: &Scope) -> Kind {
    match scope {
        Scope::Flags => Kind::Features,
        _ => Kind::Configs,
    }
}

/// Whether the scope holds state that is neither a config nor a flag.
fn is_internal(scope: &Scope) -> bool {
    matches!(
        scope,
        Scope::Acls
            | Scope::ClientQuotas
            | Scope::ScramCredentials
            | Scope::DelegationTokens
            | Scope::Undo
            | Scope::Controller(_)
            | Scope::Demotions
            | Scope::Cordons
            | Scope::Kafka
            | Scope::KafkaFeatures
            | Scope::MoveJobs
            | Scope::TopicPolicies
    )
}

/// Converts a row to its API representation, or returns `None` for internal rows.
pub(super) fn render(row: &LoggedRow) -> Option<ChangedRow> {
    match row {
        LoggedRow::OfTopic(name, change) => of_topic(name, change),
        LoggedRow::Other(change) => other(change),
        LoggedRow::Level(level) => Some(ChangedRow::FeatureLevel {
            feature_level: level.0,
        }),
    }
}

fn of_topic(name: &TopicName, change: &Change) -> Option<ChangedRow> {
    match change {
        Change::PutTopic(topic) if topic.is_deleted() => {
            of_topic(name, &Change::DeleteTopic(topic.id))
        }
        Change::PutTopic(topic) => Some(ChangedRow::Topic {
            topic_name: name.to_string(),
            topic_id: topic.id.0,
            num_partitions: topic.partition_count,
            configs: convert::configs(&topic.configs),
        }),
        Change::DeleteTopic(id) => Some(ChangedRow::TopicDeleted {
            topic_name: name.to_string(),
            topic_id: id.0,
        }),
        Change::PutPartition(partition) => Some(ChangedRow::Partition {
            topic_name: name.to_string(),
            topic_id: partition.topic_id.0,
            partition: convert::partition(partition),
        }),
        _ => None,
    }
}

/// Renders a row that does not belong to a topic. Internal properties are omitted.
fn other(change: &Change) -> Option<ChangedRow> {
    let flag = |name: &str, on| ChangedRow::Flag {
        name: name.to_owned(),
        on,
    };
    Some(match change {
        Change::PutBroker(broker) => ChangedRow::Broker {
            broker: convert::broker(broker),
        },
        Change::DeleteBroker(id) => ChangedRow::BrokerDeleted { broker_id: id.0 },
        Change::PutProperty(row) if is_internal(&row.scope) => return None,
        Change::DeleteProperty(key) if is_internal(&key.scope) => return None,
        Change::PutProperty(row) if row.scope == Scope::Flags => flag(&row.name, true),
        Change::DeleteProperty(key) if key.scope == Scope::Flags => flag(&key.name, false),
        Change::PutProperty(row) => ChangedRow::Config {
            resource: row.scope.to_string(),
            name: row.name.clone(),
            value: row.visible_value().map(str::to_owned),
        },
        Change::DeleteProperty(key) => ChangedRow::ConfigDeleted {
            resource: key.scope.to_string(),
            name: key.name.clone(),
        },
        Change::PutGroup(group) => ChangedRow::Group {
            group_id: group.id(),
            broker_id: group.leader.0,
        },
        Change::DeleteGroup(id) => ChangedRow::GroupDeleted {
            group_id: id.clone(),
        },
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use dmq_metadata::Property;

    use super::*;

    #[test]
    fn acls_quotas_and_credentials_are_not_streamed() {
        for (scope, is_streamed) in [
            (Scope::Acls, false),
            (Scope::ClientQuotas, false),
            (Scope::ScramCredentials, false),
            (Scope::DelegationTokens, false),
            (Scope::Demotions, false),
            (Scope::Cordons, false),
            (Scope::MoveJobs, false),
            (Scope::User(None), true),
        ] {
            let deletion = Change::DeleteProperty(scope.key("name"));
            let (name, value) = ("name".to_owned(), "value".to_owned());
            let put = Change::PutProperty(Property { scope, name, value }.into());
            assert_eq!(other(&put).is_some(), is_streamed, "{put:?}");
            assert_eq!(other(&deletion).is_some(), is_streamed, "{deletion:?}");
        }
    }
}
