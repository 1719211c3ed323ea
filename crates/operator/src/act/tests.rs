//! Tests the API requests that each action sends and how it handles the responses.

mod configs;
mod endpoints;
mod retention;
mod scaling;
mod task;
mod volumes;

use dmq_crd::DmqMetadataClusterStatus;
use dmq_crd::status::{Member, Operation, OperationType, Phase};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};

use super::*;
use crate::fixture::{Api, ApiRequest, failure, observation, pod};
use crate::observed::{Identity, Voter};

fn key() -> Key {
    Key {
        namespace: "n".to_owned(),
        name: "meta".to_owned(),
    }
}

async fn act(
    api: &Api,
    observation: &Observation,
    actions: &[Action],
) -> (Vec<Action>, Result<(), Error>) {
    let (context, _triggers) = api.context();
    let key = key();
    let mut actor = Actor::new(&context, &key, observation, "c", "100".to_owned());
    actor.act(actions).await
}

fn deletion() -> Action {
    Action::DeletePod {
        pod: "meta-1".to_owned(),
        uid: "uid-1".to_owned(),
        resource_version: "11".to_owned(),
        reason: "its template has changed".to_owned(),
    }
}

fn pods_are(ready: [bool; 3]) -> Value {
    let items: Vec<Value> = (0..3).map(|ordinal| pod(ordinal, ready[ordinal])).collect();
    json!({"apiVersion": "v1", "kind": "PodList", "metadata": {}, "items": items})
}

#[tokio::test]
async fn pod_deletion_rechecks_other_pods_and_sets_preconditions() {
    let api = Api::new(|sent| match sent.method.as_str() {
        "GET" => (200, pods_are([true; 3])),
        _ => (200, pod(1, true)),
    });
    let (done, result) = act(&api, &observation([true; 3]), &[deletion()]).await;
    result.unwrap();
    assert_eq!(done, [deletion()]);
    let sent = api.sent();
    assert_eq!(sent.len(), 2);
    assert!(sent[0].is("GET", "/api/v1/namespaces/n/pods"));
    assert!(sent[1].is("DELETE", "/api/v1/namespaces/n/pods/meta-1"));
    assert_eq!(
        sent[1].body["preconditions"],
        json!({"uid": "uid-1", "resourceVersion": "11"})
    );
}

#[tokio::test]
async fn pod_is_not_deleted_if_another_pod_became_unready() {
    let api = Api::new(|_| (200, pods_are([false, true, true])));
    let (done, result) = act(&api, &observation([true; 3]), &[deletion()]).await;
    assert!(matches!(result, Err(Error::Changed(_))), "{result:?}");
    assert!(done.is_empty());
    assert!(api.sent().iter().all(|sent| sent.method == "GET"));
}

#[tokio::test]
async fn already_unready_pod_does_not_block_deletion() {
    let api = Api::new(|sent| match sent.method.as_str() {
        "GET" => (200, pods_are([false, true, true])),
        _ => (200, pod(1, true)),
    });
    let (_, result) = act(&api, &observation([false, true, true]), &[deletion()]).await;
    result.unwrap();
}

#[tokio::test]
async fn deleting_a_changed_pod_is_a_conflict() {
    for (code, reason) in [(409, "Conflict"), (404, "NotFound")] {
        let api = Api::new(move |sent| match sent.method.as_str() {
            "GET" => (200, pods_are([true; 3])),
            _ => failure(code, reason),
        });
        let (_, result) = act(&api, &observation([true; 3]), &[deletion()]).await;
        let error = result.unwrap_err();
        assert!(
            matches!(error, Error::Changed(_)) && error.is_conflict(),
            "{error}"
        );
    }
}

#[tokio::test]
async fn disruptive_actions_are_deferred_after_an_apply() {
    let api = Api::new(|sent| {
        let mut applied = sent.body.clone();
        applied["metadata"]["generation"] = json!(2);
        (200, applied)
    });
    let apply = Action::ApplyStatefulSet {
        replicas: 3,
        claim_sizes: std::collections::BTreeMap::new(),
    };
    let actions = [
        apply.clone(),
        Action::BeginOperation(operation()),
        deletion(),
    ];
    let (done, result) = act(&api, &observation([true; 3]), &actions).await;
    assert!(matches!(result, Err(Error::Changed(_))), "{result:?}");
    assert_eq!(done, [apply]);
    assert_eq!(api.sent().len(), 1);
}

