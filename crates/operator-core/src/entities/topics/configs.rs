//! Compares the configs of a `DmqTopic` with those of its topic.

use std::collections::BTreeMap;

use dmq_api::rest::configs::{AlterConfigsRequest, topic_config_name};
use dmq_api::rest::topics::ConfigValue;
use dmq_crd::DmqTopic;
use serde::Deserialize as _;

use super::{Topic, Topics};
use crate::entities::{Verdict, reason};

pub(crate) const MIN_ISR: &str = "min.insync.replicas";
/// These belong to jobs and to Kafka's reassignment tool.
pub(crate) const THROTTLE_LISTS: [&str; 2] = [
    "follower.replication.throttled.replicas",
    "leader.replication.throttled.replicas",
];

pub(super) type Configs = BTreeMap<String, ConfigValue>;

pub(super) fn wanted(resource: &DmqTopic) -> Result<Configs, Verdict> {
    let parsed = resource.spec.config.iter().map(|(name, value)| {
        let rejected =
            |why: &str| Verdict::stalled(reason::NOT_ALLOWED, format!("spec.config.{name}: {why}"));
        // The controller would store Kafka's spelling, which the spec would then seem to lack.
        if let Some(proper) = topic_config_name(name).filter(|proper| proper != name) {
            return Err(rejected(&format!("write this name as {proper}")));
        }
        if THROTTLE_LISTS.contains(&name.as_str()) {
            return Err(rejected("jobs set this config while they move replicas"));
        }
        let value = ConfigValue::deserialize(value).map_err(|it| rejected(&it.to_string()))?;
        Ok((name.clone(), value))
    });
    parsed.collect()
}

/// Returns the minimum ISR of a topic that has this value of its own.
pub(super) fn min_isr(own: Option<&impl ToString>, all: &Topics) -> Option<u32> {
    own.map_or(all.default_min_isr, |it| it.to_string().trim().parse().ok())
}

/// Whether the topic has a value of its own that a spec could name.
pub(super) fn is_overridden(topic: &Topic, name: &str) -> bool {
    topic.configs.contains_key(name) && !THROTTLE_LISTS.contains(&name)
}

/// Returns the changes that are due, and a verdict if one has to wait. A value that is only written
/// differently counts as a change, because only the controller knows its canonical form.
pub(super) fn changes(
    mut set: Configs,
    topic: &Topic,
    all: &Topics,
    kept: &[String],
    is_moving: bool,
) -> (Option<AlterConfigsRequest>, Option<Verdict>) {
    let is_surplus = |name: &&String| {
        is_overridden(topic, name) && !set.contains_key(*name) && !kept.contains(name)
    };
    let mut delete: Vec<String> = topic.configs.keys().filter(is_surplus).cloned().collect();
    set.retain(|name, value| topic.configs.get(name) != Some(&value.to_string()));
    let is_changed = set.contains_key(MIN_ISR) || delete.iter().any(|it| it == MIN_ISR);
    let is_raised =
        is_changed && min_isr(set.get(MIN_ISR), all) > min_isr(topic.configs.get(MIN_ISR), all);
    // A job or a person may have lowered the minimum to keep the topic writable.
    let deferral = (is_raised && (is_moving || topic.is_under_replicated)).then(|| {
        set.remove(MIN_ISR);
        delete.retain(|it| it != MIN_ISR);
        let message =
            format!("{MIN_ISR} is raised once all replicas are in sync and none is moving");
        Verdict::reconciling(reason::WAITING_FOR_BROKERS, message)
    });
    let request = (!set.is_empty() || !delete.is_empty()).then(|| AlterConfigsRequest {
        set: Some(set),
        delete: Some(delete),
        ..AlterConfigsRequest::default()
    });
    (request, deferral)
}
