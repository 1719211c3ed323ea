//! An idle controller writes empty entries, as Kafka's `metadata.max.idle.interval.ms` does.

use std::time::Duration;

use dmq_metadata::{Command, Noop};

use crate::runtime::handle::{CommandRequest, Handle};

/// Runs for ever. An entry follows each whole `interval` without one.
pub(crate) async fn run(handle: Handle, interval: Duration) {
    let noop = Command::Noop(Noop);
    loop {
        let before = handle.view().last.index;
        tokio::time::sleep(interval).await;
        let status = handle.status();
        let may_write = status.is_leader() && status.feature_level >= noop.since();
        if may_write
            && handle.view().last.index == before
            && let Err(error) = handle.propose(CommandRequest::own(noop.clone())).await
        {
            tracing::debug!(%error, "an empty entry was not written");
        }
    }
}
