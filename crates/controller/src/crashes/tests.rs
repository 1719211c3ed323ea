//! Tests the crash detector on a simulated clock.

use std::net::Ipv4Addr;

use dmq_metadata::fixtures::{kafka_broker, serving};
use dmq_metadata::{BrokerEpoch, Command, Listener};

use super::ProbeOutcome::{Accepted, Dropped, Refused, StillConnected, Unknown};
use super::*;

const STEP: Duration = Duration::from_millis(50);
const IP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
const BROKER: BrokerId = BrokerId(1);

fn session(broker: u32, epoch: u64) -> BrokerSession {
    BrokerSession {
        broker_id: BrokerId(broker),
        epoch: BrokerEpoch(epoch),
    }
}

/// Gives every broker two ports, and any further one only to broker 1.
fn addresses(session: BrokerSession, ip: IpAddr, own_port: Option<u16>) -> BTreeSet<SocketAddr> {
    let own_port = own_port.filter(|_| session.broker_id == BROKER);
    let ports = [9_092, 9_093].into_iter().chain(own_port);
    ports.map(|port| SocketAddr::new(ip, port)).collect()
}

/// Returns the outcomes on the first port, and on the others.
fn ports(first: ProbeOutcome, others: ProbeOutcome) -> impl Fn(u16) -> ProbeOutcome {
    move |port| if port == 9_092 { first } else { others }
}

struct Node {
    detector: CrashDetector,
    now: Duration,
    is_leader: bool,
    own_port: Option<u16>,
    probes: Vec<Probe>,
}

impl Node {
    /// Returns a controller to which broker 1 has been connected for 12 seconds.
    fn serving(port: impl Fn(u16) -> ProbeOutcome) -> Self {
        let mut node = Self {
            detector: CrashDetector::default(),
            now: Duration::ZERO,
            is_leader: true,
            own_port: None,
            probes: Vec::new(),
        };
        node.detector.record_request(BROKER, 0, node.now);
        node.detector.locate(session(1, 7), IP);
        assert_eq!(node.run(12_000, port), []);
        node
    }

    /// Returns the crashes, each with the milliseconds until it was reported.
    fn run(&mut self, millis: u64, port: impl Fn(u16) -> ProbeOutcome) -> Vec<(u32, u128)> {
        let (start, mut crashes) = (self.now, Vec::new());
        while self.now < start + Duration::from_millis(millis) {
            let (own_port, now) = (self.own_port, self.now);
            let locate = |session, ip| addresses(session, ip, own_port);
            for probe in self.detector.start_probes(self.is_leader, locate, now) {
                self.probes.push(probe);
                let outcome = port(probe.address.port());
                if self.detector.finish_probe(probe, outcome, now) {
                    crashes.push((
                        probe.session.broker_id.0,
                        now.saturating_sub(start).as_millis(),
                    ));
                }
            }
            self.now += STEP;
        }
        crashes
    }

    fn disconnect(&mut self) {
        self.detector.disconnect(BROKER, 0, true, self.now);
    }

    fn is_unwatched(&self) -> bool {
        self.detector.unwatched(self.now).contains(&BROKER)
    }
}

#[test]
fn crash_is_reported_once_after_the_last_connection_has_closed() {
    let mut node = Node::serving(|_| Accepted);
    node.detector.record_request(BROKER, 0, node.now);
    node.detector.record_request(BROKER, 1, node.now);
    node.detector.disconnect(BROKER, 1, true, node.now);
    assert_eq!(node.run(1_000, |_| Refused), []);
    node.disconnect();
    assert_eq!(node.run(30_000, |_| Refused), [(1, 300)]);
}

#[test]
fn broker_with_a_listener_that_was_never_reached_is_unwatched_and_never_reported() {
    for outcome in [Refused, Dropped, Unknown] {
        let mut node = Node::serving(ports(Accepted, outcome));
        node.run(4_000, ports(Accepted, outcome));
        assert!(node.is_unwatched());
        node.disconnect();
        assert_eq!(node.run(30_000, ports(Refused, outcome)), []);
    }
}

#[test]
fn broker_that_was_never_reachable_is_never_reported() {
    for outcome in [Refused, Unknown] {
        let mut node = Node::serving(|_| outcome);
        node.disconnect();
        assert_eq!(node.run(30_000, |_| Refused), []);
    }
}

#[test]
fn disconnected_broker_is_not_reported_without_a_refusal() {
    for outcome in [Accepted, Unknown] {
        let mut node = Node::serving(|_| Accepted);
        node.disconnect();
        assert_eq!(node.run(30_000, |_| outcome), []);
    }
}

