//! Filters the watch of Kubernetes nodes. Every kubelet rewrites its status every few minutes,
//! which must not reconcile the quorums on its node.

use std::collections::HashMap;

use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt as _;
use kube::runtime::watcher::Event;
use serde_json::json;

use crate::desired::digest;

#[derive(Debug, Default)]
pub(super) struct NodeChanges {
    /// A digest of each node's labels, spec and readiness, by name.
    known: HashMap<String, String>,
}

impl NodeChanges {
    /// Returns the node if it was added or deleted, or has changed in a way that affects pods.
    pub(super) fn changed(&mut self, event: Event<Node>) -> Option<Node> {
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
