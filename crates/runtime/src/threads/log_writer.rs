//! The log writer thread. All queued writes are combined into one frame and one fsync.

use std::sync::Arc;
use std::time::Instant;

use dmq_log::Disk;
use dmq_replica::{DriverInput, LogInput, LogWriter};

use super::{LastProgress, Threads};
use crate::exit::Failure;
use crate::metrics::{LogMetrics, Metrics};
use crate::queue::{Receiver, Sender};

/// Starts the log writer thread. It updates `beat` after each batch, so that a stuck write can be
/// detected.
pub fn spawn<D: Disk>(
    threads: &mut Threads,
    writer: LogWriter<D>,
    driver: Sender<DriverInput>,
    beat: Arc<LastProgress>,
    metrics: Arc<Metrics>,
) -> Result<Sender<LogInput>, Failure> {
    threads.with_queue("log-writer", move |inbox| {
        run(writer, inbox, &driver, &beat, &metrics.log);
    })
}

fn run<D: Disk>(
    mut writer: LogWriter<D>,
    inbox: &Receiver<LogInput>,
    driver: &Sender<DriverInput>,
    beat: &LastProgress,
    metrics: &LogMetrics,
) {
    let mut batch = Vec::new();
    while inbox.drain_until(&mut batch, None) {
        let (written, started) = (written(&batch), Instant::now());
        let outputs = writer.run(std::mem::take(&mut batch));
        if let Some((entries, bytes)) = written {
            metrics.observe_write(started.elapsed(), entries, bytes);
        }
        driver.push_all_always(outputs.into_iter().map(DriverInput::Log));
        beat.touch();
    }
    if let Err(error) = writer.close() {
        tracing::error!(%error, "failed to close the log cleanly");
    }
}

/// Returns the number of entries and payload bytes in a batch, or `None` if it persists nothing.
fn written(batch: &[LogInput]) -> Option<(usize, usize)> {
    let sizes = batch.iter().filter_map(|input| match input {
        LogInput::Persist(persist) => {
            let bytes = persist
                .entries
                .iter()
                .map(|entry| entry.payload.len())
                .sum();
            Some((persist.entries.len(), bytes))
        }
        LogInput::Purge(_) | LogInput::Tick => None,
    });
    sizes.reduce(|(entries, bytes), (more, larger)| (entries + more, bytes + larger))
}
