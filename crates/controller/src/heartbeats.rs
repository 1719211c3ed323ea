//! What a broker's heartbeat proves about the partition rows that it has read.

use std::collections::BTreeMap;

use dmq_metadata::{BrokerId, Image, Partition, PartitionEpoch};

/// Brokers that have sent a heartbeat, each with the end of the metadata that it had applied.
pub type Heartbeats = BTreeMap<BrokerId, u64>;

/// A version of a partition's row, and the metadata's end when the controller first saw it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SeenRow {
    epoch: PartitionEpoch,
    offset: u64,
}

impl SeenRow {
    /// Keeps the `earlier` observation if the row has not changed since.
    pub(crate) fn observe(earlier: Option<Self>, image: &Image, row: &Partition) -> Self {
        let (epoch, offset) = (row.partition_epoch, image.kafka_offset());
        let earlier = earlier.filter(|seen| seen.epoch == epoch);
        earlier.unwrap_or(Self { epoch, offset })
    }

    pub(crate) fn is_read_by(self, image: &Image, heartbeats: &Heartbeats, id: BrokerId) -> bool {
        // An offset beyond the log's end belongs to another history.
        let fresh = self.offset..=image.kafka_offset();
        heartbeats.get(&id).is_some_and(|it| fresh.contains(it))
    }
}
