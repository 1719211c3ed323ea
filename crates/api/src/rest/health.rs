//! Partition states, the controller's verdict on the quorum, and health events.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::query::Consistency;
use super::summary::{TopicHealth, TopicPartition};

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

/// A partition with its state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PartitionStatus {
    /// The partition and the name of its topic.
    #[serde(flatten)]
    pub row: TopicPartition,
    /// The most severe state that the partition is in.
    pub state: PartitionState,
    /// The topic's `min.insync.replicas`, capped at the number of replicas of this partition. Older
    /// releases do not report it, and the Rust client then sets it to 0.
    pub min_insync_replicas: u32,
}

/// Accepts the rows of older releases too, which have no state.
impl<'de> Deserialize<'de> for PartitionStatus {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Received {
            #[serde(flatten)]
            row: TopicPartition,
            state: Option<PartitionState>,
            #[serde(default)]
            min_insync_replicas: u32,
        }
        let received = Received::deserialize(deserializer)?;
        Ok(Self {
            state: received
                .state
                .unwrap_or_else(|| inferred_state(&received.row)),
            min_insync_replicas: received.min_insync_replicas,
            row: received.row,
        })
    }
}

/// Infers the state from a row alone, which does not reveal the minimum ISR.
fn inferred_state(row: &TopicPartition) -> PartitionState {
    let partition = &row.partition;
    let (adding, removing) = (&partition.adding_replicas, &partition.removing_replicas);
    if partition.is_offline() {
        PartitionState::Offline
    } else if partition.is_under_replicated() {
        PartitionState::UnderReplicated
    } else if !adding.is_empty() || !removing.is_empty() {
        PartitionState::Reassigning
    } else {
        PartitionState::InSync
    }
}

/// A page of partitions with their states, ordered by topic name and partition number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PartitionList)]
pub struct PartitionStatusList {
    /// The partitions on this page.
    pub partitions: Vec<PartitionStatus>,
    /// The `after` value for the next page, or null on the last page.
    pub next: Option<String>,
}

/// Query parameters of `GET /partitions` and `GET /reassignments`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct PartitionStatusQuery {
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

/// Query parameters of `GET /summary`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct ClusterSummaryQuery {
    /// Read consistency. Default: `local`.
    #[param(inline)]
    pub consistency: Option<Consistency>,
    /// Wait until this node has applied this index.
    pub min_index: Option<u64>,
    /// Timeout in milliseconds. Range: 1 to 60000. Default: 5000.
    pub timeout_ms: Option<u64>,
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

/// Response to `GET /summary`. A partition is counted under every state that it is in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = Summary)]
pub struct ClusterSummary {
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
    #[serde(default)]
    pub under_min_isr_partitions: u64,
    /// Number of partitions that are being reassigned.
    #[serde(default)]
    pub reassigning_partitions: u64,
    /// Estimated memory used by the metadata on each node, in bytes.
    #[serde(default)]
    pub state_bytes: u64,
    /// The limit on `stateBytes`, which is the smallest budget among the voters. Null if there is
    /// no limit.
    #[serde(default)]
    pub state_budget_bytes: Option<u64>,
    /// Number of topics that match `search`.
    pub matching_topics: u64,
    /// One page of the matching topics.
    pub topics: Vec<TopicStatus>,
}

/// A topic and the number of its partitions in each state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopicStatus {
    /// The topic, with its offline and under-replicated partitions.
    #[serde(flatten)]
    pub health: TopicHealth,
    /// Number of partitions that are offline or whose ISR is below its minimum size.
    #[serde(default)]
    pub under_min_isr_partitions: u32,
    /// Number of partitions that are being reassigned.
    #[serde(default)]
    pub reassigning_partitions: u32,
}

/// The overall health of a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum QuorumStatus {
    /// The controller reports no problem.
    Healthy,
    /// A majority responds to the controller, but there are problems.
    Degraded,
    /// The node knows of no controller, or the controller has no majority.
    Unavailable,
    /// The node has no recent verdict from the controller.
    Unknown,
}

/// Response to `GET /quorum/health`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QuorumHealth {
    /// ID of the responding node.
    pub node_id: u32,
    /// Node ID of the controller, if the responding node knows of one.
    pub controller_id: Option<u32>,
    /// Whether this is the controller's verdict. If not, `problems` gives the reason.
    pub from_controller: bool,
    /// The overall health.
    pub status: QuorumStatus,
    /// Number of voters.
    pub voters: u32,
    /// How many more voters can fail before writes stop. Null without the controller's verdict.
    pub failures_tolerated: Option<u32>,
    /// What is wrong. Empty only if the quorum is healthy.
    pub problems: Vec<String>,
    /// The cluster's feature level.
    pub feature_level: u32,
    /// The voters, followed by the observers.
    pub members: Vec<MemberHealth>,
}

/// The health of one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberHealth {
    /// Node ID.
    pub id: u32,
    /// Whether the member votes.
    pub is_voter: bool,
    /// `Up`, `Behind` or `Down`, or `Unknown` without the controller's verdict.
    pub state: String,
    /// The member's REST URL, if known.
    pub url: Option<String>,
    /// Number of entries by which the member is behind the controller, if that is known.
    pub lag: Option<u64>,
    /// The member's release. Null if it is down or too old to report it.
    pub version: Option<String>,
    /// When the first of the member's TLS certificates expires, in Unix milliseconds. Null if it has
    /// none, is down or is too old to report it.
    pub certificate_expires_at: Option<i64>,
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::rest::summary::PartitionList;

    fn row(changes: &Value) -> Value {
        let mut row = json!({
            "topicName": "orders", "partitionId": 0, "leaderId": 1, "leaderEpoch": 0,
            "partitionEpoch": 0, "replicas": [1, 2], "isr": [1, 2],
            "leaderRecoveryState": "RECOVERED",
        });
        for (name, value) in changes.as_object().unwrap() {
            row[name] = value.clone();
        }
        row
    }

    #[test]
    fn state_is_inferred_only_if_the_node_does_not_report_it() {
        for (changes, expected) in [
            (json!({}), "InSync"),
            (json!({"leaderId": null}), "Offline"),
            (json!({"isr": [1]}), "UnderReplicated"),
            (json!({"isr": [1], "addingReplicas": [2]}), "Reassigning"),
            (json!({"isr": [1], "state": "UNDER_MIN_ISR"}), "UnderMinIsr"),
        ] {
            let status: PartitionStatus = serde_json::from_value(row(&changes)).unwrap();
            assert_eq!(status.state.to_string(), expected);
        }
    }

    #[test]
    fn partition_statuses_parse_as_the_released_list() {
        let status = row(&json!({"state": "IN_SYNC", "minInsyncReplicas": 2}));
        let status: PartitionStatus = serde_json::from_value(status).unwrap();
        assert_eq!(status.min_insync_replicas, 2);
        let page = json!({"partitions": [status], "next": null});
        let released: PartitionList = serde_json::from_value(page).unwrap();
        assert_eq!(released.partitions, [status.row]);
    }
}
