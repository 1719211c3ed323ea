//! The sizes that Kafka brokers report to the controller. They are observations, not metadata, so
//! each has an age and any of them can be unknown.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How full a move may leave a broker's disks by default, in percent.
pub const DEFAULT_MAX_DISK_PERCENT: u8 = 85;

/// Response to `GET /sizes`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct BrokerSizes {
    /// Why no size is known, and what to do about it. Null if any is known.
    pub unknown_reason: Option<String>,
    /// Every registered broker, ordered by ID.
    pub brokers: Vec<BrokerSize>,
}

/// The disk usage of a broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct BrokerSize {
    /// Broker ID.
    pub id: u32,
    /// Total size of its replicas. Null if unknown.
    pub bytes: Option<u64>,
    /// Capacity of the volumes that hold its online log directories. Null if unknown.
    pub capacity_bytes: Option<u64>,
    /// Free space on those volumes. Null if unknown.
    pub free_bytes: Option<u64>,
    /// Age of these figures, in milliseconds. Null if they are unknown.
    pub age_ms: Option<u64>,
    /// Why the latest request to the broker failed. Null if it succeeded.
    pub error: Option<String>,
}

/// Response to `GET /sizes/topics`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct TopicSizes {
    /// Why no size is known, and what to do about it. Null if any is known.
    pub unknown_reason: Option<String>,
    /// The topics whose size is known, ordered by name. With `partitions=true`, this includes
    /// those of which only some partitions are known, and their totals leave out the others.
    pub topics: Vec<TopicSize>,
}

/// The size of a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct TopicSize {
    /// Topic name.
    pub topic_name: String,
    /// Total size of one copy of each partition.
    pub bytes: u64,
    /// Total size of all replicas. One on a broker that is down counts with the partition's size.
    pub replica_bytes: u64,
    /// Age of the oldest figure, in milliseconds.
    pub age_ms: u64,
    /// The size of each partition, indexed by partition number, with null for an unknown one.
    /// Empty unless the request has `partitions=true`.
    pub partition_bytes: Vec<Option<u64>>,
}

/// Displays a number of bytes in decimal units with three significant digits, such as `1.15 GB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ByteSize(u64);

impl ByteSize {
    /// Wraps a number of bytes.
    pub fn new(bytes: u64) -> Self {
        Self(bytes)
    }
}

impl fmt::Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = u128::from(self.0);
        if bytes < 1000 {
            return f.pad(&format!("{bytes} B"));
        }
        let mut step = 10;
        let rounded = |step: u128| (bytes + step / 2) / step;
        while rounded(step) >= 1000 {
            step *= 10;
        }
        let (digits, position) = (rounded(step), step.ilog10() as usize - 1);
        let unit = ["kB", "MB", "GB", "TB", "PB", "EB"][position / 3];
        f.pad(&match position % 3 {
            0 => format!("{}.{:02} {unit}", digits / 100, digits % 100),
            1 => format!("{}.{} {unit}", digits / 10, digits % 10),
            _ => format!("{digits} {unit}"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_three_significant_digits() {
        for (bytes, text) in [
            (0, "0 B"),
            (999, "999 B"),
            (1000, "1.00 kB"),
            (9_996, "10.0 kB"),
            (115_400_000, "115 MB"),
            (999_500_000, "1.00 GB"),
            (u64::MAX, "18.4 EB"),
        ] {
            assert_eq!(ByteSize::new(bytes).to_string(), text);
        }
    }
}
