//! Delayed deletion with real brokers and busy clients.

use std::fs;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Broker;
use dmq_harness::local::{Quorum, QuorumOptions};

use crate::cluster::{Cluster, seen_by};
use crate::sized_moves::{dmqctl, expect};

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const SUPER_USER: &str = "User:ANONYMOUS";
const DELETED: [&str; 3] = ["orders", "orders-ledger", "orders-table"];
const TABLE_RECORDS: usize = 4_000;
const COMPACTION_LAG: &str = "log.cleaner.min.compaction.lag.ms";

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn busy_topic_returns_with_every_record_after_everything_restarted() -> anyhow::Result<()> {
    delete_restart_and_undelete(false).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn super_user_cannot_use_a_deleted_topic_either() -> anyhow::Result<()> {
    delete_restart_and_undelete(true).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn end_of_the_delay_frees_the_disks_and_the_name() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with_kafka().with_long_sessions();
    let steps = async |cluster: &mut Cluster| {
        cluster.add_single_broker()?;
        clean_promptly(cluster);
        cluster.start_brokers().await?;
        for topic in ["orders", "kept"] {
            cluster.create(topic, "0,0").await?;
            cluster.run(&["produce", topic, "a b c d"]).await?;
        }
        let kept = log_bytes(cluster, "kept")?;
        dmqctl(cluster, 0, "topics delete kept --delay 1d").await?;
        dmqctl(cluster, 0, "topics delete orders --delay 3s").await?;
        until_freed(cluster, "orders").await?;
        ensure!(kept > 0 && log_bytes(cluster, "kept")? == kept);
        dmqctl(cluster, 0, "topics purge kept").await?;
        until_freed(cluster, "kept").await?;
        cluster.create("orders", "0").await?;
        cluster.run(&["produce", "orders", "e"]).await?;
        cluster.expect_values("orders", "e").await
    };
    Cluster::new(Quorum::start(&options).await?)?
        .test(steps)
        .await
}

/// The coordinator has the newest version, which drops the markers of an offline partition.
#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn transaction_that_commits_meanwhile_completes_after_the_undelete() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with_kafka().with_long_sessions();
    let steps = async |cluster: &mut Cluster| {
        cluster.add_single_broker()?;
        cluster.start_brokers().await?;
        cluster.create("orders-ledger", "0").await?;
        cluster
            .run(&["transaction-open", "orders-ledger", "open"])
            .await?;
        dmqctl(cluster, 0, "topics delete orders-ledger --delay 1d").await?;
        until_leaderless(cluster, &["orders-ledger"]).await?;
        cluster.run(&["transaction-commit"]).await?;
        dmqctl(cluster, 0, "topics undelete orders-ledger").await?;
        until_committed(cluster).await
    };
    Cluster::new(Quorum::start(&options).await?)?
        .test(steps)
        .await
}

async fn delete_restart_and_undelete(has_authorizer: bool) -> anyhow::Result<()> {
    let mut options = QuorumOptions::of(3).with_kafka().with_long_sessions();
    if has_authorizer {
        options = options.with("kafka.super-users", SUPER_USER);
    }
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        clean_promptly(cluster);
        for broker in cluster.brokers.iter_mut().filter(|_| has_authorizer) {
            broker.set("authorizer.class.name", AUTHORIZER);
            broker.set("super.users", SUPER_USER);
        }
        cluster.start_brokers().await?;
        fill(cluster).await?;
        delete(cluster).await?;
        restart_everything(cluster).await?;
        let stored = log_bytes(cluster, "orders")?;
        expire_live_topics(cluster).await?;
        ensure!(log_bytes(cluster, "orders")? == stored, "the logs changed");
        expect(&dmqctl(cluster, 0, "check").await?, &["healthy"])?;

        cluster.step("undeleting");
        for topic in DELETED {
            dmqctl(cluster, 0, &format!("topics undelete {topic}")).await?;
            cluster.in_sync(topic).await?;
        }
        cluster.run(&["leader-acks-finish"]).await?;
        cluster.run(&["resume-group", "orders", "4"]).await?;
        ensure!(records(cluster, "orders-table").await? == TABLE_RECORDS);
        until_committed(cluster).await
    };
    Cluster::new(Quorum::start(&options).await?)?
        .test(steps)
        .await
}

fn clean_promptly(cluster: &mut Cluster) {
    for broker in &mut cluster.brokers {
        broker.set("log.initial.task.delay.ms", "0");
        broker.set("log.retention.check.interval.ms", "500");
        broker.set("log.cleaner.backoff.ms", "500");
        broker.set("log.segment.delete.delay.ms", "100");
    }
}

