//! The metadata change stream, and the snapshot that clients load before following it.

mod cursor;
mod encodings;
mod filter;
mod history;
pub(crate) mod streams;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::changes::{ChangeEvent, ChangesQuery, EventKind, StateQuery};
use dmq_api::rest::query::ReadQuery;
use dmq_api::status::Code;
use dmq_metadata::LogIndex;
use dmq_replica::View;
use dmq_runtime::change_buffer::{LoggedRow, Next};
use dmq_runtime::handle::Handle;
use http::header::{ACCEPT, CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue};
use utoipa_axum::routes;

use self::cursor::{Cursor, Format, compacted};
use self::filter::Filter;
use self::history::{CONFIRM_TIMEOUT, History, Position, locate};
use crate::error::ApiError;
use crate::extract::{LOCAL, Params, Read};
use crate::http::respond;
use crate::http::streaming::{self, ChunkWriter, Disconnected, around};
use crate::openapi::ReadErrors;
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(get_changes), routes!(get_snapshot)]
}

/// Streams metadata changes in log order, without gaps.
///
/// The response is newline-delimited JSON, or server-sent events if the request accepts
/// `text/event-stream`. `Last-Event-ID` takes precedence over `from`.
#[utoipa::path(
    get, path = "/changes", tag = "changes", operation_id = "getChanges",
    params(ChangesQuery),
    responses(
        (status = 200, description = "A stream of change events", content(
            (ChangeEvent = "application/x-ndjson"),
            (ChangeEvent = "text/event-stream"),
        )),
        (status = 410, description = "The index has been compacted on this node, or is past the end of the controller's \
             log. Start again from `GET /snapshot`"),
        (status = 503, description = "This node has not caught up yet, or too many streams are open"),
        (status = 504, description = "Timed out waiting for this node to reach the index (only without `follow`)"),
    )
)]
async fn get_changes(
    State(app): State<App>,
    headers: HeaderMap,
    Params(query): Params<ChangesQuery>,
) -> Result<Response, ApiError> {
    let filter = Filter::new(query.kinds.as_deref(), query.topic.as_deref(), query.prefix)?;
    let resumed = last_event(&headers)?.map(|index| index.saturating_add(1));
    let mut last = app.handle.read(LOCAL).await?.last;
    let from = resumed
        .or(query.from)
        .map_or(last.index.next(), |from| LogIndex(from.max(1)));
    // Events echo this position, and the OpenAPI schema declares their index as a signed integer.
    if i64::try_from(from.0).is_err() {
        let rule = format!("must be at most {}", i64::MAX);
        return Err(ApiError::invalid("from", from, &rule));
    }
    let follows = query.follow == Some(true);
    if from.previous() > last.index {
        let wait = follows.then_some(CONFIRM_TIMEOUT);
        match locate(&app.handle, from.previous(), wait).await {
            Position::Applied(applied) => last = applied,
            Position::BeyondLog(problem) => {
                let field = resumed.map_or("from", |_| "Last-Event-ID");
                return Err(ApiError::from(problem.with_field(field)).at(last.index, last.term));
            }
            // The stream waits for this node to catch up, and checks with the controller again
            // later.
            Position::Pending(_) if follows => {}
            Position::Pending(error) => return Err(error.into()),
        }
    }
    if let Next::Compacted(after) = app.handle.changes().next(from) {
        return Err(ApiError::from(compacted(from, after)).at(last.index, last.term));
    }
    let accepts = |value: &HeaderValue| {
        value
            .to_str()
            .is_ok_and(|text| text.contains(Format::Events.media_type()))
    };
    let format = if headers.get_all(ACCEPT).iter().any(accepts) {
        Format::Events
    } else {
        Format::Lines
    };
    let until = (!follows).then_some(last.index);
    let history = History::of(&app.handle);
    let cursor = Cursor::new(history.clone(), from, until, filter, format);
    let pieces = app.streams.open(app.handle.clone(), cursor)?;
    let mut response = Response::new(Body::from_stream(pieces));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(format.media_type()));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    // Stop proxies such as nginx from buffering events.
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    Ok(history.stamp(respond::with_position(response, last.index, last.term)))
}

fn last_event(headers: &HeaderMap) -> Result<Option<u64>, ApiError> {
    let Some(value) = headers.get("last-event-id") else {
        return Ok(None);
    };
    let text = String::from_utf8_lossy(value.as_bytes());
    let invalid = |_| {
        ApiError::of_field(
            Code::InvalidHeader,
            "Last-Event-ID",
            &text,
            "expected a log index",
        )
    };
    text.parse().map(Some).map_err(invalid)
}

/// Returns a snapshot of all metadata, in the format of the change stream.
///
/// To stay up to date, follow the change stream from the next index.
#[utoipa::path(
    get, path = "/snapshot", tag = "changes", operation_id = "getSnapshot",
    params(ReadQuery, StateQuery),
    responses((status = 200, description = "A single event of type `snapshot`", body = ChangeEvent), ReadErrors)
)]
async fn get_snapshot(
    State(handle): State<Handle>,
    headers: HeaderMap,
    Read { freshness, query }: Read<StateQuery>,
) -> Result<Response, ApiError> {
    let filter = Filter::new(query.kinds.as_deref(), query.topic.as_deref(), query.prefix)?;
    let view = handle.read(freshness).await?;
    let last = view.last;
    let history = History::of(&handle);
    let event = history.event(EventKind::Snapshot, last.index);
    let response = streaming::json(&headers, |pieces| {
        write_snapshot(pieces, event, view, filter)
    })?;
    Ok(history.stamp(respond::with_position(response, last.index, last.term)))
}

async fn write_snapshot(
    mut pieces: ChunkWriter,
    event: ChangeEvent,
    view: Arc<View>,
    filter: Filter,
) -> Result<ChunkWriter, Disconnected> {
    let [head, tail] = around("changes", &event);
    pieces.text(&head).await?;
    let mut comma = "";
    for row in LoggedRow::all_of(&view.image) {
        let Some(shown) = filter.show(&row) else {
            // A selective filter can skip many rows without writing, so give other tasks a chance
            // to run.
            tokio::task::coop::consume_budget().await;
            continue;
        };
        pieces.text(std::mem::replace(&mut comma, ",")).await?;
        pieces.value(&shown).await?;
    }
    pieces.text(&tail).await?;
    pieces.text("\n").await?;
    Ok(pieces)
}
