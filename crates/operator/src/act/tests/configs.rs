//! Tests for the ConfigMaps of old config versions.

use std::collections::BTreeMap;

use serde_json::json;

use super::{Actor, act, key};
use crate::fixture::{Api, failure, observation};
use crate::observe::Observation;
use crate::plan::Action;

const EARLIER: &str = "meta-config-0000000000000000";
const FILE: &str = "# Written\ndmq:\n  kraft:\n    cluster:\n      nodes:\n      - id: 1\n        host: a\n        port: 1\n\
                    log:\n  level: debug\n";

/// Returns a quorum with three ConfigMaps: one from an older release, one with an old config, and
/// an unrelated one.
fn with_earlier(mounted: &[&str]) -> Observation {
    let mut observation = observation([true; 3]);
    for name in ["meta-config", EARLIER, "meta-trust"] {
        let meta = json!({"name": name, "uid": format!("uid-of-{name}")});
        let meta = serde_json::from_value(meta).unwrap();
        observation.resources.insert("ConfigMap", meta);
    }
    let set = observation.state.stateful_set.as_mut().unwrap();
    set.update_revision = Some("new".to_owned());
    observation.mounted = mounted.iter().map(|name| (*name).to_owned()).collect();
    observation
}

fn api() -> Api {
    Api::new(|sent| match sent.method.as_str() {
        "GET" => (
            200,
            json!({"metadata": {"name": EARLIER}, "data": {"node.yaml": FILE}}),
        ),
        _ => (200, sent.body.clone()),
    })
}

#[tokio::test]
async fn old_config_map_still_in_use_only_gets_address_updates() {
    let (api, mut observation) = (api(), with_earlier(&["meta-config", EARLIER]));
    act(&api, &observation, &[Action::ApplyOwnedResources])
        .await
        .1
        .unwrap();
    let sent = api.sent();
    assert!(!sent.iter().any(|sent| sent.method == "DELETE"), "{sent:?}");
    for name in ["meta-config", EARLIER] {
        let path = format!("/api/v1/namespaces/n/configmaps/{name}");
        let patch = sent.iter().find(|sent| sent.is("PATCH", &path)).unwrap();
        let file = patch.body["data"]["node.yaml"].as_str().unwrap();
        assert!(file.contains("level: debug"), "{file}");
        assert!(file.contains("meta-2.meta-raft") && !file.contains("host: a"));
    }
    // Once the addresses are current, the ConfigMaps are not read again.
    let (context, _triggers) = api.context();
    let key = key();
    let addresses = Actor::new(&context, &key, &observation, "c", String::new())
        .desired
        .addresses();
    let book = BTreeMap::from([("dmq.io/addresses".to_owned(), addresses)]);
    for name in ["meta-config", EARLIER] {
        let mut meta = observation
            .resources
            .get("ConfigMap", name)
            .unwrap()
            .clone();
        meta.annotations = Some(book.clone());
        observation.resources.insert("ConfigMap", meta);
    }
    act(&api, &observation, &[Action::ApplyOwnedResources])
        .await
        .1
        .unwrap();
    assert!(!api.sent().iter().any(|sent| sent.method == "GET"));
}

/// Otherwise the pod would wait for its volume forever.
#[tokio::test]
async fn missing_config_map_is_recreated_if_a_pod_mounts_it() {
    let (api, mut observation) = (api(), with_earlier(&[]));
    let missing = "meta-config-1111111111111111";
    observation.mounted.insert(missing.to_owned());
    act(&api, &observation, &[Action::ApplyOwnedResources])
        .await
        .1
        .unwrap();
    let path = format!("/api/v1/namespaces/n/configmaps/{missing}");
    let sent = api.sent();
    let made = sent.iter().find(|sent| sent.is("PATCH", &path)).unwrap();
    assert!(made.is_forced_apply());
    assert!(made.body["data"]["node.yaml"].is_string());
}

#[tokio::test]
async fn failed_config_map_deletion_does_not_fail_the_reconcile() {
    let api = Api::new(|sent| match sent.method.as_str() {
        "DELETE" => failure(403, "Forbidden"),
        _ => (200, sent.body.clone()),
    });
    let observation = with_earlier(&[]);
    act(&api, &observation, &[Action::ApplyOwnedResources])
        .await
        .1
        .unwrap();
}

#[tokio::test]
async fn unused_config_map_is_deleted_once_the_revision_is_known() {
    let deleted = async |observation: &Observation| {
        let api = api();
        act(&api, observation, &[Action::ApplyOwnedResources])
            .await
            .1
            .unwrap();
        let mut sent = api.sent();
        sent.retain(|sent| sent.method == "DELETE");
        sent
    };
    let mut observation = with_earlier(&["meta-config"]);
    let gone = deleted(&observation).await;
    assert_eq!(gone.len(), 1, "{gone:?}");
    let path = format!("/api/v1/namespaces/n/configmaps/{EARLIER}");
    assert!(gone[0].is("DELETE", &path));
    let uid = format!("uid-of-{EARLIER}");
    assert_eq!(gone[0].body["preconditions"]["uid"], uid.as_str());
    // Kubernetes may still create a pod from the previous template.
    observation.state.stateful_set.as_mut().unwrap().generation += 1;
    assert!(deleted(&observation).await.is_empty());
}
