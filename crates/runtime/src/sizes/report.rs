//! What one broker has reported, in a compact form.

use std::time::Duration;

use dmq_metadata::{PartitionId, PartitionKey, TopicId};
use tokio::time::Instant;

/// The capacity and free space of one or more volumes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    pub capacity_bytes: u64,
    pub free_bytes: u64,
}

/// The sizes of a broker's replicas and volumes at one time.
#[derive(Clone, Debug)]
pub struct Report {
    /// The volumes of its online log directories. Whatever a move has copied so far is not free.
    pub space: Option<Space>,
    /// Like `space`, without the volumes whose directories are all cordoned. New replicas go here.
    pub open_space: Option<Space>,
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
