//! Serves the routes that need sizes from any node, although only the controller has sizes.

use std::time::Duration;

use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::MethodRouter;
use bytes::Bytes;
use dmq_api::rest::PREFIX;
use dmq_api::rest::header::FORWARDED_BY;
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

/// Adds forwarding to the handlers of `path` if they need sizes. The caller is authorised before.
pub(crate) fn route(app: &App, path: &str, methods: MethodRouter<App>) -> MethodRouter<App> {
    match path.strip_prefix(PREFIX).filter(|_| app.sizes.is_enabled()) {
        Some("/reassignments:plan") => {
            let methods = methods.route_layer(from_fn_with_state(app.clone(), require_controller));
            methods.route_layer(from_fn_with_state(app.clone(), by_controller))
        }
        Some(
            "/sizes" | "/sizes/topics" | "/log-ends" | "/reassignments/progress" | "/broker-health",
        ) => methods.route_layer(from_fn_with_state(app.clone(), prefer_controller)),
        _ => methods,
    }
}

/// A plan without sizes can make a cluster worse, so it waits for a controller or fails. Only a
/// caller that cannot be forwarded gets one, which says that sizes are unknown.
async fn by_controller(
    State(app): State<App>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let (parts, content) = request.into_parts();
    let body = body::read(&parts.headers, content).await?;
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

/// A read is still useful without sizes, so this node serves it if the controller does not.
async fn prefer_controller(State(app): State<App>, request: Request, next: Next) -> Response {
    let status = app.handle.status();
    let may_forward = !request.headers().contains_key(FORWARDED_BY);
    let controller = status.leader_node();
    let Some(controller) = controller.filter(|node| may_forward && *node != status.node()) else {
        return next.run(request).await;
    };
    let (parts, body) = (request.into_parts().0, Bytes::new());
    let mut request = BufferedRequest { parts, body };
    request.parts.headers.remove(http::header::CONTENT_LENGTH);
    let mut statuses = app.handle.watch_status();
    let deposed = async {
        let changed = statuses.wait_for(|it| it.leader_node() != Some(controller));
        drop(tokio::time::timeout(READ_TIMEOUT, changed).await);
    };
    let sent = tokio::select! {
        sent = app.forwarder.send(status.node(), controller, &request) => Some(sent),
        () = deposed => None,
    };
    // A controller of an earlier release does not have the route.
    let unserved = [StatusCode::SERVICE_UNAVAILABLE, StatusCode::NOT_FOUND];
    let is_served = |status| !unserved.contains(&status) && !NOT_ADMITTED.contains(&status);
    match sent {
        Some(ForwardOutcome::Answered(response)) if is_served(response.status()) => response,
        _ => next.run(request.request()).await,
    }
}
