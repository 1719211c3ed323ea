//! Tests the crash detector on a simulated clock.

use std::net::Ipv4Addr;

use dmq_metadata::BrokerEpoch;

use super::ProbeOutcome::{Accepted, Refused, Unknown};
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

struct Node {
    detector: CrashDetector,
    now: Duration,
    is_leader: bool,
    probes: Vec<Probe>,
}

impl Node {
    /// Returns a controller to which broker 1 has been connected for 12 seconds.
    fn serving(port: impl Fn(u16) -> ProbeOutcome) -> Self {
        let mut node = Self {
            detector: CrashDetector::default(),
            now: Duration::ZERO,
            is_leader: true,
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
            let (ports, now) = (|_| vec![9_092, 9_093], self.now);
            for probe in self.detector.start_probes(self.is_leader, ports, now) {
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
fn only_the_listener_that_accepted_a_probe_is_evidence() {
    let mut node = Node::serving(|port| if port == 9_093 { Accepted } else { Refused });
    node.disconnect();
    let second = |port| if port == 9_093 { Accepted } else { Refused };
    assert_eq!(node.run(5_000, second), []);
    assert_eq!(node.run(1_000, |_| Refused).len(), 1);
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
    for (outcome, expected) in [(Accepted, 8), (Refused, 11)] {
        let mut node = Node::serving(|_| outcome);
        node.run(60_000, |_| outcome);
        assert_eq!(node.probes.len(), expected);
    }
    let (mut detector, now) = (CrashDetector::default(), Duration::ZERO);
    (0..1_000).for_each(|id| detector.locate(session(id, 1), IP));
    let mut start = || detector.start_probes(true, |_| vec![9_092], now).len();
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
