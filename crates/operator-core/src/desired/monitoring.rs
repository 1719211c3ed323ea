//! Builds the Prometheus Operator resources for `spec.monitoring`.

use dmq_crd::Monitoring;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use serde_json::{Value, json};

use super::meta::Desired;
use super::node::MANAGEMENT;

/// The alert rules as written for use outside Kubernetes. Each quorum gets a copy with narrower
/// selectors.
const ALERTS: &str = include_str!("alerts.yaml");
/// The selector for node metrics in [`ALERTS`].
const NODE_SELECTOR: &str = r#"job=~"dmq-metadata.*""#;
/// The selector for the operator's metrics in [`ALERTS`].
const OPERATOR_SELECTOR: &str = r#"name=~".*""#;

/// Returns the `PodMonitor` and `PrometheusRule` API resources.
pub fn monitoring_kinds() -> [ApiResource; 2] {
    ["PodMonitor", "PrometheusRule"].map(|kind| {
        ApiResource::from_gvk(&GroupVersionKind::gvk("monitoring.coreos.com", "v1", kind))
    })
}

impl Desired<'_> {
    /// Returns the desired object for each of [`monitoring_kinds`], or `None` where it should not
    /// exist.
    pub fn monitoring(&self) -> [Option<DynamicObject>; 2] {
        let Some(settings) = &self.cluster.spec.monitoring else {
            return [None, None];
        };
        let [monitor, rule] = monitoring_kinds();
        // A hibernating quorum has no controller by design, so it must not alert.
        let has_alerts = settings.prometheus_rule && !self.cluster.spec.hibernate;
        [
            settings
                .pod_monitor
                .then(|| self.object(&monitor, settings, &self.scrapes(settings))),
            has_alerts.then(|| self.object(&rule, settings, &self.alerts())),
        ]
    }

    fn scrapes(&self, settings: &Monitoring) -> Value {
        let interval = format!("{}s", settings.interval_seconds);
        // Use the pod name as the instance label, because the IP address changes on every restart.
        let instance = json!({"action": "replace", "sourceLabels": ["__meta_kubernetes_pod_name"], "targetLabel": "instance"});
        json!({
            "selector": self.label_selector(),
            "podMetricsEndpoints": [{"port": MANAGEMENT, "interval": interval, "relabelings": [instance]}],
        })
    }

    fn alerts(&self) -> Value {
        let (namespace, name) = (self.namespace(), self.name());
        let text = ALERTS
            .replace(
                NODE_SELECTOR,
                &format!(r#"namespace="{namespace}",job="{namespace}/{name}""#),
            )
            .replace(
                OPERATOR_SELECTOR,
                &format!(r#"namespace="{namespace}",name="{name}""#),
            );
        // This cannot fail: a test parses the file, and Kubernetes names need no escaping.
        serde_yaml::from_str(&text).unwrap_or_default()
    }

    fn object(&self, kind: &ApiResource, settings: &Monitoring, spec: &Value) -> DynamicObject {
        let mut object = DynamicObject::new(self.name(), kind).data(json!({"spec": spec}));
        let mut labels = settings.labels.clone();
        labels.extend(self.labels());
        object.metadata = self.meta(self.name().to_owned());
        object.metadata.labels = Some(labels);
        object
    }
}
