//! Appends no-op entries while the controller is idle, like Kafka's
//! `metadata.max.idle.interval.ms`.

use std::time::Duration;

use dmq_metadata::{Command, Image, Noop};

use crate::handle::{CommandRequest, Handle};

/// Matches the default of Kafka's `metadata.max.idle.interval.ms`.
const KAFKA_INTERVAL: Duration = Duration::from_millis(500);

/// Runs forever, appending a no-op entry after each `interval` without a write.
pub async fn run(handle: Handle, interval: Duration) {
    advance(handle, interval, |image| Some(image.index().0)).await;
}

/// Runs forever, keeping Kafka's log moving in a cluster that serves Kafka. Some brokers start
/// their coordinators only when a further record arrives, and many entries have no record.
pub async fn run_for_kafka(handle: Handle) {
    let end_offset = |image: &Image| image.serves_kafka().then(|| image.kafka_offset());
    advance(handle, KAFKA_INTERVAL, end_offset).await;
}

/// Appends a no-op entry whenever the image has had the same `position` for `interval`.
async fn advance(handle: Handle, interval: Duration, position: fn(&Image) -> Option<u64>) {
    let noop = Command::Noop(Noop);
    loop {
        let before = position(&handle.view().image);
        tokio::time::sleep(interval).await;
        let status = handle.status();
        let may_write = status.is_leader() && status.feature_level >= noop.since();
        if may_write
            && before.is_some()
            && position(&handle.view().image) == before
            && let Err(error) = handle.propose(CommandRequest::own(noop.clone())).await
        {
            tracing::debug!(%error, "failed to append a no-op entry");
        }
    }
}
