//! Where the replicas' logs of offline partitions end.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Response to `GET /log-ends`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct LogEndList {
    /// The replicas of the first 1000 offline partitions whose logs an unclean election compares.
    pub replicas: Vec<ReplicaLogEnd>,
    /// Number of additional such partitions.
    pub omitted_partitions: u64,
    /// Why this Kafka cluster does not compare logs. Null if it does, or does not serve Kafka.
    pub unknown_reason: Option<String>,
}

/// One replica of an offline partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ReplicaLogEnd {
    /// Topic name.
    pub topic_name: String,
    /// Partition number.
    pub partition_id: u32,
    /// Broker ID.
    pub broker_id: u32,
    /// The last leader epoch in its log. Null if that is unknown or has no records.
    pub last_epoch: Option<u32>,
    /// The offset after its last record. Null if unknown.
    pub end_offset: Option<u64>,
    /// The first offset of a gap, from which a power cut has taken records. Null if none was found.
    pub gap_offset: Option<u64>,
    /// Why the log end is unknown.
    pub error: Option<String>,
    /// Whether an unclean election would choose this replica now.
    pub is_chosen: bool,
}
