//! How far the reassignments have come, and what an interrupted run has left behind.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::plans::BrokerThrottle;

/// Response to `GET /reassignments/progress`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Progress {
    /// Why no size is known, and what to do about it. Null if any is known.
    pub unknown_reason: Option<String>,
    /// Number of partitions that are moving.
    pub moving_partitions: u64,
    /// The sum of their copies.
    #[serde(flatten)]
    pub copy: CopyProgress,
    /// The first 1000 of them. Stuck moves come first, and then the oldest.
    pub moves: Vec<MoveProgress>,
    /// The cordoned brokers that still have replicas, ordered by ID. A drain cordons its brokers,
    /// so this is what it has left to do.
    pub cordoned_brokers: Vec<CordonedBroker>,
    /// The brokers that set their own replication rate, ordered by ID.
    pub throttles: Vec<BrokerThrottle>,
    /// Number of topics that set a list of throttled replicas.
    pub throttled_topics: u64,
}

/// How far new replicas have caught up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct CopyProgress {
    /// The size of the new replicas once they have caught up. Null if unknown.
    pub bytes: Option<u64>,
    /// How much of that has been copied. Null if unknown.
    pub copied_bytes: Option<u64>,
    /// The recent rate of copying. Null if unknown.
    pub bytes_per_second: Option<u64>,
    /// Estimated time left, in milliseconds. Null if unknown, or if the replicas are not gaining.
    pub remaining_ms: Option<u64>,
}

/// The reassignment of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct MoveProgress {
    /// Topic name.
    pub topic_name: String,
    /// Partition number.
    pub partition_id: u32,
    /// The replicas that are being added.
    pub adding_replicas: Vec<u32>,
    /// The replicas that are being removed.
    pub removing_replicas: Vec<u32>,
    /// The brokers that are down and that the move waits for. The move is stuck unless this is
    /// empty.
    pub down_brokers: Vec<u32>,
    /// How long the responding node has seen the move, in milliseconds.
    pub age_ms: u64,
    /// How far the new replicas have caught up.
    #[serde(flatten)]
    pub copy: CopyProgress,
}

/// A cordoned broker that still has replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct CordonedBroker {
    /// Broker ID.
    pub id: u32,
    /// Number of its replicas.
    pub replicas: u64,
    /// Number of those that a reassignment is removing.
    pub leaving_replicas: u64,
    /// Total size of its replicas. Null if unknown.
    pub bytes: Option<u64>,
}
