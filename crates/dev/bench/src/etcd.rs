//! Runs the baseline, a three-node etcd cluster at the version pinned in `tests/cluster/go.mod`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;
use dmq_harness::local::{Process, free_ports};
use dmq_testenv::cluster;
use serde_json::Value;

use crate::grpc::{Leader, leader};
use crate::wait_for;

const NODES: usize = 3;

/// The settings that affect performance, named as in etcd's log.
const SETTINGS: [&str; 5] = [
    "heartbeat-interval",
    "election-timeout",
    "snapshot-count",
    "quota-backend-bytes",
    "auto-compaction-retention",
];

/// A running three-node etcd cluster.
pub(crate) struct Etcd {
    nodes: Vec<Process>,
    client_ports: [u16; NODES],
    http_ports: [u16; NODES],
    peer_ports: [u16; NODES],
    binary: PathBuf,
    directory: PathBuf,
}

impl Etcd {
    /// Starts three nodes with default settings under `directory`, building etcd first if
    /// necessary.
    pub(crate) fn start(directory: &Path) -> anyhow::Result<Self> {
        let mut etcd = Self {
            nodes: Vec::new(),
            client_ports: free_ports()?,
            http_ports: free_ports()?,
            peer_ports: free_ports()?,
            binary: cluster::etcd()?,
            directory: directory.to_path_buf(),
        };
        for node in 0..NODES {
            let server = etcd.spawn(node)?;
            etcd.nodes.push(server);
        }
        Ok(etcd)
    }

    /// Returns the version and settings that the first node logged at startup.
    pub(crate) fn description(&self) -> anyhow::Result<String> {
        let log = std::fs::read_to_string(self.log(0))?;
        let mut lines = log.lines();
        lines
            .find_map(describe)
            .context("failed to find etcd's settings in its log")
    }

    /// Returns the PIDs of all nodes.
    pub(crate) fn processes(&self) -> Vec<u32> {
        self.nodes.iter().map(Process::id).collect()
    }

    /// Returns the client port of the node at this index.
    pub(crate) fn port(&self, node: usize) -> u16 {
        self.client_ports[node]
    }

    pub(crate) fn node(&mut self, node: usize) -> &mut Process {
        &mut self.nodes[node]
    }

    /// Waits for a leader and returns its index. Clients connect to the leader because followers
    /// would forward every write.
    pub(crate) async fn leader(&mut self) -> anyhow::Result<usize> {
        wait_for("etcd elects a leader", async || {
            for (node, server) in self.nodes.iter_mut().enumerate() {
                server.check()?;
                let port = self.client_ports[node];
                if leader(port).await.is_ok_and(|it| it == Leader::Itself) {
                    return Ok(Some(node));
                }
            }
            Ok(None)
        })
        .await
    }

    /// Restarts a stopped node and waits until it has discovered the leader.
    pub(crate) async fn restart(&mut self, node: usize) -> anyhow::Result<()> {
        self.nodes[node].wait().await?;
        self.nodes[node] = self.spawn(node)?;
        wait_for("the restarted etcd node finds the leader", async || {
            self.nodes[node].check()?;
            let found = leader(self.client_ports[node]).await;
            Ok(found.is_ok_and(|it| it != Leader::Unknown).then_some(()))
        })
        .await
    }

    fn log(&self, node: usize) -> PathBuf {
        self.directory.join(format!("etcd-{node}.log"))
    }

    fn spawn(&self, node: usize) -> anyhow::Result<Process> {
        let address = |port: u16| format!("http://127.0.0.1:{port}");
        let client = address(self.client_ports[node]);
        // etcd recommends separate ports for HTTP and gRPC.
        let http = address(self.http_ports[node]);
        let peer = address(self.peer_ports[node]);
        let members = self.peer_ports.iter().enumerate();
        let members: Vec<String> = members
            .map(|(id, port)| format!("n{id}={}", address(*port)))
            .collect();
        let data = self.directory.join(format!("etcd-{node}"));
        let mut command = Command::new(&self.binary);
        command
            .arg(format!("--name=n{node}"))
            .arg(format!("--data-dir={}", data.display()))
            .arg(format!("--listen-client-urls={client}"))
            .arg(format!("--listen-client-http-urls={http}"))
            .arg(format!("--advertise-client-urls={client}"))
            .arg(format!("--listen-peer-urls={peer}"))
            .arg(format!("--initial-advertise-peer-urls={peer}"))
            .arg(format!("--initial-cluster={}", members.join(",")))
            .arg("--initial-cluster-state=new")
            .arg("--logger=zap");
        Process::start(&mut command, self.log(node))
    }
}

/// Summarises the log line that lists all settings, for example as
/// `etcd 3.6.4 (go1.26.8; election-timeout 1s)`. Returns `None` for any other line.
fn describe(line: &str) -> Option<String> {
    let logged: Value = serde_json::from_str(line).ok()?;
    let text = |name: &str| {
        let value = logged.get(name)?;
        Some(
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned),
        )
    };
    let settings = SETTINGS.map(|name| Some(format!("{name} {}", text(name)?)));
    let settings: Vec<String> = settings.into_iter().collect::<Option<_>>()?;
    Some(format!(
        "etcd {} ({}; {})",
        text("etcd-version")?,
        text("go-version")?,
        settings.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn description_is_parsed_from_startup_log_line() {
        let log = r#"not JSON
{"level":"info","msg":"Running: ","args":["etcd"]}
{"msg":"starting an etcd server","etcd-version":"3.6.4","go-version":"go1.26.8","heartbeat-interval":"100ms","election-timeout":"1s","snapshot-count":10000,"quota-backend-bytes":2147483648,"auto-compaction-retention":"0s"}"#;
        assert_eq!(
            log.lines().find_map(describe).unwrap(),
            "etcd 3.6.4 (go1.26.8; heartbeat-interval 100ms, election-timeout 1s, snapshot-count 10000, \
             quota-backend-bytes 2147483648, auto-compaction-retention 0s)"
        );
    }
}
