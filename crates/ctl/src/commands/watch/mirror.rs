//! The state that `watch` keeps, and the events that follow from changes to it. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::changes::ChangedRow;

/// One line of output.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Change {
    /// A name such as `topic/orders`.
    pub(super) object: String,
    pub(super) kind: &'static str,
    /// A description of the new state. Empty for a deletion.
    pub(super) state: String,
}

/// The topics and brokers. Healthy partitions take no memory.
#[derive(Default)]
pub(super) struct Mirror {
    /// Keyed by topic ID, so that a recreated topic is a different one.
    topics: BTreeMap<u128, Topic>,
    /// The description of each broker.
    brokers: BTreeMap<u32, String>,
}

#[derive(Default)]
struct Topic {
    name: String,
    partitions: u32,
    offline: BTreeSet<u32>,
    under_replicated: BTreeSet<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Broker(u32),
    Topic(u128),
}

/// An object's name and the description of its state, or `None` if it does not exist.
type Description = Option<(String, String)>;

impl Change {
    pub(super) fn new(object: &str, kind: &'static str, state: &str) -> Self {
        Self {
            object: object.to_owned(),
            kind,
            state: state.to_owned(),
        }
    }

    fn between(before: Description, after: Description) -> Option<Self> {
        let (object, kind, state) = match (before, after) {
            (None, Some((object, state))) => (object, "added", state),
            (Some((_, old)), Some((object, state))) if old != state => (object, "changed", state),
            (Some((object, _)), None) => (object, "deleted", String::new()),
            _ => return None,
        };
        Some(Self {
            object,
            kind,
            state,
        })
    }
}

impl Mirror {
    /// Applies a row without reporting it.
    pub(super) fn load(&mut self, row: ChangedRow) {
        match row {
            ChangedRow::Topic {
                topic_name,
                topic_id,
                num_partitions,
                ..
            } => {
                let topic = self.topics.entry(topic_id.as_u128()).or_default();
                (topic.name, topic.partitions) = (topic_name, num_partitions);
            }
            ChangedRow::Partition {
                topic_id,
                partition,
                ..
            } => {
                let topic = self.topics.entry(topic_id.as_u128()).or_default();
                for (set, is_member) in [
                    (&mut topic.offline, partition.is_offline()),
                    (&mut topic.under_replicated, partition.is_under_replicated()),
                ] {
                    if is_member {
                        set.insert(partition.partition_id);
                    } else {
                        set.remove(&partition.partition_id);
                    }
                }
            }
            ChangedRow::TopicDeleted { topic_id, .. } => {
                self.topics.remove(&topic_id.as_u128());
            }
            ChangedRow::Broker { broker } => {
                let state = if broker.fenced { "fenced" } else { "online" };
                let (address, epoch) = (broker.address, broker.broker_epoch);
                let state = format!("{state} at {address}, epoch {epoch}");
                self.brokers.insert(broker.id, state);
            }
            ChangedRow::BrokerDeleted { broker_id } => {
                self.brokers.remove(&broker_id);
            }
            _ => {}
        }
    }

    /// Applies the rows of one log entry. Each object is reported once, except that one which the
    /// entry also deletes is reported before its deletion.
    pub(super) fn apply(&mut self, rows: Vec<ChangedRow>) -> Vec<Change> {
        let (mut changes, mut touched) = (Vec::new(), BTreeMap::new());
        for row in rows {
            let Some((key, is_deletion)) = key_of(&row) else {
                continue;
            };
            if is_deletion {
                if let Some(before) = touched.remove(&key) {
                    changes.extend(Change::between(before, self.describe(key)));
                }
                changes.extend(Change::between(self.describe(key), None));
            } else {
                touched.entry(key).or_insert_with(|| self.describe(key));
            }
            self.load(row);
        }
        let updates = touched.into_iter();
        let updates = updates.filter_map(|(key, old)| Change::between(old, self.describe(key)));
        changes.extend(sorted(updates));
        changes
    }

    /// Returns the changes that turn `before` into this state.
    pub(super) fn changes_since(&self, before: &Self) -> Vec<Change> {
        let keys: BTreeSet<Key> = self.keys().chain(before.keys()).collect();
        let change = |key| Change::between(before.describe(key), self.describe(key));
        sorted(keys.into_iter().filter_map(change))
    }

    fn keys(&self) -> impl Iterator<Item = Key> {
        let brokers = self.brokers.keys().copied().map(Key::Broker);
        brokers.chain(self.topics.keys().copied().map(Key::Topic))
    }

