//! Converts errors into HTTP responses. Every error response is an RFC 9457 problem document.

use std::fmt::Display;

use axum::response::{IntoResponse, Response};
use dmq_api::problem::{self, Problem};
use dmq_api::rest::header;
use dmq_api::status::Code;
use dmq_metadata::{LogIndex, NodeId, Rejection, RejectionCause, Term};
use dmq_replica::{RequestError, View};
use dmq_runtime::handle::{Handle, HandleError};
use http::header::{CONNECTION, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderName, HeaderValue, StatusCode};

use crate::routes::convert;

/// An error response, consisting of a problem document and extra headers.
#[derive(Debug)]
pub(crate) struct ApiError(Box<Parts>);

#[derive(Debug)]
struct Parts {
    problem: Problem,
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl ApiError {
    pub(crate) fn new(code: Code, detail: impl Into<String>) -> Self {
        Self::from(Problem::new(code, detail))
    }

    /// Creates an error that names a field, its value and the rule it violates.
    pub(crate) fn of_field(code: Code, field: &str, value: &str, rule: &str) -> Self {
        Self::from(Problem::of_field(code, field, value, rule))
    }

    /// Creates an error for a field that is well-formed but fails validation.
    pub(crate) fn invalid(field: &str, value: impl Display, rule: &str) -> Self {
        Self::of_field(Code::InvalidRequest, field, &value.to_string(), rule)
    }

    /// Creates an error for a missing required field.
    pub(crate) fn missing(field: &str) -> Self {
        let problem = Problem::new(
            Code::InvalidRequest,
            format!("{field} is missing but required"),
        );
        Self::from(problem.with_field(field))
    }

    /// Adds the index and term at which the request was rejected.
    #[must_use]
    pub(crate) fn at(self, index: LogIndex, term: Term) -> Self {
        self.with_header(header::METADATA_INDEX, index.0.into())
            .with_header(header::METADATA_TERM, term.0.into())
    }

    /// Marks this as a lookup miss in `view`. The error is retriable if the node is not ready or
    /// has no controller, because the node may then be missing recent writes.
    #[must_use]
    pub(crate) fn not_found_in(mut self, view: &View, handle: &Handle) -> Self {
        let status = handle.status();
        if !status.ready || status.leader.is_none() {
            self.0.problem.retriable = true;
            self.0.headers.push(default_retry_after());
        }
        self.at(view.last.index, view.last.term)
    }

    #[must_use]
    pub(crate) fn with_header(mut self, name: &'static str, value: HeaderValue) -> Self {
        self.0.headers.push((HeaderName::from_static(name), value));
        self
    }

    pub(crate) fn problem(&self) -> &Problem {
        &self.0.problem
    }

    /// Prefixes the field and message with their location in a larger request, such as `then[2]`.
    #[must_use]
    pub(crate) fn within(mut self, part: &str) -> Self {
        let problem = &mut self.0.problem;
        let inner = problem.field.take();
        let names_field = inner
            .as_ref()
            .is_some_and(|field| problem.detail.starts_with(field));
        let separator = if names_field { "." } else { ": " };
        problem.detail = format!("{part}{separator}{}", problem.detail);
        problem.field =
            Some(inner.map_or_else(|| part.to_owned(), |field| format!("{part}.{field}")));
        self
    }

    /// Sets the `Retry-After` header, replacing any existing value.
    #[must_use]
    pub(crate) fn retry_after(mut self, seconds: u64) -> Self {
        self.0.headers.retain(|(name, _)| *name != RETRY_AFTER);
        self.0.headers.push((RETRY_AFTER, seconds.into()));
        self
    }

    pub(crate) fn code(&self) -> &str {
        &self.0.problem.code
    }

    /// Returns the name of the invalid field, if any.
    pub(crate) fn field(&self) -> Option<&str> {
        self.0.problem.field.as_deref()
    }

    /// Replaces the error code and field, keeping the message.
    #[must_use]
    pub(crate) fn recast(mut self, code: Code, field: &str) -> Self {
        let detail = std::mem::take(&mut self.0.problem.detail);
        self.0.problem = Problem::new(code, detail).with_field(field);
        self
    }

    /// Marks the error as recorded under the request's idempotency key. A retry with that key would
    /// get the same error, so it is no longer retriable.
    #[must_use]
    pub(crate) fn recorded(mut self) -> Self {
        if std::mem::take(&mut self.0.problem.retriable) {
            let advice =
                "; this response is recorded under the Idempotency-Key, so retry with a new key";
            self.0.problem.detail.push_str(advice);
            self.0.headers.retain(|(name, _)| *name != RETRY_AFTER);
        }
        self
    }

    fn not_controller(leader: Option<NodeId>, url: Option<String>) -> Self {
        let Some(leader) = leader else {
            return Self::new(
                Code::NoLeader,
                "this node does not know of a current controller",
            );
        };
        let detail = format!("this node is not the controller; the controller is node {leader}");
        let mut problem = Problem::new(Code::NotController, detail);
        problem.leader_id = Some(leader.0);
        problem.leader_url = url;
        Self::from(problem).with_header(header::CONTROLLER_LEADER, leader.0.into())
    }
}

/// Unwraps a required field, or returns an error that names it.
pub(crate) fn required<T>(value: Option<T>, field: &str) -> Result<T, ApiError> {
    value.ok_or_else(|| ApiError::missing(field))
}

impl From<Problem> for ApiError {
    fn from(problem: Problem) -> Self {
        let headers = implied_headers(&problem);
        Self(Box::new(Parts { problem, headers }))
    }
}

/// Returns the headers implied by the problem: `Retry-After`, `WWW-Authenticate`, and
/// `Connection: close` if the client should try another node. A reused connection would only reach
/// this node again.
fn implied_headers(problem: &Problem) -> Vec<(HeaderName, HeaderValue)> {
    let mut headers = headers_of_status(problem);
    if Code::from_name(&problem.code).is_some_and(Code::asks_elsewhere) {
        headers.push((CONNECTION, HeaderValue::from_static("close")));
    }
    headers
}

fn headers_of_status(problem: &Problem) -> Vec<(HeaderName, HeaderValue)> {
    match StatusCode::from_u16(problem.status) {
        Ok(StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS) => {
            vec![default_retry_after()]
        }
        Ok(StatusCode::CONFLICT | StatusCode::UNPROCESSABLE_ENTITY) if problem.retriable => {
            vec![default_retry_after()]
        }
        Ok(StatusCode::UNAUTHORIZED) => {
            let challenge = HeaderValue::from_static("Bearer realm=\"dmq-metadata\"");
            vec![(WWW_AUTHENTICATE, challenge)]
        }
        _ => Vec::new(),
    }
}

/// Returns `Retry-After: 1`, the default when the actual wait is unknown.
const fn default_retry_after() -> (HeaderName, HeaderValue) {
    (RETRY_AFTER, HeaderValue::from_static("1"))
}

impl From<Rejection> for ApiError {
    fn from(rejection: Rejection) -> Self {
        let is_transient = rejection.is_due_to(RejectionCause::FencedBrokers);
        let mut problem = Problem::new(Code::from(rejection.code), rejection.message);
        problem.retriable |= is_transient;
        problem.field = rejection.field;
        Self::from(problem)
    }
}

impl From<HandleError> for ApiError {
    fn from(error: HandleError) -> Self {
        let text = error.to_string();
        match error {
            HandleError::Refused(cause) => Self::from(cause),
            HandleError::NotController { leader, url } => Self::not_controller(leader, url),
            HandleError::NotReady | HandleError::OutOfService(_) => Self::new(Code::NotReady, text),
            HandleError::Compacted { .. } => Self::new(Code::Compacted, text),
            HandleError::Internal(_) => Self::new(Code::Internal, text),
        }
    }
}

impl From<RequestError> for ApiError {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::NotController { leader } => Self::not_controller(leader, None),
            RequestError::Rejected(rejection) => Self::from(rejection),
            RequestError::StaleMembership { actual } => {
                let mut problem = Problem::new(Code::StaleMembership, error.to_string());
                problem.membership_index = Some(actual.0);
                Self::from(problem.with_field("expectedMembershipIndex"))
            }
            RequestError::MembershipChanging(ref target) => {
                let mut problem = Problem::new(Code::MembershipChanging, error.to_string());
                problem.target = Some(Box::new(convert::membership(target)));
                Self::from(problem)
            }
            other => Self::new(code_of(&other), other.to_string()),
        }
    }
}

