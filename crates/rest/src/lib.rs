//! The node's REST API.
//!
//! Suggested reading order: `router` (maps routes to handlers), `routes` (the handlers), `extract`
//! (request parsing and validation), [`auth`] (authentication and authorisation), `error`,
//! `openapi` (shared OpenAPI definitions), `http` (connections, forwarding and responses), `java`
//! (`compat.dmq-java`).

pub mod auth;
mod error;
mod extract;
#[doc(hidden)]
pub mod fuzzing;
mod http;
mod java;
mod openapi;
mod router;
mod routes;
mod state;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use dmq_controller::handshakes::Certificates;
use dmq_kafka::auth::Policy;
use dmq_metadata::BrokerId;
use dmq_runtime::accounts::{Accounts, RateLimit};
use dmq_runtime::brokers::BrokerClient;
use dmq_runtime::config::Reloads;
use dmq_runtime::controller::jobs::JobRunner;
use dmq_runtime::controller::quota::Quotas;
use dmq_runtime::handle::Handle;
use dmq_runtime::health::Health;
use dmq_runtime::metrics::{BrokerProgress, Metrics};
use dmq_runtime::net::listener::Listener;
use dmq_runtime::net::rejection_log::RejectionLog;
use dmq_runtime::tls::NodeTls;
use tokio::sync::watch;

use self::auth::{AdminAuth, Gate, Sites};
use self::http::forward::Forwarder;
pub use self::http::forward::Forwarding;
pub use self::java::Java;
use self::state::{App, AppParts};

/// The set of routes that a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Surface {
    /// All routes on a single port.
    Full,
    /// All routes except health and metrics. Used for the REST port when `management.port` is set.
    Api,
    /// Only health and metrics. Used for `management.port`.
    Management,
    /// The routes of [`Surface::Api`], forwarded to the current controller. Used for
    /// `server.controller-port`.
    Controller,
}

/// Configuration of the REST server.
#[derive(Clone)]
pub struct Settings {
    /// See [`AdminAuth::new`].
    pub admin_token_file: Option<PathBuf>,
    pub accounts: Accounts,
    pub sites: Sites,
    /// Records failed reloads of the accounts file and the Java config files.
    pub reloads: Reloads,
    /// Support for Java brokers and clients, if enabled.
    pub java: Option<Java>,
    /// Rate limit for invalid tokens, per client address.
    pub rate_limit: RateLimit,
    /// `None` if the Kafka listener is disabled.
    pub kafka: Option<KafkaListener>,
    /// The controller's client to the Kafka brokers.
    pub brokers: BrokerClient,
    pub tls: NodeTls,
    /// How long an idle keep-alive connection stays open.
    pub idle_timeout: Duration,
    /// How requests are forwarded to other nodes.
    pub forwarding: Forwarding,
    /// The node's data directory.
    pub directory: PathBuf,
    /// Whether the web UI is served at `/`.
    pub has_page: bool,
    /// The process's open file limit, less the share of the Kafka listener.
    pub open_files: u64,
}

/// What REST needs to know about the node's Kafka listener.
#[derive(Clone)]
pub struct KafkaListener {
    pub policy: Policy,
    /// Returns the progress of each registered Kafka broker.
    pub broker_progress: Arc<dyn Fn() -> Vec<BrokerProgress> + Send + Sync>,
    /// Returns what the TLS handshakes show about the brokers' certificates.
    pub certificates: Arc<dyn Fn() -> Certificates + Send + Sync>,
    /// Returns the brokers that get no metadata until they restart.
    pub stale_brokers: Arc<dyn Fn() -> BTreeSet<BrokerId> + Send + Sync>,
    /// Returns why brokers whose Kafka is too old cannot register.
    pub unsupported_brokers: Arc<dyn Fn() -> BTreeMap<BrokerId, String> + Send + Sync>,
}

/// A member's REST server. One instance can serve any number of listeners.
#[derive(Clone)]
pub struct Rest {
    app: App,
    idle_timeout: Duration,
    open_files: u64,
    connections: Arc<AtomicUsize>,
}

