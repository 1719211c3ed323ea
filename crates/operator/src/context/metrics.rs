//! The operator's Prometheus metrics.

mod certificates;
mod entities;

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use dmq_crd::DmqMetadataClusterStatus;
use dmq_crd::condition::{AVAILABLE, BACKUP_HEALTHY, QUORUM_HEALTHY};
use dmq_crd::status::{OperationType, Phase};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::{Family, MetricConstructor};
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

pub use self::certificates::CertificateMetrics;
pub use self::entities::EntityMetrics;
use crate::brokers;
use crate::key::Key;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Result {
    result: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Reason {
    reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Action {
    action: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Code {
    code: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Operation {
    operation: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Object {
    namespace: String,
    name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct BrokerLabels {
    namespace: String,
    name: String,
    condition: &'static str,
}

/// Labels of `dmq_cluster_info`, an info metric whose value is always 1.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Info {
    namespace: String,
    name: String,
    cluster_id: String,
    leader: String,
    term: String,
    phase: String,
    version: String,
}

/// Histogram buckets that range from a no-op reconcile to the reconcile timeout.
#[derive(Clone, Debug)]
struct ReconcileSeconds;

impl MetricConstructor<Histogram> for ReconcileSeconds {
    fn new_metric(&self) -> Histogram {
        Histogram::new([
            0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0,
        ])
    }
}

/// Histogram buckets that range from a fast restart to one that pulls a large image.
#[derive(Clone, Debug)]
struct OperationSeconds;

impl MetricConstructor<Histogram> for OperationSeconds {
    fn new_metric(&self) -> Histogram {
        Histogram::new([1.0, 2.5, 5.0, 10.0, 20.0, 40.0, 80.0, 160.0, 320.0, 640.0])
    }
}

#[derive(Debug)]
pub struct Metrics {
    pub certificates: CertificateMetrics,
    pub entities: EntityMetrics,
    registry: Registry,
    reconciles: Family<Result, Counter>,
    seconds: Histogram,
    errors: Family<Reason, Counter>,
    actions: Family<Action, Counter>,
    status_writes: Counter,
    skipped: Counter,
    requests: Family<Code, Counter>,
    operations: Family<Operation, Histogram, OperationSeconds>,
    leader: Gauge,
    info: Family<Info, Gauge>,
    healthy: Family<Object, Gauge>,
    available: Family<Object, Gauge>,
    backup: Family<Object, Gauge>,
    brokers: Family<BrokerLabels, Gauge>,
    streams: Gauge,
    shown: Mutex<HashMap<Key, Info>>,
}

impl Default for Metrics {
    fn default() -> Self {
        let mut metrics = Self {
            certificates: CertificateMetrics::default(),
            entities: EntityMetrics::default(),
            registry: Registry::default(),
            reconciles: Family::default(),
            seconds: ReconcileSeconds.new_metric(),
            errors: Family::default(),
            actions: Family::default(),
            status_writes: Counter::default(),
            skipped: Counter::default(),
            requests: Family::default(),
            operations: Family::new_with_constructor(OperationSeconds),
            leader: Gauge::default(),
            info: Family::default(),
            healthy: Family::default(),
            available: Family::default(),
            backup: Family::default(),
            brokers: Family::default(),
            streams: Gauge::default(),
            shown: Mutex::default(),
        };
        metrics.register_process();
        metrics.register_quorums();
        metrics
    }
}

impl Metrics {
    fn register_process(&mut self) {
        let registry = self.registry.sub_registry_with_prefix("dmq_operator");
        registry.register(
            "reconciles",
            "Number of reconciles, by result",
            self.reconciles.clone(),
        );
        registry.register(
            "reconciles_skipped",
            "Number of periodic reconciles skipped because the quorum was still at rest",
            self.skipped.clone(),
        );
        registry.register_with_unit(
            "reconcile_duration",
            "Duration of reconciles",
            Unit::Seconds,
            self.seconds.clone(),
        );
        registry.register(
            "reconcile_errors",
            "Number of failed reconciles, by reason",
            self.errors.clone(),
        );
        registry.register(
            "actions",
            "Number of actions executed, by action",
            self.actions.clone(),
        );
        registry.register(
            "status_writes",
            "Number of status updates",
            self.status_writes.clone(),
        );
        registry.register(
            "api_requests",
            "Number of Kubernetes API requests, by status code (`none` if there was no response)",
            self.requests.clone(),
        );
        registry.register_with_unit(
            "operation",
            "Duration of disruptive operations",
            Unit::Seconds,
            self.operations.clone(),
        );
        registry.register(
            "leader",
            "1 if this operator replica is the leader",
            self.leader.clone(),
        );
        registry.register(
            "event_streams",
            "Number of nodes whose event stream the operator follows",
            self.streams.clone(),
        );
    }

    fn register_quorums(&mut self) {
        let registry = &mut self.registry;
        self.certificates.register(registry);
        self.entities.register(registry);
        registry.register(
            "dmq_backup_healthy",
            "0 if the BackupHealthy condition is False",
            self.backup.clone(),
        );
        registry.register(
            "dmq_broker_pods_condition",
            "1 if this condition about the pods of Kafka brokers is True",
            self.brokers.clone(),
        );
        registry.register(
            "dmq_cluster_info",
            "Leader, term, phase and version of a quorum",
            self.info.clone(),
        );
        registry.register(
            "dmq_quorum_healthy",
            "1 if every voter is up and within the lag limit",
            self.healthy.clone(),
        );
        registry.register(
            "dmq_quorum_available",
            "1 if the quorum has a confirmed leader",
            self.available.clone(),
        );
    }

    /// Records a reconcile. `failure` is the error reason, if it failed.
    pub fn record_reconcile(&self, took: Duration, failure: Option<&str>) {
        let result = if failure.is_some() { "error" } else { "ok" };
        let result = result.to_owned();
        self.reconciles.get_or_create(&Result { result }).inc();
        self.seconds.observe(took.as_secs_f64());
        if let Some(reason) = failure {
            let reason = reason.to_owned();
            self.errors.get_or_create(&Reason { reason }).inc();
        }
    }

    pub fn record_action(&self, action: &str) {
        let action = action.to_owned();
        self.actions.get_or_create(&Action { action }).inc();
    }

    pub fn status_written(&self) {
        self.status_writes.inc();
    }

    pub fn reconcile_skipped(&self) {
        self.skipped.inc();
    }

    /// Records a Kubernetes API request. `code` is `None` if there was no response.
    pub fn record_request(&self, code: Option<u16>) {
        let code = code.map_or_else(|| "none".to_owned(), |code| code.to_string());
        self.requests.get_or_create(&Code { code }).inc();
    }

    /// Records the duration of a disruptive operation.
    pub fn operation_ended(&self, operation: OperationType, took: Duration) {
        let operation = format!("{operation:?}");
        self.operations
            .get_or_create(&Operation { operation })
            .observe(took.as_secs_f64());
    }

    /// Records whether this replica is the leader.
    pub fn lead(&self, leads: bool) {
        self.leader.set(i64::from(leads));
    }

    /// Returns the gauge that counts event streams.
    pub fn streams(&self) -> Gauge {
        self.streams.clone()
    }

    /// Updates a quorum's metrics from its status.
    pub fn show(&self, key: &Key, status: &DmqMetadataClusterStatus) {
        self.show_brokers(key, status);
        let info = info(key, status);
        let mut shown = self.shown.lock().unwrap_or_else(PoisonError::into_inner);
        let before = shown.insert(key.clone(), info.clone());
        if let Some(before) = before.filter(|before| before != &info) {
            self.info.remove(&before);
        }
        self.info.get_or_create(&info).set(1);
        let is_true = |type_: &str| {
            let condition = status.condition(type_);
            i64::from(condition.is_some_and(|condition| condition.status == "True"))
        };
        if status.phase == Some(Phase::Hibernated) {
            // Drop the series, because a value of 0 would fire alerts.
            self.healthy.remove(&object(key));
            self.available.remove(&object(key));
            return;
        }
        let healthy = self.healthy.get_or_create_owned(&object(key));
        healthy.set(is_true(QUORUM_HEALTHY));
        let available = self.available.get_or_create_owned(&object(key));
        available.set(is_true(AVAILABLE));
    }

    fn show_brokers(&self, key: &Key, status: &DmqMetadataClusterStatus) {
        for condition in brokers::CONDITIONS {
            let Object { namespace, name } = object(key);
            let labels = BrokerLabels {
                namespace,
                name,
                condition,
            };
            if let Some(found) = status.condition(condition) {
                self.brokers
                    .get_or_create(&labels)
                    .set(i64::from(found.status == "True"));
            } else {
                self.brokers.remove(&labels);
            }
        }
    }

    /// Exports the `BackupHealthy` condition. The backup controller writes it, so it must be read
    /// from the stored status.
    pub fn show_backups(&self, key: &Key, stored: Option<&DmqMetadataClusterStatus>) {
        if let Some(condition) = stored.and_then(|status| status.condition(BACKUP_HEALTHY)) {
            let healthy = self.backup.get_or_create_owned(&object(key));
            healthy.set(i64::from(condition.status != "False"));
        } else {
            self.backup.remove(&object(key));
        }
    }

    /// Removes all series of a custom resource.
    pub fn forget(&self, key: &Key) {
        self.certificates.forget(key);
        self.show_brokers(key, &DmqMetadataClusterStatus::default());
        self.backup.remove(&object(key));
        let mut shown = self.shown.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(info) = shown.remove(key) {
            self.info.remove(&info);
        }
        self.healthy.remove(&object(key));
        self.available.remove(&object(key));
    }

    /// Encodes all metrics in the text exposition format.
    pub fn text(&self) -> String {
        let mut text = String::new();
        // Writing to a String cannot fail.
        let _ = encode(&mut text, &self.registry);
        text
    }
}

fn object(key: &Key) -> Object {
    Object {
        namespace: key.namespace.clone(),
        name: key.name.clone(),
    }
}

fn info(key: &Key, status: &DmqMetadataClusterStatus) -> Info {
    let leader = status.leader.as_ref();
    Info {
        namespace: key.namespace.clone(),
        name: key.name.clone(),
        cluster_id: status.cluster_id.clone().unwrap_or_default(),
        leader: leader.map_or_default(|leader| leader.pod_name.clone()),
        term: status.term.map_or_default(|term| term.to_string()),
        phase: status.phase.map_or_default(|phase| format!("{phase:?}")),
        version: status.version.clone().unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    mod manual;

    use super::*;

    #[test]
    fn quorum_metrics_are_removed_with_the_resource() {
        let metrics = Metrics::default();
        let key = Key {
            namespace: "n".to_owned(),
            name: "meta".to_owned(),
        };
        for term in [1, 2] {
            let status = DmqMetadataClusterStatus {
                term: Some(term),
                ..DmqMetadataClusterStatus::default()
            };
            metrics.show(&key, &status);
        }
        let text = metrics.text();
        assert!(
            text.contains("term=\"2\"") && !text.contains("term=\"1\""),
            "{text}"
        );
        assert!(
            text.contains("dmq_quorum_healthy{namespace=\"n\",name=\"meta\"} 0"),
            "{text}"
        );
        metrics.forget(&key);
        assert!(!metrics.text().contains("name=\"meta\""));
    }

    #[test]
    fn reconciles_and_requests_are_counted() {
        let metrics = Metrics::default();
        metrics.record_reconcile(Duration::from_millis(20), None);
        metrics.record_reconcile(Duration::from_millis(20), Some("conflict"));
        metrics.record_request(Some(409));
        metrics.record_request(None);
        let text = metrics.text();
        for line in [
            "dmq_operator_reconciles_total{result=\"ok\"} 1",
            "dmq_operator_reconcile_errors_total{reason=\"conflict\"} 1",
            "dmq_operator_api_requests_total{code=\"409\"} 1",
            "dmq_operator_api_requests_total{code=\"none\"} 1",
            "dmq_operator_reconcile_duration_seconds_count 2",
        ] {
            assert!(text.contains(line), "{line} not found in\n{text}");
        }
    }
}
