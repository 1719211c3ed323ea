//! Combines one broker's heartbeats, metadata fetches and replication links into evidence.

use std::time::Duration;

use dmq_metadata::{Broker, BrokerEpoch, BrokerId};

use super::links::Traffic;
use super::sample::Focus;
use super::{Observations, Obstacle, Symptom};

/// A symptom, and why it does not justify a quarantine, if it does not.
pub(super) type Diagnosis = (Symptom, Option<Obstacle>);

/// What this controller has seen of a broker since it was last unfenced.
#[derive(Debug, Default)]
pub(super) struct BrokerHistory {
    pub(super) epoch: BrokerEpoch,
    pub(super) running_since: Duration,
    /// When it last looked sick or nearly so, which casts doubt on evidence against the others.
    pub(super) troubled_at: Option<Duration>,
    pub(super) reported_since: Option<Duration>,
    /// When its heartbeat was last overdue.
    unresponsive_at: Option<Duration>,
    fetched: Option<u64>,
    /// Since when the metadata log has been ahead of `fetched`.
    behind_since: Option<Duration>,
    isolated_since: Option<Duration>,
    /// When it was last slow, and for which leaders.
    slow: Option<(Duration, Vec<BrokerId>)>,
}

impl BrokerHistory {
    pub(super) fn new(broker: &Broker, now: Duration) -> Self {
        Self {
            epoch: broker.epoch,
            running_since: now,
            ..Self::default()
        }
    }

    pub(super) fn record_contacts(&mut self, seen: &Observations<'_>, broker: BrokerId) {
        let heartbeat_age = seen.contacts.heartbeat_ages.get(&broker);
        if heartbeat_age.is_none_or(|age| *age >= seen.timeouts.stall) {
            self.unresponsive_at = Some(seen.now);
        }
        let fetched = seen.contacts.fetched.get(&broker).copied();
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
            && self.fetch_lag(seen) < seen.timeouts.stall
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
        let Observations { now, timeouts, .. } = *seen;
        let lag = self.fetch_lag(seen);
        let stuck = traffic.stuck(seen, focus);
        if stuck.is_some() || isolated.is_some() || lag >= timeouts.gap {
            self.troubled_at = Some(now);
        }
        // During a hold, the ISRs cannot show that the broker has recovered.
        let isolated = isolated.filter(|_| !seen.is_frozen);
        self.isolated_since = (isolated.as_ref()).map(|_| self.isolated_since.unwrap_or(now));
        let isolated = isolated.filter(|_| !seen.is_within(self.isolated_since, timeouts.settling));
        // A slow follower catches up now and then, which must not make the report flap.
        self.slow
            .take_if(|(at, _)| seen.age(*at) >= timeouts.confirmation);
        if let Some(peers) = traffic.slow(seen) {
            self.slow = Some((now, peers));
        }
        // A paused leader acknowledges the writes in its sockets before it learns of a successor, so
        // replacing it before its session ends would lose `acks=1` records that KRaft keeps.
        let pause = seen
            .is_within(self.unresponsive_at, timeouts.settling)
            .then_some(Obstacle::MissedHeartbeats);
        if let Some(peers) = stuck {
            Some((Symptom::StuckLinks { peers }, pause))
        } else if let Some(peers) = isolated {
            Some((Symptom::Isolated { peers }, pause))
        } else if self.fetched.is_some() && lag >= timeouts.stall {
            let moved_at = traffic
                .moved_at()
                .filter(|at| seen.age(*at) < timeouts.confirmation);
            // The broker would not learn of its quarantine, so it must be known to do harm.
            let obstacle = if traffic.is_blocked(seen) {
                pause
            } else if moved_at > self.behind_since.map(|at| at + timeouts.gap) {
                Some(Obstacle::StillReplicating)
            } else {
                pause.or(Some(Obstacle::Unconfirmed))
            };
            Some((Symptom::StuckFetch, obstacle))
        } else if lag >= timeouts.first_fetch {
            Some((Symptom::StuckFetch, Some(Obstacle::Starting)))
        } else {
            let (_, peers) = self.slow.clone()?;
            Some((Symptom::Slow { peers }, Some(Obstacle::OnlySlow)))
        }
    }
}
