//! The partitions that a safe quarantine leaves to their sick leader, which may have acknowledged
//! `acks=1` records that no other replica has.
//!
//! The controller moves such a partition only on evidence. It first *pauses* the partition, so that
//! the leader's log cannot grow: the partition has no leader, but keeps its ISR. Any other change to
//! a paused partition ends the pause, and returns the partition to the broker if that can still lead.
//! See `docs/development/quarantine.md`.

use std::sync::Arc;

use super::directories::is_available;
use super::eligibility::{self, minimum_isr};
use super::quarantine::is_exempt;
use crate::image::Image;
use crate::rows::ids::BrokerId;
use crate::rows::partition::Partition;

/// Whether the broker is in a safe quarantine, or on probation after one.
pub fn keeps_leaders(image: &Image, broker: BrokerId) -> bool {
    let stored = image.quarantine(broker);
    stored.is_some_and(|stored| stored.keeps_leaders)
}

/// Whether the broker leads the partition or is its paused leader, and is replaced only on evidence.
pub fn is_kept(image: &Image, partition: &Partition, broker: BrokerId) -> bool {
    // Only Kafka's coordinators write to these topics, and they always wait for the whole ISR.
    let is_internal = || {
        let topic = image.topic_by_id(partition.topic_id);
        topic.is_some_and(|topic| topic.name.is_internal())
    };
    keeps_leaders(image, broker)
        && leader_of(image, partition) == Some(broker)
        && !image.allows_unclean(partition.topic_id)
        && !is_internal()
}

/// Returns the partition's leader, even while it is paused.
pub(crate) fn leader_of(image: &Image, partition: &Partition) -> Option<BrokerId> {
    partition.leader.or_else(|| paused_leader(image, partition))
}

/// Returns the broker that led the partition, if the partition is paused. A partition that tracks
/// eligible replicas has an empty ISR during any other outage.
pub fn paused_leader(image: &Image, partition: &Partition) -> Option<BrokerId> {
    if partition.leader.is_some() {
        return None;
    }
    let mut members = partition.isr.iter().copied();
    let leader = members.find(|id| keeps_leaders(image, *id) && image.is_running(*id))?;
    eligibility::applies(image, partition).then_some(leader)
}

/// Returns the broker's paused partitions.
pub fn paused(image: &Image, broker: BrokerId) -> Vec<&Arc<Partition>> {
    let mut partitions = image.offline_partitions_on_any(&[broker]);
    partitions.retain(|partition| paused_leader(image, partition) == Some(broker));
    partitions
}

/// Returns the replicas that could replace a quarantined broker as the leader of a partition that it
/// keeps, best first. There are none if the partition needs the broker for its minimum ISR.
pub fn successors(image: &Image, partition: &Partition, broker: BrokerId) -> Vec<BrokerId> {
    let can_move = image.is_quarantined(broker)
        && is_kept(image, partition, broker)
        && eligibility::applies(image, partition)
        && !is_exempt(image, partition)
        && partition.isr.len() != minimum_isr(image, partition);
    if !can_move {
        return Vec::new();
    }
    let mut replicas = match partition.isr.as_slice() {
        [_] => partition.eligible_replicas().to_vec(),
        members => members.to_vec(),
    };
    replicas.retain(|id| is_available(image, partition, *id) && !image.is_quarantined(*id));
    // One with a gap would yield at once, to a replica whose log was not checked.
    replicas.retain(|id| !image.has_gap(partition, *id));
    replicas.sort_by_key(|id| image.stage(*id));
    replicas
}
