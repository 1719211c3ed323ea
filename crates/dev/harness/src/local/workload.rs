//! The workload for the process tests. It records every acknowledged write and fails on any
//! rejection.
//!
//! Each client creates its own topics and updates its own partition. Writes are retried until their
//! outcome is known, so the history fully determines the final state.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use dmq_api::rest::topics::PartitionResponse;
use dmq_checkers::operation::REPLICAS;
use dmq_checkers::{History, Write};
use serde_json::json;
use tokio::sync::watch;
use tokio::task::JoinSet;
use uuid::Uuid;

use crate::load::{Client, Endpoint, Event, Meter, Writer, brokers};
use crate::rest::{HttpResponse, Rest};
use crate::wait::wait_until;

/// The topic whose partitions the clients update.
pub(super) const CHAIN_TOPIC: &str = "load";

/// Registers brokers 101, 102 and 103 and waits until they are unfenced. They send no heartbeats
/// after that, so the nodes need a long `broker.session-timeout-ms`.
pub async fn start_fake_brokers(controller: &Rest) -> anyhow::Result<Vec<(u32, u64)>> {
    let mut client = client_of(controller);
    let mut epochs = Vec::new();
    for id in REPLICAS {
        epochs.push((id, brokers::start(&mut client, id).await?));
    }
    Ok(epochs)
}

/// Reports all replicas of a partition as in sync, as its leader would.
pub async fn report_in_sync(
    rest: &Rest,
    topic: &str,
    partition: u64,
) -> anyhow::Result<HttpResponse> {
    let path = format!("/topics/{topic}/partitions/{partition}");
    let current = format!("{path}?consistency=linearizable");
    let row = rest.get(&current).await?.success()?.json;
    let leader = rest.get(&format!("/brokers/{}", row["leaderId"])).await?;
    let report = json!({
        "brokerId": row["leaderId"], "brokerEpoch": leader.number("brokerEpoch")?,
        "leaderEpoch": row["leaderEpoch"], "partitionEpoch": row["partitionEpoch"],
        "isr": row["replicas"],
    });
    rest.patch(&path, &report).await
}

fn client_of(node: &Rest) -> Client {
    let rest = node.clone();
    Client::new(vec![Endpoint { id: None, rest }], 0, Arc::default())
}

/// A set of running clients.
#[derive(Debug)]
pub struct Load {
    stop: watch::Sender<bool>,
    clients: JoinSet<anyhow::Result<Vec<Write>>>,
    /// One per client.
    meters: Vec<Arc<Meter>>,
}

impl Load {
    /// Creates the load topic and starts `clients` writers against the given REST ports.
    pub async fn start(controller: &Rest, ports: &[u16], clients: u32) -> anyhow::Result<Self> {
        let epochs = BTreeMap::from_iter(start_fake_brokers(controller).await?);
        let mut setup = Writer {
            client: client_of(controller),
        };
        setup
            .create(CHAIN_TOPIC, clients, REPLICAS.len())
            .await?
            .success()?;
        let mut nodes = Vec::new();
        for (id, port) in (1..).zip(ports) {
            let (id, rest) = (Some(id), Rest::new(*port)?);
            nodes.push(Endpoint { id, rest });
        }
        let (stop, stopped) = watch::channel(false);
        let (mut clients, mut meters) = (JoinSet::new(), Vec::new());
        let topic = setup.topic(CHAIN_TOPIC).await?;
        for (number, partition) in topic.partitions.into_iter().enumerate() {
            let meter = Arc::<Meter>::default();
            meters.push(Arc::clone(&meter));
            let client = Client::new(nodes.clone(), number, Arc::clone(&meter));
            clients.spawn(run(
                Writer { client },
                topic.topic_id,
                partition,
                epochs.clone(),
                meter,
                stopped.clone(),
            ));
        }
        Ok(Self {
            stop,
            clients,
            meters,
        })
    }

    /// Returns the number of acknowledged writes.
    pub fn acknowledged(&self) -> u64 {
        self.counts(Event::Write).sum()
    }

    /// Returns the number of attempts that had an unknown outcome.
    pub fn unknown_outcomes(&self) -> u64 {
        self.counts(Event::Unknown).sum()
    }

    /// Waits until `more` additional writes have been acknowledged.
    pub async fn progress(&self, more: u64) -> anyhow::Result<()> {
        let goal = self.acknowledged() + more;
        wait_until(
            &format!("{more} more writes are acknowledged"),
            async || Ok((self.acknowledged() >= goal).then_some(())),
        )
        .await
    }

    /// Returns the number of finished attempts per client. A count that stalls while others advance
    /// indicates a hung request.
    pub fn responses(&self) -> Vec<u64> {
        self.counts(Event::Attempt).collect()
    }

    /// Waits for in-flight writes and returns the history.
    pub async fn finish(mut self) -> anyhow::Result<History> {
        self.stop.send_replace(true);
        let mut history = History::default();
        while let Some(client) = self.clients.join_next().await {
            history
                .writes
                .extend(client.context("client task panicked")??);
        }
        Ok(history)
    }

    fn counts(&self, event: Event) -> impl Iterator<Item = u64> {
        self.meters.iter().map(move |meter| meter.count(event))
    }
}

/// Alternates between creating topics and updating the partition. No other client writes to them,
/// so any rejection is a server bug.
async fn run(
    mut writer: Writer,
    topic_id: Uuid,
    mut partition: PartitionResponse,
    epochs: BTreeMap<u32, u64>,
    meter: Arc<Meter>,
    stopped: watch::Receiver<bool>,
) -> anyhow::Result<Vec<Write>> {
    let (id, mut writes) = (partition.partition_id, Vec::new());
    while !*stopped.borrow() {
        let write = if writes.len().is_multiple_of(2) {
            let topic = format!("c{id}-{}", writes.len());
            let response = writer.create(&topic, 1, 1).await?.success();
            let index = response.context(topic.clone())?.number("createdIndex")?;
            Write::Created { topic, index }
        } else {
            let before = partition.partition_epoch;
            let response = writer.update(topic_id, &mut partition, &epochs).await?;
            let index = response
                .success()
                .context(format!("partition {id}"))?
                .index()?;
            let epoch = partition.partition_epoch;
            ensure!(
                epoch == before + 1,
                "partition {id}: epoch went from {before} to {epoch}"
            );
            Write::Changed {
                topic: CHAIN_TOPIC.to_owned(),
                partition: id.into(),
                epoch: epoch.into(),
                index,
            }
        };
        meter.record(Event::Write);
        writes.push(write);
    }
    Ok(writes)
}
