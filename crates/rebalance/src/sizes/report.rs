//! What one broker has reported, in a compact form.

use std::time::Duration;

use dmq_metadata::log_dirs::{Directory, LogDirs, ReplicaIndex, Space};
use dmq_metadata::{BrokerId, Image, PartitionId, PartitionKey, TopicId};

/// A broker measures its directories one after another, so the free space of one pool can differ
/// between them by this share of its capacity.
const DRIFT_DIVISOR: u64 = 1_000;

/// The sizes of a broker's replicas and volumes at one time.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The volumes of its online log directories. Whatever a move has copied so far is not free.
    pub space: Option<Space>,
    pub directories: Vec<Directory>,
    /// When the request was sent.
    pub asked_at: Duration,
    /// Empty if the space of any online directory is unknown.
    pub(crate) pools: Vec<Pool>,
    /// The replicas that were assigned when the request was sent.
    pub(crate) assigned: ReplicaIndex,
    /// The broker's assigned replicas that were missing or out of sync, in order.
    pub(crate) incomplete: Vec<PartitionKey>,
    broker: BrokerId,
    total_bytes: u64,
    /// In order, each with the position of its first replica in the other three lists.
    topics: Box<[(TopicId, u32)]>,
    partitions: Box<[PartitionId]>,
    bytes: Box<[u64]>,
    locations: Box<[u16]>,
}

/// The online directories that share their free space.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pool {
    pub(crate) directories: Vec<usize>,
    pub(crate) space: Space,
    /// The free bytes that it has lost per second since the previous report.
    pub(crate) fill_rate: u64,
    /// The same without the growth of its copies, for the latest intervals.
    other_rates: [u64; 8],
}

impl Pool {
    /// Returns how fast producers and other writers fill it. A single burst can span two intervals,
    /// so the highest two do not count.
    pub(crate) fn other_rate(&self) -> u64 {
        let mut rates = self.other_rates;
        rates.sort_unstable();
        let [steady @ .., _, _] = rates;
        steady.into_iter().fold(0, u64::saturating_add) / steady.len() as u64
    }
}

impl Report {
    /// Returns the report of a broker with one directory.
    pub fn new(replicas: Vec<(PartitionKey, u64)>, space: Option<Space>) -> Self {
        let directory = space.map(|_| Directory {
            space,
            ..Directory::default()
        });
        Self::from(LogDirs {
            directories: directory.into_iter().collect(),
            replicas: replicas.into_iter().map(|it| (it.0, it.1, 0)).collect(),
        })
    }

    /// Returns a report of all of a broker's replicas. `image` must predate the request. A forecast
    /// then only has to look at what was incomplete in it, or has changed since.
    pub fn of(found: LogDirs, image: &Image, broker: BrokerId) -> Self {
        let assigned = image.partitions_on_any(&[broker]);
        let keys: Vec<PartitionKey> = assigned.iter().map(|it| it.key()).collect();
        Self::sample(found, image, broker, &keys)
    }

    /// Like [`Self::of`], for a request that asked only for `keys`, which are in order.
    pub fn sample(found: LogDirs, image: &Image, broker: BrokerId, keys: &[PartitionKey]) -> Self {
        let mut report = Self::from(found);
        let is_incomplete = |key: &PartitionKey| {
            let partition = image.partition(key.0, key.1);
            partition.is_some_and(|it| !it.is_in_sync(broker)) || report.replica(*key).is_none()
        };
        report.incomplete = keys.iter().copied().filter(is_incomplete).collect();
        (report.broker, report.assigned) = (broker, image.replica_index());
        report
    }