const fn code_of(error: &RequestError) -> Code {
    match error {
        RequestError::NotController { .. } => Code::NotController,
        RequestError::LeaderChanged => Code::LeaderChanged,
        RequestError::NoQuorum => Code::NoQuorum,
        RequestError::Uninitialized => Code::Uninitialized,
        RequestError::Stopping => Code::Stopping,
        RequestError::Overloaded => Code::Overloaded,
        RequestError::NoSpace => Code::NoSpace,
        RequestError::OutcomeUnknown | RequestError::Undecided(_) => Code::OutcomeUnknown,
        RequestError::NotApplied { .. } => Code::ReadTimeout,
        RequestError::StaleTerm { .. } => Code::StaleTerm,
        RequestError::StaleMembership { .. } => Code::StaleMembership,
        RequestError::MembershipChanging(_) => Code::MembershipChanging,
        RequestError::NotCaughtUp(_) => Code::NotCaughtUp,
        RequestError::UnknownMember(_) => Code::UnknownMember,
        RequestError::Conflict(_) => Code::Conflict,
        RequestError::Invalid(_) | RequestError::Rejected(_) => Code::InvalidRequest,
        RequestError::Transferring | RequestError::BrokersHeld | RequestError::Unavailable(_) => {
            Code::Unavailable
        }
        RequestError::TooLarge { .. } => Code::BodyTooLarge,
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let Parts { problem, headers } = *self.0;
        // Serialising a struct of strings, numbers and booleans cannot fail.
        let mut body = serde_json::to_vec(&problem).unwrap_or_default();
        body.push(b'\n');
        let mut response = Response::new(body.into());
        *response.status_mut() =
            StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let content_type = HeaderValue::from_static(problem::CONTENT_TYPE);
        response.headers_mut().insert(CONTENT_TYPE, content_type);
        response.headers_mut().extend(headers);
        response
    }
}
