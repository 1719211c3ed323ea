//! Liveness and readiness probes, metrics, and the OpenAPI document.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::quorum::HealthResponse;
use dmq_api::status::Code;
use dmq_health::{Waiting, log_directories};
use dmq_runtime::handle::Handle;
use dmq_runtime::metrics;
use http::HeaderValue;
use http::header::CONTENT_TYPE;

use crate::error::ApiError;
use crate::http::respond;
use crate::state::App;

/// The liveness probe fails if the event loop does not respond within this timeout.
const LIVENESS_TIMEOUT: Duration = Duration::from_secs(2);

/// Reports whether the event loop and the disk are working.
///
/// A node is live even if it has no controller or cannot reach its database.
#[utoipa::path(
    get, path = "/livez", tag = "health", operation_id = "getLiveness",
    responses(
        (status = 200, description = "Live", body = HealthResponse),
        (status = 503, description = "Not live. Restart the node"),
    )
)]
pub(crate) async fn livez(State(handle): State<Handle>) -> Result<Response, ApiError> {
    let result = tokio::time::timeout(LIVENESS_TIMEOUT, handle.liveness()).await;
    match result.unwrap_or_else(|_| Err("the event loop is not responding".to_owned())) {
        Ok(()) => up(),
        Err(reason) => Err(ApiError::new(Code::NotLive, reason)),
    }
}

/// Reports whether the node is ready.
///
/// A node becomes ready once it has applied everything that was committed when it started, and
/// stays ready until it shuts down or leaves the quorum.
#[utoipa::path(
    get, path = "/readyz", tag = "health", operation_id = "getReadiness",
    responses(
        (status = 200, description = "Ready", body = HealthResponse),
        (status = 503, description = "The node is catching up, uninitialised, shutting down, or no longer part of the \
             quorum"),
    )
)]
pub(crate) async fn readyz(State(handle): State<Handle>) -> Result<Response, ApiError> {
    let status = handle.status();
    if status.stopping {
        return Err(ApiError::new(Code::Stopping, "the node is shutting down"));
    }
    status.check_in_service()?;
    if status.configuration.0.0 == 0 {
        return Err(ApiError::new(
            Code::Uninitialized,
            "the quorum is not initialised",
        ));
    }
    if !status.ready {
        let detail = "the node is still catching up after startup";
        return Err(ApiError::new(Code::NotReady, detail));
    }
    up()
}

fn up() -> Result<Response, ApiError> {
    respond::json(&HealthResponse {
        status: "UP".to_owned(),
    })
}

/// Returns metrics in the `OpenMetrics` text format.
#[utoipa::path(
    get, path = "/metrics", tag = "health", operation_id = "getMetrics",
    responses((status = 200, description = "OpenMetrics text", body = String, content_type = metrics::CONTENT_TYPE))
)]
pub(crate) async fn get_metrics(State(app): State<App>) -> Result<Response, ApiError> {
    let (status, view) = (app.handle.status(), app.handle.view());
    let states = app.health.partition_states(Arc::clone(&view)).await;
    let mut directories = Vec::new();
    let mut waiting = Waiting::default();
    if status.is_leader() && view.image.serves_kafka() {
        let (view, sizes) = (Arc::clone(&view), app.brokers.latest_sizes());
        let is_degraded = states.is_none_or(|it| it.under_replicated > 0);
        // Not on the scan thread, because a scrape must not queue behind listings.
        let unanswered = app.brokers.unanswered();
        let scan = tokio::task::spawn_blocking(move || {
            let image = &view.image;
            let directories = log_directories(image, &sizes, is_degraded);
            (directories, Waiting::of(image, &unanswered))
        });
        (directories, waiting) = scan
            .await
            .map_err(|error| ApiError::new(Code::Internal, error.to_string()))?;
    }
    app.metrics.kafka.observe_directories(&directories);
    app.metrics.kafka.observe_waiting(&waiting);
    app.metrics.observe_status(&status, view.image.counts());
    app.metrics.observe_state(&status, &view.image, states);
    app.metrics
        .controller
        .observe(&view.image, &status.counters, app.streams.readers());
    app.metrics
        .raft
        .unknown_voters
        .set(status.voters_without_address() as u64);
    let own = view.image.jobs().iter().filter(|_| status.is_leader());
    let job_states: Vec<_> = own.map(super::jobs::state).collect();
    app.metrics.controller.observe_jobs(&job_states);
    let held = status.held_brokers.len();
    let kafka = app.kafka.as_ref().filter(|_| status.is_leader());
    let brokers = kafka.map_or_default(|it| (it.broker_progress)());
    app.metrics.kafka.observe(&view.image, held, &brokers);
    let quarantines = view.image.quarantines().filter(|_| status.is_leader());
    let findings = app.health.findings.borrow().clone();
    app.metrics
        .kafka
        .observe_sick_brokers(quarantines, &findings);
    let failing = app.brokers.failing_brokers();
    app.metrics.kafka.size_errors.set(failing as u64);
    app.metrics.observe_disk(*app.disk.borrow());
    for (port, valid) in app.tls.validities() {
        app.metrics.observe_certificate(port, &valid);
    }
    let text = app.metrics.encode();
    let text = text.map_err(|error| ApiError::new(Code::Internal, error.to_string()))?;
    Ok(with_type(text.into(), metrics::CONTENT_TYPE))
}

/// Returns this OpenAPI document.
#[utoipa::path(
    get, path = "/openapi.json", tag = "health", operation_id = "getOpenApi",
    responses((status = 200, description = "OpenAPI 3.1", body = Object))
)]
pub(crate) async fn get_openapi() -> Result<Response, ApiError> {
    Ok(with_type(crate::openapi_json().into(), "application/json"))
}

fn with_type(body: axum::body::Body, content_type: &'static str) -> Response {
    let mut response = Response::new(body);
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
