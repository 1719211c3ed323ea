//! Decides which brokers to probe, and when the probes show that a broker has crashed.
//!
//! A leader that is fenced while it runs goes on acknowledging `acks=1` records, which are then lost.
//! So a broker has crashed only if all of this holds:
//!
//! - It has had time to connect, but has not. Its connections were not all reset: the kernel closes the
//!   idle ones of a dead process with a FIN, which a firewall never sends.
//! - An address refuses probes that has recently accepted one of this node for the same broker epoch.
//! - This node has reached each of its listeners, and none still leads to it. A proxy that exits causes
//!   FINs and refusals too, but only on the ports and connections that it carries.

mod endpoint;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use dmq_metadata::{BrokerId, BrokerSession, Host, Image};

use self::endpoint::{Endpoint, TRUSTED_FOR};

/// A live broker whose connections were reset fetches again within about 100 ms.
const RECONNECT_TIME: Duration = Duration::from_millis(300);
/// The time that brokers get to find a new controller.
const DISCOVERY_TIME: Duration = Duration::from_millis(1_500);
/// A connection that was idle for this long while another was in use may be half-open.
const IDLE_MAX: Duration = Duration::from_secs(5);
/// Connections that end within this time of each other have the same cause.
const TOGETHER: Duration = Duration::from_secs(1);
const IN_FLIGHT_MAX: usize = 128;

pub type ConnectionId = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    pub session: BrokerSession,
    pub address: SocketAddr,
    started: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeOutcome {
    /// The connection was accepted, and has stayed open.
    Accepted,
    /// The connection failed, but that of an earlier probe is still open.
    StillConnected,
    /// The connection was accepted and closed, as by a load balancer that has no backend.
    Dropped,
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
    endpoints: BTreeMap<SocketAddr, Endpoint>,
    probed_since: Option<Duration>,
    disconnected_at: Option<Duration>,
    /// When it last closed a connection with a FIN.
    hung_up_at: Option<Duration>,
}

impl Target {
    /// A shared address shows nothing about this broker, whether it accepts or refuses.
    fn own_endpoints(&self) -> impl Iterator<Item = &Endpoint> {
        let endpoints = self.endpoints.values();
        endpoints.filter(|endpoint| !endpoint.is_shared)
    }

    fn set_addresses(&mut self, addresses: &BTreeSet<SocketAddr>) {
        self.endpoints
            .retain(|address, _| addresses.contains(address));
        for address in addresses {
            self.endpoints.entry(*address).or_default();
        }
    }

    /// Clients could go on writing through a listener that this node has never reached.
    fn has_reached_every_listener(&self) -> bool {
        let is_reached = |port| {
            self.endpoints.iter().any(|(address, endpoint)| {
                address.port() == port && endpoint.has_accepted && !endpoint.is_shared
            })
        };
        self.endpoints.keys().map(SocketAddr::port).all(is_reached)
    }

