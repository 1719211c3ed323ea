//! The part of the verdict that explains why replicas on running Kafka brokers are out of sync.

use std::collections::BTreeSet;

use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem, FindingKind};
use dmq_metadata::quarantine::MissedIsrs;
use dmq_metadata::throttle::{LISTS, Limits};
use dmq_metadata::{BrokerId, Image, PartitionKey};

use crate::wording::{Wording, named};

/// The most throttled topics that the verdict names.
const NAMED_MAX: usize = 10;

pub(crate) fn assess(health: &mut BrokerHealth, image: &Image) {
    if health.under_replicated_partitions == 0 || !image.serves_kafka() {
        return;
    }
    let throttles = Limits::all(image).filter_map(|it| throttled(image, &it));
    health.warnings.extend(throttles.take(NAMED_MAX));
    let mut lagging = BTreeSet::new();
    for row in image
        .live_partitions()
        .filter(|it| it.isr.len() < it.replicas.len())
    {
        lagging.extend(row.original().iter().filter(|id| !row.is_in_sync(**id)));
    }
    let lagging = lagging.into_iter().filter(|id| image.is_active(*id));
    health
        .warnings
        .extend(lagging.filter_map(|id| stragglers(image, id)));
}

fn throttled(image: &Image, limits: &Limits<'_>) -> Option<BrokerProblem> {
    let mut brokers = BTreeSet::new();
    let mut rates = BTreeSet::new();
    for row in image.partitions_of(limits.topic.id) {
        let followers = row.original().iter().copied();
        for id in followers.filter(|id| !row.is_in_sync(*id) && image.is_active(*id)) {
            if let Some(rate) = row.leader.and_then(|leader| limits.rate(row, leader, id)) {
                brokers.insert(id);
                rates.insert(rate);
            }
        }
    }
    let topic = &limits.topic.name;
    let summary = format!(
        "a replication throttle of {} bytes/s limits how fast {} can catch up on topic {topic}",
        rates.first()?,
        named(&brokers),
    );
    let lists = LISTS.join(" and ");
    let advice = format!("raise the rate, or delete the topic's {lists} if no move needs them");
    let finding = FindingKind::Moves.finding(summary, format!("configs get topics {topic}"));
    Some(finding.with_advice(&advice).about("topic", topic))
}

fn stragglers(image: &Image, id: BrokerId) -> Option<BrokerProblem> {
    let missed = MissedIsrs::of(image, id);
    if missed.partitions.is_empty() || !missed.has_only_stragglers() {
        return None;
    }
    let names = partition_names(image, missed.partitions.iter().map(|row| row.key()));
    let summary = format!("broker {id} is in sync except for {names}");
    let advice = "if that lasts, look in its log for errors about them, such as a corrupt batch";
    let command = format!("partitions list --under-replicated --broker {id}");
    let finding = FindingKind::Partitions.finding(summary, command);
    Some(finding.with_advice(advice).about("broker", id))
}

fn partition_names(image: &Image, keys: impl Iterator<Item = PartitionKey>) -> String {
    let name = |(topic, id): PartitionKey| Some(format!("{}-{id}", image.topic_by_id(topic)?.name));
    keys.filter_map(name).collect::<Vec<_>>().join(", ")
}