impl Rest {
    /// Creates a server backed by `handle`.
    ///
    /// Must be called from within a tokio runtime, because it spawns background tasks, such as the
    /// one that records quorum events until the status channel closes.
    pub fn new(
        handle: Handle,
        health: Arc<Health>,
        jobs: Arc<JobRunner>,
        metrics: Arc<Metrics>,
        settings: Settings,
    ) -> Self {
        let events = Arc::new(routes::event_log::EventLog::new(&handle.status()));
        tokio::spawn(Arc::clone(&events).follow(handle.watch_status()));
        tokio::spawn(settings.accounts.clone().follow(settings.reloads.clone()));
        let has_controller_port = settings.forwarding.controller_port.is_some();
        let connections =
            http::server::connections_max(Surface::Full, settings.open_files, has_controller_port);
        let streams = Arc::new(routes::changes::streams::Streams::new(connections));
        tokio::spawn(Arc::clone(&streams).follow(handle.watch_status()));
        let java = settings.java.map(Arc::new);
        if let Some(java) = &java {
            java.start(&handle, &settings.reloads);
        }
        let disk = routes::disk::follow(settings.directory, health.disk.clone());
        let admins = AdminAuth::new(settings.admin_token_file);
        let gate = Gate::new(
            admins,
            settings.accounts,
            settings.sites,
            settings.rate_limit,
        );
        Self {
            app: App(Arc::new(AppParts {
                jobs,
                handle,
                health,
                pending_bytes: routes::jobs::PendingBytes::default(),
                quotas: Quotas::default(),
                kafka: settings.kafka,
                brokers: settings.brokers,
                gate,
                events,
                streams,
                retained_views: routes::pagination::RetainedViews::start(),
                java,
                forwarder: Arc::new(Forwarder::new(
                    settings.forwarding,
                    settings.tls.server.clone(),
                )),
                tls: settings.tls,
                metrics,
                disk,
                has_page: settings.has_page,
            })),
            idle_timeout: settings.idle_timeout,
            open_files: settings.open_files,
            connections: Arc::default(),
        }
    }

    /// Returns the number of open connections across all listeners.
    pub fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }

    /// Serves the routes of `surface` on `listener` until `stop` becomes true or its sender is
    /// dropped. On shutdown, event streams are closed and other in-flight requests get 3 s to
    /// finish.
    ///
    /// # Errors
    /// Fails if the listener is unusable. Errors on individual connections are only logged.
    pub async fn serve(
        &self,
        listener: impl Into<Listener>,
        surface: Surface,
        stop: watch::Receiver<bool>,
    ) -> io::Result<()> {
        let closing = {
            let (app, mut stop) = (self.app.clone(), stop.clone());
            async move {
                http::server::wait_for_stop(&mut stop).await;
                app.events.close();
                app.streams.close();
                std::future::pending::<io::Result<()>>().await
            }
        };
        let (name, tls) = match surface {
            Surface::Full | Surface::Api => ("the REST port", &self.app.tls.server),
            Surface::Controller => ("the controller port", &self.app.tls.server),
            Surface::Management => ("the management port", &self.app.tls.management),
        };
        let server = http::server::Shared {
            tls: tls.clone(),
            rejections: Arc::new(RejectionLog::new(name)),
            router: router::router(self.app.clone(), surface),
            surface,
            app: self.app.clone(),
            idle_timeout: self.idle_timeout,
            open: Arc::clone(&self.connections),
        };
        let shared = self.app.forwarder.controller_port().is_some();
        let max_connections = http::server::connections_max(surface, self.open_files, shared);
        let serving = http::server::serve(listener.into(), server, max_connections, stop);
        tokio::select! {
            () = serving => Ok(()),
            never = closing => never,
        }
    }
}

/// Returns the OpenAPI document for all routes, exactly as it is served and checked in.
pub fn openapi_json() -> String {
    // The document contains only plain values, so serialisation cannot fail.
    let mut text = router::document().to_pretty_json().unwrap_or_default();
    text.push('\n');
    text
}
