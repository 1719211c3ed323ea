//! Serves `/livez`, `/readyz` and `/metrics`.

use std::net::{Ipv6Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Context as _;
use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use tokio::net::TcpListener;

use crate::context::metrics::Metrics;

/// Whether the process is ready and, if not, what it is waiting for.
#[derive(Debug)]
pub struct Readiness {
    ready: AtomicBool,
    waits_for: Mutex<String>,
}

impl Default for Readiness {
    fn default() -> Self {
        Self {
            ready: AtomicBool::new(false),
            waits_for: Mutex::new("startup".to_owned()),
        }
    }
}

impl Readiness {
    /// Marks the process as not ready because it is waiting for `what`.
    pub fn wait_for(&self, what: &str) {
        self.ready.store(false, Ordering::Release);
        what.clone_into(
            &mut self
                .waits_for
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        );
    }

    /// Marks the process as ready, either as the leader or as a standby.
    pub fn ready(&self) {
        self.ready.store(true, Ordering::Release);
    }

    pub fn is_ready(&self) -> bool {
        self.ready.load(Ordering::Acquire)
    }

    fn response(&self) -> (StatusCode, String) {
        if self.is_ready() {
            return (StatusCode::OK, "ok\n".to_owned());
        }
        let waits_for = self
            .waits_for
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let text = format!("waiting for {waits_for}\n");
        (StatusCode::SERVICE_UNAVAILABLE, text)
    }
}

/// Starts the health server, on both IPv6 and IPv4 where available.
pub(super) async fn serve(
    port: u16,
    readiness: Arc<Readiness>,
    metrics: Arc<Metrics>,
) -> anyhow::Result<()> {
    let listener = match TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).await {
        Ok(listener) => listener,
        Err(_) => TcpListener::bind(SocketAddr::from(([0, 0, 0, 0], port)))
            .await
            .with_context(|| format!("failed to bind --health-port {port}"))?,
    };
    tokio::spawn(async move {
        if let Err(error) = axum::serve(listener, routes(readiness, metrics)).await {
            tracing::error!(%error, "health and metrics server failed");
        }
    });
    Ok(())
}

fn routes(readiness: Arc<Readiness>, metrics: Arc<Metrics>) -> Router {
    let ready = async |State(readiness): State<Arc<Readiness>>| readiness.response();
    let text = async move || {
        let format = "application/openmetrics-text; version=1.0.0; charset=utf-8";
        ([(header::CONTENT_TYPE, format)], metrics.text()).into_response()
    };
    Router::new()
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", get(ready))
        .route("/metrics", get(text))
        .with_state(readiness)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readiness_reports_what_it_is_waiting_for() {
        let readiness = Readiness::default();
        readiness.wait_for("the CRD");
        let (status, text) = readiness.response();
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(text, "waiting for the CRD\n");
        readiness.ready();
        assert_eq!(readiness.response().0, StatusCode::OK);
    }
}
