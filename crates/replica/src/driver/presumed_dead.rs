//! Keeps a late heartbeat from unfencing a Kafka broker that has crashed.
//!
//! A heartbeat has no timestamp, but it reports how far its sender has read the log. Only a process
//! that outlived its fencing can have read that entry.

use std::collections::BTreeMap;

use dmq_metadata::{Broker, BrokerSession, Brokers};
use dmq_raft::LogIndex;

use crate::Heartbeat;

/// The fenced Kafka brokers that may have crashed, each with the index that it must read to return.
#[derive(Clone, Debug, Default)]
pub(super) struct PresumedDead(BTreeMap<BrokerSession, LogIndex>);

impl PresumedDead {
    /// Adds a broker as of the entry `applied`. Only Kafka brokers are watched for crashes, and
    /// others need not report an index.
    pub(super) fn add(&mut self, broker: &Broker, applied: LogIndex) {
        if broker.fenced && broker.kafka.is_some() {
            let (broker_id, epoch) = (broker.id, broker.epoch);
            self.0.insert(BrokerSession { broker_id, epoch }, applied);
        }
    }

    /// Forgets the brokers that have been unfenced, replaced or unregistered.
    pub(super) fn observe(&mut self, brokers: &Brokers) {
        self.0.retain(|session, _| {
            let broker = brokers.get(&session.broker_id);
            broker.is_some_and(|it| it.epoch == session.epoch && it.fenced)
        });
    }

    /// Whether a heartbeat asks to serve, but may have been sent before the broker crashed.
    pub(super) fn is_late(&self, broker: &Broker, heartbeat: &Heartbeat) -> bool {
        let (broker_id, epoch) = (broker.id, heartbeat.epoch.unwrap_or(broker.epoch));
        let required = self.0.get(&BrokerSession { broker_id, epoch }).copied();
        !heartbeat.want_fence && !heartbeat.want_shut_down && heartbeat.metadata_index < required
    }
}
