//! Runs `Producer.java`, which measures how long writes stall.

use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Distribution;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

/// What a producer has seen since its last report.
#[derive(Clone, Copy)]
pub(super) struct Writes {
    pub(super) stall: Duration,
    pub(super) failed: u64,
}

pub(super) struct Producer {
    commands: ChildStdin,
    reports: Lines<BufReader<ChildStdout>>,
    _process: Child,
}

impl Producer {
    pub(super) fn start(
        kafka: &Distribution,
        dir: &Path,
        brokers: &[SocketAddr],
        topic: &str,
        configs: &[&str],
    ) -> anyhow::Result<Self> {
        let source = dir.join("Producer.java");
        std::fs::write(&source, include_str!("Producer.java"))?;
        let brokers: Vec<String> = brokers.iter().map(ToString::to_string).collect();
        let mut process = Command::from(kafka.java())
            .arg(source)
            .args([&brokers.join(","), topic])
            .args(configs)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(dir.join("producer.log"))?)
            .kill_on_drop(true)
            .spawn()
            .context("failed to start Java")?;
        Ok(Self {
            commands: process.stdin.take().context("no stdin")?,
            reports: BufReader::new(process.stdout.take().context("no stdout")?).lines(),
            _process: process,
        })
    }

    /// Writes a backlog, and returns the longest stall since the last call. Fails if a write did.
    pub(super) async fn flush(&mut self, backlog_kilobytes: u32) -> anyhow::Result<Duration> {
        let Writes { stall, failed } = self.report(&format!("{backlog_kilobytes}\n")).await?;
        ensure!(failed == 0, "{failed} writes failed");
        Ok(stall)
    }

    /// Reports without waiting for pending writes. A stall that has not ended counts until now.
    pub(super) async fn so_far(&mut self) -> anyhow::Result<Writes> {
        self.report("now\n").await
    }

    async fn report(&mut self, command: &str) -> anyhow::Result<Writes> {
        self.commands.write_all(command.as_bytes()).await?;
        let line = self.reports.next_line().await?;
        let line = line.context("the producer has exited")?;
        let (millis, failed) = line.split_once(' ').with_context(|| line.clone())?;
        Ok(Writes {
            stall: Duration::from_millis(millis.parse()?),
            failed: failed.parse()?,
        })
    }
}
