//! Runs the probes of the [`CrashDetector`], and reports crashes to the driver, which fences them.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::Duration;

use dmq_controller::crashes::{CrashDetector, Probe, ProbeOutcome, ports_of};
use dmq_metadata::{BrokerEpoch, BrokerId, BrokerSession};
use dmq_replica::DriverInput;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::{Controller, Tenure};
use crate::brokers::uptime;
use crate::config::KafkaEndpoint;
use crate::health::BrokerAddress;

/// Half of the time in which the driver gathers crashes.
const TICK: Duration = Duration::from_millis(50);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs forever. A follower probes too, so that it can trust a refusal as soon as it leads.
pub(super) async fn run(controller: Controller, endpoint: KafkaEndpoint) {
    let host = endpoint.host.as_str();
    let is_on_loopback =
        host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let addresses = &controller.health.broker_addresses;
    let mut reported = addresses.subscribe();
    let mut probes = JoinSet::new();
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some(Ok((probe, outcome))) = probes.join_next() => finish(&controller, probe, outcome),
            _ = ticks.tick() => {
                let is_active = Tenure::current(&controller.handle).is_some();
                let view = controller.handle.view();
                let mut detector = controller.activity.crashes();
                if is_active {
                    addresses.send_replace(shared_addresses(&detector, is_on_loopback));
                } else if reported.has_changed().unwrap_or(false) {
                    adopt(&mut detector, &reported.borrow_and_update());
                }
                let ports = |session| ports_of(&view.image, session);
                let due = detector.start_probes(is_active, ports, uptime());
                probes.extend(due.into_iter().map(connect));
            }
        }
    }
}

fn finish(controller: &Controller, probe: Probe, outcome: ProbeOutcome) {
    // The lock keeps the report ahead of any heartbeat on a new connection.
    let mut detector = controller.activity.crashes();
    if outcome == ProbeOutcome::Accepted && !detector.has_reached(probe.session) {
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

/// Sends no data, so that the broker logs nothing above the debug level.
async fn connect(probe: Probe) -> (Probe, ProbeOutcome) {
    let outcome = match timeout(CONNECT_TIMEOUT, TcpStream::connect(probe.address)).await {
        Ok(Ok(_)) => ProbeOutcome::Accepted,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => ProbeOutcome::Refused,
        Ok(Err(_)) | Err(_) => ProbeOutcome::Unknown,
    };
    let (broker, address) = (probe.session.broker_id.0, probe.address);
    tracing::debug!(broker, %address, ?outcome, "probed a Kafka broker");
    (probe, outcome)
}
