//! Partition leader election, and the epoch updates that follow a leader or ISR change.

use std::sync::Arc;

use super::{
    departures, directories, eligibility, gaps, kept_leaders, longest_log, quarantine, reassignment,
};
use crate::image::Image;
use crate::rows::ids::{BrokerId, DirectoryId};
use crate::rows::partition::{LeaderRecovery, Partition};

/// The partition state that elections and ISR changes modify.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeaderAndIsr {
    /// `None` while the partition is offline.
    pub(crate) leader: Option<BrokerId>,
    /// The in-sync replicas, in assignment order.
    pub(crate) isr: Vec<BrokerId>,
    pub(crate) recovery: LeaderRecovery,
}

/// Returns the partition with the new leader and ISR and updated epochs, or `None` if nothing
/// changes.
pub(crate) fn revise(image: &Image, old: &Partition, new: LeaderAndIsr) -> Option<Arc<Partition>> {
    successor(image, old, with_leader_and_isr(image, old, new))
}

/// Updates the partition after `broker` crashed or was unregistered, and so may have lost its data.
/// Returns `None` if nothing changes. Only valid for partitions that track eligible replicas.
pub(crate) fn after_data_loss(
    image: &Image,
    old: &Partition,
    broker: BrokerId,
) -> Option<Arc<Partition>> {
    let row = eligibility::excluding(old, broker);
    let new = elect(image, &row, |id| id != broker && image.is_running(id));
    successor(image, old, with_leader_and_isr(image, &row, new))
}

/// Moves the broker's replica to another log directory and runs an election, since that may have
/// made the replica available or unavailable.
pub(crate) fn after_assignment(
    image: &Image,
    old: &Partition,
    broker: BrokerId,
    directory: Option<DirectoryId>,
) -> Option<Arc<Partition>> {
    // A broker cannot copy a replica out of an offline directory, so it has created an empty one.
    let mut row = if directories::is_offline(image, old, broker) {
        eligibility::recreated(image, old, broker)
    } else {
        old.clone()
    };
    let directory_of = |id: &BrokerId| {
        if *id == broker {
            directory
        } else {
            old.directory_of(*id)
        }
    };
    row.directories = old.replicas.iter().map(directory_of).collect();
    let new = elect(image, &row, |id| image.is_running(id));
    successor(image, old, with_leader_and_isr(image, &row, new))
}

pub(crate) fn with_leader_and_isr(image: &Image, old: &Partition, new: LeaderAndIsr) -> Partition {
    // After an unclean election the other replicas truncate their logs to match the new leader.
    let is_clean = (new.leader).is_none_or(|leader| old.has_committed_records(leader));
    let keeps_eligible = is_clean && eligibility::applies(image, old);
    Partition {
        replicas: old.replicas.clone(),
        isr: new.isr,
        leader: new.leader,
        recovery: new.recovery,
        reassignment: old.reassignment.clone(),
        eligible: keeps_eligible
            .then(|| eligibility::candidates(old))
            .flatten(),
        directories: old.directories.clone(),
        departures: old.departures.clone(),
        ..*old
    }
}

/// Finalises `row` as the next version of `old`, or returns `None` if nothing changes. Every
/// partition change goes through this function, so a reassignment that needs no confirmation
/// completes in the same entry that makes it ready, and a quarantined broker or a leader with a gap
/// is replaced as soon as another member can lead. Any change also ends a [pause](kept_leaders).
pub(crate) fn successor(image: &Image, old: &Partition, row: Partition) -> Option<Arc<Partition>> {
    let mut row = reassignment::completed(image, &row).unwrap_or(row);
    let must_leave = |id: &BrokerId| quarantine::applies(image, &row, *id);
    let is_still_paused = row.leader.is_none()
        && !row.isr.is_empty()
        && kept_leaders::paused_leader(image, old).is_some();
    let needs_election =
        |leader| gaps::must_yield(image, &row, leader) || row.isr.iter().any(must_leave);
    if is_still_paused || row.leader.is_some_and(needs_election) {
        let new = elect(image, &row, |id| row.is_in_sync(id));
        row = with_leader_and_isr(image, &row, new);
        row = reassignment::completed(image, &row).unwrap_or(row);
    }
    row.eligible = eligibility::narrow(image, &row);
    row.departures = departures::after(image, old, &row);
    if row == *old {
        return None;
    }
    // As in Kafka, the new epoch fences the fetches of a removed replica.
    let fences_replica = image.serves_kafka() && old.replicas.iter().any(|id| !row.is_replica(*id));
    if row.leader != old.leader || fences_replica {
        row.leader_epoch = old.leader_epoch.next();
    }
    row.partition_epoch = old.partition_epoch.next();
    Some(Arc::new(row))
}

