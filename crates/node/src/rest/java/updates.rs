//! The bodies of pushes: what a Java broker must be told to get from one index to another.
//!
//! Only a full snapshot has a `version`. The broker takes any version over, and would not pull what it has missed.

use std::collections::BTreeSet;

use dmq_metadata::{Broker, Change, Image, LogIndex, Partition, PartitionKey};
use serde::Serialize;
use serde_json::{Value, json};

use crate::rest::routes::convert::{self, named_leader};
use crate::runtime::change_buffer::{ChangeLog, LoggedRow, Next};
use crate::runtime::status::PublishedStatus;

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
}

#[derive(Debug, Serialize)]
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
struct Touched {
    brokers: bool,
    created: BTreeSet<PartitionKey>,
    changed: BTreeSet<PartitionKey>,
}

/// The pushes for a broker that has everything up to `sent`; `None`: its state is unknown.
pub(super) fn since(sent: Option<LogIndex>, log: &ChangeLog, image: &Image) -> Vec<Update> {
    let Some(touched) = sent.and_then(|sent| touched(log, sent, image.index())) else {
        let partitions = image.partitions().map(AsRef::as_ref);
        let version = Some(image.index().0);
        return vec![Update {
            version,
            ..with_partitions("FULL_SNAPSHOT", image, partitions)
        }];
    };
    let update = |(kind, keys): (_, &BTreeSet<PartitionKey>)| {
        let rows = keys
            .iter()
            .filter_map(|(topic, number)| image.partition(*topic, *number));
        (!keys.is_empty()).then(|| with_partitions(kind, image, rows.map(AsRef::as_ref)))
    };
    let kinds = [
        ("TOPIC_CREATED", &touched.created),
        ("LEADER_UPDATE", &touched.changed),
    ];
    let mut updates: Vec<Update> = kinds.into_iter().filter_map(update).collect();
    if updates.is_empty() && touched.brokers {
        updates.push(of_brokers(image));
    }
    updates
}

/// A push with the brokers alone.
pub(super) fn of_brokers(image: &Image) -> Update {
    let shown = |broker: &Broker| json!({"id": broker.id.0, "host": broker.host.as_str(), "port": broker.port, "alive": !broker.fenced});
    Update {
        kind: "BROKER_UPDATE",
        version: None,
        timestamp: convert::now_ms(),
        brokers: image.brokers().map(|broker| shown(broker)).collect(),
        partitions: None,
    }
}

/// The push that names this node as the controller.
pub(super) fn controller_changed(status: &PublishedStatus) -> Value {
    json!({
        "updateType": "CONTROLLER_CHANGED", "version": null, "timestamp": convert::now_ms(),
        "controllerId": status.node().0, "controllerUrl": status.url, "controllerTerm": status.term.0,
    })
}

/// `None`: only a full snapshot helps. The broker's `TOPIC_DELETED` would also drop `a-b` with `a`.
fn touched(log: &ChangeLog, sent: LogIndex, until: LogIndex) -> Option<Touched> {
    let (mut touched, mut next) = (Touched::default(), sent.next());
    loop {
        let entry = match log.next(next) {
            Next::Compacted(_) => return None,
            Next::Entry(entry) if entry.index <= until => entry,
            Next::Entry(_) | Next::NothingUpTo(_) => return Some(touched),
        };
        for row in &entry.rows {
            match row {
                LoggedRow::OfTopic(_, Change::DeleteTopic(_)) => return None,
                LoggedRow::OfTopic(_, Change::PutPartition(row)) if row.partition_epoch.0 == 0 => {
                    touched.created.insert(row.key());
                }
                LoggedRow::OfTopic(_, Change::PutPartition(row)) => {
                    touched.changed.insert(row.key());
                }
                LoggedRow::Other(Change::PutBroker(_)) => touched.brokers = true,
                _ => {}
            }
        }
        next = entry.index.next();
    }
}

fn with_partitions<'a>(
    kind: &'static str,
    image: &Image,
    rows: impl Iterator<Item = &'a Partition>,
) -> Update {
    let shown = |row: &Partition| {
        let leader = named_leader(row)?;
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
    Update {
        kind,
        partitions: Some(rows.filter_map(shown).collect()),
        ..of_brokers(image)
    }
}
