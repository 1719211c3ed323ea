//! Logs that are purged soon, so that a node that was away catches up by snapshot.

use anyhow::{Context as _, ensure};
use serde_json::json;

use super::workload::CHAIN_TOPIC;
use super::{Quorum, QuorumOptions, wait_until};

/// Logs are purged by whole segments: small ones are filled soon.
const SEGMENT_BYTES: &str = "1048576";

impl Quorum {
    /// Makes three nodes for which a snapshot is always due, and starts nothing.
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

    /// Kills a node and fills the log of the others until they have purged what it lacks. Returns the last index that it has.
    pub async fn outdate(&mut self, id: u32) -> anyhow::Result<u64> {
        let had = self.index(id, "lastIndex").await?;
        self.node(id)?.kill()?;
        self.fill_until_purged(had).await?;
        Ok(had)
    }

    /// Starts a node that has entries up to `had`, and waits until a snapshot brought it later ones.
    pub async fn catch_up_by_snapshot(&mut self, id: u32, had: u64) -> anyhow::Result<()> {
        self.node(id)?.start()?;
        self.node(id)?.wait_until_ready().await?;
        let waited = wait_until(&format!("node {id} has a snapshot"), async || {
            let start = self.index(id, "logStartIndex").await?;
            Ok((start > had).then_some(()))
        })
        .await;
        waited.with_context(|| self.logs())
    }

    /// Fills the log until all nodes that run have purged theirs beyond `index`.
    pub async fn fill_until_purged(&mut self, index: u64) -> anyhow::Result<()> {
        // Large commands that are refused fill the log fast and change nothing: a topic of the load, once more.
        let replicas = [[101, 102, 103], [102, 103, 101]];
        let assignments: Vec<[u32; 3]> = replicas.into_iter().cycle().take(10_000).collect();
        let filler = json!({ "topicName": CHAIN_TOPIC, "assignments": assignments });
        wait_until("the logs are purged", async || {
            let controller = self.controller().await?;
            let rest = self.rest(controller)?;
            for _ in 0..4 {
                let answer = rest.post("/topics?ack=applied", &filler).await?;
                ensure!([409, 503].contains(&answer.status), "{}", answer.text);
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

    /// An index that `GET /quorum` of a node shows.
    async fn index(&mut self, id: u32, field: &str) -> anyhow::Result<u64> {
        let seen = self.rest(id)?.get("/quorum").await?;
        seen.success()?.number(field)
    }
}
