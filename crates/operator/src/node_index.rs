//! Maps Kubernetes nodes to the quorums that run on them, so that a node change reconciles each
//! affected quorum.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, PoisonError};

use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt as _;
use kube::runtime::watcher::Event;
use serde_json::json;

use crate::desired::digest;
use crate::key::Key;
use crate::observed::K8sNodeState;

/// The Kubernetes nodes of each quorum, as of its last reconcile. `None` stands for all of them.
#[derive(Debug, Default)]
pub struct Placements(Mutex<HashMap<Key, Option<Vec<String>>>>);

impl Placements {
    /// Replaces the Kubernetes nodes recorded for a quorum. If its pods share one, any other
    /// Kubernetes node could make room, including one that does not exist yet.
    pub fn record(
        &self,
        key: &Key,
        k8s_nodes: &BTreeMap<String, K8sNodeState>,
        is_colocated: bool,
    ) {
        let names = (!is_colocated).then(|| k8s_nodes.keys().cloned().collect());
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(key.clone(), names);
    }

    pub fn forget(&self, key: &Key) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.remove(key);
    }

    /// Returns the quorums that a change to this Kubernetes node affects.
    pub fn on(&self, k8s_node: &str) -> Vec<Key> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let has_pods = |k8s_nodes: &Vec<String>| k8s_nodes.iter().any(|one| one == k8s_node);
        let found = all
            .iter()
            .filter(|(_, k8s_nodes)| k8s_nodes.as_ref().is_none_or(has_pods));
        found.map(|(key, _)| key.clone()).collect()
    }
}

/// Filters the watch of Kubernetes nodes. Every kubelet rewrites its status every few minutes,
/// which must not reconcile the quorums on its node.
#[derive(Debug, Default)]
pub struct NodeChanges {
    /// A digest of each node's labels, spec and readiness, by name.
    known: HashMap<String, String>,
}

impl NodeChanges {
    /// Returns the node if it was added or deleted, or has changed in a way that affects pods.
    pub fn changed(&mut self, event: Event<Node>) -> Option<Node> {
        match event {
            Event::Apply(node) | Event::InitApply(node) => {
                let now = placement_digest(&node);
                let before = self.known.insert(node.name_any(), now.clone());
                (before != Some(now)).then_some(node)
            }
            Event::Delete(node) => {
                self.known.remove(&node.name_any());
                Some(node)
            }
            Event::Init | Event::InitDone => None,
        }
    }
}

fn placement_digest(node: &Node) -> String {
    let status = node.status.as_ref();
    let conditions = status.and_then(|status| status.conditions.as_ref());
    let ready = conditions.and_then(|all| all.iter().find(|one| one.type_ == "Ready"));
    let ready = ready.map(|ready| &ready.status);
    digest(&json!([node.metadata.labels, node.spec, ready]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kubernetes_node_maps_to_the_quorums_running_on_it() {
        let places = Placements::default();
        let key = |name: &str| Key {
            namespace: "n".to_owned(),
            name: name.to_owned(),
        };
        let k8s_nodes = |names: &[&str]| {
            let open = names
                .iter()
                .map(|name| ((*name).to_owned(), K8sNodeState::Schedulable));
            open.collect()
        };
        places.record(&key("a"), &k8s_nodes(&["one", "two"]), false);
        places.record(&key("b"), &k8s_nodes(&["two"]), false);
        assert_eq!(places.on("one"), [key("a")]);
        assert_eq!(places.on("two").len(), 2);
        places.record(&key("a"), &k8s_nodes(&["three"]), false);
        places.forget(&key("b"));
        assert!(places.on("one").is_empty() && places.on("two").is_empty());
        places.record(&key("crowded"), &k8s_nodes(&["one"]), true);
        assert_eq!(places.on("new"), [key("crowded")]);
    }

    #[test]
    fn kubelet_heartbeat_is_not_a_node_change() {
        let node = |ready: &str, minute: u8, is_cordoned: bool| -> Node {
            let beat = format!("2026-11-23T07:0{minute}:00Z");
            let ready = json!({"type": "Ready", "status": ready, "lastHeartbeatTime": beat});
            let node = json!({
                "metadata": {"name": "one", "resourceVersion": minute.to_string()},
                "spec": {"unschedulable": is_cordoned}, "status": {"conditions": [ready]},
            });
            serde_json::from_value(node).unwrap()
        };
        let mut changes = NodeChanges::default();
        for (event, is_change) in [
            (Event::InitApply(node("True", 0, false)), true),
            (Event::Apply(node("True", 1, false)), false),
            (Event::Apply(node("True", 2, true)), true),
            (Event::Apply(node("Unknown", 3, true)), true),
            (Event::Delete(node("Unknown", 3, true)), true),
            (Event::Apply(node("Unknown", 3, true)), true),
        ] {
            let what = format!("{event:?}");
            assert_eq!(changes.changed(event).is_some(), is_change, "{what}");
        }
    }
}
