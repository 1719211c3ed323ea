//! Membership changes. Voters are replaced as a set; observers are added and removed one at a time.

use axum::Extension;
use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::membership::{Membership, ObserverRequest, RemoveObserverQuery, VotersRequest};
use dmq_api::rest::quorum::VoterBody;
use dmq_metadata::{LogIndex, MemberId, NodeId};
use dmq_raft::MembershipChange;
use dmq_replica::MembershipRequest;
use dmq_runtime::handle::Handle;
use serde::Deserialize;
use utoipa_axum::routes;

use super::convert;
use super::quorum::{to_voter, to_voters};
use crate::auth::Caller;
use crate::error::{ApiError, required};
use crate::extract::{Json, Params, Path};
use crate::http::respond;
use crate::openapi::{AuthErrors, ValidationFailed};
use crate::state::Routes;

pub(crate) fn routes() -> Vec<Routes> {
    vec![
        routes!(change_voters),
        routes!(add_observer),
        routes!(remove_observer),
    ]
}

/// Name of the field or query parameter that every membership change requires.
const EXPECTED: &str = "expectedMembershipIndex";

#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct ObserverPath {
    /// Node id
    id: u32,
}

/// Replaces the voter set.
///
/// The change uses joint consensus: while it is in progress, commits need a majority of both the
/// old and the new voters. The response is sent once the new voter set has taken over. Each new
/// voter must be a caught-up observer, and a majority of the new set must be caught up and
/// responding to the controller. If the requested set is already the current one, the response is
/// 200 regardless of `expectedMembershipIndex`.
#[utoipa::path(
    put, path = "/quorum/voters", tag = "quorum", operation_id = "changeVoters",
    request_body = VotersRequest, security(("adminToken" = [])),
    responses(
        (status = 200, description = "The new voter set is in effect", body = Membership),
        AuthErrors,
        (status = 409, description = "Another change is in progress (see `target`), `expectedMembershipIndex` is stale \
             (see `membershipIndex`), a new voter has not caught up, or the new voter set has no \
             healthy majority"),
        ValidationFailed,
        (status = 503, description = "The request had no effect. Retry, or send it to the controller"),
        (status = 504, description = "Outcome unknown. Check `GET /quorum`, or retry the same request"),
    )
)]
pub(super) async fn change_voters(
    State(handle): State<Handle>,
    Extension(caller): Extension<Caller>,
    Json(body): Json<VotersRequest>,
) -> Result<Response, ApiError> {
    let voters = required(body.voters.as_deref(), "voters")?;
    let change = MembershipChange::Voters(to_voters(voters)?);
    let done = apply(&handle, caller, change, body.expected_membership_index).await?;
    respond::json(&convert::membership(&done))
}

/// Adds an observer.
///
/// An observer replicates the log without voting, until it is promoted or removed. Any existing
/// observer with the same node id but a different data directory is replaced.
#[utoipa::path(
    post, path = "/quorum/observers", tag = "quorum", operation_id = "addObserver",
    request_body = ObserverRequest, security(("adminToken" = [])),
    responses(
        (status = 200, description = "The membership, including the new observer", body = Membership),
        AuthErrors,
        (status = 409, description = "The node is already a voter, another change is in progress, or \
             `expectedMembershipIndex` is stale"),
        ValidationFailed,
        (status = 503, description = "The request had no effect. Retry, or send it to the controller"),
        (status = 504, description = "Outcome unknown. Check `GET /quorum`, or retry the same request"),
    )
)]
pub(super) async fn add_observer(
    State(handle): State<Handle>,
    Extension(caller): Extension<Caller>,
    Json(body): Json<ObserverRequest>,
) -> Result<Response, ApiError> {
    let change = MembershipChange::AddLearner(to_observer(&body)?);
    let done = apply(&handle, caller, change, body.expected_membership_index).await?;
    respond::json(&convert::membership(&done))
}

/// Removes an observer.
#[utoipa::path(
    delete, path = "/quorum/observers/{id}", tag = "quorum", operation_id = "removeObserver",
    params(ObserverPath, RemoveObserverQuery), security(("adminToken" = [])),
    responses(
        (status = 204, description = "Removed; `X-Metadata-Index` is the new membership index"),
        AuthErrors,
        (status = 404, description = "No observer has this node id"),
        (status = 409, description = "Another change is in progress, or `expectedMembershipIndex` is stale"),
        ValidationFailed,
        (status = 503, description = "The request had no effect. Retry, or send it to the controller"),
        (status = 504, description = "Outcome unknown. Check `GET /quorum`"),
    )
)]
pub(super) async fn remove_observer(
    State(handle): State<Handle>,
    Extension(caller): Extension<Caller>,
    Path(path): Path<ObserverPath>,
    Params(query): Params<RemoveObserverQuery>,
) -> Result<Response, ApiError> {
    let change = MembershipChange::RemoveLearner(NodeId(path.id));
    let done = apply(&handle, caller, change, query.expected_membership_index).await?;
    Ok(respond::with_index(respond::no_content(), done.index))
}

/// Applies a membership change. The caller must supply the membership index that it expects.
async fn apply(
    handle: &Handle,
    caller: Caller,
    change: MembershipChange,
    expected: Option<u64>,
) -> Result<dmq_replica::Membership, ApiError> {
    let expected = required(expected.map(LogIndex), EXPECTED)?;
    let request = MembershipRequest {
        change,
        expected,
        actor: Some(caller.principal),
    };
    Ok(handle.change_membership(request).await?)
}

fn to_observer(body: &ObserverRequest) -> Result<MemberId, ApiError> {
    let id = required(body.id, "id")?;
    let directory_id = required(body.directory_id, "directoryId")?;
    to_voter(&VoterBody { id, directory_id }).map_err(|(value, rule)| {
        let (field, value) = if id == 0 {
            ("id", "0")
        } else {
            ("directoryId", value.as_str())
        };
        ApiError::invalid(field, value, rule)
    })
}
