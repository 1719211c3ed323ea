//! The rules by which a partition gets its leader, and how a new leader or ISR changes the epochs.

use std::sync::Arc;

use crate::ids::BrokerId;
use crate::image::Image;
use crate::partition::{LeaderRecovery, Partition};
use crate::reassignment;

/// What elections and ISR changes decide about a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeaderAndIsr {
    /// The leader; `None` while the partition is offline.
    pub(crate) leader: Option<BrokerId>,
    /// The in-sync replicas, in the order of the replicas.
    pub(crate) isr: Vec<BrokerId>,
    /// Whether the leader has to recover.
    pub(crate) recovery: LeaderRecovery,
}

/// The partition with this leader and ISR, and with the epochs that follow; `None` if nothing changes.
pub(crate) fn revise(image: &Image, old: &Partition, new: LeaderAndIsr) -> Option<Arc<Partition>> {
    let row = Partition {
        replicas: old.replicas.clone(),
        isr: new.isr,
        leader: new.leader,
        recovery: new.recovery,
        reassignment: old.reassignment.clone(),
        ..*old
    };
    successor(image, old, row)
}

/// The row that follows `old`; `None` if nothing changes. Every change of a partition passes here, so a reassignment ends in the
/// entry that makes it ready.
pub(crate) fn successor(image: &Image, old: &Partition, row: Partition) -> Option<Arc<Partition>> {
    let mut row = reassignment::completed(image, &row).unwrap_or(row);
    if row == *old {
        return None;
    }
    if row.leader != old.leader {
        row.leader_epoch = old.leader_epoch.next();
    }
    row.partition_epoch = old.partition_epoch.next();
    Some(Arc::new(row))
}

/// Leader and ISR once exactly these brokers are active:
///
/// 1. An active leader stays.
/// 2. Otherwise the first active in-sync replica leads.
/// 3. Otherwise, if `unclean` allows it, the first active replica leads. It is alone in the ISR and has to recover.
/// 4. Otherwise the partition has no leader and keeps its ISR: every member has all acknowledged records, so the first one
///    that comes back may lead.
///
/// In the first two cases, members that are not active leave the ISR.
pub(crate) fn elect(
    partition: &Partition,
    is_active: impl Fn(BrokerId) -> bool,
    unclean: impl FnOnce() -> bool,
) -> LeaderAndIsr {
    let first_active = |may_lead: &dyn Fn(BrokerId) -> bool| {
        let mut replicas = partition.replicas.iter().copied();
        replicas.find(|broker| may_lead(*broker) && is_active(*broker))
    };
    let eligible = |broker| partition.is_in_sync(broker);
    let present = partition.leader.filter(|leader| is_active(*leader));
    if let Some(leader) = present.or_else(|| first_active(&eligible)) {
        let members = partition.isr.iter().copied();
        return LeaderAndIsr {
            leader: Some(leader),
            isr: members.filter(|member| is_active(*member)).collect(),
            recovery: partition.recovery,
        };
    }
    match first_active(&|_| true).filter(|_| unclean()) {
        Some(leader) => LeaderAndIsr {
            leader: Some(leader),
            isr: vec![leader],
            recovery: LeaderRecovery::Recovering,
        },
        None => LeaderAndIsr {
            leader: None,
            ..LeaderAndIsr::of(partition)
        },
    }
}

impl LeaderAndIsr {
    /// Leader and ISR of a row.
    pub(crate) fn of(partition: &Partition) -> Self {
        Self {
            leader: partition.leader,
            isr: partition.isr.clone(),
            recovery: partition.recovery,
        }
    }
}
