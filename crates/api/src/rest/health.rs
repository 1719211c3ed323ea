//! The controller's verdict on the quorum.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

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
    /// The member's release. Null if it is down.
    pub version: Option<String>,
    /// When the first of the member's TLS certificates expires, in Unix milliseconds. Null if it has
    /// none or is down.
    pub certificate_expires_at: Option<i64>,
}
