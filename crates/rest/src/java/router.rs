//! Routes requests from Java services to the compatibility handlers, and all others to the native
//! API.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, delete, get, post};
use axum::{Extension, Router};
use dmq_api::rest::header::FORWARDED_FOR;
use dmq_api::rest::{MEDIA_TYPE, PREFIX};
use dmq_runtime::metrics::RouteMetrics;
use dmq_runtime::net::connection_limit::Activity;
use http::HeaderValue;
use http::header::ACCEPT;
use tower::ServiceExt;

use super::{Java, brokers, groups, login, topics};
use crate::Surface;
use crate::auth::{ClientCertificate, PeerAddr, bearer};
use crate::http::controller_port;
use crate::routes::brokers::list_brokers;
use crate::state::App;

/// Builds a router that serves the Java endpoints and falls back to `native`.
pub(crate) fn router(app: App, java: Arc<Java>, surface: Surface, native: Router) -> Router {
    let forwarded = |methods: MethodRouter<App>| {
        methods.route_layer(from_fn_with_state(app.clone(), by_controller))
    };
    let on_surface = |methods| {
        if surface == Surface::Controller {
            forwarded(methods)
        } else {
            methods
        }
    };
    let counted = |path: &str, methods: MethodRouter<App>| {
        let route = Arc::new(app.metrics.route(path));
        methods.route_layer(from_fn_with_state(route, observe))
    };
    let shared = [
        ("/controller", on_surface(get(brokers::get_controller))),
        ("/cluster", on_surface(get(brokers::get_cluster))),
        (
            "/brokers",
            on_surface(get(list_brokers)).merge(forwarded(post(brokers::register))),
        ),
        ("/heartbeat/{id}", forwarded(post(brokers::heartbeat))),
        (
            "/topics",
            on_surface(get(topics::list).post(topics::create)),
        ),
        (
            "/topics/{topic}",
            on_surface(get(topics::describe).delete(topics::delete)),
        ),
    ];
    let own = [
        ("/api/v1/auth/login", post(login::login)),
        ("/api/v1/auth/refresh", post(login::refresh)),
        ("/api/v1/raft/status", on_surface(get(brokers::raft_status))),
        (
            "/api/v1/controller/status",
            forwarded(get(brokers::controller_status)),
        ),
        (
            "/api/v1/consumer-groups/{group}",
            forwarded(delete(groups::delete_empty)),
        ),
        (
            "/api/v1/metadata/consumer-groups",
            on_surface(get(groups::list)),
        ),
        (
            "/api/v1/metadata/consumer-groups/find-or-create",
            forwarded(post(groups::find_or_create)),
        ),
        (
            "/api/v1/metadata/consumer-groups/{group}",
            on_surface(get(groups::describe)).merge(forwarded(delete(groups::delete))),
        ),
    ];
    let mut router = Router::new();
    for (path, methods) in shared {
        let path = format!("{PREFIX}{path}");
        let methods =
            counted(&path, methods).route_layer(from_fn_with_state(native.clone(), unless_native));
        router = router.route(&path, methods);
    }
    for (path, methods) in own {
        router = router.route(path, counted(path, methods));
    }
    or_else(router, native)
        .layer(Extension(java))
        .with_state(app)
}

/// Sends unmatched paths and methods to `native`.
fn or_else(router: Router<App>, native: Router) -> Router<App> {
    let to_native = move |request: Request| call_native(native.clone(), request);
    router
        .fallback(to_native.clone())
        .method_not_allowed_fallback(to_native)
}

/// Diverts native clients to `native`. Java services never send a query string, the native media
/// type or an account token to these endpoints.
async fn unless_native(State(native): State<Router>, request: Request, next: Next) -> Response {
    let is_ours = |value: &HeaderValue| value.to_str().is_ok_and(|text| text.contains(MEDIA_TYPE));
    let is_native = request.uri().query().is_some()
        || request.headers().get_all(ACCEPT).iter().any(is_ours)
        || bearer(request.headers()).is_some_and(|token| !login::is_java_token(token));
    if is_native {
        call_native(native, request).await
    } else {
        next.run(request).await
    }
}

/// Calls the native router, without the path parameters that this router extracted.
async fn call_native(native: Router, mut request: Request) -> Response {
    let mut found = std::mem::take(request.extensions_mut());
    if let Some(peer) = found.remove::<PeerAddr>() {
        request.extensions_mut().insert(peer);
    }
    if let Some(certificate) = found.remove::<ClientCertificate>() {
        request.extensions_mut().insert(certificate);
    }
    if let Some(activity) = found.remove::<Arc<Activity>>() {
        request.extensions_mut().insert(activity);
    }
    native.oneshot(request).await.into_response()
}

/// Forwards the request to the controller, because Java brokers and consumers ignore the
/// controller's address in an error response.
async fn by_controller(State(app): State<App>, mut request: Request, next: Next) -> Response {
    // The controller trusts this header from a node, so drop any value that the client supplied.
    request.headers_mut().remove(FORWARDED_FOR);
    controller_port::by_controller(&app, request, &next)
        .await
        .into_response()
}

/// Records request metrics for the Java endpoints, which handle their own authentication.
async fn observe(
    State(metrics): State<Arc<RouteMetrics>>,
    request: Request,
    next: Next,
) -> Response {
    let (started, method) = (Instant::now(), request.method().clone());
    let response = next.run(request).await;
    metrics.observe(&method, response.status(), started.elapsed());
    response
}
