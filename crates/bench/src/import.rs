//! `bench import` measures the time and peak memory of `kafka import`, and compares that memory
//! with a node's.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use dmq_harness::local::Process;
use dmq_xtask::bench::ImportOptions;
use http::Method;
use serde_json::json;

use crate::disk;
use crate::dmq::{self, PREFIX, Quorum};
use crate::http::request_once;
use crate::outage::create_topics;
use crate::process::say;
use crate::wait_for;

const BROKERS: u32 = 100;
const TOPIC_PARTITIONS: u32 = 1_000;

pub(crate) async fn run(options: ImportOptions) -> anyhow::Result<()> {
    let directory = disk::directory(options.dir.as_deref())?;
    let directory = directory.path();
    let node = fill(directory, options.partitions).await?;
    say("finished creating the partitions");
    let controllers = "--controllers=9001@127.0.0.1:9093";
    let export = ["kafka", "export", controllers, "--backup-is-latest"];
    let export = [&export[..], &["--output=kraft", "quorum.backup"]].concat();
    succeed(server(directory, &export)?)?;
    let (took, peak) = import(directory).await?;
    let percent = peak * 100 / node.max(1);
    say(&format!(
        "\n{BROKERS} brokers, replication factor 3.\n\n\
         | partitions | import | peak memory of the import | memory of a node | ratio |\n\
         |--:|--:|--:|--:|--:|\n\
         | {} | {:.1} s | {} MiB | {} MiB | {percent} % |",
        options.partitions,
        took.as_secs_f64(),
        peak >> 20,
        node >> 20,
    ));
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
    create_topics(port, partitions, TOPIC_PARTITIONS).await?;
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

/// Returns the duration and the peak memory of the import.
async fn import(directory: &Path) -> anyhow::Result<(Duration, u64)> {
    let output = "--output=imported.backup";
    let mut command = server(
        directory,
        &["kafka", "import", output, "kraft/controller-9001"],
    )?;
    let started = Instant::now();
    let mut import = Process::start(&mut command, directory.join("import.log"))?;
    let mut peak = 0;
    wait_for("the import has finished", async || {
        peak = peak.max(memory(import.id(), "VmHWM:").unwrap_or_default());
        Ok(import.exit_status()?.map(drop))
    })
    .await?;
    let took = started.elapsed();
    if !directory.join("imported.backup").exists() {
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
