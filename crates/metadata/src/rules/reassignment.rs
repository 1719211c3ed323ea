//! Partition reassignment (KIP-455): when it completes, and what it waits for until then.
//!
//! Where the controller compares logs, no request, fence or ISR change drops a replica, because
//! every replica that would stay may already have lost power and the end of its log. The replica is
//! only marked as removing, until [`DropReplicas`](crate::DropReplicas) confirms its removal.

use std::fmt;

use super::{directories, longest_log};
use crate::image::Image;
use crate::rows::ids::{BrokerId, FeatureLevel};
use crate::rows::partition::{LeaderRecovery, Partition, Reassignment, without};

/// A cancelled move keeps an added replica rather than leave fewer copies than this in sync.
const COPIES_AFTER_CANCEL: usize = 2;

/// Returns the partition with the given replicas, dropping all others from the ISR. If the leader
/// is dropped, the first remaining ISR member replaces it.
pub(crate) fn on_replicas(
    image: &Image,
    partition: &Partition,
    replicas: Vec<BrokerId>,
) -> Partition {
    let mut isr = replicas.clone();
    isr.retain(|broker| partition.is_in_sync(*broker));
    let stays = |leader: BrokerId| isr.contains(&leader).then_some(leader);
    let leader = partition
        .leader
        .and_then(|leader| stays(leader).or_else(|| image.first_choice(isr.iter().copied())));
    Partition {
        directories: directories::place(image, Some(partition), &replicas),
        replicas,
        isr,
        leader,
        reassignment: None,
        eligible: partition.eligible.clone(),
        departures: partition.departures.clone(),
        ..*partition
    }
}

/// Whether the partition's replicas leave only with a confirmation.
pub(crate) fn needs_confirmation(image: &Image, partition: &Partition) -> bool {
    image.feature_level() >= FeatureLevel::CONFIRMED_REMOVALS
        && longest_log::applies(image, partition)
}

/// Returns the partition with its reassignment completed, unless that has to wait.
pub(crate) fn completed(image: &Image, partition: &Partition) -> Option<Partition> {
    on_target(image, partition).filter(|done| {
        done.replicas.len() == partition.replicas.len() || !needs_confirmation(image, partition)
    })
}

/// Returns the partition without the replicas that a confirmation would drop, or `None` if there
/// are none. Any member of the resulting ISR can give that confirmation.
pub fn after_removal(image: &Image, partition: &Partition) -> Option<Partition> {
    let after = on_target(image, partition).or_else(|| without_abandoned(image, partition))?;
    (after.replicas.len() < partition.replicas.len()).then_some(after)
}

/// Returns the brokers that can confirm the removal, if that is all that the reassignment waits for.
pub fn last_confirmation(image: &Image, partition: &Partition) -> Option<Vec<BrokerId>> {
    let after = after_removal(image, partition)?;
    (after.reassignment.is_none() && needs_confirmation(image, partition)).then_some(after.isr)
}

/// Stops the unfinished copies of an earlier target, which may be about to fill a disk.
fn without_abandoned(image: &Image, partition: &Partition) -> Option<Partition> {
    partition.leader?;
    let mut replicas = partition.replicas.clone();
    replicas.retain(|id| {
        partition.target().contains(id)
            || partition.original().contains(id)
            || partition.has_committed_records(*id)
    });
    (replicas.len() < partition.replicas.len()).then(|| Partition {
        reassignment: pending(partition.original(), partition.target(), &replicas),
        ..on_replicas(image, partition, replicas)
    })
}

/// Returns `None` if the replicas are already those of the target, and none has to catch up.
pub(crate) fn pending(
    original: &[BrokerId],
    target: &[BrokerId],
    replicas: &[BrokerId],
) -> Option<Box<Reassignment>> {
    let moves = replicas.len() > target.len() || target.len() > original.len();
    moves.then(|| {
        Box::new(Reassignment {
            original: original.to_vec(),
            target: target.to_vec(),
        })
    })
}

/// Whether the leader has recovered from an unclean election. A Kafka leader does so at once, but
/// reports it only with an ISR change, which a target of one replica never has.
fn has_recovered(image: &Image, partition: &Partition) -> bool {
    let leader = partition.leader.and_then(|id| image.broker(id));
    partition.recovery == LeaderRecovery::Recovered
        || (image.feature_level() >= FeatureLevel::CONFIRMED_REMOVALS
            && leader.is_some_and(|broker| broker.kafka.is_some()))
}

