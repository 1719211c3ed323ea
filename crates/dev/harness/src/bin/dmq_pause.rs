//! `dmq-pause` replaces the pause container on Kubernetes nodes without registry access. It keeps
//! the pod's namespaces alive and reaps zombies until it is terminated.

use std::process::ExitCode;

use rustix::process::{WaitOptions, wait};
use tokio::signal::unix::{SignalKind, signal};

/// Exits with code 1 if given any arguments, since the caller must have expected another binary.
fn main() -> ExitCode {
    if std::env::args_os().len() > 1 {
        return ExitCode::FAILURE;
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .build();
    match runtime.and_then(|runtime| runtime.block_on(pause())) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

/// Reaps children until SIGTERM or SIGINT. In a shared PID namespace, PID 1 inherits the orphans of
/// every container.
async fn pause() -> std::io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut child = signal(SignalKind::child())?;
    loop {
        tokio::select! {
            _ = terminate.recv() => return Ok(()),
            _ = interrupt.recv() => return Ok(()),
            _ = child.recv() => reap(),
        }
    }
}

/// Reaps all exited children, since several exits may be coalesced into one SIGCHLD.
fn reap() {
    while wait(WaitOptions::NOHANG).is_ok_and(|ended| ended.is_some()) {}
}
