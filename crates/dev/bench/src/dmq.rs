//! Runs a three-node DMQ quorum and sets up the brokers and topics that the workloads need.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_harness::local::{self, Node, QuorumOptions};
use http::Method;
use serde_json::{Value, json};

use crate::http::request_once;
use crate::wait_for;
use crate::workspace::SERVER_BINARY;

pub(crate) const NODES: usize = 3;

/// Common prefix of the metadata REST routes.
pub(crate) const PREFIX: &str = "/api/v1/metadata";

/// Outlasts any run, because the brokers from [`register_fake_brokers`] stop sending heartbeats
/// once they are unfenced.
pub(crate) const LONG_SESSION: Duration = Duration::from_hours(1);

/// Number of fake brokers, which equals the replication factor.
pub(crate) const BROKERS: u32 = 3;
/// ID of the first fake broker.
const FIRST_BROKER: u32 = 101;

/// The binary given with `--server`.
static SERVER: OnceLock<PathBuf> = OnceLock::new();

/// Makes all nodes run this binary instead of the server next to the `dmq-bench` executable.
pub(crate) fn use_server(binary: PathBuf) {
    SERVER.get_or_init(|| binary);
}

/// A running three-node quorum. Its nodes are indexed from 0, like etcd's, and its waits poll with
/// the benchmarks' own light client, because some of them are timed.
pub(crate) struct Quorum {
    local: local::Quorum,
    rest_ports: Vec<u16>,
}

/// How far the SQL projections have fallen behind the log.
#[derive(Default)]
pub(crate) struct Backlog {
    /// Lag of the slowest database, in entries.
    pub(crate) entries: u64,
    /// Full rebuilds from the image, triggered when a database falls too far behind.
    pub(crate) rebuilds: u64,
}

impl Quorum {
    /// Starts three new nodes under `directory`.
    pub(crate) async fn start(directory: &Path, options: &QuorumOptions) -> anyhow::Result<Self> {
        let mut local = prepare(directory, options).await?;
        local.start_all()?;
        let rest_ports = local.rest_ports();
        Ok(Self { local, rest_ports })
    }

    /// Returns the REST port of the node at this index.
    pub(crate) fn rest_port(&self, node: usize) -> u16 {
        self.rest_ports[node]
    }

    /// Waits until all nodes agree on a controller and returns its index.
    pub(crate) async fn controller(&mut self) -> anyhow::Result<usize> {
        wait_for("all nodes agree on a controller", async || {
            let mut seen = Vec::new();
            for node in self.local.nodes() {
                node.check()?;
                seen.push(leader_seen_by(node.rest_port).await);
            }
            let agreed = seen
                .iter()
                .all(|leader| leader.is_some() && *leader == seen[0]);
            Ok(seen[0].filter(|_| agreed).map(|id| id - 1))
        })
        .await
    }

    /// Returns the PIDs of all nodes.
    pub(crate) fn processes(&mut self) -> anyhow::Result<Vec<u32>> {
        self.local.nodes().iter().map(Node::pid).collect()
    }

    /// Waits until every node's database has caught up with the commit index. Returns the current
    /// term.
    pub(crate) async fn wait_for_sync(&mut self) -> anyhow::Result<u64> {
        let controller = self.controller().await?;
        let newest = number(&self.state(controller).await?, "commitIndex")?;
        wait_for("all databases have caught up", async || {
            for node in 0..NODES {
                if number(&self.state(node).await?, "projectedIndex")? < newest {
                    return Ok(None);
                }
            }
            Ok(Some(()))
        })
        .await?;
        number(&self.state(controller).await?, "term")
    }

    /// Returns the projection backlog. A run that leaves a backlog overstates its throughput.
    pub(crate) async fn backlog(&self) -> anyhow::Result<Backlog> {
        let mut backlog = Backlog::default();
        for &port in &self.rest_ports {
            let entries = metric(port, "dmq_projection_lag").await?;
            let rebuilds = metric(port, "dmq_projection_rebuilds_total").await?;
            backlog.entries = backlog.entries.max(entries);
            // Don't count the first rebuild, which only populates the empty database.
            backlog.rebuilds += rebuilds.saturating_sub(1);
        }
        Ok(backlog)
    }

    async fn state(&self, node: usize) -> anyhow::Result<Value> {
        let path = format!("{PREFIX}/controller");
        request_once(self.rest_ports[node], Method::GET, &path, "")
            .await?
            .json()
    }

    pub(crate) fn node(&mut self, node: usize) -> &mut Node {
        &mut self.local.nodes()[node]
    }

    /// Restarts signalled nodes and waits until they are ready.
    pub(crate) async fn restart(&mut self, nodes: &[usize]) -> anyhow::Result<()> {
        for node in nodes {
            self.node(*node).wait_for_exit().await?;
            self.node(*node).start()?;
        }
        for node in nodes {
            self.ready(*node).await?;
        }
        Ok(())
    }

    async fn ready(&mut self, node: usize) -> anyhow::Result<()> {
        let port = self.rest_ports[node];
        wait_for("the restarted node is ready", async || {
            self.node(node).check()?;
            let response = request_once(port, Method::GET, "/readyz", "").await;
            Ok(response
                .ok()
                .filter(|response| response.status.is_success()))
        })
        .await
        .map(drop)
    }
}

/// Returns the options of a quorum that has its defaults, except for the broker session timeout.
pub(crate) fn options(session: Duration) -> QuorumOptions {
    QuorumOptions::default().with("broker.session-timeout-ms", session.as_millis().to_string())
}

