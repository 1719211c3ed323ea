//! Tests the schedule controller against a fake API server.

use serde_json::Value;
use tokio::net::TcpListener;

use super::*;
use crate::backup::fixture::{self, identity, list};
use crate::fixture::{Api, ApiRequest, failure, secret};

const OBJECTS: &str = "/apis/dmq.io/v1alpha1/namespaces/n";

fn quorum(spec: &Value, conditions: &Value) -> Value {
    json!({
        "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster",
        "metadata": {"name": "meta", "namespace": "n", "uid": "u", "resourceVersion": "9", "generation": 3, "creationTimestamp": "2026-01-01T00:00:00Z"},
        "spec": spec,
        "status": {"observedGeneration": 3, "operator": "dmq-system/dmq-operator", "conditions": conditions},
    })
}

/// Reconciles the given quorum and backups, and returns the write requests.
async fn writes(quorum: Value, backups: Value) -> Vec<ApiRequest> {
    let object = serde_json::from_value(quorum.clone()).unwrap();
    let api = Api::new(
        move |sent| match (sent.method.as_str(), sent.path.as_str()) {
            ("GET", path) if path.ends_with("/dmqmetadataclusters/meta") => (200, quorum.clone()),
            ("GET", path) if path.ends_with("/dmqmetadatabackups") => list(&backups),
            ("GET", path) if path.ends_with("/meta-identity-1") => (200, identity()),
            ("GET", path) if path.ends_with("/secrets/azure") => {
                (200, json!(secret(&[("accountKey", "c2VjcmV0")])))
            }
            ("GET", _) => failure(404, "NotFound"),
            ("PATCH", _) => (200, quorum.clone()),
            ("DELETE", _) => (200, json!({"kind": "Status", "status": "Success"})),
            _ => (201, sent.body.clone()),
        },
    );
    let state = Arc::new(fixture::backups(&api));
    Box::pin(reconcile(Arc::new(object), state)).await.unwrap();
    let mut sent = api.sent();
    sent.retain(|sent| sent.method != "GET");
    sent
}

fn yearly() -> Value {
    let destination = json!({"s3": {"bucket": "dmq", "credentialsSecretRef": {"name": "login"}}});
    json!({"backup": {"schedule": "0 0 1 1 *", "destination": destination, "retention": 1}})
}

fn completed(year: u32) -> Value {
    let due = format!("{year}-01-01T00:00:00Z");
    json!({
        "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataBackup",
        "metadata": {
            "name": format!("b{year}"), "namespace": "n", "uid": "u",
            "labels": {"dmq.io/cluster": "meta"}, "annotations": {"dmq.io/scheduled-for": due},
        },
        "spec": {"clusterName": "meta"},
        "status": {"phase": "Completed", "completedAt": "2026-06-01T00:00:00Z"},
    })
}

/// Returns a completed backup of `quorum` that was recreated without its status.
fn recreated(year: u32, quorum: &str) -> Value {
    let mut backup = completed(year);
    let status = backup["status"].take();
    let name = format!("b{year}");
    let record = json!({"name": name, "cluster": "meta", "quorum": quorum, "status": status});
    backup["metadata"]["annotations"]["dmq.io/result"] = json!(record.to_string());
    backup
}

#[tokio::test]
async fn due_backup_is_created_with_the_current_destination() {
    let writes = writes(quorum(&yearly(), &json!([])), json!([completed(2020)])).await;
    assert!(writes[0].is("POST", &format!("{OBJECTS}/dmqmetadatabackups")));
    let made = &writes[0].body;
    let name = made["metadata"]["name"].as_str().unwrap();
    assert!(
        name.starts_with("meta-2") && name.ends_with("0101-0000"),
        "{name}"
    );
    assert_eq!(made["metadata"]["labels"]["dmq.io/cluster"], "meta");
    assert_eq!(made["spec"]["clusterName"], "meta");
    assert_eq!(
        made["spec"]["destination"],
        yearly()["backup"]["destination"]
    );
    assert!(writes[1].is(
        "PATCH",
        &format!("{OBJECTS}/dmqmetadataclusters/meta/status")
    ));
    let condition = &writes[1].body["status"]["conditions"][0];
    assert_eq!(condition["type"], "BackupHealthy");
    assert_eq!(condition["observedGeneration"], 3);
    assert_eq!(writes.len(), 2, "{writes:?}");
}

#[tokio::test]
async fn backup_beyond_retention_is_deleted() {
    let backups = json!([completed(3000), completed(2999)]);
    let writes = writes(quorum(&yearly(), &json!([])), backups).await;
    assert!(writes[0].is("DELETE", &format!("{OBJECTS}/dmqmetadatabackups/b2999")));
    assert_eq!(writes[0].body["preconditions"]["uid"], "u");
    assert_eq!(writes.len(), 2, "{writes:?}");
}

