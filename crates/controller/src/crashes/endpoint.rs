//! What the probes of one address have shown about a broker.

use std::time::Duration;

use super::ProbeOutcome;

/// How often a reachable address is probed, which is as often as a kubelet does by default.
const INTERVAL: Duration = Duration::from_secs(10);
/// How long an accepted probe vouches for its address. Covers an interval and a failover.
pub(super) const TRUSTED_FOR: Duration = Duration::from_secs(15);
/// The time between probes of a missing broker, and the first backoff for an unreachable address.
const RETRY: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct Endpoint {
    /// Whether it has ever accepted a probe. Clients may then be using it.
    pub(super) has_accepted: bool,
    /// Whether it also leads to another broker, as behind NAT or an ingress.
    pub(super) is_shared: bool,
    accepted_at: Option<Duration>,
    /// The number of failed probes that its backoff counts.
    failures: u32,
    /// The outcome of the latest probe that has finished, and when that probe started.
    latest: Option<(ProbeOutcome, Duration)>,
    /// When the probe that is in flight started.
    pub(super) probing_since: Option<Duration>,
}

impl Endpoint {
    pub(super) fn record(&mut self, outcome: ProbeOutcome, started: Duration) {
        (self.latest, self.probing_since) = (Some((outcome, started)), None);
        if outcome == ProbeOutcome::Accepted {
            (self.has_accepted, self.accepted_at, self.failures) = (true, Some(started), 0);
        } else if self.is_trusted(started) {
            // Backing off now would let the trust expire after a brief outage.
            self.failures = 1;
        } else {
            self.failures = self.failures.saturating_add(1);
        }
    }

    pub(super) fn distrust(&mut self) {
        self.accepted_at = None;
    }

    pub(super) fn is_trusted(&self, now: Duration) -> bool {
        self.accepted_at.is_some_and(|at| now < at + TRUSTED_FOR)
    }

    pub(super) fn probed_at(&self) -> Option<Duration> {
        self.latest.map(|(_, started)| started)
    }

    pub(super) fn is_due(&self, missing_since: Option<Duration>, now: Duration) -> bool {
        let backoff = match (missing_since, self.failures) {
            // Brokers that crashed together must be probed together.
            (Some(since), _) if self.probed_at() < Some(since) => Duration::ZERO,
            (Some(_), _) => RETRY,
            (None, 0) => INTERVAL,
            (None, failures) => INTERVAL.min(RETRY * (1 << (failures - 1).min(8))),
        };
        self.probing_since.is_none() && self.probed_at().is_none_or(|at| now >= at + backoff)
    }

    /// Whether the latest probe was refused.
    pub(super) fn refuses(&self) -> bool {
        matches!(self.latest, Some((ProbeOutcome::Refused, _)))
    }

    /// Whether the broker may have served clients here after `since`. An address that has never
    /// responded does not count, because its listener was reached at another one.
    pub(super) fn may_serve(&self, since: Duration) -> bool {
        match self.latest {
            Some((ProbeOutcome::Refused | ProbeOutcome::Dropped, started)) => started < since,
            Some((ProbeOutcome::Unknown, _)) => self.has_accepted,
            Some((ProbeOutcome::Accepted | ProbeOutcome::StillConnected, _)) | None => true,
        }
    }

    /// Whether it accepts probes, or has failed only briefly.
    pub(super) fn is_reachable(&self, now: Duration) -> bool {
        self.is_trusted(now) || (self.has_accepted && self.failures == 0)
    }

    /// Whether it would keep a crash from being reported, because it has stopped responding.
    pub(super) fn is_lost(&self, now: Duration) -> bool {
        let is_unknown = matches!(self.latest, Some((ProbeOutcome::Unknown, _)));
        self.has_accepted && is_unknown && !self.is_trusted(now)
    }
}
