//! Decides which brokers to probe, and when a refused probe shows that a broker has crashed.
//!
//! A refusal alone proves little, because a firewall or a forwarded port can cause one too. It counts
//! only if the same address has recently accepted a probe of this node for the same broker epoch, and
//! the broker has had time to connect, but has not. Its connections must not all have been reset: the
//! kernel closes the idle ones of a dead process with a FIN, which a firewall never sends.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use dmq_metadata::{BrokerId, BrokerSession, Image};

/// How often a reachable broker is probed, which is as often as a kubelet does by default.
const INTERVAL: Duration = Duration::from_secs(10);
/// How long an accepted probe vouches for its address. Covers an interval and a failover.
const TRUSTED_FOR: Duration = Duration::from_secs(15);
/// The time between probes of a missing broker, and the first backoff for an unreachable one.
const RETRY: Duration = Duration::from_millis(500);
/// A live broker whose connections were reset fetches again within about 100 ms.
const RECONNECT_TIME: Duration = Duration::from_millis(300);
/// The time that brokers get to find a new controller.
const DISCOVERY_TIME: Duration = Duration::from_millis(1_500);
/// A connection that was idle for this long while another was in use may be half-open.
const IDLE_MAX: Duration = Duration::from_secs(5);
/// Connections that end within this time of each other have the same cause.
const TOGETHER: Duration = Duration::from_secs(1);
const IN_FLIGHT_MAX: usize = 32;

pub type ConnectionId = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    pub session: BrokerSession,
    pub address: SocketAddr,
    started: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeOutcome {
    Accepted,
    Refused,
    /// Any other error, or a timeout.
    Unknown,
}

#[derive(Debug, Default)]
pub struct CrashDetector {
    targets: BTreeMap<BrokerId, Target>,
    /// When each broker last fetched or sent a heartbeat on each of its open connections.
    connections: BTreeMap<BrokerId, BTreeMap<ConnectionId, Duration>>,
    leading_since: Option<Duration>,
    in_flight: usize,
}

/// An unfenced broker whose IP address is known.
#[derive(Debug)]
struct Target {
    session: BrokerSession,
    ip: IpAddr,
    /// The last address that accepted a probe, and when.
    accepted: Option<(SocketAddr, Duration)>,
    /// The number of probes since then.
    failures: u32,
    probed_at: Option<Duration>,
    is_in_flight: bool,
    disconnected_at: Option<Duration>,
    /// When it last closed a connection with a FIN.
    hung_up_at: Option<Duration>,
}

impl Target {
    fn trusted(&self, now: Duration) -> Option<SocketAddr> {
        let (address, at) = self.accepted?;
        (now < at + TRUSTED_FOR).then_some(address)
    }

    fn is_due(&self, missing_since: Option<Duration>, now: Duration) -> bool {
        let missing_since = missing_since.filter(|_| self.trusted(now).is_some());
        let backoff = match (missing_since, self.failures) {
            // Brokers that crashed together must be probed together.
            (Some(since), _) if self.probed_at < Some(since) => Duration::ZERO,
            (Some(_), _) => RETRY,
            (None, 0) => INTERVAL,
            (None, failures) => INTERVAL.min(RETRY * (1 << (failures - 1).min(8))),
        };
        !self.is_in_flight && self.probed_at.is_none_or(|at| now >= at + backoff)
    }
}

impl CrashDetector {
    pub fn record_request(&mut self, broker: BrokerId, id: ConnectionId, now: Duration) {
        self.connections.entry(broker).or_default().insert(id, now);
    }

    pub fn disconnect(
        &mut self,
        broker: BrokerId,
        id: ConnectionId,
        has_hung_up: bool,
        now: Duration,
    ) {
        if has_hung_up && let Some(target) = self.targets.get_mut(&broker) {
            target.hung_up_at = Some(now);
        }
        let Some(open) = self.connections.get_mut(&broker) else {
            return;
        };
        if let Some(used) = open.remove(&id) {
            open.retain(|_, other| *other + IDLE_MAX > used);
        }
        if open.is_empty() {
            self.connections.remove(&broker);
            if let Some(target) = self.targets.get_mut(&broker) {
                target.disconnected_at = Some(now);
            }
        }
    }

    /// Records the address from which a broker sends its heartbeats.
    pub fn locate(&mut self, session: BrokerSession, ip: IpAddr) {
        let known = self.targets.get(&session.broker_id);
        if known.is_some_and(|it| (it.session, it.ip) == (session, ip) || it.session > session) {
            return;
        }
        let target = Target {
            session,
            ip,
            accepted: None,
            failures: 0,
            probed_at: None,
            is_in_flight: false,
            disconnected_at: None,
            hung_up_at: None,
        };
        self.targets.insert(session.broker_id, target);
    }