/// Returns the partition on its target replicas, or `None` if they are not ready. The leader must
/// have recovered, every new replica must be in sync, and the remaining replicas must satisfy
/// `min.insync.replicas`. From level 6, the ISR must also not shrink below the size of the target,
/// except that from level 11 a cancel may give up the copies that the move had gained.
fn on_target(image: &Image, partition: &Partition) -> Option<Partition> {
    let reassignment = partition.reassignment.as_ref()?;
    let is_in_sync = |broker: &&BrokerId| partition.is_in_sync(**broker);
    let target = &reassignment.target;
    let mut needed = image.min_insync_replicas(partition.topic_id) as usize;
    if image.feature_level() >= FeatureLevel::PROMPT_CANCELS && partition.has_cancelled_move() {
        needed = needed.max(partition.isr.len().min(COPIES_AFTER_CANCEL));
    } else if image.feature_level() >= FeatureLevel::DATA_PROTECTION {
        needed = needed.max(partition.isr.len());
    }
    let is_ready = partition.leader.is_some()
        && has_recovered(image, partition)
        && reassignment
            .adding()
            .iter()
            .all(|broker| is_in_sync(&broker))
        && target.iter().filter(is_in_sync).count() >= needed.min(target.len());
    is_ready.then(|| on_replicas(image, partition, target.clone()))
}

/// A broker that a reassignment waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wait {
    pub reason: WaitReason,
    pub broker_id: BrokerId,
}

/// The reasons that need attention come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WaitReason {
    NoLeader,
    NotRegistered,
    Fenced,
    Quarantined,
    ShuttingDown,
    Recovering,
    OutOfSync,
    CatchingUp,
    /// A heartbeat from any one of these brokers would let the controller drop replicas.
    Unconfirmed,
}

/// Returns what keeps the partition's reassignment from completing, if it has one.
pub fn waits(image: &Image, partition: &Partition) -> Vec<Wait> {
    let Some(reassignment) = &partition.reassignment else {
        return Vec::new();
    };
    let wait = |reason, broker_id| Wait { reason, broker_id };
    let Some(leader) = partition.leader else {
        let candidates: [Vec<BrokerId>; 4] = [
            longest_log::awaited(image, partition),
            [partition.isr.as_slice(), partition.eligible_replicas()].concat(),
            partition.last_known_leader().into_iter().collect(),
            without(&partition.replicas, &reassignment.adding()),
        ];
        let best = candidates.into_iter().find(|list| !list.is_empty());
        let best = best.into_iter().flatten();
        return best.map(|id| wait(WaitReason::NoLeader, id)).collect();
    };
    if !has_recovered(image, partition) {
        return vec![wait(WaitReason::Recovering, leader)];
    }
    if let Some(witnesses) = last_confirmation(image, partition) {
        let unconfirmed = |id| wait(WaitReason::Unconfirmed, id);
        return witnesses.into_iter().map(unconfirmed).collect();
    }
    let mut behind = without(&reassignment.adding(), &partition.isr);
    let mut if_online = WaitReason::CatchingUp;
    if behind.is_empty() {
        behind = without(&reassignment.target, &partition.isr);
        if_online = WaitReason::OutOfSync;
    }
    let explain = |id: BrokerId| match image.broker(id) {
        None => wait(WaitReason::NotRegistered, id),
        Some(broker) if broker.fenced => wait(WaitReason::Fenced, id),
        Some(broker) if broker.is_quarantined() => wait(WaitReason::Quarantined, id),
        Some(broker) if !broker.is_active() => wait(WaitReason::ShuttingDown, id),
        Some(_) => wait(if_online, id),
    };
    behind.into_iter().map(explain).collect()
}

/// Returns the brokers that are down or quarantined and that a reassignment may need: its targets,
/// and its sources while the partition has no leader to copy from. A move with any is stuck.
pub fn awaited_brokers(image: &Image, partition: &Partition) -> impl Iterator<Item = BrokerId> {
    partition.replicas.iter().copied().filter(|id| {
        let is_needed = partition.leader.is_none() || partition.target().contains(id);
        let is_shut_out = image.is_quarantined(*id) && !partition.is_in_sync(*id);
        is_needed && (is_shut_out || image.broker(*id).is_none_or(|broker| broker.fenced))
    })
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self.reason {
            WaitReason::NoLeader => "no leader until it returns",
            WaitReason::NotRegistered => "not registered",
            WaitReason::Fenced => "fenced",
            WaitReason::Quarantined => "quarantined",
            WaitReason::ShuttingDown => "shutting down",
            WaitReason::Recovering => "recovering from an unclean election",
            WaitReason::OutOfSync => "existing replica out of sync",
            WaitReason::CatchingUp => "catching up",
            WaitReason::Unconfirmed => "next heartbeat",
        };
        write!(f, "broker {} ({text})", self.broker_id)
    }
}
