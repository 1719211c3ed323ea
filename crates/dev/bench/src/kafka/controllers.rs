//! Runs three controllers of either kind. Once they run, only Kafka's protocol is used.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Distribution, FORMAT_FEATURES};
use dmq_harness::local::{Placement, Rest};
use dmq_xtask::bench::KafkaSide;
use kafka_protocol::messages::DescribeClusterRequest;
use serde_json::json;

use super::CLUSTER_ID;
use super::connection::{check, connect};
use super::hosts::Hosts;
use super::supervised::{Supervised, retry, write_properties};
use crate::dmq::{self, NODES};

/// The IDs under which our nodes appear by default.
const IDS: [i32; NODES] = [9001, 9002, 9003];

/// KRaft controllers run with the defaults of `kafka-server-start.sh`, and log only warnings. Brokers
/// run in the tests' light JVM, which leaves the CPU to the controllers.
const STOCK_FLAGS: [&str; 8] = [
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-Djava.awt.headless=true",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
    "-Dorg.slf4j.simpleLogger.showDateTime=true",
];

const BALANCE_INTERVAL: &str = "leader.imbalance.check.interval.seconds";

/// The endpoint type that makes `DescribeCluster` list the controllers.
const CONTROLLERS: i8 = 2;

pub(super) struct Controllers {
    pub(super) servers: Vec<Supervised>,
    pub(super) addresses: [SocketAddr; NODES],
    /// The REST API of each of our nodes. KRaft has none.
    pub(super) rest: Vec<Rest>,
}

/// What differs between the quorums of one side.
#[derive(Clone, Copy)]
pub(super) struct Sizing {
    /// The brokers' timeout.
    pub(super) session: Duration,
    /// KRaft's heap. Without one, it runs in the same light JVM as the brokers.
    pub(super) heap_gibibytes: Option<i32>,
    /// Overrides [`BALANCE_INTERVAL`].
    pub(super) balance_seconds: Option<u32>,
}

impl Sizing {
    pub(super) const DEFAULT: Self = Self {
        session: Duration::from_secs(9),
        heap_gibibytes: Some(1),
        balance_seconds: None,
    };
}

impl Controllers {
    /// Starts a new quorum in `dir` and waits for a leader.
    pub(super) async fn start(
        kafka: &Distribution,
        hosts: &Hosts,
        side: KafkaSide,
        dir: &Path,
        sizing: Sizing,
    ) -> anyhow::Result<Self> {
        std::fs::create_dir_all(dir)?;
        let addresses = hosts.controller_addresses()?;
        let (servers, rest) = match side {
            KafkaSide::Kraft => (
                kraft(kafka, hosts, dir, addresses, sizing).await?,
                Vec::new(),
            ),
            KafkaSide::Dmq => dmq(hosts, dir, addresses, sizing).await?,
        };
        let mut controllers = Self {
            servers,
            addresses,
            rest,
        };
        let leader = controllers.heal().await?;
        if let (Some(rest), Some(seconds)) = (controllers.rest.get(leader), sizing.balance_seconds)
        {
            let change = json!({ "set": { BALANCE_INTERVAL: seconds.to_string() } });
            rest.patch("/configs/brokers/default", &change)
                .await?
                .success()?;
        }
        Ok(controllers)
    }

    /// Starts the controllers that are not running, and returns the index of the leader.
    pub(super) async fn heal(&mut self) -> anyhow::Result<usize> {
        self.servers.iter_mut().try_for_each(Supervised::start)?;
        let (what, addresses) = ("the controllers agree on a leader", self.addresses);
        retry(what, &mut self.servers, async || leader(addresses).await).await
    }

    /// Calls `attempt` with the leader's address until it succeeds.
    pub(super) async fn on_leader<T>(
        &mut self,
        what: &str,
        mut attempt: impl AsyncFnMut(SocketAddr) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let addresses = self.addresses;
        retry(what, &mut self.servers, async || {
            let index = leader(addresses).await?;
            attempt(addresses[index]).await
        })
        .await
    }

    /// Returns the resident set size of the largest controller, in MiB.
    pub(super) fn memory(&self) -> anyhow::Result<f64> {
        let mut largest = 0;
        for server in &self.servers {
            largest = server.resident_kibibytes()?.max(largest);
        }
        Ok(f64::from(largest) / 1024.0)
    }
}

