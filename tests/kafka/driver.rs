//! Runs `Driver.java`, which has Kafka's own clients and tools.

use std::fs::File;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Distribution;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

/// Longer than the driver's own timeouts, which give better messages.
const TIMEOUT: Duration = Duration::from_mins(5);
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) struct Driver {
    commands: ChildStdin,
    responses: Lines<BufReader<ChildStdout>>,
    _process: Child,
}

impl Driver {
    /// Starts the driver in `dir`, where it logs to `driver.log`. It compiles in the background.
    pub(crate) fn start(dir: &Path) -> anyhow::Result<Self> {
        Self::start_with(Distribution::newest()?.java().into(), dir)
    }

    /// Like [`Self::start`], with a command that runs Java with Kafka's jars.
    pub(crate) fn start_with(mut java: Command, dir: &Path) -> anyhow::Result<Self> {
        std::fs::write(dir.join("Driver.java"), include_str!("Driver.java"))?;
        java.arg("Driver.java");
        Self::spawn(java, dir)
    }

    /// Like [`Self::start`], with a command that runs the driver, for example in a pod.
    pub(crate) fn spawn(mut command: Command, dir: &Path) -> anyhow::Result<Self> {
        let mut process = command
            .current_dir(dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(dir.join("driver.log"))?)
            .kill_on_drop(true)
            .spawn()
            .context("failed to start Java")?;
        Ok(Self {
            commands: process.stdin.take().context("no stdin")?,
            responses: BufReader::new(process.stdout.take().context("no stdout")?).lines(),
            _process: process,
        })
    }

    /// Runs a command, and returns its output or its error. Gives up as soon as `check` fails.
    pub(crate) async fn run(
        &mut self,
        words: &[&str],
        mut check: impl FnMut() -> anyhow::Result<()>,
    ) -> anyhow::Result<Result<String, String>> {
        let command = format!("{}\n", json!(words));
        let sent = self.commands.write_all(command.as_bytes()).await;
        sent.context("the driver has exited")?;
        let started = Instant::now();
        let line = loop {
            let line = tokio::time::timeout(CHECK_INTERVAL, self.responses.next_line()).await;
            check()?;
            if let Ok(line) = line {
                break line?.context("the driver has exited")?;
            }
            ensure!(started.elapsed() < TIMEOUT, "{} timed out", words[0]);
        };
        let response: Value = serde_json::from_str(&line).with_context(|| line.clone())?;
        let text = |field: &str| response[field].as_str().map(str::to_owned);
        Ok(text("output").ok_or_else(|| text("error").unwrap_or_default()))
    }
}
