//! Maps routes to handlers, enforces the role each route requires, and records per-route metrics.

use std::sync::{Arc, LazyLock};
use std::time::Instant;

use axum::Router;
use axum::extract::{MatchedPath, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use dmq_api::rest::PREFIX;
use dmq_api::status::Code;
use dmq_runtime::metrics::RouteMetrics;
use http::Method;
use http::request::Parts;
use utoipa::OpenApi;
use utoipa::openapi::OpenApi as Document;
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouterExt};
use utoipa_axum::routes;

use crate::auth::Role;
use crate::auth::admission::{admit, attribute, has_admin_token};
use crate::error::ApiError;
use crate::http::{controller_port, sized};
use crate::openapi::{Description, describe_errors, describe_event_streams, name_variants};
use crate::routes::{
    batch, broker_health, broker_probes, brokers, changes, cluster, cluster_health, configs,
    controller, deleted_topics, events, features, health, history, jobs, kafka, load, log_ends,
    membership, partitions, plans, policies, probes, progress, quarantine, quorum, quorum_health,
    sizes, snapshots, summary, topics, transaction, ui,
};
use crate::state::{App, Routes};
use crate::{Surface, java};

/// The method and path of each route that requires the broker role.
const BROKER_ROUTES: [(&str, &str); 6] = [
    ("POST", "/brokers"),
    ("POST", "/brokers/{id}/heartbeat"),
    ("POST", "/heartbeat/{id}"),
    ("PATCH", "/topics/{topic}/partitions/{partition}"),
    ("POST", "/partitions:alter"),
    ("POST", "/producer-ids"),
];

/// Returns the OpenAPI document for all routes.
pub(crate) fn document() -> &'static Document {
    static DOCUMENT: LazyLock<Document> = LazyLock::new(|| {
        let (_, mut document) = described(Surface::Full, &|routes| routes).split_for_parts();
        describe_errors(&mut document);
        describe_event_streams(&mut document);
        name_variants(&mut document);
        document
    });
    &DOCUMENT
}

/// Returns the role required for a method and path template, or `None` for public routes such as
/// health and metrics.
pub(crate) fn required_role(method: &Method, template: &str) -> Option<Role> {
    let path = template.strip_prefix(PREFIX)?;
    Some(if is_for_admins(method, template) {
        Role::Admin
    } else if plans::is_read(method, template) {
        Role::Reader
    } else if BROKER_ROUTES.contains(&(method.as_str(), path)) {
        Role::Broker
    } else {
        Role::Writer
    })
}

/// Whether the OpenAPI document marks this method and path template as admin-only.
fn is_for_admins(method: &Method, template: &str) -> bool {
    let Some(path) = document().paths.paths.get(template) else {
        return false;
    };
    let operation = match *method {
        Method::POST => &path.post,
        Method::PUT => &path.put,
        Method::PATCH => &path.patch,
        Method::DELETE => &path.delete,
        _ => &path.get,
    };
    operation
        .as_ref()
        .is_some_and(|operation| operation.security.is_some())
}

/// Builds the router for `surface`.
pub(crate) fn router(app: App, surface: Surface) -> Router {
    let (mut router, _) = described(surface, &|routes| guarded(&app, routes)).split_for_parts();
    if surface == Surface::Controller {
        let layer = from_fn_with_state(app.clone(), route_to_controller);
        router = router.route_layer(layer);
    }
    if app.has_page && matches!(surface, Surface::Full | Surface::Api) {
        // The web UI is not part of the API, so it is left out of the OpenAPI document.
        router = router.merge(ui::routes());
    }
    let router = router
        .fallback(no_such_path)
        .method_not_allowed_fallback(no_such_method)
        .with_state(app.clone());
    match app.java.clone().filter(|_| surface != Surface::Management) {
        Some(java) => java::router::router(app, java, surface, router),
        None => router,
    }
}

/// Collects the routes of `surface`, passing each through `wrap`.
fn described(surface: Surface, wrap: &dyn Fn(Routes) -> Routes) -> OpenApiRouter<App> {
    let mut groups = Vec::new();
    if surface != Surface::Management {
        groups.extend(metadata_routes().into_iter().map(under_prefix));
        groups.push(routes!(health::get_openapi));
    }
    if matches!(surface, Surface::Full | Surface::Management) {
        groups.extend(management_routes());
    }
    groups.into_iter().fold(
        OpenApiRouter::with_openapi(Description::openapi()),
        |router, routes| router.routes(wrap(routes)),
    )
}

