//! Objects for the Prometheus Operator.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rule::bounded_map;

/// Objects for the Prometheus Operator. They have the name of the quorum.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct Monitoring {
    /// Create a `PodMonitor` for the nodes.
    pub pod_monitor: bool,
    /// Create a `PrometheusRule` with the alerts. The alerts select the job `<namespace>/<name>`.
    pub prometheus_rule: bool,
    /// Seconds between two scrapes, 1 to 120.
    #[schemars(range(min = 1, max = 120))]
    pub interval_seconds: i32,
    /// Labels of both objects, such as the label `release` that a Prometheus selects by.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(transform = bounded_map::<32, 63>)]
    pub labels: BTreeMap<String, String>,
}

impl Default for Monitoring {
    fn default() -> Self {
        Self {
            pod_monitor: true,
            prometheus_rule: true,
            interval_seconds: 30,
            labels: BTreeMap::new(),
        }
    }
}
