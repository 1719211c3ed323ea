//! What one broker has reported, in a compact form.

use std::time::{Duration, Instant};

use dmq_kafka::client::log_dirs::{Directory, LogDirs, Space};
use dmq_metadata::{PartitionId, PartitionKey, TopicId};

/// The sizes of a broker's replicas and volumes at one time.
#[derive(Clone, Debug)]
pub struct Report {
    /// The volumes of its online log directories. Whatever a move has copied so far is not free.
    pub space: Option<Space>,
    /// Like `space`, without the volumes whose directories are all cordoned. New replicas go here.
    pub open_space: Option<Space>,
    pub directories: Vec<Directory>,
    /// When the request was sent.
    pub(super) asked_at: Instant,
    total_bytes: u64,
    /// In order, each with the position of its first replica in `partitions` and `bytes`.
    topics: Box<[(TopicId, u32)]>,
    partitions: Box<[PartitionId]>,
    bytes: Box<[u64]>,
}

impl Report {
    /// Of several sizes for one partition, the largest counts.
    pub fn new(mut replicas: Vec<(PartitionKey, u64)>, space: Option<Space>) -> Self {
        replicas.sort_unstable_by(|left, right| left.0.cmp(&right.0).then(right.1.cmp(&left.1)));
        replicas.dedup_by_key(|(key, _)| *key);
        let topics = replicas.iter().map(|((topic, _), _)| *topic);
        let mut topics: Vec<(TopicId, u32)> = topics.zip(0..).collect();
        topics.dedup_by_key(|(topic, _)| *topic);
        let bytes: Box<[u64]> = replicas.iter().map(|(_, bytes)| *bytes).collect();
        Self {
            space,
            open_space: space,
            directories: Vec::new(),
            asked_at: Instant::now(),
            total_bytes: bytes.iter().copied().fold(0, u64::saturating_add),
            topics: topics.into(),
            partitions: replicas.iter().map(|((_, id), _)| *id).collect(),
            bytes,
        }
    }

    pub fn age(&self) -> Duration {
        self.asked_at.elapsed()
    }

    /// Returns the total size of the broker's replicas, including incomplete ones.
    pub fn total_bytes(&self) -> u64 {
        self.total_bytes
    }

    /// Returns the size of a replica. For one that a move is adding, that is what has been copied.
    pub fn replica_bytes(&self, (topic, partition): PartitionKey) -> Option<u64> {
        let topics = &self.topics;
        let at = topics.binary_search_by_key(&topic, |(id, _)| *id).ok()?;
        let start = topics[at].1 as usize;
        let end = (topics.get(at + 1)).map_or(self.bytes.len(), |(_, next)| *next as usize);
        let offset = self.partitions[start..end].binary_search(&partition).ok()?;
        Some(self.bytes[start + offset])
    }
}

impl From<LogDirs> for Report {
    fn from(found: LogDirs) -> Self {
        Self {
            open_space: found.open_space,
            directories: found.directories,
            ..Self::new(found.replicas, found.space)
        }
    }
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

    /// One of 100 brokers that hold a million partitions with three replicas. `docs/reference/limits.md`
    /// states the results.
    #[test]
    fn report_takes_at_most_32_bytes_per_replica() {
        for (per_topic, bytes) in [(100, 366_000), (3, 560_000), (1, 960_000)] {
            let replicas = (0..30_000).map(|at| (key(at / per_topic, at % per_topic), 1));
            let it = Report::new(replicas.collect(), None);
            let heap = size_of_val(&*it.topics) + size_of_val(&*it.partitions);
            assert_eq!(heap + size_of_val(&*it.bytes), bytes);
        }
    }
}
