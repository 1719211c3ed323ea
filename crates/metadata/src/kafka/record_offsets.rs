//! Counts the Kafka records of an entry, and assigns their offsets.

use std::ops::Range;
use std::sync::Arc;

use imbl::OrdMap;

use super::configs::sent_configs;
use super::voters::VOTERS;
use crate::changes::Change;
use crate::ids::{TopicId, WallTime};
use crate::scope::Scope;
use crate::topic::Topic;

/// The maximum number of records in a batch. An entry with more is sent as a transaction.
pub const BATCH_RECORDS: usize = 1_000;

/// The records that begin and end a transaction.
const TRANSACTION_MARKERS: usize = 2;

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
}

/// The difference between a topic row and the one that it replaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicEdit {
    /// Whether the row creates the topic.
    pub is_new: bool,
    /// The configs that brokers see change, sorted by name. `None` removes a config.
    pub configs: Vec<(String, Option<String>)>,
}

impl Span {
    /// Returns the span of an entry whose first record is at `start`, or `None` if it has no
    /// records. `topics` holds the topics from before the entry, and `tiered` whether the cluster
    /// has tiered storage before and after it.
    pub(crate) fn of(
        start: u64,
        timestamp: WallTime,
        mut topics: OrdMap<TopicId, Arc<Topic>>,
        tiered: (bool, bool),
        rows: &[Change],
        repeated: Vec<Change>,
        is_noop: bool,
    ) -> Option<Self> {
        let (mut records, mut edits) = (usize::from(is_noop) + repeated.len(), Vec::new());
        for row in rows {
            records += match row {
                Change::PutTopic(new) => {
                    let old = topics.insert(new.id, Arc::clone(new));
                    let edit = TopicEdit::between(old.as_deref(), new, tiered);
                    let count = usize::from(edit.is_new) + edit.configs.len();
                    edits.push(edit);
                    count
                }
                Change::DeleteTopic(id) => {
                    topics.remove(id);
                    1
                }
                other => usize::from(has_records(other)),
            };
        }
        if is_transaction(records, &repeated) {
            records += TRANSACTION_MARKERS;
        }
        (records > 0).then_some(Self {
            offsets: start..start.saturating_add(records as u64),
            timestamp,
            topics: edits,
            repeated,
        })
    }
}

impl TopicEdit {
    fn between(old: Option<&Topic>, new: &Topic, tiered: (bool, bool)) -> Self {
        let before = old.map(|old| sent_configs(old, tiered.0));
        let (before, after) = (before.unwrap_or_default(), sent_configs(new, tiered.1));
        let removed = before
            .iter()
            .filter(|(name, _)| after.iter().all(|(kept, _)| kept != name))
            .map(|(name, _)| ((*name).to_owned(), None));
        let set = after
            .iter()
            .filter(|config| !before.contains(config))
            .map(|(name, value)| ((*name).to_owned(), Some(value.clone())));
        let mut configs: Vec<_> = removed.chain(set).collect();
        configs.sort();
        Self {
            is_new: old.is_none(),
            configs,
        }
    }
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
        | Scope::Flags => false,
    }
}
