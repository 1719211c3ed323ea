//! Feeds the crash detector with the brokers' connections, and runs its probes.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dmq_controller::crashes::{ConnectionId, Probe, ProbeOutcome};
use dmq_metadata::{BrokerEpoch, BrokerId, BrokerSession, Image};
use dmq_replica::DriverInput;
use dmq_runtime::health::BrokerAddress;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::Kafka;
use super::service::Service;

/// Half of the time in which the driver gathers crashes.
const TICK: Duration = Duration::from_millis(50);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Counts a connection as a broker's, from its first authorised request until it is dropped.
pub(super) struct Presence<'a> {
    kafka: &'a Kafka,
    id: ConnectionId,
    broker: OnceLock<BrokerId>,
    /// Whether the other end has closed the connection with a FIN.
    pub(super) has_hung_up: bool,
}

impl<'a> Presence<'a> {
    pub(super) fn new(kafka: &'a Kafka) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Self {
            kafka,
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            broker: OnceLock::new(),
            has_hung_up: false,
        }
    }

    pub(super) fn identify(&self, broker: BrokerId) {
        let broker = *self.broker.get_or_init(|| broker);
        self.kafka
            .detector()
            .record_request(broker, self.id, self.kafka.started.elapsed());
    }
}

impl Drop for Presence<'_> {
    fn drop(&mut self) {
        if let Some(broker) = self.broker.get() {
            self.kafka.detector().disconnect(
                *broker,
                self.id,
                self.has_hung_up,
                self.kafka.started.elapsed(),
            );
        }
    }
}

/// Runs forever.
pub(super) async fn run(service: Service) {
    let (kafka, health, mut probes) = (
        &service.kafka,
        &service.kafka.health,
        JoinSet::<(Probe, _)>::new(),
    );
    let (mut ticks, mut reported) = (interval(TICK), health.broker_addresses.subscribe());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some(Ok((probe, outcome))) = probes.join_next() => {
                // The lock keeps the report ahead of any heartbeat on a new connection.
                let mut detector = kafka.detector();
                if outcome == ProbeOutcome::Accepted && !detector.has_reached(probe.session) {
                    let (broker, epoch) = (probe.session.broker_id.0, probe.session.epoch.0);
                    let address = probe.address;
                    tracing::info!(broker, epoch, %address, "watching a Kafka broker for crashes");
                }
                if detector.finish_probe(probe, outcome, kafka.started.elapsed()) {
                    kafka.driver.push_always(DriverInput::BrokerCrashed(probe.session));
                }
            }
            _ = ticks.tick() => {
                let (view, quorum) = service.state();
                if quorum.is_caught_up {
                    health.broker_addresses.send_replace(shared_addresses(kafka));
                } else if reported.has_changed().unwrap_or(false) {
                    adopt(kafka, &reported.borrow_and_update());
                }
                let ports = |session| ports_of(&view.image, session);
                let now = kafka.started.elapsed();
                let due = kafka.detector().start_probes(quorum.is_caught_up, ports, now);
                probes.extend(due.into_iter().map(connect));
            }
        }
    }
}

/// A loopback address means another machine to the other members, unless they all share this one.
fn shared_addresses(kafka: &Kafka) -> Vec<BrokerAddress> {
    let address = |(session, ip): (BrokerSession, IpAddr)| BrokerAddress {
        broker: session.broker_id.0,
        epoch: session.epoch.0,
        ip,
    };
    let detector = kafka.detector();
    let all = detector.locations().map(address);
    all.filter(|it| kafka.is_on_loopback || !it.ip.is_loopback())
        .collect()
}

fn adopt(kafka: &Kafka, addresses: &[BrokerAddress]) {
    let mut detector = kafka.detector();
    for address in addresses {
        let (broker_id, epoch) = (BrokerId(address.broker), BrokerEpoch(address.epoch));
        detector.locate(BrokerSession { broker_id, epoch }, address.ip);
    }
}

fn ports_of(image: &Image, session: BrokerSession) -> Vec<u16> {
    let broker = image.broker(session.broker_id);
    let serving = broker.filter(|it| it.epoch == session.epoch && !it.fenced && it.kafka.is_some());
    let listeners = serving.iter().flat_map(|broker| &broker.listeners);
    listeners.map(|listener| listener.port).collect()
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
