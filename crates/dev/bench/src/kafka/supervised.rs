//! Servers that can be restarted, and retries that end when one of them exits.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use dmq_harness::local::{Process, poll_until};
use rustix::process::Signal;

/// The longest wait for one step, so that a broken server does not hold up the other rows.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_mins(3);

/// Shorter would take CPU time from a server that is starting.
const BACKOFF: Duration = Duration::from_millis(20);

/// Short enough to time a shutdown.
const EXIT_POLL: Duration = Duration::from_millis(5);

/// A server and the command that starts it.
pub(super) struct Supervised {
    pub(super) command: Command,
    pub(super) log: PathBuf,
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

    /// Sends SIGTERM, and waits for the process to exit.
    pub(super) async fn stop(&mut self) -> anyhow::Result<()> {
        let mut server = self.take()?;
        server.signal(Signal::TERM)?;
        let exit = async || Ok(server.exit_status()?.map(drop));
        poll_until("the server has exited", EXIT_POLL, STEP_TIMEOUT, exit).await
    }

    /// Freezes the process for a while. Its connections stay open.
    pub(super) async fn pause(&self, duration: Duration) -> anyhow::Result<()> {
        self.process()?.signal(Signal::STOP)?;
        tokio::time::sleep(duration).await;
        let state = self.status("State:")?;
        ensure!(
            state.starts_with('T'),
            "the paused server is in state {state}"
        );
        self.process()?.signal(Signal::CONT)
    }

    pub(super) fn is_started(&self) -> bool {
        self.server.is_some()
    }

    /// Fails if the server has exited by itself.
    pub(super) fn check(&mut self) -> anyhow::Result<()> {
        self.server.as_mut().map_or(Ok(()), Process::check)
    }

    pub(super) fn resident_kibibytes(&self) -> anyhow::Result<u32> {
        Ok(self.status("VmRSS:")?.trim_end_matches(" kB").parse()?)
    }

    fn process(&self) -> anyhow::Result<&Process> {
        self.server.as_ref().context("the server is not running")
    }

    fn status(&self, field: &str) -> anyhow::Result<String> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process()?.id()))?;
        let value = status.lines().find_map(|line| line.strip_prefix(field));
        let value = value.with_context(|| format!("process status has no {field} field"))?;
        Ok(value.trim().to_owned())
    }
}

/// Writes the configuration of a Kafka server, and returns its path. The server stores its data in
/// `data`, unless the properties have other `log.dirs`.
pub(super) fn write_properties(data: &Path, properties: &str) -> std::io::Result<PathBuf> {
    let path = data.with_extension("properties");
    std::fs::write(&path, format!("log.dirs={}\n{properties}", data.display()))?;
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
        servers.iter_mut().try_for_each(Supervised::check)?;
        match attempt().await {
            Err(_) if started.elapsed() < STEP_TIMEOUT => tokio::time::sleep(BACKOFF).await,
            result => return result.with_context(|| format!("timed out waiting until {what}")),
        }
    }
}
