//! Lets a command clean up or report after SIGINT or SIGTERM.

use anyhow::bail;
use tokio::signal::unix::{SignalKind, signal};

/// Runs `work` until it ends or SIGINT or SIGTERM arrives. Callers must not need the network after
/// a signal, because Ctrl-C also ends the port-forward of `kubectl dmq`.
pub(crate) async fn until_signal<T>(
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let mut interrupted = signal(SignalKind::interrupt())?;
    let mut terminated = signal(SignalKind::terminate())?;
    tokio::select! {
        biased;
        _ = interrupted.recv() => bail!("interrupted"),
        _ = terminated.recv() => bail!("terminated"),
        outcome = work => outcome,
    }
}
