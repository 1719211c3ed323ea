//! Builds the pushes that bring a Java broker's metadata from one index to another.
//!
//! A broker clears its partition table before it loads a full snapshot, and drops replicated
//! messages until it is done. `LEADER_UPDATE` upserts partitions without that gap, so it is
//! preferred.

use std::collections::BTreeSet;

use dmq_metadata::{Broker, BrokerId, Change, Image, LogIndex, Partition, PartitionKey, TopicName};
use dmq_runtime::change_buffer::{ChangeLog, LoggedRow, Next};
use dmq_runtime::status::PublishedStatus;
use serde::Serialize;
use serde_json::{Value, json};

use crate::routes::convert;

/// Sentinel for "no leader", because the brokers fail on null.
const NO_LEADER: BrokerId = BrokerId(2_147_483_647);
/// When a broker's state is unknown, topic deletions from this many recent entries are resent.
const RECENT_ENTRIES: u64 = 1000;

/// The body of a push.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Update {
    #[serde(rename = "updateType")]
    kind: &'static str,
    version: Option<u64>,
    timestamp: i64,
    brokers: Vec<Value>,
    partitions: Option<Vec<PartitionUpdate>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    deleted_topics: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
struct PartitionUpdate {
    topic: String,
    partition: u32,
    leader_id: u32,
    follower_ids: Vec<u32>,
    isr_ids: Vec<u32>,
    leader_epoch: u32,
}

/// The rows that changed between two indexes.
#[derive(Default)]
struct ChangedRows {
    brokers: bool,
    deleted: BTreeSet<TopicName>,
    changed: BTreeSet<PartitionKey>,
}

/// Returns the pushes that bring `broker` from the `acknowledged` version to `image`. If nothing
/// changed and `must_probe` is set, returns one push that contains only the brokers.
///
/// Only the last push carries a version. The broker adopts any version that it receives, so it
/// would not fetch what it missed if a later push failed.
pub(super) fn since(
    acknowledged: Option<LogIndex>,
    log: &ChangeLog,
    image: &Image,
    broker: BrokerId,
    must_probe: bool,
) -> Vec<Update> {
    let mut updates = match acknowledged.and_then(|index| touched(log, index, image.index())) {
        Some(touched) => incremental(image, &touched),
        None => resynchronise(log, image, broker),
    };
    if updates.is_empty() && must_probe {
        updates.push(of_brokers(image));
    }
    if let Some(last) = updates.last_mut() {
        last.version = Some(image.index().0);
    }
    updates
}

/// Builds a push that contains only the broker list.
pub(super) fn of_brokers(image: &Image) -> Update {
    let shown = |broker: &Broker| json!({"id": broker.id.0, "host": broker.host.as_str(), "port": broker.port, "alive": !broker.appears_fenced()});
    Update {
        kind: "BROKER_UPDATE",
        version: None,
        timestamp: convert::now_ms(),
        brokers: image.brokers().map(|broker| shown(broker)).collect(),
        partitions: None,
        deleted_topics: Vec::new(),
    }
}

/// Builds the push that announces this node as the controller.
pub(super) fn controller_changed(status: &PublishedStatus) -> Value {
    json!({
        "updateType": "CONTROLLER_CHANGED", "version": null, "timestamp": convert::now_ms(),
        "controllerId": status.node().0, "controllerUrl": status.url, "controllerTerm": status.term.0,
    })
}

/// Returns the leader to report to brokers. A broker that is named as leader accepts writes even
/// while it is fenced. An offline partition with several ISR members therefore reports no leader,
/// because the other members would miss those writes.
pub(super) fn leader(partition: &Partition) -> Option<BrokerId> {
    if partition.leader.is_none() && partition.isr.len() > 1 {
        return Some(NO_LEADER);
    }
    convert::named_leader(partition)
}

fn incremental(image: &Image, touched: &ChangedRows) -> Vec<Update> {
    if touched.deleted.iter().any(|name| is_prefix(image, name)) {
        return vec![full_snapshot(image)];
    }
    let rows = (touched.changed.iter())
        .filter_map(|(topic, number)| image.partition(*topic, *number))
        .map(AsRef::as_ref);
    let mut updates = delete_and_upsert(image, &touched.deleted, rows);
    if updates.is_empty() && touched.brokers {
        updates.push(of_brokers(image));
    }
    updates
}

