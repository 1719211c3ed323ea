//! Adds sizes to the plan of a file, and checks that its moves fit on the disks.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::planning::{BrokerChange, Plan};
use dmq_api::rest::sizes::{BrokerSize, BrokerSizes, TopicSize, TopicSizes};
use dmq_api::rest::topics::TopicResponse;

use crate::moves::replicas::{added, copies, key, target, without};

/// What the brokers have reported.
pub(crate) struct Sizes {
    pub(crate) topics: TopicSizes,
    pub(crate) brokers: BrokerSizes,
}

/// The total size of the partitions on a broker, as far as their sizes are known.
#[derive(Clone, Copy, Default)]
struct Total {
    bytes: u64,
    unknown: u64,
}

pub(crate) fn add(plan: &mut Plan, topics: &[TopicResponse], sizes: &Sizes, max_percent: u8) {
    if let Some(reason) = &sizes.topics.unknown_reason {
        plan.unknown_reason = Some(reason.clone());
        return;
    }
    let by_name: BTreeMap<&str, &TopicSize> = (sizes.topics.topics.iter())
        .map(|topic| (topic.topic_name.as_str(), topic))
        .collect();
    let size_of =
        |topic: &str, number: u32| *by_name.get(topic)?.partition_bytes.get(number as usize)?;
    let mut before = BTreeMap::<u32, Total>::new();
    for topic in topics {
        for partition in &topic.partitions {
            let size = size_of(&topic.topic_name, partition.partition_id);
            for id in target(partition) {
                before.entry(id).or_default().add(size);
            }
        }
    }
    let (mut after, mut receivers) = (before.clone(), BTreeSet::new());
    for planned in &mut plan.moves {
        let step = &planned.step;
        let size = size_of(&step.topic_name, step.partition_id);
        for id in added(step) {
            after.entry(id).or_default().add(size);
            receivers.insert(id);
        }
        for id in without(&step.from, &step.to) {
            after.entry(id).or_default().remove(size);
        }
        let bytes = size.map(|size| size * added(step).count() as u64);
        planned.bytes = if copies(step) { bytes } else { Some(0) };
    }
    plan.bytes = plan.moves.iter().map(|it| it.bytes).sum();
    let unknown = plan.moves.iter().find(|it| it.bytes.is_none());
    plan.unknown_reason = unknown.map(|it| format!("no broker has reported {}", key(&it.step)));
    plan.sizes_age_ms = by_name.values().map(|topic| topic.age_ms).max();
    for broker in &mut plan.brokers {
        let id = broker.load.id;
        let totals = [&before, &after].map(|it| it.get(&id).copied().unwrap_or_default());
        let disk = sizes.brokers.brokers.iter().find(|it| it.id == id);
        let percent = fill(broker, totals, disk).filter(|_| receivers.contains(&id));
        if let Some(percent) = percent.filter(|it| *it > max_percent.into()) {
            plan.checks.push(format!(
                "the disks of broker {id} will be {percent}% full, which is above the limit of \
                 {max_percent}% (--max-disk-percent)"
            ));
        }
    }
}

/// Fills in a broker's sizes, and returns how full its disks will be at least, in percent.
fn fill(
    broker: &mut BrokerChange,
    [before, after]: [Total; 2],
    disk: Option<&BrokerSize>,
) -> Option<u64> {
    (broker.bytes_before, broker.bytes_after) = (before.known(), after.known());
    let disk = disk?;
    let capacity = disk.capacity_bytes.filter(|bytes| *bytes > 0)?;
    // The moves in progress have yet to copy this much.
    let expected = before.bytes.saturating_sub(disk.bytes?);
    let used = capacity.saturating_sub(disk.free_bytes?) + expected;
    let used = (used + after.bytes).saturating_sub(before.bytes);
    let percent = u64::try_from((u128::from(used) * 100).div_ceil(capacity.into())).ok();
    broker.disk_percent_after = percent.filter(|_| after.unknown <= before.unknown);
    percent
}

impl Total {
    fn add(&mut self, size: Option<u64>) {
        match size {
            Some(bytes) => self.bytes += bytes,
            None => self.unknown += 1,
        }
    }

    fn remove(&mut self, size: Option<u64>) {
        match size {
            Some(bytes) => self.bytes -= bytes,
            None => self.unknown -= 1,
        }
    }

    fn known(self) -> Option<u64> {
        (self.unknown == 0).then_some(self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::moves::resolve::tests::{cluster, resolved};

    /// Moves partition 0 from broker 1 to broker 3, which is still receiving partition 1. Each disk
    /// holds 1000 bytes, of which other files take 100.
    fn sized(partition_bytes: &Value, max_percent: u8) -> Plan {
        let disk = |id: u32, bytes: u64| json!({"id": id, "bytes": bytes, "capacityBytes": 1000, "freeBytes": 900 - bytes});
        let topic = json!({
            "topicName": "t1", "bytes": 0, "replicaBytes": 0, "ageMs": 7,
            "partitionBytes": partition_bytes,
        });
        let brokers = json!({"brokers": [disk(1, 800), disk(2, 800), disk(3, 50)]});
        let sizes = Sizes {
            topics: serde_json::from_value(json!({"topics": [topic]})).unwrap(),
            brokers: serde_json::from_value(brokers).unwrap(),
        };
        let mut plan = resolved(&[("t1", 0, &[2, 3])]).unwrap();
        add(&mut plan, &cluster().topics, &sizes, max_percent);
        plan
    }

    #[test]
    fn sized_plan_checks_only_the_disks_that_it_fills() {
        let plan = sized(&json!([500, 300]), 85);
        assert_eq!((plan.bytes, plan.sizes_age_ms), (Some(500), Some(7)));
        let brokers = plan.brokers.iter();
        let brokers = brokers.map(|it| [it.bytes_before, it.bytes_after, it.disk_percent_after]);
        let expected = [[500, 0, 40], [800, 800, 90], [300, 800, 90]].map(|it| it.map(Some));
        assert_eq!(brokers.collect::<Vec<_>>(), expected);
        assert_eq!(plan.checks.len(), 1);
        assert!(plan.checks[0].contains("broker 3 will be 90% full"));
        assert!(sized(&json!([500, 300]), 90).checks.is_empty());
    }

    #[test]
    fn sized_plan_claims_nothing_about_an_unreported_partition() {
        let plan = sized(&json!([null, 300]), 85);
        assert_eq!((plan.bytes, plan.moves[0].bytes), (None, None));
        assert!(plan.unknown_reason.unwrap().contains("t1:0"));
        let receiver = &plan.brokers[2];
        assert_eq!(
            (receiver.bytes_after, receiver.disk_percent_after),
            (None, None)
        );
    }
}