    fn describe(&self, key: Key) -> Description {
        match key {
            Key::Broker(id) => Some((format!("broker/{id}"), self.brokers.get(&id)?.clone())),
            Key::Topic(id) => self.topics.get(&id).map(|topic| {
                let state = format!(
                    "partitions {}, offline {}, under-replicated {}",
                    topic.partitions,
                    topic.offline.len(),
                    topic.under_replicated.len()
                );
                (format!("topic/{}", topic.name), state)
            }),
        }
    }
}

/// Returns the object that a row belongs to, and whether the row deletes it.
fn key_of(row: &ChangedRow) -> Option<(Key, bool)> {
    Some(match row {
        ChangedRow::Topic { topic_id, .. } | ChangedRow::Partition { topic_id, .. } => {
            (Key::Topic(topic_id.as_u128()), false)
        }
        ChangedRow::TopicDeleted { topic_id, .. } => (Key::Topic(topic_id.as_u128()), true),
        ChangedRow::Broker { broker } => (Key::Broker(broker.id), false),
        ChangedRow::BrokerDeleted { broker_id } => (Key::Broker(*broker_id), true),
        _ => return None,
    })
}

/// Sorts by name, with the deletion of a recreated topic before its creation.
fn sorted(changes: impl Iterator<Item = Change>) -> Vec<Change> {
    let mut changes: Vec<Change> = changes.collect();
    changes.sort_by_cached_key(|change| (change.object.clone(), change.kind != "deleted"));
    changes
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Builds a row of the topic `a` with the given ID.
    fn row(kind: &str, id: u128, mut fields: Value) -> ChangedRow {
        fields["kind"] = kind.into();
        fields["topicName"] = "a".into();
        fields["topicId"] = format!("{id:032x}").into();
        serde_json::from_value(fields).unwrap()
    }

    fn topic(id: u128) -> ChangedRow {
        row("topic", id, json!({"numPartitions": 2, "configs": {}}))
    }

    fn partition(number: u32, isr: &[u32], adding: &[u32]) -> ChangedRow {
        let partition = json!({
            "partitionId": number, "leaderId": isr.first(), "leaderEpoch": 0, "partitionEpoch": 0,
            "replicas": [1, 2], "isr": isr, "addingReplicas": adding,
            "leaderRecoveryState": "RECOVERED",
        });
        row("partition", 1, json!({"partition": partition}))
    }

    fn counts(kind: &'static str, offline: u32, under_replicated: u32) -> Change {
        let state = format!("partitions 2, offline {offline}, under-replicated {under_replicated}");
        Change::new("topic/a", kind, &state)
    }

    fn deleted() -> Change {
        Change::new("topic/a", "deleted", "")
    }

    #[test]
    fn topic_is_reported_once_per_entry_and_only_if_its_counts_change() {
        let mut mirror = Mirror::default();
        let healthy = |number| partition(number, &[1, 2], &[]);
        let created = mirror.apply(vec![topic(1), healthy(0), healthy(1)]);
        assert_eq!(created, [counts("added", 0, 0)]);
        assert!(mirror.apply(vec![partition(0, &[2, 1], &[])]).is_empty());
        let failed = mirror.apply(vec![partition(0, &[], &[]), partition(1, &[1], &[])]);
        assert_eq!(failed, [counts("changed", 1, 2)]);
        let recovered = mirror.apply(vec![healthy(0), healthy(1)]);
        assert_eq!(recovered, [counts("changed", 0, 0)]);
        let kept = &mirror.topics[&1];
        assert!(kept.offline.is_empty() && kept.under_replicated.is_empty());
    }

    #[test]
    fn replica_that_is_being_added_is_not_counted_as_under_replicated() {
        let created = Mirror::default().apply(vec![topic(1), partition(0, &[1], &[2])]);
        assert_eq!(created, [counts("added", 0, 0)]);
    }

    #[test]
    fn topic_created_and_deleted_in_one_entry_gives_both_events() {
        let rows = vec![topic(2), row("topicDeleted", 2, json!({})), topic(1)];
        assert_eq!(
            Mirror::default().apply(rows),
            [counts("added", 0, 0), deleted(), counts("added", 0, 0)]
        );
    }

    #[test]
    fn resynchronising_reports_a_recreated_topic_as_deleted_and_added() {
        let (mut before, mut after) = (Mirror::default(), Mirror::default());
        before.load(topic(2));
        after.load(topic(1));
        assert!(after.changes_since(&after).is_empty());
        assert_eq!(
            after.changes_since(&before),
            [deleted(), counts("added", 0, 0)]
        );
    }
}
