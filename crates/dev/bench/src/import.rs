//! `bench import` measures the time and peak memory of `kafka import` and `kafka rebuild`, and
//! compares that memory with a node's. The goal is under a minute for each command, and an import
//! within twice a node's memory.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use dmq_harness::local::Process;
use dmq_xtask::bench::ImportOptions;
use http::Method;
use serde_json::json;

use crate::disk;
use crate::dmq::{self, PREFIX, Quorum, post};
use crate::http::request_once;
use crate::process::say;
use crate::wait_for;

const BROKERS: u32 = 100;
const TOPIC_PARTITIONS: u32 = 1_000;

pub(crate) async fn run(options: ImportOptions) -> anyhow::Result<()> {
    let directory = disk::directory(options.dir.as_deref())?;
    let directory = directory.path();
    let node = fill(directory, options.partitions).await?;
    say("finished creating the partitions");
    let controllers = "--controllers=9001@127.0.0.1:9093,9002@127.0.0.1:9094,9003@127.0.0.1:9095";
    let export = ["kafka", "export", controllers, "--backup-is-latest"];
    let export = [&export[..], &["--output=kraft", "quorum.backup"]].concat();
    succeed(server(directory, &export)?)?;
    // An exported directory has the format of a broker's. Of any number of brokers, a rebuild
    // replays three.
    let copies = [
        "kraft/controller-9001",
        "kraft/controller-9002",
        "kraft/controller-9003",
    ];
    let rebuild = [&["--backup=quorum.backup"], &copies[..]].concat();
    let mut table = format!(
        "\n{} partitions on {BROKERS} brokers, replication factor 3. A node needs {} MiB.\n\n\
         | command | time | peak memory | share of a node's |\n|---|--:|--:|--:|",
        options.partitions,
        node >> 20
    );
    for (command, sources) in [("import", &copies[..1]), ("rebuild", &rebuild[..])] {
        let (took, peak) = measure(directory, command, sources).await?;
        let (seconds, mib, percent) = (took.as_secs_f64(), peak >> 20, peak * 100 / node.max(1));
        write!(
            table,
            "\n| {command} | {seconds:.1} s | {mib} MiB | {percent} % |"
        )?;
    }
    say(&table);
    Ok(())
}

/// Creates the partitions on a quorum that serves Kafka, and backs it up. Returns the memory of its
/// smallest node.
async fn fill(directory: &Path, partitions: u32) -> anyhow::Result<u64> {
    let options = dmq::options(dmq::LONG_SESSION).with_kafka();
    let mut quorum = Quorum::start(&directory.join("nodes"), &options).await?;
    let controller = quorum.controller().await?;
    let (port, status) = (quorum.rest_port(controller), format!("{PREFIX}/kafka"));
    wait_for("the quorum serves Kafka", async || {
        let response = request_once(port, Method::GET, &status, "").await?;
        Ok((response.json()?["enabled"] == json!(true)).then_some(()))
    })
    .await?;
    dmq::register_fake_brokers(port, BROKERS).await?;
    create_topics(port, partitions).await?;
    quorum.wait_for_sync().await?;
    let sizes = quorum
        .processes()?
        .into_iter()
        .map(|id| memory(id, "VmRSS:"));
    let smallest = sizes.min().flatten();
    let url = format!("--url=http://127.0.0.1:{port}");
    succeed(server(directory, &["backup", &url, "quorum.backup"])?)?;
    smallest.context("failed to read the memory of a node")
}

/// Returns the duration and the peak memory of a `kafka` command that writes a backup.
async fn measure(
    directory: &Path,
    name: &str,
    sources: &[&str],
) -> anyhow::Result<(Duration, u64)> {
    let output = format!("{name}.backup");
    let mut command = server(directory, &["kafka", name, "--output", &output])?;
    let started = Instant::now();
    let mut import = Process::start(command.args(sources), directory.join(format!("{name}.log")))?;
    let mut peak = 0;
    wait_for("the command has finished", async || {
        peak = peak.max(memory(import.id(), "VmHWM:").unwrap_or_default());
        Ok(import.exit_status()?.map(drop))
    })
    .await?;
    let took = started.elapsed();
    if !directory.join(output).exists() {
        import.check()?;
    }
    Ok((took, peak))
}

fn server(directory: &Path, arguments: &[&str]) -> anyhow::Result<Command> {
    let mut command = Command::new(dmq::binary()?);
    command.args(arguments).current_dir(directory);
    Ok(command)
}

fn succeed(mut command: Command) -> anyhow::Result<()> {
    let output = command.output()?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?} failed: {error}");
    Ok(())
}

/// Returns a field of the process's status in bytes, or `None` if the process has exited.
fn memory(process: u32, field: &str) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let size = status.lines().find_map(|line| line.strip_prefix(field))?;
    let kibibytes: u64 = size.trim_end_matches("kB").trim().parse().ok()?;
    Some(kibibytes << 10)
}

async fn create_topics(port: u16, partitions: u32) -> anyhow::Result<()> {
    for first in (0..partitions).step_by(TOPIC_PARTITIONS as usize) {
        let topic = json!({
            "topicName": format!("topic-{first}"),
            "numPartitions": TOPIC_PARTITIONS.min(partitions - first),
            "replicationFactor": 3,
        });
        post(port, "/topics", &topic).await?;
    }
    Ok(())
}
