//! The place of an entry in the Kafka log, and which changes have a record there.

use std::ops::Range;

use super::voters::VOTERS;
use crate::rows::changes::Change;
use crate::rows::ids::WallTime;
use crate::rows::scope::Scope;

/// The maximum number of records in a batch. An entry with more is sent as a transaction.
pub const BATCH_RECORDS: usize = 1_000;

/// The place of an entry in the Kafka log. Together with the entry's rows, it determines the
/// records. If none of the rows has a record, the entry is a `NOOP`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// Never empty. Includes the markers of a transaction.
    pub offsets: Range<u64>,
    /// The entry's wall-clock time.
    pub timestamp: WallTime,
    /// One item for each [`Change::PutTopic`], in order.
    pub topics: Vec<TopicEdit>,
    /// Unchanged SCRAM credentials, whose records come before those of the entry's rows.
    pub repeated: Vec<Change>,
    /// Whether the entry's first record registers the placeholder broker, or its last one removes it.
    pub placeholder: Option<bool>,
}

/// The difference between a topic row and the one that it replaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicEdit {
    /// Whether the row creates the topic.
    pub is_new: bool,
    /// The configs that brokers see change, sorted by name. `None` removes a config.
    pub configs: Vec<(String, Option<String>)>,
}

/// Whether an entry's records are enclosed in the markers of a transaction.
pub fn is_transaction(records: usize, repeated: &[Change]) -> bool {
    records > BATCH_RECORDS || !repeated.is_empty()
}

/// Whether brokers are told about a change. If so, it has exactly one record, except that the
/// records of a [`Change::PutTopic`] are those of its [`TopicEdit`].
///
/// This decides both the offsets that `apply` assigns and the rows that the listener encodes.
pub fn has_records(change: &Change) -> bool {
    match change {
        Change::PutTopic(_)
        | Change::DeleteTopic(_)
        | Change::PutPartition(_)
        | Change::PutBroker(_)
        | Change::DeleteBroker(_) => true,
        Change::PutProperty(row) => is_published(&row.scope, &row.name),
        Change::DeleteProperty(key) => is_published(&key.scope, &key.name),
        Change::DeletePartitions(_)
        | Change::PutDedup(_)
        | Change::DeleteDedup(_)
        | Change::PutGroup(_)
        | Change::DeleteGroup(_)
        | Change::PutEvent(_)
        | Change::DeleteEvent(_) => false,
    }
}

fn is_published(scope: &Scope, name: &str) -> bool {
    match scope {
        Scope::Broker(_)
        | Scope::Group(_)
        | Scope::ClientMetrics(_)
        | Scope::Acls
        | Scope::ClientQuotas
        | Scope::ScramCredentials
        | Scope::DelegationTokens
        | Scope::KafkaFeatures => true,
        Scope::Kafka => name == VOTERS,
        Scope::User(_)
        | Scope::Controller(_)
        | Scope::Undo
        | Scope::Demotions
        | Scope::Cordons
        | Scope::MoveJobs
        | Scope::TopicPolicies
        | Scope::Flags => false,
    }
}
