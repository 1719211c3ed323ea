//! Tests which backups count as a quorum's own.

use serde_json::{Value, json};

use super::*;
use crate::backup::fixture::identity;

/// Times before and after the creation of [`identity`].
const BEFORE: &str = "2025-12-01T00:00:00Z";
const AFTER: &str = "2026-02-01T00:00:00Z";

/// Returns the origin of a resource with this namespace and UID.
fn origin(namespace: &str, uid: &str, identity: Value) -> Option<Origin> {
    let metadata = json!({"name": "meta", "namespace": namespace, "uid": uid});
    let cluster = serde_json::from_value(json!({"metadata": metadata, "spec": {}})).unwrap();
    Origin::of(&cluster, &serde_json::from_value(identity).unwrap())
}

/// Returns a completed backup, which has a record if `quorum` is given.
fn backup(quorum: Option<&str>, cluster_id: &str, at: &str) -> DmqMetadataBackup {
    let name = &at[..10];
    let status = json!({"phase": "Completed", "clusterId": cluster_id, "completedAt": at});
    let record = json!({"name": name, "cluster": "meta", "quorum": quorum, "status": status});
    let annotations = quorum.map(|_| json!({"dmq.io/result": record.to_string()}));
    let backup = json!({
        "metadata": {"name": name, "annotations": annotations},
        "spec": {"clusterName": "meta"}, "status": status,
    });
    serde_json::from_value(backup).unwrap()
}

#[test]
fn quorum_owns_only_the_backups_of_its_own_data() {
    for (case, namespace, uid, quorum, at, is_own) in [
        ("own", "n", "u", "map", AFTER, true),
        ("retained volumes", "n", "new", "map", AFTER, true),
        (
            "copied again to another cluster",
            "n",
            "new",
            "other",
            AFTER,
            false,
        ),
        ("own, from 0.6.0", "n", "u", "n/u", AFTER, true),
        (
            "retained volumes, from 0.6.0",
            "n",
            "new",
            "n/u",
            AFTER,
            true,
        ),
        (
            "copied to another cluster",
            "n",
            "new",
            "n/u",
            BEFORE,
            false,
        ),
        ("copied namespace", "copy", "new", "n/u", BEFORE, false),
        ("same cluster ID", "n", "u", "n/lost", AFTER, false),
        ("recreated twice", "n", "new", "n/lost", BEFORE, false),
        ("wiped in place", "n", "u", "n/u", BEFORE, false),
    ] {
        let origin = origin(namespace, uid, identity()).unwrap();
        let backup = backup(Some(quorum), "dmq", at);
        assert_eq!(origin.owns(&backup), is_own, "{case}");
    }
}

#[test]
fn backup_without_a_record_is_judged_by_its_cluster_id_and_time() {
    for uid in ["u", "new"] {
        let origin = origin("n", uid, identity()).unwrap();
        assert!(origin.owns(&backup(None, "dmq", AFTER)));
        assert!(!origin.owns(&backup(None, "dmq", BEFORE)));
        assert!(!origin.owns(&backup(None, "other", AFTER)));
    }
}

#[test]
fn identity_of_a_deleted_predecessor_is_ignored() {
    let mut owned = identity();
    owned["metadata"]["ownerReferences"] = json!([
        {"apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster", "name": "meta", "uid": "u"},
    ]);
    assert!(origin("n", "u", owned.clone()).is_some());
    assert!(origin("n", "new", owned).is_none());
}

#[test]
fn identity_with_an_unrelated_owner_is_used() {
    let mut owned = identity();
    owned["metadata"]["ownerReferences"] = json!([
        {"apiVersion": "app.k8s.io/v1beta1", "kind": "Application", "name": "shop", "uid": "a"},
    ]);
    assert!(origin("n", "u", owned).is_some());
}

#[test]
fn warning_names_the_newest_earlier_backup_unless_the_quorum_was_restored() {
    let backups = [
        backup(Some("n/u"), "dmq", AFTER),
        backup(Some("n/lost"), "dmq", BEFORE),
        backup(None, "dmq", "2025-11-01T00:00:00Z"),
    ];
    let empty = origin("n", "u", identity()).unwrap();
    let warning = empty.warning(&backups).unwrap();
    assert!(warning.contains("backup.name: 2025-12-01 "), "{warning}");
    assert!(warning.contains("recently '2025-12-01'."), "{warning}");
    assert_eq!(empty.warning(&backups[..1]), None);

    let mut restored = identity();
    restored["data"]["incarnation"] = json!("2-00c0ffee00c0ffee");
    assert_eq!(origin("n", "u", restored).unwrap().warning(&backups), None);
}
