//! Picks the copies to revert before they fill a disk.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use dmq_metadata::{BrokerId, Image, Partition, PartitionKey};

use super::has_failed;
use crate::sizes::Snapshot;

/// Kafka's default `file.delete.delay.ms`, after which a reverted copy frees its space.
pub const DELETE_DELAY: Duration = Duration::from_mins(1);
/// How long it can take to notice a full disk and to stop a copy.
const REACTION: Duration = Duration::from_secs(10);
/// What a copy must leave free, within 1% to 5% of the capacity.
const RESERVE_BYTES: u64 = 1 << 30;

/// A copy that is about to fill a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overflow {
    pub partition: PartitionKey,
    pub broker: BrokerId,
    pub path: String,
}

impl fmt::Display for Overflow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { broker, path, .. } = self;
        write!(
            f,
            "the copy was about to fill log directory {path} of broker {broker}"
        )
    }
}

/// Returns the reassignments to cancel, so that the other copies fit. Those that a job owns go
/// first, because it retries them. The reports only have to cover the moving partitions.
pub fn overflowing(
    image: &Image,
    sizes: &Snapshot,
    is_owned: impl Fn(PartitionKey) -> bool,
) -> Vec<Overflow> {
    let (mut overflows, mut reverted) = (Vec::new(), BTreeSet::new());
    for ((broker, at), mut copies) in copies_by_pool(image, sizes) {
        let report = &sizes.reports[&broker];
        let pool = &report.pools[at];
        let capacity = pool.space.capacity_bytes;
        let reserve = RESERVE_BYTES.clamp(capacity / 100, capacity / 20);
        let horizon = (sizes.age_of(report) + REACTION + DELETE_DELAY).as_secs();
        // Producers keep writing until a revert has freed anything.
        let produced = pool.other_rate().saturating_mul(horizon);
        let free = pool.space.free_bytes.saturating_sub(reserve);
        let room = free.saturating_sub(produced);
        // Until then, a departure or retention may still make room.
        if room > 0 && free > pool.fill_rate.saturating_mul(horizon) {
            continue;
        }
        copies.retain(|(it, _)| !reverted.contains(&it.key()));
        let mut needed: u128 = copies.iter().map(|(_, rest)| u128::from(*rest)).sum();
        // A source's size may be outdated, so no copy fits once there is no room.
        copies.retain(|(_, rest)| *rest > 0 || room == 0);
        copies.sort_by_key(|(it, rest)| (!is_owned(it.key()), Reverse(*rest)));
        for (copy, rest) in copies {
            if room == 0 || needed > u128::from(room) {
                needed -= u128::from(rest);
                let (partition, path) = (copy.key(), report.path_of(at));
                reverted.insert(partition);
                overflows.push(Overflow {
                    partition,
                    broker,
                    path,
                });
            }
        }
    }
    overflows
}

/// The copies to each pool of each broker, with the bytes that they have left.
type Copies<'a> = BTreeMap<(BrokerId, usize), Vec<(&'a Partition, u64)>>;

fn copies_by_pool<'a>(image: &'a Image, sizes: &Snapshot) -> Copies<'a> {
    let mut copies = Copies::new();
    for partition in image.moving_partitions().filter(|it| it.leader.is_some()) {
        for broker in added(partition) {
            if !partition.has_committed_records(broker)
                && !has_failed(image, partition, broker)
                && let Some(report) = sizes.broker(broker)
                && let Some((held, directory)) = report.locate(partition.key())
            {
                let pool = report.pool_of(directory);
                // A copy of unknown size is assumed to continue for as long as we need to stop it.
                let unknown = report.pools[pool]
                    .fill_rate
                    .saturating_mul(REACTION.as_secs());
                let bytes = sizes.partition_bytes(partition);
                let rest = bytes.map_or(unknown, |it| it.saturating_sub(held));
                copies
                    .entry((broker, pool))
                    .or_default()
                    .push((partition.as_ref(), rest));
            }
        }
    }
    copies
}

fn added(partition: &Partition) -> impl Iterator<Item = BrokerId> {
    partition.reassignment.iter().flat_map(|it| it.adding())
}
