//! The metrics served at `/metrics`. Names follow Kafka's controller and Raft metrics, in snake
//! case and prefixed with `dmq_`.

mod certificates;
mod controller;
mod families;
mod kafka;
mod reloads;
mod routes;

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use dmq_api::rest::quorum::DiskResponse;
use dmq_metadata::{Counts, Image, StateCounts};
use dmq_replica::{Counters, Status};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};

use self::certificates::CertificateGauges;
pub use self::controller::ControllerMetrics;
use self::families::StatusGauges;
pub use self::kafka::BrokerProgress;
pub use self::kafka::KafkaMetrics;
pub use self::reloads::ReloadGauges;
use self::routes::RouteFamilies;
pub use self::routes::RouteMetrics;

/// Media type of the output of [`Metrics::encode`].
pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// All metrics of a node. Counters and histograms are updated as the work happens; state gauges are
/// computed from the status at scrape time.
pub struct Metrics {
    registry: Registry,
    pub raft: RaftMetrics,
    pub log: LogMetrics,
    pub apply: ApplyMetrics,
    pub projection: ProjectionMetrics,
    pub controller: ControllerMetrics,
    pub reloads: ReloadGauges,
    pub kafka: KafkaMetrics,
    status: StatusGauges,
    certificates: CertificateGauges,
    routes: RouteFamilies,
}

/// Raft counters and latencies.
#[derive(Debug)]
pub struct RaftMetrics {
    pub commit: Histogram,
    pub propose: Histogram,
    /// Equivalent to Kafka's `EventQueueTimeMs`.
    pub queue: Histogram,
    pub unknown_voters: Gauge<u64, AtomicU64>,
    election: Histogram,
    campaigning_since: Mutex<Option<Instant>>,
    elections: Counter,
    elected: Counter,
    proposals: Counter,
    leader_changed: Counter,
    outcome_unknown: Counter,
    snapshots_taken: Counter,
    snapshots_installed: Counter,
    poll_idle_ratio: Gauge<f64, AtomicU64>,
    loop_idle: Counter<f64, AtomicU64>,
    loop_busy: Counter<f64, AtomicU64>,
}

#[derive(Debug)]
pub struct LogMetrics {
    pub fsync: Histogram,
    pub append_entries: Histogram,
    pub append_bytes: Counter,
    pub snapshot: Histogram,
}

#[derive(Debug)]
pub struct ApplyMetrics {
    pub batch: Histogram,
    pub batch_entries: Histogram,
    pub entries: Counter,
    /// Equivalent to Kafka's `MetadataErrorCount`.
    pub errors: Counter,
}

#[derive(Debug)]
pub struct ProjectionMetrics {
    pub batch: Histogram,
    pub batch_entries: Histogram,
    pub rebuilds: Counter,
    pub errors: Counter,
}

impl Metrics {
    pub fn new() -> Self {
        let mut registry = Registry::with_prefix("dmq");
        Self {
            raft: RaftMetrics::new(registry.sub_registry_with_prefix("raft")),
            log: LogMetrics::new(registry.sub_registry_with_prefix("log")),
            apply: ApplyMetrics::new(registry.sub_registry_with_prefix("apply")),
            projection: ProjectionMetrics::new(registry.sub_registry_with_prefix("projection")),
            controller: ControllerMetrics::new(registry.sub_registry_with_prefix("controller")),
            reloads: ReloadGauges::new(&mut registry),
            kafka: KafkaMetrics::new(registry.sub_registry_with_prefix("kafka")),
            status: StatusGauges::new(&mut registry),
            routes: RouteFamilies::new(registry.sub_registry_with_prefix("rest")),
            certificates: CertificateGauges::new(
                registry.sub_registry_with_prefix("tls_certificate"),
            ),
            registry,
        }
    }

    /// Updates the state gauges.
    pub fn observe_status(&self, status: &Status, counts: Counts) {
        self.status.observe(status, counts);
    }

    pub fn observe_disk(&self, disk: Option<DiskResponse>) {
        self.status.observe_disk(disk);
    }

    /// Updates the gauges of the state size, the state budget and the partition states.
    pub fn observe_state(&self, status: &Status, image: &Image, states: Option<StateCounts>) {
        self.status.observe_state(status, image, states);
    }

