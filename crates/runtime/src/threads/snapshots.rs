//! The snapshot thread, which writes one image at a time.

use std::sync::Arc;
use std::time::Instant;

use dmq_log::{Disk, Identity, SnapshotStore};
use dmq_replica::{DriverInput, HeldImage, write_snapshot};

use super::Threads;
use crate::exit::Failure;
use crate::metrics::Metrics;
use crate::queue::{Receiver, Sender};

/// Under contention, this nice value gives the snapshot thread about a tenth of the CPU time of a
/// request thread.
#[cfg(target_os = "linux")]
const NICE: i32 = 10;

/// Dependencies of the snapshot thread.
pub struct SnapshotWork<D: Disk> {
    pub store: Arc<SnapshotStore<D>>,
    /// The identity recorded in each snapshot.
    pub identity: Identity,
    /// Saves what a restart could not derive from the snapshot and the entries after it.
    pub before_write: Box<dyn Fn() + Send>,
    /// Receives the result of each write.
    pub driver: Sender<DriverInput>,
    pub metrics: Arc<Metrics>,
}

/// Starts the snapshot thread.
pub fn spawn<D: Disk>(
    threads: &mut Threads,
    work: SnapshotWork<D>,
) -> Result<Sender<HeldImage>, Failure> {
    threads.with_queue("snapshots", move |inbox| run(&work, inbox))
}

fn run<D: Disk>(work: &SnapshotWork<D>, inbox: &Receiver<HeldImage>) {
    // Only Linux supports per-thread nice values.
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::nice(NICE) {
        tracing::warn!(%error, "failed to lower the priority of the snapshot thread");
    }
    let mut batch = Vec::new();
    while inbox.drain_until(&mut batch, None) {
        for image in batch.drain(..) {
            let last = image.last;
            (work.before_write)();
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
                Err(error) => tracing::error!(snapshot = %last, error, "failed to write snapshot"),
            }
            work.driver
                .push_always(DriverInput::SnapshotWritten { last, result });
        }
    }
}
