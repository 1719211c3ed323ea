//! One broker's data loss must not spread to the other replicas. These tests follow one partition
//! through REST, SQL, the change stream, the metrics and the node's log.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use dmq_api::rest::topics::{PartitionResponse, RecoveryState};
use dmq_harness::local::{HttpResponse, Postgres, Quorum, Rest, wait_until};
use reqwest::Method;
use serde_json::{Value, json};

use super::mirror::{Mirror, events};
use super::one_node;

const PARTITION: &str = "/topics/orders/partitions/0";
const DATABASE: &str = "node1";
const SESSION_TIMEOUT: &str = "broker.session-timeout-ms";
const ONE_HOUR: &str = "3600000";
const UNCLEAN: &str = "WARN unclean leader election may have lost acknowledged records of";

/// One node, and the topic `orders` on brokers 1, 2 and 3 with `min.insync.replicas=2`.
struct Cluster {
    quorum: Quorum,
    postgres: Postgres,
    rest: Rest,
    mirror: Mirror,
    epochs: BTreeMap<u32, u64>,
    /// The number of broker starts so far, which also serves as the latest incarnation id.
    runs: u32,
}

impl Cluster {
    async fn start() -> anyhow::Result<Self> {
        let postgres = Postgres::start().await?;
        let mut options = one_node().with(SESSION_TIMEOUT, ONE_HOUR);
        options.stores = vec![postgres.create_database(DATABASE)?];
        let mut quorum = Quorum::start(&options).await?;
        let rest = quorum.rest(1)?;
        let mut cluster = Self {
            mirror: Mirror::from_snapshot(&rest).await?,
            quorum,
            postgres,
            rest,
            epochs: BTreeMap::new(),
            runs: 0,
        };
        for id in 1..=3 {
            cluster.start_broker(id, None).await?;
        }
        let topic = json!({
            "topicName": "orders", "assignments": [[1, 2, 3]],
            "configs": {"min.insync.replicas": "2"},
        });
        cluster.rest.post("/topics", &topic).await?.success()?;
        Ok(cluster)
    }

    async fn register(
        &self,
        id: u32,
        run: u32,
        previous: Option<u64>,
    ) -> anyhow::Result<HttpResponse> {
        let body = json!({
            "id": id, "host": "127.0.0.1", "port": 9092, "previousBrokerEpoch": previous,
            "incarnationId": format!("{run:08x}-0000-4000-8000-000000000000"),
        });
        self.rest.post("/brokers", &body).await
    }

    /// Registers a new incarnation. For a known broker, a missing `previous` epoch means it
    /// crashed.
    async fn register_new_run(&mut self, id: u32, previous: Option<u64>) -> anyhow::Result<()> {
        self.runs += 1;
        let broker = self.register(id, self.runs, previous).await?.success()?;
        self.epochs.insert(id, broker.number("brokerEpoch")?);
        Ok(())
    }

    async fn start_broker(&mut self, id: u32, previous: Option<u64>) -> anyhow::Result<()> {
        self.register_new_run(id, previous).await?;
        self.unfence(id).await
    }

    /// Sends one heartbeat and checks that the response reflects it.
    async fn heartbeat(&self, id: u32, fence: bool, shut_down: bool) -> anyhow::Result<()> {
        let body =
            json!({"brokerEpoch": self.epochs[&id], "wantFence": fence, "wantShutDown": shut_down});
        let path = format!("/brokers/{id}/heartbeat");
        let response = self.rest.post(&path, &body).await?.success()?.json;
        let expected = json!({
            "isCaughtUp": true, "isFenced": fence || shut_down, "shouldShutDown": shut_down,
        });
        ensure!(response == expected, "broker {id}: {response} for {body}");
        Ok(())
    }

    async fn unfence(&self, id: u32) -> anyhow::Result<()> {
        self.heartbeat(id, false, false).await
    }

    async fn fence(&self, id: u32) -> anyhow::Result<()> {
        self.heartbeat(id, true, false).await
    }

    async fn shut_down(&self, id: u32) -> anyhow::Result<()> {
        self.heartbeat(id, false, true).await
    }

    async fn restart_node(&mut self, session_timeout_ms: &str) -> anyhow::Result<()> {
        let node = self.quorum.node(1)?;
        node.kill()?;
        node.set(SESSION_TIMEOUT, session_timeout_ms);
        node.start()?;
        node.wait_until_ready().await
    }

