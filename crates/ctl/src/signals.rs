//! Lets a command clean up or report after SIGINT or SIGTERM.

use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::anyhow;
use tokio::signal::unix::{SignalKind, signal};

/// How many calls of [`until_signal`] are nested.
static DEPTH: AtomicUsize = AtomicUsize::new(0);

/// Runs `work` until it ends or SIGINT or SIGTERM arrives. Only the innermost call reacts, so
/// `work` can clean up after one signal if it does so in another call.
pub(crate) async fn until_signal<T>(
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let mut interrupted = signal(SignalKind::interrupt())?;
    let mut terminated = signal(SignalKind::terminate())?;
    let (depth, mut work) = (DEPTH.fetch_add(1, Ordering::Relaxed), Box::pin(work));
    let outcome = loop {
        let cause = tokio::select! {
            biased;
            _ = interrupted.recv() => "interrupted",
            _ = terminated.recv() => "terminated",
            outcome = &mut work => break outcome,
        };
        if DEPTH.load(Ordering::Relaxed) == depth + 1 {
            break Err(anyhow!(cause));
        }
    };
    DEPTH.store(depth, Ordering::Relaxed);
    outcome
}
