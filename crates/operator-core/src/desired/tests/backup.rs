//! Tests for the pods that write and delete backups on a PVC.

use dmq_crd::names;
use serde_json::{Value, json};

use super::super::{BackupTask, Desired};
use super::{cluster, settings};

/// Returns a save pod with TLS, a save pod without TLS, and a discard pod.
fn pods() -> [Value; 3] {
    let (cluster, settings) = (cluster("minimal"), settings());
    let backup =
        json!({"metadata": {"name": "now", "uid": "1a-2b"}, "spec": {"clusterName": "meta"}});
    let task = BackupTask {
        backup: &serde_json::from_value(backup).unwrap(),
        claim: "mine",
        path: "a/$(HOME).backup",
    };
    let desired = Desired::new(&cluster, &settings, "");
    [
        desired.save_pod(task, true),
        desired.save_pod(task, false),
        desired.discard_pod(task),
    ]
    .map(|pod| json!(pod))
}

#[test]
fn backup_pod_mounts_the_pvc_and_is_not_a_member() {
    for pod in pods() {
        let claim = pod["spec"]["volumes"].as_array().unwrap().last().unwrap();
        assert_eq!(claim["persistentVolumeClaim"]["claimName"], "mine");
        let file = &pod["spec"]["containers"][0]["args"][1];
        assert_eq!(file, "--file=/var/lib/dmq/backups/a/$$(HOME).backup");
        assert_eq!(pod["metadata"]["ownerReferences"][0]["uid"], "1a-2b");
        assert!(pod["metadata"]["labels"][names::label::INSTANCE].is_null());
    }
}

#[test]
fn backup_pod_mounts_only_the_secrets_it_needs() {
    let has = |pod: Value| {
        let text = pod["spec"].to_string();
        ["-operator-token", "-client-ca", "--url=https://"].map(|part| text.contains(part))
    };
    assert_eq!(
        pods().map(has),
        [[true; 3], [true, false, false], [false; 3]]
    );
}
