//! Routes that newer ones have superseded. They keep working, and the OpenAPI document marks them
//! as deprecated.
#![expect(deprecated, reason = "utoipa derives the mark from the attribute")]

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::health::ExplainedEvents;
use utoipa_axum::routes;

use crate::error::ApiError;
use crate::http::respond;
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(list_health_events)]
}

/// Lists the changes to members and brokers that this node has noticed since it started.
///
/// Use `GET /events` instead, which is the same on every node and survives restarts.
#[deprecated]
#[utoipa::path(
    get, path = "/quorum/health/events", tag = "quorum", operation_id = "listHealthEvents",
    responses((status = 200, description = "The last 1,024 events", body = ExplainedEvents))
)]
async fn list_health_events(State(app): State<App>) -> Result<Response, ApiError> {
    let mut events = app.health.events();
    events.moves = app.jobs.events();
    respond::json(&events)
}
