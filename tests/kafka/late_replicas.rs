//! Which absent replicas an offline partition waits for.

use std::fs;

use anyhow::ensure;
use dmq_harness::local::{Quorum, QuorumOptions};
use reqwest::Method;
use serde_json::json;

use crate::cluster::Cluster;
use crate::longest_log::{get, halve, kill_all, replica};
use crate::restore::wait_for_records;
use crate::sized_moves::{dmqctl, expect};

/// An idle quorum takes about ten seconds for this many records.
const LONG_ENOUGH: u64 = 20;

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn late_replica_is_awaited_unless_the_topic_allows_the_loss() -> anyhow::Result<()> {
    // The timeout is over by the time that a broker has started.
    let options = QuorumOptions::of(1).with("kafka.brokers.election-wait-ms", "1000");
    let cluster = Cluster::new(Quorum::start(&options.with_kafka()).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.start_brokers().await?;
        for (topic, unclean) in [("cut", "false"), ("lax", "true")] {
            create(
                cluster,
                topic,
                &[0, 1, 2],
                ["unclean.leader.election.enable", unclean],
            )
            .await?;
            for value in ["a", "b", "c", "d"] {
                cluster.run(&["produce", topic, value]).await?;
            }
        }
        let last = kill_all(cluster).await?;
        let late = (last + 1) % 3;
        let early = [last, (last + 2) % 3];
        for id in early {
            halve(&cluster.brokers[id], "cut")?;
        }

        cluster.step("the intact broker registers, but dies before it has recovered its logs");
        register_and_die(cluster, late).await?;
        restart_nodes(cluster).await?;
        for id in early {
            cluster.brokers[id].start()?;
            cluster.brokers[id].wait_until_ready().await?;
        }
        until_led(cluster, "lax").await?;
        wait_for_records(cluster, LONG_ENOUGH).await?;
        let leader = cluster.partitions("cut").await?[0].leader;
        ensure!(leader.is_none(), "{leader:?} was elected");
        let waits = format!("partitions that wait for broker {late}: 1");
        let give_up = "`dmqctl partitions elect --unclean --all`";
        expect(&dmqctl(cluster, 1, "check").await?, &[&waits, give_up])?;
        let rest = cluster.rest().await?;
        let metrics = rest.send(Method::GET, "/metrics", None, &[]).await?.text;
        let gauge = format!(r#"dmq_kafka_broker_awaited_partitions{{broker="{late}"}} 1"#);
        expect(&metrics, &[&gauge])?;

        cluster.step("it returns");
        cluster.brokers[late].start()?;
        cluster.brokers[late].wait_until_ready().await?;
        cluster.in_sync("cut").await?;
        cluster.run(&["produce", "cut", "e"]).await?;
        cluster.expect_values("cut", "a b c d e").await
    };
    cluster.test(steps).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn leader_does_not_wait_for_a_follower_that_failed_earlier() -> anyhow::Result<()> {
    let cluster = Cluster::new(Quorum::start(&QuorumOptions::of(3).with_kafka()).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.start_brokers().await?;
        // Broker 2 fills its directories in turn, and the first has its metadata log.
        create(cluster, "healthy-disk", &[2], ["min.insync.replicas", "1"]).await?;
        let topics = [
            ("failed-disk", 2, "1"),
            ("dead", 0, "1"),
            ("eligible", 0, "2"),
        ];
        for (topic, follower, minimum) in topics {
            create(
                cluster,
                topic,
                &[1, follower],
                ["min.insync.replicas", minimum],
            )
            .await?;
            cluster.run(&["produce", topic, "a"]).await?;
        }
        create(cluster, "unwritten", &[1, 0], ["min.insync.replicas", "1"]).await?;

        cluster.step("one follower dies, and the disk of the other fails");
        cluster.brokers[0].kill()?;
        let disk = replica(&cluster.brokers[2], "failed-disk")?.join("..");
        let disk = disk.canonicalize()?;
        ensure!(
            disk != cluster.brokers[2].log_dirs()[0],
            "the metadata log must survive"
        );
        // Permissions do not stop root, but a file in place of the directory does.
        fs::rename(&disk, disk.with_extension("failed"))?;
        fs::write(&disk, "")?;
        for topic in ["failed-disk", "dead"] {
            let is_alone = async |it: &mut Cluster| Ok(it.partitions(topic).await?[0].isr == [1]);
            cluster.until("the leader is alone", is_alone).await?;
            cluster.run(&["produce", topic, "b"]).await?;
        }
        wait_for_records(cluster, LONG_ENOUGH).await?;

        cluster.step("the leader and all nodes crash together");
        cluster.brokers[1].kill()?;
        restart_nodes(cluster).await?;
        cluster.brokers[1].start()?;
        cluster.brokers[1].wait_until_ready().await?;
        for topic in ["failed-disk", "dead", "eligible", "unwritten"] {
            until_led(cluster, topic).await?;
        }
        cluster.step("all partitions are online");
        for topic in ["failed-disk", "dead"] {
            cluster.run(&["produce", topic, "c"]).await?;
            cluster.expect_values(topic, "a b c").await?;
        }
        cluster.brokers[0].start()?;
        cluster.brokers[0].wait_until_ready().await?;
        cluster.run(&["produce", "eligible", "b"]).await?;
        cluster.expect_values("eligible", "a b").await
    };
    cluster.test(steps).await
}

async fn create(
    cluster: &mut Cluster,
    topic: &str,
    replicas: &[u32],
    [name, value]: [&str; 2],
) -> anyhow::Result<()> {
    let body = json!({"topicName": topic, "assignments": [replicas], "configs": {name: value}});
    let rest = cluster.rest().await?;
    rest.post("/topics", &body).await?.success()?;
    cluster.in_sync(topic).await
}

/// Its registration shows the crash, so the replica is no longer eligible.
async fn register_and_die(cluster: &mut Cluster, id: usize) -> anyhow::Result<()> {
    let path = format!("/brokers/{id}");
    let before = get(cluster, &path).await?["brokerEpoch"].take();
    let checkpoint = cluster.brokers[id].log_dirs()[0].join("log-start-offset-checkpoint");
    // The broker blocks when it opens the pipe.
    drop(fs::remove_file(&checkpoint));
    let pipe = std::process::Command::new("mkfifo")
        .arg(&checkpoint)
        .status();
    ensure!(pipe?.success());
    cluster.brokers[id].start()?;
    let is_new = async |it: &mut Cluster| Ok(get(it, &path).await?["brokerEpoch"] != before);
    cluster.until("the broker has registered", is_new).await?;
    cluster.brokers[id].kill()?;
    Ok(fs::remove_file(&checkpoint)?)
}

async fn restart_nodes(cluster: &mut Cluster) -> anyhow::Result<()> {
    for node in cluster.quorum.nodes() {
        node.kill()?;
    }
    for node in cluster.quorum.nodes() {
        node.start()?;
    }
    cluster.quorum.controller().await.map(drop)
}

async fn until_led(cluster: &mut Cluster, topic: &str) -> anyhow::Result<()> {
    let is_led = async |it: &mut Cluster| Ok(it.partitions(topic).await?[0].leader.is_some());
    cluster
        .until(&format!("{topic} has a leader"), is_led)
        .await
}
