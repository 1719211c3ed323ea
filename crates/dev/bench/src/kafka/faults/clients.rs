//! Builds and runs `Clients.java` and `producer.c`, which log events for [`History`].

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, bail, ensure};
use dmq_harness::kafka::{Distribution, SHORT_TIMEOUTS};
use dmq_harness::local::poll_until;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Child;
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, POLL_INTERVAL};
use super::history::History;
use crate::apt;
use crate::kafka::supervised::STEP_TIMEOUT;

/// With three brokers, each data directory has one leader.
pub(super) const PARTITIONS: usize = 6;
/// With Kafka's default of two minutes, no write could fail during a fault.
const SHORT_DELIVERY: &str = "delivery.timeout.ms=30000";
/// The backlog of a cold start must be gone before a fault, or it would count as a stall.
const BACKLOG_LIMIT_MS: u64 = 2_000;
/// On a busy machine, the clients may never be that close. They must only get past this point.
const WARM_UP_LIMIT_MS: u64 = 20_000;
const BULK_BYTES_PER_SECOND: u32 = 2_000_000;

pub(in crate::kafka) fn install() -> anyhow::Result<()> {
    if !Path::new("/usr/include/librdkafka/rdkafka.h").exists() {
        apt::install(&["librdkafka-dev"])?;
    }
    apt::provide(&[("kcat", "kcat")])
}

/// Compiles the clients into `dir`.
pub(super) fn compile(kafka: &Distribution, dir: &Path) -> anyhow::Result<()> {
    fs::write(dir.join("Clients.java"), include_str!("Clients.java"))?;
    let mut javac = Command::new("javac");
    javac.args([
        "-J-XX:TieredStopAtLevel=1",
        "--release=25",
        "-proc:none",
        "Clients.java",
        "-cp",
    ]);
    javac.arg(kafka.home().join("libs/*")).current_dir(dir);
    fs::write(dir.join("producer.c"), include_str!("producer.c"))?;
    let mut cc = Command::new("cc");
    cc.args(["-std=gnu23", "producer.c", "-oproducer", "-lrdkafka"])
        .current_dir(dir);
    for mut compiler in [javac, cc] {
        let status = compiler
            .status()
            .with_context(|| format!("failed to start {compiler:?}"))?;
        ensure!(status.success(), "{compiler:?} failed");
    }
    Ok(())
}

/// Returns the time on the clock that the clients log, in milliseconds.
pub(super) fn now() -> anyhow::Result<u64> {
    Ok(SystemTime::UNIX_EPOCH.elapsed()?.as_millis().try_into()?)
}

pub(super) async fn write_one_record(broker: SocketAddr, topic: &str) -> anyhow::Result<()> {
    let mut kcat = tokio::process::Command::new("kcat");
    kcat.args(["-P", "-b", &broker.to_string(), "-t", topic]);
    let mut kcat = kcat.stdin(Stdio::piped()).kill_on_drop(true).spawn()?;
    send(&mut kcat, "record\n").await?;
    wait(&mut kcat).await.context("kcat failed")
}

/// The processes, each with the file of its events. Java's is last, because it reads the topic back.
pub(super) struct Clients(Vec<(Child, PathBuf)>);

impl Clients {
    /// Starts the clients in `binaries`, and waits until each keeps up on every partition.
    pub(super) async fn start(
        kafka: &Distribution,
        binaries: &Path,
        dir: &Path,
        cluster: &Cluster<'_>,
        has_bulk: bool,
    ) -> anyhow::Result<Self> {
        let brokers: Vec<String> = cluster.addresses.iter().map(ToString::to_string).collect();
        let arguments = [
            brokers.join(","),
            cluster.topic.clone(),
            PARTITIONS.to_string(),
        ];
        let mut native = Command::new(binaries.join("producer"));
        native.args(&arguments);
        let mut java = kafka.java();
        let classes = std::env::join_paths([&kafka.home().join("libs/*"), binaries])?;
        java.arg("-cp").arg(classes).arg("Clients").args(&arguments);
        let bulk = if has_bulk { BULK_BYTES_PER_SECOND } else { 0 };
        java.arg(bulk.to_string())
            .args(SHORT_TIMEOUTS)
            .arg(SHORT_DELIVERY);
        let mut clients = Self(Vec::new());
        for (name, command) in [("librdkafka", native), ("java", java)] {
            let events = dir.join(format!("{name}.events"));
            let child = tokio::process::Command::from(command)
                .stdin(Stdio::piped())
                .stdout(File::create(&events)?)
                .stderr(File::create(events.with_extension("log"))?)
                .kill_on_drop(true)
                .spawn()
                .with_context(|| format!("failed to start the {name} client"))?;
            clients.0.push((child, events));
        }
        let give_up_at = now()? + WARM_UP_LIMIT_MS;
        poll_until(
            "all clients work",
            POLL_INTERVAL,
            STEP_TIMEOUT,
            async || {
                for (child, events) in &mut clients.0 {
                    if child.try_wait()?.is_some() {
                        bail!(failure(events));
                    }
                }
                Ok(clients
                    .history()?
                    .all_clients_reached(PARTITIONS, now()?.min(give_up_at) - BACKLOG_LIMIT_MS)
                    .then_some(()))
            },
        )
        .await?;
        Ok(clients)
    }

    /// Makes all producers send nothing for a while.
    pub(super) async fn idle(&mut self, duration: Duration) -> anyhow::Result<()> {
        for wait in [duration, Duration::ZERO] {
            for (child, _) in &mut self.0 {
                send(child, "\n").await?;
            }
            sleep(wait).await;
        }
        Ok(())
    }

    /// Waits for the pending writes, and reads the topic back.
    pub(super) async fn finish(mut self) -> anyhow::Result<History> {
        for (child, events) in &mut self.0 {
            wait(child).await.with_context(|| failure(events))?;
        }
        self.history()
    }

    fn history(&self) -> anyhow::Result<History> {
        let mut history = History::default();
        for (_, events) in &self.0 {
            history.read(&fs::read_to_string(events)?)?;
        }
        Ok(history)
    }
}

fn failure(events: &Path) -> String {
    format!(
        "a client failed; see {}",
        events.with_extension("log").display()
    )
}

async fn send(child: &mut Child, text: &str) -> anyhow::Result<()> {
    let input = child.stdin.as_mut().context("no stdin")?;
    Ok(input.write_all(text.as_bytes()).await?)
}

/// Closes a client's input, which makes it finish.
async fn wait(child: &mut Child) -> anyhow::Result<()> {
    let status = timeout(STEP_TIMEOUT, child.wait()).await??;
    ensure!(status.success(), "{status}");
    Ok(())
}
