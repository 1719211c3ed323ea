//! Tests for the owners and labels of retained PVCs, ConfigMaps and Secrets.

use std::collections::BTreeMap;

use dmq_crd::{DmqMetadataCluster, Retention};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use super::super::{Desired, first_uid};
use super::{CASES, cluster, settings};
use crate::observed::Identity;

fn with_policy(when_deleted: Retention) -> DmqMetadataCluster {
    let mut cluster = cluster("minimal");
    cluster.spec.storage.retention_policy.when_deleted = when_deleted;
    cluster
}

fn meta(value: &Value) -> ObjectMeta {
    serde_json::from_value(value.clone()).unwrap()
}

/// Returns the operator's patch for a PVC with the given metadata.
fn patch(cluster: &DmqMetadataCluster, live: &ObjectMeta) -> Option<Value> {
    let settings = settings();
    Desired::new(cluster, &settings, "orders").kept_patch(live)
}

/// Returns the metadata after applying the operator's patch.
fn patched(cluster: &DmqMetadataCluster, live: &ObjectMeta) -> ObjectMeta {
    let mut live = json!(live);
    let Some(patch) = patch(cluster, &meta(&live)) else {
        return meta(&live);
    };
    merge(&mut live, &patch["metadata"]);
    meta(&live)
}

/// Applies a JSON merge patch (RFC 7386).
fn merge(value: &mut Value, patch: &Value) {
    let Value::Object(changes) = patch else {
        *value = patch.clone();
        return;
    };
    if !value.is_object() {
        *value = json!({});
    }
    for (key, change) in changes {
        if change.is_null() {
            value.as_object_mut().unwrap().remove(key);
        } else {
            merge(&mut value[key], change);
        }
    }
}

/// Returns the metadata of a PVC from an earlier release. Kubernetes labelled it, and the `Delete`
/// policy made the StatefulSet its owner.
fn of_an_earlier_release(controller: Option<bool>) -> ObjectMeta {
    meta(&json!({
        "name": "log-meta-0", "resourceVersion": "7",
        "labels": {
            "app.kubernetes.io/name": "dmq-metadata", "app.kubernetes.io/instance": "meta",
            "app.kubernetes.io/managed-by": "dmq-operator", "app.kubernetes.io/component": "metadata", "team": "core",
        },
        "ownerReferences": [
            {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "meta", "uid": "set", "controller": controller},
        ],
    }))
}

fn owners(of: &ObjectMeta) -> Vec<&str> {
    let owners = of.owner_references.iter().flatten();
    owners.map(|owner| owner.kind.as_str()).collect()
}

#[test]
fn stateful_set_always_retains_pvcs() {
    let settings = settings();
    for policy in [Retention::Retain, Retention::Delete] {
        let cluster = with_policy(policy);
        let set = Desired::new(&cluster, &settings, "orders").stateful_set(3);
        let actual = set.spec.unwrap().persistent_volume_claim_retention_policy;
        assert_eq!(
            json!(actual),
            json!({"whenDeleted": "Retain", "whenScaled": "Retain"})
        );
    }
}

#[test]
fn retention_policy_determines_pvc_ownership() {
    let (retain, delete) = (
        with_policy(Retention::Retain),
        with_policy(Retention::Delete),
    );
    let settings = settings();
    let made = Desired::new(&delete, &settings, "orders").claims(1, &BTreeMap::new());
    let owned = made[0].metadata.clone();
    assert_eq!(owners(&owned), ["DmqMetadataCluster"]);
    assert_eq!(patch(&delete, &owned), None, "no patch should be needed");
    let kept = patched(&retain, &owned);
    assert!(owners(&kept).is_empty(), "{kept:?}");
    assert_eq!(patch(&retain, &kept), None);
    let again = patched(&delete, &kept);
    assert_eq!(owners(&again), ["DmqMetadataCluster"]);
    let owner = &again.owner_references.unwrap()[0];
    assert_eq!(Some(&owner.uid), delete.metadata.uid.as_ref());
}

/// Deleting the CRD deletes the resource despite deletion protection.
#[test]
fn deletion_protection_removes_the_owner_reference_from_pvcs() {
    let delete = with_policy(Retention::Delete);
    let settings = settings();
    let made = Desired::new(&delete, &settings, "orders").claims(1, &BTreeMap::new());
    let mut protected = delete.clone();
    protected.spec.deletion_protection = true;
    let kept = patched(&protected, &made[0].metadata);
    assert!(owners(&kept).is_empty(), "{kept:?}");
    assert_eq!(owners(&patched(&delete, &kept)), ["DmqMetadataCluster"]);
}

