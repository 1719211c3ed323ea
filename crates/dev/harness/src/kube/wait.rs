//! Polls a cluster until a condition holds. The timeout only guards against hangs; tests do not
//! depend on timing.
#![allow(clippy::print_stdout, reason = "test output reports slow steps")]

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::bail;

/// Long enough for any condition to be met, even on a busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_mins(4);

const POLL_INTERVAL: Duration = Duration::from_millis(150);

/// Steps that take at least this long are printed.
const SLOW_STEP: Duration = Duration::from_secs(3);

/// Polls `probe` until it returns a value. Errors are retried, and the last one is reported on
/// timeout.
pub fn until<T>(
    what: &str,
    mut probe: impl FnMut() -> anyhow::Result<Option<T>>,
) -> anyhow::Result<T> {
    let started = Instant::now();
    loop {
        let seen = probe();
        if let Ok(Some(found)) = seen {
            log_if_slow(started, &format!("until {what}"));
            return Ok(found);
        }
        if started.elapsed() > WAIT_TIMEOUT {
            let last = seen
                .err()
                .map_or_else(String::new, |error| format!("; last error: {error:#}"));
            bail!(
                "timed out after {} s waiting until {what}{last}",
                WAIT_TIMEOUT.as_secs()
            );
        }
        sleep(POLL_INTERVAL);
    }
}

/// Prints the duration of a step if it was slow.
pub(super) fn log_if_slow(started: Instant, step: &str) {
    let took = started.elapsed();
    if took >= SLOW_STEP {
        println!("{:5.1} s {step}", took.as_secs_f64());
    }
}
