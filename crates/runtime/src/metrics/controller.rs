//! Controller metrics that cannot be derived from the rows of the image.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use dmq_api::rest::jobs::JobState;
use dmq_metadata::Image;
use dmq_replica::{Counters, FenceReason};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::counter;

type Number = Gauge<u64, AtomicU64>;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabel {
    reason: &'static str,
}

#[derive(Debug)]
pub struct ControllerMetrics {
    unclean_elections: Counter,
    isr_shrinks: Counter,
    isr_expands: Counter,
    timed_out_sessions: Counter,
    fencings: Family<ReasonLabel, Counter>,
    move_jobs: Family<Vec<(&'static str, String)>, Number>,
    change_readers: Number,
    applied_at: Number,
    snapshot_at: Number,
    snapshot_bytes: Number,
}

impl ControllerMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let fencings = Family::default();
        let help = "Brokers that this node fenced as the controller, by reason";
        registry.register("broker_fencings", help, fencings.clone());
        let move_jobs = Family::default();
        let help = "Number of move jobs by state, including the latest finished ones. Only the \
                    controller counts them";
        registry.register("move_jobs", help, move_jobs.clone());
        Self {
            fencings,
            move_jobs,
            unclean_elections: counter(
                registry,
                "unclean_leader_elections",
                "Unclean partition leader elections applied since this node loaded its metadata",
            ),
            isr_shrinks: counter(
                registry,
                "isr_shrinks",
                "Replicas that dropped out of an ISR since this node loaded its metadata",
            ),
            isr_expands: counter(
                registry,
                "isr_expands",
                "Replicas that joined an ISR since this node loaded its metadata",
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
    pub fn observe(&self, image: &Image, counters: &Counters, change_readers: usize) {
        for (counter, count) in [
            (&self.unclean_elections, image.unclean_elections()),
            (&self.isr_shrinks, image.isr_shrinks()),
            (&self.isr_expands, image.isr_expands()),
            (&self.timed_out_sessions, counters.sessions_timed_out),
        ] {
            counter.inner().store(count, Ordering::Relaxed);
        }
        for (reason, count) in FenceReason::ALL.into_iter().zip(counters.fenced) {
            let reason = reason.name();
            let counter = self.fencings.get_or_create(&ReasonLabel { reason });
            counter.inner().store(count, Ordering::Relaxed);
        }
        self.change_readers.set(change_readers as u64);
    }

    pub fn observe_jobs(&self, states: &[JobState]) {
        use JobState::{Cancelled, Cancelling, Completed, Failed, Loading, Paused, Running};
        for state in [
            Loading, Running, Paused, Cancelling, Completed, Cancelled, Failed,
        ] {
            let count = states.iter().filter(|it| **it == state).count();
            let labels = vec![("state", state.to_string())];
            self.move_jobs.get_or_create(&labels).set(count as u64);
        }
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