    /// Updates the validity gauges of a port's certificate. `valid` is in Unix seconds.
    pub fn observe_certificate(&self, port: &'static str, valid: &std::ops::Range<u64>) {
        self.certificates.observe(port, valid);
    }

    /// Returns the metrics for a path template, so that requests need no label lookup.
    pub fn route(&self, path: &str) -> RouteMetrics {
        self.routes.route(path)
    }

    /// Counts a request that matched no route.
    pub fn unmatched(&self, method: &http::Method, status: http::StatusCode) {
        self.routes.unmatched(method, status);
    }

    /// Encodes all metrics in the `OpenMetrics` text format.
    ///
    /// # Errors
    /// Never fails in practice, because it writes to a `String`.
    pub fn encode(&self) -> Result<String, fmt::Error> {
        let mut text = String::with_capacity(16 * 1024);
        prometheus_client::encoding::text::encode(&mut text, &self.registry)?;
        Ok(text)
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

impl RaftMetrics {
    fn new(registry: &mut Registry) -> Self {
        Self {
            commit: seconds(
                registry,
                "commit_latency",
                "Time from submitting a batch of entries to the log until it commits, in seconds",
            ),
            propose: seconds(
                registry,
                "propose_latency",
                "Time from queueing a command on the controller to its result, in seconds",
            ),
            queue: seconds(
                registry,
                "event_queue",
                "Time the oldest request of each event loop iteration was queued, in seconds",
            ),
            unknown_voters: controller::gauge(
                registry,
                "number_unknown_voter_connections",
                "Number of voters for which this node has no configured or learned address",
            ),
            election: seconds(
                registry,
                "election_latency",
                "Time from starting a Raft election until a leader is known, in seconds",
            ),
            campaigning_since: Mutex::default(),
            elections: counter(registry, "elections", "Raft elections started by this node"),
            elected: counter(registry, "elected", "Raft elections won by this node"),
            proposals: counter(
                registry,
                "proposals",
                "Commands this node appended to the log as the controller",
            ),
            leader_changed: counter(
                registry,
                "leader_changed",
                "Writes that failed with LEADER_CHANGED because the controller changed",
            ),
            outcome_unknown: counter(
                registry,
                "outcome_unknown",
                "Writes for which this node reported an unknown outcome",
            ),
            snapshots_taken: counter(registry, "snapshots_taken", "Snapshots taken by this node"),
            snapshots_installed: counter(
                registry,
                "snapshots_installed",
                "Snapshots this node received from the controller and installed",
            ),
            poll_idle_ratio: {
                let gauge = Gauge::default();
                let help = "Fraction of time the Raft event loop was idle since startup, 0 to 1";
                registry.register("poll_idle_ratio", help, gauge.clone());
                gauge
            },
            loop_idle: float_counter(
                registry,
                "loop_idle",
                "Time the Raft event loop spent waiting for work, in seconds",
            ),
            loop_busy: float_counter(
                registry,
                "loop_busy",
                "Time the Raft event loop spent working, in seconds",
            ),
        }
    }

    /// Copies the driver's cumulative counters.
    pub fn observe_counters(&self, counted: &Counters) {
        let set = |counter: &Counter, value| counter.inner().store(value, Ordering::Relaxed);
        set(&self.elections, counted.elections);
        set(&self.elected, counted.elected);
        set(&self.proposals, counted.proposed);
        set(&self.leader_changed, counted.leader_changed);
        set(&self.outcome_unknown, counted.outcome_unknown);
        set(&self.snapshots_taken, counted.snapshots_taken);
        set(&self.snapshots_installed, counted.snapshots_installed);
    }

    /// Tracks election latency, which runs from the first campaign until a leader is known.
    pub fn observe_election(&self, campaigning: bool, leader_known: bool) {
        let mut since = self
            .campaigning_since
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if campaigning {
            since.get_or_insert_with(Instant::now);
        } else if leader_known && let Some(began) = since.take() {
            self.election.observe(began.elapsed().as_secs_f64());
        }
    }

    /// Records one iteration of the event loop.
    pub fn observe_turn(&self, waited: Duration, worked: Duration) {
        let idle = self.loop_idle.inc_by(waited.as_secs_f64()) + waited.as_secs_f64();
        let busy = self.loop_busy.inc_by(worked.as_secs_f64()) + worked.as_secs_f64();
        self.poll_idle_ratio
            .set(idle / (idle + busy).max(f64::MIN_POSITIVE));
    }
}

impl LogMetrics {
    /// Records one group commit. `bytes` counts payloads only.
    pub fn observe_write(&self, took: Duration, entries: usize, bytes: usize) {
        self.fsync.observe(took.as_secs_f64());
        self.append_entries.observe(count(entries));
        self.append_bytes.inc_by(bytes as u64);
    }
}

impl ApplyMetrics {
    pub fn observe_batch(&self, took: Duration, entries: usize) {
        self.batch.observe(took.as_secs_f64());
        self.batch_entries.observe(count(entries));
        self.entries.inc_by(entries as u64);
    }
}

impl ProjectionMetrics {
    /// Records one database transaction.
    pub fn observe_batch(&self, took: Duration, entries: usize) {
        self.batch.observe(took.as_secs_f64());
        self.batch_entries.observe(count(entries));
    }
}

/// Converts a count to a histogram sample.
fn count(entries: usize) -> f64 {
    f64::from(u32::try_from(entries).unwrap_or(u32::MAX))
}

fn float_counter(registry: &mut Registry, name: &str, help: &str) -> Counter<f64, AtomicU64> {
    let counter = Counter::default();
    registry.register_with_unit(name, help, Unit::Seconds, counter.clone());
    counter
}

impl LogMetrics {
    fn new(registry: &mut Registry) -> Self {
        Self {
            fsync: seconds(
                registry,
                "fsync",
                "Time to write and sync one batch to the Raft log, in seconds",
            ),
            append_entries: size_histogram(
                registry,
                "append_entries",
                "Number of entries per synced write to the Raft log",
            ),
            append_bytes: counter(
                registry,
                "append_bytes",
                "Payload bytes appended to the Raft log",
            ),
            snapshot: seconds(
                registry,
                "snapshot",
                "Time to write one snapshot to disk, in seconds",
            ),
        }
    }
}

impl ApplyMetrics {
    fn new(registry: &mut Registry) -> Self {
        Self {
            batch: seconds(
                registry,
                "batch",
                "Time to apply one batch of committed entries to the metadata, in seconds",
            ),
            batch_entries: size_histogram(
                registry,
                "batch_entries",
                "Number of committed entries per applied batch",
            ),
            entries: counter(registry, "entries", "Log entries applied to the metadata"),
            errors: counter(
                registry,
                "metadata_errors",
                "Committed log entries that could not be applied to the metadata",
            ),
        }
    }
}

impl ProjectionMetrics {
    fn new(registry: &mut Registry) -> Self {
        Self {
            batch: seconds(
                registry,
                "batch",
                "Time to write one batch of entries to the SQL database, in seconds",
            ),
            batch_entries: size_histogram(
                registry,
                "batch_entries",
                "Number of log entries per SQL database transaction",
            ),
            rebuilds: counter(registry, "rebuilds", "Full rebuilds of the SQL database"),
            errors: counter(registry, "errors", "Failed SQL database writes and checks"),
        }
    }
}

fn counter(registry: &mut Registry, name: &str, help: &str) -> Counter {
    let counter = Counter::default();
    registry.register(name, help, counter.clone());
    counter
}

/// Registers a latency histogram with buckets from 50 microseconds to 26 seconds.
fn seconds(registry: &mut Registry, name: &str, help: &str) -> Histogram {
    let histogram = Histogram::new(exponential_buckets(0.000_05, 2.0, 20));
    registry.register_with_unit(name, help, Unit::Seconds, histogram.clone());
    histogram
}

/// Registers a size histogram with buckets from 1 to 16,384.
fn size_histogram(registry: &mut Registry, name: &str, help: &str) -> Histogram {
    let histogram = Histogram::new(exponential_buckets(1.0, 2.0, 15));
    registry.register(name, help, histogram.clone());
    histogram
}

#[cfg(test)]
mod tests;
