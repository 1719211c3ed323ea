//! Serves quorum events from the node's local view, so it works without a majority.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::sse::{KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use dmq_api::rest::header::FORWARDED_BY;
use dmq_api::rest::query::EventsQuery;
use dmq_api::rest::quorum::{EventHistory, RecordedEvent};
use dmq_api::status::Code;
use http::header::{CACHE_CONTROL, HeaderName};
use http::{HeaderMap, HeaderValue};
use utoipa_axum::routes;

use super::event_log::{EventLog, SUBSCRIBERS_MAX};
use crate::error::ApiError;
use crate::extract::Params;
use crate::http::respond;
use crate::state::Routes;

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(quorum_events)]
}

/// How often an idle stream sends a keep-alive comment.
const KEEP_ALIVE: Duration = Duration::from_secs(1);

/// Returns recent quorum events, as seen by this node.
///
/// With `follow`, streams server-sent events instead: a `quorum` event on connect and on every
/// change, and a keep-alive comment every second.
#[utoipa::path(
    get, path = "/quorum/events", tag = "quorum", operation_id = "getQuorumEvents",
    params(EventsQuery),
    responses(
        (status = 200, description = "The recent events, or an event stream", content(
            (EventHistory = "application/json"),
            (RecordedEvent = "text/event-stream"),
        )),
        (status = 503, description = "Too many streams are open"),
    )
)]
pub(super) async fn quorum_events(
    State(log): State<Arc<EventLog>>,
    headers: HeaderMap,
    Params(query): Params<EventsQuery>,
) -> Result<Response, ApiError> {
    if query.follow != Some(true) {
        return respond::json(&log.history());
    }
    let keep_alive = KeepAlive::new().interval(KEEP_ALIVE).text("keep-alive");
    let of_controller = headers.contains_key(FORWARDED_BY);
    let stream = log.stream(of_controller).ok_or_else(|| {
        let text = format!("too many open event streams (the limit is {SUBSCRIBERS_MAX})");
        ApiError::new(Code::Overloaded, text)
    })?;
    let mut response = Sse::new(stream).keep_alive(keep_alive).into_response();
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    // Stop proxies such as nginx from buffering events.
    let unbuffered = HeaderName::from_static("x-accel-buffering");
    headers.insert(unbuffered, HeaderValue::from_static("no"));
    Ok(response)
}
