//! Clients that ask all the time, whatever happens to the nodes, and note everything: the source of histories.
//!
//! They live on a thread of their own. Reading order: [`Clients`] (start and
//! stop), `attempt` (one request), `actor` (one client), `topics` (what it works on), [`Meter`] (what comes of it),
//! `brokers` (who the topics' replicas are).

mod actor;
mod attempt;
mod brokers;
mod meter;
mod topics;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use dmq_testkit::checkers::operation::{Moment, Operation};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;

use self::actor::Actor;
use self::attempt::Scene;
pub(super) use self::meter::{Meter, Window};

/// Where a node answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodeAddress {
    /// Node id.
    pub(super) id: u32,
    /// `http://host:port`.
    pub(super) url: String,
}

/// How the clients work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ClientOptions {
    /// Clients, each with one operation at a time.
    pub(super) clients: u32,
    /// What all of them together aim at; fewer come of it when answers are slow.
    pub(super) operations_per_second: u32,
    /// After this a request without an answer has an unknown outcome.
    pub(super) timeout: Duration,
    /// Seed of every choice.
    pub(super) seed: u64,
    /// Begins the names of the topics.
    pub(super) prefix: String,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            clients: 16,
            operations_per_second: 700,
            timeout: Duration::from_millis(400),
            seed: 1,
            prefix: "c".to_owned(),
        }
    }
}

/// Running clients. Dropped without [`Clients::stop`], they stop too.
#[derive(Debug)]
pub(super) struct Clients {
    scene: Arc<Scene>,
    stop: watch::Sender<bool>,
    ended: oneshot::Receiver<anyhow::Result<()>>,
}

impl Clients {
    /// Lets brokers register and waits until they are unfenced, then lets the clients begin. The nodes need a
    /// `broker.session-timeout-ms` that is longer than the run: fenced brokers would change partitions by themselves.
    pub(super) async fn start(
        nodes: Vec<NodeAddress>,
        options: ClientOptions,
    ) -> anyhow::Result<Self> {
        let (stop, stopped) = watch::channel(false);
        let (ready, began) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        let scene = Arc::new(Scene::new(nodes, options));
        let on_stage = Arc::clone(&scene);
        std::thread::Builder::new()
            .name("clients".to_owned())
            .spawn(move || {
                let result = perform(&on_stage, ready, &stopped);
                // Nobody waits when the clients were dropped.
                let _ = end.send(result);
            })?;
        match began.await {
            Ok(()) => Ok(Self { scene, stop, ended }),
            Err(_) => match ended.await {
                Ok(Err(error)) => Err(error.context("the clients could not begin")),
                Ok(Ok(())) | Err(_) => anyhow::bail!("the clients ended before they began"),
            },
        }
    }

    /// The present moment of the clients' clock.
    pub(super) fn now(&self) -> Moment {
        self.scene.clock.now()
    }

    /// What was answered so far.
    pub(super) fn meter(&self) -> &Meter {
        &self.scene.meter
    }

    /// Replaces the addresses: members came or went.
    pub(super) fn set_nodes(&self, nodes: Vec<NodeAddress>) {
        self.scene.set_nodes(nodes);
    }

    /// Lets every client bring its operation to an end and returns everything that they noted, in the order in which
    /// operations ended.
    pub(super) async fn stop(self) -> anyhow::Result<Vec<Operation>> {
        self.stop.send_replace(true);
        self.ended.await.context("the clients' thread died")??;
        Ok(self.scene.take_history())
    }
}

/// The clients' thread.
fn perform(
    scene: &Arc<Scene>,
    ready: oneshot::Sender<()>,
    stopped: &watch::Receiver<bool>,
) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        brokers::play(scene).await?;
        let mut actors = JoinSet::new();
        for number in 0..scene.options.clients {
            actors.spawn(Actor::new(number, Arc::clone(scene)).run(stopped.clone()));
        }
        let _ = ready.send(());
        while let Some(actor) = actors.join_next().await {
            actor.context("a client died")?;
        }
        Ok(())
    })
}
