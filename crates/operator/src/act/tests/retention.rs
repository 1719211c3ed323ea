//! Tests the API requests that apply the retention policy to Secrets.

use serde_json::{Value, json};

use super::act;
use crate::desired::Desired;
use crate::fixture::{Api, failure, observation, pod};
use crate::observe::Observation;
use crate::plan::Action;

/// Returns a Secret as earlier releases created it: owned, whatever the retention policy.
fn owned_secret(uid: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Secret", "data": {"token": "dA=="},
        "metadata": {
            "name": "meta-reader-token", "uid": uid, "resourceVersion": "7",
            "labels": {"app.kubernetes.io/instance": "meta", "team": "core"},
            "ownerReferences": [{
                "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster", "name": "meta",
                "uid": "0195d1a2-0000-4000-8000-000000000001", "controller": true,
            }],
        },
    })
}

fn observation_with(secret: &Value) -> Observation {
    let mut observation = observation([true; 3]);
    let meta = serde_json::from_value(secret["metadata"].clone()).unwrap();
    observation.resources.insert("Secret", meta);
    observation
}

fn needs_retention(observation: &Observation) -> bool {
    let desired = Desired::new(&observation.state.cluster, &observation.state.settings, "c");
    observation.needs_retention(&desired)
}

#[tokio::test]
async fn secret_of_an_earlier_release_loses_its_owner_and_keeps_its_data() {
    let api = Api::new(|_| (200, owned_secret("s")));
    let observation = observation_with(&owned_secret("s"));
    assert!(needs_retention(&observation));
    act(&api, &observation, &[Action::ApplyRetention])
        .await
        .1
        .unwrap();
    let written = api.sent().pop().unwrap();
    assert!(written.is("PUT", "/api/v1/namespaces/n/secrets/meta-reader-token"));
    assert_eq!(written.body["data"], json!({"token": "dA=="}));
    let metadata = &written.body["metadata"];
    assert_eq!(metadata["ownerReferences"], json!([]));
    assert_eq!(metadata["resourceVersion"], "7");
    assert_eq!(metadata["labels"]["team"], "core");
    assert!(!needs_retention(&observation_with(&written.body)));
}

#[tokio::test]
async fn secret_that_was_replaced_meanwhile_is_left_alone() {
    let api = Api::new(|_| (200, owned_secret("another")));
    let observation = observation_with(&owned_secret("s"));
    act(&api, &observation, &[Action::ApplyRetention])
        .await
        .1
        .unwrap();
    assert!(api.sent().iter().all(|sent| sent.method == "GET"));
}

#[tokio::test]
async fn rejected_retention_update_does_not_block_later_actions() {
    let api = Api::new(|sent| match sent.method.as_str() {
        "GET" => (200, owned_secret("s")),
        "PUT" => failure(403, "Forbidden"),
        _ => (200, pod(0, true)),
    });
    let next = Action::UnlabelController {
        pods: vec!["meta-0".to_owned()],
    };
    let actions = [Action::ApplyRetention, next.clone()];
    let (done, outcome) = act(&api, &observation_with(&owned_secret("s")), &actions).await;
    assert_eq!(done, [next]);
    assert_eq!(outcome.unwrap_err().reason(), "forbidden");
}
