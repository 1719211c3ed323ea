//! Compares acknowledged writes with the final state to detect lost, duplicated and phantom writes.

use std::collections::{BTreeMap, BTreeSet};

/// An acknowledged write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write {
    /// Created a topic that no other write creates.
    Created {
        topic: String,
        /// The metadata index in the response.
        index: u64,
    },
    /// Updated a partition that no other client updates.
    Changed {
        topic: String,
        partition: u64,
        /// The partition epoch in the response.
        epoch: u64,
        /// The metadata index in the response.
        index: u64,
    },
}

impl Write {
    /// Returns the metadata index in the response.
    pub fn index(&self) -> u64 {
        match self {
            Self::Created { index, .. } | Self::Changed { index, .. } => *index,
        }
    }
}

/// All acknowledged writes of a run.
#[derive(Debug, Clone, Default)]
pub struct History {
    /// In no particular order.
    pub writes: Vec<Write>,
}

impl History {
    /// Returns the highest index of any acknowledged write.
    pub fn last_index(&self) -> u64 {
        self.writes.iter().map(Write::index).max().unwrap_or(0)
    }
}

/// The state that a node reports at the end of a run.
#[derive(Debug, Clone, Default)]
pub struct FinalState {
    /// The index at which each topic was created, by name.
    pub topics: BTreeMap<String, u64>,
    /// Partition epochs, by topic name and partition ID.
    pub epochs: BTreeMap<(String, u64), u64>,
    /// The epoch of every partition before its first update.
    pub first_epoch: u64,
}

/// Checks that each write took effect exactly once, and returns the violations. `expected` lists
/// the topics that may exist even though `history` did not create them.
pub fn exactly_once(
    history: &History,
    found: &FinalState,
    expected: &BTreeSet<String>,
) -> Vec<String> {
    let mut violations = repeated_indexes(history);
    violations.extend(lost_or_moved(history, found));
    violations.extend(unacknowledged(history, found, expected));
    violations.extend(miscounted(history, found));
    violations
}

/// Finds writes that were acknowledged with the same index.
fn repeated_indexes(history: &History) -> Vec<String> {
    let mut seen = BTreeMap::new();
    let mut violations = Vec::new();
    for write in &history.writes {
        if let Some(other) = seen.insert(write.index(), write) {
            violations.push(format!(
                "index {} was returned for both {other:?} and {write:?}",
                write.index()
            ));
        }
    }
    violations
}

fn lost_or_moved(history: &History, found: &FinalState) -> Vec<String> {
    let check = |write: &Write| {
        let Write::Created { topic, index } = write else {
            return None;
        };
        match found.topics.get(topic) {
            None => Some(format!("topic {topic}, acknowledged at {index}, is lost")),
            Some(at) if at != index => Some(format!(
                "topic {topic}, acknowledged at {index}, was created at {at}"
            )),
            Some(_) => None,
        }
    };
    history.writes.iter().filter_map(check).collect()
}

/// Finds topics that no acknowledged write created. Clients retry each write until it is
/// acknowledged, so there should be none.
fn unacknowledged(
    history: &History,
    found: &FinalState,
    expected: &BTreeSet<String>,
) -> Vec<String> {
    let made: BTreeSet<&String> = history
        .writes
        .iter()
        .filter_map(|write| match write {
            Write::Created { topic, .. } => Some(topic),
            Write::Changed { .. } => None,
        })
        .collect();
    let unknown = found
        .topics
        .keys()
        .filter(|name| !made.contains(name) && !expected.contains(*name));
    unknown
        .map(|name| format!("topic {name} exists but was never acknowledged"))
        .collect()
}

/// Finds partitions with an unexpected epoch. Each acknowledged update increments the epoch, so a
/// lost update leaves it too low and a duplicate too high.
fn miscounted(history: &History, found: &FinalState) -> Vec<String> {
    let mut changes: BTreeMap<(String, u64), u64> = BTreeMap::new();
    for write in &history.writes {
        if let Write::Changed {
            topic, partition, ..
        } = write
        {
            *changes.entry((topic.clone(), *partition)).or_default() += 1;
        }
    }
    let mut violations = Vec::new();
    for (partition, count) in changes {
        let expected = found.first_epoch + count;
        let epoch = found.epochs.get(&partition).copied();
        if epoch != Some(expected) {
            violations.push(format!(
                "{partition:?}: expected epoch {expected} after {count} changes, found {epoch:?}"
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    fn created(topic: &str, index: u64) -> Write {
        Write::Created {
            topic: topic.into(),
            index,
        }
    }

    fn changed(epoch: u64, index: u64) -> Write {
        Write::Changed {
            topic: "load".into(),
            partition: 0,
            epoch,
            index,
        }
    }

    fn history() -> History {
        History {
            writes: vec![
                created("a", 5),
                changed(1, 6),
                created("b", 7),
                changed(2, 8),
            ],
        }
    }

    fn good() -> FinalState {
        FinalState {
            topics: [("a".into(), 5), ("b".into(), 7), ("load".into(), 4)].into(),
            epochs: [(("load".into(), 0), 2)].into(),
            first_epoch: 0,
        }
    }

    fn violations(history: &History, found: &FinalState) -> String {
        exactly_once(history, found, &["load".to_owned()].into()).join("\n")
    }

    #[test]
    fn matching_state_passes() {
        assert_eq!(violations(&history(), &good()), "");
    }

    #[test]
    fn lost_topic_is_detected() {
        let mut found = good();
        found.topics.remove("a");
        assert!(violations(&history(), &found).contains("a, acknowledged at 5, is lost"));
    }

    #[test]
    fn topic_created_at_different_index_is_detected() {
        let mut found = good();
        found.topics.insert("a".into(), 9);
        assert!(violations(&history(), &found).contains("was created at 9"));
    }

    #[test]
    fn lost_or_duplicated_update_is_detected() {
        for epoch in [1, 3] {
            let mut found = good();
            found.epochs.insert(("load".into(), 0), epoch);
            assert!(
                violations(&history(), &found).contains("2 changes"),
                "epoch {epoch}"
            );
        }
    }

    #[test]
    fn unacknowledged_topic_is_detected() {
        let mut found = good();
        found.topics.insert("ghost".into(), 10);
        assert!(violations(&history(), &found).contains("ghost exists but was never acknowledged"));
    }

    #[test]
    fn writes_sharing_an_index_are_detected() {
        let mut history = history();
        history.writes.push(created("c", 8));
        assert!(violations(&history, &good()).contains("index 8 was returned for both"));
    }
}
