//! State shared by all request handlers.

use std::sync::Arc;

use axum::extract::FromRef;
use dmq_api::rest::quorum::DiskResponse;
use tokio::sync::watch;
use utoipa_axum::router::UtoipaMethodRouter;

use super::KafkaListener;
use super::auth::Gate;
use super::http::forward::Forwarder;
use super::java::Java;
use super::routes::changes::streams::Streams;
use super::routes::event_log::EventLog;
use super::routes::pagination::RetainedViews;
use crate::controller::quota::Quotas;
use crate::health::Health;
use crate::metrics::Metrics;
use crate::runtime::handle::Handle;
use crate::tls::NodeTls;

/// The router's state. It is cloned several times per request, so it is a single `Arc`.
#[derive(Clone)]
pub(super) struct App(pub(super) Arc<AppParts>);

/// The handlers for one path, with their OpenAPI description.
pub(super) type Routes = UtoipaMethodRouter<App>;

pub(super) struct AppParts {
    /// The member that this server fronts.
    pub(super) handle: Handle,
    pub(super) health: Arc<Health>,
    /// The quota usage that this node has tracked as the controller.
    pub(super) quotas: Quotas,
    pub(super) kafka: Option<KafkaListener>,
    /// Authenticates and authorises requests.
    pub(super) gate: Gate,
    /// Recent quorum events.
    pub(super) events: Arc<EventLog>,
    /// Open change streams.
    pub(super) streams: Arc<Streams>,
    /// Views retained for paginated lists.
    pub(super) retained_views: Arc<RetainedViews>,
    /// Present if `compat.dmq-java` is enabled.
    pub(super) java: Option<Arc<Java>>,
    /// Forwards requests to other nodes.
    pub(super) forwarder: Arc<Forwarder>,
    pub(super) tls: NodeTls,
    pub(super) metrics: Arc<Metrics>,
    /// The latest measurement of the log's disk.
    pub(super) disk: watch::Receiver<Option<DiskResponse>>,
    /// Whether the web UI is enabled (`server.page`).
    pub(super) has_page: bool,
}

impl std::ops::Deref for App {
    type Target = AppParts;

    fn deref(&self) -> &AppParts {
        &self.0
    }
}

impl FromRef<App> for Arc<EventLog> {
    fn from_ref(app: &App) -> Self {
        Self::clone(&app.events)
    }
}

impl FromRef<App> for Handle {
    fn from_ref(app: &App) -> Self {
        app.handle.clone()
    }
}
