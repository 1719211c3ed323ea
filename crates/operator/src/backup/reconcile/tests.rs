//! Tests the backup controller against a fake API server. `tests/s3` covers the upload.

use serde_json::Value;

use super::*;
use crate::backup::fixture::{backups, identity, list};
use crate::fixture::{Api, ApiRequest, failure, pod};

const BACKUP: &str = "/apis/dmq.io/v1alpha1/namespaces/n/dmqmetadatabackups/now";

/// Reconciles a backup, and returns the statuses written and the requeue action. `quorum` is the
/// quorum's spec, if it exists.
async fn statuses(quorum: Option<Value>, status: Value) -> (Vec<Value>, Next) {
    let backup = json!({
        "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataBackup",
        "metadata": {"name": "now", "namespace": "n", "uid": "u"},
        "spec": {"clusterName": "meta"}, "status": status,
    });
    let object = serde_json::from_value(backup.clone()).unwrap();
    let quorum = quorum.map(|spec| {
        json!({
            "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster",
            "metadata": {"name": "meta", "namespace": "n"}, "spec": spec,
        })
    });
    let api = Api::new(move |sent| match (sent.method.as_str(), &quorum) {
        ("GET", _) if sent.path.ends_with("/dmqmetadatabackups/now") => (200, backup.clone()),
        ("GET", Some(quorum)) if sent.path.ends_with("/dmqmetadataclusters/meta") => {
            (200, quorum.clone())
        }
        ("GET", _) => failure(404, "NotFound"),
        _ => (200, backup.clone()),
    });
    let next = reconcile(Arc::new(object), Arc::new(backups(&api))).await;
    let mut sent = api.sent();
    sent.retain(|sent| sent.method != "GET");
    for sent in &sent {
        let path = sent.path.trim_end_matches("/status");
        assert_eq!((sent.method.as_str(), path), ("PATCH", BACKUP));
        assert_eq!(sent.body["metadata"]["uid"], "u");
    }
    sent.retain(|sent| sent.path != BACKUP);
    let statuses = sent.into_iter().map(|sent| sent.body["status"].clone());
    (statuses.collect(), next.unwrap())
}

#[tokio::test]
async fn permanent_error_fails_the_backup_immediately() {
    let s3 = json!({"s3": {"bucket": "dmq", "credentialsSecretRef": {"name": "login"}}});
    for (spec, expected) in [
        (json!({}), "no destination is configured"),
        (
            json!({"backup": {"destination": s3}}),
            "Secret login does not exist",
        ),
    ] {
        let (written, next) = statuses(Some(spec), json!({})).await;
        let phases: Vec<_> = written.iter().map(|status| &status["phase"]).collect();
        assert_eq!(phases, ["Running", "Failed"]);
        assert_eq!(written[0]["startedAt"], written[1]["startedAt"]);
        let error = written[1]["error"].as_str().unwrap();
        assert!(error.contains(expected), "{error}");
        assert_eq!(next, Next::await_change());
    }
}

#[tokio::test]
async fn backup_of_a_missing_quorum_is_retried_until_timeout() {
    let (written, next) = statuses(None, json!({})).await;
    assert_eq!(written[1]["phase"], "Running");
    let error = written[1]["error"].as_str().unwrap();
    assert!(
        error.starts_with("spec.clusterName is 'meta', but"),
        "{error}"
    );
    assert_eq!(next, Next::requeue(RETRY_DELAY));
    // Retries keep the original start time, so the backup eventually times out.
    let began = json!({"phase": "Running", "startedAt": "2026-12-21T03:00:00Z", "error": "no"});
    let (written, _) = statuses(None, began).await;
    assert_eq!(written.len(), 1);
    assert_eq!(written[0]["phase"], "Failed");
    assert_eq!(written[0]["startedAt"], "2026-12-21T03:00:00Z");
}

#[tokio::test]
async fn backup_of_a_suspended_quorum_stays_pending() {
    let suspended = || Some(json!({"suspend": true}));
    let (written, next) = statuses(suspended(), json!({"phase": "Pending"})).await;
    assert_eq!(written[0]["phase"], "Pending");
    assert_eq!(next, Next::requeue(REQUEUE_DELAY));
    let (again, _) = statuses(suspended(), written[0].clone()).await;
    assert!(again.is_empty(), "{again:?}");
}

#[tokio::test]
async fn finished_backup_keeps_its_status_and_gets_conditions() {
    for (phase, expected) in [
        ("Completed", &["Ready True"][..]),
        ("Failed", &["Ready False", "Stalled True"]),
    ] {
        let (mut written, next) = statuses(None, json!({"phase": phase})).await;
        assert_eq!(next, Next::await_change());
        let conditions = written[0]
            .as_object_mut()
            .unwrap()
            .remove("conditions")
            .unwrap();
        assert_eq!(written, [json!({"phase": phase})]);
        let shown = |it: &Value| format!("{} {}", it["type"], it["status"]).replace('"', "");
        let shown: Vec<String> = conditions.as_array().unwrap().iter().map(shown).collect();
        assert_eq!(shown, expected);
    }
}

