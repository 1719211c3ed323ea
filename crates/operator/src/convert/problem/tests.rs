//! Tests for diagnosing pods from their status.

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::problem;

fn of(status: &Value) -> Option<(String, String)> {
    let pod: Pod =
        serde_json::from_value(json!({"metadata": {"name": "meta-0"}, "status": status})).unwrap();
    problem(&pod).map(|problem| (problem.reason.to_string(), problem.message))
}

fn container(name: &str, state: &Value, last: &Value) -> Value {
    json!({
        "name": name, "image": "i", "imageID": "", "ready": false, "restartCount": 1,
        "state": state, "lastState": last,
    })
}

fn main_container(state: &Value, last: &Value) -> Option<(String, String)> {
    of(&json!({"phase": "Running", "containerStatuses": [container("dmq-metadata", state, last)]}))
}

#[test]
fn running_or_starting_pod_has_no_problem() {
    assert_eq!(of(&json!({})), None);
    assert_eq!(of(&json!({"phase": "Pending"})), None);
    let running = json!({"running": {"startedAt": "2026-11-23T07:00:00Z"}});
    assert_eq!(main_container(&running, &json!({})), None);
    for reason in ["ContainerCreating", "PodInitializing"] {
        assert_eq!(
            main_container(&json!({"waiting": {"reason": reason}}), &json!({})),
            None
        );
    }
    let done = json!({"terminated": {"exitCode": 0, "reason": "Completed"}});
    let status = json!({"initContainerStatuses": [container("format", &done, &json!({}))]});
    assert_eq!(of(&status), None);
}

#[test]
fn image_pull_failure_is_reported() {
    let state = json!({"waiting": {"reason": "ImagePullBackOff", "message": "Back-off pulling image \"x:9\""}});
    let (reason, message) = main_container(&state, &json!({})).unwrap();
    assert_eq!(reason, "ImagePullBackOff");
    assert_eq!(
        message,
        "container dmq-metadata: Back-off pulling image \"x:9\""
    );
}

#[test]
fn crash_loop_quotes_the_termination_message() {
    let state = json!({"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 10s restarting failed container"}});
    let last = json!({"terminated": {"exitCode": 1, "reason": "Error", "message": "store.url: 'x' is not a URL\n"}});
    let (reason, message) = main_container(&state, &last).unwrap();
    assert_eq!(reason, "CrashLoopBackOff");
    assert_eq!(
        message,
        "container dmq-metadata terminated with exit code 1: store.url: 'x' is not a URL"
    );
}

#[test]
fn data_damage_is_detected_from_exit_code_and_message() {
    let reason = |restarts: i32, code: i32, output: &str| {
        let ended = json!({"terminated": {"exitCode": code, "reason": "Error", "message": output}});
        let waiting = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        let of = |state: &Value, last: &Value| {
            let mut container = container("dmq-metadata", state, last);
            container["restartCount"] = restarts.into();
            of(&json!({"containerStatuses": [container]})).map(|(reason, _)| reason)
        };
        let between = of(&ended, &json!({}));
        assert!(restarts == 0 || between == of(&waiting, &ended));
        between.unwrap_or_default()
    };
    let other_state = "this node's state differs from the majority's at 4096";
    assert_eq!(reason(1, 7, other_state), "DataDamaged");
    assert_eq!(reason(0, 7, other_state), "", "a restart may help");
    assert_eq!(reason(2, 5, "entries were lost"), "DataDamaged");
    let damage = "corrupt: /data/log/1-0.log at offset 512: the checksum is wrong";
    assert_eq!(reason(1, 3, damage), "DataDamaged");
    let foreign = "`cluster.id` = `a`; the rule: must be that of the data directory";
    assert_eq!(reason(1, 3, foreign), "CrashLoopBackOff");
}

/// A webhook may inject a sidecar whose exit codes mean something else.
#[test]
fn sidecar_exit_code_does_not_indicate_data_damage() {
    let waiting = json!({"waiting": {"reason": "CrashLoopBackOff"}});
    let ended = json!({"terminated": {"exitCode": 7, "reason": "Error"}});
    let of = |name: &str| of(&json!({"containerStatuses": [container(name, &waiting, &ended)]}));
    assert_eq!(of("proxy").unwrap().0, "CrashLoopBackOff");
    assert_eq!(of("dmq-metadata").unwrap().0, "DataDamaged");
}

