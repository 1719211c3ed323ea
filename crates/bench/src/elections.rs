//! `bench elections` measures what comparing logs adds to the recovery from a power cut. The
//! brokers are fakes, so it covers the controller's work and the requests, but not Kafka's work.
//! The goal is at most 15 s for 100,000 partitions.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::ensure;
use dmq_harness::kafka::FakeReplicas;
use dmq_harness::local::{QuorumOptions, poll_until};
use dmq_xtask::bench::ElectionsOptions;

use crate::outage::create_topics;
use crate::process::say;
use crate::{disk, dmq, wait_for};

const BROKERS: i32 = 6;
const TOPIC_PARTITIONS: u32 = 100;
/// Each poll scans all partitions.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) async fn run(options: ElectionsOptions) -> anyhow::Result<()> {
    let directory = disk::directory(options.dir.as_deref())?;
    let partitions = options.partitions;
    say(&format!(
        "{partitions} leaderless partitions on {BROKERS} fake brokers, replication factor 3.\n\n\
         | comparison | first registration to last election |\n|---|--:|"
    ));
    let on = dmq::options(dmq::LONG_SESSION).with_kafka();
    let off = on.clone().with("kafka.brokers.connect", "false");
    for (name, quorum, outcome) in [
        ("off", off, "did not compare logs"),
        ("on", on, "chose the longest log of all replicas"),
    ] {
        let directory = directory.path().join(name);
        let (took, warnings) = Box::pin(recover(&directory, &quorum, partitions)).await?;
        let expected = format!("elections: {partitions} {outcome}");
        ensure!(
            warnings.contains(&expected),
            "no `{expected}` in {warnings}"
        );
        say(&format!("| {name} | {:.1} s |", took.as_secs_f64()));
    }
    Ok(())
}

/// Returns the time to recover, and the cluster's warnings afterwards.
async fn recover(
    directory: &Path,
    options: &QuorumOptions,
    partitions: u32,
) -> anyhow::Result<(Duration, String)> {
    let mut quorum = dmq::prepare(directory, options).await?;
    quorum.start_all()?;
    quorum.serves_kafka(&[1, 2, 3]).await?;
    let controller = quorum.controller().await?;
    let (rest, port) = (quorum.rest(controller)?, quorum.kafka_port(controller)?);
    let mut brokers = Vec::new();
    for id in 0..BROKERS {
        let mut broker = FakeReplicas::listen(id, 1_000 - i64::from(id)).await?;
        broker.register(port).await?;
        broker.unfence(port).await?;
        brokers.push(broker);
    }
    create_topics(
        quorum.node(controller)?.rest_port,
        partitions,
        TOPIC_PARTITIONS,
    )
    .await?;
    for broker in &brokers {
        broker.fence(port).await?;
    }
    let fenced_at = rest.get("/controller").await?.number("commitIndex")?;
    wait_for("the controller's database has caught up", async || {
        let projected = rest.get("/controller").await?.number("projectedIndex")?;
        Ok((projected >= fenced_at).then_some(()))
    })
    .await?;
    let started = Instant::now();
    for broker in &mut brokers {
        broker.register(port).await?;
    }
    for broker in &brokers {
        broker.unfence(port).await?;
    }
    let recovered = async || {
        let health = rest.get("/broker-health").await?.success()?.json;
        let warnings = health["warnings"].to_string();
        anyhow::Ok((health["offlinePartitions"] == 0).then(|| (started.elapsed(), warnings)))
    };
    let what = "all partitions have a leader";
    poll_until(what, POLL_INTERVAL, Duration::from_mins(5), recovered).await
}
