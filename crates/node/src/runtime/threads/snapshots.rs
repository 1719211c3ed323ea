//! The snapshot thread: writes one image at a time.

use std::sync::Arc;
use std::time::Instant;

use dmq_log::{Disk, Identity, SnapshotStore};
use dmq_replica::{DriverInput, HeldImage, write_snapshot};

use super::Threads;
use crate::exit::Failure;
use crate::metrics::Metrics;
use crate::runtime::queue::{Receiver, Sender};

/// A snapshot gets a tenth of the processor time of a thread that serves requests.
#[cfg(target_os = "linux")]
const NICE: i32 = 10;

/// What the thread works with.
pub struct SnapshotWork<D: Disk> {
    /// Where files go.
    pub store: Arc<SnapshotStore<D>>,
    /// Whose files they are.
    pub identity: Identity,
    /// Where the end of a file is told.
    pub driver: Sender<DriverInput>,
    /// Where the time is counted.
    pub metrics: Arc<Metrics>,
}

/// Starts the thread.
pub fn spawn<D: Disk>(
    threads: &mut Threads,
    work: SnapshotWork<D>,
) -> Result<Sender<HeldImage>, Failure> {
    threads.with_queue("snapshots", move |inbox| run(&work, inbox))
}

fn run<D: Disk>(work: &SnapshotWork<D>, inbox: &Receiver<HeldImage>) {
    // Only on Linux does a thread have a priority of its own.
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::nice(NICE) {
        tracing::warn!(%error, "snapshots keep the priority of requests");
    }
    let mut batch = Vec::new();
    while inbox.drain_until(&mut batch, None) {
        for image in batch.drain(..) {
            let last = image.last;
            let started = Instant::now();
            let written = write_snapshot(&work.store, &work.identity, &image);
            work.metrics
                .log
                .snapshot
                .observe(started.elapsed().as_secs_f64());
            let result = written.map_err(|error| error.to_string());
            match &result {
                Ok(bytes) => {
                    work.metrics.controller.observe_snapshot(*bytes);
                    tracing::info!(snapshot = %last, bytes, "snapshot written");
                }
                Err(error) => tracing::error!(snapshot = %last, error, "snapshot failed"),
            }
            work.driver
                .push_always(DriverInput::SnapshotWritten { last, result });
        }
    }
}