#[test]
fn new_firewall_is_harmless_while_the_broker_reconnects_and_is_soon_distrusted() {
    let mut node = Node::serving(|_| Accepted);
    for _ in 0..15 {
        node.disconnect();
        assert_eq!(node.run(250, |_| Refused), []);
        node.detector.record_request(BROKER, 0, node.now);
        assert_eq!(node.run(750, |_| Refused), []);
    }
    node.disconnect();
    assert_eq!(node.run(30_000, |_| Refused), []);
}

#[test]
fn disconnection_is_evidence_only_with_a_recent_fin() {
    let (fin, reset) = (true, false);
    for (first, millis, last, crashes) in [
        (reset, 0, reset, 0),
        (fin, 2_000, reset, 0),
        (fin, 0, reset, 1),
        (reset, 0, fin, 1),
    ] {
        let mut node = Node::serving(|_| Accepted);
        node.detector.record_request(BROKER, 0, node.now);
        node.detector.record_request(BROKER, 1, node.now);
        node.detector.disconnect(BROKER, 1, first, node.now);
        node.run(millis, |_| Accepted);
        node.detector.disconnect(BROKER, 0, last, node.now);
        assert_eq!(node.run(30_000, |_| Refused).len(), crashes);
    }
}

#[test]
fn earlier_reset_hides_no_crash() {
    let mut node = Node::serving(|_| Accepted);
    node.detector.disconnect(BROKER, 0, false, node.now);
    node.detector.record_request(BROKER, 0, node.now);
    node.run(2_000, |_| Accepted);
    node.disconnect();
    assert_eq!(node.run(1_000, |_| Refused), [(1, 300)]);
}

#[test]
fn new_controller_reports_a_broker_that_it_verified_as_a_follower() {
    let mut node = Node::serving(|_| Accepted);
    node.is_leader = false;
    node.disconnect();
    assert_eq!(node.run(20_000, |_| Accepted), []);
    assert_eq!(node.run(2_000, |_| Refused), []);
    node.is_leader = true;
    assert_eq!(node.run(5_000, |_| Refused), [(1, 1_500)]);
}

#[test]
fn trust_does_not_pass_to_another_epoch_or_address() {
    for (epoch, ip) in [(8, IP), (7, Ipv4Addr::new(192, 0, 2, 2).into())] {
        let mut node = Node::serving(|_| Accepted);
        node.detector.locate(session(1, epoch), ip);
        node.disconnect();
        assert_eq!(node.run(30_000, |_| Refused), []);
    }
}

#[test]
fn address_that_two_brokers_share_is_no_evidence() {
    let mut node = Node::serving(|_| Accepted);
    node.detector.record_request(BrokerId(2), 1, node.now);
    node.detector.locate(session(2, 9), IP);
    node.run(1_000, |_| Accepted);
    node.disconnect();
    assert_eq!(node.run(30_000, |_| Refused), []);
}

#[test]
fn probes_are_rate_limited() {
    for (outcome, expected) in [(Accepted, 2 * 8), (Refused, 2 * 11)] {
        let mut node = Node::serving(|_| outcome);
        node.run(60_000, |_| outcome);
        assert_eq!(node.probes.len(), expected);
    }
    let (mut detector, now) = (CrashDetector::default(), Duration::ZERO);
    (0..1_000).for_each(|id| detector.locate(session(id, 1), IP));
    let locate = |session, ip| addresses(session, ip, None);
    let mut start = || detector.start_probes(true, locate, now).len();
    assert_eq!([start(), start()], [IN_FLIGHT_MAX, 0]);
}

#[test]
fn half_open_connection_hides_no_crash() {
    let mut node = Node::serving(|_| Accepted);
    node.detector.record_request(BROKER, 1, node.now);
    node.detector.disconnect(BROKER, 1, true, node.now);
    assert_eq!(node.run(1_000, |_| Refused), [(1, 300)]);
}

#[test]
fn periodic_probe_delays_no_verdict() {
    for millis in (7_500..8_500).step_by(50) {
        let mut node = Node::serving(|_| Accepted);
        node.run(millis, |_| Accepted);
        node.disconnect();
        assert_eq!(node.run(1_000, |_| Refused), [(1, 300)], "{millis}");
    }
}

#[test]
fn broker_whose_proxy_exits_is_not_reported_while_another_port_may_serve() {
    for outcome in [Accepted, StillConnected, Unknown] {
        for port in [ports(Refused, outcome), ports(outcome, Refused)] {
            let mut node = Node::serving(|_| Accepted);
            node.disconnect();
            assert_eq!(node.run(30_000, port), [], "{outcome:?}");
        }
    }
}

#[test]
fn outage_of_a_proxy_hides_no_later_crash() {
    let mut node = Node::serving(|_| Accepted);
    node.disconnect();
    assert_eq!(node.run(8_000, ports(Refused, Accepted)), []);
    node.detector.record_request(BROKER, 0, node.now);
    node.run(6_000, |_| Accepted);
    node.disconnect();
    assert_eq!(node.run(1_000, ports(Refused, Dropped)), [(1, 300)]);
}