/// Mounts routes under the API prefix. `nest` is not an option: it strips the prefix from the URI
/// that handlers see, and the fingerprint of an idempotent write covers the full path.
fn under_prefix((schemas, mut paths, methods): Routes) -> Routes {
    let short = std::mem::take(&mut paths.paths).into_iter();
    paths.paths = short
        .map(|(path, item)| (format!("{PREFIX}{path}"), item))
        .collect();
    (schemas, paths, methods)
}

/// Returns all routes that are mounted under the API prefix.
fn metadata_routes() -> Vec<Routes> {
    [
        controller::routes(),
        topics::routes(),
        partitions::routes(),
        batch::routes(),
        transaction::routes(),
        summary::routes(),
        brokers::routes(),
        broker_health::routes(),
        broker_probes::routes(),
        quarantine::routes(),
        load::routes(),
        plans::routes(),
        jobs::routes(),
        progress::routes(),
        sizes::routes(),
        log_ends::routes(),
        configs::routes(),
        changes::routes(),
        history::routes(),
        cluster::routes(),
        cluster_health::routes(),
        quorum::routes(),
        quorum_health::routes(),
        snapshots::routes(),
        membership::routes(),
        events::routes(),
        probes::routes(),
        features::routes(),
        deleted_topics::routes(),
        policies::routes(),
        kafka::routes(),
    ]
    .concat()
}

fn management_routes() -> Vec<Routes> {
    vec![
        routes!(health::livez),
        routes!(health::readyz),
        routes!(health::get_metrics),
    ]
}

/// Wraps a path's handlers in the auth and metrics middleware. The metrics for the path template
/// are looked up once here rather than on every request.
fn guarded(app: &App, routes: Routes) -> Routes {
    let path = routes.1.paths.keys().next().cloned().unwrap_or_default();
    let layer = from_fn_with_state((app.clone(), Arc::new(app.metrics.route(&path))), guard);
    routes.map(|methods| sized::route(app, &path, methods).layer(layer))
}

/// Authorises a request and records its metrics. Both happen in one layer because every layer
/// copies the request and allocates. Rejected requests are counted too, except those that another
/// node forwarded here while looking for the controller.
async fn guard(
    State((app, metrics)): State<(App, Arc<RouteMetrics>)>,
    request: Request,
    next: Next,
) -> Response {
    if let Err(error) = controller_port::require_controller_if_forwarded(&app, &request) {
        return error.into_response();
    }
    let (started, method) = (Instant::now(), request.method().clone());
    let (mut parts, body) = request.into_parts();
    let response = match check(&app, &mut parts).await {
        Ok(()) => next.run(Request::from_parts(parts, body)).await,
        Err(error) => error.into_response(),
    };
    metrics.observe(&method, response.status(), started.elapsed());
    response
}

/// Authorises the caller and stores its identity in the request extensions for the handler.
async fn check(app: &App, parts: &mut Parts) -> Result<(), ApiError> {
    let path = parts.extensions.get::<MatchedPath>();
    if let Some(required_role) = path.and_then(|path| required_role(&parts.method, path.as_str())) {
        let mut caller = admit(parts, true, required_role, app).await?;
        caller.is_admin = caller.is_admin || has_admin_token(parts, app).await;
        parts.extensions.insert(caller);
        attribute(parts, app).await?;
    }
    Ok(())
}

/// Middleware for the controller port. Routes each request to the controller, which may be this
/// node.
async fn route_to_controller(State(app): State<App>, request: Request, next: Next) -> Response {
    let response = response(&app, request, &next).await;
    response.unwrap_or_else(IntoResponse::into_response)
}

async fn response(app: &App, request: Request, next: &Next) -> Result<Response, ApiError> {
    let (mut parts, content) = request.into_parts();
    let path = parts.extensions.get::<MatchedPath>();
    if let Some(required_role) = path.and_then(|path| required_role(&parts.method, path.as_str())) {
        // A forwarded request may reach the controller over loopback, so the loopback exemption
        // must not apply here.
        admit(&mut parts, false, required_role, app).await?;
    }
    controller_port::by_controller(app, Request::from_parts(parts, content), next).await
}

async fn no_such_path(State(app): State<App>, request: Request) -> Response {
    let path = request.uri().path();
    let response = ApiError::of_field(Code::NotFound, "path", path, "no such path").into_response();
    app.metrics.unmatched(request.method(), response.status());
    response
}

async fn no_such_method(request: Request) -> Response {
    let method = request.method().as_str();
    let rule = "not allowed on this path; see the Allow header";
    ApiError::of_field(Code::MethodNotAllowed, "method", method, rule).into_response()
}
