//! Tests for creating and deleting task pods.

use serde_json::json;

use super::act;
use crate::desired::Task;
use crate::fixture::{Api, failure, observation};
use crate::plan::Action;

#[tokio::test]
async fn existing_task_pod_is_reused_only_if_owned() {
    let uid = "0195d1a2-0000-4000-8000-000000000001";
    for (owner, is_ours) in [(uid, true), ("another", false)] {
        let api = Api::new(move |sent| match sent.method.as_str() {
            "POST" => failure(409, "AlreadyExists"),
            _ => (
                200,
                json!({
                    "apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata",
                    "metadata": {"name": "meta-task", "ownerReferences": [
                        {"apiVersion": "v1", "kind": "Any", "name": "any", "uid": owner},
                    ]},
                }),
            ),
        });
        let task = Task {
            name: "meta-task".to_owned(),
            ordinal: 0,
            command: vec!["recover".to_owned()],
            volumes: Vec::new(),
        };
        let (done, result) = act(&api, &observation([true; 3]), &[Action::CreateTask(task)]).await;
        assert!(done.is_empty());
        assert_eq!(result.is_ok(), is_ours, "{result:?}");
        assert!(api.sent()[0].is("POST", "/api/v1/namespaces/n/pods"));
    }
}

#[tokio::test]
async fn task_pod_deletion_has_a_uid_precondition() {
    let api = Api::new(|_| failure(409, "Conflict"));
    let action = Action::DeleteTask {
        pod: "meta-task".to_owned(),
        uid: "7".to_owned(),
    };
    let (done, result) = act(&api, &observation([true; 3]), &[action]).await;
    result.unwrap();
    assert!(done.is_empty());
    assert_eq!(api.sent()[0].body["preconditions"]["uid"], "7");
}

#[tokio::test]
async fn task_pod_is_stopped_through_its_deadline() {
    let api = Api::new(|_| (200, crate::fixture::pod(0, false)));
    let action = Action::StopTask {
        pod: "meta-task".to_owned(),
        uid: "7".to_owned(),
    };
    act(&api, &observation([true; 3]), &[action])
        .await
        .1
        .unwrap();
    let sent = api.sent();
    assert!(sent[0].is("PATCH", "/api/v1/namespaces/n/pods/meta-task"));
    assert_eq!(
        sent[0].body,
        json!({"metadata": {"uid": "7"}, "spec": {"activeDeadlineSeconds": 1}})
    );
}

/// Covers a spec change, such as a new image, after the pod was created.
#[tokio::test]
async fn outdated_task_pod_is_deleted() {
    let api = Api::new(|sent| match sent.method.as_str() {
        "POST" => failure(409, "AlreadyExists"),
        "DELETE" => (
            200,
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": {}}),
        ),
        _ => (
            200,
            json!({
                "apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata",
                "metadata": {
                    "name": "meta-task", "uid": "7", "annotations": {"dmq.io/task": "of another spec"},
                    "ownerReferences": [{
                        "apiVersion": "v1", "kind": "Any", "name": "any", "uid": "0195d1a2-0000-4000-8000-000000000001",
                    }],
                },
            }),
        ),
    });
    let task = Task {
        name: "meta-task".to_owned(),
        ordinal: 0,
        command: vec!["recover".to_owned()],
        volumes: Vec::new(),
    };
    act(&api, &observation([true; 3]), &[Action::CreateTask(task)])
        .await
        .1
        .unwrap();
    let sent = api.sent();
    let last = sent.last().unwrap();
    assert!(last.is("DELETE", "/api/v1/namespaces/n/pods/meta-task"));
    assert_eq!(last.body["preconditions"]["uid"], "7");
}
