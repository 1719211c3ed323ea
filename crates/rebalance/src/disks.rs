//! Predicts how full moves leave the brokers' log directories.
//!
//! Kafka creates a replica in the online, uncordoned directory with the fewest logs, whatever its
//! free space. We know neither how it breaks ties nor in which order it creates a wave's replicas.

mod guard;
mod outlook;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use dmq_metadata::{BrokerId, Image, Partition, PartitionKey};

pub use self::guard::{DELETE_DELAY, Overflow, overflowing};
pub(crate) use self::outlook::Outlook;
use crate::sizes::{Report, Snapshot};

/// Disks that look alike may count as one pool, so there must be a way to lift the limit.
pub(crate) const NO_LIMIT: u32 = 100;
/// How old a target's report may be when a move starts. A large cluster is asked less often.
const REPORT_AGE_MAX: Duration = Duration::from_secs(10);
const REPORT_AGE_PER_PARTITION: Duration = Duration::from_micros(30);

/// Why the disks keep a move from starting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskWait {
    Full {
        broker: BrokerId,
        path: String,
        percent: u64,
        max_percent: u32,
    },
    UnknownSpace(BrokerId),
    UnknownSize,
}

impl fmt::Display for DiskWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Full {
                broker,
                path,
                percent,
                max_percent,
            } => write!(
                f,
                "log directory {path} of broker {broker} can get {percent}% full, which is above \
                 the limit of {max_percent}% (--max-disk-percent)"
            ),
            Self::UnknownSpace(id) => write!(f, "the free disk space of broker {id} is unknown"),
            Self::UnknownSize => f.write_str("no broker has reported the partition's size"),
        }
    }
}

/// Decides which moves may start, assuming the worst about ties and order.
pub struct Forecast<'a> {
    image: &'a Image,
    sizes: &'a Snapshot,
    /// The partitions that are being reassigned, for each broker that is not in `brokers` yet.
    moving: BTreeMap<BrokerId, BTreeSet<PartitionKey>>,
    brokers: BTreeMap<BrokerId, Disks<'a>>,
}

/// A broker's disks, once every assigned replica is complete and before any is deleted.
#[derive(Clone)]
struct Disks<'a> {
    report: &'a Report,
    /// The directories that Kafka chooses from, each with its pool.
    open: Vec<(usize, usize)>,
    /// The bytes in each pool.
    used: Vec<u128>,
    /// The sizes of the replicas whose pool is not known yet.
    unplaced: Vec<u64>,
    /// How many logs may have left each directory when those replicas are created.
    leaving: Vec<u64>,
}

impl<'a> Forecast<'a> {
    /// `sizes` must have full reports, because filtered ones lack the number of logs.
    pub fn new(image: &'a Image, sizes: &'a Snapshot) -> Self {
        let mut moving = BTreeMap::<BrokerId, BTreeSet<PartitionKey>>::new();
        for partition in image.moving_partitions() {
            for id in &partition.replicas {
                moving.entry(*id).or_default().insert(partition.key());
            }
        }
        Self {
            image,
            sizes,
            moving,
            brokers: BTreeMap::new(),
        }
    }

    /// Reserves the space for a move, unless that can take a directory beyond `max_percent`.
    /// `accepts_unknown` excuses what is missing or old, but whatever is known still counts.
    pub fn admit(
        &mut self,
        partition: &Partition,
        to: &[BrokerId],
        max_percent: u32,
        accepts_unknown: bool,
    ) -> Result<(), DiskWait> {
        let (sizes, bytes) = (self.sizes, self.sizes.partition_bytes(partition));
        let charge = bytes.unwrap_or_else(|| sizes.largest_bytes(partition.key()));
        let partitions = u32::try_from(self.image.counts().partitions).unwrap_or(u32::MAX);
        let max_age = REPORT_AGE_MAX + REPORT_AGE_PER_PARTITION * partitions;
        let is_limited = max_percent < NO_LIMIT;
        let accepts_unknown = accepts_unknown || !sizes.is_collected;
        let added = || to.iter().copied().filter(|id| !partition.is_replica(*id));
        for broker in added().filter(|_| is_limited) {
            let disks = self.disks(broker).map(|it| &*it);
            if !accepts_unknown && disks.is_none_or(|it| sizes.age_of(it.report) > max_age) {
                return Err(DiskWait::UnknownSpace(broker));
            }
            if !accepts_unknown && bytes.is_none() {
                return Err(DiskWait::UnknownSize);
            }
            if let Some(disks) = disks {
                disks.check(broker, disks.worst(charge), max_percent)?;
            }
        }
        for broker in added() {
            if let Some(disks) = self.disks(broker) {
                disks.unplaced.push(charge);
            }
        }
        for broker in partition.target().iter().filter(|id| !to.contains(id)) {
            if let Some(disks) = self.disks(*broker) {
                disks.release(partition.key());
            }
        }
        Ok(())
    }

