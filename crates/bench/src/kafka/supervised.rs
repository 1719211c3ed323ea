//! Servers that can be restarted, and retries that end when one of them exits.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use dmq_harness::local::Process;

/// The longest wait for one step, so that a broken server does not hold up the other rows.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_mins(3);

/// Shorter would take CPU time from a server that is starting.
const BACKOFF: Duration = Duration::from_millis(20);

/// A server and the command that starts it.
pub(super) struct Supervised {
    pub(super) command: Command,
    log: PathBuf,
    server: Option<Process>,
}

impl Supervised {
    pub(super) fn new(command: Command, log: PathBuf) -> Self {
        Self {
            command,
            log,
            server: None,
        }
    }

    /// Starts the server unless it is running.
    pub(super) fn start(&mut self) -> anyhow::Result<()> {
        if self.server.is_none() {
            self.server = Some(Process::start(&mut self.command, self.log.clone())?);
        }
        Ok(())
    }

    /// Takes the process, so that its exit is no longer an error.
    pub(super) fn take(&mut self) -> anyhow::Result<Process> {
        self.server.take().context("the server is not running")
    }

    /// Kills the process, if there is one, and waits for it to exit.
    pub(super) fn kill(&mut self) {
        self.server = None;
    }

    pub(super) fn resident_kibibytes(&self) -> anyhow::Result<u32> {
        let server = self.server.as_ref().context("the server is not running")?;
        let status = std::fs::read_to_string(format!("/proc/{}/status", server.id()))?;
        let size = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let size = size.context("process status has no VmRSS field")?;
        Ok(size.trim_end_matches("kB").trim().parse()?)
    }
}

/// Writes the configuration of a Kafka server that stores its data in `data`, and returns its path.
pub(super) fn write_properties(data: &Path, properties: &str) -> std::io::Result<PathBuf> {
    let path = data.with_extension("properties");
    std::fs::write(&path, format!("{properties}log.dirs={}\n", data.display()))?;
    Ok(path)
}

/// Repeats `attempt` until it succeeds. Fails as soon as one of `servers` has exited.
pub(super) async fn retry<T>(
    what: &str,
    servers: &mut [Supervised],
    mut attempt: impl AsyncFnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let started = Instant::now();
    loop {
        for server in servers.iter_mut().filter_map(|it| it.server.as_mut()) {
            server.check()?;
        }
        match attempt().await {
            Err(_) if started.elapsed() < STEP_TIMEOUT => tokio::time::sleep(BACKOFF).await,
            result => return result.with_context(|| format!("timed out waiting until {what}")),
        }
    }
}
