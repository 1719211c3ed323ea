//! Shutdown triggers: SIGTERM, SIGINT, a closed terminal, or the exit of the parent `dev` process.

use std::io::IsTerminal;

use dmq_runtime::exit::{Exit, Failure};
use tokio::io::AsyncReadExt;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Handlers for SIGTERM, SIGINT and SIGHUP. No signal is lost once this has been created.
#[derive(Debug)]
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
    /// Whether the process was started in a terminal, without `nohup`.
    in_terminal: bool,
}

impl Signals {
    /// Installs the signal handlers.
    pub fn listen() -> Result<Self, Failure> {
        let listen = |kind| {
            signal(kind).map_err(|error| {
                Failure::failed(format!("failed to install signal handlers: {error}"))
            })
        };
        Ok(Self {
            terminate: listen(SignalKind::terminate())?,
            interrupt: listen(SignalKind::interrupt())?,
            hangup: listen(SignalKind::hangup())?,
            in_terminal: std::io::stdin().is_terminal()
                || std::io::stdout().is_terminal()
                || std::io::stderr().is_terminal(),
        })
    }

    /// Waits for a signal that requests shutdown. SIGHUP counts only in a terminal, where it means
    /// that the terminal was closed. For a service it means "reload", which a node does
    /// automatically.
    pub async fn next(&mut self) {
        loop {
            tokio::select! {
                _ = self.terminate.recv() => return,
                _ = self.interrupt.recv() => return,
                _ = self.hangup.recv() => {}
            }
            if self.in_terminal {
                return;
            }
            tracing::info!("ignoring SIGHUP: addresses and tokens are reloaded automatically");
        }
    }
}

/// Runs `work` until it completes or a shutdown signal arrives. This is needed because PID 1 in a
/// container ignores signals that it has no handler for.
pub async fn unless_stopped(
    work: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let mut signals = Signals::listen()?;
    tokio::select! {
        done = work => done,
        () = signals.next() => Err(Failure::failed("interrupted by a signal before completion")),
    }
}

/// Like [`unless_stopped`], for blocking work. A signal abandons the work at an arbitrary point, as
/// a crash would.
pub async fn unless_stopped_blocking(
    work: impl FnOnce() -> Result<(), Failure> + Send + 'static,
) -> Result<(), Failure> {
    unless_stopped(async {
        let done = tokio::task::spawn_blocking(work).await;
        done.map_err(|error| Failure::new(Exit::Defect, error))?
    })
    .await
}

/// Waits until stdin is closed.
pub async fn stdin_closed() {
    let mut input = tokio::io::stdin();
    let mut rest = [0; 64];
    while matches!(input.read(&mut rest).await, Ok(read) if read > 0) {}
}

#[cfg(test)]
mod tests {
    use rustix::process::{Signal, getpid, kill_process};

    use super::*;

    #[tokio::test]
    async fn sighup_stops_a_terminal_process_but_not_a_service() {
        let listen = |in_terminal| Signals {
            in_terminal,
            ..Signals::listen().unwrap()
        };
        let (mut typed, mut service) = (listen(true), listen(false));
        kill_process(getpid(), Signal::HUP).unwrap();
        typed.next().await;
        // Both received the same signal, so a single poll shows that the service ignores it.
        let early = tokio::time::timeout(std::time::Duration::ZERO, service.next()).await;
        assert!(early.is_err());
        kill_process(getpid(), Signal::TERM).unwrap();
        service.next().await;
    }
}