/// Resends all partitions. A broker that is in an ISR gets upserts instead of a full snapshot, so
/// that it keeps serving.
fn resynchronise(log: &ChangeLog, image: &Image, broker: BrokerId) -> Vec<Update> {
    let replicas = image.partitions_on_any(&[broker]);
    if !replicas.iter().any(|row| row.is_in_sync(broker)) {
        return vec![full_snapshot(image)];
    }
    let mut start = LogIndex(image.index().0.saturating_sub(RECENT_ENTRIES));
    if let Next::Compacted(kept_after) = log.next(start.next()) {
        start = kept_after;
    }
    let recent = touched(log, start, image.index()).unwrap_or_default();
    let mut deleted = recent.deleted;
    deleted.retain(|name| image.topic_by_name(name).is_none() && !is_prefix(image, name));
    delete_and_upsert(image, &deleted, image.partitions().map(AsRef::as_ref))
}

/// Whether `TOPIC_DELETED` would drop another topic too: the broker deletes `a-b` along with `a`.
fn is_prefix(image: &Image, name: &TopicName) -> bool {
    let prefix = format!("{name}-");
    let mut others = image.named_topics(&prefix, None);
    others.next().is_some()
}

/// Collects the rows that changed after `start`, or returns `None` if some of those changes have
/// been compacted.
fn touched(log: &ChangeLog, start: LogIndex, until: LogIndex) -> Option<ChangedRows> {
    let (mut touched, mut next) = (ChangedRows::default(), start.next());
    loop {
        let entry = match log.next(next) {
            Next::Compacted(_) => return None,
            Next::Entry(entry) if entry.index <= until => entry,
            Next::Entry(_) | Next::NothingUpTo(_) => return Some(touched),
        };
        for row in &entry.rows {
            match row {
                LoggedRow::OfTopic(name, Change::DeleteTopic(_)) => {
                    touched.deleted.insert(name.clone());
                }
                LoggedRow::OfTopic(_, Change::PutPartition(row))
                | LoggedRow::Other(Change::PutPartition(row)) => {
                    touched.changed.insert(row.key());
                }
                LoggedRow::Other(Change::PutBroker(_)) => touched.brokers = true,
                _ => {}
            }
        }
        next = entry.index.next();
    }
}

fn full_snapshot(image: &Image) -> Update {
    Update {
        kind: "FULL_SNAPSHOT",
        partitions: Some(shown(image, image.partitions().map(AsRef::as_ref))),
        ..of_brokers(image)
    }
}

/// Builds deletions followed by upserts, in that order because a topic may have been recreated. New
/// partitions do not use `TOPIC_CREATED`, which would keep the rows of a topic whose deletion the
/// broker missed.
fn delete_and_upsert<'a>(
    image: &Image,
    deleted: &BTreeSet<TopicName>,
    rows: impl Iterator<Item = &'a Partition>,
) -> Vec<Update> {
    let (mut updates, partitions) = (Vec::new(), shown(image, rows));
    if !deleted.is_empty() {
        updates.push(Update {
            kind: "TOPIC_DELETED",
            deleted_topics: deleted.iter().map(ToString::to_string).collect(),
            ..of_brokers(image)
        });
    }
    if !partitions.is_empty() {
        updates.push(Update {
            kind: "LEADER_UPDATE",
            partitions: Some(partitions),
            ..of_brokers(image)
        });
    }
    updates
}

