//! Tests for converting pods, PVCs and the StatefulSet.

use serde_json::{Value, json};

use super::*;

fn live_pod(name: &str, owner: &str, patch: &Value) -> core::Pod {
    let mut pod = json!({
        "metadata": {
            "name": name, "uid": format!("uid-of-{name}"), "resourceVersion": "17",
            "creationTimestamp": "2026-11-23T07:00:00Z",
            "labels": {"controller-revision-hash": "meta-abc", "dmq.io/controller": "true"},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "meta", "uid": owner, "controller": true}],
        },
        "spec": {"containers": [], "nodeName": "worker-1"},
        "status": {"phase": "Running", "podIP": "10.1.0.7", "conditions": [
            {"type": "Ready", "status": "True", "lastTransitionTime": "2026-11-23T07:01:00Z"},
        ]},
    });
    for (key, value) in patch.as_object().into_iter().flatten() {
        pod[key] = value.clone();
    }
    serde_json::from_value(pod).unwrap()
}

#[test]
fn pods_of_another_stateful_set_are_ignored() {
    let ours = live_pod("meta-2", "set", &json!({}));
    let foreign = live_pod("meta-1", "another", &json!({}));
    let found = pods(&[ours, foreign], "set");
    assert_eq!(found.keys().copied().collect::<Vec<_>>(), [2]);
    let pod = &found[&2];
    assert_eq!(pod.ip.as_deref(), Some("10.1.0.7"));
    assert_eq!(pod.node.as_deref(), Some("worker-1"));
    assert_eq!(pod.revision.as_deref(), Some("meta-abc"));
    assert_eq!(pod.resource_version, "17");
    assert!(pod.ready && pod.labelled_controller && !pod.terminating);
    assert_eq!(
        pod.ready_since,
        Some("2026-11-23T07:01:00Z".parse().unwrap())
    );
    assert_eq!(pod.created, "2026-11-23T07:00:00Z".parse().unwrap());
}

#[test]
fn start_time_is_that_of_the_node_container() {
    let started = "2026-11-23T07:02:00Z";
    let with_running = |name: &str| {
        let container = json!({"name": name, "state": {"running": {"startedAt": started}}});
        let patch = json!({"status": {"containerStatuses": [container]}});
        pods(&[live_pod("meta-0", "set", &patch)], "set")[&0].running_since
    };
    assert_eq!(with_running(NODE), Some(started.parse().unwrap()));
    assert_eq!(with_running("proxy"), None);
}

#[test]
fn orphaned_pods_are_included() {
    let left = |name: &str| {
        let mut pod = live_pod(name, "", &json!({}));
        pod.metadata.owner_references = None;
        let labels = pod.metadata.labels.get_or_insert_default();
        labels.insert(label::INSTANCE.to_owned(), "meta".to_owned());
        pod
    };
    let live = [
        left("meta-1"),
        left("shell-2"),
        live_pod("meta-0", "before", &json!({})),
    ];
    for owner in ["", "next"] {
        let found = pods(&live, owner);
        assert_eq!(found.keys().copied().collect::<Vec<_>>(), [1]);
    }
}

#[test]
fn pending_pod_has_no_ip_and_is_not_ready() {
    let fresh = live_pod(
        "meta-0",
        "set",
        &json!({"spec": {"containers": []}, "status": {"phase": "Pending", "conditions": [
            {"type": "Ready", "status": "False", "lastTransitionTime": "2026-11-23T07:01:00Z"},
        ]}}),
    );
    let pod = &pods(&[fresh], "set")[&0];
    assert_eq!((pod.ip.as_ref(), pod.node.as_ref()), (None, None));
    assert!(!pod.ready);
    assert_eq!(pod.ready_since, None);
}

#[test]
fn target_revision_is_unknown_until_the_generation_is_observed() {
    let set = |observed: i64| {
        let live = json!({
            "metadata": {"name": "meta", "uid": "set", "generation": 3},
            "spec": {"replicas": 3, "selector": {}, "template": {}, "serviceName": "meta-raft", "volumeClaimTemplates": [
                {"metadata": {"name": "log"}, "spec": {"resources": {"requests": {"storage": "1Gi"}}}},
                {"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": "2Gi"}}}},
            ]},
            "status": {"replicas": 3, "observedGeneration": observed, "updateRevision": "meta-new"},
        });
        stateful_set(&serde_json::from_value(live).unwrap())
    };
    let converted = set(3);
    assert_eq!(converted.target_revision(), Some("meta-new"));
    assert_eq!(converted.claim_sizes["log"], "1Gi");
    assert_eq!(converted.claim_sizes["data"], "2Gi");
    assert_eq!(set(2).target_revision(), None);
}

#[test]
fn pvcs_are_keyed_by_template_and_ordinal() {
    let claim = |name: &str, phase: &str| -> core::PersistentVolumeClaim {
        serde_json::from_value(json!({
            "metadata": {"name": name},
            "spec": {"storageClassName": "fast", "resources": {"requests": {"storage": "1Gi"}}},
            "status": {"phase": phase},
        }))
        .unwrap()
    };
    let live = [
        claim("log-my-meta-0", "Bound"),
        claim("data-my-meta-11", "Pending"),
        claim("unrelated", "Bound"),
        claim("log-my-meta-x", "Bound"),
    ];
    let found = claims(&live, "my-meta", &[]);
    assert_eq!(found.len(), 2);
    assert!(found[&("log".to_owned(), 0)].bound);
    let pending = &found[&("data".to_owned(), 11)];
    assert!(!pending.bound);
    assert_eq!(pending.storage_class.as_deref(), Some("fast"));
    assert_eq!(pending.size, "1Gi");
}

