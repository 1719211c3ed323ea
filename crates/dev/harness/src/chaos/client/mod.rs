//! The chaos workload. It sends a random mix of operations through the [`crate::load`] client and
//! records every attempt.
//!
//! Reading order: [`Clients`] (start and stop), `actor` (a single client), `topics` (the shared
//! topics), `history` (the recorded operations).

mod actor;
mod history;
mod shared;
mod topics;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use dmq_checkers::operation::Operation;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;

use self::actor::{Actor, TIMEOUT};
use self::shared::Shared;
use crate::load::{Endpoint, Meter};
use crate::rest::Rest;

const CLIENTS: u32 = 16;
/// Combined target rate of all clients. Slow responses lower the actual rate.
const OPERATIONS_PER_SECOND: u32 = 700;
/// Client number under which broker operations are recorded in the history.
const BROKERS_CLIENT: u32 = u32::MAX;
/// A reachable node accepts a connection within microseconds.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

/// The clients, running on a dedicated thread. They stop on [`Clients::stop`] or on drop.
#[derive(Debug)]
pub(super) struct Clients {
    shared: Arc<Shared>,
    http: reqwest::Client,
    stop: watch::Sender<bool>,
    ended: oneshot::Receiver<anyhow::Result<()>>,
}

impl Clients {
    /// Registers the brokers, waits until they are unfenced, and starts the clients. The nodes'
    /// `broker.session-timeout-ms` must be longer than the run, because fencing a broker would
    /// modify partitions.
    pub(super) async fn start(nodes: Vec<(u32, String)>, seed: u64) -> anyhow::Result<Self> {
        let (stop, stopped) = watch::channel(false);
        let (ready, began) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        let http = dmq_api::client::http_builder()
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(TIMEOUT)
            .build()?;
        let shared = Arc::new(Shared::new());
        let clients = Self {
            shared: Arc::clone(&shared),
            http,
            stop,
            ended,
        };
        clients.set_nodes(nodes);
        std::thread::Builder::new()
            .name("clients".to_owned())
            .spawn(move || {
                // The receiver is gone if the clients were dropped.
                let _ = end.send(perform(&shared, seed, ready, &stopped));
            })?;
        if began.await.is_err() {
            clients
                .stop()
                .await
                .context("failed to start the clients")?;
            anyhow::bail!("the clients exited during startup");
        }
        Ok(clients)
    }

    /// Returns the meter. It counts a write once the state machine has accepted or rejected it.
    pub(super) fn meter(&self) -> &Meter {
        &self.shared.meter
    }

    /// Updates the node IDs and URLs after a membership change.
    pub(super) fn set_nodes(&self, nodes: Vec<(u32, String)>) {
        let endpoints = nodes.into_iter().map(|(id, url)| Endpoint {
            id: Some(id),
            rest: Rest::with(self.http.clone(), url),
        });
        *self.shared.nodes() = endpoints.collect();
    }

    /// Waits for in-flight operations and returns the history, ordered by completion time.
    pub(super) async fn stop(self) -> anyhow::Result<Vec<Operation>> {
        self.stop.send_replace(true);
        self.ended.await.context("client thread panicked")??;
        Ok(std::mem::take(&mut self.shared.history().operations))
    }
}

/// Entry point of the client thread.
fn perform(
    shared: &Arc<Shared>,
    seed: u64,
    ready: oneshot::Sender<()>,
    stopped: &watch::Receiver<bool>,
) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let actor = |number| Actor::new(number, seed, Arc::clone(shared));
        actor(BROKERS_CLIENT).start_brokers().await?;
        let period = Duration::from_secs(1) * CLIENTS / OPERATIONS_PER_SECOND;
        let mut actors = JoinSet::new();
        for number in 0..CLIENTS {
            actors.spawn(actor(number).run(period, stopped.clone()));
        }
        let _ = ready.send(());
        while let Some(actor) = actors.join_next().await {
            actor.context("client task panicked")??;
        }
        Ok(())
    })
}
