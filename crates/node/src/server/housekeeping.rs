//! Periodic disk maintenance, kept off the write path.

use std::time::{Duration, Instant};

use dmq_log::{CommitHint, FileDisk, SpareMaker};
use dmq_runtime::exit::Failure;
use dmq_runtime::queue::Receiver;
use dmq_runtime::threads::Threads;

const INTERVAL: Duration = Duration::from_secs(1);

/// Starts the housekeeping thread. It syncs the commit hint and keeps a spare segment ready, so
/// that rolling the log does not wait for a new file to be zeroed.
pub(super) fn spawn(
    threads: &mut Threads,
    spares: SpareMaker<FileDisk>,
    hint: CommitHint<FileDisk>,
) -> Result<(), Failure> {
    threads
        .with_queue("spares", move |inbox| run(&spares, &hint, inbox))
        .map(drop)
}

fn run(spares: &SpareMaker<FileDisk>, hint: &CommitHint<FileDisk>, inbox: &Receiver<()>) {
    let mut nothing = Vec::new();
    let mut failing = false;
    while inbox.drain_until(&mut nothing, Some(Instant::now() + INTERVAL)) {
        hint.sync();
        match spares.prepare() {
            Ok(_) => failing = false,
            Err(error) if !failing => {
                failing = true;
                tracing::warn!(%error, "failed to preallocate a spare log segment");
            }
            Err(_) => {}
        }
    }
}
