//! When the process is asked to stop: SIGTERM, SIGINT, the end of its terminal, or of the `dev` that started it.

use std::io::IsTerminal;

use tokio::io::AsyncReadExt;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::exit::{Exit, Failure};

/// SIGTERM, SIGINT and SIGHUP from the moment at which this was made: none that comes later is lost.
#[derive(Debug)]
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
    /// The process was started in a terminal, and not by `nohup`.
    in_terminal: bool,
}

impl Signals {
    /// Handles the signals from now on.
    pub fn listen() -> Result<Self, Failure> {
        let listen = |kind| {
            signal(kind).map_err(|error| Failure::failed(format!("no signal handlers: {error}")))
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

    /// Ends with the next signal that asks to stop. SIGHUP is one where it says that the terminal is closed; to a service it
    /// says that its files have changed, which a node notices by itself.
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
            tracing::info!(
                "SIGHUP changes nothing: changed addresses and tokens are read without it"
            );
        }
    }
}

/// Does `work` unless the process is asked to stop before it is done. The first process of a container is not ended by a
/// signal that it does not listen to.
pub async fn unless_stopped(
    work: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let mut signals = Signals::listen()?;
    tokio::select! {
        done = work => done,
        () = signals.next() => Err(Failure::failed("asked to stop before it was done")),
    }
}

/// The same for `work` that blocks. It is cut off wherever it is, as by a crash.
pub async fn unless_stopped_blocking(
    work: impl FnOnce() -> Result<(), Failure> + Send + 'static,
) -> Result<(), Failure> {
    unless_stopped(async {
        let done = tokio::task::spawn_blocking(work).await;
        done.map_err(|error| Failure::new(Exit::Defect, error))?
    })
    .await
}

/// Ends when standard input is closed.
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
    async fn a_closed_terminal_stops_a_node_and_a_service_lives_on() {
        let listen = |in_terminal| Signals {
            in_terminal,
            ..Signals::listen().unwrap()
        };
        let (mut typed, mut service) = (listen(true), listen(false));
        kill_process(getpid(), Signal::HUP).unwrap();
        typed.next().await;
        // Both were told by the same signal: what the service makes of it is decided at its next look.
        let early = tokio::time::timeout(std::time::Duration::ZERO, service.next()).await;
        assert!(early.is_err());
        kill_process(getpid(), Signal::TERM).unwrap();
        service.next().await;
    }
}
