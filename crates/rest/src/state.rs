//! State shared by all request handlers.

use std::sync::Arc;

use axum::extract::FromRef;
use dmq_api::rest::quorum::DiskResponse;
use dmq_runtime::brokers::BrokerClient;
use dmq_runtime::controller::jobs::JobRunner;
use dmq_runtime::controller::quota::Quotas;
use dmq_runtime::handle::Handle;
use dmq_runtime::health::Health;
use dmq_runtime::metrics::Metrics;
use dmq_runtime::tls::NodeTls;
use tokio::sync::watch;
use utoipa_axum::router::UtoipaMethodRouter;

use crate::KafkaListener;
use crate::auth::Gate;
use crate::http::forward::Forwarder;
use crate::java::Java;
use crate::routes::changes::streams::Streams;
use crate::routes::event_log::EventLog;
use crate::routes::jobs::PendingBytes;
use crate::routes::pagination::RetainedViews;

/// The router's state. It is cloned several times per request, so it is a single `Arc`.
#[derive(Clone)]
pub(crate) struct App(pub(crate) Arc<AppParts>);

/// The handlers for one path, with their OpenAPI description.
pub(crate) type Routes = UtoipaMethodRouter<App>;

pub(crate) struct AppParts {
    /// The member that this server fronts.
    pub(crate) handle: Handle,
    pub(crate) health: Arc<Health>,
    /// The quota usage that this node has tracked as the controller.
    pub(crate) quotas: Quotas,
    pub(crate) kafka: Option<KafkaListener>,
    /// The sizes that this node has collected as the controller.
    pub(crate) brokers: BrokerClient,
    pub(crate) jobs: Arc<JobRunner>,
    pub(crate) pending_bytes: PendingBytes,
    /// Authenticates and authorises requests.
    pub(crate) gate: Gate,
    /// Recent quorum events.
    pub(crate) events: Arc<EventLog>,
    /// Open change streams.
    pub(crate) streams: Arc<Streams>,
    /// Views retained for paginated lists.
    pub(crate) retained_views: Arc<RetainedViews>,
    /// Present if `compat.dmq-java` is enabled.
    pub(crate) java: Option<Arc<Java>>,
    /// Forwards requests to other nodes.
    pub(crate) forwarder: Arc<Forwarder>,
    pub(crate) tls: NodeTls,
    pub(crate) metrics: Arc<Metrics>,
    /// The latest measurement of the log's disk.
    pub(crate) disk: watch::Receiver<Option<DiskResponse>>,
    /// Whether the web UI is enabled (`server.page`).
    pub(crate) has_page: bool,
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
