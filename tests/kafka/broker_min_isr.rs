//! A broker that rejects one dynamic config falls back to the `min.insync.replicas` in its file.

use anyhow::ensure;
use dmq_harness::local::{Quorum, QuorumOptions};

use crate::cluster::Cluster;
use crate::longest_log::get;
use crate::sized_moves::{dmqctl, expect};

const LOWER: &str = "uses min.insync.replicas=1 instead of 2";
const DENIED: &str = "may not read the min.insync.replicas of broker 0";

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn leader_that_ignores_the_clusters_minimum_loses_no_record() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.brokers[2].set("num.io.threads", "16");
        start(cluster, &[2]).await?;
        let alter = "--alter --entity-type brokers --entity-default --add-config num.io.threads=16";
        cluster.tool("ConfigCommand", alter).await?;

        cluster.step("brokers 0 and 1 start with 4 threads, and reject 16");
        start(cluster, &[0, 1]).await?;
        // Each version leads a topic.
        for (topic, leader) in [("oldest", 0), ("newest", 1)] {
            cluster.create(topic, &format!("{leader}:2")).await?;
            cluster.run(&["produce", topic, "a"]).await?;
        }
        cluster.brokers[2].stop().await?;
        for topic in ["oldest", "newest"] {
            cluster.run(&["produce", topic, "b"]).await?;
        }

        cluster.step("the leaders stop, and the follower returns first");
        for broker in &mut cluster.brokers[..2] {
            broker.kill()?;
        }
        for id in [0, 1] {
            let path = format!("/brokers/{id}");
            let is_fenced =
                async |cluster: &mut Cluster| Ok(get(cluster, &path).await?["fenced"] == true);
            cluster.until("the broker is fenced", is_fenced).await?;
        }
        start(cluster, &[2]).await?;
        start(cluster, &[0, 1]).await?;
        for topic in ["oldest", "newest"] {
            cluster.in_sync(topic).await?;
            cluster.expect_values(topic, "a b").await?;
        }

        // Broker 1 may now accept the size, because Kafka 4.4 starts with the configs in its snapshot.
        cluster.step("check names a broker until the config is corrected");
        let printed = dmqctl(cluster, 1, "check").await?;
        expect(
            &printed,
            &[&format!("broker 0 {LOWER}"), "Correct that config"],
        )?;
        ensure!(!printed.contains("broker 2 uses"), "{printed}");
        dmqctl(cluster, 0, "configs unset brokers default num.io.threads").await?;
        until_finding(cluster, LOWER, false).await
    };
    let quorum = Quorum::start(&QuorumOptions::of(1).with_kafka()).await?;
    Cluster::new(quorum)?.test(steps).await
}

/// A broker of Kafka 4.4 confirms its ID without the right to describe its configs.
#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn broker_that_hides_its_minimum_is_reported() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        cluster.add_single_broker()?;
        let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        cluster.brokers[0].set("authorizer.class.name", authorizer);
        let grant = "acls add --allow-principal User:ANONYMOUS --cluster --operation";
        dmqctl(cluster, 0, &format!("{grant} describe,cluster-action")).await?;
        cluster.start_brokers().await?;
        until_finding(cluster, DENIED, true).await?;
        dmqctl(cluster, 0, &format!("{grant} describe-configs")).await?;
        until_finding(cluster, DENIED, false).await
    };
    let options = QuorumOptions::of(1).with_kafka();
    let options = options
        .with("kafka.super-users", "User:ANONYMOUS")
        .with("kafka.brokers.interval-ms", "500");
    Cluster::new(Quorum::start(&options).await?)?
        .test(steps)
        .await
}

async fn start(cluster: &mut Cluster, ids: &[usize]) -> anyhow::Result<()> {
    for id in ids {
        cluster.brokers[*id].start()?;
    }
    for id in ids {
        cluster.brokers[*id].wait_until_ready().await?;
    }
    let addresses = cluster.addresses();
    cluster.run(&["connect", &addresses]).await.map(drop)
}

pub(crate) async fn until_finding(
    cluster: &mut Cluster,
    text: &str,
    is_there: bool,
) -> anyhow::Result<()> {
    let holds = async |cluster: &mut Cluster| {
        let health = get(cluster, "/broker-health").await?.to_string();
        Ok(health.contains(text) == is_there)
    };
    cluster
        .until(&format!("`{text}` is reported: {is_there}"), holds)
        .await
}
