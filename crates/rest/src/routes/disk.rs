//! Measures free space on the log's disk in the background, so a hung disk cannot delay requests.

use std::path::{Path, PathBuf};
use std::time::Duration;

use dmq_api::rest::quorum::DiskResponse;
use tokio::sync::watch;

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Periodically measures the file system that contains `directory` and publishes the result through
/// `sender`, until all receivers are dropped.
pub(crate) fn follow(
    directory: PathBuf,
    sender: watch::Sender<Option<DiskResponse>>,
) -> watch::Receiver<Option<DiskResponse>> {
    sender.send_replace(measure(&directory));
    let receiver = sender.subscribe();
    tokio::spawn(async move {
        while !sender.is_closed() {
            tokio::time::sleep(POLL_INTERVAL).await;
            let directory = directory.clone();
            let measured = tokio::task::spawn_blocking(move || measure(&directory)).await;
            sender.send_replace(measured.ok().flatten());
        }
    });
    receiver
}

fn measure(directory: &Path) -> Option<DiskResponse> {
    let found = rustix::fs::statvfs(directory).ok()?;
    Some(DiskResponse {
        size_bytes: found.f_blocks.saturating_mul(found.f_frsize),
        available_bytes: found.f_bavail.saturating_mul(found.f_frsize),
    })
}