    async fn partition(&self) -> anyhow::Result<PartitionResponse> {
        self.rest.get(PARTITION).await?.success()?.body()
    }

    async fn wait_for_leader(&self, leader: Option<u32>) -> anyhow::Result<()> {
        wait_until(&format!("the leader is {leader:?}"), async || {
            Ok((self.partition().await?.leader_id == leader).then_some(()))
        })
        .await
    }

    /// Checks the partition in REST, the change stream and SQL.
    async fn expect(&mut self, expected: &str) -> anyhow::Result<()> {
        let row = self.partition().await?;
        ensure!(describe(&row) == expected, "expected {expected}: {row:?}");

        let path = format!("/changes?from={}", self.mirror.index + 1);
        for event in events(&self.rest.get(&path).await?.success()?.text)? {
            self.mirror.apply(&event)?;
        }
        let streamed = &self.mirror.topics["orders"].partitions[&0];
        ensure!(*streamed == row, "the change stream has {streamed:?}");

        let query = "SELECT concat_ws(' ', 'leader ' || leader, 'last ' || last_known_leader, \
                     'isr', isr, 'eligible', eligible_leader_replicas, \
                     CASE WHEN recovering THEN 'recovering' END) FROM partition_overview";
        let mut stored = String::new();
        let projected = wait_until("the partition is projected to SQL", async || {
            let rows = self.postgres.query(DATABASE, query);
            stored = rows.unwrap_or_else(|error| error.to_string());
            Ok((stored == expected).then_some(()))
        });
        projected
            .await
            .with_context(|| format!("expected {expected}: {stored}"))
    }

    /// Waits for a log line and returns the whole log.
    async fn expect_logged(&mut self, line: &str) -> anyhow::Result<String> {
        let node = self.quorum.node(1)?;
        let logged = wait_until(line, async || {
            let log = node.log();
            Ok(log.contains(line).then_some(log))
        });
        logged.await.with_context(|| node.log())
    }

    /// Checks the number of unclean elections in the metrics and, once `last_line` appears, in the
    /// log.
    async fn expect_unclean(&mut self, count: usize, last_line: &str) -> anyhow::Result<()> {
        let metrics = self.rest.send(Method::GET, "/metrics", None, &[]).await?;
        let metric = format!("dmq_controller_unclean_leader_elections_total {count}\n");
        ensure!(metrics.text.contains(&metric), "{}", metrics.text);
        let log = self.expect_logged(last_line).await?;
        ensure!(log.matches(UNCLEAN).count() == count, "{log}");
        Ok(())
    }

    async fn topic_id(&self) -> anyhow::Result<String> {
        let topic: Value = self.rest.get("/topics/orders").await?.success()?.json;
        Ok(topic["topicId"].as_str().context("topicId")?.to_owned())
    }
}