fn voters() -> Vec<Voter> {
    let directory_id = uuid::Uuid::from_u128(7);
    vec![Voter {
        id: 1,
        directory_id,
    }]
}

fn config_map(data: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "ConfigMap", "immutable": true,
        "metadata": {"name": "meta-voters-1", "namespace": "n"}, "data": data,
    })
}

#[tokio::test]
async fn write_once_config_map_is_created_as_immutable() {
    let api = Api::new(|sent| (201, sent.body.clone()));
    let (_, result) = act(
        &api,
        &observation([true; 3]),
        &[Action::CreateVoters(voters())],
    )
    .await;
    result.unwrap();
    let sent = api.sent();
    assert_eq!(sent.len(), 1);
    assert!(sent[0].is("POST", "/api/v1/namespaces/n/configmaps"));
    assert_eq!(sent[0].body["immutable"], json!(true));
}

#[tokio::test]
async fn existing_write_once_config_map_must_have_the_same_content() {
    for (found, fits) in [(json!(voters()), true), (json!([]), false)] {
        let data = json!({"voters.json": found.to_string()});
        let api = Api::new(move |sent| match sent.method.as_str() {
            "POST" => failure(409, "AlreadyExists"),
            _ => (200, config_map(&data)),
        });
        let (_, result) = act(
            &api,
            &observation([true; 3]),
            &[Action::CreateVoters(voters())],
        )
        .await;
        match result {
            Ok(()) => assert!(fits),
            Err(error) => assert!(!fits && matches!(error, Error::CreateOnce(_)), "{error}"),
        }
        let methods: Vec<String> = api.sent().into_iter().map(|sent| sent.method).collect();
        assert_eq!(methods, ["POST", "GET"]);
    }
}

#[tokio::test]
async fn identity_mismatch_aborts_the_reconcile() {
    let api = Api::new(|sent| match sent.method.as_str() {
        "POST" => failure(409, "AlreadyExists"),
        _ => (
            200,
            config_map(&json!({"clusterId": "other", "incarnation": "1", "clusterUid": "u"})),
        ),
    });
    let identity = Identity {
        cluster_id: "c".to_owned(),
        incarnation: "1".to_owned(),
        cluster_uid: "u".to_owned(),
    };
    let actions = [
        Action::CreateIdentity(identity),
        Action::ApplyOwnedResources,
    ];
    let (done, result) = act(&api, &observation([true; 3]), &actions).await;
    assert!(matches!(result, Err(Error::CreateOnce(_))));
    assert!(done.is_empty());
    assert_eq!(api.sent().len(), 2);
}

#[tokio::test]
async fn existing_token_is_kept_and_empty_token_is_an_error() {
    for (data, fits) in [(json!({"token": "dA=="}), true), (json!({}), false)] {
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "meta-operator-token"}, "data": data,
        });
        let api = Api::new(move |sent| match sent.method.as_str() {
            "POST" => failure(409, "AlreadyExists"),
            _ => (200, secret.clone()),
        });
        let (_, result) = act(&api, &observation([true; 3]), &[Action::CreateToken]).await;
        assert_eq!(result.is_ok(), fits, "{result:?}");
    }
}

#[tokio::test]
async fn controller_label_is_removed_before_it_is_reassigned() {
    let api = Api::new(|_| (200, pod(0, true)));
    let actions = [
        Action::UnlabelController {
            pods: vec!["meta-0".to_owned()],
        },
        Action::LabelController {
            pod: "meta-2".to_owned(),
            uid: "uid-2".to_owned(),
        },
    ];
    act(&api, &observation([true; 3]), &actions)
        .await
        .1
        .unwrap();
    let sent = api.sent();
    assert!(sent[0].is("PATCH", "/api/v1/namespaces/n/pods/meta-0"));
    assert_eq!(
        sent[0].body,
        json!({"metadata": {"labels": {"dmq.io/controller": null}}})
    );
    assert!(sent[1].is("PATCH", "/api/v1/namespaces/n/pods/meta-2"));
    assert_eq!(
        sent[1].body,
        json!({"metadata": {"uid": "uid-2", "labels": {"dmq.io/controller": "true"}}})
    );
}

fn operation() -> Operation {
    Operation {
        type_: OperationType::Restart,
        pod_name: "meta-1".to_owned(),
        pod_uid: "uid-1".to_owned(),
        reason: "its template has changed".to_owned(),
        started_at: Time("2026-11-23T07:00:00Z".parse().unwrap()),
    }
}

