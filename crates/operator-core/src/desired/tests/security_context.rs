//! Tests that user IDs and security context overrides reach every pod and container.

use serde_json::{Value, json};

use super::super::sidecar::SCRIPT;
use super::super::{BackupTask, Desired, TASK_CONTAINERS, Task};
use super::{cluster, settings};

/// Returns the spec of a member's pod, followed by those of all one-off pods.
fn pods(pod_settings: Value, omit_user_ids: bool) -> [Value; 5] {
    let (mut cluster, mut settings) = (cluster("minimal"), settings());
    cluster.spec.pod = serde_json::from_value(pod_settings).unwrap();
    settings.omit_user_ids = omit_user_ids;
    let desired = Desired::new(&cluster, &settings, "dmq");
    let recovery = Task {
        name: "recover".to_owned(),
        ordinal: 0,
        command: Vec::new(),
        volumes: Vec::new(),
    };
    let file = json!({"destination": {"claim": {"name": "mine"}}, "location": "claim://mine/a"});
    let backup = json!({"metadata": {"name": "now", "uid": "1"}, "spec": {"clusterName": "meta"}});
    let backup = BackupTask {
        backup: &serde_json::from_value(backup).unwrap(),
        claim: "mine",
        path: "a",
    };
    let file = serde_json::from_value(file).unwrap();
    [
        desired.stateful_set(3).spec.unwrap().template.spec,
        desired.task_pod(&recovery).spec,
        desired.restore_pod(&file).spec,
        desired.save_pod(backup, false).spec,
        desired.discard_pod(backup).spec,
    ]
    .map(|spec| json!(spec))
}

fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    let lists = [&pod["initContainers"], &pod["containers"]];
    lists.into_iter().filter_map(Value::as_array).flatten()
}

fn postgres(pod: &Value) -> &Value {
    containers(pod).find(|it| it["name"] == "postgres").unwrap()
}

#[test]
fn omitted_ids_appear_in_no_pod() {
    for pod in pods(json!({}), true) {
        let text = pod.to_string();
        for field in ["runAsUser", "runAsGroup", "fsGroup"] {
            assert!(!text.contains(&format!("\"{field}\"")), "{field}: {text}");
        }
        assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
    }
}

#[test]
fn chosen_user_applies_to_every_container() {
    for omit_user_ids in [false, true] {
        let given = json!({"securityContext": {"runAsUser": 7, "runAsGroup": 8, "fsGroup": 9}});
        for pod in pods(given, omit_user_ids) {
            let expected = json!({
                "runAsUser": 7, "runAsGroup": 8, "fsGroup": 9, "runAsNonRoot": true,
                "fsGroupChangePolicy": "OnRootMismatch", "seccompProfile": {"type": "RuntimeDefault"},
            });
            assert_eq!(pod["securityContext"], expected);
            for container in containers(&pod) {
                let context = &container["securityContext"];
                assert!(context["runAsUser"].is_null(), "{container}");
                assert!(context["runAsGroup"].is_null(), "{container}");
            }
        }
    }
}

#[test]
fn container_overrides_keep_the_other_defaults() {
    let given = json!({"runAsUser": 7, "readOnlyRootFilesystem": false});
    for pod in pods(json!({"containerSecurityContext": given}), true) {
        for container in containers(&pod) {
            let expected = json!({
                "runAsUser": 7, "readOnlyRootFilesystem": false,
                "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
            });
            assert_eq!(container["securityContext"], expected);
        }
    }
}

/// The database files belong to user 999, and a changed script would restart existing pods.
#[test]
fn sidecar_changes_only_if_its_user_does() {
    let [member, ..] = pods(json!({"securityContext": {"fsGroup": 9}}), false);
    assert_eq!(postgres(&member)["securityContext"]["runAsUser"], 999);
    assert_eq!(postgres(&member)["command"][2], SCRIPT);
    for (given, omit_user_ids) in [
        (json!({}), true),
        (json!({"securityContext": {"runAsUser": 7}}), false),
        (json!({"containerSecurityContext": {"runAsUser": 7}}), false),
    ] {
        let [member, ..] = pods(given, omit_user_ids);
        let script = postgres(&member)["command"][2].as_str().unwrap();
        assert!(script.contains("nss_wrapper") && script.ends_with(SCRIPT));
    }
}

/// The operator would take any other container for an injected one, and ignore its result.
#[test]
fn task_containers_lists_every_container_of_the_one_off_pods() {
    for pod in &pods(json!({}), false)[1..] {
        for container in containers(pod) {
            let name = container["name"].as_str().unwrap();
            assert!(TASK_CONTAINERS.contains(&name), "{name}");
        }
    }
}
