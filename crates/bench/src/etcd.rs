//! The other side: three nodes of the etcd that `tests/cluster/go.mod` names.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;
use dmq_testenv::cluster;
use serde_json::Value;

use crate::grpc::{Leader, leader};
use crate::server::{Server, free_ports, wait_for};

const NODES: usize = 3;

/// Settings that speed depends on, as etcd logs them.
const SETTINGS: [&str; 5] = [
    "heartbeat-interval",
    "election-timeout",
    "snapshot-count",
    "quota-backend-bytes",
    "auto-compaction-retention",
];

/// Three running nodes.
pub(crate) struct Etcd {
    nodes: Vec<Server>,
    client_ports: [u16; NODES],
    http_ports: [u16; NODES],
    peer_ports: [u16; NODES],
    program: PathBuf,
    folder: PathBuf,
}

impl Etcd {
    /// Builds etcd if it is missing and starts three nodes below `folder` with etcd's own defaults.
    pub(crate) fn start(folder: &Path) -> anyhow::Result<Self> {
        let mut etcd = Self {
            nodes: Vec::new(),
            client_ports: free_ports()?,
            http_ports: free_ports()?,
            peer_ports: free_ports()?,
            program: cluster::etcd()?,
            folder: folder.to_path_buf(),
        };
        for node in 0..NODES {
            let server = etcd.spawn(node)?;
            etcd.nodes.push(server);
        }
        Ok(etcd)
    }

    /// Version and settings, as the first node logged them.
    pub(crate) fn description(&self) -> anyhow::Result<String> {
        let log = std::fs::read_to_string(self.log(0))?;
        let mut lines = log.lines();
        lines
            .find_map(describe)
            .context("etcd has not logged its settings")
    }

    /// The processes of all nodes.
    pub(crate) fn processes(&self) -> Vec<u32> {
        self.nodes.iter().map(Server::process).collect()
    }

    /// The client port of a node, by position.
    pub(crate) fn port(&self, node: usize) -> u16 {
        self.client_ports[node]
    }

    pub(crate) fn node(&mut self, node: usize) -> &mut Server {
        &mut self.nodes[node]
    }

    /// The position of the leader, once there is one. Other nodes forward each write to it.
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

    /// Starts a node again that was ended, and waits until it has found the leader.
    pub(crate) async fn restart(&mut self, node: usize) -> anyhow::Result<()> {
        self.nodes[node].wait()?;
        self.nodes[node] = self.spawn(node)?;
        wait_for("the node of etcd follows again", async || {
            self.nodes[node].check()?;
            let found = leader(self.client_ports[node]).await;
            Ok(found.is_ok_and(|it| it != Leader::Nobody).then_some(()))
        })
        .await
    }

    fn log(&self, node: usize) -> PathBuf {
        self.folder.join(format!("etcd-{node}.log"))
    }

    fn spawn(&self, node: usize) -> anyhow::Result<Server> {
        let address = |port: u16| format!("http://127.0.0.1:{port}");
        let client = address(self.client_ports[node]);
        // etcd advises against one port for HTTP and gRPC.
        let http = address(self.http_ports[node]);
        let peer = address(self.peer_ports[node]);
        let members = self.peer_ports.iter().enumerate();
        let members: Vec<String> = members
            .map(|(id, port)| format!("n{id}={}", address(*port)))
            .collect();
        let data = self.folder.join(format!("etcd-{node}"));
        let mut command = Command::new(&self.program);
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
        Server::start(command, self.log(node))
    }
}

/// `etcd 3.6.4 (go1.26.8; election-timeout 1s)`, from the line of the log that has all settings.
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
    fn settings_come_from_the_line_that_has_all() {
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
