//! Runs three real nodes with `dev`, and kills the controller. This is part of `cargo test`, so it
//! must need neither root nor a system package.
#![allow(clippy::unwrap_used, clippy::panic, reason = "tests")]

use std::net::TcpListener;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use dmq_api::client::Client;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};

/// Only stops a test that hangs.
const TIMEOUT: Duration = Duration::from_mins(2);

struct Dev {
    process: Child,
    urls: [String; 3],
    client: Client,
}

impl Dev {
    fn start(directory: &Path) -> Self {
        let port = six_free_ports();
        let process = Command::new(env!("CARGO_BIN_EXE_dmq-metadata"))
            .args(["dev", "--data-dir"])
            .arg(directory.join("dev"))
            .arg(format!("--rest-port={port}"))
            .arg(format!("--grpc-port={}", port + 3))
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let urls = [0, 1, 2].map(|node| format!("http://127.0.0.1:{}", port + node));
        let client = Client::new(&urls).unwrap().with_deadline(TIMEOUT);
        Self {
            process,
            urls,
            client,
        }
    }

    async fn enter(&mut self, command: &str) {
        let (stdin, line) = (self.process.stdin.as_mut(), format!("{command}\n"));
        stdin.unwrap().write_all(line.as_bytes()).await.unwrap();
    }

    /// Returns the response of the node at this position, unless it is down or rejects the request.
    async fn get(&self, node: usize, path: &str) -> Option<Value> {
        let response = self.client.ask(&self.urls[node], path).await;
        response.ok().map(|response| response.body)
    }

    async fn controller(&self) -> Option<usize> {
        for node in 0..3 {
            let view = self.get(node, "/controller").await;
            if view.is_some_and(|view| view["isLeader"] == true) {
                return Some(node);
            }
        }
        None
    }

    async fn create_topic(&self, name: &str) -> Value {
        let topic = json!({"topicName": name, "numPartitions": 3, "replicationFactor": 1});
        let created = self.client.write(Method::POST, "/topics", Some(&topic));
        created.await.unwrap().body
    }
}

/// Stays below the ephemeral range, where a connection could take the killed node's port, and above
/// the range of the integration suites.
fn six_free_ports() -> u16 {
    let is_free = |port| TcpListener::bind(("127.0.0.1", port)).is_ok();
    std::iter::repeat_with(|| rand::random_range(30_000..32_700))
        .take(1_000)
        .find(|&first| (first..first + 6).all(is_free))
        .unwrap()
}

async fn wait_for<T>(what: &str, check: impl AsyncFn() -> Option<T>) -> T {
    let poll = async {
        loop {
            if let Some(found) = check().await {
                return found;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let found = tokio::time::timeout(TIMEOUT, poll).await;
    found.unwrap_or_else(|_| panic!("timed out waiting for {what}"))
}

#[tokio::test]
async fn quorum_keeps_every_write_through_a_failover() {
    let directory = tempfile::tempdir().unwrap();
    let mut dev = Dev::start(directory.path());
    let broker = async || (dev.get(0, "/brokers").await?[0]["status"] == "ONLINE").then_some(());
    wait_for("a fake broker", broker).await;
    let before = dev.create_topic("before").await;

    let killed = wait_for("a controller", async || dev.controller().await).await;
    dev.enter(&format!("k {}", killed + 1)).await;
    let is_down = async || dev.get(killed, "/quorum").await.is_none().then_some(());
    wait_for("the controller to exit", is_down).await;
    let successor = wait_for("a successor", async || dev.controller().await).await;
    assert_ne!(successor, killed);
    let after = dev.create_topic("after").await;

    dev.enter("r").await;
    for node in 0..3 {
        for (name, created) in [("before", &before), ("after", &after)] {
            let path = format!("/topics/{name}?consistency=local");
            let read = wait_for(&path, async || dev.get(node, &path).await).await;
            assert_eq!(read["topicId"], created["topicId"].as_str().unwrap());
        }
    }
    dev.enter("q").await;
    assert!(dev.process.wait().await.unwrap().success());
}
