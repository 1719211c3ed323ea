//! Tests for classifying Kubernetes nodes.

use serde_json::{Value, json};

use super::*;
use crate::fixture::observation;

fn k8s_node(ready: &str, spec: &Value) -> Node {
    let node: Value = json!({
        "metadata": {"name": "worker-1", "labels": {"disk": "ssd"}},
        "spec": spec,
        "status": {"conditions": [
            {"type": "Ready", "status": ready, "message": "Kubelet stopped posting node status."},
        ]},
    });
    serde_json::from_value(node).unwrap()
}

fn tainted(key: &str, effect: &str) -> Node {
    let taint = json!({"key": key, "value": "yes", "effect": effect});
    k8s_node("True", &json!({"taints": [taint]}))
}

fn pod(settings: Value) -> PodSettings {
    serde_json::from_value(settings).unwrap()
}

#[test]
fn node_is_schedulable_unless_cordoned_tainted_unready_or_deleted() {
    let any = pod(json!({}));
    let state = |node: &Node| state(Some(node), &any);
    assert_eq!(
        state(&k8s_node("True", &json!({}))),
        K8sNodeState::Schedulable
    );
    let cordoned = k8s_node("True", &json!({"unschedulable": true}));
    assert_eq!(state(&cordoned), K8sNodeState::Unschedulable);
    assert_eq!(
        state(&k8s_node("Unknown", &json!({}))),
        K8sNodeState::Unreachable
    );
    let drained = tainted("ToBeDeletedByClusterAutoscaler", "NoSchedule");
    assert_eq!(state(&drained), K8sNodeState::Unschedulable);
    let avoided = tainted("busy", "PreferNoSchedule");
    assert_eq!(state(&avoided), K8sNodeState::Schedulable);
    assert_eq!(
        state(&tainted(OUT_OF_SERVICE, "NoExecute")),
        K8sNodeState::Gone
    );
    assert_eq!(super::state(None, &any), K8sNodeState::Gone);
}

#[test]
fn node_state_respects_tolerations_and_node_selector() {
    let ours = tainted("dedicated", "NoSchedule");
    for toleration in [
        json!({"operator": "Exists"}),
        json!({"key": "dedicated", "operator": "Exists"}),
        json!({"key": "dedicated", "value": "yes", "effect": "NoSchedule"}),
    ] {
        let pod = pod(json!({"tolerations": [toleration]}));
        assert_eq!(
            state(Some(&ours), &pod),
            K8sNodeState::Schedulable,
            "{pod:?}"
        );
    }
    for toleration in [
        json!({"key": "dedicated"}),
        json!({"key": "other", "operator": "Exists"}),
        json!({"key": "dedicated", "value": "yes", "effect": "NoExecute"}),
    ] {
        let pod = pod(json!({"tolerations": [toleration]}));
        assert_eq!(
            state(Some(&ours), &pod),
            K8sNodeState::Unschedulable,
            "{pod:?}"
        );
    }
    let node = k8s_node("True", &json!({}));
    let selecting = |disk: &str| pod(json!({"nodeSelector": {"disk": disk}}));
    assert_eq!(
        state(Some(&node), &selecting("ssd")),
        K8sNodeState::Schedulable
    );
    assert_eq!(
        state(Some(&node), &selecting("hdd")),
        K8sNodeState::Unschedulable
    );
}

#[test]
fn node_state_respects_required_node_affinity() {
    let node = k8s_node("True", &json!({}));
    for (disk, expected) in [
        ("ssd", K8sNodeState::Schedulable),
        ("hdd", K8sNodeState::Unschedulable),
    ] {
        let rule = json!({"key": "disk", "operator": "In", "values": [disk]});
        let terms = json!({"nodeSelectorTerms": [{"matchExpressions": [rule]}]});
        let affinity = json!({"requiredDuringSchedulingIgnoredDuringExecution": terms});
        let pod = pod(json!({"affinity": {"nodeAffinity": affinity}}));
        assert_eq!(state(Some(&node), &pod), expected);
    }
}

#[test]
fn failed_node_is_reported_as_the_pod_problem() {
    let problem_with = |node: Option<Node>| {
        let mut observed = observation([true, true, false]).state;
        for pod in observed.pods.values_mut() {
            pod.node = Some("worker-1".to_owned());
        }
        assert!(
            wanted(&observed).others,
            "all pods share one Kubernetes node"
        );
        record(
            &mut observed,
            &BTreeMap::from([("worker-1".to_owned(), node)]),
        );
        let problem = observed.pods[&2].problem.as_ref();
        problem.map(|problem| format!("{}: {}", problem.reason, problem.message))
    };
    assert_eq!(problem_with(Some(k8s_node("True", &json!({})))), None);
    let silent = problem_with(Some(k8s_node("Unknown", &json!({})))).unwrap();
    let expected = "NodeNotReady: the Kubernetes node worker-1 is NotReady: Kubelet stopped";
    assert!(silent.starts_with(expected), "{silent}");
    let gone = problem_with(None).unwrap();
    assert_eq!(
        gone,
        "NodeGone: the Kubernetes node worker-1 no longer exists"
    );
}

#[test]
fn unscheduled_pod_falls_back_to_its_last_known_node() {
    let mut observed = observation([true, true, false]).state;
    assert_eq!(wanted(&observed).names, BTreeSet::new());
    let status = json!({"members": [
        {"id": 3, "directoryId": "d", "podName": "meta-2", "role": "Follower", "machine": "worker-3"},
    ]});
    let mut cluster = dmq_crd::DmqMetadataCluster::clone(&observed.cluster);
    cluster.status = Some(serde_json::from_value(status).unwrap());
    observed.cluster = std::sync::Arc::new(cluster);
    assert_eq!(
        wanted(&observed).names,
        BTreeSet::from(["worker-3".to_owned()])
    );
    record(
        &mut observed,
        &BTreeMap::from([("worker-3".to_owned(), None)]),
    );
    assert_eq!(observed.k8s_node(2), Some(K8sNodeState::Gone));
    assert_eq!(observed.k8s_node(1), None);
}
