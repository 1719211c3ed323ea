//! Controller metrics that cannot be derived from the rows of the image.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::counter;

type Number = Gauge<u64, AtomicU64>;

#[derive(Debug)]
pub struct ControllerMetrics {
    unclean_elections: Counter,
    timed_out_sessions: Counter,
    change_readers: Number,
    applied_at: Number,
    snapshot_at: Number,
    snapshot_bytes: Number,
}

impl ControllerMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        Self {
            unclean_elections: counter(
                registry,
                "unclean_leader_elections",
                "Unclean partition leader elections applied since this node loaded its metadata",
            ),
            timed_out_sessions: counter(
                registry,
                "timed_out_broker_heartbeats",
                "Broker sessions that timed out while this node was the controller",
            ),
            change_readers: gauge(
                registry,
                "change_readers",
                "Number of open change streams on this node",
            ),
            applied_at: gauge(
                registry,
                "last_applied_timestamp_seconds",
                "Time at which this node last applied a log entry, in Unix seconds",
            ),
            snapshot_at: gauge(
                registry,
                "latest_snapshot_timestamp_seconds",
                "Time at which this process last wrote a snapshot, in Unix seconds",
            ),
            snapshot_bytes: gauge(
                registry,
                "latest_snapshot_bytes",
                "Size of the last snapshot written by this process, in bytes",
            ),
        }
    }

    /// Copies counts that other components maintain.
    pub fn observe(&self, unclean_elections: u64, timed_out_sessions: u64, change_readers: usize) {
        self.unclean_elections
            .inner()
            .store(unclean_elections, Ordering::Relaxed);
        self.timed_out_sessions
            .inner()
            .store(timed_out_sessions, Ordering::Relaxed);
        self.change_readers.set(change_readers as u64);
    }

    /// Records that entries were just applied.
    pub fn observe_applied(&self) {
        self.applied_at.set(now_seconds());
    }

    /// Records that a snapshot was just written.
    pub fn observe_snapshot(&self, bytes: u64) {
        self.snapshot_at.set(now_seconds());
        self.snapshot_bytes.set(bytes);
    }
}

pub(super) fn gauge(registry: &mut Registry, name: &str, help: &str) -> Number {
    let gauge = Number::default();
    registry.register(name, help, gauge.clone());
    gauge
}

fn now_seconds() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs()
}
