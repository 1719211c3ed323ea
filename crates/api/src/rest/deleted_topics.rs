//! Topics whose deletion is delayed.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::query::Ack;

/// Query parameters of `DELETE /topics/{topic}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct DeleteTopicQuery {
    /// When to acknowledge the write. Default: `projected`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[param(inline)]
    pub ack: Option<Ack>,
    /// Timeout in milliseconds, after which the response is 504 and the outcome is unknown. Range:
    /// 1 to 60000. Default: 10000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// For how many milliseconds the topic can be undeleted. A topic policy may make that longer.
    /// Range: 0 to 604800000 (7 days). Default: 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay_ms: Option<u64>,
    /// Validate the request against the latest state and return the expected result without
    /// applying it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_only: Option<bool>,
}

/// Response to `DELETE /topics/{topic}?validateOnly=true`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct DeletionPreview {
    /// For how many milliseconds the topic could be undeleted. 0 if it would be gone at once.
    pub delay_ms: u64,
}

/// A topic that is deleted, and can be undeleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct DeletedTopic {
    /// Topic name.
    pub topic_name: String,
    /// Topic UUID.
    pub topic_id: Uuid,
    /// Number of partitions.
    pub num_partitions: u32,
    /// Replica count of partition 0.
    pub replication_factor: u32,
    /// The fewest replicas of any partition that are known to have every committed record. A crash
    /// or a lost disk lowers it, and nothing raises it before the topic is undeleted.
    pub copies: u32,
    /// Milliseconds until it is purged. Time without a controller does not count.
    pub purge_in_ms: u64,
}

/// A page of deleted topics, ordered by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DeletedTopicList {
    /// The topics on this page.
    pub topics: Vec<DeletedTopic>,
    /// The `after` value for the next page, or null on the last page.
    pub next: Option<String>,
    /// Number of deleted topics in the cluster.
    pub total: u64,
}
