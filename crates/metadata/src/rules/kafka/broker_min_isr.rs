//! The Kafka brokers that use a lower `min.insync.replicas` than the cluster's default.
//!
//! A broker that rejects one dynamic config ignores the others too, and falls back to its file. It
//! then commits records with an ISR that the controller takes to be too small for that.

use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::BrokerId;
use crate::rows::kafka::properties::{BROKER_MIN_ISR, BrokerMinimums};
use crate::rows::scope::Scope;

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
