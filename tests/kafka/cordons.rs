//! Real brokers that cordon their log directories, or that are demoted.

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Broker, Distribution};
use dmq_harness::local::{Quorum, QuorumOptions};
use serde_json::{Value, json};

use crate::cluster::{Cluster, Partition};
use crate::sized_moves;

const ALTER: &str = "--alter --entity-type brokers --entity-name 1";
const CORDON_ALL: &str = "--add-config cordoned.log.dirs=*";

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn broker_with_only_cordoned_log_directories_gets_no_new_replicas() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with_kafka().with_long_sessions();
    let cluster = Cluster::new(Quorum::start(&options).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_single_broker()?;
        let mut second = Broker::new(&Distribution::newest()?, 1, &cluster.quorum.dir())?;
        let controllers = cluster.quorum.kafka_bootstrap_servers();
        second.set("controller.quorum.bootstrap.servers", &controllers);
        second.add_log_dir();
        cluster.brokers.push(second);
        cluster.start_brokers().await?;
        let early = configure(cluster, CORDON_ALL).await;
        expect_error(early, "requires metadata.version 30")?;
        let upgrade = "upgrade --feature metadata.version=30";
        cluster.tool("FeatureCommand", upgrade).await?;
        cordon_one(cluster).await?;
        cordon_all(cluster).await?;
        restart_and_uncordon(cluster).await
    };
    cluster.test(steps).await
}

async fn cordon_one(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("cordoning one of two directories");
    let cordoned = cluster.brokers[1].log_dirs()[0].clone();
    let add = format!("--add-config cordoned.log.dirs={}", cordoned.display());
    configure(cluster, &add).await?;
    // The broker reads the config before the topic, because both are in the same log.
    cluster.create("open", "1,1,1,1").await?;
    cluster.run(&["produce", "open", "a b c d"]).await?;
    let is_used = (0..4).any(|number| cordoned.join(format!("open-{number}")).exists());
    ensure!(!is_used, "the cordoned directory got a replica");
    Ok(())
}

async fn cordon_all(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("cordoning both directories");
    configure(cluster, CORDON_ALL).await?;
    wait_for_placement(cluster, false).await?;
    let create = "--create --topic closed --partitions 8 --replication-factor 1";
    cluster.tool("TopicCommand", create).await?;
    let avoids = |all: &[Partition]| all.len() == 8 && all.iter().all(|it| it.replicas == [0]);
    cluster.agree("closed", "is on broker 0", avoids).await?;
    let manual = cluster.create("manual", "1").await;
    expect_error(manual, "broker 1 has only cordoned log directories")?;
    let (rest, goal) = (cluster.rest().await?, json!({"goal": "REBALANCE"}));
    let plan = rest.post("/reassignments:plan", &goal).await?.success()?;
    let plan = plan.body::<Value>()?;
    let moves = plan["moves"].as_array().context("no moves")?;
    let adds_replica = moves.iter().any(|it| it["to"] == json!([1]));
    ensure!(!adds_replica, "{plan}");
    Ok(())
}

async fn restart_and_uncordon(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("restarting the cordoned broker");
    let broker = &mut cluster.brokers[1];
    broker.stop().await?;
    broker.start()?;
    broker.wait_until_ready().await?;
    cluster.expect_values("open", "a b c d").await?;
    expect_error(cluster.create("manual", "1").await, "cordoned")?;

    cluster.step("uncordoning through the controller");
    let controllers = cluster.quorum.kafka_bootstrap_servers();
    let delete = "--delete-config cordoned.log.dirs";
    let line = format!("ConfigCommand --bootstrap-controller {controllers} {ALTER} {delete}");
    cluster.run(&["tool", &line]).await?;
    wait_for_placement(cluster, true).await?;
    cluster.create("manual", "1").await
}

async fn configure(cluster: &mut Cluster, change: &str) -> anyhow::Result<()> {
    let arguments = format!("{ALTER} {change}");
    cluster.tool("ConfigCommand", &arguments).await.map(drop)
}

/// Waits until the controller would place a topic on both brokers, or until it would not.
async fn wait_for_placement(cluster: &mut Cluster, is_possible: bool) -> anyhow::Result<()> {
    let topic = json!({"topicName": "probe", "numPartitions": 1, "replicationFactor": 2});
    let has_followed = async |it: &mut Cluster| {
        let rest = it.rest().await?;
        let response = rest.post("/topics?validateOnly=true", &topic).await?;
        Ok(response.success().is_ok() == is_possible)
    };
    cluster.until("placement follows", has_followed).await
}

fn expect_error(result: anyhow::Result<()>, expected: &str) -> anyhow::Result<()> {
    let error = result.err().with_context(|| format!("no `{expected}`"))?;
    ensure!(error.to_string().contains(expected), "{error}");
    Ok(())
}

/// The first transactional producer makes a broker create a topic with three replicas.
#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn demoted_broker_follows_new_topics_and_transactions() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.start_brokers().await?;
        sized_moves::dmqctl(cluster, 0, "brokers demote 1").await?;
        let listed = sized_moves::dmqctl(cluster, 0, "brokers describe 1").await?;
        ensure!(listed.contains("demoted"), "{listed}");
        let create = "--create --topic payments --partitions 6 --replication-factor 3";
        cluster.tool("TopicCommand", create).await?;
        cluster.in_sync("payments").await?;
        cluster.run(&["transactions", "payments"]).await?;
        for topic in ["payments", "__transaction_state"] {
            cluster.in_sync(topic).await?;
            for row in cluster.partitions(topic).await? {
                ensure!(row.replicas[2] == 1 && row.leader != Some(1), "{row:?}");
            }
        }
        for command in ["brokers uncordon 1", "rebalance --leaders-only"] {
            sized_moves::dmqctl(cluster, 0, command).await?;
        }
        let rows = cluster.partitions("payments").await?;
        ensure!(rows.iter().any(|row| row.leader == Some(1)), "{rows:?}");
        cluster.expect_values("payments", "a b c d e").await
    };
    let quorum = Quorum::start(&QuorumOptions::of(1).with_kafka()).await?;
    Box::pin(Cluster::new(quorum)?.test(steps)).await
}