/// Returns the properties with which a broker or a KRaft controller finds the quorum.
pub(super) fn quorum_properties(addresses: [SocketAddr; NODES]) -> String {
    let voters = IDS.into_iter().zip(addresses);
    let voters: Vec<String> = voters
        .map(|(id, address)| format!("{id}@{address}"))
        .collect();
    format!(
        "controller.quorum.voters={}\ncontroller.listener.names=CONTROLLER\n",
        voters.join(",")
    )
}

/// Returns the index of the leader. Fails unless all controllers know it and each other.
async fn leader(addresses: [SocketAddr; NODES]) -> anyhow::Result<usize> {
    let request = DescribeClusterRequest::default().with_endpoint_type(CONTROLLERS);
    let mut seen = Vec::new();
    for address in addresses {
        let response = connect(address).await?.send(&request, 1).await?;
        check(response.error_code)?;
        let known = response.brokers.len();
        ensure!(known == NODES, "{address} lists {known} controllers");
        seen.push(response.controller_id.0);
    }
    IDS.iter()
        .position(|id| seen.iter().all(|leader| leader == id))
        .with_context(|| format!("the controllers name the leaders {seen:?}"))
}

fn stock_java(kafka: &Distribution, heap_gibibytes: i32) -> Command {
    let mut command = Command::new("java");
    command
        .args(["-Xms", "-Xmx"].map(|flag| format!("{flag}{heap_gibibytes}G")))
        .args(STOCK_FLAGS)
        .arg("-cp")
        .arg(kafka.home().join("libs/*"));
    command
}

async fn kraft(
    kafka: &Distribution,
    hosts: &Hosts,
    dir: &Path,
    addresses: [SocketAddr; NODES],
    sizing: Sizing,
) -> anyhow::Result<Vec<Supervised>> {
    let (quorum, session) = (quorum_properties(addresses), sizing.session.as_millis());
    let balance = sizing
        .balance_seconds
        .map(|it| format!("{BALANCE_INTERVAL}={it}\n"));
    let balance = balance.unwrap_or_default();
    let (mut servers, mut formats) = (Vec::new(), Vec::new());
    for ((id, address), host) in IDS.into_iter().zip(addresses).zip(hosts.controllers) {
        let data = dir.join(format!("controller-{id}"));
        let properties = format!(
            "{quorum}{balance}process.roles=controller\n\
             node.id={id}\n\
             listeners=CONTROLLER://{address}\n\
             min.insync.replicas=2\n\
             broker.session.timeout.ms={session}\n"
        );
        let properties = write_properties(&data, &properties)?;
        let mut tool = kafka.java();
        tool.args(["kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c"]);
        tool.arg(&properties).args(FORMAT_FEATURES);
        formats.push(tokio::task::spawn_blocking(move || tool.output()));
        let mut command = sizing
            .heap_gibibytes
            .map_or_else(|| kafka.java(), |heap| stock_java(kafka, heap));
        command.arg("kafka.Kafka").arg(properties);
        let command = hosts.place(host, &command);
        servers.push(Supervised::new(command, data.with_extension("log")));
    }
    for running in formats {
        let output = running.await?.context("failed to start java")?;
        ensure!(
            output.status.success(),
            "failed to format a KRaft controller: {}{}",
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        );
    }
    Ok(servers)
}

async fn dmq(
    hosts: &Hosts,
    dir: &Path,
    addresses: [SocketAddr; NODES],
    sizing: Sizing,
) -> anyhow::Result<(Vec<Supervised>, Vec<Rest>)> {
    let mut options = dmq::options(sizing.session);
    let place = |(host, address): (u32, SocketAddr)| Placement {
        host: address.ip().to_string(),
        entry: hosts.network.entry(host),
        volume: dir.join("data"),
    };
    options.places = hosts
        .controllers
        .into_iter()
        .zip(addresses)
        .map(place)
        .collect();
    let mut quorum = dmq::prepare(dir, &options).await?;
    let mut servers = Vec::new();
    let mut rest = Vec::new();
    for (node, address) in quorum.nodes().iter_mut().zip(addresses) {
        node.set("kafka.port", &address.port().to_string());
        rest.push(Rest::at(&node.host, node.rest_port)?);
        let log = dir.join(format!("node-{}.log", node.id));
        servers.push(Supervised::new(node.command()?, log));
    }
    Ok((servers, rest))
}
