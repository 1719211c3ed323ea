//! Combines one broker's metadata fetches and replication links into evidence.

use std::time::Duration;

use dmq_metadata::{Broker, BrokerEpoch, BrokerId};

use super::links::{DOUBT, Traffic};
use super::sample::Focus;
use super::{Evidence, Observations, Obstacle};

/// Evidence, and why it does not justify a quarantine, if it does not.
pub(super) type Diagnosis = (Evidence, Option<Obstacle>);

/// What this controller has seen of a broker since it was last unfenced.
#[derive(Debug, Default)]
pub(super) struct Symptoms {
    pub(super) epoch: BrokerEpoch,
    pub(super) running_since: Duration,
    /// When it last looked sick or nearly so, which casts doubt on evidence against the others.
    pub(super) troubled_at: Option<Duration>,
    pub(super) reported_since: Option<Duration>,
    fetched: Option<u64>,
    /// Since when the metadata log has been ahead of `fetched`.
    behind_since: Option<Duration>,
    isolated_since: Option<Duration>,
    /// When it was last slow, and for which leaders.
    slow: Option<(Duration, Vec<BrokerId>)>,
}

impl Symptoms {
    pub(super) fn new(broker: &Broker, now: Duration) -> Self {
        Self {
            epoch: broker.epoch,
            running_since: now,
            ..Self::default()
        }
    }

    pub(super) fn record_fetch(&mut self, seen: &Observations<'_>, fetched: Option<u64>) {
        if fetched != self.fetched {
            (self.fetched, self.behind_since) = (fetched, None);
        }
        if fetched < Some(seen.image.kafka_offset()) {
            self.behind_since.get_or_insert(seen.now);
        }
    }

    fn fetch_lag(&self, seen: &Observations<'_>) -> Duration {
        self.behind_since.map_or(Duration::ZERO, |at| seen.age(at))
    }

    /// Whether the broker follows both this controller and its leaders.
    pub(super) fn is_well(&self, seen: &Observations<'_>, traffic: &Traffic<'_>) -> bool {
        self.fetched.is_some()
            && self.fetch_lag(seen) < seen.timeout()
            && !traffic.cannot_follow(seen)
    }

    /// Forgets what a quarantine has dealt with.
    pub(super) fn clear(&mut self) {
        (self.troubled_at, self.isolated_since, self.slow) = (None, None, None);
    }

    /// `isolated` lists the followers that the broker has dropped, if the ISRs point at it.
    pub(super) fn diagnose(
        &mut self,
        seen: &Observations<'_>,
        traffic: &Traffic<'_>,
        focus: Option<&Focus>,
        isolated: Option<Vec<BrokerId>>,
    ) -> Option<Diagnosis> {
        let (now, timeout, lag) = (seen.now, seen.timeout(), self.fetch_lag(seen));
        let stuck = traffic.stuck(seen, focus);
        if stuck.is_some() || isolated.is_some() || lag >= timeout / 2 {
            self.troubled_at = Some(now);
        }
        // Without a connection or traffic, nothing could show that the broker still replicates.
        let has_traffic = seen.is_within(traffic.moved_at(), timeout * DOUBT);
        let fetch_timeout = if has_traffic { timeout } else { timeout * 2 };
        let is_replicating = has_traffic
            && (self.behind_since).is_some_and(|at| traffic.moved_at() > Some(at + timeout / 2));
        // During a hold, the ISRs cannot show that the broker has recovered.
        let isolated = isolated.filter(|_| !seen.is_frozen);
        self.isolated_since = (isolated.as_ref()).map(|_| self.isolated_since.unwrap_or(now));
        let isolated = isolated.filter(|_| !seen.is_within(self.isolated_since, timeout * 2));
        // A slow follower catches up now and then, which must not make the report flap.
        self.slow.take_if(|(at, _)| seen.age(*at) >= timeout * 3);
        if let Some(peers) = traffic.slow(seen) {
            self.slow = Some((now, peers));
        }
        if let Some(peers) = stuck {
            Some((Evidence::StuckLinks { peers }, None))
        } else if let Some(peers) = isolated {
            Some((Evidence::Isolated { peers }, None))
        } else if self.fetched.is_some() && lag >= fetch_timeout {
            let obstacle = is_replicating.then_some(Obstacle::StillReplicating);
            Some((Evidence::StuckFetch, obstacle))
        } else if lag >= timeout * 10 {
            Some((Evidence::StuckFetch, Some(Obstacle::Starting)))
        } else {
            let (_, peers) = self.slow.clone()?;
            Some((Evidence::Slow { peers }, Some(Obstacle::OnlySlow)))
        }
    }
}
