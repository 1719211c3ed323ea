//! Serves the routes that need sizes or jobs from any node, although only the controller has them.

use std::time::Duration;

use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::MethodRouter;
use dmq_api::rest::PREFIX;
use dmq_api::rest::header::FORWARDED_BY;
use dmq_replica::RequestError;
use http::StatusCode;

use super::controller_port;
use super::forward::{BufferedRequest, ForwardOutcome};
use crate::error::ApiError;
use crate::extract::body;
use crate::routes::confirm;
use crate::state::App;

/// Longer than the controller waits for the brokers, and shorter than `dmqctl` waits for a node.
const READ_TIMEOUT: Duration = Duration::from_secs(8);

/// The controller's responses to a caller that this node has admitted, but cannot vouch for. That
/// needs a node URI in this node's certificate if the caller used a client certificate.
const NOT_ADMITTED: [StatusCode; 2] = [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN];

/// Marks a plan that this node computes although it is not the controller.
#[derive(Clone)]
struct WithoutSizes;

/// When a route needs what only the controller knows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    /// No other node can serve it.
    Required,
    Preferred,
}

/// Adds forwarding to the handlers of `path` if they need it. The caller is authorised before.
pub(crate) fn route(app: &App, path: &str, methods: MethodRouter<App>) -> MethodRouter<App> {
    let need = match (path.trim_start_matches(PREFIX), app.brokers.is_enabled()) {
        // A plan must not fail for the sake of a connection that no administrator has asked for.
        ("/reassignments:plan", true) if app.brokers.is_automatic() => Need::Preferred,
        ("/reassignments:plan", true) => {
            let methods = methods.route_layer(from_fn_with_state(app.clone(), require_controller));
            return methods.route_layer(from_fn_with_state(app.clone(), by_controller));
        }
        ("/move-jobs" | "/move-jobs/{id}", _) => Need::Required,
        // Only the controller knows which Kafka brokers look sick.
        ("/broker-health", _) if app.kafka.is_some() => Need::Preferred,
        ("/health", _)
        | (
            "/sizes" | "/sizes/topics" | "/log-ends" | "/reassignments/progress" | "/broker-health",
            true,
        ) => Need::Preferred,
        _ => return methods,
    };
    methods.route_layer(from_fn_with_state((app.clone(), need), prefer_controller))
}

/// A plan without sizes can make a cluster worse, so it waits for a controller or fails. Only a
/// caller that cannot be forwarded gets one, which says that sizes are unknown.
async fn by_controller(
    State(app): State<App>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let (parts, content) = request.into_parts();
    let body = body::read_for_route(&app, &parts, content).await?;
    let mut request = BufferedRequest { parts, body };
    let response = controller_port::by_controller(&app, request.request(), &next).await?;
    if !NOT_ADMITTED.contains(&response.status()) {
        return Ok(response);
    }
    request.parts.extensions.insert(WithoutSizes);
    Ok(next.run(request.request()).await)
}

async fn require_controller(State(app): State<App>, request: Request, next: Next) -> Response {
    match confirm::require_leader(&app.handle.status()) {
        Err(error) if request.extensions().get::<WithoutSizes>().is_none() => {
            ApiError::from(error).into_response()
        }
        _ => next.run(request).await,
    }
}

/// This node responds if the controller does not: with what it knows, or with the controller's URL.
async fn prefer_controller(
    State((app, need)): State<(App, Need)>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let (mut parts, content) = request.into_parts();
    let body = body::read_for_route(&app, &parts, content).await?;
    let _held = app.forwarder.hold(&mut parts, &body)?;
    let (request, status) = (BufferedRequest { parts, body }, app.handle.status());
    let may_forward = !request.parts.headers.contains_key(FORWARDED_BY);
    let controller = status.leader_node();
    let Some(controller) = controller.filter(|node| may_forward && *node != status.node()) else {
        return Ok(next.run(request.request()).await);
    };
    let mut statuses = app.handle.watch_status();
    let deposed = async {
        let changed = statuses.wait_for(|it| it.leader_node() != Some(controller));
        drop(tokio::time::timeout(READ_TIMEOUT, changed).await);
    };
    let (is_safe, is_required) = (request.parts.method.is_safe(), need == Need::Required);
    let sent = tokio::select! {
        sent = controller_port::send(&app, controller, &request) => Some(sent),
        () = deposed, if is_safe => None,
    };
    let is_served = |status| {
        (is_required || status != StatusCode::SERVICE_UNAVAILABLE)
            && !NOT_ADMITTED.contains(&status)
    };
    match sent {
        Some(ForwardOutcome::Answered(response)) if is_served(response.status()) => Ok(response),
        Some(ForwardOutcome::Unanswered(reason)) if is_required && !is_safe => {
            Err(RequestError::Undecided(reason).into())
        }
        _ => Ok(next.run(request.request()).await),
    }
}
