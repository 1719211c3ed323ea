//! Forces log purges, so that a lagging node has to catch up from a snapshot.

use anyhow::{Context as _, ensure};
use serde_json::json;

use super::workload::CHAIN_TOPIC;
use super::{Quorum, QuorumOptions, wait_until};

/// Logs are purged one segment at a time, so small segments are purged sooner.
const SEGMENT_BYTES: &str = "1048576";

impl Quorum {
    /// Prepares three nodes that take snapshots very frequently, without starting them.
    pub async fn prepare_purging() -> anyhow::Result<Self> {
        let options = QuorumOptions::default()
            .with("broker.session-timeout-ms", "3600000")
            .with("dmq.kraft.raft.snapshot-bytes", "16384")
            .with("dmq.kraft.raft.kept-entries", "16");
        let mut quorum = Self::prepare(&options).await?;
        for node in quorum.nodes() {
            node.set_environment("DMQ_SEGMENT_BYTES", SEGMENT_BYTES);
        }
        Ok(quorum)
    }

    /// Kills a node and writes to the others until they have purged the entries it needs. Returns
    /// the killed node's last index.
    pub async fn leave_behind(&mut self, id: u32) -> anyhow::Result<u64> {
        let last_index = self.index(id, "lastIndex").await?;
        self.node(id)?.kill()?;
        self.fill_until_purged(last_index).await?;
        Ok(last_index)
    }

    /// Starts a node whose log ends at `last_index`, and waits until it has installed a later snapshot.
    pub async fn catch_up_by_snapshot(&mut self, id: u32, last_index: u64) -> anyhow::Result<()> {
        self.node(id)?.start()?;
        self.node(id)?.wait_until_ready().await?;
        let waited = wait_until(&format!("node {id} has a snapshot"), async || {
            let start = self.index(id, "logStartIndex").await?;
            Ok((start > last_index).then_some(()))
        })
        .await;
        waited.with_context(|| self.logs())
    }

    /// Writes until all running nodes have purged their logs past `index`.
    pub async fn fill_until_purged(&mut self, index: u64) -> anyhow::Result<()> {
        // Recreating the load topic with a large request fills the log quickly. The command is
        // rejected, so the state does not change.
        let replicas = [[101, 102, 103], [102, 103, 101]];
        let assignments: Vec<[u32; 3]> = replicas.into_iter().cycle().take(10_000).collect();
        let filler = json!({ "topicName": CHAIN_TOPIC, "assignments": assignments });
        wait_until("the logs are purged", async || {
            let controller = self.controller().await?;
            let rest = self.rest(controller)?;
            for _ in 0..4 {
                let response = rest.post("/topics?ack=applied", &filler).await?;
                ensure!([409, 503].contains(&response.status), "{}", response.text);
            }
            for id in self.running() {
                if self.index(id, "logStartIndex").await? <= index {
                    return Ok(None);
                }
            }
            Ok(Some(()))
        })
        .await
    }

    /// Reads an index field from a node's `GET /quorum` response.
    async fn index(&mut self, id: u32, field: &str) -> anyhow::Result<u64> {
        let seen = self.rest(id)?.get("/quorum").await?;
        seen.success()?.number(field)
    }
}