    /// Records when the report was requested, and how fast the disks have filled since `previous`.
    pub fn stamp(&mut self, asked_at: Duration, previous: Option<&Self>) {
        self.asked_at = asked_at;
        let Some(previous) = previous.filter(|it| it.space.and(self.space).is_some()) else {
            return;
        };
        let elapsed = asked_at.saturating_sub(previous.asked_at).as_millis();
        let rate = |bytes: u64| {
            let rate = (u128::from(bytes) * 1000).checked_div(elapsed);
            u64::try_from(rate.unwrap_or(0)).unwrap_or(u64::MAX)
        };
        // The last bytes of a copy that has ended would be mistaken for a producer's.
        let changes = previous.assigned.changes_on(self.broker, &self.assigned);
        let is_steady = changes.is_empty() && self.incomplete == previous.incomplete;
        let mut copied = vec![0_u64; self.pools.len()];
        for key in &self.incomplete {
            if let Some((bytes, directory)) = self.replica(*key) {
                let grown = bytes.saturating_sub(previous.replica_bytes(*key).unwrap_or(0));
                let sum = &mut copied[self.pool_of(directory)];
                *sum = sum.saturating_add(grown);
            }
        }
        for (pool, copied) in self.pools.iter_mut().zip(copied) {
            let before = &previous.pools[previous.pool_of(pool.directories[0])];
            let lost = (before.space.free_bytes).saturating_sub(pool.space.free_bytes);
            (pool.fill_rate, pool.other_rates) = (rate(lost), before.other_rates);
            if is_steady {
                pool.other_rates.rotate_right(1);
                pool.other_rates[0] = rate(lost.saturating_sub(copied));
            }
        }
    }

    /// Returns the total size of the broker's replicas, including incomplete ones.
    pub fn total_bytes(&self) -> u64 {
        self.total_bytes
    }

    /// Returns the size of a replica. For one that a move is adding, that is what has been copied.
    pub fn replica_bytes(&self, partition: PartitionKey) -> Option<u64> {
        self.replica(partition).map(|(bytes, _)| bytes)
    }

    /// Returns the size and directory of a replica.
    pub(crate) fn replica(&self, (topic, partition): PartitionKey) -> Option<(u64, usize)> {
        let topics = &self.topics;
        let at = topics.binary_search_by_key(&topic, |(id, _)| *id).ok()?;
        let start = topics[at].1 as usize;
        let end = (topics.get(at + 1)).map_or(self.bytes.len(), |(_, next)| *next as usize);
        let at = start + self.partitions[start..end].binary_search(&partition).ok()?;
        Some((self.bytes[at], self.locations[at].into()))
    }

    /// Like [`Self::replica`], but also for one that has yet to appear in the broker's only pool.
    pub(crate) fn locate(&self, partition: PartitionKey) -> Option<(u64, usize)> {
        match self.pools.as_slice() {
            [] => None,
            [only] => self.replica(partition).or(Some((0, only.directories[0]))),
            _ => self.replica(partition),
        }
    }

    /// Returns the pool of an online directory.
    pub(crate) fn pool_of(&self, directory: usize) -> usize {
        let mut pools = self.pools.iter();
        pools
            .position(|it| it.directories.contains(&directory))
            .unwrap_or(0)
    }

    /// Names a pool by its first directory.
    pub(crate) fn path_of(&self, pool: usize) -> String {
        self.directories[self.pools[pool].directories[0]]
            .path
            .clone()
    }
}

impl From<LogDirs> for Report {
    /// Of several sizes for one partition, the largest counts.
    fn from(found: LogDirs) -> Self {
        let mut replicas = found.replicas;
        replicas.sort_unstable_by(|left, right| left.0.cmp(&right.0).then(right.1.cmp(&left.1)));
        replicas.dedup_by_key(|it| it.0);
        let topics = replicas.iter().map(|((topic, _), ..)| *topic);
        let mut topics: Vec<(TopicId, u32)> = topics.zip(0..).collect();
        topics.dedup_by_key(|(topic, _)| *topic);
        let pools = pools(&found.directories).unwrap_or_default();
        Self {
            space: pools.iter().map(|it| it.space).reduce(|sum, it| Space {
                capacity_bytes: sum.capacity_bytes.saturating_add(it.capacity_bytes),
                free_bytes: sum.free_bytes.saturating_add(it.free_bytes),
            }),
            directories: found.directories,
            pools,
            total_bytes: replicas.iter().map(|it| it.1).fold(0, u64::saturating_add),
            topics: topics.into(),
            partitions: replicas.iter().map(|((_, id), ..)| *id).collect(),
            bytes: replicas.iter().map(|it| it.1).collect(),
            locations: replicas.iter().map(|it| it.2).collect(),
            ..Self::default()
        }
    }
}

