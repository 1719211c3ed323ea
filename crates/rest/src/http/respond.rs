//! Builds successful JSON responses and their metadata index and term headers.

use axum::response::Response;
use dmq_api::rest::header;
use dmq_api::status::Code;
use dmq_metadata::{LogIndex, Reply, Term};
use dmq_replica::View;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderName, HeaderValue, StatusCode};
use serde::Serialize;

use crate::error::ApiError;

const METADATA_INDEX: HeaderName = HeaderName::from_static(header::METADATA_INDEX);
const METADATA_TERM: HeaderName = HeaderName::from_static(header::METADATA_TERM);
const METADATA_PROJECTED_INDEX: HeaderName =
    HeaderName::from_static(header::METADATA_PROJECTED_INDEX);

/// A command that was committed and not rejected.
pub(crate) struct Submitted {
    pub(crate) index: LogIndex,
    pub(crate) term: Term,
    /// The last index in the controller's SQL projection.
    pub(crate) projected: LogIndex,
    pub(crate) reply: Reply,
}

impl Submitted {
    /// Returns 200 with the body that `show` builds from the reply.
    pub(crate) fn respond<T: Serialize>(
        &self,
        show: impl FnOnce(&Reply) -> Option<T>,
    ) -> Result<Response, ApiError> {
        let body = show(&self.reply).ok_or_else(unexpected_reply)?;
        committed(self, &body)
    }
}

/// Returns 200 with a JSON body. The trailing newline keeps the shell prompt on its own line.
pub(crate) fn json<T: Serialize>(body: &T) -> Result<Response, ApiError> {
    let mut bytes = serde_json::to_vec(body)
        .map_err(|error| ApiError::new(Code::Internal, error.to_string()))?;
    bytes.push(b'\n');
    let mut response = Response::new(bytes.into());
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

/// Returns 200 for a read, with the index and term of `view`.
pub(crate) fn viewed<T: Serialize>(view: &View, body: &T) -> Result<Response, ApiError> {
    json(body).map(|response| with_position(response, view.last.index, view.last.term))
}

/// Returns 200 for a committed write, with its index and term.
pub(crate) fn committed<T: Serialize>(done: &Submitted, body: &T) -> Result<Response, ApiError> {
    json(body).map(|response| with_commit(response, done))
}

/// Returns 204 for a committed write, with its index and term.
pub(crate) fn deleted(done: &Submitted) -> Response {
    with_commit(no_content(), done)
}

pub(crate) fn no_content() -> Response {
    let mut response = Response::default();
    *response.status_mut() = StatusCode::NO_CONTENT;
    response
}

/// Adds the metadata index and term headers.
pub(crate) fn with_position(mut response: Response, index: LogIndex, term: Term) -> Response {
    let headers = response.headers_mut();
    headers.insert(METADATA_INDEX, HeaderValue::from(index.0));
    headers.insert(METADATA_TERM, HeaderValue::from(term.0));
    response
}

/// Adds only the metadata index header.
pub(crate) fn with_index(mut response: Response, index: LogIndex) -> Response {
    let value = HeaderValue::from(index.0);
    response.headers_mut().insert(METADATA_INDEX, value);
    response
}

/// Adds the partition epoch as the `ETag`.
pub(crate) fn with_etag(mut response: Response, epoch: u32) -> Response {
    if let Ok(tag) = HeaderValue::from_str(&format!("\"{epoch}\"")) {
        response.headers_mut().insert(http::header::ETAG, tag);
    }
    response
}

fn with_commit(response: Response, done: &Submitted) -> Response {
    let mut response = with_position(response, done.index, done.term);
    let projected = HeaderValue::from(done.projected.0);
    response
        .headers_mut()
        .insert(METADATA_PROJECTED_INDEX, projected);
    response
}

/// The error for a reply that does not match its command, which indicates a state machine bug.
pub(crate) fn unexpected_reply() -> ApiError {
    ApiError::new(
        Code::Internal,
        "the state machine returned an unexpected reply for this command",
    )
}