    pub fn has_reached(&self, session: BrokerSession) -> bool {
        let target = self.targets.get(&session.broker_id);
        target.is_some_and(|it| it.session == session && it.accepted.is_some())
    }

    pub fn locations(&self) -> impl Iterator<Item = (BrokerSession, IpAddr)> {
        self.targets.values().map(|it| (it.session, it.ip))
    }

    /// Returns the probes to start now. `ports` is [`ports_of`] for the current image.
    pub fn start_probes(
        &mut self,
        is_leader: bool,
        ports: impl Fn(BrokerSession) -> Vec<u16>,
        now: Duration,
    ) -> Vec<Probe> {
        self.leading_since = is_leader.then(|| self.leading_since.unwrap_or(now));
        self.targets.retain(|_, it| !ports(it.session).is_empty());
        let targets = self.targets.values();
        let targets = targets.map(|it| (it, self.missing_since(it, now)));
        let mut due: Vec<_> = targets
            .filter(|(it, missing)| it.is_due(*missing, now))
            .collect();
        due.sort_by_key(|(it, missing)| (missing.is_none(), it.probed_at));
        due.truncate(IN_FLIGHT_MAX - self.in_flight);
        let probe = |(target, _): (&Target, _)| {
            // Tries the broker's listeners in turn, until one accepts.
            let port = ports(target.session).into_iter().cycle();
            let next = port
                .map(|port| SocketAddr::new(target.ip, port))
                .nth(target.failures as usize % 1_024);
            let recent = target
                .accepted
                .filter(|_| target.failures == 0)
                .map(|it| it.0);
            Some(Probe {
                session: target.session,
                address: target.trusted(now).or(recent).or(next)?,
                started: now,
            })
        };
        let probes: Vec<Probe> = due.into_iter().filter_map(probe).collect();
        for probe in &probes {
            self.in_flight += 1;
            if let Some(target) = self.targets.get_mut(&probe.session.broker_id) {
                (target.probed_at, target.is_in_flight) = (Some(now), true);
            }
        }
        probes
    }

    /// Returns whether the broker has crashed. That is reported only once, so that a report which the
    /// driver has ignored during a hold does not come back after it.
    pub fn finish_probe(&mut self, probe: Probe, outcome: ProbeOutcome, now: Duration) -> bool {
        self.in_flight -= 1;
        let has_crashed = outcome == ProbeOutcome::Refused && self.is_conclusive(probe, now);
        let target = self.targets.get_mut(&probe.session.broker_id);
        let Some(target) =
            target.filter(|it| (it.session, it.ip) == (probe.session, probe.address.ip()))
        else {
            return false;
        };
        target.is_in_flight = false;
        if outcome == ProbeOutcome::Accepted {
            (target.accepted, target.failures) = (Some((probe.address, now)), 0);
        } else {
            target.failures = target.failures.saturating_add(1);
            target.accepted.take_if(|_| has_crashed);
        }
        has_crashed
    }

    fn is_conclusive(&self, probe: Probe, now: Duration) -> bool {
        // Behind NAT, the process at this address may be another broker.
        let mut targets = self.targets.values();
        let is_shared =
            targets.any(|it| it.session != probe.session && it.trusted(now) == Some(probe.address));
        let target = self.targets.get(&probe.session.broker_id);
        !is_shared
            && target.is_some_and(|it| {
                it.session == probe.session
                    && it.trusted(now) == Some(probe.address)
                    && self.missing_since(it, probe.started).is_some()
            })
    }

    /// Returns since when the broker would have had a connection to this controller if it were running.
    fn missing_since(&self, target: &Target, now: Duration) -> Option<Duration> {
        let was_reset = target.disconnected_at > self.leading_since
            && target.disconnected_at > target.hung_up_at.map(|at| at + TOGETHER);
        if was_reset {
            return None;
        }
        let discovered = Some(self.leading_since? + DISCOVERY_TIME);
        let since = discovered.max(target.disconnected_at.map(|at| at + RECONNECT_TIME))?;
        (now >= since && !self.connections.contains_key(&target.session.broker_id)).then_some(since)
    }
}

/// Returns the registered ports of a Kafka broker's session, unless it is fenced or replaced.
pub fn ports_of(image: &Image, session: BrokerSession) -> Vec<u16> {
    let broker = image.broker(session.broker_id);
    let serving = broker.filter(|it| it.epoch == session.epoch && !it.fenced && it.kafka.is_some());
    let listeners = serving.iter().flat_map(|broker| &broker.listeners);
    listeners.map(|listener| listener.port).collect()
}

#[cfg(test)]
mod tests;
