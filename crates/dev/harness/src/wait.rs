//! Polls until a condition holds. Tests never rely on fixed sleeps or timing; the timeout only
//! guards against hangs.

use std::time::{Duration, Instant};

use anyhow::bail;

/// Long enough for any condition to be met, even on a busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(90);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Polls `probe` until it returns a value. `Ok(None)` means that the condition does not hold yet,
/// and an error aborts the wait.
pub async fn wait_until<T>(
    what: &str,
    probe: impl AsyncFnMut() -> anyhow::Result<Option<T>>,
) -> anyhow::Result<T> {
    poll_until(what, POLL_INTERVAL, WAIT_TIMEOUT, probe).await
}

/// Like [`wait_until`], with another polling interval and timeout.
pub async fn poll_until<T>(
    what: &str,
    interval: Duration,
    timeout: Duration,
    mut probe: impl AsyncFnMut() -> anyhow::Result<Option<T>>,
) -> anyhow::Result<T> {
    let started = Instant::now();
    loop {
        if let Some(found) = probe().await? {
            return Ok(found);
        }
        if started.elapsed() > timeout {
            bail!(
                "timed out after {} s waiting until {what}",
                timeout.as_secs()
            );
        }
        tokio::time::sleep(interval).await;
    }
}
