//! Membership changes. Each request carries the membership index that the caller expects.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::quorum::VoterBody;

/// Body of `PUT /quorum/voters`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct VotersRequest {
    /// The complete new set of 1 to 7 voters. An odd number is recommended. Each new voter must
    /// already be a caught-up observer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true)]
    pub voters: Option<Vec<VoterBody>>,
    /// The `committedMembershipIndex` from `GET /quorum` that this change is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true)]
    pub expected_membership_index: Option<u64>,
}

/// Body of `POST /quorum/observers`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ObserverRequest {
    /// Node ID of the new observer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true)]
    pub id: Option<u32>,
    /// The observer's directory ID, as reported by `GET /quorum` on that node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true)]
    pub directory_id: Option<Uuid>,
    /// The `committedMembershipIndex` from `GET /quorum` that this change is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true)]
    pub expected_membership_index: Option<u64>,
}

/// Query parameters of `DELETE /quorum/observers/{id}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct RemoveObserverQuery {
    /// Required. The `committedMembershipIndex` from `GET /quorum` that this change is based on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_membership_index: Option<u64>,
}

/// The quorum's membership, either as the result of a change or as the target of one in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Membership {
    /// Index of the log entry that defines this membership.
    pub membership_index: u64,
    /// Voting members.
    pub voters: Vec<VoterBody>,
    /// Non-voting members, which only replicate the log.
    pub observers: Vec<VoterBody>,
}
