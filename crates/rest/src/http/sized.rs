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
use crate::routes::confirm;
use crate::state::App;

/// Longer than the controller waits for the brokers, and shorter than `dmqctl` waits for a node.
const READ_TIMEOUT: Duration = Duration::from_secs(8);

/// Adds forwarding to the handlers of `path` if they need sizes. The caller is authorised before.
pub(crate) fn route(app: &App, path: &str, methods: MethodRouter<App>) -> MethodRouter<App> {
    match path.strip_prefix(PREFIX).filter(|_| app.sizes.is_enabled()) {
        Some("/reassignments:plan") => {
            let methods = methods.route_layer(from_fn_with_state(app.clone(), require_controller));
            methods.route_layer(from_fn_with_state(app.clone(), by_controller))
        }
        Some("/sizes" | "/sizes/topics" | "/reassignments/progress") => {
            methods.route_layer(from_fn_with_state(app.clone(), prefer_controller))
        }
        _ => methods,
    }
}

/// A plan without sizes can make a cluster worse, so it waits for a controller or fails.
async fn by_controller(
    State(app): State<App>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    controller_port::by_controller(&app, request, &next).await
}

async fn require_controller(State(app): State<App>, request: Request, next: Next) -> Response {
    match confirm::require_leader(&app.handle.status()) {
        Ok(()) => next.run(request).await,
        Err(error) => ApiError::from(error).into_response(),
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
    match sent {
        Some(ForwardOutcome::Answered(response)) if !unserved.contains(&response.status()) => {
            response
        }
        _ => next.run(request.request()).await,
    }
}