fn shown<'a>(image: &Image, rows: impl Iterator<Item = &'a Partition>) -> Vec<PartitionUpdate> {
    let shown = |row: &Partition| {
        let leader = leader(row)?;
        let followers = row.replicas.iter().filter(|broker| **broker != leader);
        Some(PartitionUpdate {
            topic: image.topic_by_id(row.topic_id)?.name.to_string(),
            partition: row.partition_id.0,
            leader_id: leader.0,
            follower_ids: followers.map(|broker| broker.0).collect(),
            isr_ids: convert::ids(&row.isr),
            leader_epoch: row.leader_epoch.0,
        })
    };
    rows.filter_map(shown).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::test_runner::TestRunner;

    use super::super::fixtures::Cluster;
    use super::*;

    /// A broker's partition table, keyed by `<topic>-<partition>`.
    type Table = BTreeMap<String, PartitionUpdate>;

    fn load(table: &mut Table, update: &Update) {
        if update.kind == "FULL_SNAPSHOT" {
            table.clear();
        }
        for topic in &update.deleted_topics {
            table.retain(|key, _| !key.starts_with(&format!("{topic}-")));
        }
        for row in update.partitions.iter().flatten() {
            table.insert(format!("{}-{}", row.topic, row.partition), row.clone());
        }
    }

    fn pushes(cluster: &Cluster, acknowledged: Option<LogIndex>, broker: u32) -> Vec<Update> {
        let Cluster { image, log } = cluster;
        since(acknowledged, log, image, BrokerId(broker), true)
    }

    fn kinds(updates: &[Update]) -> Vec<&'static str> {
        updates.iter().map(|update| update.kind).collect()
    }

    #[test]
    fn pushes_rebuild_the_metadata_and_only_the_last_push_has_a_version() {
        let steps = vec((0..5_u8, 0..3_usize), 1..40);
        let result = TestRunner::deterministic().run(&steps, |steps| {
            let (mut cluster, mut table) = (Cluster::new(1000), Table::new());
            let mut acknowledged = None;
            for (action, choice) in steps {
                let (name, broker) = [("a", 1), ("a-b", 2), ("c", 3)][choice];
                let exists = (cluster.image.topics()).any(|topic| topic.name.as_str() == name);
                match action {
                    0 if exists => cluster.delete(name),
                    0 => cluster.create(name, &[&[1, 2], &[3, 1]]),
                    1 if broker != 1 => cluster.fence(&[broker]),
                    2 => cluster.unfence(broker),
                    // The broker applies the first push, but its response is lost.
                    3 => load(&mut table, &pushes(&cluster, acknowledged, 1)[0]),
                    _ => {
                        let updates = pushes(&cluster, acknowledged, 1);
                        for update in &updates {
                            load(&mut table, update);
                        }
                        let (last, earlier) = updates.split_last().unwrap();
                        assert_eq!(last.version, Some(cluster.image.index().0));
                        assert!(earlier.iter().all(|update| update.version.is_none()));
                        let mut expected = Table::new();
                        load(&mut expected, &full_snapshot(&cluster.image));
                        let is_exact = expected == table;
                        // Only a resynchronisation may leave rows of a deleted topic behind.
                        table.retain(|key, _| expected.contains_key(key));
                        assert!(is_exact || acknowledged.is_none());
                        assert_eq!(table, expected);
                        acknowledged = Some(cluster.image.index());
                    }
                }
            }
            Ok(())
        });
        result.unwrap();
    }

    #[test]
    fn deleting_a_topic_sends_a_snapshot_only_if_its_name_prefixes_another() {
        let mut cluster = Cluster::new(1000);
        for name in ["a", "a-b", "ab"] {
            cluster.create(name, &[&[1, 2]]);
        }
        for (name, kind) in [("ab", "TOPIC_DELETED"), ("a", "FULL_SNAPSHOT")] {
            let before = Some(cluster.image.index());
            cluster.delete(name);
            assert_eq!(kinds(&pushes(&cluster, before, 1)), [kind]);
        }
    }

    #[test]
    fn resync_sends_a_full_snapshot_only_to_brokers_that_are_in_no_isr() {
        let mut cluster = Cluster::new(10);
        for name in ["a", "b", "c", "d", "e"] {
            cluster.create(name, &[&[1, 2]]);
        }
        cluster.delete("a");
        // The change log no longer reaches back to index 1.
        for acknowledged in [None, Some(LogIndex(1))] {
            let in_sync = pushes(&cluster, acknowledged, 2);
            assert_eq!(kinds(&in_sync), ["TOPIC_DELETED", "LEADER_UPDATE"]);
            assert_eq!(in_sync[1].partitions.as_ref().unwrap().len(), 4);
            assert_eq!(kinds(&pushes(&cluster, acknowledged, 3)), ["FULL_SNAPSHOT"]);
        }
    }

    #[test]
    fn offline_partition_reports_a_leader_only_if_its_isr_has_one_member() {
        let mut cluster = Cluster::new(1000);
        cluster.create("a", &[&[1, 2], &[2, 3]]);
        cluster.fence(&[3]);
        cluster.fence(&[1, 2]);
        let rows = full_snapshot(&cluster.image).partitions.unwrap();
        assert_eq!([rows[0].leader_id, rows[1].leader_id], [NO_LEADER.0, 2]);
        assert_eq!(rows[0].follower_ids, [1, 2]);
    }
}
