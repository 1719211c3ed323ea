//! Topic and partition health, for administrators and their tools.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::topics::{PartitionResponse, TopicSummary};

/// Maximum number of topics in a summary.
pub const TOPICS_MAX: u32 = 100_000;

/// Query parameters of `GET /summary`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct SummaryQuery {
    /// Maximum number of topics to return. Range: 1 to 100000. Default: 100.
    pub limit: Option<u32>,
    /// Number of matching topics to skip. Default: 0.
    pub offset: Option<u32>,
    /// Return only topics whose names contain this string, ignoring case.
    pub search: Option<String>,
    /// The order of the topics. Default: `health`.
    #[param(inline)]
    pub sort: Option<TopicOrder>,
    /// Reverse the order. Ties are still sorted by name.
    pub descending: Option<bool>,
}

/// The order of the topics in a summary. Ties are always sorted by name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum TopicOrder {
    /// The worst-affected topics first.
    #[default]
    Health,
    /// By name.
    Name,
    /// By number of partitions, fewest first.
    Partitions,
    /// By replication factor, lowest first.
    ReplicationFactor,
}

/// Response to `GET /summary`. A partition is counted under every state that it is in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Summary {
    /// Number of topics in the cluster.
    pub total_topics: u64,
    /// Number of partitions in the cluster.
    pub total_partitions: u64,
    /// Number of partitions that have no leader.
    pub offline_partitions: u64,
    /// Number of partitions whose ISR is smaller than the replica set, not counting replicas that
    /// are being added.
    pub under_replicated_partitions: u64,
    /// Number of partitions that are offline or whose ISR is below its minimum size.
    pub under_min_isr_partitions: u64,
    /// Number of partitions that are being reassigned.
    pub reassigning_partitions: u64,
    /// Estimated memory used by the metadata on each node, in bytes.
    pub state_bytes: u64,
    /// The limit on `stateBytes`, which is the smallest budget among the voters. Null if there is
    /// no limit.
    pub state_budget_bytes: Option<u64>,
    /// Number of topics that match `search`.
    pub matching_topics: u64,
    /// One page of the matching topics.
    pub topics: Vec<TopicStatus>,
}

/// A topic and the number of its partitions in each state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct TopicStatus {
    /// The topic's name, ID and size.
    #[serde(flatten)]
    pub topic: TopicSummary,
    /// Number of partitions that have no leader.
    pub offline_partitions: u32,
    /// Number of under-replicated partitions.
    pub under_replicated_partitions: u32,
    /// Number of partitions that are offline or whose ISR is below its minimum size.
    pub under_min_isr_partitions: u32,
    /// Number of partitions that are being reassigned.
    pub reassigning_partitions: u32,
}

impl TopicStatus {
    /// Creates the status of a topic whose partitions are all in sync.
    pub fn new(topic: TopicSummary) -> Self {
        Self {
            topic,
            offline_partitions: 0,
            under_replicated_partitions: 0,
            under_min_isr_partitions: 0,
            reassigning_partitions: 0,
        }
    }
}

/// Query parameters of `GET /partitions` and `GET /reassignments`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct ListPartitionsQuery {
    /// Maximum number of partitions to return. Range: 1 to 10000. Default: 100.
    pub limit: Option<u32>,
    /// Return partitions after this one, for example `orders:3`. Pass the `next` value of the
    /// previous page.
    pub after: Option<String>,
    /// List partitions that have no leader. If no state is selected, all partitions are listed.
    pub offline: Option<bool>,
    /// List partitions whose ISR is smaller than the replica set, not counting replicas that are
    /// being added.
    pub under_replicated: Option<bool>,
    /// List partitions that are offline or whose ISR is below its minimum size.
    pub under_min_isr: Option<bool>,
    /// List partitions that are being reassigned.
    pub reassigning: Option<bool>,
    /// Restrict the list to partitions that have a replica on this broker.
    pub broker: Option<u32>,
    /// Restrict the list to the topic with this name.
    pub topic: Option<String>,
    /// Pin the current state so that later pages are consistent with this one. The pin expires
    /// after 60 s without use.
    pub pin: Option<bool>,
    /// Read from a pinned state. Pass the `X-Metadata-Index` of the page requested with `pin`, and
    /// send the request to the same node.
    pub at_index: Option<u64>,
}

/// A page of partitions with their states, ordered by topic name and partition number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct PartitionList {
    /// The partitions on this page.
    pub partitions: Vec<PartitionStatus>,
    /// The `after` value for the next page, or null on the last page.
    pub next: Option<String>,
}

/// A partition with its topic and state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct PartitionStatus {
    /// Topic name.
    pub topic_name: String,
    /// The partition's leader and replicas.
    #[serde(flatten)]
    pub partition: PartitionResponse,
    /// The most severe state that the partition is in.
    pub state: PartitionState,
    /// The topic's `min.insync.replicas`, capped at the number of replicas of this partition.
    pub min_insync_replicas: u32,
}

impl PartitionStatus {
    /// Creates a row of the partition list.
    pub fn new(
        topic_name: String,
        partition: PartitionResponse,
        state: PartitionState,
        min_insync_replicas: u32,
    ) -> Self {
        Self {
            topic_name,
            partition,
            state,
            min_insync_replicas,
        }
    }
}

/// The most severe state that a partition is in. Variants are ordered from most to least severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum PartitionState {
    /// The partition has no leader.
    Offline,
    /// The ISR is too small for writes with `acks=all`.
    UnderMinIsr,
    /// The ISR is smaller than the replica set, not counting replicas that are being added.
    UnderReplicated,
    /// A reassignment is in progress.
    Reassigning,
    /// None of the other states applies.
    InSync,
}

impl fmt::Display for PartitionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Offline => "Offline",
            Self::UnderMinIsr => "UnderMinIsr",
            Self::UnderReplicated => "UnderReplicated",
            Self::Reassigning => "Reassigning",
            Self::InSync => "InSync",
        })
    }
}