#[test]
fn pvcs_of_previous_owners_count_as_terminating() {
    let leaves = |owners: &[&str], live: &[&str]| {
        let reference = |uid: &&str| {
            let kind = if uid.starts_with("set") {
                "StatefulSet"
            } else {
                "DmqMetadataCluster"
            };
            json!({"apiVersion": "v1", "kind": kind, "name": "meta", "uid": uid})
        };
        let owners: Vec<Value> = owners.iter().map(reference).collect();
        let claim = json!({"metadata": {"name": "log-meta-0", "ownerReferences": owners}});
        let claim: core::PersistentVolumeClaim = serde_json::from_value(claim).unwrap();
        let live: Vec<String> = live.iter().map(|uid| (*uid).to_owned()).collect();
        claims(&[claim], "meta", &live)[&("log".to_owned(), 0)].terminating
    };
    assert!(!leaves(&[], &["object"]), "retained PVCs have no owner");
    assert!(!leaves(&["object"], &["object"]));
    assert!(leaves(&["earlier"], &["object"]));
    // Older releases made the StatefulSet the owner.
    assert!(!leaves(&["set"], &["object", "set"]));
    assert!(leaves(&["set-before"], &["object", "set"]));
    assert!(leaves(&["set"], &["object"]));
    assert!(!leaves(&["set-before", "object"], &["object"]));
}

#[test]
fn pvc_reports_its_first_uid_and_the_node_it_was_provisioned_for() {
    let annotations =
        json!({"dmq.io/first-uid": "first", "volume.kubernetes.io/selected-node": "worker-1"});
    let claim =
        json!({"metadata": {"name": "log-meta-0", "uid": "restored", "annotations": annotations}});
    let found = claims(&[serde_json::from_value(claim).unwrap()], "meta", &[]);
    let claim = &found[&("log".to_owned(), 0)];
    assert_eq!((&*claim.uid, &*claim.first_uid), ("restored", "first"));
    assert_eq!(claim.provisioned_for.as_deref(), Some("worker-1"));
}

#[test]
fn pvc_reports_its_cluster_id() {
    let claim =
        json!({"metadata": {"name": "log-meta-0", "annotations": {"dmq.io/cluster-id": "orders"}}});
    let claim: core::PersistentVolumeClaim = serde_json::from_value(claim).unwrap();
    let found = claims(&[claim], "meta", &[]);
    let id = found[&("log".to_owned(), 0)].cluster_id.as_deref();
    assert_eq!(id, Some("orders"));
}

#[test]
fn terminated_pod_has_no_ip() {
    let ended = live_pod(
        "meta-0",
        "set",
        &json!({"status": {"phase": "Failed", "podIP": "10.1.0.7"}}),
    );
    assert_eq!(pods(&[ended], "set")[&0].ip, None);
}

#[test]
fn config_maps_mounted_by_pods_or_the_template_count_as_in_use() {
    let mounting = |name: &str| json!({"volumes": [{"name": "config", "configMap": {"name": name}}], "containers": []});
    let old = live_pod("meta-0", "set", &json!({"spec": mounting("old")}));
    let task = live_pod("meta-task", "", &json!({"spec": mounting("of-a-task")}));
    let set = json!({"spec": {"selector": {}, "serviceName": "meta", "template": {"spec": mounting("new")}}});
    let set = serde_json::from_value(set).unwrap();
    let found = mounted_config_maps([&old, &task].into_iter(), Some(&set));
    assert_eq!(Vec::from_iter(found), ["new", "of-a-task", "old"]);
}

#[test]
fn restart_annotation_counts_as_lost_if_only_the_pods_have_it() {
    let annotated = |at: &str| json!({"annotations": {KUBECTL_RESTARTED_AT: at}});
    let pod = |at: &str| {
        let mut pod = live_pod("meta-0", "set", &json!({}));
        pod.metadata.annotations = Some([(KUBECTL_RESTARTED_AT.to_owned(), at.to_owned())].into());
        pod
    };
    let set = |meta: Value| {
        let template = json!({"metadata": meta, "spec": {"containers": []}});
        let set = json!({"spec": {"selector": {}, "serviceName": "meta", "template": template}});
        serde_json::from_value::<apps::StatefulSet>(set).unwrap()
    };
    let pods = [pod("2026-12-20"), pod("2026-12-21")];
    let last = Some("2026-12-21".to_owned());
    assert_eq!(lost_restart_annotation(&pods, None), last);
    assert_eq!(lost_restart_annotation(&pods, Some(&set(json!({})))), last);
    let newer = set(annotated("2026-12-22"));
    assert_eq!(lost_restart_annotation(&pods, Some(&newer)), None);
}

#[test]
fn restarted_container_keeps_its_last_crash_until_the_pod_has_been_ready() {
    let crash = |restarts: i32, unready_since: &str| {
        let container = json!({
            "name": NODE, "ready": false, "restartCount": restarts,
            "state": {"running": {"startedAt": "2026-11-23T07:02:00Z"}},
            "lastState": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}},
        });
        let ready =
            json!({"type": "Ready", "status": "False", "lastTransitionTime": unready_since});
        let patch = json!({"status": {"conditions": [ready], "containerStatuses": [container]}});
        let found = pods(&[live_pod("meta-0", "set", &patch)], "set");
        assert_eq!(found[&0].problem, None, "the node may be voting");
        found[&0].cause().map(|cause| cause.reason.to_string())
    };
    let (before, after) = ("2026-11-23T07:01:00Z", "2026-11-23T09:00:00Z");
    assert_eq!(crash(2, before).as_deref(), Some("OOMKilled"));
    assert_eq!(crash(1, before), None, "first crash");
    assert_eq!(crash(2, after), None, "Ready in the meantime");
}
