//! Automatic quarantines on real nodes, with fake brokers. The `kafka` suite injects real faults.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{FakeBroker, FakeReplicas};
use dmq_harness::local::{Quorum, QuorumOptions, Rest, WAIT_TIMEOUT, poll_until};
use reqwest::Method;
use serde_json::json;

const MODE: &str = "kafka.quarantine";
const INTERVAL: Duration = Duration::from_millis(100);
const SICK: &str = "a Kafka broker looks sick";

/// Brokers 0 to 2, each of which leads one partition of `t`.
struct Cluster {
    quorum: Quorum,
    brokers: Vec<FakeReplicas>,
    /// The brokers from this ID on send heartbeats, but no longer fetch the metadata log.
    first_stuck: i32,
}

impl Cluster {
    async fn start(options: QuorumOptions, log_ends: [i64; 3]) -> anyhow::Result<Self> {
        let mut quorum = Quorum::start(&options.with_kafka()).await?;
        let controller = quorum.controller().await?;
        let (port, mut brokers) = (quorum.kafka_port(controller)?, Vec::new());
        for (id, log_end) in (0..).zip(log_ends) {
            let mut broker = FakeReplicas::listen(id, log_end).await?;
            broker.register(port).await?;
            broker.unfence(port).await?;
            brokers.push(broker);
        }
        let topic = json!({"topicName": "t", "assignments": [[0, 1, 2], [1, 2, 0], [2, 0, 1]]});
        quorum
            .rest(controller)?
            .post("/topics", &topic)
            .await?
            .success()?;
        Ok(Self {
            quorum,
            brokers,
            first_stuck: 3,
        })
    }

    /// Keeps the brokers running until the controller's response contains `part`.
    async fn until(&mut self, path: &str, part: &str) -> anyhow::Result<u32> {
        let found = poll_until(part, INTERVAL, WAIT_TIMEOUT, async || {
            let controller = self.quorum.controller().await?;
            let port = self.quorum.kafka_port(controller)?;
            for (id, broker) in (0..).zip(&self.brokers) {
                // A new controller rejects requests until it is active.
                if id < self.first_stuck {
                    drop(fetch_to_the_end(port, id).await);
                }
                drop(broker.heartbeat(port).await);
            }
            let text = get(&self.quorum.rest(controller)?, path).await?;
            Ok(text.contains(part).then_some(controller))
        });
        let found = found.await;
        found.with_context(|| self.quorum.logs())
    }
}

async fn fetch_to_the_end(port: u16, id: i32) -> anyhow::Result<()> {
    FakeBroker::connect(port, id).await?.catch_up().await
}

async fn get(rest: &Rest, path: &str) -> anyhow::Result<String> {
    let response = match path {
        "/metrics" => rest.send(Method::GET, path, None, &[]).await?,
        _ => rest.get(path).await?,
    };
    Ok(response.text)
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn automatic_quarantine_survives_a_failover_and_ends_when_turned_off() -> anyhow::Result<()> {
    let options = QuorumOptions::of(3).with(MODE, "act");
    let mut cluster = Cluster::start(options, [90, 90, 40]).await?;
    cluster.first_stuck = 2;
    let metric = r#"dmq_kafka_broker_quarantine{broker="2",stage="QUARANTINED",reason="#;
    let old = cluster.until("/metrics", metric).await?;
    cluster
        .until("/topics/t/partitions/2", r#""leaderId":0"#)
        .await?;
    let node = cluster.quorum.node(old)?;
    let log = node.log();
    ensure!(
        log.lines()
            .any(|it| it.contains(SICK) && it.contains("stopped fetching")),
        "{log}"
    );

    node.kill()?;
    let new = cluster.until("/metrics", metric).await?;
    let events = "/events?kind=BROKER_QUARANTINED";
    cluster.until(events, "quarantined broker 2").await?;

    let node = cluster.quorum.node(old)?;
    node.set(MODE, "off");
    node.start()?;
    node.wait_until_ready().await?;
    // Only the controller's setting counts.
    cluster.until("/metrics", metric).await?;
    let (rest, target) = (cluster.quorum.rest(new)?, json!({"target": old}));
    rest.post("/quorum/leader:transfer", &target)
        .await?
        .success()?;
    cluster
        .until("/events?kind=BROKER_RELEASED", "released broker 2")
        .await
        .map(drop)
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn report_mode_names_a_broker_with_stuck_links_and_changes_nothing() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with(MODE, "report");
    let options = options.with("kafka.brokers.listener", "PLAINTEXT");
    let mut cluster = Cluster::start(options, [90, 90, 40]).await?;
    let metric =
        r#"dmq_kafka_broker_sick{broker="2",evidence="stuck_links",obstacle="report_only"}"#;
    cluster.until("/metrics", metric).await?;
    cluster.until("/broker-health", "BROKER_SUSPECTED").await?;
    let node = cluster.quorum.node(1)?;
    ensure!(node.log().contains(SICK));
    let partition = node.rest()?.get("/topics/t/partitions/2").await?;
    ensure!(partition.json["leaderId"] == 2, "{}", partition.text);
    Ok(())
}
