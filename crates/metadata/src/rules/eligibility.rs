//! Eligible leader replicas (KIP-966).
//!
//! A leader does not advance the high watermark while its ISR is below the minimum size. A replica
//! that leaves the ISR during that time therefore still has every committed record and can safely
//! be elected. As a result, the last ISR member is not the only candidate, and losing its disk does
//! not force the other replicas to truncate their logs.

use crate::image::Image;
use crate::rows::ids::{BrokerId, FeatureLevel};
use crate::rows::partition::{Eligible, Partition};

/// Whether the partition tracks eligible replicas rather than retaining its last ISR member.
pub(crate) fn applies(image: &Image, partition: &Partition) -> bool {
    image.feature_level() >= FeatureLevel::DATA_PROTECTION
        && (partition.eligible.is_some() || has_capable_brokers(image, partition))
}

/// Whether all registered replicas have an incarnation ID. A broker without one can restart
/// unnoticed, so it could remain eligible after losing data. The Java brokers do not send one, and
/// they also ignore the minimum ISR.
fn has_capable_brokers(image: &Image, partition: &Partition) -> bool {
    let mut brokers = partition.replicas.iter().filter_map(|id| image.broker(*id));
    brokers.all(|broker| broker.incarnation.is_some())
}

/// Returns the replicas that could become eligible when the partition's ISR or leader changes.
/// [`narrow`] then filters them.
pub(crate) fn candidates(partition: &Partition) -> Option<Box<Eligible>> {
    let replicas = [&partition.isr, partition.eligible_replicas()].concat();
    // A partition that went offline before level 6 has no recorded leader.
    let last_leader = (partition.leader)
        .or(partition.last_known_leader())
        .or(partition.isr.first().copied());
    Eligible::new(replicas, last_leader)
}

/// Filters `row.eligible` down to what is valid for the row's replicas, ISR and leader.
pub(crate) fn narrow(image: &Image, row: &Partition) -> Option<Box<Eligible>> {
    let candidates = row.eligible.as_ref()?;
    if row.isr.len() >= leaders_minimum_isr(image, row)
        || (row.leader.is_some() && !has_capable_brokers(image, row))
    {
        return None;
    }
    let is_eligible = |id: &BrokerId| candidates.replicas.contains(id) && !row.is_in_sync(*id);
    Eligible::new(
        row.replicas.iter().copied().filter(is_eligible).collect(),
        candidates.last_leader.filter(|_| row.leader.is_none()),
    )
}

/// Returns the smallest ISR size at which a leader should advance the high watermark.
pub fn minimum_isr(image: &Image, partition: &Partition) -> usize {
    let configured = image.min_insync_replicas(partition.topic_id) as usize;
    configured.min(partition.replicas.len())
}

/// Like [`minimum_isr`], but lower if the leader, or else the last one, is known to use a lower value.
/// Any conclusion about which replicas have the committed records must use this.
pub fn leaders_minimum_isr(image: &Image, partition: &Partition) -> usize {
    let Some(leader) = partition.leader.or(partition.last_known_leader()) else {
        return minimum_isr(image, partition);
    };
    let used = image.min_isr_on(leader, partition.topic_id) as usize;
    used.min(partition.replicas.len())
}

/// Returns the partition with `broker` removed from the ISR and the eligible set. The last known
/// leader is unchanged.
pub(crate) fn excluding(partition: &Partition, broker: BrokerId) -> Partition {
    let mut row = Partition {
        eligible: candidates(partition),
        ..partition.clone()
    };
    row.isr.retain(|member| *member != broker);
    if let Some(eligible) = &mut row.eligible {
        eligible.replicas.retain(|replica| *replica != broker);
    }
    row
}

/// Returns the partition after the broker's replica was recreated empty.
///
/// If the broker was the last known leader, another replica takes that role. Electing the empty
/// one would make all the others delete their records.
pub(crate) fn recreated(image: &Image, partition: &Partition, broker: BrokerId) -> Partition {
    let mut row = excluding(partition, broker);
    row.leader = row.leader.filter(|leader| *leader != broker);
    if let Some(eligible) = &mut row.eligible
        && eligible.last_leader == Some(broker)
    {
        // Replicas that are being added may have little data. The search continues after the
        // broker, so that two empty replicas do not pass the role back and forth.
        let moving = partition.reassignment.as_ref();
        let replicas = moving.map_or(&partition.replicas, |moving| &moving.original);
        let position = replicas.iter().position(|id| *id == broker);
        let (before, after) = replicas.split_at(position.unwrap_or(0));
        let mut others = eligible.replicas.iter().chain(after).chain(before).copied();
        let other = others.find(|id| *id != broker && image.broker(*id).is_some());
        eligible.last_leader = other.or(Some(broker));
    }
    row
}
