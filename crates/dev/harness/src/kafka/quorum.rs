//! The Kafka listeners of a local quorum.

use anyhow::Context as _;
use serde_json::Value;

use super::{Connection, ID_BASE};
use crate::local::{Quorum, retry_until, wait_until};

impl Quorum {
    /// Returns the port of a node's Kafka listener.
    pub fn kafka_port(&mut self, id: u32) -> anyhow::Result<u16> {
        let port = self.node(id)?.kafka_port;
        port.with_context(|| format!("node {id} has no Kafka listener"))
    }

    /// Connects to the controller's Kafka listener.
    pub async fn kafka_connection(&mut self) -> anyhow::Result<Connection> {
        let controller = self.controller().await?;
        Connection::open(self.kafka_port(controller)?).await
    }

    /// Returns the controller's `GET /kafka` response.
    pub async fn kafka_status(&mut self) -> anyhow::Result<Value> {
        let send = async || {
            let controller = self.leading().await?;
            Ok(self.rest(controller)?.get("/kafka").await.ok())
        };
        let what = "the controller reports its Kafka status";
        let response = retry_until(what, send, |response| !response.may_retry()).await?;
        Ok(response.success()?.json)
    }

    /// Waits until the cluster serves Kafka, and tells brokers about exactly these nodes.
    pub async fn serves_kafka(&mut self, ids: &[u32]) -> anyhow::Result<()> {
        let mut expected: Vec<u64> = ids.iter().map(|id| u64::from(ID_BASE + id)).collect();
        expected.sort_unstable();
        let waited = wait_until(&format!("nodes {ids:?} serve Kafka"), async || {
            let status = self.kafka_status().await?;
            let voters = status["voters"].as_array().into_iter().flatten();
            let mut found: Vec<u64> = voters.filter_map(|voter| voter["id"].as_u64()).collect();
            found.sort_unstable();
            Ok((status["enabled"] == true && found == expected).then_some(()))
        })
        .await;
        waited.with_context(|| self.logs())
    }

    /// Returns the value of `controller.quorum.bootstrap.servers`.
    pub fn kafka_bootstrap_servers(&mut self) -> String {
        self.kafka_addresses(|_, port| format!("127.0.0.1:{port}"))
    }

    /// Returns the value of `controller.quorum.voters`.
    pub fn kafka_voters(&mut self) -> String {
        self.kafka_addresses(|id, port| format!("{}@127.0.0.1:{port}", ID_BASE + id))
    }

    fn kafka_addresses(&mut self, render: fn(u32, u16) -> String) -> String {
        let nodes = self.nodes().iter();
        let addresses = nodes.filter_map(|node| Some(render(node.id, node.kafka_port?)));
        addresses.collect::<Vec<_>>().join(",")
    }
}