#[test]
fn pvcs_from_an_earlier_release_gain_a_second_owner() {
    let delete = with_policy(Retention::Delete);
    for controller in [None, Some(true)] {
        let adopted = patched(&delete, &of_an_earlier_release(controller));
        assert_eq!(owners(&adopted), ["StatefulSet", "DmqMetadataCluster"]);
        let controllers = adopted.owner_references.iter().flatten();
        let controllers = controllers.filter(|owner| owner.controller == Some(true));
        assert_eq!(
            controllers.count(),
            1,
            "Kubernetes allows only one controller reference"
        );
        assert_eq!(patch(&delete, &adopted), None);
    }
}

#[test]
fn retained_resources_omit_the_argo_cd_instance_label() {
    let settings = settings();
    for case in CASES {
        let cluster = cluster(case);
        let name = cluster.metadata.name.clone().unwrap();
        let desired = Desired::new(&cluster, &settings, "orders");
        let identity = Identity {
            cluster_id: "orders".to_owned(),
            incarnation: "1".to_owned(),
            cluster_uid: "u".to_owned(),
        };
        let create_once = [
            desired.identity_config_map(&identity).metadata,
            desired.voters_config_map(1, &[]).metadata,
        ];
        let claims = desired.claims(cluster.spec.replicas, &BTreeMap::new());
        let claims = claims.into_iter().map(|claim| claim.metadata);
        let mut found = claims.chain(create_once).collect::<Vec<_>>();
        found.push(patched(&cluster, &of_an_earlier_release(None)));
        for meta in found {
            let labels = meta.labels.unwrap();
            assert!(
                !labels.contains_key("app.kubernetes.io/instance"),
                "{labels:?}"
            );
            assert_eq!(labels["dmq.io/cluster"], name);
            assert_eq!(meta.annotations.unwrap()["dmq.io/cluster-id"], "orders");
        }
    }
}

#[test]
fn patch_keeps_other_labels_and_sets_resource_version() {
    let patch = patch(&cluster("minimal"), &of_an_earlier_release(None)).unwrap();
    assert_eq!(patch["metadata"]["resourceVersion"], "7");
    let kept = patched(&cluster("minimal"), &of_an_earlier_release(None));
    assert_eq!(kept.labels.unwrap()["team"], "core");
}

#[test]
fn pvc_names_follow_the_stateful_set_convention() {
    let settings = settings();
    let cluster = cluster("minimal");
    let desired = Desired::new(&cluster, &settings, "orders");
    let names: Vec<_> = desired
        .claims(2, &BTreeMap::new())
        .into_iter()
        .map(|claim| claim.metadata.name.unwrap())
        .collect();
    assert_eq!(
        names,
        ["log-meta-0", "data-meta-0", "log-meta-1", "data-meta-1"]
    );
}

#[test]
fn secrets_follow_the_retention_policy() {
    let settings = settings();
    let policies = [(Retention::Retain, 0), (Retention::Delete, 1)];
    for (policy, count) in policies {
        let cluster = with_policy(policy);
        let desired = Desired::new(&cluster, &settings, "orders");
        let made = desired.token_secret("s3cret").metadata;
        assert_eq!(owners(&made).len(), count);
        assert_eq!(patch(&cluster, &made), None);
        for (next, count) in policies {
            let cluster = with_policy(next);
            let updated = Desired::new(&cluster, &settings, "orders").kept_update(&made);
            assert_eq!(owners(&updated).len(), count);
            assert_eq!(updated, patched(&cluster, &made));
        }
    }
}

#[test]
fn restored_pvc_keeps_its_first_uid() {
    let (cluster, settings) = (cluster("minimal"), settings());
    let desired = Desired::new(&cluster, &settings, "orders");
    let mut live = json!({"name": "log-meta-0", "uid": "first"});
    assert_eq!(first_uid(&meta(&live)), Some("first"));
    let patch = desired.claim_patch(&meta(&live)).unwrap();
    merge(&mut live, &patch["metadata"]);
    live["uid"] = json!("restored");
    assert_eq!(desired.claim_patch(&meta(&live)), None);
    assert_eq!(first_uid(&meta(&live)), Some("first"));
}
