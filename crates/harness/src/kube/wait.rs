//! Waiting for conditions on a cluster. The limit only ends a hung test; no time decides one.
#![allow(
    clippy::print_stdout,
    reason = "the output of a test shows where its time went"
)]

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::bail;

/// After this a condition counts as never coming true, even on a busy machine.
pub const PATIENCE: Duration = Duration::from_mins(4);

const PAUSE: Duration = Duration::from_millis(150);

/// A step that took this long is printed.
const LONG: Duration = Duration::from_secs(3);

/// Looks again and again until `probe` finds something. `Err` is a look that failed: it is repeated, and told if the
/// condition never comes true.
pub fn until<T>(
    what: &str,
    mut probe: impl FnMut() -> anyhow::Result<Option<T>>,
) -> anyhow::Result<T> {
    let started = Instant::now();
    loop {
        let seen = probe();
        if let Ok(Some(found)) = seen {
            tell_if_long(started, &format!("until {what}"));
            return Ok(found);
        }
        if started.elapsed() > PATIENCE {
            let last = seen.err().map_or_else(String::new, |error| {
                format!("; the last look said: {error:#}")
            });
            bail!("waited {} s in vain until {what}{last}", PATIENCE.as_secs());
        }
        sleep(PAUSE);
    }
}

/// Prints how long a step took, if it was long.
pub(super) fn tell_if_long(started: Instant, step: &str) {
    let took = started.elapsed();
    if took >= LONG {
        println!("{:5.1} s {step}", took.as_secs_f64());
    }
}
