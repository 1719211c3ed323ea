//! A job whose throttle is below the write rate, beside a restarted follower and Kafka's own tool.

use anyhow::ensure;
use dmq_api::rest::progress::WaitReason;
use dmq_harness::local::{Quorum, QuorumOptions};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::faults::{self, LOAD};
use crate::moves::controller;
use crate::sized_moves::{dmqctl, expect};

/// Bytes per second. One of the load's large records takes 25 seconds of this.
const RATE: u64 = 10_000;

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn low_throttle_spares_existing_replicas_and_survives_kafkas_tool() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with("kafka.brokers.listener", "PLAINTEXT");
    let cluster = Cluster::new(Quorum::start(&options.with_kafka()).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.start_brokers().await?;
        cluster.create(LOAD, "0:1,0:2,0:1").await?;
        dmqctl(cluster, 0, "configs set topic load min.insync.replicas=1").await?;
        cluster.run(&["load-start", LOAD]).await?;
        cluster.run(&["load-fill", "2", "20000000"]).await?;
        let file = plan(cluster, "job.json", &[0, 1])?;
        let flags = format!("--throttle {RATE} --wave-size 1 --max-disk-percent 100 --detach");
        dmqctl(cluster, 0, &format!("reassignments execute {file} {flags}")).await?;
        follower_rejoins(cluster).await?;
        copy_is_starved(cluster, 0, 2).await?;
        Box::pin(job_shares_the_lists(cluster)).await?;
        faults::finish_load(cluster).await
    };
    Box::pin(cluster.test(steps)).await
}

async fn follower_rejoins(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("restarting a follower of the moving partition");
    cluster.brokers[1].stop().await?;
    cluster.run(&["load-fill", "1", "20000000"]).await?;
    cluster.brokers[1].start()?;
    cluster.brokers[1].wait_until_ready().await?;
    let has_rejoined = async |it: &mut Cluster| {
        write(it).await?;
        Ok(it.partitions(LOAD).await?[0].isr == [0, 1])
    };
    cluster
        .until("only the follower catches up", has_rejoined)
        .await
}

async fn job_shares_the_lists(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("throttling another partition with kafka-reassign-partitions");
    let file = plan(cluster, "tool.json", &[2])?;
    let flags = format!("--execute --additional --throttle {RATE} --reassignment-json-file {file}");
    cluster
        .tool("reassign.ReassignPartitionsCommand", &flags)
        .await?;
    let raise =
        |id: u32| format!("configs set brokers {id} follower.replication.throttled.rate=1GB");
    dmqctl(cluster, 0, &raise(2)).await?;
    // Without a throttle, this copy would end long before it is reported.
    copy_is_starved(cluster, 1, 1).await?;
    dmqctl(cluster, 0, &raise(1)).await?;
    dmqctl(cluster, 0, "reassignments wait").await?;
    let topics = controller(cluster).await?.0.throttles().await?.body.topics;
    let left: Vec<_> = topics
        .iter()
        .flat_map(|it| [&it.leader, &it.follower])
        .collect();
    ensure!(left == ["2:0,2:1", "2:2"], "{left:?}");
    Ok(())
}

async fn copy_is_starved(cluster: &mut Cluster, partition: u32, target: u32) -> anyhow::Result<()> {
    cluster.step("writing faster than the throttle");
    let is_reported = async |it: &mut Cluster| {
        write(it).await?;
        let waits = controller(it).await?.0.progress().await?.body.waiting_for;
        Ok(waits
            .iter()
            .any(|it| it.reason == WaitReason::Throttle && it.broker_id == Some(target)))
    };
    cluster.until("the copy is reported", is_reported).await?;
    let subject = format!("{LOAD}:{partition} cannot finish");
    let id = controller(cluster).await?.0.jobs().await?.body.jobs[0].id;
    let get = format!("jobs get {id}");
    for (status, command) in [(1, "check"), (0, "reassignments list"), (0, get.as_str())] {
        let printed = dmqctl(cluster, status, command).await?;
        expect(&printed, &[&subject, "10.0 kB/s and needs more than"])?;
    }
    Ok(())
}

/// Writes one large record to each of the job's partitions.
async fn write(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.run(&["load-fill", "2", "256000"]).await.map(drop)
}

/// Writes a plan that puts the partitions on all three brokers, and returns its path.
fn plan(cluster: &Cluster, name: &str, partitions: &[u32]) -> anyhow::Result<String> {
    let entry = |number| json!({"topic": LOAD, "partition": number, "replicas": [0, 1, 2]});
    let entries: Value = partitions.iter().map(entry).collect();
    let file = cluster.quorum.dir().join(name);
    std::fs::write(
        &file,
        json!({"version": 1, "partitions": entries}).to_string(),
    )?;
    Ok(file.display().to_string())
}
