//! The default quarantine discards no acknowledged record, and still frees the partitions that only
//! idempotent producers write to.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_api::rest::quarantine::QuarantineStage;
use dmq_harness::kafka::{BrokerFault, DiskFault};
use dmq_harness::local::QuorumOptions;
use tokio::time::{Instant, sleep_until};

use super::{expect_sidelined, inject, print_stall, reach, until};
use crate::cluster::Cluster;
use crate::faults::{LOAD, LOAD_REPLICAS};
use crate::sized_moves::{dmqctl, expect};

/// Gets 3,000 records a second with `acks=1`. Its first three partitions get idempotent ones too.
const BUSY: &str = "busy";
const SICK: u32 = 0;

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn network_blip_loses_no_acknowledged_record() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| outlast(cluster, BrokerFault::CutOff, 8).await;
    run("network_blip_loses_no_acknowledged_record", steps).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn disk_hang_loses_no_acknowledged_record() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        outlast(cluster, BrokerFault::Disk(DiskFault::Hung), 10).await
    };
    run("disk_hang_loses_no_acknowledged_record", steps).await
}

/// This broker still fetches the metadata log, so it may look able to pause its partitions.
#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn data_disk_hang_loses_no_acknowledged_record() -> anyhow::Result<()> {
    let fault = BrokerFault::Disk(DiskFault::HungExceptMetadata);
    let steps = async |cluster: &mut Cluster| outlast(cluster, fault, 20).await;
    run("data_disk_hang_loses_no_acknowledged_record", steps).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn idempotent_writes_resume_while_acks_1_partitions_stay() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        cluster.create("idle", "0:1:2").await?;
        // Broker 0 runs the oldest version of Kafka and broker 2 another, so both get their turn.
        for (id, kept) in [(0, "busy:0, busy:3"), (2, "busy:2, busy:5")] {
            inject(cluster, id, BrokerFault::CutOff).await?;
            reach(cluster, id, QuarantineStage::Quarantined).await?;
            print_stall(cluster, "CutOff, with a safe quarantine").await?;
            expect_sidelined(cluster, id).await?;
            let has_moved = async |cluster: &mut Cluster| {
                Ok(!cluster.partitions("idle").await?[0].isr.contains(&id))
            };
            until(cluster, "the idle partition has moved", has_moved).await?;
            let advice = format!("brokers quarantine {id}");
            expect(&dmqctl(cluster, 1, "check").await?, &[kept, &advice])?;
            cluster.brokers[id as usize].heal()?;
            release(cluster, id).await?;
        }
        let topic = cluster.rest().await?.get("/topics/busy").await?;
        let partitions = topic.json["partitions"].as_array();
        let mut partitions = partitions.context("no partitions")?.iter();
        ensure!(
            partitions.all(|partition| partition["leaderEpoch"] == 0),
            "a partition with acks=1 records was paused or moved: {}",
            topic.text
        );
        Ok(())
    };
    run(
        "idempotent_writes_resume_while_acks_1_partitions_stay",
        steps,
    )
    .await
}

/// Keeps up a fault for this many seconds, or until the broker is quarantined if that takes longer.
async fn outlast(cluster: &mut Cluster, fault: BrokerFault, seconds: u64) -> anyhow::Result<()> {
    inject(cluster, SICK, fault).await?;
    let end = Instant::now() + Duration::from_secs(seconds);
    reach(cluster, SICK, QuarantineStage::Quarantined).await?;
    let partitions = cluster.partitions(BUSY).await?;
    ensure!(
        (partitions.iter()).all(|row| row.leader == Some(SICK) || !row.isr.contains(&SICK)),
        "broker {SICK} still blocks a partition that it follows: {partitions:?}"
    );
    sleep_until(end).await;
    cluster.step(&format!("repairing broker {SICK}"));
    cluster.brokers[SICK as usize].heal()?;
    print_stall(cluster, &format!("{fault:?} for {seconds} s")).await?;
    release(cluster, SICK).await
}

/// Waits until a repaired broker is in sync, and cuts its probation short.
async fn release(cluster: &mut Cluster, id: u32) -> anyhow::Result<()> {
    reach(cluster, id, QuarantineStage::Probation).await?;
    cluster.in_sync(LOAD).await?;
    cluster.in_sync(BUSY).await?;
    dmqctl(cluster, 0, &format!("brokers release {id}")).await?;
    Ok(())
}

/// Runs the steps under both loads, and then reads every acknowledged record back.
async fn run(
    name: &str,
    steps: impl AsyncFnOnce(&mut Cluster) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let with_producer = async move |cluster: &mut Cluster| {
        cluster.create(BUSY, LOAD_REPLICAS).await?;
        cluster.run(&["leader-acks-start", BUSY, "3000"]).await?;
        Box::pin(steps(cluster)).await?;
        let records = cluster.run(&["leader-acks-finish"]).await?;
        cluster.step(&format!("all {records} acknowledged records are stored"));
        Ok(())
    };
    let name = format!("safe::{name}");
    Box::pin(super::run(&name, QuorumOptions::default(), with_producer)).await
}