/// Configures a quorum in `directory` that runs the benchmarked binary, without starting it.
pub(crate) async fn prepare(
    directory: &Path,
    options: &QuorumOptions,
) -> anyhow::Result<local::Quorum> {
    let (mut quorum, binary) = (
        local::Quorum::prepare_in(directory, options).await?,
        binary()?,
    );
    for node in quorum.nodes() {
        node.set_program(Some(&binary));
    }
    Ok(quorum)
}

/// Returns the benchmarked server binary.
pub(crate) fn binary() -> anyhow::Result<PathBuf> {
    let default_binary = std::env::current_exe()?.with_file_name(SERVER_BINARY);
    Ok(SERVER.get().cloned().unwrap_or(default_binary))
}

async fn leader_seen_by(port: u16) -> Option<usize> {
    let path = format!("{PREFIX}/controller");
    let body = request_once(port, Method::GET, &path, "")
        .await
        .ok()?
        .json()
        .ok()?;
    usize::try_from(body.get("leaderId")?.as_u64()?).ok()
}

/// The state that a client needs in order to update a partition.
#[derive(Debug, Clone)]
#[expect(
    clippy::struct_field_names,
    reason = "`partition_epoch` must be distinguishable from the other epochs"
)]
pub(crate) struct Partition {
    pub(crate) topic_id: String,
    pub(crate) number: u64,
    pub(crate) leader: u64,
    pub(crate) leader_broker_epoch: u64,
    pub(crate) leader_epoch: u64,
    pub(crate) partition_epoch: u64,
    pub(crate) replicas: Vec<u64>,
}

/// Registers and unfences `count` brokers. Returns their IDs and broker epochs.
pub(crate) async fn register_fake_brokers(
    port: u16,
    count: u32,
) -> anyhow::Result<Vec<(u64, u64)>> {
    let mut epochs = Vec::new();
    for id in FIRST_BROKER..FIRST_BROKER + count {
        let body = json!({ "id": id, "host": "127.0.0.1", "port": 9092 });
        let broker = post(port, "/brokers", &body).await?;
        let epoch = number(&broker, "brokerEpoch")?;
        let beat = json!({ "brokerEpoch": epoch });
        let path = format!("/brokers/{id}/heartbeat");
        wait_for("the fake broker is unfenced", async || {
            let reply = post(port, &path, &beat).await?;
            Ok((reply["isFenced"] == json!(false)).then_some(()))
        })
        .await?;
        epochs.push((u64::from(id), epoch));
    }
    Ok(epochs)
}

/// Creates a topic with a replication factor of 3 and returns its partitions.
pub(crate) async fn create_topic(
    port: u16,
    name: &str,
    partitions: u16,
    brokers: &[(u64, u64)],
) -> anyhow::Result<Vec<Partition>> {
    let body = json!({ "topicName": name, "numPartitions": partitions, "replicationFactor": 3 });
    post(port, "/topics", &body).await?;
    self::partitions(port, name, brokers).await
}

/// Fetches the current state of a topic's partitions.
pub(crate) async fn partitions(
    port: u16,
    name: &str,
    brokers: &[(u64, u64)],
) -> anyhow::Result<Vec<Partition>> {
    let path = format!("{PREFIX}/topics/{name}?consistency=linearizable");
    let topic = request_once(port, Method::GET, &path, "").await?.json()?;
    let rows = topic["partitions"]
        .as_array()
        .context("response has no `partitions` array")?;
    let topic_id = topic["topicId"]
        .as_str()
        .context("response has no `topicId`")?;
    rows.iter()
        .map(|row| partition(topic_id, row, brokers))
        .collect()
}

fn partition(topic_id: &str, row: &Value, brokers: &[(u64, u64)]) -> anyhow::Result<Partition> {
    let leader = number(row, "leaderId")?;
    let epoch = brokers
        .iter()
        .find(|(id, _)| *id == leader)
        .map(|(_, epoch)| *epoch);
    let replicas = row["replicas"]
        .as_array()
        .context("partition has no `replicas` array")?;
    Ok(Partition {
        topic_id: topic_id.to_owned(),
        number: number(row, "partitionId")?,
        leader,
        leader_broker_epoch: epoch.context("partition leader is not one of the fake brokers")?,
        leader_epoch: number(row, "leaderEpoch")?,
        partition_epoch: number(row, "partitionEpoch")?,
        replicas: replicas.iter().filter_map(Value::as_u64).collect(),
    })
}

/// Posts `body` and returns the JSON response. Fails on a non-2xx status.
pub(crate) async fn post(port: u16, path: &str, body: &Value) -> anyhow::Result<Value> {
    let response = request_once(
        port,
        Method::POST,
        &format!("{PREFIX}{path}"),
        body.to_string(),
    )
    .await?;
    ensure!(
        response.status.is_success(),
        "POST {path}: {} {}",
        response.status,
        String::from_utf8_lossy(&response.body)
    );
    response.json()
}

/// Scrapes the value of an unlabelled metric.
pub(crate) async fn metric(port: u16, name: &str) -> anyhow::Result<u64> {
    let metrics = request_once(port, Method::GET, "/metrics", "").await?.body;
    let metrics = String::from_utf8_lossy(&metrics);
    let value = metrics
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    Ok(value
        .with_context(|| format!("metric {name} not found"))?
        .parse()?)
}

pub(crate) fn number(of: &Value, field: &str) -> anyhow::Result<u64> {
    of[field]
        .as_u64()
        .with_context(|| format!("missing numeric field `{field}` in {of}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn server_option_overrides_node_binary() {
        let directory = tempfile::tempdir().unwrap();
        use_server(directory.path().join("other-server"));
        let started = Quorum::start(directory.path(), &options(LONG_SESSION)).await;
        let error = started.err().unwrap().to_string();
        assert!(error.ends_with("/other-server"), "{error}");
    }
}
