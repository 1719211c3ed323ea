//! Builds the PodDisruptionBudget of the brokers.
//!
//! One budget covers every StatefulSet, so the API server admits one eviction at a time, even
//! while the operator is away. For the same reason it exempts only one broken pod at a time: the
//! exemption outlasts the pod's recovery if the operator leaves.

use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::{self, annotation, label};
use jiff::Timestamp;
use kube::{Resource as _, ResourceExt as _};
use serde_json::{Value, json};

use super::{ObservedBrokers, Stops};

/// Kubernetes sets this on the pods of a StatefulSet.
const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";
/// How long each of several broken pods is exempt. `kubectl drain` retries every five seconds.
const TURN_SECONDS: i64 = 15;

/// Returns `None` if there must be no budget. Kubernetes evicts no pod that two of them select.
pub fn budget(
    cluster: &DmqMetadataCluster,
    observed: &ObservedBrokers,
    stops: &Stops<'_>,
    now: Timestamp,
) -> Option<Value> {
    let pods = observed.managed().count();
    if pods == 0 || observed.other_budget.is_some() {
        return None;
    }
    let turn = usize::try_from(now.as_second() / TURN_SECONDS).unwrap_or_default();
    let exempt = stops.broken.get(turn % stops.broken.len().max(1));
    let min_available = pods - usize::from(exempt.is_some() || stops.obstacle.is_none());
    let mut selector = json!({
        "matchLabels": {label::BROKER_OF: cluster.instance(), label::SAFE_STOP: "true"},
    });
    if let Some(pod) = exempt {
        selector["matchExpressions"] =
            json!([{"key": POD_NAME, "operator": "NotIn", "values": [pod.name_any()]}]);
    }
    let mut metadata = json!({
        "name": names::broker_budget(cluster.instance()),
        "ownerReferences": [cluster.controller_owner_ref(&())?],
    });
    if let Some(view) = &observed.controller {
        let used = view.load.iter().filter(|it| it.replicas > 0);
        let ids: Vec<String> = used.map(|it| it.id.to_string()).collect();
        metadata["annotations"] = json!({annotation::BROKERS_WITH_REPLICAS: ids.join(",")});
    }
    Some(json!({
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": metadata,
        "spec": {"minAvailable": min_available, "selector": selector},
    }))
}
