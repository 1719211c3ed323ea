//! Remembers what partitions were like before they went offline.
//!
//! An empty log shows that a partition had no records only if it is still the log from that time.
//! The partition's row does not say whether it is.

use std::collections::BTreeMap;
use std::sync::Arc;

use dmq_metadata::{Image, Partition, PartitionKey};

#[derive(Clone, Debug, Default)]
pub(super) struct Outages {
    previous: Option<Image>,
    /// For each offline partition, a row from when a replica had all committed records.
    rows: BTreeMap<PartitionKey, Arc<Partition>>,
}

impl Outages {
    pub(super) fn observe(&mut self, image: &Image) {
        let previous = self.previous.replace(image.clone());
        let earlier_row = |partition: &Arc<Partition>| {
            let key = partition.key();
            let last_seen = || previous.as_ref()?.partition(key.0, key.1);
            let row = self.rows.get(&key).or_else(last_seen).unwrap_or(partition);
            row.has_clean_replica().then(|| (key, Arc::clone(row)))
        };
        self.rows = image.offline_partitions().filter_map(earlier_row).collect();
    }

    /// Whether the last known leader has the directory that held all committed records. It does not
    /// if it only inherited that role from a broker that lost its disk.
    pub(super) fn has_original_log(&self, partition: &Partition) -> bool {
        let earlier = self.rows.get(&partition.key());
        let Some((earlier, leader)) = earlier.zip(partition.last_known_leader()) else {
            return false;
        };
        let had_records =
            earlier.has_committed_records(leader) || earlier.last_known_leader() == Some(leader);
        // Nothing shows the loss of an unassigned directory, so `apply` trusts it too.
        let directory = earlier.directory_of(leader);
        had_records && (directory.is_none() || directory == partition.directory_of(leader))
    }
}