/// Computes the leader and ISR for the given set of running brokers. Their replicas are active,
/// except in a deleted topic, in an offline log directory, or in quarantine while another can be
/// elected cleanly. The first matching rule wins:
///
/// 1. An active leader keeps its role, even if it is paused; otherwise the first active ISR member
///    is elected. Inactive members leave the ISR.
/// 2. The first active eligible replica is elected and becomes the only ISR member.
/// 3. If no replica is known to hold every committed record, the last known leader is elected
///    uncleanly.
/// 4. If the topic allows it, the first active replica is elected uncleanly.
/// 5. The partition goes offline. Its ISR members become eligible replicas, or stay in the ISR if
///    the partition does not track those. Either way, the first one to return can lead.
///
/// Rules 3 and 4 are skipped where the controller compares logs. See [`longest_log`]. Within a
/// rule, brokers on probation or in quarantine come last, and only replicas with a [gap](gaps)
/// come after them.
pub(crate) fn elect(
    image: &Image,
    partition: &Partition,
    is_running: impl Fn(BrokerId) -> bool,
) -> LeaderAndIsr {
    let is_live = image.is_live(partition);
    let is_available = |id: BrokerId| {
        is_live
            && is_running(id)
            && !directories::is_offline(image, partition, id)
            && !quarantine::is_barred(image, partition, id)
    };
    let can_take_over = |id: &BrokerId| {
        partition.has_committed_records(*id) && is_available(*id) && !image.is_quarantined(*id)
    };
    let is_replaced = |id: BrokerId| {
        quarantine::applies(image, partition, id) && partition.replicas.iter().any(can_take_over)
    };
    let is_active = |id: BrokerId| is_available(id) && !is_replaced(id);
    let first_active = |may_lead: &dyn Fn(BrokerId) -> bool| {
        let replicas = partition.replicas.iter().copied();
        let active = replicas.filter(|broker| may_lead(*broker) && is_active(*broker));
        let complete = active
            .clone()
            .filter(|broker| !image.has_gap(partition, *broker));
        image
            .first_choice(complete)
            .or_else(|| image.first_choice(active))
    };
    let in_sync = |broker| partition.is_in_sync(broker);
    let current = kept_leaders::leader_of(image, partition)
        .filter(|leader| is_active(*leader) && !gaps::must_yield(image, partition, *leader));
    if let Some(leader) = current.or_else(|| first_active(&in_sync)) {
        let members = partition.isr.iter().copied();
        return LeaderAndIsr {
            leader: Some(leader),
            isr: members.filter(|member| is_active(*member)).collect(),
            recovery: partition.recovery,
        };
    }
    let alone = |leader, recovery| LeaderAndIsr {
        leader: Some(leader),
        isr: vec![leader],
        recovery,
    };
    let eligible = partition.eligible_replicas();
    if let Some(leader) = first_active(&|broker| eligible.contains(&broker)) {
        return alone(leader, partition.recovery);
    }
    let has_no_candidate = !partition.has_clean_replica();
    let last_leader = partition.last_known_leader().filter(|_| has_no_candidate);
    let unclean = first_active(&|broker| Some(broker) == last_leader)
        .or_else(|| first_active(&|_| true).filter(|_| image.allows_unclean(partition.topic_id)));
    if let Some(leader) = unclean.filter(|_| !longest_log::applies(image, partition)) {
        return alone(leader, LeaderRecovery::Recovering);
    }
    let mut offline = LeaderAndIsr::of(partition);
    offline.leader = None;
    if eligibility::applies(image, partition) {
        offline.isr.clear();
    }
    offline
}

impl LeaderAndIsr {
    pub(crate) fn of(partition: &Partition) -> Self {
        Self {
            leader: partition.leader,
            isr: partition.isr.clone(),
            recovery: partition.recovery,
        }
    }
}