#[tokio::test]
async fn recorded_backup_is_written_only_while_it_lacks_conditions() {
    for (ready, writes_expected) in [("Unknown", 1), ("True", 0)] {
        let mut backup = on_demand();
        let record = json!({"name": "now", "cluster": "meta", "status": {"phase": "Completed"}});
        backup["metadata"]["annotations"] = json!({annotation::RESULT: record.to_string()});
        backup["status"] = json!({"phase": "Completed", "conditions": [{"status": ready}]});
        assert_eq!(writes(&backup, &saved()).await.len(), writes_expected);
    }
}

#[tokio::test]
async fn status_is_written_even_if_the_crd_has_no_conditions() {
    let api = Api::new(|sent| match sent.method.as_str() {
        "GET" if !sent.path.ends_with("/now") => failure(404, "NotFound"),
        _ if sent.body["status"]["conditions"].is_array() => {
            let (code, mut body) = failure(500, "InternalError");
            body["message"] = ".status.conditions: field not declared in schema".into();
            (code, body)
        }
        _ => (200, on_demand()),
    });
    let object = serde_json::from_value(on_demand()).unwrap();
    let next = reconcile(Arc::new(object), Arc::new(backups(&api))).await;
    assert_eq!(next.unwrap(), Next::requeue(RETRY_DELAY));
}

/// Returns an on-demand backup without a status.
fn on_demand() -> Value {
    json!({
        "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataBackup",
        "metadata": {"name": "now", "namespace": "n", "uid": "0000000a-1"},
        "spec": {"clusterName": "meta"},
    })
}

fn quorum_with_pvc() -> Value {
    json!({
        "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster",
        "metadata": {"name": "meta", "namespace": "n", "uid": "u"},
        "spec": {"backup": {"destination": {"claim": {"name": "mine"}}}},
    })
}

/// Fakes an API server with `backup`, [`quorum_with_pvc`] and a backup pod in the given state.
fn api_with_pod(backup: &Value, state: &Value) -> Api {
    let backup = backup.clone();
    let owner = json!({
        "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataBackup", "name": "now",
        "uid": backup["metadata"]["uid"],
    });
    let save = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "ownerReferences": [owner]},
        "status": {"phase": "Running", "containerStatuses": [{"name": "save", "state": state}]},
    });
    Api::new(move |sent| {
        let resource = sent.path.rsplit('/').next().unwrap();
        match (sent.method.as_str(), resource) {
            (_, "now" | "status") => (200, backup.clone()),
            ("GET", "meta") => (200, quorum_with_pvc()),
            ("GET", "persistentvolumeclaims") => list(&json!([{"metadata": {"name": "mine"}}])),
            ("GET", "meta-identity-1") => (200, identity()),
            ("GET", "pods") => list(&json!([pod(0, true)])),
            _ if sent.path.contains("/pods") => (200, save.clone()),
            _ => failure(404, "NotFound"),
        }
    })
}

#[tokio::test]
async fn stalled_backup_fails_at_its_deadline_and_loses_its_pod() {
    let api = api_with_pod(&on_demand(), &json!({"running": {}}));
    let backup: DmqMetadataBackup = serde_json::from_value(on_demand()).unwrap();
    let cluster: DmqMetadataCluster = serde_json::from_value(quorum_with_pvc()).unwrap();
    let (backups, key) = (backups(&api), Key::of(&backup));
    let reconciler = Reconciler {
        backups: &backups,
        key: &key,
        backup: &backup,
        cluster: Some(&cluster),
        origin: None,
    };
    let began = now() - Duration::from_hours(1) + Duration::from_secs(1);
    let next = reconciler.attempt(began).await.unwrap();
    assert_eq!(next, Next::await_change());
    let sent = api.sent();
    let save = "/api/v1/namespaces/n/pods/meta-0000000a-save";
    assert!(sent.iter().any(|sent| sent.is("DELETE", save)), "{sent:?}");
    let status = &sent.last().unwrap().body["status"];
    assert_eq!(status["phase"], "Failed");
    assert_eq!(status["error"], timed_out());
}

/// Returns the state of a backup pod that has succeeded.
fn saved() -> Value {
    let result = json!({"bytes": 5, "sha256": "12", "index": 7, "term": 2, "cluster_id": "dmq"});
    json!({"terminated": {"exitCode": 0, "message": result.to_string()}})
}

/// Reconciles a backup whose pod ends in the given state, and returns the write requests.
async fn writes(backup: &Value, state: &Value) -> Vec<ApiRequest> {
    let api = api_with_pod(backup, state);
    let object = serde_json::from_value(backup.clone()).unwrap();
    let next = Box::pin(reconcile(Arc::new(object), Arc::new(backups(&api)))).await;
    assert_eq!(next.unwrap(), Next::await_change());
    let mut sent = api.sent();
    sent.retain(|sent| sent.method != "GET");
    sent
}

