//! Topic and partition health, for administrators and their tools.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::query::Consistency;
use super::topics::{PartitionResponse, TopicSummary};

/// Maximum number of topics in a summary.
pub const TOPICS_MAX: u32 = 100_000;

/// Query parameters of `GET /summary`.
///
/// Kept unchanged for programs written against 0.1.0. [`super::health::ClusterSummaryQuery`] has
/// all current parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct SummaryQuery {
    /// Read consistency. Default: `local`.
    #[param(inline)]
    pub consistency: Option<Consistency>,
    /// Wait until this node has applied this index.
    pub min_index: Option<u64>,
    /// Timeout in milliseconds. Range: 1 to 60000. Default: 5000.
    pub timeout_ms: Option<u64>,
    /// Maximum number of topics to return. Range: 1 to 100000. Default: 100.
    pub limit: Option<u32>,
    /// Return only topics whose names contain this string, ignoring case.
    pub search: Option<String>,
}

/// The basic fields of the response to `GET /summary`. [`super::health::ClusterSummary`] has all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// Number of topics in the cluster.
    pub total_topics: u64,
    /// Number of partitions in the cluster.
    pub total_partitions: u64,
    /// Number of partitions in the cluster that have no leader.
    pub offline_partitions: u64,
    /// Number of under-replicated partitions in the cluster.
    pub under_replicated_partitions: u64,
    /// Estimated memory used by the metadata on each node, in bytes.
    #[serde(default)]
    pub state_bytes: u64,
    /// The limit on `stateBytes`, which is the smallest budget among the voters. Null if there is
    /// no limit.
    #[serde(default)]
    pub state_budget_bytes: Option<u64>,
    /// Number of topics that match `search`.
    pub matching_topics: u64,
    /// The matching topics, by default with the worst-affected first.
    pub topics: Vec<TopicHealth>,
}

/// A topic and the number of its partitions that need attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopicHealth {
    /// The topic's name, ID and size.
    #[serde(flatten)]
    pub topic: TopicSummary,
    /// Number of partitions that have no leader.
    pub offline_partitions: u32,
    /// Number of under-replicated partitions.
    pub under_replicated_partitions: u32,
}

/// Query parameters of `GET /partitions`.
///
/// Kept unchanged for programs written against 0.1.0. [`super::health::PartitionStatusQuery`] has
/// all current parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct ListPartitionsQuery {
    /// Read consistency. Default: `local`.
    #[param(inline)]
    pub consistency: Option<Consistency>,
    /// Wait until this node has applied this index.
    pub min_index: Option<u64>,
    /// Timeout in milliseconds. Range: 1 to 60000. Default: 5000.
    pub timeout_ms: Option<u64>,
    /// Maximum number of partitions to return. Range: 1 to 10000. Default: 100.
    pub limit: Option<u32>,
    /// Return partitions after this one, for example `orders:3`. Pass the `next` value of the
    /// previous page.
    pub after: Option<String>,
    /// List partitions that have no leader. If no filter is set, all partitions are listed.
    pub offline: Option<bool>,
    /// List partitions whose ISR is smaller than their replica set before any reassignment.
    pub under_replicated: Option<bool>,
    /// List partitions with fewer in-sync replicas than `min.insync.replicas`.
    pub under_min_isr: Option<bool>,
    /// List partitions that are being reassigned.
    pub reassigning: Option<bool>,
    /// Pin the current state so that later pages are consistent with this one. The pin expires
    /// after 60 s without use.
    pub pin: Option<bool>,
    /// Read from a pinned state. Pass the `X-Metadata-Index` of the page requested with `pin`, and
    /// send the request to the same node.
    pub at_index: Option<u64>,
}

/// A page of partitions, ordered by topic name and partition number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PartitionList {
    /// The partitions on this page.
    pub partitions: Vec<TopicPartition>,
    /// The `after` value for the next page, or null on the last page.
    pub next: Option<String>,
}

/// A partition with the name of its topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopicPartition {
    /// Topic name.
    pub topic_name: String,
    /// The partition's state.
    #[serde(flatten)]
    pub partition: PartitionResponse,
}
