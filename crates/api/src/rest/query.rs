//! Query parameters.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Consistency {
    /// Returns the node's local state immediately, which may be stale.
    #[default]
    Local,
    /// Checks with the controller, so that the result includes every write acknowledged before the
    /// read started.
    Linearizable,
}

/// When a write is acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Ack {
    /// Once the write is committed and applied.
    Applied,
    /// Once the write has also reached the controller's SQL projection. This adds at most 1 s, and
    /// is skipped while the database is known to be down.
    #[default]
    Projected,
}

/// Query parameters common to all metadata reads. A route's own parameters have a separate type.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct ReadQuery {
    /// Read consistency. Default: `local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[param(inline)]
    pub consistency: Option<Consistency>,
    /// Wait until this node has applied this index. Use it to read your own writes on any node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_index: Option<u64>,
    /// Timeout in milliseconds. Range: 1 to 60000. Default: 5000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

/// Query parameters of `GET /cluster`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct ClusterQuery {
    /// Return a `CompactClusterResponse`, which refers to brokers by ID and is about a quarter of
    /// the size.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compact: Option<bool>,
}

/// The role that a node must have to return 200.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Require {
    /// The node must be the controller.
    Leader,
}

/// Query parameters of `GET /controller`. Unknown parameters are ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct ControllerQuery {
    /// If `leader`, the controller returns 200 and all other nodes return 503. Intended for load
    /// balancer health checks.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[param(inline)]
    pub require: Option<Require>,
}

/// Query parameters of `GET /topics`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct ListTopicsQuery {
    /// Maximum number of topics to return. Range: 1 to 1000. Default: 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// Return topics after this name. Pass the `next` value of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Return only topics whose names start with this prefix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// Pin the current state so that later pages are consistent with this one. The pin expires
    /// after 60 s without use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pin: Option<bool>,
    /// Read from a pinned state. Pass the `X-Metadata-Index` of the page requested with `pin`, and
    /// send the request to the same node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_index: Option<u64>,
}

/// Query parameters common to all metadata writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct WriteQuery {
    /// When to acknowledge the write. Default: `projected`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[param(inline)]
    pub ack: Option<Ack>,
    /// Timeout in milliseconds, after which the response is 504 and the outcome is unknown. Range:
    /// 1 to 60000. Default: 10000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

/// Query parameters of writes that support a dry run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct TryWriteQuery {
    /// When to acknowledge the write. Default: `projected`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[param(inline)]
    pub ack: Option<Ack>,
    /// Timeout in milliseconds, after which the response is 504 and the outcome is unknown. Range:
    /// 1 to 60000. Default: 10000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// Validate the request against the latest state and return the expected result without
    /// applying it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_only: Option<bool>,
}

/// Query parameters of `DELETE /brokers/{id}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct UnregisterBrokerQuery {
    /// When to acknowledge the write. Default: `projected`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[param(inline)]
    pub ack: Option<Ack>,
    /// Timeout in milliseconds, after which the response is 504 and the outcome is unknown. Range:
    /// 1 to 60000. Default: 10000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// Unregister the broker even if it is not fenced and has replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub force: Option<bool>,
}

/// Query parameters of `GET /quorum/events`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct EventsQuery {
    /// Stream server-sent events. Otherwise the recent events are returned as JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub follow: Option<bool>,
}

/// Query parameters of `GET /quorum/snapshots/latest`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct SnapshotQuery {
    /// Take a new snapshot that includes every write acknowledged before this request. Requires a
    /// majority of voters to be available.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fresh: Option<bool>,
}

/// Query parameters of `GET /state-hash`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct StateHashQuery {
    /// The index to return the hash for. The request waits until it is applied. Default: the
    /// current index. A node keeps the hashes of the last 8192 entries since it started, and
    /// returns 410 for older ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// Timeout in milliseconds. Range: 1 to 60000. Default: 5000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

/// Query parameters of `GET /quorum/probe/pre-restart`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct PreRestartQuery {
    /// The member to be stopped. Default: the node that receives the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_id: Option<u32>,
}

/// Query parameters of `GET /quorum/probe/post-restart`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct PostRestartQuery {
    /// The index that this node must have applied. Default: 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
}
