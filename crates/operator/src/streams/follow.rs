//! Follows one node's event stream, reconnecting with backoff.

use std::time::Duration;

use dmq_api::rest::quorum::QuorumEvent;
use tokio::time::{Instant, sleep};

use crate::member_client::MemberClient;

const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(2);
/// A stream that stays open for this long resets the backoff.
const STEADY: Duration = Duration::from_secs(5);

/// Follows the node at `url` until the future is dropped. Calls `changed` for each event that
/// differs from the previous one, and whenever the stream closes.
pub(super) async fn follow<F: Future<Output = ()>>(
    client: &MemberClient,
    url: &str,
    changed: impl Fn() -> F,
) {
    let mut last: Option<QuorumEvent> = None;
    let mut delay = BACKOFF_MIN;
    loop {
        match client.events(url).await {
            Ok(mut stream) => {
                let began = Instant::now();
                while let Ok(Some(recorded)) = stream.next().await {
                    if last.as_ref() != Some(&recorded.event) {
                        tracing::debug!(url, event = ?recorded.event, "node state changed");
                        last = Some(recorded.event);
                        changed().await;
                    }
                }
                tracing::debug!(url, "event stream closed");
                // The next stream's first event must trigger a reconcile even if it is unchanged.
                last = None;
                changed().await;
                // Keep backing off if streams close right after opening.
                if began.elapsed() >= STEADY {
                    delay = BACKOFF_MIN;
                }
            }
            Err(error) => tracing::trace!(url, %error, "failed to open event stream"),
        }
        sleep(delay).await;
        delay = (delay * 2).min(BACKOFF_MAX);
    }
}