/// Kafka does not identify volumes, so directories with almost the same free space count as one
/// pool. If that is wrong, it understates the free space.
fn pools(directories: &[Directory]) -> Option<Vec<Pool>> {
    let mut pools: Vec<Pool> = Vec::new();
    for (at, directory) in directories.iter().enumerate().filter(|it| !it.1.is_offline) {
        let space = directory.space?;
        let (capacity, used) = (space.capacity_bytes, space.used_bytes());
        let drift = capacity / DRIFT_DIVISOR;
        // The size of the logs in those of a pool's directories that may be on this file system.
        let twin_bytes = |pool: &Pool| {
            let members = pool.directories.iter().map(|it| &directories[*it]);
            let twins =
                members.filter(|it| it.space.is_some_and(|it| it.capacity_bytes == capacity));
            twins.map(|it| it.log_bytes).reduce(u64::saturating_add)
        };
        // Two evenly filled disks look alike, but the logs of both do not fit into one's usage.
        let fits =
            |bytes: u64| bytes.saturating_add(directory.log_bytes) <= used.saturating_add(drift);
        let shared = pools.iter_mut().find(|pool| {
            pool.space.free_bytes.abs_diff(space.free_bytes) <= drift
                && twin_bytes(pool).is_none_or(fits)
        });
        if let Some(pool) = shared {
            // The capacity of a ZFS dataset is its own usage plus the free space of its pool.
            if twin_bytes(pool).is_none() {
                pool.space.capacity_bytes = pool.space.capacity_bytes.saturating_add(used);
            }
            pool.directories.push(at);
        } else {
            pools.push(Pool {
                directories: vec![at],
                space,
                ..Pool::default()
            });
        }
    }
    Some(pools)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use uuid::Uuid;

    use super::*;

    fn key(topic: u32, partition: u32) -> PartitionKey {
        (
            TopicId(Uuid::from_u128(topic.into())),
            PartitionId(partition),
        )
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn report_agrees_with_a_map(rows in prop::collection::vec((0..5_u32, 0..5_u32, 0..99_u64), 0..30)) {
            let rows: Vec<_> = rows.iter().map(|it| (key(it.0, it.1), it.2)).collect();
            let mut largest = BTreeMap::new();
            for (key, bytes) in &rows {
                let known = largest.entry(*key).or_insert(0);
                *known = (*known).max(*bytes);
            }
            let report = Report::new(rows, None);
            prop_assert_eq!(report.total_bytes(), largest.values().sum::<u64>());
            for key in (0..36).map(|at| key(at / 6, at % 6)) {
                prop_assert_eq!(report.replica_bytes(key), largest.get(&key).copied());
            }
        }
    }

    #[test]
    fn shared_free_space_counts_once() {
        let directory = |(capacity_bytes, free_bytes, log_bytes)| Directory {
            space: (capacity_bytes > 0).then_some(Space {
                capacity_bytes,
                free_bytes,
            }),
            log_bytes,
            ..Directory::default()
        };
        for (second, expected, case) in [
            ((10_000, 3_995, 3_000), Some((10_000, 4_000)), "one volume"),
            ((10_000, 4_000, 6_000), Some((20_000, 8_000)), "even disks"),
            ((10_000, 5_000, 100), Some((20_000, 9_000)), "uneven disks"),
            ((5_000, 4_000, 2_500), Some((11_000, 4_000)), "ZFS datasets"),
            ((0, 0, 0), None, "unknown space"),
        ] {
            let offline = Directory {
                is_offline: true,
                ..Directory::default()
            };
            let report = Report::from(LogDirs {
                directories: vec![
                    directory((10_000, 4_000, 3_000)),
                    offline,
                    directory(second),
                ],
                replicas: Vec::new(),
            });
            let space = report.space.map(|it| (it.capacity_bytes, it.free_bytes));
            assert_eq!(space, expected, "{case}");
        }
    }

    /// One of 100 brokers that hold a million partitions with three replicas. `docs/reference/limits.md`
    /// states the results.
    #[test]
    fn report_takes_at_most_34_bytes_per_replica() {
        for (per_topic, bytes) in [(100, 426_000), (3, 620_000), (1, 1_020_000)] {
            let replicas = (0..30_000).map(|at| (key(at / per_topic, at % per_topic), 1));
            let it = Report::new(replicas.collect(), None);
            let heap = size_of_val(&*it.topics) + size_of_val(&*it.partitions);
            assert_eq!(
                heap + size_of_val(&*it.bytes) + size_of_val(&*it.locations),
                bytes
            );
        }
    }
}
