//! Metrics of the Kafka listener.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use dmq_api::rest::broker_health::LogDirectory;
use dmq_controller::handshakes::Validity;
use dmq_health::Waiting;
use dmq_kafka::ResponseError;
use dmq_metadata::quarantine::{Origin, Quarantine};
use dmq_metadata::{BrokerId, Image};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Metric, Registry};

use super::controller::gauge;
use super::counter;
use crate::health::{Finding, stage_name};

type Number = Gauge<u64, AtomicU64>;
type Labels = Vec<(&'static str, String)>;

const SIZE_ERRORS: &str =
    "Number of online Kafka brokers for which the controller's latest request for sizes failed";
const DIRECTORY_OFFLINE: &str = "1 for each log directory of a Kafka broker that is known to be \
    offline. Only the controller reports it";
const DIRECTORY_USED: &str = "Used share of the volume that holds a Kafka broker's log directory. \
    Only the controller reports it, and only with sizes";
const CERTIFICATE_EXPIRY: &str = "Earliest expiry in the certificate chain with which a Kafka \
    broker sends its heartbeats, in Unix seconds. Only the controller reports it";
const CERTIFICATE_START: &str = "Time at which the certificate that expires first in a Kafka \
    broker's chain became valid, in Unix seconds. Only the controller reports it";
const QUARANTINE: &str = "1 for each broker that is quarantined or on probation. The reason is \
    the evidence, or MANUAL. Only the controller reports it";
const AWAITED: &str = "Number of offline partitions that wait for a broker's replica, although \
    another is online. Only the controller reports it";
const SICK: &str = "1 for each Kafka broker that looks sick or slow, with the obstacle to its \
    quarantine. Only the controller reports it";

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ApiLabel {
    api: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ErrorLabels {
    api: &'static str,
    error: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct BrokerLabel {
    broker: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct DirectoryLabels {
    broker: u32,
    directory: String,
}

/// Clones share the metrics.
#[derive(Clone, Debug)]
pub struct KafkaMetrics {
    end_offset: Number,
    voters: Number,
    held_brokers: Number,
    pub size_errors: Number,
    requests: Family<ApiLabel, Counter>,
    errors: Family<ErrorLabels, Counter>,
    seconds: Family<ApiLabel, Histogram>,
    connections: Number,
    pub failed_logins: Counter,
    pub denials: Counter,
    heartbeat_age: Family<BrokerLabel, Gauge<f64, AtomicU64>>,
    metadata_lag: Family<BrokerLabel, Number>,
    certificates: CertificateGauges,
    directory_offline: Family<DirectoryLabels, Number>,
    directory_used: Family<DirectoryLabels, Gauge<f64, AtomicU64>>,
    quarantine: Family<Labels, Number>,
    sick: Family<Labels, Number>,
    awaited: Family<BrokerLabel, Number>,
}

/// The validity of each broker's client certificate.
#[derive(Clone, Debug)]
struct CertificateGauges {
    start: Family<BrokerLabel, Number>,
    expiry: Family<BrokerLabel, Number>,
}

impl CertificateGauges {
    fn new(registry: &mut Registry) -> Self {
        let registry = registry.sub_registry_with_prefix("broker_certificate");
        Self {
            start: family(registry, "start_timestamp_seconds", CERTIFICATE_START),
            expiry: family(registry, "expiry_timestamp_seconds", CERTIFICATE_EXPIRY),
        }
    }

    fn observe(&self, brokers: &[BrokerProgress]) {
        self.start.clear();
        self.expiry.clear();
        for broker in brokers {
            if let Some(validity) = broker.certificate {
                let label = BrokerLabel { broker: broker.id };
                self.start.get_or_create(&label).set(validity.start);
                self.expiry.get_or_create(&label).set(validity.end);
            }
        }
    }
}

/// What the controller knows about a registered broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerProgress {
    pub id: u32,
    pub heartbeat_age: Duration,
    /// The records that it has not fetched, or `None` if this controller has not served it.
    pub lag: Option<u64>,
    /// The certificate on the connection of its heartbeats, if it has one.
    pub certificate: Option<Validity>,
}

/// Counts as a connection until it is dropped.
pub struct OpenConnection<'a>(&'a Number);

fn family<F: Metric + Clone + Default>(registry: &mut Registry, name: &str, help: &str) -> F {
    register(registry, name, help, F::default())
}

impl KafkaMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        // Buckets from 100 microseconds to 26 seconds.
        let histogram: fn() -> Histogram = || Histogram::new(exponential_buckets(0.000_1, 4.0, 10));
        Self {
            end_offset: gauge(
                registry,
                "end_offset",
                "Offset of the next record in Kafka's metadata log, or 0 if Kafka is not enabled",
            ),
            voters: gauge(
                registry,
                "voters",
                "Number of nodes whose Kafka listeners are advertised to brokers",
            ),
            held_brokers: gauge(
                registry,
                "held_brokers",
                "Number of Kafka brokers that this node withholds metadata from after a recovery",
            ),
            size_errors: gauge(registry, "size_errors", SIZE_ERRORS),
            requests: family(
                registry,
                "requests",
                "Kafka requests completed, by API. A forwarded request counts under its own API",
            ),
            errors: family(
                registry,
                "request_errors",
                "Kafka responses that report an error, by API and by their first error",
            ),
            seconds: register(
                registry,
                "request_seconds",
                "Time from receiving a Kafka request to responding, in seconds. Includes the wait \
                 of a fetch",
                Family::new_with_constructor(histogram),
            ),
            connections: gauge(
                registry,
                "connections",
                "Number of open connections to the Kafka listener",
            ),
            failed_logins: counter(
                registry,
                "failed_logins",
                "Connections to the Kafka listener that failed the TLS handshake or authentication",
            ),
            denials: counter(
                registry,
                "denials",
                "Operations on Kafka resources that the authorizer denied",
            ),
            heartbeat_age: family(
                registry,
                "broker_heartbeat_age_seconds",
                "Time since a registered Kafka broker's last heartbeat, or since this node became \
                 the controller, in seconds. Only the controller reports it",
            ),
            metadata_lag: family(
                registry,
                "broker_metadata_lag",
                "Number of metadata records that a registered Kafka broker has not fetched. Only \
                 the controller reports it",
            ),
            certificates: CertificateGauges::new(registry),
            directory_offline: family(registry, "log_directory_offline", DIRECTORY_OFFLINE),
            directory_used: family(registry, "log_directory_used_ratio", DIRECTORY_USED),
            quarantine: family(registry, "broker_quarantine", QUARANTINE),
            sick: family(registry, "broker_sick", SICK),
            awaited: family(registry, "broker_awaited_partitions", AWAITED),
        }
    }

    pub fn observe_waiting(&self, waiting: &Waiting) {
        self.awaited.clear();
        for (broker, partitions) in &waiting.brokers {
            let label = BrokerLabel { broker: broker.0 };
            self.awaited.get_or_create(&label).set(*partitions);
        }
    }

    pub fn observe_directories(&self, directories: &[LogDirectory]) {
        self.directory_offline.clear();
        self.directory_used.clear();
        for directory in directories {
            let labels = DirectoryLabels {
                broker: directory.broker_id,
                directory: directory.name().to_owned(),
            };
            if directory.is_offline {
                self.directory_offline.get_or_create(&labels).set(1);
            }
            if let Some(percent) = directory.percent_used.and_then(|it| u8::try_from(it).ok()) {
                let ratio = f64::from(percent) / 100.0;
                self.directory_used.get_or_create(&labels).set(ratio);
            }
        }
    }

    pub fn observe_sick_brokers<'a>(
        &self,
        quarantines: impl IntoIterator<Item = (BrokerId, &'a Quarantine)>,
        findings: &[Finding],
    ) {
        self.quarantine.clear();
        self.sick.clear();
        for (broker, quarantine) in quarantines {
            // An administrator's free text does not belong in a label.
            let reason = match quarantine.origin {
                Origin::Automatic => quarantine.reason.as_str(),
                Origin::Manual => "MANUAL",
            };
            let labels = vec![
                ("broker", broker.to_string()),
                ("stage", stage_name(Some(quarantine.stage)).to_owned()),
                ("reason", reason.to_owned()),
            ];
            self.quarantine.get_or_create(&labels).set(1);
        }
        for finding in findings {
            let Some(obstacle) = finding.obstacle else {
                continue;
            };
            let labels = vec![
                ("broker", finding.broker.to_string()),
                ("evidence", finding.symptom.name().to_owned()),
                ("obstacle", obstacle.name().to_owned()),
            ];
            self.sick.get_or_create(&labels).set(1);
        }
    }

    pub fn observe(&self, image: &Image, held_brokers: usize, brokers: &[BrokerProgress]) {
        self.end_offset.set(image.kafka_offset());
        self.voters.set(image.kafka_voters().len() as u64);
        self.held_brokers.set(held_brokers as u64);
        self.certificates.observe(brokers);
        self.heartbeat_age.clear();
        self.metadata_lag.clear();
        for broker in brokers {
            let label = BrokerLabel { broker: broker.id };
            let age = broker.heartbeat_age.as_secs_f64();
            self.heartbeat_age.get_or_create(&label).set(age);
            if let Some(lag) = broker.lag {
                self.metadata_lag.get_or_create(&label).set(lag);
            }
        }
    }

    pub fn observe_request(
        &self,
        api: &'static str,
        error: Option<ResponseError>,
        elapsed: Duration,
    ) {
        let label = ApiLabel { api };
        self.requests.get_or_create(&label).inc();
        let seconds = elapsed.as_secs_f64();
        self.seconds.get_or_create(&label).observe(seconds);
        if let Some(error) = error.map(error_name) {
            self.errors.get_or_create(&ErrorLabels { api, error }).inc();
        }
    }

    pub fn connection(&self) -> OpenConnection<'_> {
        self.connections.inc();
        OpenConnection(&self.connections)
    }
}

impl Drop for OpenConnection<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}

fn register<M: Metric + Clone>(registry: &mut Registry, name: &str, help: &str, metric: M) -> M {
    registry.register(name, help, metric.clone());
    metric
}

/// Returns Kafka's name for an error, such as `NOT_CONTROLLER`.
fn error_name(error: ResponseError) -> String {
    let mut name = String::new();
    for letter in format!("{error:?}").chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}
