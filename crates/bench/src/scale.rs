//! `bench scale`: memory, the time of a start, and the latency of writes beside a snapshot, at a million partitions.

use std::cell::Cell;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use dmq_xtask::bench::{PARTITIONS, ScaleOptions};
use rustix::process::Signal;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::disk;
use crate::load::{Duty, Sample, settle};
use crate::ours::{self, NODES, Quorum, number, post};
use crate::process::say;
use crate::table::milliseconds;
use crate::workload::{Ack, TOPIC, not_projected, update};

const BROKERS: u32 = 100;
/// Time between two snapshots.
const PAUSE: Duration = Duration::from_millis(10);

pub(crate) async fn run(options: ScaleOptions) -> anyhow::Result<()> {
    let folder = disk::folder(options.dir.as_deref())?;
    let nodes = folder.path().join("nodes");
    let mut quorum = Quorum::start(nodes, Vec::new(), ours::ENDLESS_SESSION)?;
    let controller = quorum.controller().await?;
    let port = quorum.rest_port(controller);
    let brokers = ours::play_brokers(port, BROKERS).await?;
    let partitions = u64::from(options.topics) * u64::from(options.partitions);
    say(&format!(
        "{partitions} partitions on {BROKERS} brokers\n\n| what | result |\n|---|--:|"
    ));

    let before = memory(&quorum)?;
    let started = Instant::now();
    create(port, &options).await?;
    row("creation", &format!("{:.1?}", started.elapsed()));
    quorum.at_rest().await?;
    let used = memory(&quorum)?.saturating_sub(before);
    let each = used / NODES as u64 / partitions;
    row("memory of a node, per partition", &format!("{each} bytes"));

    let follower = (controller + 1) % NODES;
    let start = restart(&mut quorum, &[follower]).await?;
    row("start of one node", &format!("{start:.1?}"));
    let start = restart(&mut quorum, &[0, 1, 2]).await?;
    row("start of all nodes together", &format!("{start:.1?}"));

    measure_updates(&mut quorum, &brokers, &options).await
}

/// Prints a row of the table.
fn row(what: &str, result: &str) {
    say(&format!("| {what} | {result} |"));
}

async fn create(port: u16, options: &ScaleOptions) -> anyhow::Result<()> {
    let mut clients = JoinSet::new();
    for client in 0..options.clients {
        let numbers = (client.into()..options.topics).step_by(options.clients.into());
        let partitions = options.partitions;
        clients.spawn_local(async move {
            for number in numbers {
                let topic = json!({
                    "topicName": format!("topic-{number}"),
                    "numPartitions": partitions,
                    "replicationFactor": 3,
                });
                post(port, "/topics", &topic).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(ended) = clients.join_next().await {
        ended??;
    }
    Ok(())
}

/// What all nodes have in memory.
fn memory(quorum: &Quorum) -> anyhow::Result<u64> {
    quorum.processes().into_iter().map(memory_of).sum()
}

/// Bytes that a process has in memory, without the files that it reads.
fn memory_of(process: u32) -> anyhow::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
    let size = status.lines().find_map(|it| it.strip_prefix("RssAnon:"));
    let size = size.context("no RssAnon")?.trim_end_matches("kB");
    let kibibytes: u64 = size.trim().parse()?;
    Ok(kibibytes << 10)
}

/// Kills the nodes. Returns how long they take from their start until all are ready.
async fn restart(quorum: &mut Quorum, nodes: &[usize]) -> anyhow::Result<Duration> {
    settle().await;
    for node in nodes {
        quorum.node(*node).signal(Signal::KILL)?;
        quorum.node(*node).wait()?;
    }
    let started = Instant::now();
    quorum.restart(nodes).await?;
    let took = started.elapsed();
    quorum.at_rest().await?;
    Ok(took)
}

/// Updates partitions of one more topic, first alone, then while the controller takes one snapshot after the other.
async fn measure_updates(
    quorum: &mut Quorum,
    brokers: &[(u64, u64)],
    options: &ScaleOptions,
) -> anyhow::Result<()> {
    let controller = quorum.controller().await?;
    let port = quorum.rest_port(controller);
    let duty = Duty {
        clients: options.clients,
        warm_up: Duration::from_secs(1),
        measured: Duration::from_secs(options.seconds),
    };
    let partitions = ours::create_topic(port, TOPIC, PARTITIONS, brokers).await?;
    quorum.at_rest().await?;
    let servers = quorum.processes();
    let alone = update(
        port.into(),
        &partitions,
        Ack::Projected,
        duty,
        servers.clone(),
    )
    .await?;
    row("updates, p50 and p99", &latency(&alone));

    let partitions = ours::partitions(port, TOPIC, brokers).await?;
    let size = Cell::new(0);
    let beside = tokio::select! {
        sample = update(port.into(), &partitions, Ack::Projected, duty, servers) => sample?,
        failed = take_snapshots(port, &size) => match failed? {},
    };
    row("the same beside snapshots", &latency(&beside));
    row("a snapshot", &format!("{} bytes", size.get()));
    match not_projected() {
        0 => {}
        late => say(&format!("\n{late} answers did not wait for the database.")),
    }
    Ok(())
}

fn latency(sample: &Sample) -> String {
    format!("{}, {}", milliseconds(sample.p50), milliseconds(sample.p99))
}

/// Takes snapshots until one fails. `size` is that of the last one.
async fn take_snapshots(port: u16, size: &Cell<u64>) -> anyhow::Result<Infallible> {
    loop {
        let snapshot = post(port, "/quorum/snapshots", &json!({})).await?;
        size.set(number(&snapshot, "sizeBytes")?);
        sleep(PAUSE).await;
    }
}