#[tokio::test]
async fn failed_file_deletion_keeps_the_resource_and_is_reported() {
    let mut old = completed(2999);
    old["spec"]["destination"] = yearly()["backup"]["destination"].clone();
    let writes = writes(quorum(&yearly(), &json!([])), json!([completed(3000), old])).await;
    assert_eq!(writes.len(), 1, "{writes:?}");
    let condition = &writes[0].body["status"]["conditions"][0];
    assert_eq!(condition["status"], "False");
    assert_eq!(condition["reason"], "RetentionFailed");
    let message = condition["message"].to_string();
    assert!(
        message.contains(
            "Failed to delete backup b2999: destination.s3.credentialsSecretRef: Secret login \
             does not exist."
        ),
        "{message}"
    );
}

/// The Azure client uses the `Content-ID` of a batch response as an index without checking it.
#[tokio::test]
async fn invalid_store_response_fails_retention_without_a_crash() {
    let headers = [("content-type", "multipart/mixed; boundary=b")];
    let body = "--b\r\nContent-ID: 7\r\n\r\nHTTP/1.1 404 Not Found\r\n\r\n--b--";
    let store = axum::Router::new().fallback((headers, body));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, store).into_future());
    let mut old = completed(2999);
    old["spec"]["destination"] = json!({"azure": {
        "account": "shop", "container": "dmq", "endpoint": endpoint,
        "credentialsSecretRef": {"name": "azure"},
    }});
    let writes = writes(quorum(&yearly(), &json!([])), json!([completed(3000), old])).await;
    assert_eq!(writes.len(), 1, "{writes:?}");
    let message = writes[0].body["status"]["conditions"][0]["message"].to_string();
    assert!(message.contains("store client panicked"), "{message}");
}

#[tokio::test]
async fn condition_is_removed_without_a_schedule() {
    let stored = json!(["BackupHealthy", "Ready"].map(|kind| json!({
        "type": kind, "status": "True", "reason": "AsExpected", "message": "",
        "lastTransitionTime": "2026-12-21T00:00:00Z",
    })));
    let spec = json!({});
    let removed = writes(quorum(&spec, &stored), json!([])).await;
    assert_eq!(removed[0].body["status"]["conditions"], json!([stored[1]]));
    assert_eq!(removed[0].body["metadata"]["resourceVersion"], "9");
    assert!(
        writes(quorum(&spec, &json!([])), json!([]))
            .await
            .is_empty()
    );
}

#[tokio::test]
async fn quorum_managed_by_another_operator_is_skipped() {
    let mut theirs = quorum(&yearly(), &json!([]));
    theirs["status"]["operator"] = json!("other/dmq-operator");
    assert!(writes(theirs, json!([])).await.is_empty());
}

#[tokio::test]
async fn recreated_backups_count_as_completed() {
    let backups = json!([recreated(3000, "n/u"), recreated(2999, "n/u")]);
    let writes = writes(quorum(&yearly(), &json!([])), backups).await;
    assert!(writes[0].is("DELETE", &format!("{OBJECTS}/dmqmetadatabackups/b2999")));
    assert_eq!(writes[1].body["status"]["conditions"][0]["status"], "True");
}

#[tokio::test]
async fn retention_skips_unlabelled_backups_and_those_that_name_another_quorum() {
    let (mut unlabelled, mut other) = (completed(2999), completed(2998));
    unlabelled["metadata"]["labels"] = json!({});
    other["spec"]["clusterName"] = json!("other");
    let backups = json!([completed(3000), unlabelled, other]);
    let writes = writes(quorum(&yearly(), &json!([])), backups).await;
    assert_eq!(writes.len(), 1, "{writes:?}");
    assert_eq!(writes[0].body["status"]["conditions"][0]["status"], "True");
}

#[tokio::test]
async fn empty_quorum_keeps_earlier_backups_and_warns_once() {
    let backups = json!([recreated(3000, "n/u"), recreated(2999, "n/lost")]);
    for spec in [yearly(), json!({})] {
        let sent = writes(quorum(&spec, &json!([])), backups.clone()).await;
        assert_eq!(sent.len(), 2, "{sent:?}");
        let (event, conditions) = (&sent[0].body, &sent[1].body["status"]["conditions"]);
        assert_eq!(event["type"], "Warning");
        assert_eq!(event["reason"], "EarlierBackupsFound");
        assert_eq!(conditions[0]["status"], "False");
        assert_eq!(conditions[0]["reason"], "EarlierBackupsFound");
        let message = conditions[0]["message"].as_str().unwrap();
        assert!(message.contains("backup.name: b2999"), "{message}");
        let again = writes(quorum(&spec, conditions), backups.clone()).await;
        assert!(again.is_empty(), "{again:?}");
    }
}
