//! Runs the probes of the [`CrashDetector`], and reports crashes to the driver, which fences them.

mod connections;
mod names;

use std::net::IpAddr;
use std::time::Duration;

use dmq_controller::crashes::{CrashDetector, Probe, ProbeOutcome, addresses_of};
use dmq_metadata::{BrokerEpoch, BrokerId, BrokerSession};
use dmq_replica::DriverInput;
use tokio::time::{MissedTickBehavior, interval};

use self::connections::Connections;
use self::names::Names;
use super::{Controller, Tenure};
use crate::brokers::uptime;
use crate::config::KafkaEndpoint;
use crate::health::BrokerAddress;

/// Half of the time in which the driver gathers crashes.
const TICK: Duration = Duration::from_millis(50);

/// Runs forever. A follower probes too, so that it can trust a refusal as soon as it leads.
pub(super) async fn run(controller: Controller, endpoint: KafkaEndpoint) {
    let host = endpoint.host.as_str();
    let is_on_loopback =
        host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let addresses = &controller.health.broker_addresses;
    let mut reported = addresses.subscribe();
    let (mut connections, mut names) = (Connections::default(), Names::default());
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some((probe, outcome)) = connections.next_outcome() => finish(&controller, probe, outcome),
            _ = ticks.tick() => {
                let is_active = Tenure::current(&controller.handle).is_some();
                let view = controller.handle.view();
                let mut detector = controller.activity.crashes();
                if is_active {
                    addresses.send_replace(shared_addresses(&detector, is_on_loopback));
                } else if reported.has_changed().unwrap_or(false) {
                    adopt(&mut detector, &reported.borrow_and_update());
                }
                let now = uptime();
                names.refresh(now);
                let locate = |session, source| {
                    addresses_of(&view.image, session, source, |host| names.resolve(host, now))
                };
                for probe in detector.start_probes(is_active, locate, now) {
                    connections.start(probe);
                }
                connections.retain(|session, address| detector.has_reached(session, address));
                let unwatched = is_active.then(|| detector.unwatched(now));
                controller.health.unwatched_brokers.send_replace(unwatched.unwrap_or_default());
            }
        }
    }
}

fn finish(controller: &Controller, probe: Probe, outcome: ProbeOutcome) {
    // The lock keeps the report ahead of any heartbeat on a new connection.
    let mut detector = controller.activity.crashes();
    if outcome == ProbeOutcome::Accepted && !detector.has_reached(probe.session, probe.address) {
        let BrokerSession { broker_id, epoch } = probe.session;
        let address = probe.address;
        tracing::info!(broker = broker_id.0, epoch = epoch.0, %address, "watching a Kafka broker for crashes");
    }
    if detector.finish_probe(probe, outcome, uptime()) {
        controller
            .driver
            .push_always(DriverInput::BrokerCrashed(probe.session));
    }
}

/// A loopback address means another machine to the other members, unless they all share this one.
fn shared_addresses(detector: &CrashDetector, is_on_loopback: bool) -> Vec<BrokerAddress> {
    let address = |(session, ip): (BrokerSession, IpAddr)| BrokerAddress {
        broker: session.broker_id.0,
        epoch: session.epoch.0,
        ip,
    };
    let all = detector.locations().map(address);
    all.filter(|it| is_on_loopback || !it.ip.is_loopback())
        .collect()
}

fn adopt(detector: &mut CrashDetector, addresses: &[BrokerAddress]) {
    for address in addresses {
        let session = BrokerSession {
            broker_id: BrokerId(address.broker),
            epoch: BrokerEpoch(address.epoch),
        };
        detector.locate(session, address.ip);
    }
}
