//! The DMQ workloads: `update` changes partition ISRs, `create` creates topics and `read` reads
//! partitions.

use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::ensure;
use async_trait::async_trait;
use dmq_xtask::bench::PARTITIONS;
use http::Method;

use crate::dmq::{PREFIX, Partition};
use crate::http::{Connection, Endpoint, Response};
use crate::load::{Client, Load, next_id};

/// The topic used by the update and read workloads.
pub(crate) const TOPIC: &str = "bench";

/// When a write is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ack {
    /// Once it is in the controller's database. This is the default.
    Projected,
    /// Once it is applied to the controller's in-memory image.
    Applied,
}

impl Ack {
    fn query(self) -> &'static str {
        match self {
            Self::Projected => "",
            Self::Applied => "?ack=applied",
        }
    }
}

/// Counts responses that should have waited for the controller's database but did not.
static NOT_PROJECTED: AtomicU64 = AtomicU64::new(0);

/// Returns and resets the number of responses that did not wait for the database. The default ack
/// mode waits at most one second, so a high count means that the results do not really reflect that
/// mode.
pub(crate) fn not_projected() -> u64 {
    NOT_PROJECTED.swap(0, Ordering::Relaxed)
}

/// A client that updates its partitions round-robin. It tracks their epochs so that every write
/// succeeds.
struct Updater {
    connection: Connection,
    partitions: Vec<Partition>,
    paths: Vec<String>,
    next: usize,
    ack: Ack,
}

impl Updater {
    async fn open(
        node: Endpoint<'_>,
        partitions: Vec<Partition>,
        ack: Ack,
    ) -> anyhow::Result<Self> {
        let path = |partition: &Partition| {
            format!(
                "{PREFIX}/topics/id:{}/partitions/{}{}",
                partition.topic_id,
                partition.number,
                ack.query()
            )
        };
        let paths = partitions.iter().map(path).collect();
        Ok(Self {
            connection: Connection::open(node).await?,
            partitions,
            paths,
            next: 0,
            ack,
        })
    }
}

#[async_trait(?Send)]
impl Client for Updater {
    async fn send_request(&mut self) -> anyhow::Result<()> {
        let at = self.next;
        self.next = (at + 1) % self.partitions.len();
        let body = update_body(&self.partitions[at]);
        let response = self
            .connection
            .send(Method::PATCH, &self.paths[at], body)
            .await?;
        succeeded(&response, self.ack)?;
        self.partitions[at].partition_epoch += 1;
        Ok(())
    }
}

/// Creates the update clients, each with a disjoint set of partitions.
pub(crate) async fn updaters(
    node: Endpoint<'_>,
    partitions: &[Partition],
    ack: Ack,
    clients: u16,
    servers: Vec<u32>,
) -> anyhow::Result<Load> {
    let share = |client: u16| {
        let mine = partitions.iter().skip(client.into());
        mine.step_by(clients.into()).cloned().collect()
    };
    let open = async |client| Updater::open(node, share(client), ack).await;
    Load::open(clients, servers, open).await
}

/// Alternates the ISR between all replicas and just the leader, so that no write is a no-op.
fn update_body(partition: &Partition) -> String {
    let alone = [partition.leader];
    let isr = if partition.partition_epoch.is_multiple_of(2) {
        &alone[..]
    } else {
        &partition.replicas
    };
    format!(
        r#"{{"brokerId":{},"brokerEpoch":{},"leaderEpoch":{},"partitionEpoch":{},"isr":{isr:?},"leaderRecoveryState":"RECOVERED"}}"#,
        partition.leader,
        partition.leader_broker_epoch,
        partition.leader_epoch,
        partition.partition_epoch
    )
}

/// A client that creates single-partition topics with a replication factor of 3.
pub(crate) struct Creator {
    connection: Connection,
    path: String,
    ack: Ack,
}

impl Creator {
    pub(crate) async fn open(node: Endpoint<'_>, ack: Ack) -> anyhow::Result<Self> {
        let path = format!("{PREFIX}/topics{}", ack.query());
        Ok(Self {
            connection: Connection::open(node).await?,
            path,
            ack,
        })
    }
}

#[async_trait(?Send)]
impl Client for Creator {
    async fn send_request(&mut self) -> anyhow::Result<()> {
        let name = next_id();
        let body = format!(
            r#"{{"topicName":"bench-{name:010}","numPartitions":1,"replicationFactor":3,"configs":{{"retention.ms":"604800000"}}}}"#
        );
        let response = self.connection.send(Method::POST, &self.path, body).await?;
        succeeded(&response, self.ack)
    }
}

/// A client that sends linearizable partition reads to the controller.
pub(crate) struct Reader {
    connection: Connection,
}

impl Reader {
    pub(crate) async fn open(node: Endpoint<'_>) -> anyhow::Result<Self> {
        let connection = Connection::open(node).await?;
        Ok(Self { connection })
    }
}

#[async_trait(?Send)]
impl Client for Reader {
    async fn send_request(&mut self) -> anyhow::Result<()> {
        let partition = next_id() % u64::from(PARTITIONS);
        let path =
            format!("{PREFIX}/topics/{TOPIC}/partitions/{partition}?consistency=linearizable");
        let response = self.connection.send(Method::GET, &path, "").await?;
        ensure!(
            response.status.is_success(),
            "read failed: {}",
            response.status
        );
        Ok(())
    }
}

fn succeeded(response: &Response, ack: Ack) -> anyhow::Result<()> {
    let text = || String::from_utf8_lossy(&response.body).into_owned();
    ensure!(
        response.status.is_success(),
        "write failed: {} {}",
        response.status,
        text()
    );
    let is_projected = response
        .indexes
        .is_some_and(|(index, projected)| projected >= index);
    if ack == Ack::Projected && !is_projected {
        NOT_PROJECTED.fetch_add(1, Ordering::Relaxed);
    }
    Ok(())
}