    fn is_watched(&self, now: Duration) -> bool {
        self.has_reached_every_listener()
            && self
                .own_endpoints()
                .any(|endpoint| endpoint.is_reachable(now))
            && !self.own_endpoints().any(|endpoint| endpoint.is_lost(now))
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
            endpoints: BTreeMap::new(),
            probed_since: None,
            disconnected_at: None,
            hung_up_at: None,
        };
        self.targets.insert(session.broker_id, target);
    }

    /// Whether the address is still one of the broker's, and has accepted a probe.
    pub fn has_reached(&self, session: BrokerSession, address: SocketAddr) -> bool {
        let target = self.targets.get(&session.broker_id);
        let target = target.filter(|target| target.session == session);
        let endpoint = target.and_then(|target| target.endpoints.get(&address));
        endpoint.is_some_and(|endpoint| endpoint.has_accepted)
    }

    /// Returns the connected brokers whose crash this node would not notice. A new broker first gets
    /// time to open its ports.
    pub fn unwatched(&self, now: Duration) -> BTreeSet<BrokerId> {
        let unwatched = self.targets.iter().filter(|(broker, target)| {
            let is_settled = (target.probed_since).is_some_and(|since| now >= since + TRUSTED_FOR);
            is_settled && self.connections.contains_key(broker) && !target.is_watched(now)
        });
        unwatched.map(|(broker, _)| *broker).collect()
    }

    pub fn locations(&self) -> impl Iterator<Item = (BrokerSession, IpAddr)> {
        self.targets.values().map(|it| (it.session, it.ip))
    }

    /// Returns the probes to start now. `addresses` is [`addresses_of`] for the current image.
    pub fn start_probes(
        &mut self,
        is_leader: bool,
        mut addresses: impl FnMut(BrokerSession, IpAddr) -> BTreeSet<SocketAddr>,
        now: Duration,
    ) -> Vec<Probe> {
        self.leading_since = is_leader.then(|| self.leading_since.unwrap_or(now));
        self.targets.retain(|_, target| {
            target.set_addresses(&addresses(target.session, target.ip));
            target.probed_since.get_or_insert(now);
            !target.endpoints.is_empty()
        });
        let mut due = Vec::new();
        for target in self.targets.values() {
            let is_trusted = (target.own_endpoints()).any(|endpoint| endpoint.is_trusted(now));
            let missing_since = self.missing_since(target, now).filter(|_| is_trusted);
            for (&address, endpoint) in &target.endpoints {
                if endpoint.is_due(missing_since, now) {
                    let priority = (missing_since.is_none(), endpoint.probed_at());
                    let probe = Probe {
                        session: target.session,
                        address,
                        started: now,
                    };
                    due.push((priority, probe));
                }
            }
        }
        due.sort_by_key(|(priority, _)| *priority);
        due.truncate(IN_FLIGHT_MAX - self.in_flight);
        self.in_flight += due.len();
        for (_, probe) in &due {
            if let Some(endpoint) = self.endpoint_of(*probe) {
                endpoint.probing_since = Some(now);
            }
        }
        due.into_iter().map(|(_, probe)| probe).collect()
    }

    /// Returns whether the broker has crashed. That is reported only once, so that a report which the
    /// driver has ignored during a hold does not come back after it.
    pub fn finish_probe(&mut self, probe: Probe, outcome: ProbeOutcome, now: Duration) -> bool {
        self.in_flight -= 1;
        let endpoint = self.endpoint_of(probe);
        let is_awaited = |endpoint: &&mut Endpoint| endpoint.probing_since == Some(probe.started);
        let Some(endpoint) = endpoint.filter(is_awaited) else {
            return false;
        };
        endpoint.record(outcome, probe.started);
        if outcome == ProbeOutcome::Accepted {
            self.mark_if_shared(probe.address, now);
            return false;
        }
        let broker = probe.session.broker_id;
        let target = self.targets.get(&broker);
        let has_crashed = target.is_some_and(|target| self.has_crashed(target, now));
        if has_crashed && let Some(target) = self.targets.get_mut(&broker) {
            target.endpoints.values_mut().for_each(Endpoint::distrust);
        }
        has_crashed
    }

    fn endpoint_of(&mut self, probe: Probe) -> Option<&mut Endpoint> {
        let target = self.targets.get_mut(&probe.session.broker_id);
        let target = target.filter(|target| target.session == probe.session)?;
        target.endpoints.get_mut(&probe.address)
    }

    fn mark_if_shared(&mut self, address: SocketAddr, now: Duration) {
        let targets = self.targets.values_mut();
        let endpoints = targets.filter_map(|target| target.endpoints.get_mut(&address));
        let trusted: Vec<_> = endpoints
            .filter(|endpoint| endpoint.is_trusted(now))
            .collect();
        let is_shared = trusted.len() > 1;
        for endpoint in trusted {
            endpoint.is_shared = is_shared;
        }
    }

    fn has_crashed(&self, target: &Target, now: Duration) -> bool {
        let Some(since) = self.missing_since(target, now) else {
            return false;
        };
        let is_evidence = |endpoint: &Endpoint| endpoint.refuses() && endpoint.is_trusted(now);
        let may_serve = |endpoint: &Endpoint| endpoint.may_serve(since);
        target.has_reached_every_listener()
            && target.own_endpoints().any(is_evidence)
            && !target.own_endpoints().any(may_serve)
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

/// Returns where a Kafka broker may listen, unless its session is fenced or replaced: on each registered
/// port, at the advertised host and at `source`, from which it sends heartbeats.
pub fn addresses_of(
    image: &Image,
    session: BrokerSession,
    source: IpAddr,
    mut resolve: impl FnMut(&Host) -> Vec<IpAddr>,
) -> BTreeSet<SocketAddr> {
    let serving = image
        .broker(session.broker_id)
        .filter(|broker| broker.epoch == session.epoch && !broker.fenced && broker.kafka.is_some());
    // The loopback address of a remote broker would lead to this node's own machine.
    let is_usable =
        |ip: &IpAddr| source.is_loopback() || !(ip.is_loopback() || ip.is_unspecified());
    let mut addresses = BTreeSet::new();
    for listener in serving.iter().flat_map(|broker| &broker.listeners) {
        let advertised = resolve(&listener.host).into_iter().filter(is_usable);
        let ips = advertised.chain([source]);
        addresses.extend(ips.map(|ip| SocketAddr::new(ip, listener.port)));
    }
    addresses
}

#[cfg(test)]
mod tests;
