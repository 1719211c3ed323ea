//! Tests for diagnosing pods from Events.

use serde_json::json;

use super::*;
use crate::fixture::observation;

fn event(reason: &str, minute: u8, note: &str) -> Event {
    let time = format!("2026-11-23T07:{minute:02}:00Z");
    let event = json!({
        "metadata": {"name": "e"}, "reason": reason, "note": note,
        "deprecatedFirstTimestamp": "2026-11-23T07:00:00Z", "deprecatedLastTimestamp": time,
    });
    serde_json::from_value(event).unwrap()
}

fn failed(pod: &str, minute: u8) -> Event {
    let note = format!(
        "create Pod {pod} in StatefulSet meta failed error: pods \"{pod}\" is forbidden: exceeded quota"
    );
    event("FailedCreate", minute, &note)
}

#[test]
fn failed_pod_creation_quotes_the_kubernetes_message() {
    let found = refused(&[failed("meta-1", 3), failed("meta-10", 5)], "meta-1").unwrap();
    assert_eq!(found.why, "pods \"meta-1\" is forbidden: exceeded quota");
    assert_eq!(found.since, "2026-11-23T07:00:00Z".parse().unwrap());
    assert_eq!(refused(&[failed("meta-10", 5)], "meta-1"), None);
}

#[test]
fn failures_before_the_last_successful_creation_are_ignored() {
    let note = "create Pod meta-1 in StatefulSet meta successful";
    let made = |minute| event("SuccessfulCreate", minute, note);
    assert_eq!(refused(&[failed("meta-1", 3), made(4)], "meta-1"), None);
    let again = refused(&[failed("meta-1", 9), made(4)], "meta-1").unwrap();
    assert_eq!(again.since, "2026-11-23T07:04:00Z".parse().unwrap());
    // Only the PVC was created, not the pod.
    let claim = "create Claim log-meta-1 Pod meta-1 in StatefulSet meta success";
    let claim = event("SuccessfulCreate", 9, claim);
    assert!(refused(&[failed("meta-1", 3), claim], "meta-1").is_some());
}

#[test]
fn latest_startup_failure_event_is_the_cause() {
    let events = [
        event(
            "FailedMount",
            4,
            "MountVolume.SetUp failed:\n  no such device",
        ),
        event("FailedAttachVolume", 2, "Multi-Attach error"),
        event("Pulled", 5, "the image is there"),
    ];
    let found = startup_problem(&events).unwrap();
    assert_eq!(found.reason, Reason::FailedMount);
    assert_eq!(found.message, "MountVolume.SetUp failed: no such device");
    assert_eq!(startup_problem(&events[2..]), None);
}

#[test]
fn events_are_read_for_missing_and_unready_pods() {
    let mut observed = observation([true, true, false]).state;
    let asked = event_queries(&observed, 4);
    assert_eq!(
        asked.set.as_deref(),
        Some("set"),
        "the fourth pod is missing"
    );
    assert_eq!(asked.pods, ["uid-2"]);
    let causes = Causes {
        set: vec![failed("meta-3", 3)],
        pods: BTreeMap::from([(
            "uid-2".to_owned(),
            vec![event("FailedMount", 4, "no device")],
        )]),
    };
    record(&mut observed, 4, &causes);
    let problem = observed.pods[&2].problem.as_ref().unwrap();
    assert_eq!(problem.reason, Reason::FailedMount);
    assert!(observed.refused.contains_key(&3));
}
