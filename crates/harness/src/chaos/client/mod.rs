//! The load of the chaos suite: a random mix of operations on [`crate::load`]'s client, with every
//! attempt recorded.
//!
//! Reading order: [`Clients`] (start and stop), `actor` (one client), `topics` (what it works on),
//! `history` (what it records).

mod actor;
mod history;
mod scene;
mod topics;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use dmq_testkit::checkers::operation::Operation;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;

use self::actor::{Actor, TIMEOUT};
use self::scene::Scene;
use crate::load::{Endpoint, Meter};
use crate::rest::Rest;

const CLIENTS: u32 = 16;
/// The target rate of all clients together. Slow responses lower it.
const OPERATIONS_PER_SECOND: u32 = 700;
/// Stands for the brokers in the history.
const BROKERS_CLIENT: u32 = u32::MAX;
/// A reachable node accepts a connection within microseconds.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

/// Running clients, on their own thread. Dropped without [`Clients::stop`], they stop too.
#[derive(Debug)]
pub(super) struct Clients {
    scene: Arc<Scene>,
    http: reqwest::Client,
    stop: watch::Sender<bool>,
    ended: oneshot::Receiver<anyhow::Result<()>>,
}

impl Clients {
    /// Lets brokers register and waits until they are unfenced, then lets the clients begin. The nodes need a
    /// `broker.session-timeout-ms` that is longer than the run: fenced brokers would change partitions by themselves.
    pub(super) async fn start(nodes: Vec<(u32, String)>, seed: u64) -> anyhow::Result<Self> {
        let (stop, stopped) = watch::channel(false);
        let (ready, began) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        let http = dmq_api::client::http_builder()
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(TIMEOUT)
            .build()?;
        let scene = Arc::new(Scene::new());
        let clients = Self {
            scene: Arc::clone(&scene),
            http,
            stop,
            ended,
        };
        clients.set_nodes(nodes);
        std::thread::Builder::new()
            .name("clients".to_owned())
            .spawn(move || {
                // Nobody waits when the clients were dropped.
                let _ = end.send(perform(&scene, seed, ready, &stopped));
            })?;
        if began.await.is_err() {
            clients
                .stop()
                .await
                .context("failed to start the clients")?;
            anyhow::bail!("the clients exited before they started");
        }
        Ok(clients)
    }

    /// Counts a write when the state machine has decided it, even as a rejection.
    pub(super) fn meter(&self) -> &Meter {
        &self.scene.meter
    }

    /// Replaces the ids and URLs of the nodes, after members came or went.
    pub(super) fn set_nodes(&self, nodes: Vec<(u32, String)>) {
        let endpoints = nodes.into_iter().map(|(id, url)| Endpoint {
            id: Some(id),
            rest: Rest::with(self.http.clone(), url),
        });
        *self.scene.nodes() = endpoints.collect();
    }

    /// Lets every client bring its operation to an end and returns everything that they noted, in the order in which
    /// operations ended.
    pub(super) async fn stop(self) -> anyhow::Result<Vec<Operation>> {
        self.stop.send_replace(true);
        self.ended.await.context("the clients' thread died")??;
        Ok(std::mem::take(&mut self.scene.history().operations))
    }
}

/// The clients' thread.
fn perform(
    scene: &Arc<Scene>,
    seed: u64,
    ready: oneshot::Sender<()>,
    stopped: &watch::Receiver<bool>,
) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let actor = |number| Actor::new(number, seed, Arc::clone(scene));
        actor(BROKERS_CLIENT).start_brokers().await?;
        let period = Duration::from_secs(1) * CLIENTS / OPERATIONS_PER_SECOND;
        let mut actors = JoinSet::new();
        for number in 0..CLIENTS {
            actors.spawn(actor(number).run(period, stopped.clone()));
        }
        let _ = ready.send(());
        while let Some(actor) = actors.join_next().await {
            actor.context("a client died")??;
        }
        Ok(())
    })
}