fn object(version: &str) -> Value {
    json!({
        "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster",
        "metadata": {"name": "meta", "namespace": "n", "resourceVersion": version}, "spec": {},
    })
}

fn rejection(message: &str) -> (u16, Value) {
    let (code, mut rejection) = failure(500, "");
    rejection["message"] = json!(message);
    (code, rejection)
}

/// Simulates an operator that was upgraded before its CRD.
#[tokio::test]
async fn status_write_drops_fields_unknown_to_an_older_crd() {
    let api = Api::new(|sent| {
        let status = &sent.body["status"];
        let unknown = if !status["operator"].is_null() {
            "operator"
        } else if !status["members"][1]["machine"].is_null() {
            r#"members[podName="meta-1"].machine"#
        } else if status["phase"] == "Hibernated" {
            return rejection("status.phase: Unsupported value: \"Hibernated\"");
        } else {
            return (200, object("101"));
        };
        let words = "failed to create typed patch object";
        rejection(&format!(
            "{words}: .status.{unknown}: field not declared in schema"
        ))
    });
    let (context, _triggers) = api.context();
    let stored = observation([true; 3]).state.cluster.clone();
    let member = |machine: Option<&str>| Member {
        machine: machine.map(str::to_owned),
        ..serde_json::from_value(
            json!({"id": 1, "podName": "meta", "role": "Follower", "directoryId": ""}),
        )
        .expect("valid member JSON")
    };
    let next = DmqMetadataClusterStatus {
        operator: Some("n/l".to_owned()),
        members: vec![member(None), member(Some("a"))],
        phase: Some(Phase::Hibernated),
        ..DmqMetadataClusterStatus::default()
    };
    let written = status::write(&context, &key(), &stored, &next).await;
    assert_eq!(written.unwrap(), "101");
    let sent = api.sent();
    let last = &sent.last().expect("a status write").body["status"];
    assert_eq!(last["phase"], "Suspended");
    assert_eq!(last["members"][1]["podName"], "meta");
    assert_eq!(sent.len(), 4);
}

#[tokio::test]
async fn operation_status_is_written_with_the_latest_resource_version() {
    let api = Api::new(|sent| {
        let next = if sent.body["status"]["operation"].is_null() {
            "101"
        } else {
            "102"
        };
        (200, object(next))
    });
    let actions = [
        Action::EndOperation("done"),
        Action::BeginOperation(operation()),
    ];
    act(&api, &observation([true; 3]), &actions)
        .await
        .1
        .unwrap();
    let sent = api.sent();
    let path = "/apis/dmq.io/v1alpha1/namespaces/n/dmqmetadataclusters/meta/status";
    assert!(sent.iter().all(|sent| sent.is("PATCH", path)));
    let versions: Vec<&Value> = sent
        .iter()
        .map(|sent| &sent.body["metadata"]["resourceVersion"])
        .collect();
    assert_eq!(versions, [&json!("100"), &json!("101")]);
    assert_eq!(sent[1].body["status"]["operation"]["podName"], "meta-1");
}

#[tokio::test]
async fn pod_is_not_deleted_if_recording_the_operation_fails() {
    let api = Api::new(|_| failure(409, "Conflict"));
    let actions = [Action::BeginOperation(operation()), deletion()];
    let (done, result) = act(&api, &observation([true; 3]), &actions).await;
    assert!(result.unwrap_err().is_conflict());
    assert!(done.is_empty());
    assert_eq!(api.sent().len(), 1);
}

#[tokio::test]
async fn owned_resources_are_reapplied_only_after_a_change() {
    let api = Api::new(|sent| {
        let mut applied = sent.body.clone();
        applied["metadata"]["resourceVersion"] = json!("7");
        (200, applied)
    });
    let (context, _triggers) = api.context();
    let key = key();
    let mut observation = observation([true; 3]);
    let (_, result) = Actor::new(&context, &key, &observation, "c", String::new())
        .act(&[Action::ApplyOwnedResources])
        .await;
    result.unwrap();
    let first = api.sent();
    assert!(first.iter().all(ApiRequest::is_forced_apply), "{first:?}");
    assert!(first.len() >= 6, "{}", first.len());
    for sent in &first {
        let meta = serde_json::from_value(sent.body["metadata"].clone()).unwrap();
        let mut meta: k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta = meta;
        meta.resource_version = Some("7".to_owned());
        observation
            .resources
            .insert(sent.body["kind"].as_str().unwrap(), meta);
    }
    let again = async |observation: &Observation| {
        let mut actor = Actor::new(&context, &key, observation, "c", String::new());
        let (done, result) = actor.act(&[Action::ApplyOwnedResources]).await;
        result.unwrap();
        (done.len(), api.sent().len())
    };
    assert_eq!(again(&observation).await, (0, 0));
    let mut touched = observation
        .resources
        .get("Service", "meta")
        .unwrap()
        .clone();
    touched.resource_version = Some("8".to_owned());
    observation.resources.insert("Service", touched);
    assert_eq!(again(&observation).await, (1, 1));
}

