//! Serves the controller's verdict on the quorum, even without a majority.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::health::QuorumHealth;
use utoipa_axum::routes;

use crate::error::ApiError;
use crate::http::respond;
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(get_quorum_health)]
}

/// Returns the controller's verdict on the health of the quorum.
///
/// Any node responds, with a verdict that is at most 3 s old. A node without one reports `UNKNOWN`
/// or `UNAVAILABLE`, and gives the reason in `problems`.
#[utoipa::path(
    get, path = "/quorum/health", tag = "quorum", operation_id = "getQuorumHealth",
    responses((status = 200, description = "The verdict, even if it is bad", body = QuorumHealth))
)]
async fn get_quorum_health(State(app): State<App>) -> Result<Response, ApiError> {
    respond::json(&app.health.verdict(&app.handle.status(), &app.tls))
}
