//! The operator's lifecycle: connect, wait for the CRD and the Lease, run the controllers, and shut
//! down gracefully.
//!
//! Start with [`main`], then `controller` (watches), `reconcile`, `lease` (leader election) and
//! `health`.

mod broker_gates;
mod broker_stops;
mod check;
mod client;
mod cluster_configs;
mod controller;
mod crd;
pub mod health;
mod lease;
mod logging;
mod monitoring;
mod node_changes;
mod reconcile;

use std::io::Write as _;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures::future::{join, join_all};
use kube::Client;
use kube::runtime::reflector::Store;
use tokio::time::sleep;
use uuid::Uuid;

use self::controller::ScopedController;
use self::health::Readiness;
use self::lease::Lease;
use crate::args::{Args, Command, Task};
use crate::backup;
use crate::context::Context;
use crate::context::metrics::Metrics;
use crate::error::Error;
use crate::member_client::MemberClient;
use crate::settings::Settings;
use crate::shutdown::{Shutdown, shutdown_signal};

/// Grace period for running reconciles at shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Additional grace period for the remaining tasks.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
const RESOLV_CONF: &str = "/etc/resolv.conf";

/// Runs the operator or the requested subcommand.
pub fn main(args: &Args) -> ExitCode {
    if let Some(Command::Task(task)) = &args.command {
        return run_task(task);
    }
    let runtime = logging::start(args).and_then(|()| {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .enable_all()
            .build();
        runtime.context("failed to start the Tokio runtime")
    });
    let result = runtime.and_then(|runtime| {
        let result = runtime.block_on(async {
            match args.command {
                Some(Command::Check) => check::check(args).await,
                _ => run(args).await,
            }
        });
        runtime.shutdown_timeout(EXIT_TIMEOUT);
        result
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(error = format!("{error:#}"), "operator failed");
            ExitCode::FAILURE
        }
    }
}

/// Runs a task pod's command. Errors are printed as plain text, because the status quotes the pod's
/// termination message.
fn run_task(task: &Task) -> ExitCode {
    let work = async {
        match task {
            Task::Fetch(args) => backup::fetch::fetch(args).await,
            Task::Save(args) => backup::volume::save(args).await,
            Task::Discard { file } => backup::volume::discard(file),
        }
    };
    let runtime = tokio::runtime::Runtime::new();
    let runtime = runtime.map_err(|error| Error::Interrupted(error.to_string()));
    match runtime.and_then(|runtime| runtime.block_on(work)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}

/// State that lives as long as the process.
struct Process<'a> {
    args: &'a Args,
    client: Client,
    metrics: Arc<Metrics>,
    readiness: Arc<Readiness>,
}

async fn run(args: &Args) -> anyhow::Result<()> {
    let stop = shutdown_signal()?;
    let metrics = Arc::new(Metrics::default());
    let readiness = Arc::new(Readiness::default());
    health::serve(
        args.health_port,
        Arc::clone(&readiness),
        Arc::clone(&metrics),
    )
    .await?;
    let client = client::connect(&metrics).await?;
    let process = Process {
        args,
        client,
        metrics,
        readiness,
    };
    tracing::info!(version = env!("CARGO_PKG_VERSION"), "operator started");
    tokio::select! {
        lease = process.stand_by() => process.lead(lease?, stop).await,
        () = stop.clone() => Ok(()),
    }
}

impl Process<'_> {
    /// Waits until the CRD exists and this replica holds the Lease.
    async fn stand_by(&self) -> anyhow::Result<Option<Lease>> {
        crd::wait(&self.client, &self.readiness).await;
        if !self.args.leader_elect {
            return Ok(None);
        }
        // A standby replica counts as ready.
        self.readiness.ready();
        let settings = lease::Settings {
            name: self.args.lease_name.clone(),
            namespace: self.args.lease_namespace().to_owned(),
            identity: format!("{}_{}", self.args.pod_name, Uuid::new_v4()),
            duration: self.args.lease_duration(),
        };
        tracing::info!(lease = settings.name, "waiting for the lease");
        Ok(Some(lease::acquire(&self.client, &settings).await))
    }

    /// Runs the controllers until shutdown. Exits the process immediately if the Lease is lost,
    /// because running reconciles must not continue.
    async fn lead(&self, lease: Option<Lease>, stop: Shutdown) -> anyhow::Result<()> {
        tracing::info!("starting controllers");
        self.metrics.lead(true);
        let resolver = tokio::fs::read_to_string(RESOLV_CONF).await;
        let settings = Arc::new(self.args.settings(&resolver.unwrap_or_default()));
        let controllers = self.controllers(&settings)?;
        let stores: Vec<_> = controllers.iter().map(ScopedController::store).collect();
        let working = join_all(
            controllers
                .into_iter()
                .map(|controller| controller.run(stop.clone())),
        );
        let (client, release) = (self.client.clone(), self.args.release());
        let backups = backup::run(
            client,
            settings,
            self.args.namespaces(),
            release,
            stop.clone(),
        );
        let working = join(working, backups);
        let known = async {
            self.readiness.wait_for("the initial cache sync");
            join_all(stores.iter().map(Store::wait_until_ready)).await;
            self.readiness.ready();
            std::future::pending::<()>().await;
        };
        // Release the Lease promptly, even if a reconcile hangs.
        let drained = async {
            stop.clone().await;
            tracing::info!("shutting down");
            // Before the initial sync there is nothing to drain, but the controller would keep
            // waiting for it.
            if self.readiness.is_ready() {
                sleep(DRAIN_TIMEOUT).await;
                tracing::warn!("timed out waiting for running reconciles; exiting anyway");
            }
        };
        let Some(mut lease) = lease else {
            tokio::select! { _ = working => {}, () = known => {}, () = drained => {} }
            return Ok(());
        };
        tokio::select! {
            _ = working => {}
            () = known => {}
            () = drained => {}
            why = lease.lost() => {
                tracing::error!(why, "lost the lease; exiting");
                std::process::exit(1);
            }
        }
        lease.release().await;
        Ok(())
    }

    /// Builds one controller per watched namespace, or a single cluster-wide one.
    fn controllers(&self, settings: &Arc<Settings>) -> anyhow::Result<Vec<ScopedController>> {
        let member_client =
            Arc::new(MemberClient::new().context("failed to build the HTTP client")?);
        let scoped = |namespace: Option<&str>| {
            let (context, triggers) = Context::new(
                self.client.clone(),
                Arc::clone(settings),
                Arc::clone(&member_client),
                Arc::clone(&self.metrics),
                &self.args.pod_name,
                self.args.release(),
            );
            ScopedController::new(context, triggers, namespace, self.args.concurrency)
        };
        let namespaces = self.args.namespaces();
        if namespaces.is_empty() {
            return Ok(vec![scoped(None)]);
        }
        Ok(namespaces.iter().map(|name| scoped(Some(name))).collect())
    }
}
