//! Appends no-op entries while the controller is idle, like Kafka's
//! `metadata.max.idle.interval.ms`.

use std::time::Duration;

use dmq_metadata::{Command, Image, Noop};

use super::Tenure;

/// Matches the default of Kafka's `metadata.max.idle.interval.ms`.
const KAFKA_INTERVAL: Duration = Duration::from_millis(500);

/// Appends a no-op entry after each `interval` without a write.
pub async fn run(tenure: Tenure, interval: Duration) {
    advance(tenure, interval, |image| Some(image.index().0)).await;
}

/// Keeps Kafka's log moving in a cluster that serves Kafka. Some brokers start their coordinators
/// only when a further record arrives, and many entries have no record.
pub async fn run_for_kafka(tenure: Tenure) {
    let end_offset = |image: &Image| image.serves_kafka().then(|| image.kafka_offset());
    advance(tenure, KAFKA_INTERVAL, end_offset).await;
}

/// Appends a no-op entry whenever the image has had the same `position` for `interval`.
async fn advance(tenure: Tenure, interval: Duration, position: fn(&Image) -> Option<u64>) {
    let handle = &tenure.handle;
    loop {
        let before = position(&handle.view().image);
        tokio::time::sleep(interval).await;
        if before.is_some()
            && position(&handle.view().image) == before
            && let Err(error) = tenure.commit(Command::Noop(Noop)).await
        {
            tracing::debug!(%error, "failed to append a no-op entry");
        }
    }
}
