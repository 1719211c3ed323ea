//! Adds sizes to the plan of a file, and checks that its moves fit on the disks.

use std::collections::BTreeMap;

use dmq_api::rest::planning::Plan;
use dmq_api::rest::sizes::{BrokerSize, BrokerSizes, TopicSize, TopicSizes};
use dmq_api::rest::topics::TopicResponse;

use crate::moves::replicas::{added, copies, key, target, without};

const NO_LIMIT: u8 = 100;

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
    let (mut after, mut arriving) = (before.clone(), BTreeMap::<u32, u64>::new());
    for planned in &mut plan.moves {
        let step = &planned.step;
        let size = size_of(&step.topic_name, step.partition_id);
        for id in added(step) {
            after.entry(id).or_default().add(size);
            *arriving.entry(id).or_default() += size.unwrap_or(0);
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
        let [before, after] = [&before, &after].map(|it| it.get(&id).copied().unwrap_or_default());
        (broker.bytes_before, broker.bytes_after) = (before.known(), after.known());
        let disk = sizes.brokers.brokers.iter().find(|it| it.id == id);
        let percent = |bytes| percent_full(disk?, before.bytes, bytes);
        broker.disk_percent_after =
            percent(after.bytes).filter(|_| after.unknown <= before.unknown);
        // A replica is deleted only after its move, so all arrivals may come before any departure.
        let peak = arriving
            .get(&id)
            .and_then(|bytes| percent(before.bytes + bytes));
        if let Some(peak) = peak.filter(|it| max_percent < NO_LIMIT && *it > max_percent.into()) {
            plan.checks.push(format!(
                "the disks of broker {id} can get {peak}% full, which is above the limit of \
                 {max_percent}% (--max-disk-percent)"
            ));
        }
    }
}

/// Returns how full a broker's disks are once its replicas have gone from `before` to `after`
/// bytes.
fn percent_full(disk: &BrokerSize, before: u64, after: u64) -> Option<u64> {
    let capacity = disk.capacity_bytes.filter(|bytes| *bytes > 0)?;
    // The moves in progress have yet to copy this much.
    let expected = before.saturating_sub(disk.bytes?);
    let used = capacity.saturating_sub(disk.free_bytes?) + expected;
    let used = (used + after).saturating_sub(before);
    u64::try_from((u128::from(used) * 100).div_ceil(capacity.into())).ok()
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
        with_sizes(
            resolved(&[("t1", 0, &[2, 3])]).unwrap(),
            partition_bytes,
            max_percent,
        )
    }

    fn with_sizes(mut plan: Plan, partition_bytes: &Value, max_percent: u8) -> Plan {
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
        assert!(plan.checks[0].contains("broker 3 can get 90% full"));
        assert!(sized(&json!([500, 300]), 90).checks.is_empty());
    }

    #[test]
    fn sized_plan_does_not_count_on_departures_and_has_no_limit_at_100() {
        let swap = resolved(&[("t1", 0, &[2, 3]), ("t1", 1, &[1, 2])]).unwrap();
        let plan = with_sizes(swap.clone(), &json!([500, 300]), 99);
        assert_eq!(plan.brokers[0].disk_percent_after, Some(70));
        assert!(plan.checks[0].contains("broker 1 can get 120% full"));
        assert!(with_sizes(swap, &json!([500, 300]), 100).checks.is_empty());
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
