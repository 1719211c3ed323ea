//! Query parameters.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// How fresh a read has to be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Consistency {
    /// The node's own state, at once.
    #[default]
    Local,
    /// Everything that was acknowledged before the read began, confirmed by the controller.
    Linearizable,
}

/// What a write waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Ack {
    /// Committed and applied.
    Applied,
    /// Also in the controller's database: at most 1 s longer, and not while that is known to be down.
    #[default]
    Projected,
}

/// Parameters of every read of metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct ReadQuery {
    /// How fresh the answer has to be. Default: local.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[param(inline)]
    pub consistency: Option<Consistency>,
    /// Wait until this index is applied here: reads one's own write on any node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_index: Option<u64>,
    /// Longest wait in milliseconds. Range: 1 to 60000. Default: 5000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

/// Parameters of the cluster document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct ClusterQuery {
    /// How fresh the answer has to be. Default: local.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[param(inline)]
    pub consistency: Option<Consistency>,
    /// Wait until this index is applied here: reads one's own write on any node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_index: Option<u64>,
    /// Longest wait in milliseconds. Range: 1 to 60000. Default: 5000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// Name each broker once and only its number elsewhere: a `CompactClusterResponse`, a quarter of the size.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compact: Option<bool>,
}

/// What a node has to be for an answer of 200.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Require {
    /// The controller.
    Leader,
}

/// Parameters of the question for the controller. Others are no error: they never were.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", default)]
#[into_params(parameter_in = Query)]
pub struct ControllerQuery {
    /// With `leader`, only the controller answers 200, and every other node 503: the check of a load balancer.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[param(inline)]
    pub require: Option<Require>,
}

/// Parameters of the list of topics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct ListTopicsQuery {
    /// How fresh the answer has to be. Default: local.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[param(inline)]
    pub consistency: Option<Consistency>,
    /// Wait until this index is applied here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_index: Option<u64>,
    /// Longest wait in milliseconds. Range: 1 to 60000. Default: 5000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// Most topics in the answer. Range: 1 to 1000. Default: 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// Only topics behind this name: the `next` of the page before.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Only topics whose names begin so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// The node keeps the state of this page for the next pages, until it is unused for 60 s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pin: Option<bool>,
    /// Read the state that a page with `pin` showed: its `X-Metadata-Index`. Ask the same node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_index: Option<u64>,
}

/// Parameters of every write of metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct WriteQuery {
    /// What the answer waits for. Default: projected.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[param(inline)]
    pub ack: Option<Ack>,
    /// After this the answer is 504 with an unknown outcome. Range: 1 to 60000. Default: 10000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

/// Parameters of writes that can be tried without effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct TryWriteQuery {
    /// What the answer waits for. Default: projected.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[param(inline)]
    pub ack: Option<Ack>,
    /// After this the answer is 504 with an unknown outcome. Range: 1 to 60000. Default: 10000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// Check the request against the newest state and answer what would happen, but change nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_only: Option<bool>,
}

/// Parameters of the event stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct EventsQuery {
    /// Stay connected and stream server-sent events; otherwise the recent history as JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub follow: Option<bool>,
}

/// Parameters of the snapshot file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct SnapshotQuery {
    /// Take a new snapshot, which has everything that was answered before this request began. That needs a majority.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fresh: Option<bool>,
}

/// Parameters of the state hash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct StateHashQuery {
    /// The answer waits until this index is applied. Default: the present index. The node keeps the hashes of the newest
    /// 8192 entries since its start, and answers 410 for others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// Longest wait in milliseconds. Range: 1 to 60000. Default: 5000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

/// Parameters of the probe before a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct PreRestartQuery {
    /// The member that is to be stopped. Default: the node that is asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_id: Option<u32>,
}

/// Parameters of the probe after a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct PostRestartQuery {
    /// The index that must be applied here. Default: 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
}