#[test]
fn last_termination_is_reported_between_restarts() {
    let killed = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
    let (reason, message) = main_container(&killed, &json!({})).unwrap();
    assert_eq!(reason, "OOMKilled");
    assert_eq!(
        message,
        "container dmq-metadata was killed for exceeding its memory limit"
    );
    let signal = json!({"terminated": {"exitCode": 139, "signal": 11, "reason": "Error"}});
    let (reason, message) = main_container(&signal, &json!({})).unwrap();
    assert_eq!(reason, "CrashLoopBackOff");
    assert_eq!(message, "container dmq-metadata was killed by signal 11");
}

#[test]
fn isolated_crash_is_not_reported() {
    let after = |restarts: i32, started: &str| {
        let ended = json!({"exitCode": 1, "reason": "Error", "startedAt": started, "finishedAt": "2026-11-23T08:00:00Z"});
        let mut container = container("dmq-metadata", &json!({"terminated": ended}), &json!({}));
        container["restartCount"] = json!(restarts);
        of(&json!({"phase": "Running", "containerStatuses": [container]})).map(|(reason, _)| reason)
    };
    let soon = "2026-11-23T07:59:58Z";
    assert_eq!(after(0, soon), None, "first crash");
    assert_eq!(
        after(3, "2026-11-23T07:50:00Z"),
        None,
        "crash after a long run"
    );
    assert_eq!(after(1, soon).as_deref(), Some("CrashLoopBackOff"));
}

#[test]
fn init_container_problem_takes_precedence() {
    let stuck = json!({"waiting": {"reason": "CreateContainerConfigError", "message": "secret \"db\" not found"}});
    let waits = json!({"waiting": {"reason": "PodInitializing"}});
    let status = json!({
        "phase": "Pending",
        "initContainerStatuses": [container("format", &stuck, &json!({}))],
        "containerStatuses": [container("dmq-metadata", &waits, &json!({}))],
    });
    let (reason, message) = of(&status).unwrap();
    assert_eq!(reason, "CreateContainerConfigError");
    assert_eq!(message, "container format: secret \"db\" not found");
}

#[test]
fn unschedulable_pod_quotes_the_scheduler() {
    let status = json!({"phase": "Pending", "conditions": [{
        "type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "message": "0/3 nodes are available: 3 Insufficient memory.",
    }]});
    let (reason, message) = of(&status).unwrap();
    assert_eq!(reason, "Unschedulable");
    assert_eq!(message, "0/3 nodes are available: 3 Insufficient memory.");
}

#[test]
fn evicted_pod_is_reported_as_failed() {
    let status = json!({"phase": "Failed", "reason": "Evicted", "message": "The node was low on resource: memory."});
    let (reason, message) = of(&status).unwrap();
    assert_eq!(
        (reason.as_str(), message.as_str()),
        ("Evicted", "The node was low on resource: memory.")
    );
}

#[test]
fn long_output_is_truncated_to_its_tail() {
    let long = format!("{}the end", "x".repeat(2000));
    let waiting = json!({"waiting": {"reason": "ErrImagePull", "message": long}});
    let (_, message) = main_container(&waiting, &json!({})).unwrap();
    assert!(message.ends_with("the end"));
    assert!(message.len() < 400, "{}", message.len());
}

#[test]
fn crash_is_described_without_its_log_during_and_between_restarts() {
    let log = r#"{"timestamp":"2026-11-23T08:33:29Z","level":"INFO","message":"state budget"}"#;
    let check = |name: &str, ended: Value, reason: &str, how: &str| {
        let ended = json!({"terminated": ended});
        let waiting = json!({"waiting": {"reason": "CrashLoopBackOff", "message": "back-off"}});
        for (state, last) in [(&waiting, &ended), (&ended, &json!({}))] {
            assert_eq!(
                of(&json!({"containerStatuses": [container(name, state, last)]})),
                Some((reason.to_owned(), format!("container {name} {how}")))
            );
        }
    };
    check(
        "dmq-metadata",
        json!({"exitCode": 137, "reason": "OOMKilled", "message": log}),
        "OOMKilled",
        "was killed for exceeding its memory limit",
    );
    check(
        "dmq-metadata",
        json!({"exitCode": 137, "reason": "Error", "message": log}),
        "CrashLoopBackOff",
        "was killed by signal 9, probably for exceeding its memory limit or failing a probe",
    );
    let output = format!("{log}\ndmq-metadata: the port is in use\n");
    check(
        "dmq-metadata",
        json!({"exitCode": 1, "reason": "Error", "message": output}),
        "CrashLoopBackOff",
        "terminated with exit code 1: the port is in use",
    );
    check(
        "proxy",
        json!({"exitCode": 1, "reason": "Error", "message": "[warn] draining listeners"}),
        "CrashLoopBackOff",
        "terminated with exit code 1",
    );
}
