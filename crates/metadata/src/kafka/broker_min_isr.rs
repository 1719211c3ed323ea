//! The Kafka brokers that use a lower `min.insync.replicas` than the cluster's default.
//!
//! A broker that rejects one dynamic config ignores the others too, and falls back to its file. It
//! then commits records with an ISR that the controller takes to be too small for that.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::changes::Change;
use crate::config::MIN_INSYNC_REPLICAS;
use crate::ids::{BrokerId, TopicId};
use crate::image::Image;
use crate::scope::Scope;

/// The property in [`Scope::Kafka`] of the form `BROKER:MINIMUM,...`, which exists only while it has
/// an entry. An entry outlasts a restart, because the broker would reject the same config again.
pub(crate) const BROKER_MIN_ISR: &str = "broker.min.isr";

/// What each broker has reported.
pub type BrokerMinimums = BTreeMap<BrokerId, u32>;

impl Image {
    /// Returns the `min.insync.replicas` of the topics that do not set their own.
    pub fn default_min_isr(&self) -> u32 {
        self.default_count(MIN_INSYNC_REPLICAS)
    }

    /// Returns the minimum that the broker has reported, if that was below the cluster's default.
    pub fn reported_min_isr(&self, broker: BrokerId) -> Option<u32> {
        self.kafka().broker_min_isr.get(&broker).copied()
    }

    /// Returns the `min.insync.replicas` that the broker applies as a leader of the topic.
    pub(crate) fn min_isr_on(&self, broker: BrokerId, topic: TopicId) -> u32 {
        let configured = self.min_insync_replicas(topic);
        // A broker applies a topic's own configs separately from its dynamic ones.
        let inherits = |_: &u32| {
            let topic = self.topic_by_id(topic);
            topic.is_some_and(|topic| topic.configs.own(MIN_INSYNC_REPLICAS).is_none())
        };
        let reported = self.reported_min_isr(broker).filter(inherits);
        reported.map_or(configured, |reported| reported.min(configured))
    }
}

/// Parses the value of [`BROKER_MIN_ISR`].
pub(super) fn parse(value: &str) -> Option<Arc<BrokerMinimums>> {
    let entry = |text: &str| {
        let (broker, minimum) = text.split_once(':')?;
        let minimum = minimum.parse().ok().filter(|minimum| *minimum > 0)?;
        Some((BrokerId(broker.parse().ok()?), minimum))
    };
    let entries: Option<BrokerMinimums> = value.split(',').map(entry).collect();
    entries.map(Arc::new)
}

/// Returns the change that stores or removes a broker's entry, unless it is up to date. It also
/// drops the entries of brokers that are no longer registered.
pub(crate) fn update(image: &Image, broker: BrokerId, minimum: Option<u32>) -> Option<Change> {
    if image.reported_min_isr(broker) == minimum {
        return None;
    }
    let mut entries = BrokerMinimums::clone(&image.kafka().broker_min_isr);
    entries.retain(|id, _| *id != broker && image.broker(*id).is_some());
    entries.extend(minimum.map(|minimum| (broker, minimum)));
    let entries = entries
        .iter()
        .map(|(id, minimum)| format!("{id}:{minimum}"));
    let value = entries.collect::<Vec<_>>().join(",");
    Some(if value.is_empty() {
        Change::DeleteProperty(Scope::Kafka.key(BROKER_MIN_ISR))
    } else {
        Change::put(Scope::Kafka, BROKER_MIN_ISR, value)
    })
}
