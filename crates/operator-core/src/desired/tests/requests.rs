//! Tests for the default resource requests. The golden files cover quorums without them.

use dmq_crd::DmqMetadataCluster;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Pod, PodSpec};
use serde_json::{Value, json};

use super::super::{Defaults, Desired, has_default_requests};
use super::create_once::identity;
use super::{CASES, cluster, settings};
use crate::observed::Recovery;

fn stateful_set(cluster: &DmqMetadataCluster, has_defaults: bool) -> StatefulSet {
    let settings = settings();
    let desired = Desired::new(cluster, &settings, "dmq");
    desired
        .with_defaults(Defaults {
            requests: has_defaults,
            ..Defaults::default()
        })
        .stateful_set(3)
}

fn pod_spec(set: &StatefulSet) -> PodSpec {
    set.spec.clone().unwrap().template.spec.unwrap()
}

/// Returns the resources of a new quorum's containers, by name.
fn resources(cluster: &DmqMetadataCluster) -> Value {
    let pod = pod_spec(&stateful_set(cluster, true));
    let all = pod.init_containers.iter().flatten().chain(&pod.containers);
    all.map(|it| (it.name.clone(), json!(it.resources)))
        .collect()
}

#[test]
fn new_quorum_has_requests_on_every_container() {
    assert!(has_default_requests(None, None, &[]));
    let node = json!({"requests": {"cpu": "100m", "memory": "256Mi"}});
    let postgres = json!({"requests": {"cpu": "25m", "memory": "128Mi"}});
    assert_eq!(
        resources(&cluster("minimal")),
        json!({"format": node, "dmq-metadata": node, "postgres": postgres})
    );
}

#[test]
fn default_applies_only_to_a_resource_without_request_or_limit() {
    let limits = json!({"limits": {"cpu": "50m", "memory": "1Gi"}});
    for (given, expected) in [
        (
            json!({}),
            json!({"requests": {"cpu": "100m", "memory": "256Mi"}}),
        ),
        (
            json!({"limits": {"memory": "32Mi"}}),
            json!({"limits": {"memory": "32Mi"}, "requests": {"cpu": "100m"}}),
        ),
        (
            json!({"requests": {"cpu": "0"}}),
            json!({"requests": {"cpu": "0", "memory": "256Mi"}}),
        ),
        (limits.clone(), limits),
    ] {
        let mut cluster = cluster("minimal");
        cluster.spec.pod.resources = serde_json::from_value(given).unwrap();
        assert_eq!(resources(&cluster)["dmq-metadata"], expected);
    }
    let explicit = cluster("everything");
    assert_eq!(
        stateful_set(&explicit, true),
        stateful_set(&explicit, false)
    );
}

#[test]
fn decision_outlives_the_stateful_set_and_a_recovery() {
    let cluster = cluster("minimal");
    let settings = settings();
    let recovery = Recovery {
        number: 2,
        survivor: 0,
        former_claims: Vec::new(),
        rebuilt_from: None,
    };
    for has_defaults in [false, true] {
        let desired = Desired::new(&cluster, &settings, "dmq").with_defaults(Defaults {
            requests: has_defaults,
            ..Defaults::default()
        });
        let edited = stateful_set(&cluster, !has_defaults);
        for record in [
            desired.identity_config_map(&identity()),
            desired.recovery_config_map(&identity(), &recovery),
        ] {
            for set in [None, Some(&edited)] {
                assert_eq!(has_default_requests(Some(&record), set, &[]), has_defaults);
            }
        }
    }
}

#[test]
fn lost_identity_does_not_change_the_pods() {
    let mut node_only = cluster("minimal");
    node_only.spec.pod.resources = cluster("everything").spec.pod.resources;
    for cluster in CASES.into_iter().map(cluster).chain([node_only]) {
        for had_defaults in [false, true] {
            let live = stateful_set(&cluster, had_defaults);
            let orphan = Pod {
                spec: Some(pod_spec(&live)),
                ..Pod::default()
            };
            for has_defaults in [
                has_default_requests(None, Some(&live), &[]),
                has_default_requests(None, None, &[orphan]),
            ] {
                assert_eq!(stateful_set(&cluster, has_defaults), live);
            }
        }
    }
}
