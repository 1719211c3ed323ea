//! What the Kafka listener sees of the brokers, and the controller judges them by.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use dmq_controller::crashes::{ConnectionId, CrashDetector};
use dmq_controller::handshakes::{Handshakes, Validity};
use dmq_controller::holds::Positions;
use dmq_controller::unsupported::UnsupportedBrokers;
use dmq_metadata::BrokerId;

use crate::brokers::uptime;

#[derive(Debug, Default)]
pub struct Activity {
    positions: Mutex<Positions>,
    crashes: Mutex<CrashDetector>,
    handshakes: Mutex<Handshakes>,
    unsupported: Mutex<UnsupportedBrokers>,
    next_connection: AtomicU64,
}

/// Counts a connection as a broker's, from its first authorised request until it is dropped.
pub struct Presence<'a> {
    activity: &'a Activity,
    id: ConnectionId,
    broker: OnceLock<BrokerId>,
    certificate: Option<Validity>,
    /// Whether the other end has closed the connection with a FIN.
    pub has_hung_up: bool,
}

impl Activity {
    pub fn positions(&self) -> MutexGuard<'_, Positions> {
        self.positions
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub fn crashes(&self) -> MutexGuard<'_, CrashDetector> {
        self.crashes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn handshakes(&self) -> MutexGuard<'_, Handshakes> {
        self.handshakes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub fn unsupported(&self) -> MutexGuard<'_, UnsupportedBrokers> {
        self.unsupported
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// `certificate` is the validity of the chain that the client has presented.
    pub fn connect(&self, certificate: Option<Validity>) -> Presence<'_> {
        Presence {
            activity: self,
            id: self.next_connection.fetch_add(1, Ordering::Relaxed),
            broker: OnceLock::new(),
            certificate,
            has_hung_up: false,
        }
    }
}

impl Presence<'_> {
    pub fn identify(&self, broker: BrokerId) {
        let broker = *self.broker.get_or_init(|| broker);
        self.activity
            .crashes()
            .record_request(broker, self.id, uptime());
    }

    /// Attributes the connection's certificate to its broker, whose heartbeat was accepted.
    pub fn record_heartbeat(&self) {
        if let Some(broker) = self.broker.get() {
            let mut handshakes = self.activity.handshakes();
            handshakes.record_heartbeat(*broker, self.id, self.certificate);
        }
    }
}

impl Drop for Presence<'_> {
    fn drop(&mut self) {
        if let Some(broker) = self.broker.get() {
            self.activity.handshakes().disconnect(*broker, self.id);
            let mut detector = self.activity.crashes();
            detector.disconnect(*broker, self.id, self.has_hung_up, uptime());
        }
    }
}
