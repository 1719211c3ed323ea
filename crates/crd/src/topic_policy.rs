//! The entries of `spec.topicPolicies`. Their validation matches the controller's.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::rule::{Violation, rule};

/// The rules for the topics that match a pattern.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = rules)]
#[non_exhaustive]
pub struct TopicPolicy {
    /// A topic's name, or a prefix followed by `*`. For each other field, the most specific policy
    /// that sets it applies.
    #[schemars(length(min = 1, max = 250))]
    pub pattern: String,
    /// The fewest replicas of a partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2_147_483_647))]
    pub min_replicas: Option<i32>,
    /// The lowest `min.insync.replicas`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2_147_483_647))]
    pub min_insync_replicas: Option<i32>,
    /// The shortest `retention.ms`.
    // A schema's bounds are floats, and this is the largest integer that they keep exact.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 9_007_199_254_740_991_i64))]
    pub min_retention_ms: Option<i64>,
    /// The most partitions of a topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2_147_483_647))]
    pub max_partitions: Option<i32>,
    /// Whether the topics are protected from deletion, a shorter retention and losing compaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protected: Option<bool>,
    /// For how long a deleted topic can be undeleted, up to 7 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 604_800_000))]
    pub deletion_delay_ms: Option<i64>,
}

fn rules(schema: &mut Schema) {
    rule(
        schema,
        "pattern",
        "self.pattern.matches('^([A-Za-z0-9._-]{1,249}[*]?|[*])$') && !self.pattern.matches('^[.][.]?[*]?$')",
        Violation::Invalid("pattern must be a topic's name, or a prefix followed by one *"),
    );
    rule(
        schema,
        "",
        "has(self.minReplicas) || has(self.minInsyncReplicas) || has(self.minRetentionMs) || has(self.maxPartitions) || has(self.protected) || has(self.deletionDelayMs)",
        Violation::Required("a policy must set at least one field besides pattern"),
    );
}

/// The list is atomic rather than a map list, so that it has one owner, and so that server-side
/// apply never prunes an empty list into an absent one, which means something else.
pub(crate) fn spec_rules(schema: &mut Schema) {
    rule(
        schema,
        "topicPolicies",
        "!has(self.topicPolicies) || self.topicPolicies.all(a, self.topicPolicies.exists_one(b, a.pattern == b.pattern))",
        Violation::Invalid("topicPolicies must not list a pattern more than once"),
    );
}
