//! The node's own view of the quorum as a stream of events: needs no majority.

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

use super::event_log::{EventLog, FOLLOWERS_MAX};
use crate::rest::error::ApiError;
use crate::rest::extract::Params;
use crate::rest::http::respond;
use crate::rest::state::Routes;

/// The routes of this file.
pub(in crate::rest) fn routes() -> Vec<Routes> {
    vec![routes!(quorum_events)]
}

/// A stream without events sends a comment this often.
const KEEP_ALIVE: Duration = Duration::from_secs(1);

/// The node's own view of the quorum: the recent history, or with `follow` server-sent events named
/// `quorum` on connect and on change, and a comment every second.
#[utoipa::path(
    get, path = "/quorum/events", tag = "quorum", operation_id = "getQuorumEvents",
    params(EventsQuery),
    responses(
        (status = 200, description = "The history", content(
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
        let text = format!("{FOLLOWERS_MAX} streams of events are open: no more at one time");
        ApiError::new(Code::Overloaded, text)
    })?;
    let mut response = Sse::new(stream).keep_alive(keep_alive).into_response();
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    // Some proxies would hold events back in a buffer.
    let unbuffered = HeaderName::from_static("x-accel-buffering");
    headers.insert(unbuffered, HeaderValue::from_static("no"));
    Ok(response)
}
