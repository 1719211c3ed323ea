//! The shutdown signal that all controllers share.

use anyhow::Context as _;
use futures::future::{FutureExt as _, Shared};
use tokio::signal::unix::{SignalKind, signal};

/// Completes when the process receives SIGTERM or SIGINT.
pub(crate) type Shutdown = Shared<futures::future::BoxFuture<'static, ()>>;

pub(crate) fn shutdown_signal() -> anyhow::Result<Shutdown> {
    let mut terminate =
        signal(SignalKind::terminate()).context("failed to install the SIGTERM handler")?;
    let mut interrupt =
        signal(SignalKind::interrupt()).context("failed to install the SIGINT handler")?;
    let stop = async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    };
    Ok(stop.boxed().shared())
}
