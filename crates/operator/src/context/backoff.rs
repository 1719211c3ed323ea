//! Exponential backoff for failed reconciles, with jitter so that resources do not retry in
//! lockstep.

use std::time::Duration;

use uuid::Uuid;

const INITIAL_DELAY: Duration = Duration::from_millis(500);
const MAX_DELAY: Duration = Duration::from_mins(1);
/// Retry delay after a conflict, which only means that the observed state was stale.
const CONFLICT_DELAY: Duration = Duration::from_millis(100);
/// Number of consecutive conflicts before exponential backoff applies.
const FAST_RETRIES_MAX: u32 = 5;

/// Counts consecutive failures.
#[derive(Debug, Default)]
pub(crate) struct Backoff(u32);

impl Backoff {
    /// Records a failure and returns the retry delay.
    pub(crate) fn failed(&mut self) -> Duration {
        self.0 = self.0.saturating_add(1);
        delay(self.0, random_byte())
    }

    /// Records a conflict and returns the retry delay.
    pub(crate) fn conflicted(&mut self) -> Duration {
        self.0 = self.0.saturating_add(1);
        match self.0.saturating_sub(FAST_RETRIES_MAX) {
            0 => CONFLICT_DELAY,
            more => delay(more, random_byte()),
        }
    }

    pub(crate) fn reset(&mut self) {
        self.0 = 0;
    }
}

/// Returns a delay that doubles with each consecutive failure. `random` scales it to between 75%
/// and 125%.
fn delay(failures: u32, random: u8) -> Duration {
    let doubled = 2_u32.saturating_pow(failures.saturating_sub(1));
    let full = INITIAL_DELAY.saturating_mul(doubled).min(MAX_DELAY);
    full * (384 + u32::from(random)) / 512
}

fn random_byte() -> u8 {
    Uuid::new_v4().as_bytes()[0]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_up_to_a_cap_with_jitter() {
        assert_eq!(delay(1, 128), INITIAL_DELAY);
        assert_eq!(delay(4, 128), INITIAL_DELAY * 8);
        assert_eq!(delay(100, 128), MAX_DELAY);
        assert!(delay(3, 0) >= INITIAL_DELAY * 3 && delay(3, 255) <= INITIAL_DELAY * 5);
    }

    #[test]
    fn reset_restores_the_initial_delay() {
        let mut backoff = Backoff::default();
        for _ in 0..6 {
            backoff.failed();
        }
        assert!(backoff.failed() > Duration::from_secs(20));
        backoff.reset();
        assert!(backoff.failed() < Duration::from_secs(1));
    }

    #[test]
    fn conflicts_retry_quickly_before_backing_off() {
        let mut backoff = Backoff::default();
        for _ in 0..FAST_RETRIES_MAX {
            assert_eq!(backoff.conflicted(), CONFLICT_DELAY);
        }
        for _ in 0..6 {
            backoff.conflicted();
        }
        assert!(backoff.conflicted() > Duration::from_secs(10));
    }
}
