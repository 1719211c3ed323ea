//! Works out how much each broker's disks can take, and how full a plan leaves them.

use std::collections::BTreeMap;

use dmq_api::rest::sizes::DEFAULT_MAX_DISK_PERCENT;
use dmq_metadata::{BrokerId, Image};
use dmq_rebalance::{BrokerChange, Goal, Plan};
use dmq_runtime::sizes::{Snapshot, Space};

/// Disks that look alike may be reported as one volume, so there must be a way to lift the limit.
const NO_LIMIT: u8 = 100;
/// A rebalance has a check if the fullest disk grows by `RISE_PERCENT` to beyond `FULL_PERCENT`.
const RISE_PERCENT: u64 = 10;
const FULL_PERCENT: u64 = 50;

pub(super) struct Disks {
    pub(super) sizes: Snapshot,
    /// Whether the nodes are set up to collect sizes, so that users expect plans to know them.
    is_configured: bool,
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
    pub(super) fn new(
        image: &Image,
        sizes: Snapshot,
        is_configured: bool,
        max_percent: Option<u8>,
    ) -> Self {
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
            is_configured,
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
        if self.max_percent == NO_LIMIT {
            return None;
        }
        let space = self.sizes.broker(id)?.open_space?;
        let limit = i128::from(space.capacity_bytes) * i128::from(self.max_percent) / 100;
        let room = limit - used(space) - self.pending(id).arriving;
        Some(i64::try_from(room).unwrap_or(if room < 0 { i64::MIN } else { i64::MAX }))
    }

    pub(super) fn percent_after(&self, change: &BrokerChange) -> Option<u64> {
        let BrokerChange {
            id, before, after, ..
        } = change;
        let planned = i128::from(after.bytes) - i128::from(before.bytes);
        let is_known = after.unmeasured <= before.unmeasured;
        self.percent(BrokerId(*id), planned).filter(|_| is_known)
    }

    /// Rounds up, so that a disk beyond the limit never appears to be at it.
    fn percent(&self, id: BrokerId, planned: i128) -> Option<u64> {
        let space = (self.sizes.broker(id)?.space).filter(|it| it.capacity_bytes > 0)?;
        let Pending { arriving, leaving } = self.pending(id);
        let bytes = u128::try_from(used(space) + arriving - leaving + planned).unwrap_or(0);
        u64::try_from((bytes * 100).div_ceil(space.capacity_bytes.into())).ok()
    }

    pub(super) fn describe_limit(&self) -> String {
        format!(
            "Plans fill a disk up to {}%. To change that, set --max-disk-percent (new in dmqctl \
             0.3) or maxDiskPercent, where 100 means no limit",
            self.max_percent
        )
    }

    pub(super) fn warnings(&self, plan: &Plan) -> Vec<String> {
        let mut warnings = Vec::new();
        if let Some(id) = plan.full_broker {
            let remedy = if plan.moves.is_empty() {
                "free some"
            } else {
                "rebalance again if these moves free some"
            };
            warnings.push(format!(
                "the brokers will stay uneven, because broker {id} has too little disk space; \
                 {remedy}, or add a broker. {}",
                self.describe_limit()
            ));
        }
        let over = plan.brokers.iter().filter_map(|change| {
            let percent = self.percent_after(change)?;
            (percent > self.max_percent.into()).then(|| format!("{} ({percent}%)", change.id))
        });
        let over: Vec<String> = over.collect();
        if !over.is_empty() {
            warnings.push(format!(
                "after the plan, the disks of these brokers will be more than {}% full: {}",
                self.max_percent,
                over.join(", ")
            ));
        }
        warnings
    }

    /// Describes how a plan may overfill a disk although sizes are configured.
    pub(super) fn checks(&self, goal: &Goal, plan: &Plan) -> Vec<String> {
        let mut checks = Vec::new();
        let receivers = || plan.brokers.iter().filter(|change| change.receives);
        let is_rebalance = *goal == Goal::Rebalance;
        if !self.is_configured || !(is_rebalance || receivers().next().is_some()) {
            return checks;
        }
        if let Some(reason) = self.sizes.unknown_reason() {
            return vec![format!(
                "the plan only counts replicas and may fill a disk, because sizes are unknown: \
                 {reason}"
            )];
        }
        if !plan.evens_bytes {
            let text = "the plan does not even out disk usage, because too many sizes are unknown";
            checks.push(text.to_owned());
        }
        for id in receivers().map(|change| BrokerId(change.id)) {
            let space = self.sizes.broker(id).and_then(|report| report.open_space);
            let (state, cause) = match (space, self.sizes.error(id)) {
                (Some(_), None) => continue,
                (Some(_), Some(error)) => ("may have shrunk since its last report", error),
                (None, error) => ("is unknown", error.unwrap_or("it has not reported any")),
            };
            checks.push(format!(
                "broker {id} gets replicas although its free disk space {state}: {cause}"
            ));
        }
        checks.extend(self.check_fullest(plan).filter(|_| is_rebalance));
        checks
    }

    /// A rebalance evens out bytes, which fills the smaller disks if capacities differ.
    fn check_fullest(&self, plan: &Plan) -> Option<String> {
        let brokers = || plan.brokers.iter();
        let before = brokers().filter_map(|it| self.percent(BrokerId(it.id), 0));
        let after = brokers().filter_map(|it| Some((self.percent_after(it)?, it.id)));
        let (before, (after, id)) = (before.max()?, after.max()?);
        (after > FULL_PERCENT && after.saturating_sub(before) >= RISE_PERCENT).then(|| {
            format!(
                "the disks of broker {id} will be {after}% full, although no broker's are more \
                 than {before}% full now, because a rebalance evens out bytes and not \
                 percentages; lower --max-disk-percent to spare the smaller disks"
            )
        })
    }

    fn pending(&self, id: BrokerId) -> Pending {
        self.pending.get(&id).copied().unwrap_or_default()
    }
}

fn used(space: Space) -> i128 {
    space.capacity_bytes.saturating_sub(space.free_bytes).into()
}
