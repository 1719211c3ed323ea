//! What a Kafka broker reports about its log directories. These are observations, so they never
//! enter the log.

use imbl::OrdSet;
use imbl::ordset::DiffItem;

use super::ids::BrokerId;
use super::partition::PartitionKey;

/// The capacity and free space of one or more volumes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    pub capacity_bytes: u64,
    pub free_bytes: u64,
}

impl Space {
    pub fn used_bytes(self) -> u64 {
        self.capacity_bytes.saturating_sub(self.free_bytes)
    }
}

/// One log directory. Kafka does not report its ID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directory {
    pub path: String,
    pub is_offline: bool,
    pub is_cordoned: bool,
    pub space: Option<Space>,
    /// The number of reported logs, including stray ones and moves between directories.
    pub logs: u64,
    /// The size of those logs.
    pub log_bytes: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogDirs {
    /// Includes the offline ones.
    pub directories: Vec<Directory>,
    /// The broker's assigned replicas, each with its size and its position in `directories`.
    pub replicas: Vec<(PartitionKey, u64, u16)>,
}

/// Which broker had which replica in an image. Unlike that image, it keeps no partition in memory.
#[derive(Clone, Debug, Default)]
pub struct ReplicaIndex(pub(crate) OrdSet<(BrokerId, PartitionKey)>);

impl ReplicaIndex {
    pub fn contains(&self, broker: BrokerId, key: PartitionKey) -> bool {
        self.0.contains(&(broker, key))
    }

    /// Returns the replicas that `broker` has gained or lost. Images share what is unchanged, so
    /// the time depends on the number of changes.
    pub fn changes_on(&self, broker: BrokerId, later: &Self) -> Vec<PartitionKey> {
        let changed = self.0.diff(&later.0).filter_map(|item| match item {
            DiffItem::Add(&(id, key)) | DiffItem::Remove(&(id, key)) => {
                (id == broker).then_some(key)
            }
        });
        changed.collect()
    }
}