/// Formats a partition the same way as the SQL query does.
fn describe(row: &PartitionResponse) -> String {
    let set = |ids: &[u32]| {
        let ids: Vec<String> = ids.iter().map(u32::to_string).collect();
        format!("{{{}}}", ids.join(","))
    };
    let is_recovering = row.leader_recovery_state == RecoveryState::Recovering;
    let parts = [
        row.leader_id.map(|id| format!("leader {id}")),
        row.last_known_leader_id.map(|id| format!("last {id}")),
        Some(format!("isr {}", set(&row.isr))),
        Some(format!("eligible {}", set(&row.eligible_leader_replicas))),
        is_recovering.then(|| "recovering".to_owned()),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn eligible_replica_leads_after_the_last_leader_crashed() -> anyhow::Result<()> {
    let mut cluster = Cluster::start().await?;
    cluster.fence(3).await?;
    cluster.expect("leader 1 isr {1,2} eligible {}").await?;
    cluster.fence(2).await?;
    cluster.expect("leader 1 isr {1} eligible {2}").await?;
    cluster.fence(1).await?;
    cluster.start_broker(1, None).await?;
    cluster.expect("last 1 isr {} eligible {2}").await?;
    cluster.unfence(2).await?;
    cluster.expect("leader 2 isr {2} eligible {}").await?;
    let returned = r#"INFO unfenced broker 2 account="controller" partitions=1"#;
    cluster.expect_unclean(0, returned).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn eligible_replica_leads_after_a_clean_restart() -> anyhow::Result<()> {
    let mut cluster = Cluster::start().await?;
    for id in 1..=3 {
        cluster.shut_down(id).await?;
    }
    cluster.expect("last 3 isr {} eligible {2,3}").await?;
    for id in [1, 2] {
        let previous = cluster.epochs[&id];
        cluster.start_broker(id, Some(previous)).await?;
    }
    cluster.expect("leader 2 isr {2} eligible {3}").await?;
    let returned = r#"INFO unfenced broker 2 account="controller" partitions=1"#;
    cluster.expect_unclean(0, returned).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn last_known_leader_is_elected_uncleanly_after_all_replicas_crashed() -> anyhow::Result<()> {
    let mut cluster = Cluster::start().await?;
    // Use short sessions only while the brokers are down, so that no other session expires on a
    // slow host.
    cluster.restart_node("2000").await?;
    let fenced = r#"INFO fenced 3 brokers: 1, 2, 3 account="controller" partitions=1"#;
    cluster.expect_logged(fenced).await?;
    cluster.restart_node(ONE_HOUR).await?;
    cluster.expect("last 1 isr {} eligible {1,2,3}").await?;
    for id in [1, 2] {
        cluster.start_broker(id, None).await?;
    }
    cluster.expect("last 1 isr {} eligible {3}").await?;
    cluster.start_broker(3, None).await?;
    cluster
        .expect("leader 1 isr {1} eligible {} recovering")
        .await?;
    let elected = format!(r#"{UNCLEAN} partition orders:0 (leader 1) account="anonymous""#);
    cluster.expect_unclean(1, &elected).await?;
    let log = cluster.quorum.node(1)?.log();
    ensure!(
        log.matches(fenced).count() == 1,
        "logged again on replay: {log}"
    );

    let row = cluster.partition().await?;
    let recovered = json!({
        "brokerId": 1, "brokerEpoch": cluster.epochs[&1], "leaderEpoch": row.leader_epoch,
        "partitionEpoch": row.partition_epoch, "isr": [1], "leaderRecoveryState": "RECOVERED",
    });
    let path = format!("/topics/id:{}/partitions/0", cluster.topic_id().await?);
    cluster.rest.patch(&path, &recovered).await?.success()?;
    cluster.expect("leader 1 isr {1} eligible {}").await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn periodic_unclean_election_gives_an_offline_partition_a_leader() -> anyhow::Result<()> {
    let mut cluster = Cluster::start().await?;
    for id in [3, 2, 1] {
        cluster.fence(id).await?;
    }
    cluster.unfence(3).await?;
    cluster.expect("last 1 isr {} eligible {1,2}").await?;
    let enable = json!({"set": {"unclean.leader.election.enable": true}});
    let enabled = cluster
        .rest
        .patch("/configs/topics/orders", &enable)
        .await?;
    enabled.success()?;
    cluster.wait_for_leader(Some(3)).await?;
    cluster
        .expect("leader 3 isr {3} eligible {} recovering")
        .await?;
    let elected = format!(r#"{UNCLEAN} partition orders:0 (leader 3) account="controller""#);
    cluster.expect_unclean(1, &elected).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn replaced_broker_process_is_rejected_and_deletions_are_logged() -> anyhow::Result<()> {
    let mut cluster = Cluster::start().await?;
    cluster.fence(1).await?;
    cluster.register_new_run(1, None).await?;
    cluster.fence(1).await?;
    let replaced = cluster.register(1, 1, None).await?;
    ensure!(
        replaced.code() == "DUPLICATE_BROKER_REGISTRATION" && replaced.may_retry(),
        "{replaced:?}"
    );
    cluster.unfence(1).await?;

    cluster
        .rest
        .delete("/brokers/3?force=true")
        .await?
        .success()?;
    cluster.rest.delete("/topics/orders").await?.success()?;
    for line in [
        r#"INFO unregistered broker 3 account="anonymous" partitions=1"#,
        r#"INFO deleted topic orders account="anonymous" partitions=1"#,
    ] {
        cluster.expect_logged(line).await?;
    }
    Ok(())
}