/// Creates the topics to delete, and two live ones that show when records would expire.
async fn fill(cluster: &mut Cluster) -> anyhow::Result<()> {
    let lag = format!("configs set brokers default {COMPACTION_LAG}=1d");
    dmqctl(cluster, 0, &lag).await?;
    cluster.create("orders", "0:1:2,1:2:0,2:0:1,0:2:1").await?;
    for topic in ["orders-ledger", "orders-table", "live", "live-table"] {
        cluster.create(topic, "0:1:2").await?;
    }
    for topic in ["orders-table", "live-table"] {
        let configs = "cleanup.policy=compact segment.bytes=1048576";
        dmqctl(cluster, 0, &format!("configs set topics {topic} {configs}")).await?;
        let count = TABLE_RECORDS.to_string();
        cluster.run(&["burst", topic, &count, "10"]).await?;
    }
    for topic in ["orders", "live"] {
        cluster.run(&["produce", topic, "a b c d"]).await?;
    }
    cluster
        .run(&["consume-in-group", "orders", "classic"])
        .await?;
    let consumed = log_bytes(cluster, "orders")?;
    cluster.run(&["leader-acks-start", "orders", "500"]).await?;
    let is_busy =
        async |cluster: &mut Cluster| Ok(log_bytes(cluster, "orders")? > consumed + 100_000);
    cluster.until("the topic is busy", is_busy).await?;
    cluster
        .run(&["transaction-open", "orders-ledger", "open"])
        .await?;
    Ok(())
}

async fn delete(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("deleting with Kafka's tool");
    dmqctl(cluster, 0, "policies set 'orders*' --deletion-delay 1d").await?;
    cluster
        .tool("TopicCommand", "--delete --topic orders.*")
        .await?;
    until_leaderless(cluster, &DELETED).await?;
    cluster.run(&["transaction-commit"]).await?;
    let create = "--create --if-not-exists --topic orders";
    let error = cluster.tool("TopicCommand", create).await.err();
    expect(
        &error.context("recreated")?.to_string(),
        &["topics undelete orders"],
    )
}

async fn restart_everything(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("restarting every broker and node");
    for broker in &mut cluster.brokers {
        broker.stop().await?;
    }
    for node in cluster.quorum.nodes() {
        node.kill()?;
    }
    cluster.quorum.start_all()?;
    cluster.start_brokers().await?;
    for topic in [
        "live",
        "live-table",
        "__consumer_offsets",
        "__transaction_state",
    ] {
        cluster.in_sync(topic).await?;
    }
    let listed = dmqctl(cluster, 0, "topics list --deleted").await?;
    expect(&listed, &DELETED)
}

/// Lowers the defaults that all topics inherit, until the live ones have lost their records.
async fn expire_live_topics(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("letting records expire");
    let lower = format!("configs set brokers default log.retention.ms=1 {COMPACTION_LAG}=0");
    dmqctl(cluster, 0, &lower).await?;
    let has_expired = async |cluster: &mut Cluster| {
        let table = log_bytes(cluster, "live-table")?;
        Ok(log_bytes(cluster, "live")? == 0 && table < TABLE_RECORDS as u64 * 1_000)
    };
    cluster.until("the live topics expire", has_expired).await?;
    let raise = format!("configs set brokers default log.retention.ms=-1 {COMPACTION_LAG}=1d");
    dmqctl(cluster, 0, &raise).await.map(drop)
}

async fn until_leaderless(cluster: &mut Cluster, topics: &[&str]) -> anyhow::Result<()> {
    let is_hidden = async |cluster: &mut Cluster| {
        for broker in &cluster.brokers {
            for topic in topics {
                let partitions = seen_by(broker, topic).await?;
                if partitions.iter().any(|it| it.leader.is_some()) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    };
    cluster.until("no broker leads", is_hidden).await
}

async fn until_committed(cluster: &mut Cluster) -> anyhow::Result<()> {
    let is_committed = async |cluster: &mut Cluster| {
        let read = ["consume", "orders-ledger", "read_committed"];
        Ok(cluster.run(&read).await? == "open")
    };
    cluster
        .until("the transaction completes", is_committed)
        .await
}

async fn records(cluster: &mut Cluster, topic: &str) -> anyhow::Result<usize> {
    let values = cluster.run(&["consume", topic, "read_uncommitted"]).await?;
    Ok(values.split_whitespace().count())
}

async fn until_freed(cluster: &mut Cluster, topic: &str) -> anyhow::Result<()> {
    let is_freed = async |cluster: &mut Cluster| Ok(log_bytes(cluster, topic)? == 0);
    cluster.until("the logs are removed", is_freed).await
}

/// Sums the segments of all replicas, including those of directories that await their removal.
fn log_bytes(cluster: &Cluster, topic: &str) -> anyhow::Result<u64> {
    let mut bytes = 0;
    for dir in cluster.brokers.iter().flat_map(Broker::log_dirs) {
        for replica in fs::read_dir(dir)?.flatten() {
            let name = replica.file_name().to_string_lossy().into_owned();
            let number = name.strip_prefix(topic).and_then(|it| it.strip_prefix('-'));
            if !number.is_some_and(|it| it.starts_with(|first: char| first.is_ascii_digit())) {
                continue;
            }
            // The broker may remove files meanwhile.
            let files = fs::read_dir(replica.path()).into_iter().flatten().flatten();
            let segments = files.filter(|it| it.path().extension().is_some_and(|it| it == "log"));
            bytes += segments
                .filter_map(|it| Some(it.metadata().ok()?.len()))
                .sum::<u64>();
        }
    }
    Ok(bytes)
}
