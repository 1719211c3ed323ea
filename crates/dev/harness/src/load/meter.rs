//! Records timestamped client events and derives counts, rates and write gaps from them.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use dmq_checkers::operation::{Clock, Moment};

#[derive(Clone, Copy, Debug)]
pub(crate) enum Event {
    /// An attempt finished, with or without a response.
    Attempt,
    /// An attempt may or may not have taken effect.
    Unknown,
    /// A read succeeded.
    Read,
    /// A write completed.
    Write,
    /// A write was rejected because it was based on stale state.
    Stale,
    /// A write failed despite retries.
    Failed,
}

/// Collects the events of one or more clients.
#[derive(Debug)]
pub struct Meter {
    clock: Clock,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Sorted timestamps for each event type.
    moments: [Vec<Moment>; Event::Failed as usize + 1],
    last_error: Option<String>,
}

/// Statistics for a time interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Window {
    pub length: Duration,
    /// Successful reads.
    pub reads: usize,
    /// Completed writes.
    pub writes: usize,
    /// Attempts with an unknown outcome.
    pub unknown: usize,
    /// The longest time without a completed write, including at either end of the window.
    pub longest_gap: Duration,
}

impl Window {
    /// Returns the combined rate of reads and writes.
    pub(crate) fn operations_per_second(&self) -> u64 {
        (self.reads + self.writes) as u64 * 1_000 / millis(self.length).max(1)
    }
}

impl Default for Meter {
    fn default() -> Self {
        Self {
            clock: Clock::start(),
            state: Mutex::default(),
        }
    }
}

impl Meter {
    /// Returns the current time on the meter's clock.
    pub fn now(&self) -> Moment {
        self.clock.now()
    }

    pub(crate) fn record(&self, event: Event) {
        self.record_at(event, self.now());
    }

    pub(crate) fn record_at(&self, event: Event, at: Moment) {
        let moments = &mut self.lock().moments[event as usize];
        moments.insert(moments.partition_point(|moment| *moment <= at), at);
    }

    pub(super) fn record_error(&self, error: &anyhow::Error) {
        self.lock().last_error = Some(format!("{error:#}"));
    }

    pub(super) fn last_error(&self) -> Option<String> {
        self.lock().last_error.clone()
    }

    pub(crate) fn count(&self, event: Event) -> u64 {
        self.lock().moments[event as usize].len() as u64
    }

    /// Returns the time of the `nth` occurrence of the event, counting from 0.
    pub(super) fn moment(&self, event: Event, nth: u64) -> Option<Moment> {
        let nth = usize::try_from(nth).ok()?;
        self.lock().moments[event as usize].get(nth).copied()
    }

    /// Summarises the events in `from..to`.
    pub fn window(&self, from: Moment, to: Moment) -> Window {
        let state = self.lock();
        let within = |event: Event| {
            let moments = &state.moments[event as usize];
            let before_end = &moments[..moments.partition_point(|moment| *moment < to)];
            &before_end[before_end.partition_point(|moment| *moment < from)..]
        };
        let between =
            |(from, to): (&Moment, &Moment)| Duration::from_nanos(to.0.saturating_sub(from.0));
        let writes = within(Event::Write);
        let gaps = [&from]
            .into_iter()
            .chain(writes)
            .zip(writes.iter().chain([&to]));
        Window {
            length: between((&from, &to)),
            reads: within(Event::Read).len(),
            writes: writes.len(),
            unknown: within(Event::Unknown).len(),
            longest_gap: gaps.map(between).max().unwrap_or_default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_reports_event_counts_and_longest_gap() {
        let meter = Meter::default();
        for at in [10, 60, 20, 70] {
            meter.record_at(Event::Write, Moment(at));
        }
        meter.record_at(Event::Unknown, Moment(65));
        let window = meter.window(Moment(20), Moment(70));
        assert_eq!((window.writes, window.unknown, window.reads), (2, 1, 0));
        assert_eq!(window.longest_gap, Duration::from_nanos(40));
        let idle = meter.window(Moment(100), Moment(130));
        assert_eq!(idle.longest_gap, Duration::from_nanos(30));
    }
}
