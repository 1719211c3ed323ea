//! Metrics of the Kafka listener.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use dmq_kafka::ResponseError;
use dmq_metadata::Image;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Metric, Registry};

use super::controller::gauge;
use super::counter;

type Number = Gauge<u64, AtomicU64>;

const SIZE_ERRORS: &str =
    "Number of online Kafka brokers for which the controller's latest request for sizes failed";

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
}

/// What the controller knows about a registered broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerProgress {
    pub id: u32,
    pub heartbeat_age: Duration,
    /// The records that it has not fetched, or `None` if this controller has not served it.
    pub lag: Option<u64>,
}

/// Counts as a connection until it is dropped.
pub struct OpenConnection<'a>(&'a Number);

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
            requests: register(
                registry,
                "requests",
                "Kafka requests completed, by API. A forwarded request counts under its own API",
                Family::default(),
            ),
            errors: register(
                registry,
                "request_errors",
                "Kafka responses that report an error, by API and by their first error",
                Family::default(),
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
            heartbeat_age: register(
                registry,
                "broker_heartbeat_age_seconds",
                "Time since a registered Kafka broker's last heartbeat, or since this node became \
                 the controller, in seconds. Only the controller reports it",
                Family::default(),
            ),
            metadata_lag: register(
                registry,
                "broker_metadata_lag",
                "Number of metadata records that a registered Kafka broker has not fetched. Only \
                 the controller reports it",
                Family::default(),
            ),
        }
    }

    pub fn observe(&self, image: &Image, held_brokers: usize, brokers: &[BrokerProgress]) {
        self.end_offset.set(image.kafka_offset());
        self.voters.set(image.kafka_voters().len() as u64);
        self.held_brokers.set(held_brokers as u64);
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