    /// Returns `None` if the broker's space is unknown.
    fn disks(&mut self, id: BrokerId) -> Option<&mut Disks<'a>> {
        let (image, sizes, moving) = (self.image, self.sizes, &mut self.moving);
        let report = sizes.broker(id).filter(|it| it.space.is_some())?;
        Some(self.brokers.entry(id).or_insert_with(|| {
            // A copy that has ended since the report is neither moving nor part of its used space.
            let mut keys = moving.remove(&id).unwrap_or_default();
            keys.extend(&report.incomplete);
            keys.extend(report.assigned.changes_on(id, &image.replica_index()));
            let mut disks = Disks::new(report);
            for key in keys {
                let partition = image.partition(key.0, key.1).filter(|it| it.is_replica(id));
                if partition.is_none_or(|it| !it.target().contains(&id)) {
                    disks.release(key);
                }
                if let Some(partition) = partition
                    && !has_failed(image, partition, id)
                {
                    disks.charge(key, sizes.largest_bytes(key));
                }
            }
            disks
        }))
    }
}

impl<'a> Disks<'a> {
    fn new(report: &'a Report) -> Self {
        let directories = report.directories.iter().enumerate();
        let open = directories.filter(|(_, it)| !it.is_offline && !it.is_cordoned);
        let mut open: Vec<_> = open.map(|(at, _)| (at, report.pool_of(at))).collect();
        // If all directories are cordoned, Kafka uses the first.
        if open.is_empty() {
            open.push((report.pools[0].directories[0], 0));
        }
        Self {
            report,
            open,
            used: report
                .pools
                .iter()
                .map(|it| it.space.used_bytes().into())
                .collect(),
            unplaced: Vec::new(),
            leaving: vec![0; report.directories.len()],
        }
    }

    fn charge(&mut self, key: PartitionKey, bytes: u64) {
        if let Some((held, directory)) = self.report.locate(key) {
            self.used[self.report.pool_of(directory)] += u128::from(bytes.saturating_sub(held));
        } else {
            self.unplaced.push(bytes);
        }
    }

    fn release(&mut self, key: PartitionKey) {
        if let Some((_, directory)) = self.report.replica(key) {
            self.leaving[directory] += 1;
        }
    }

    /// Returns the most bytes that each pool can end up with, if it can get a new replica at all.
    /// For that, it loses its leaving logs first, wins every tie, and gets the largest replicas.
    fn worst(&self, bytes: u64) -> impl Iterator<Item = (usize, u128)> {
        let mut arrivals = self.unplaced.clone();
        arrivals.push(bytes);
        arrivals.sort_unstable();
        (0..self.used.len()).filter_map(move |pool| {
            let rank = |&(at, its_pool): &(usize, usize)| {
                let gone = if its_pool == pool {
                    self.leaving[at]
                } else {
                    0
                };
                (
                    self.report.directories[at].logs.saturating_sub(gone),
                    its_pool != pool,
                )
            };
            let mut ranks: Vec<(u64, bool)> = self.open.iter().map(rank).collect();
            let mut count = 0;
            for _ in &arrivals {
                let (logs, is_elsewhere) = ranks.iter_mut().min()?;
                *logs += 1;
                count += usize::from(!*is_elsewhere);
            }
            let largest = arrivals.iter().rev().take(count).map(|it| u128::from(*it));
            (count > 0).then(|| (pool, self.used[pool] + largest.sum::<u128>()))
        })
    }

    /// Returns the highest percentage among pools with the given bytes, and its pool.
    fn fullest(&self, usage: impl Iterator<Item = (usize, u128)>) -> Option<(u64, usize)> {
        let capacity = |pool: usize| self.report.pools[pool].space.capacity_bytes;
        usage
            .map(|(pool, used)| (percent(used, capacity(pool)), pool))
            .max()
    }

    fn check(
        &self,
        broker: BrokerId,
        usage: impl Iterator<Item = (usize, u128)>,
        max_percent: u32,
    ) -> Result<(), DiskWait> {
        match self.fullest(usage) {
            Some((percent, pool)) if percent > u64::from(max_percent) => {
                let path = self.report.path_of(pool);
                Err(DiskWait::Full {
                    broker,
                    path,
                    percent,
                    max_percent,
                })
            }
            _ => Ok(()),
        }
    }
}

/// A replica in an offline directory copies nothing.
fn has_failed(image: &Image, partition: &Partition, broker: BrokerId) -> bool {
    image.offline_replicas(partition).any(|it| it.0 == broker)
}

/// Rounds up, so that a disk beyond the limit never appears to be at it.
fn percent(used: u128, capacity: u64) -> u64 {
    u64::try_from((used * 100).div_ceil(capacity.max(1).into())).unwrap_or(u64::MAX)
}
