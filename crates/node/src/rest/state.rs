//! What handlers share.

use std::sync::Arc;

use axum::extract::FromRef;
use dmq_api::rest::quorum::DiskResponse;
use tokio::sync::watch;
use utoipa_axum::router::UtoipaMethodRouter;

use super::auth::Gate;
use super::http::forward::Forwarder;
use super::http::tls::NodeTls;
use super::java::Java;
use super::routes::changes::streams::Streams;
use super::routes::event_log::EventLog;
use super::routes::pagination::RetainedViews;
use crate::metrics::Metrics;
use crate::runtime::handle::Handle;

/// The state of the router. Each request clones it several times, so it is one pointer.
#[derive(Clone)]
pub(super) struct App(pub(super) Arc<AppParts>);

/// The handlers of one path, with their description.
pub(super) type Routes = UtoipaMethodRouter<App>;

/// What the handlers of all requests use.
pub(super) struct AppParts {
    /// The member behind this server.
    pub(super) handle: Handle,
    /// The gate of all routes.
    pub(super) gate: Arc<Gate>,
    /// What was seen of the quorum.
    pub(super) events: Arc<EventLog>,
    /// The readers of changes.
    pub(super) streams: Arc<Streams>,
    /// States that are kept for the next pages of lists.
    pub(super) retained_views: Arc<RetainedViews>,
    /// `compat.dmq-java`.
    pub(super) java: Option<Arc<Java>>,
    /// The way to the REST interfaces of other nodes.
    pub(super) forwarder: Arc<Forwarder>,
    /// TLS on the ports.
    pub(super) tls: NodeTls,
    /// Where requests are counted.
    pub(super) metrics: Arc<Metrics>,
    /// The disk of the log.
    pub(super) disk: watch::Receiver<Option<DiskResponse>>,
    /// `server.page`.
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