#[tokio::test]
async fn missing_pvcs_are_created_before_the_stateful_set() {
    let api = Api::new(|sent| match sent.body["metadata"]["name"].as_str() {
        Some("data-meta-1") => failure(409, "AlreadyExists"),
        _ => (201, sent.body.clone()),
    });
    let mut observation = observation([true; 3]);
    observation.state.stateful_set = None;
    let kept = json!({"name": "log-meta-0"});
    observation.claims = vec![serde_json::from_value(kept).unwrap()];
    let apply = Action::ApplyStatefulSet {
        replicas: 3,
        claim_sizes: std::collections::BTreeMap::new(),
    };
    act(&api, &observation, &[apply]).await.1.unwrap();
    let sent = api.sent();
    let (set, claims) = sent.split_last().unwrap();
    assert!(set.is("PATCH", "/apis/apps/v1/namespaces/n/statefulsets/meta"));
    assert_eq!(claims.len(), 5, "{claims:?}");
    let path = "/api/v1/namespaces/n/persistentvolumeclaims";
    assert!(
        claims.iter().all(|sent| sent.is("POST", path)),
        "{claims:?}"
    );
}

#[tokio::test]
async fn pvc_is_labelled_only_once() {
    let api = Api::new(|sent| {
        if sent.path.contains("persistentvolumeclaims") {
            return (200, json!({"metadata": {"name": "log-meta-0"}}));
        }
        (200, sent.body.clone())
    });
    let (context, _triggers) = api.context();
    let (key, mut observation) = (key(), observation([true; 3]));
    let claim = json!({
        "name": "log-meta-0", "resourceVersion": "7", "labels": {"app.kubernetes.io/instance": "meta"},
    });
    observation.claims = vec![serde_json::from_value(claim).unwrap()];
    let mut actor = Actor::new(&context, &key, &observation, "orders", String::new());
    actor.act(&[Action::ApplyRetention]).await.1.unwrap();
    let path = "/api/v1/namespaces/n/persistentvolumeclaims/log-meta-0";
    let mut sent = api.sent();
    sent.retain(|sent| sent.is("PATCH", path));
    assert_eq!(sent.len(), 1);
    let metadata = &sent[0].body["metadata"];
    assert_eq!(metadata["annotations"]["dmq.io/cluster-id"], "orders");
    observation.claims[0].labels = Some(
        [
            ("app.kubernetes.io/name", "dmq-metadata"),
            ("app.kubernetes.io/component", "metadata"),
            ("app.kubernetes.io/managed-by", "dmq-operator"),
            ("dmq.io/cluster", "meta"),
        ]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into(),
    );
    let id = ("dmq.io/cluster-id".to_owned(), "orders".to_owned());
    observation.claims[0].annotations = Some([id].into());
    let mut actor = Actor::new(&context, &key, &observation, "orders", String::new());
    actor.act(&[Action::ApplyRetention]).await.1.unwrap();
    assert!(!api.sent().iter().any(|sent| sent.is("PATCH", path)));
}

#[tokio::test]
async fn rejected_secret_write_does_not_block_later_actions() {
    let api = Api::new(|sent| match &*sent.method {
        "POST" => failure(403, "Forbidden"),
        _ => (200, pod(0, true)),
    });
    let ((context, _triggers), observation) = (api.context(), observation([true; 3]));
    let key = key();
    let token = crate::plan::SecretChange::CreateToken(dmq_crd::TokenRole::Reader);
    let next = Action::UnlabelController {
        pods: vec!["meta-0".to_owned()],
    };
    let mut actor = Actor::new(&context, &key, &observation, "orders", "100".to_owned());
    let (done, outcome) = actor
        .act(&[Action::ChangeSecret(token), next.clone()])
        .await;
    assert_eq!(
        (done, outcome.unwrap_err().reason()),
        (vec![next], "forbidden")
    );
}
