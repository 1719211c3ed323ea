//! Works out how much each broker's disks can take, and how full a plan leaves them.

use std::collections::BTreeMap;

use dmq_api::rest::sizes::DEFAULT_MAX_DISK_PERCENT;
use dmq_metadata::{BrokerId, Image};
use dmq_rebalance::{BrokerChange, Plan};
use dmq_runtime::sizes::{Snapshot, Space};

pub(super) struct Disks {
    pub(super) sizes: Snapshot,
    max_percent: u8,
    pending: BTreeMap<BrokerId, Pending>,
}

/// The changes to a broker's disks that are already under way.
#[derive(Clone, Copy, Default)]
struct Pending {
    /// What its new and lagging replicas have yet to copy.
    arriving: i128,
    /// What reassignments will delete when they complete.
    leaving: i128,
}

impl Disks {
    pub(super) fn new(image: &Image, sizes: Snapshot, max_percent: Option<u8>) -> Self {
        let mut pending = BTreeMap::<BrokerId, Pending>::new();
        let partitions = (image.topics_by_name(None)).flat_map(|it| image.partitions_of(it.id));
        let is_changing = |it: &dmq_metadata::Partition| {
            it.reassignment.is_some() || it.isr.len() < it.replicas.len()
        };
        for partition in partitions.filter(|it| is_changing(it)) {
            let full = sizes.partition_bytes(partition).unwrap_or(0);
            for id in &partition.replicas {
                let held = sizes.replica_bytes(*id, partition.key()).unwrap_or(0);
                let broker = pending.entry(*id).or_default();
                if !partition.target().contains(id) {
                    broker.leaving += i128::from(held);
                } else if !partition.is_in_sync(*id) {
                    broker.arriving += i128::from(full.saturating_sub(held));
                }
            }
        }
        Self {
            sizes,
            max_percent: max_percent.unwrap_or(DEFAULT_MAX_DISK_PERCENT),
            pending,
        }
    }

    pub(super) fn has_sizes(&self) -> bool {
        self.sizes.unknown_reason().is_none()
    }

    /// Returns how much a plan may copy to a broker. Whatever else is on its volumes counts as
    /// used, and so do the replicas that are about to leave.
    pub(super) fn headroom(&self, id: BrokerId) -> Option<i64> {
        let space = self.sizes.broker(id)?.open_space?;
        let limit = i128::from(space.capacity_bytes) * i128::from(self.max_percent) / 100;
        let room = limit - used(space) - self.pending(id).arriving;
        Some(i64::try_from(room).unwrap_or(if room < 0 { i64::MIN } else { i64::MAX }))
    }

    /// Rounds up, so that a disk beyond the limit never appears to be at it.
    pub(super) fn percent_after(&self, change: &BrokerChange) -> Option<u64> {
        let (id, BrokerChange { before, after, .. }) = (BrokerId(change.id), change);
        let space = self.sizes.broker(id)?.space?;
        if space.capacity_bytes == 0 || after.unmeasured > before.unmeasured {
            return None;
        }
        let Pending { arriving, leaving } = self.pending(id);
        let planned = i128::from(after.bytes) - i128::from(before.bytes);
        let bytes = u128::try_from(used(space) + arriving - leaving + planned).unwrap_or(0);
        u64::try_from((bytes * 100).div_ceil(space.capacity_bytes.into())).ok()
    }

    pub(super) fn describe_limit(&self) -> String {
        format!(
            "Plans fill a disk up to {}%, which --max-disk-percent (maxDiskPercent) of dmqctl 0.3 \
             and later can raise",
            self.max_percent
        )
    }

    pub(super) fn warnings(&self, plan: &Plan) -> Vec<String> {
        let mut warnings = Vec::new();
        if let Some(id) = plan.full_broker {
            warnings.push(format!(
                "the brokers will stay uneven, because broker {id} has too little disk space; \
                 rebalance again if these moves free some, or add a broker. {}",
                self.describe_limit()
            ));
        }
        let is_unchecked = |change: &&BrokerChange| {
            let (id, BrokerChange { before, after, .. }) = (BrokerId(change.id), change);
            let grows = after.replicas > before.replicas || after.bytes > before.bytes;
            grows && self.has_sizes() && self.headroom(id).is_none()
        };
        for change in plan.brokers.iter().filter(is_unchecked) {
            let cause = self.sizes.error(BrokerId(change.id));
            warnings.push(format!(
                "broker {} gets replicas although its free disk space is unknown: {}",
                change.id,
                cause.unwrap_or("it has not reported any")
            ));
        }
        warnings
    }

    fn pending(&self, id: BrokerId) -> Pending {
        self.pending.get(&id).copied().unwrap_or_default()
    }
}

fn used(space: Space) -> i128 {
    space.capacity_bytes.saturating_sub(space.free_bytes).into()
}