#[test]
fn port_that_has_only_just_opened_prevents_a_report() {
    let mut node = Node::serving(ports(Accepted, Refused));
    node.disconnect();
    assert_eq!(node.run(30_000, ports(Refused, Accepted)), []);
}

#[test]
fn port_that_accepted_long_ago_must_still_refuse() {
    let mut node = Node::serving(|_| Accepted);
    node.run(60_000, ports(Accepted, Unknown));
    assert!(node.is_unwatched());
    node.disconnect();
    assert_eq!(node.run(5_000, ports(Refused, Unknown)), []);
}

#[test]
fn second_address_that_has_never_responded_delays_no_report() {
    let other = SocketAddr::new(Ipv4Addr::new(192, 0, 2, 2).into(), 9_092);
    let locate = |session, ip| &addresses(session, ip, None) | &[other].into();
    let mut node = Node::serving(|_| Accepted);
    for probe in node.detector.start_probes(true, locate, node.now) {
        assert_eq!(probe.address, other);
        node.detector.finish_probe(probe, Unknown, node.now);
    }
    node.disconnect();
    node.now += RECONNECT_TIME;
    let mut probes = node.detector.start_probes(true, locate, node.now);
    probes.retain(|probe| probe.address != other);
    let refuse = |probe| node.detector.finish_probe(probe, Refused, node.now);
    assert_eq!(
        Vec::from_iter(probes.into_iter().map(refuse)),
        [false, true]
    );
}

#[test]
fn load_balancer_that_drops_connections_is_no_evidence_but_hides_no_crash() {
    for (port, crashes) in [(ports(Dropped, Dropped), 0), (ports(Dropped, Refused), 1)] {
        let mut node = Node::serving(|_| Accepted);
        node.disconnect();
        assert_eq!(node.run(30_000, port).len(), crashes);
    }
}

#[test]
fn listener_behind_a_shared_ingress_may_still_serve() {
    let mut node = Node::serving(|_| Accepted);
    node.own_port = Some(9_094);
    node.detector.record_request(BrokerId(2), 1, node.now);
    node.detector.locate(session(2, 9), IP);
    node.run(20_000, |_| Accepted);
    assert_eq!(
        node.detector.unwatched(node.now),
        [BROKER, BrokerId(2)].into()
    );
    node.disconnect();
    let port = |port| if port == 9_094 { Refused } else { Accepted };
    assert_eq!(node.run(30_000, port), []);
}

#[test]
fn unreachable_broker_is_unwatched_once_it_has_had_time_to_start() {
    for outcome in [Refused, Dropped, Unknown] {
        let mut node = Node::serving(|_| outcome);
        assert!(!node.is_unwatched());
        node.run(4_000, |_| outcome);
        assert!(node.is_unwatched());
        node.run(11_000, |_| Accepted);
        assert!(!node.is_unwatched());
    }
}

#[test]
fn broker_is_not_unwatched_after_a_brief_failure_a_pause_of_this_node_or_its_own_death() {
    let mut node = Node::serving(|_| Accepted);
    node.run(9_000, |_| Unknown);
    assert!(!node.is_unwatched());
    node.run(2_000, |_| Accepted);
    node.now += Duration::from_mins(1);
    assert!(!node.is_unwatched());
    node.disconnect();
    node.run(30_000, |_| Unknown);
    assert!(!node.is_unwatched());
}

#[test]
fn addresses_are_the_advertised_ones_and_the_source_of_the_heartbeats() {
    let listener = |name: &str, host, port| Listener {
        name: name.parse().unwrap(),
        host: Host::parse(host).unwrap(),
        port,
        security_protocol: "PLAINTEXT".parse().unwrap(),
    };
    let (mut cluster, mut broker) = (serving(0), kafka_broker(1));
    broker.listeners = vec![listener("A", "192.0.2.2", 1), listener("B", "127.0.0.2", 2)];
    cluster.expect(Command::RegisterBroker(broker));
    let list = |image: &Image, source: IpAddr| {
        let current = session(1, image.broker(BROKER).unwrap().epoch.0);
        let resolve = |host: &Host| vec![host.as_str().parse().unwrap()];
        let found = addresses_of(image, current, source, resolve);
        Vec::from_iter(found.iter().map(ToString::to_string)).join(" ")
    };
    assert_eq!(list(&cluster.image, IP), "");
    cluster.unfence(1);
    assert_eq!(
        list(&cluster.image, IP),
        "192.0.2.1:1 192.0.2.1:2 192.0.2.2:1"
    );
    assert_eq!(
        list(&cluster.image, Ipv4Addr::LOCALHOST.into()),
        "127.0.0.1:1 127.0.0.1:2 127.0.0.2:2 192.0.2.2:1"
    );
}
