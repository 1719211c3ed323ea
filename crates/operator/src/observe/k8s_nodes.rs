//! Reads whether the pods' Kubernetes nodes are ready and schedulable.

use std::collections::{BTreeMap, BTreeSet};

use dmq_crd::{PodSettings, Reason};
use futures::future::join_all;
use k8s_openapi::api::core::v1::{Node, NodeSelector, Taint, Toleration};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};

use super::affinity;
use crate::convert::in_one_line;
use crate::error::kubernetes;
use crate::observed::{K8sNodeState, Observed, Problem};

/// Users add this taint to a permanently failed node. Kubernetes then deletes its pods and detaches
/// its volumes.
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
/// Every cordoned node has this taint. It is ignored here, because it duplicates
/// `spec.unschedulable`.
const UNSCHEDULABLE: &str = "node.kubernetes.io/unschedulable";
/// Maximum number of Kubernetes nodes to list. Finding one schedulable node is enough.
pub(super) const LISTED_MAX: u32 = 200;

/// Kubernetes nodes by name. `None` means that the node no longer exists.
pub(super) type K8sNodes = BTreeMap<String, Option<Node>>;

/// The Kubernetes nodes to read.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NodeQuery {
    /// The nodes that host the pods.
    names: BTreeSet<String>,
    /// Whether to list other nodes too, because some pods share a node.
    others: bool,
}

/// Decides which Kubernetes nodes to read for a quorum.
pub(super) fn wanted(observed: &Observed) -> NodeQuery {
    let names = observed.pods.keys();
    let names = names.filter_map(|ordinal| observed.k8s_node_name(*ordinal));
    NodeQuery {
        names: names.map(str::to_owned).collect(),
        others: has_colocated_pods(observed),
    }
}

/// Whether at least two pods run on the same Kubernetes node.
pub(crate) fn has_colocated_pods(observed: &Observed) -> bool {
    let mut seen = BTreeSet::new();
    let mut k8s_nodes = observed.pods.values().filter_map(|pod| pod.node.as_ref());
    !k8s_nodes.all(|k8s_node| seen.insert(k8s_node))
}

/// Reads the Kubernetes nodes. Unreadable ones are skipped, because RBAC may not grant access.
pub(super) async fn read(client: &Client, wanted: NodeQuery) -> K8sNodes {
    let api: &Api<Node> = &Api::all(client.clone());
    let by_name = join_all(wanted.names.into_iter().map(|name| async move {
        let found = api.get_opt(&name).await;
        let found = found.inspect_err(|error| log_read_error(&name, error));
        Some((name, found.ok()?))
    }));
    let others = async {
        if !wanted.others {
            return Vec::new();
        }
        // Include unschedulable nodes, so that a change to them triggers a reconcile.
        let some = ListParams::default().limit(LISTED_MAX);
        let listed = api.list(&some).await;
        let listed = listed.inspect_err(|error| log_read_error("all", error));
        listed.map_or_default(|listed| listed.items)
    };
    let (by_name, others) = tokio::join!(by_name, others);
    let others = others.into_iter().map(|node| (node.name_any(), Some(node)));
    others.chain(by_name.into_iter().flatten()).collect()
}

fn log_read_error(name: &str, error: &kube::Error) {
    tracing::debug!(
        name,
        error = kubernetes(error),
        "failed to read Kubernetes node"
    );
}

/// Adds the Kubernetes nodes to the observation. A node that is not ready or was deleted is
/// reported as the problem of its unready or unresponsive pods.
pub(super) fn record(observed: &mut Observed, found: &K8sNodes) {
    let pod = &observed.cluster.spec.pod;
    let states = found.iter();
    let states = states.map(|(name, node)| (name.clone(), state(node.as_ref(), pod)));
    observed.k8s_nodes = states.collect();
    for (ordinal, pod) in &mut observed.pods {
        let is_absent = !pod.ready || !observed.members.contains_key(ordinal);
        let k8s_node = pod.node.as_ref().filter(|_| is_absent);
        let problem = k8s_node.and_then(|name| problem_of(name, found.get(name)?.as_ref()));
        pod.problem = problem.or(pod.problem.take());
    }
}

fn state(node: Option<&Node>, pod: &PodSettings) -> K8sNodeState {
    let Some(node) = node else {
        return K8sNodeState::Gone;
    };
    let spec = node.spec.as_ref();
    let taints = spec.and_then(|spec| spec.taints.as_deref());
    let taints = taints.unwrap_or_default();
    let repels = |taint: &Taint| {
        let is_strict = ["NoSchedule", "NoExecute"].contains(&taint.effect.as_str());
        let mut tolerations = pod.tolerations.iter();
        is_strict
            && taint.key != UNSCHEDULABLE
            && !tolerations.any(|toleration| tolerates(toleration, taint))
    };
    let is_cordoned = spec.is_some_and(|spec| spec.unschedulable == Some(true));
    let labels = node.labels();
    let mut selector = pod.node_selector.iter();
    let is_selected = selector.all(|(key, value)| labels.get(key) == Some(value))
        && required_affinity(pod).is_none_or(|required| affinity::selects(required, node));
    if taints.iter().any(|taint| taint.key == OUT_OF_SERVICE) {
        K8sNodeState::Gone
    } else if why_not_ready(node).is_some() {
        K8sNodeState::Unreachable
    } else if is_cordoned || !is_selected || taints.iter().any(repels) {
        K8sNodeState::Unschedulable
    } else {
        K8sNodeState::Schedulable
    }
}

fn required_affinity(pod: &PodSettings) -> Option<&NodeSelector> {
    let affinity = pod.affinity.as_ref()?.node_affinity.as_ref()?;
    let required = &affinity.required_during_scheduling_ignored_during_execution;
    required.as_ref()
}

/// Applies Kubernetes' matching rules, in which an empty key or effect matches any taint.
fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    let is_open = |text: &Option<String>| text.as_ref().is_none_or(String::is_empty);
    let has_key = is_open(&toleration.key) || toleration.key.as_ref() == Some(&taint.key);
    let has_effect =
        is_open(&toleration.effect) || toleration.effect.as_ref() == Some(&taint.effect);
    let is_any = toleration.operator.as_deref() == Some("Exists");
    let value = |text: &Option<String>| text.clone().unwrap_or_default();
    has_key && has_effect && (is_any || value(&toleration.value) == value(&taint.value))
}

/// Returns the message of a node's `Ready` condition if the node is not ready.
pub(super) fn why_not_ready(node: &Node) -> Option<&str> {
    let conditions = node.status.as_ref()?.conditions.as_ref()?;
    let ready = conditions.iter().find(|one| one.type_ == "Ready")?;
    (ready.status != "True").then(|| ready.message.as_deref().unwrap_or_default())
}

fn problem_of(name: &str, node: Option<&Node>) -> Option<Problem> {
    let Some(node) = node else {
        let message = format!("the Kubernetes node {name} no longer exists");
        return Some(Problem::new(Reason::NodeGone, message));
    };
    let why = why_not_ready(node)?;
    let message = format!("the Kubernetes node {name} is NotReady: {why}");
    Some(in_one_line(Reason::NodeNotReady, &message))
}

#[cfg(test)]
mod tests;
