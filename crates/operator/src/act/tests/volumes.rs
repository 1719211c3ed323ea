//! Tests the API requests for volume expansion.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::act;
use crate::error::Error;
use crate::fixture::{Api, ApiRequest, failure, observation};
use crate::observed::{Claim, Growth};
use crate::plan::Action;

fn renewal() -> Action {
    Action::DeleteStatefulSet {
        uid: "set".to_owned(),
    }
}

#[tokio::test]
async fn pvc_expansion_has_a_uid_precondition() {
    let api = Api::new(|_| (200, json!({"metadata": {"name": "log-meta-0"}})));
    let grow = Action::GrowClaim {
        claim: "log-meta-0".to_owned(),
        uid: "c0".to_owned(),
        size: "20Gi".to_owned(),
    };
    act(&api, &observation([true; 3]), &[grow]).await.1.unwrap();
    let sent = api.sent();
    let path = "/api/v1/namespaces/n/persistentvolumeclaims/log-meta-0";
    assert!(sent.len() == 1 && sent[0].is("PATCH", path), "{sent:?}");
    let wanted = json!({
        "metadata": {"uid": "c0"}, "spec": {"resources": {"requests": {"storage": "20Gi"}}},
    });
    assert_eq!(sent[0].body, wanted);
}

#[tokio::test]
async fn rejected_lower_request_names_the_required_kubernetes_version() {
    let (api, mut observation) = (
        Api::new(|_| failure(422, "Invalid")),
        observation([true; 3]),
    );
    let claim = Claim {
        name: "log-meta-0".to_owned(),
        uid: "c0".to_owned(),
        size: "500Gi".to_owned(),
        bound: true,
        storage_class: None,
        class_missing: false,
        volume: None,
        tied_to: Vec::new(),
        reach: None,
        first_uid: String::new(),
        provisioned_for: None,
        terminating: false,
        cluster_id: None,
        growth: Growth::default(),
    };
    observation
        .state
        .claims
        .insert(("log".to_owned(), 0), claim);
    for (size, is_lower) in [("20Gi", true), ("1Ti", false)] {
        let grow = Action::GrowClaim {
            claim: "log-meta-0".to_owned(),
            uid: "c0".to_owned(),
            size: size.to_owned(),
        };
        let error = act(&api, &observation, &[grow])
            .await
            .1
            .unwrap_err()
            .to_string();
        assert_eq!(error.contains("Kubernetes 1.32"), is_lower, "{error}");
    }
}

#[tokio::test]
async fn stateful_set_deletion_orphans_its_pods() {
    let api = Api::new(|_| (200, json!({"metadata": {"name": "meta"}})));
    act(&api, &observation([true; 3]), &[renewal()])
        .await
        .1
        .unwrap();
    let sent = api.sent();
    let (deletion, owned) = sent.split_last().unwrap();
    assert!(deletion.is("DELETE", "/apis/apps/v1/namespaces/n/statefulsets/meta"));
    assert_eq!(deletion.body["propagationPolicy"], "Orphan");
    assert_eq!(deletion.body["preconditions"]["uid"], "set");
    assert_eq!(owned.len(), 3, "every pod should get an owner: {owned:?}");
    for (ordinal, sent) in owned.iter().enumerate() {
        assert!(sent.is(
            "PATCH",
            &format!("/api/v1/namespaces/n/pods/meta-{ordinal}")
        ));
        let owner = &sent.body["metadata"]["ownerReferences"][0];
        assert_eq!(owner["kind"], "DmqMetadataCluster");
        assert_eq!(
            owner["controller"],
            Value::Null,
            "the pod must stay adoptable"
        );
    }
}

#[tokio::test]
async fn recreated_stateful_set_regains_the_restart_annotation() {
    for forgotten in [None, Some("2026-12-21T08:00:00Z".to_owned())] {
        let api = Api::new(|sent| (200, sent.body.clone()));
        let mut observation = observation([true; 3]);
        observation.lost_restart_annotation.clone_from(&forgotten);
        let apply = Action::ApplyStatefulSet {
            replicas: 3,
            claim_sizes: BTreeMap::new(),
        };
        act(&api, &observation, &[apply]).await.1.unwrap();
        let mut sent = api.sent();
        sent.retain(|sent| sent.is("PATCH", "/apis/apps/v1/namespaces/n/statefulsets/meta"));
        let annotation = |sent: &ApiRequest| {
            let template = &sent.body["spec"]["template"]["metadata"];
            template["annotations"]["kubectl.kubernetes.io/restartedAt"].clone()
        };
        assert_eq!(
            annotation(&sent[0]),
            Value::Null,
            "the apply must not include the annotation"
        );
        let repeated = sent.get(1).map(annotation);
        assert_eq!(repeated, forgotten.map(Value::String));
    }
}

#[tokio::test]
async fn stateful_set_with_a_different_uid_is_not_deleted() {
    let api = Api::new(|sent| match sent.method.as_str() {
        "DELETE" => failure(409, "Conflict"),
        _ => (200, sent.body.clone()),
    });
    let (done, result) = act(&api, &observation([true; 3]), &[renewal()]).await;
    assert!(matches!(result, Err(Error::Changed(_))), "{result:?}");
    assert!(done.is_empty());
}
