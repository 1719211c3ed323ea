//! Logs why Kafka requests were denied, rejected or not checked, without letting a client flood the
//! log.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use dmq_kafka::auth::{Audit, Client, Notice};
use prometheus_client::metrics::counter::Counter;

/// Each distinct line is logged at most once in this time.
const INTERVAL: Duration = Duration::from_mins(1);
/// The most lines in one interval.
const LINES_MAX: usize = 100;

pub(super) struct DenialLog {
    logged: Mutex<RecentLines>,
    denials: Counter,
}

/// The lines of the current interval.
#[derive(Default)]
struct RecentLines {
    since: Option<Instant>,
    lines: BTreeSet<String>,
    /// Outlasts the interval.
    has_unchecked: bool,
}

impl DenialLog {
    pub(super) fn new(denials: Counter) -> Self {
        let logged = Mutex::default();
        Self { logged, denials }
    }

    /// Whether a broker has forwarded a user's request while the authorizer was off.
    pub(super) fn has_unchecked(&self) -> bool {
        let logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        logged.has_unchecked
    }
}

impl Audit for DenialLog {
    fn record(&self, client: &Client, notice: Notice<'_>) {
        if matches!(notice, Notice::Denied(..)) {
            self.denials.inc();
        }
        let line = || format!("{} {} {notice:?}", client.recorded_as(), client.address);
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        logged.has_unchecked |= matches!(notice, Notice::Unchecked(_));
        if !logged.is_due(line, Instant::now()) {
            return;
        }
        drop(logged);
        let (sender, host) = (client.recorded_as(), client.address.to_canonical());
        let principal = sender.as_str();
        match notice {
            Notice::Denied(operation, kind, resource) => tracing::warn!(
                principal,
                %host,
                operation = operation.as_str(),
                resource_type = kind.as_str(),
                resource,
                "denied a Kafka request"
            ),
            Notice::Rejected { request, reason } => {
                tracing::warn!(principal, %host, request, reason, "rejected a Kafka request");
            }
            Notice::Unchecked(forwarded_for) => tracing::warn!(
                principal,
                %host,
                forwarded_for,
                "allowed a forwarded Kafka request, because the authorizer is off"
            ),
        }
    }
}

impl RecentLines {
    /// Builds the line only if there is room for it, because one request can be denied many times.
    fn is_due(&mut self, line: impl FnOnce() -> String, now: Instant) -> bool {
        if self.since.is_none_or(|since| now >= since + INTERVAL) {
            self.since = Some(now);
            self.lines.clear();
        }
        self.lines.len() < LINES_MAX && self.lines.insert(line())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denial_log_skips_repeats_and_limits_the_lines_per_minute() {
        let (mut logged, now) = (RecentLines::default(), Instant::now());
        let mut count = |distinct: usize, at: Instant| {
            let due = (0..1_000_usize).filter(|n| logged.is_due(|| (n % distinct).to_string(), at));
            due.count()
        };
        assert_eq!(count(3, now), 3);
        assert_eq!(count(1_000, now), LINES_MAX - 3);
        assert_eq!(count(1, now + INTERVAL), 1);
    }
}
