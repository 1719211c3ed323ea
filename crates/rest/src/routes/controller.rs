//! `GET /controller`, which every node serves from its local view of the quorum.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::controller::ControllerResponse;
use dmq_api::rest::query::{ControllerQuery, Require};
use dmq_runtime::handle::Handle;
use dmq_runtime::status::PublishedStatus;
use utoipa_axum::routes;

use super::{confirm, convert};
use crate::error::ApiError;
use crate::extract::Params;
use crate::http::respond;
use crate::state::Routes;

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(get_controller)]
}

/// Returns the current controller, as known to this node.
///
/// Every node responds with 200 unless `require` is set.
#[utoipa::path(
    get, path = "/controller", tag = "quorum", operation_id = "getController",
    params(ControllerQuery),
    responses(
        (status = 200, description = "The controller and this node's state", body = ControllerResponse),
        (status = 503, description = "`require=leader` is set and this node is not the controller"),
    )
)]
pub(crate) async fn get_controller(
    State(handle): State<Handle>,
    Params(query): Params<ControllerQuery>,
) -> Result<Response, ApiError> {
    let status = handle.status();
    if query.require == Some(Require::Leader) {
        confirm::require_leader(&status)?;
    }
    let response = respond::json(&controller(&status, convert::now_ms()))?;
    Ok(respond::with_position(
        response,
        status.applied.index,
        status.term,
    ))
}

/// Builds the response from `status`, with `now` as its timestamp.
pub(crate) fn controller(status: &PublishedStatus, now: i64) -> ControllerResponse {
    let leader_id = status.leader_node().map(|leader| leader.0);
    ControllerResponse {
        is_leader: status.is_leader(),
        leader_id,
        leader_url: status.leader_url.clone(),
        term: status.term.0,
        state: convert::state(status.role),
        node_id: status.node().0,
        cluster_id: status.identity.cluster_id.clone(),
        incarnation: status.identity.incarnation.to_string(),
        commit_index: status.commit.0,
        applied_index: status.applied.index.0,
        projected_index: status.projected.0,
        feature_level: status.feature_level.0,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        alarms: convert::alarms(status),
        controller_id: leader_id,
        controller_url: status.leader_url.clone(),
        controller_term: status.term.0,
        timestamp: now,
    }
}
