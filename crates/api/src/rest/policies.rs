//! Topic policies.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The rules for the topics that match a pattern. For each field, the most specific policy that sets
/// it applies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct TopicPolicy {
    /// A topic's name, or a prefix followed by `*`. It identifies the policy.
    pub pattern: String,
    /// The fewest replicas of a partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_replicas: Option<u32>,
    /// The lowest `min.insync.replicas`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_insync_replicas: Option<u32>,
    /// The shortest `retention.ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_retention_ms: Option<u64>,
    /// The most partitions of a topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_partitions: Option<u32>,
    /// Whether the topics are protected from deletion, a shorter retention and losing compaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protected: Option<bool>,
    /// For how many milliseconds a deleted topic can be undeleted, up to 7 days. 0 lifts the delay of
    /// a less specific policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_delay_ms: Option<u64>,
}

/// Response to `GET /topic-policies`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TopicPolicyList {
    /// The policies, in the order of their patterns.
    pub policies: Vec<TopicPolicy>,
    /// The requirements that existing topics do not meet.
    pub violations: Vec<PolicyViolation>,
}

/// A requirement that a topic does not meet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct PolicyViolation {
    /// The topic's name.
    pub topic_name: String,
    /// The pattern of the policy.
    pub pattern: String,
    /// What the policy requires, such as `at least 3 replicas`.
    pub requirement: String,
}

/// Body of `PATCH /topic-policies`. All changes are made together, or none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct AlterTopicPoliciesRequest {
    /// Each of these replaces the policy with the same pattern.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub set: Vec<TopicPolicy>,
    /// The patterns of the policies to delete. They need not exist.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub delete: Vec<String>,
}

/// Response to `PATCH /topic-policies`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AlterTopicPoliciesResponse {
    /// How many policies were created, changed or deleted.
    pub changed: u32,
}
