//! When a request is retried on a connection that the controller has chosen by itself.

use std::time::Duration;

/// The backoff is the time for which requests have been failing, divided by this.
const BACKOFF_DIVISOR: u32 = 4;
const BACKOFF_MAX: Duration = Duration::from_mins(1);

/// Requests that have failed in a row.
#[derive(Clone, Copy, Debug)]
pub struct Failures {
    first_sent_at: Duration,
    last_failed_at: Duration,
}

impl Failures {
    pub fn after(earlier: Option<Self>, sent_at: Duration, now: Duration) -> Self {
        Self {
            first_sent_at: earlier.map_or(sent_at, |it| it.first_sent_at),
            last_failed_at: now,
        }
    }

    pub fn is_retry_due(self, now: Duration) -> bool {
        now >= self.last_failed_at + (self.span() / BACKOFF_DIVISOR).min(BACKOFF_MAX)
    }

    pub(crate) fn span(self) -> Duration {
        self.last_failed_at.saturating_sub(self.first_sent_at)
    }
}
