//! Successful answers: JSON with the index and term that they show.

use axum::response::Response;
use dmq_api::rest::header;
use dmq_api::status::Code;
use dmq_metadata::{LogIndex, Reply, Term};
use dmq_replica::View;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderName, HeaderValue, StatusCode};
use serde::Serialize;

use crate::rest::error::ApiError;

const METADATA_INDEX: HeaderName = HeaderName::from_static(header::METADATA_INDEX);
const METADATA_TERM: HeaderName = HeaderName::from_static(header::METADATA_TERM);
const METADATA_PROJECTED_INDEX: HeaderName =
    HeaderName::from_static(header::METADATA_PROJECTED_INDEX);

/// A command that was committed and not rejected.
pub(in crate::rest) struct Submitted {
    /// Where it is in the log.
    pub(in crate::rest) index: LogIndex,
    /// The term of its entry.
    pub(in crate::rest) term: Term,
    /// How far the controller's database was.
    pub(in crate::rest) projected: LogIndex,
    /// What it did.
    pub(in crate::rest) reply: Reply,
}

impl Submitted {
    /// 200 with the body that `show` makes of the reply.
    pub(in crate::rest) fn answer<T: Serialize>(
        &self,
        show: impl FnOnce(&Reply) -> Option<T>,
    ) -> Result<Response, ApiError> {
        let body = show(&self.reply).ok_or_else(foreign_reply)?;
        committed(self, &body)
    }
}

/// 200 with a JSON body. It ends a line, so that a terminal's prompt begins one.
pub(in crate::rest) fn json<T: Serialize>(body: &T) -> Result<Response, ApiError> {
    let mut bytes = serde_json::to_vec(body)
        .map_err(|error| ApiError::new(Code::Internal, error.to_string()))?;
    bytes.push(b'\n');
    let mut response = Response::new(bytes.into());
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

/// 200 with what a view shows.
pub(in crate::rest) fn viewed<T: Serialize>(view: &View, body: &T) -> Result<Response, ApiError> {
    json(body).map(|response| stamped(response, view.last.index, view.last.term))
}

/// 200 with what a command did.
pub(in crate::rest) fn committed<T: Serialize>(
    done: &Submitted,
    body: &T,
) -> Result<Response, ApiError> {
    json(body).map(|response| with_commit(response, done))
}

/// 204 for a command that leaves nothing to show.
pub(in crate::rest) fn deleted(done: &Submitted) -> Response {
    with_commit(no_content(), done)
}

/// 204.
pub(in crate::rest) fn no_content() -> Response {
    let mut response = Response::default();
    *response.status_mut() = StatusCode::NO_CONTENT;
    response
}

/// The same answer with index and term.
pub(in crate::rest) fn stamped(mut response: Response, index: LogIndex, term: Term) -> Response {
    let headers = response.headers_mut();
    headers.insert(METADATA_INDEX, HeaderValue::from(index.0));
    headers.insert(METADATA_TERM, HeaderValue::from(term.0));
    response
}

/// The same answer with an index alone.
pub(in crate::rest) fn indexed(mut response: Response, index: LogIndex) -> Response {
    let value = HeaderValue::from(index.0);
    response.headers_mut().insert(METADATA_INDEX, value);
    response
}

/// The same answer with a partition epoch as entity tag.
pub(in crate::rest) fn tagged(mut response: Response, epoch: u32) -> Response {
    if let Ok(tag) = HeaderValue::from_str(&format!("\"{epoch}\"")) {
        response.headers_mut().insert(http::header::ETAG, tag);
    }
    response
}

fn with_commit(response: Response, done: &Submitted) -> Response {
    let mut response = stamped(response, done.index, done.term);
    let projected = HeaderValue::from(done.projected.0);
    response
        .headers_mut()
        .insert(METADATA_PROJECTED_INDEX, projected);
    response
}

/// A command got another command's reply: a defect of the state machine.
pub(in crate::rest) fn foreign_reply() -> ApiError {
    ApiError::new(
        Code::Internal,
        "the command was answered with another command's reply",
    )
}
