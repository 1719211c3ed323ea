//! Time budgets for randomised tests. On a busy machine a test runs for longer, so that it always
//! gets at least its budget in CPU time.

use std::time::{Duration, Instant};

/// Linux reports process CPU time in hundredths of a second.
const TICK: Duration = Duration::from_millis(10);

/// Measures wall-clock time and the CPU time of this process.
#[derive(Clone, Copy, Debug)]
pub struct Stopwatch {
    began: Instant,
    computed: Option<Duration>,
}

impl Stopwatch {
    pub fn start() -> Self {
        Self {
            began: Instant::now(),
            computed: cpu_time(),
        }
    }

    /// Returns the elapsed wall-clock time.
    pub fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Whether both wall-clock time and CPU time have reached `time`. Uses only wall-clock time if
    /// `/proc` is unavailable.
    pub fn has_reached(&self, time: Duration) -> bool {
        let computed = || Some(cpu_time()?.saturating_sub(self.computed?));
        self.elapsed() >= time && computed().is_none_or(|computed| computed >= time)
    }
}

/// Returns the user and system time of all threads.
fn cpu_time() -> Option<Duration> {
    let text = std::fs::read_to_string("/proc/self/stat").ok()?;
    let fields = text.rsplit_once(") ")?.1.split(' ');
    let ticks: Option<u32> = fields
        .skip(11)
        .take(2)
        .map(|it| it.parse::<u32>().ok())
        .sum();
    Some(TICK * ticks?)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn budget_requires_cpu_time_as_well_as_wall_time() {
        let time = Duration::from_hours(1);
        let mut starved = Stopwatch::start();
        starved.began = starved.began.checked_sub(time).unwrap_or(starved.began);
        assert!(!starved.has_reached(time));
        while !starved.has_reached(2 * TICK) {}
        assert!(cpu_time().unwrap() >= starved.computed.unwrap() + 2 * TICK);
    }
}
