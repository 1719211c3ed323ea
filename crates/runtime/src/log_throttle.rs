//! Rate-limits the warning that is repeated during a long wait.

use std::time::{Duration, Instant};

/// Initial interval between warnings. It doubles up to [`INTERVAL_MAX`].
const INTERVAL_MIN: Duration = Duration::from_secs(5);
const INTERVAL_MAX: Duration = Duration::from_mins(1);

/// Tracks when the next warning is due.
pub struct LogThrottle {
    next: Instant,
    interval: Duration,
}

impl LogThrottle {
    /// Schedules the first warning for `first`.
    pub fn starting_at(first: Instant) -> Self {
        Self {
            next: first,
            interval: INTERVAL_MIN,
        }
    }

    /// Whether a warning is due now. If so, schedules the next one.
    pub fn is_due(&mut self, now: Instant) -> bool {
        let is_due = now >= self.next;
        if is_due {
            self.next = now + self.interval;
            self.interval = (self.interval * 2).min(INTERVAL_MAX);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reminder_backs_off_to_once_a_minute() {
        let start = Instant::now();
        let mut throttle = LogThrottle::starting_at(start + Duration::from_secs(3));
        let due = (0..200).filter(|second| throttle.is_due(start + Duration::from_secs(*second)));
        assert_eq!(due.collect::<Vec<_>>(), [3, 8, 18, 38, 78, 138, 198]);
    }
}
