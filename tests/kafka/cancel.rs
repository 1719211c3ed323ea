//! Cancels moves with Kafka's tool while some of the original replicas are down.

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Broker, Distribution};
use dmq_harness::local::{Quorum, QuorumOptions};
use serde_json::json;

use crate::cluster::{BOOTSTRAP_SERVERS, Cluster};
use crate::longest_log::get;
use crate::sized_moves::{dmqctl, expect};

/// Both start on brokers 0 to 2. The second needs three replicas in sync, so it cannot spare broker 3.
const TOPICS: [&str; 2] = ["orders", "strict"];

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn cancelled_move_is_not_listed_while_an_original_replica_is_down() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        start(cluster).await?;
        cluster.step("moving to brokers 0, 3 and 4, while 2 and 4 are down");
        for id in [2, 4] {
            cluster.brokers[id].stop().await?;
        }
        for topic in TOPICS {
            // The tool accepts only running brokers.
            cluster.run(&["start-reassignment", topic, "0,3,4"]).await?;
            until_state(cluster, topic, &[0, 3, 4, 1, 2], &[0, 1, 3]).await?;
            cluster.run(&["produce", topic, "b"]).await?;
        }

        cluster.step("cancelling");
        run_tool(cluster, "--cancel", &[0, 3, 4]).await?;
        let listed = cluster.tool("reassign.ReassignPartitionsCommand", "--list");
        expect(&listed.await?, &["No partition reassignments found"])?;
        let listed = get(cluster, "/reassignments").await?;
        ensure!(listed["partitions"] == json!([]), "{listed}");
        until_state(cluster, "orders", &[0, 1, 2], &[0, 1]).await?;
        until_state(cluster, "strict", &[0, 1, 2, 3], &[0, 1, 3]).await?;
        let printed = dmqctl(cluster, 0, "reassignments list").await?;
        expect(&printed, &["No reassignments", "1 cancelled move"])?;

        cluster.step("starting another move");
        run_tool(cluster, "--execute", &[0, 1, 3]).await?;
        for topic in TOPICS {
            until_state(cluster, topic, &[0, 1, 3], &[0, 1, 3]).await?;
            cluster.run(&["produce", topic, "c"]).await?;
            cluster.expect_values(topic, "a b c").await?;
        }
        Ok(())
    };
    let quorum = Quorum::start(&QuorumOptions::of(1).with_kafka()).await?;
    Cluster::new(quorum)?.test(steps).await
}

async fn start(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.add_mixed_brokers()?;
    for id in [3, 4] {
        let mut spare = Broker::new(&Distribution::newest()?, id, &cluster.quorum.dir())?;
        spare.set(BOOTSTRAP_SERVERS, &cluster.quorum.kafka_bootstrap_servers());
        cluster.brokers.push(spare);
    }
    cluster.start_brokers().await?;
    for topic in TOPICS {
        cluster.create(topic, "0:1:2").await?;
        cluster.run(&["produce", topic, "a"]).await?;
    }
    let minimum = "configs set topics strict min.insync.replicas=3";
    dmqctl(cluster, 0, minimum).await.map(drop)
}

/// Runs `kafka-reassign-partitions.sh` with a plan that moves both topics to `target`.
async fn run_tool(cluster: &mut Cluster, action: &str, target: &[u32]) -> anyhow::Result<()> {
    let moves = TOPICS.map(|topic| json!({"topic": topic, "partition": 0, "replicas": target}));
    let plan = cluster.quorum.dir().join("plan.json");
    std::fs::write(
        &plan,
        json!({"version": 1, "partitions": moves}).to_string(),
    )?;
    let mut arguments = format!("{action} --reassignment-json-file {}", plan.display());
    if action == "--cancel" {
        // Removing throttles would wait for the brokers that are down.
        arguments.push_str(" --preserve-throttles");
    }
    let printed = cluster.tool("reassign.ReassignPartitionsCommand", &arguments);
    expect(&printed.await?, &["Successfully"])
}

async fn until_state(
    cluster: &mut Cluster,
    topic: &str,
    replicas: &[u32],
    isr: &[u32],
) -> anyhow::Result<()> {
    let what = format!("{topic} has the replicas {replicas:?} and the ISR {isr:?}");
    let holds = async |cluster: &mut Cluster| {
        let partition = cluster.partitions(topic).await?.pop().context("no topic")?;
        Ok(partition.replicas == replicas && partition.isr == isr)
    };
    cluster.until(&what, holds).await
}
