//! A child process that logs to a file, can be signalled, and never outlives its test.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::{Context as _, bail};
use rustix::process::{Pid, Signal, kill_process};

use crate::wait::wait_until;

/// A running child process. It is killed on drop, even if paused.
#[derive(Debug)]
pub struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts `command` and appends its output to `log`.
    pub fn start(command: &mut Command, log: PathBuf) -> anyhow::Result<Self> {
        let out = File::options().create(true).append(true).open(&log)?;
        let child = command
            .stdin(Stdio::null())
            .stdout(out.try_clone()?)
            .stderr(out)
            .spawn()
            .with_context(|| format!("failed to start {}", command.get_program().display()))?;
        Ok(Self { child, log })
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal. The process must not have been reaped yet.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let pid = Pid::from_raw(self.child.id().cast_signed()).context("invalid PID")?;
        Ok(kill_process(pid, signal)?)
    }

    /// Returns the exit status if the process has exited.
    pub fn exit_status(&mut self) -> anyhow::Result<Option<ExitStatus>> {
        Ok(self.child.try_wait()?)
    }

    /// Fails if the process has exited, with the end of its log in the message.
    pub fn check(&mut self) -> anyhow::Result<()> {
        if let Some(status) = self.exit_status()? {
            let (log, tail) = (self.log.display(), log_tail(&self.log, 30));
            bail!("process exited unexpectedly ({status}); {log} ends with:\n{tail}");
        }
        Ok(())
    }

    /// Kills the process and waits for it to exit.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Waits for the process to exit.
    pub async fn wait(&mut self) -> anyhow::Result<ExitStatus> {
        wait_until("the process exits", async || self.exit_status()).await
    }

    /// Returns the combined stdout and stderr so far.
    pub fn output(&self) -> String {
        read_log(&self.log)
    }
}

/// Reads a log file. Returns an empty string if it does not exist yet.
pub(super) fn read_log(log: &Path) -> String {
    let bytes = std::fs::read(log).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Returns the last lines of a log file.
pub(super) fn log_tail(log: &Path, lines: usize) -> String {
    let text = read_log(log);
    let all: Vec<&str> = text.lines().collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
