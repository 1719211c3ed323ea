//! `bench scale` measures how memory use, startup time and latency grow on the way to a million
//! partitions.
//!
//! Memory is a node's growth, excluding mapped files. A fencing lasts until all of the broker's
//! partitions have new leaders.

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use dmq_xtask::bench::{PARTITIONS, ScaleOptions};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::disk;
use crate::dmq::{self, NODES, Quorum, number, post};
use crate::load::{Sample, Turn, settle};
use crate::process::say;
use crate::table::milliseconds;
use crate::wait_for;
use crate::workload::{Ack, TOPIC, not_projected, updaters};

const BROKERS: u32 = 100;
const SNAPSHOT_INTERVAL: Duration = Duration::from_millis(10);

/// The labelled results for one cluster size.
type Column = Vec<(&'static str, String)>;

pub(crate) async fn run(options: ScaleOptions) -> anyhow::Result<()> {
    let directory = disk::directory(options.dir.as_deref())?;
    let mut columns = Vec::new();
    for topics in &options.topics {
        let nodes = directory.path().join(topics.to_string());
        columns.push(measure(nodes.clone(), *topics, &options).await?);
        say(&format!("finished measuring {topics} topics"));
        std::fs::remove_dir_all(nodes)?;
    }
    say(&format!(
        "\n{BROKERS} brokers, replication factor 3.\n\n{}",
        table(&columns)
    ));
    match not_projected() {
        0 => {}
        late => say(&format!("{late} responses did not wait for the database.")),
    }
    Ok(())
}

fn table(columns: &[Column]) -> String {
    let names = columns.first().into_iter().flatten().map(|(name, _)| name);
    let row = |(position, name): (usize, &&str)| {
        let cells: Vec<&str> = columns
            .iter()
            .map(|column| column[position].1.as_str())
            .collect();
        let rule = if position == 0 {
            format!("|---|{}\n", "--:|".repeat(cells.len()))
        } else {
            String::new()
        };
        ["| ", name, " | ", &cells.join(" | "), " |\n", &rule].concat()
    };
    names.enumerate().map(row).collect()
}

async fn measure(
    directory: PathBuf,
    topics: u32,
    options: &ScaleOptions,
) -> anyhow::Result<Column> {
    let time = |time: Duration| format!("{:.2} s", time.as_secs_f64());
    let mut quorum = Quorum::start(&directory, &dmq::options(dmq::LONG_SESSION)).await?;
    let port = controller_port(&mut quorum).await?;
    let brokers = dmq::register_fake_brokers(port, BROKERS).await?;
    let partitions = u64::from(topics) * u64::from(options.partitions);
    let mut column = vec![("partitions", partitions.to_string())];

    let before = memory(&mut quorum)?;
    let started = Instant::now();
    create(port, topics, options).await?;
    column.push(("topic creation", time(started.elapsed())));
    quorum.wait_for_sync().await?;
    let each = memory(&mut quorum)?.saturating_sub(before) / NODES as u64 / partitions;
    column.push(("node memory per partition", format!("{each} B")));

    let port = controller_port(&mut quorum).await?;
    let started = Instant::now();
    let snapshot = post(port, "/quorum/snapshots", &json!({})).await?;
    column.push(("snapshot duration", time(started.elapsed())));
    column.push((
        "snapshot size",
        format!("{} KiB", number(&snapshot, "sizeBytes")? >> 10),
    ));
    let follower = (quorum.controller().await? + 1) % NODES;
    column.push((
        "restart of one node",
        time(restart(&mut quorum, &[follower]).await?),
    ));
    column.push((
        "restart of all nodes",
        time(restart(&mut quorum, &[0, 1, 2]).await?),
    ));
    column.push(("controller failover", time(fail_over(&mut quorum).await?)));
    column.extend(measure_updates(&mut quorum, &brokers, options).await?);
    let (took, led) = fence(&mut quorum, brokers[0]).await?;
    column.push(("fencing a broker", time(took)));
    column.push(("partitions led by the fenced broker", led.to_string()));
    Ok(column)
}

async fn controller_port(quorum: &mut Quorum) -> anyhow::Result<u16> {
    let controller = quorum.controller().await?;
    Ok(quorum.rest_port(controller))
}

/// Kills the controller and returns the time until another node accepts a write.
async fn fail_over(quorum: &mut Quorum) -> anyhow::Result<Duration> {
    let controller = quorum.controller().await?;
    let others = [1, 2].map(|step| quorum.rest_port((controller + step) % NODES));
    let started = Instant::now();
    quorum.node(controller).process()?.signal(Signal::KILL)?;
    let topic = json!({"topicName": "after-failover", "numPartitions": 1, "replicationFactor": 3});
    wait_for("another node accepts a write", async || {
        for port in others {
            if post(port, "/topics", &topic).await.is_ok() {
                return Ok(Some(()));
            }
        }
        Ok(None)
    })
    .await?;
    let took = started.elapsed();
    quorum.restart(&[controller]).await?;
    quorum.wait_for_sync().await?;
    Ok(took)
}

/// Has a broker ask to be fenced. Returns the time taken to move leadership of its partitions, and
/// the number of partitions moved.
async fn fence(quorum: &mut Quorum, (id, epoch): (u64, u64)) -> anyhow::Result<(Duration, u64)> {
    quorum.wait_for_sync().await?;
    let port = controller_port(quorum).await?;
    let (path, heartbeat) = (
        format!("/brokers/{id}/heartbeat"),
        json!({"brokerEpoch": epoch, "wantFence": true}),
    );
    let started = Instant::now();
    wait_for("the broker is fenced", async || {
        Ok((post(port, &path, &heartbeat).await?["isFenced"] == Value::Bool(true)).then_some(()))
    })
    .await?;
    let took = started.elapsed();
    let moved = dmq::metric(port, "dmq_controller_imbalanced_partitions").await?;
    Ok((took, moved))
}

async fn create(port: u16, topics: u32, options: &ScaleOptions) -> anyhow::Result<()> {
    let mut clients = JoinSet::new();
    for client in 0..options.clients {
        let numbers = (client.into()..topics).step_by(options.clients.into());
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
    while let Some(joined) = clients.join_next().await {
        joined??;
    }
    Ok(())
}

/// Returns the total memory use of all nodes, in bytes.
fn memory(quorum: &mut Quorum) -> anyhow::Result<u64> {
    quorum.processes()?.into_iter().map(memory_of).sum()
}

/// Returns the anonymous resident memory of a process in bytes, which excludes mapped files.
fn memory_of(process: u32) -> anyhow::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
    let size = status.lines().find_map(|it| it.strip_prefix("RssAnon:"));
    let size = size
        .context("process status has no RssAnon field")?
        .trim_end_matches("kB");
    let kibibytes: u64 = size.trim().parse()?;
    Ok(kibibytes << 10)
}

/// Kills and restarts `nodes`. Returns the time from startup until all of them are ready.
async fn restart(quorum: &mut Quorum, nodes: &[usize]) -> anyhow::Result<Duration> {
    settle().await;
    for node in nodes {
        quorum.node(*node).process()?.kill()?;
    }
    let started = Instant::now();
    quorum.restart(nodes).await?;
    let took = started.elapsed();
    quorum.wait_for_sync().await?;
    Ok(took)
}

/// Measures update latency on an additional topic, first undisturbed and then while the controller
/// takes snapshots continuously.
async fn measure_updates(
    quorum: &mut Quorum,
    brokers: &[(u64, u64)],
    options: &ScaleOptions,
) -> anyhow::Result<Column> {
    let port = controller_port(quorum).await?;
    let partitions = dmq::create_topic(port, TOPIC, PARTITIONS, brokers).await?;
    quorum.wait_for_sync().await?;
    let servers = quorum.processes()?;
    let alone = update(port, &partitions, servers.clone(), options).await?;

    let partitions = dmq::partitions(port, TOPIC, brokers).await?;
    let during_snapshots = tokio::select! {
        sample = update(port, &partitions, servers, options) => sample?,
        failed = take_snapshots(port) => match failed? {},
    };
    Ok(vec![
        ("update latency (p50, p99)", latency(&alone)),
        (
            "update latency during snapshots",
            latency(&during_snapshots),
        ),
    ])
}

async fn update(
    port: u16,
    partitions: &[dmq::Partition],
    servers: Vec<u32>,
    options: &ScaleOptions,
) -> anyhow::Result<Sample> {
    let mut load = updaters(
        port.into(),
        partitions,
        Ack::Projected,
        options.clients,
        servers,
    )
    .await?;
    settle().await;
    load.run(Turn::first(options.seconds)).await?;
    Ok(load.sample())
}

fn latency(sample: &Sample) -> String {
    format!("{}, {}", milliseconds(sample.p50), milliseconds(sample.p99))
}

/// Takes snapshots in a loop until one fails.
async fn take_snapshots(port: u16) -> anyhow::Result<Infallible> {
    loop {
        post(port, "/quorum/snapshots", &json!({})).await?;
        sleep(SNAPSHOT_INTERVAL).await;
    }
}
