//! The controller port, on which any node forwards API requests to the current controller.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use dmq_api::problem::Problem;
use dmq_api::rest::PREFIX;
use dmq_api::rest::header::FORWARDED_BY;
use dmq_api::status::Code;
use dmq_metadata::NodeId;
use dmq_replica::RequestError;
use dmq_runtime::status::PublishedStatus;
use http::StatusCode;
use http::header::CONNECTION;
use http::request::Parts;
use tokio::sync::watch;
use tokio::time::Instant;

use super::forward::{BufferedRequest, ForwardOutcome};
use crate::error::ApiError;
use crate::extract::{body, query_pairs};
use crate::routes::{confirm, plans};
use crate::state::App;

const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// How long to wait for a deposed controller to respond to requests already sent to it.
const DEPOSED_GRACE_PERIOD: Duration = Duration::from_secs(3);
/// Timeout for the response headers. Longer than any endpoint takes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(130);
const PROBLEM_BYTES_MAX: usize = 64 * 1024;

/// Rejects a forwarded metadata request unless this node is the controller.
pub(crate) fn require_controller_if_forwarded(
    app: &App,
    request: &Request,
) -> Result<(), ApiError> {
    if request.headers().contains_key(FORWARDED_BY) && request.uri().path().starts_with(PREFIX) {
        confirm::require_leader(&app.handle.status())?;
    }
    Ok(())
}

/// The outcome of one attempt to reach the controller.
enum Attempt {
    /// The final response.
    Done(Response),
    /// The request had no effect and can be retried. The response is returned if no controller
    /// becomes available.
    Retriable(Response),
}

/// Serves an authorised request through the controller. Requests that definitely had no effect are
/// retried for about as long as an election takes.
pub(crate) async fn by_controller(
    app: &App,
    request: Request,
    next: &Next,
) -> Result<Response, ApiError> {
    let (mut parts, content) = request.into_parts();
    let body = body::read_for_route(app, &parts, content).await?;
    let _held = app.forwarder.hold(&mut parts, &body)?;
    let own = app.handle.status().node();
    let may_forward = parts.headers.insert(FORWARDED_BY, own.0.into()).is_none();
    let deadline = Instant::now() + controller_wait(app, &parts);
    let request = BufferedRequest { parts, body };
    loop {
        let leader = app.handle.status().leader_node();
        let attempt = match leader.filter(|leader| may_forward && *leader != own) {
            Some(leader) => forward_once(app, leader, &request).await,
            None => classify(next.clone().run(request.request()).await).await,
        };
        match attempt {
            Attempt::Done(response) => return Ok(response),
            Attempt::Retriable(response) if !may_forward || Instant::now() >= deadline => {
                return Ok(response);
            }
            Attempt::Retriable(_) => tokio::time::sleep(RETRY_INTERVAL).await,
        }
    }
}

/// Returns how long a request may wait for a controller, capped at its `timeoutMs`.
fn controller_wait(app: &App, parts: &Parts) -> Duration {
    let pairs = query_pairs(parts);
    let given = pairs.iter().find(|(name, _)| name == "timeoutMs");
    let given = given.and_then(|(_, value)| value.parse().ok());
    let election = app.forwarder.election();
    given.map_or(election, |given| Duration::from_millis(given).min(election))
}

/// Sends a request to the controller and waits until it responds, is deposed or times out.
pub(crate) async fn send(
    app: &App,
    controller: NodeId,
    request: &BufferedRequest,
) -> ForwardOutcome {
    tokio::select! {
        sent = app.forwarder.send(app.handle.status().node(), controller, request) => sent,
        () = until_deposed_or_timeout(app.handle.watch_status(), controller) => {
            ForwardOutcome::Unanswered(format!("timed out waiting for a response from node {controller}"))
        }
    }
}

/// Forwards the request once and decides whether it can be retried.
async fn forward_once(app: &App, controller: NodeId, request: &BufferedRequest) -> Attempt {
    let is_read = plans::is_read(&request.parts.method, request.parts.uri.path());
    match send(app, controller, request).await {
        ForwardOutcome::Answered(response) => classify(response).await,
        ForwardOutcome::Unanswered(reason) if !is_read => {
            Attempt::Done(ApiError::from(RequestError::Undecided(reason)).into_response())
        }
        ForwardOutcome::Not(reason) | ForwardOutcome::Unanswered(reason) => {
            Attempt::Retriable(ApiError::from(RequestError::Unavailable(reason)).into_response())
        }
    }
}

/// Resolves when a response from `asked` can no longer be expected.
async fn until_deposed_or_timeout(
    mut status: watch::Receiver<Arc<PublishedStatus>>,
    asked: NodeId,
) {
    let replaced = async {
        let other = |status: &Arc<PublishedStatus>| {
            let leader = status.leader_node();
            leader.is_some_and(|leader| leader != asked)
        };
        if status.wait_for(other).await.is_err() {
            std::future::pending::<()>().await;
        }
        tokio::time::sleep(DEPOSED_GRACE_PERIOD).await;
    };
    // Give up whether the controller was replaced or the timeout expired.
    let _ = tokio::time::timeout(RESPONSE_TIMEOUT, replaced).await;
}

/// Distinguishes final responses from errors that mean "try another node".
async fn classify(response: Response) -> Attempt {
    if response.status() != StatusCode::SERVICE_UNAVAILABLE {
        return Attempt::Done(response);
    }
    let (mut parts, content) = response.into_parts();
    let Ok(bytes) = axum::body::to_bytes(content, PROBLEM_BYTES_MAX).await else {
        let reason = "failed to read the controller's error response".to_owned();
        return Attempt::Done(ApiError::from(RequestError::Unavailable(reason)).into_response());
    };
    let problem = serde_json::from_slice::<Problem>(&bytes).ok();
    let code = problem.and_then(|problem| Code::from_name(&problem.code));
    parts.headers.remove(CONNECTION);
    let response = Response::from_parts(parts, Body::from(bytes));
    if code.is_some_and(Code::asks_elsewhere) {
        // Retry here so that the client does not have to.
        Attempt::Retriable(response)
    } else {
        Attempt::Done(response)
    }
}
