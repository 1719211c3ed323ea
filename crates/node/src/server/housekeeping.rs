//! What a node does on its disk now and then, so that nobody waits for it.

use std::time::{Duration, Instant};

use dmq_log::{CommitNote, FileDisk, SpareMaker};

use crate::exit::Failure;
use crate::runtime::queue::Receiver;
use crate::runtime::threads::Threads;

/// How often.
const INTERVAL: Duration = Duration::from_secs(1);

/// Starts the thread. It keeps one spare segment ready, so that the log does not wait for zeros at a switch, and the
/// commit note durable.
pub(super) fn spawn(
    threads: &mut Threads,
    spares: SpareMaker<FileDisk>,
    note: CommitNote<FileDisk>,
) -> Result<(), Failure> {
    threads
        .with_queue("spares", move |inbox| run(&spares, &note, inbox))
        .map(drop)
}

fn run(spares: &SpareMaker<FileDisk>, note: &CommitNote<FileDisk>, inbox: &Receiver<()>) {
    let mut nothing = Vec::new();
    let mut failing = false;
    while inbox.drain_until(&mut nothing, Some(Instant::now() + INTERVAL)) {
        note.sync();
        match spares.prepare() {
            Ok(_) => failing = false,
            Err(error) if !failing => {
                failing = true;
                tracing::warn!(%error, "no spare log segment");
            }
            Err(_) => {}
        }
    }
}