fn annotations(writes: &[ApiRequest]) -> &Value {
    let patch = writes.iter().find(|sent| sent.is("PATCH", BACKUP));
    &patch.unwrap().body["metadata"]["annotations"]
}

fn record(writes: &[ApiRequest]) -> Value {
    serde_json::from_str(annotations(writes)["dmq.io/result"].as_str().unwrap()).unwrap()
}

/// Recreates the backup with the annotations in `earlier`, and checks that the only write restores
/// `status`.
async fn check_recreated(earlier: &[ApiRequest], status: &Value) {
    let mut backup = on_demand();
    backup["metadata"]["uid"] = json!("0000000b-1");
    backup["metadata"]["annotations"] = annotations(earlier).clone();
    let sent = writes(&backup, &saved()).await;
    assert_eq!(sent.len(), 1, "{sent:?}");
    backup["status"] = sent[0].body["status"].clone();
    let mut expected = status.clone();
    expected["conditions"] = backup["status"]["conditions"].clone();
    assert_eq!(backup["status"], expected);
    assert!(writes(&backup, &saved()).await.is_empty());
}

#[tokio::test]
async fn completed_backup_does_not_run_again_when_recreated() {
    let sent = writes(&on_demand(), &saved()).await;
    let status = &sent.last().unwrap().body["status"];
    assert_eq!(status["location"], "claim://mine/now-0000000a.backup");
    assert_eq!(record(&sent)["destination"]["claim"]["name"], "mine");
    assert_eq!(record(&sent)["quorum"], "map");
    check_recreated(&sent, status).await;
}

#[tokio::test]
async fn failed_backup_does_not_run_again_when_recreated() {
    let mut backup = on_demand();
    backup["status"] =
        json!({"phase": "Running", "startedAt": "2020-01-01T00:00:00Z", "error": "no"});
    let sent = writes(&backup, &saved()).await;
    let status = &sent.last().unwrap().body["status"];
    assert_eq!(status["phase"], "Failed");
    check_recreated(&sent, status).await;
}

#[tokio::test]
async fn backup_finished_by_an_earlier_release_gets_a_record() {
    for (claim, is_default) in [("mine", true), ("former", false)] {
        let mut backup = on_demand();
        let location = format!("claim://{claim}/now-0000000a.backup");
        backup["status"] = json!({"phase": "Completed", "location": location});
        let sent = writes(&backup, &saved()).await;
        // The other write adds the conditions.
        assert_eq!(sent.len(), 2, "{sent:?}");
        assert_eq!(record(&sent)["destination"].is_object(), is_default);
        check_recreated(&sent, &backup["status"]).await;
    }
}

#[tokio::test]
async fn late_record_never_adopts_the_backup_of_an_earlier_quorum() {
    for (year, quorum) in [(2025, Value::Null), (2026, json!("map"))] {
        let mut backup = on_demand();
        let at = format!("{year}-06-01T00:00:00Z");
        backup["status"] = json!({"phase": "Completed", "clusterId": "dmq", "completedAt": at});
        assert_eq!(record(&writes(&backup, &saved()).await)["quorum"], quorum);
    }
}

#[tokio::test]
async fn rejected_record_does_not_keep_the_backup_running() {
    let api = Api::new(|sent| {
        let resource = sent.path.rsplit('/').next().unwrap();
        match (sent.method.as_str(), resource) {
            ("GET", "now") | ("PATCH", "status") => (200, on_demand()),
            ("GET", "meta") => (200, quorum_with_pvc()),
            ("GET", "persistentvolumeclaims") => list(&json!([])),
            ("GET", _) => failure(404, "NotFound"),
            _ => failure(403, "Forbidden"),
        }
    });
    let object = serde_json::from_value(on_demand()).unwrap();
    let next = Box::pin(reconcile(Arc::new(object), Arc::new(backups(&api)))).await;
    assert_eq!(next.unwrap_err().reason(), "forbidden");
    assert_eq!(api.sent().last().unwrap().body["status"]["phase"], "Failed");
}

#[tokio::test]
async fn backup_warns_if_an_earlier_file_has_its_name() {
    let result = json!({
        "bytes": 5, "sha256": "12", "index": 7, "term": 2, "cluster_id": "dmq",
        "earlier": "now-00000009.backup",
    });
    let state = json!({"terminated": {"exitCode": 0, "message": result.to_string()}});
    let is_event = |sent: &ApiRequest| sent.path.ends_with("/events");
    let sent = writes(&on_demand(), &state).await;
    assert_eq!(sent.last().unwrap().body["status"]["phase"], "Completed");
    let event = sent.into_iter().find(is_event).unwrap().body;
    assert_eq!(event["regarding"]["name"], "now");
    let note = event["note"].as_str().unwrap();
    assert!(note.contains("claim://mine/now-00000009.backup"), "{note}");
    assert!(!writes(&on_demand(), &saved()).await.iter().any(is_event));
}
