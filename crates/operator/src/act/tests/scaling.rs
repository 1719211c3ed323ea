//! Tests that pods and PVCs are removed only if nothing has changed since planning.

use std::collections::BTreeMap;

use serde_json::json;

use super::act;
use crate::error::Error;
use crate::fixture::{Api, observation};
use crate::observe::Observation;
use crate::observed::Leader;
use crate::plan::Action;

/// Returns a quorum whose controller has become unreachable.
fn with_unreachable_leader() -> Observation {
    let projection = json!({"index": 0, "lag": 0, "healthy": true, "stopped": false});
    let quorum = json!({
        "clusterId": "c", "incarnation": "1", "nodeId": 1, "directoryId": "0195d1a2-0000-4000-8000-000000000001",
        "state": "LEADER", "leaderId": 1, "leaderUrl": null, "term": 2, "commitIndex": 9, "lastIndex": 9, "durableIndex": 9,
        "appliedIndex": 9, "logStartIndex": 0, "projection": projection, "membershipIndex": 7, "committedMembershipIndex": 7,
        "voters": [], "outgoingVoters": null, "observers": [], "maxFollowerLag": null, "maxFollowerLagTimeMs": null,
        "transferringTo": null, "ready": true, "stopping": false, "alarms": [],
        "lastTerm": 1, "security": dmq_api::rest::security::SecurityResponse::default(), "nodes": [],
    });
    let mut observation = observation([true; 3]);
    observation.state.leader = Some(Leader {
        id: 1,
        term: 2,
        quorum: serde_json::from_value(quorum).unwrap(),
        features: None,
        brokers: None,
        health: None,
        topic_policies: None,
        pre_restart: BTreeMap::new(),
    });
    observation.urls.insert(0, "http://127.0.0.1:1".to_owned());
    observation
}

fn apply(replicas: i32) -> Action {
    Action::ApplyStatefulSet {
        replicas,
        claim_sizes: BTreeMap::new(),
    }
}

#[tokio::test]
async fn scale_down_requires_confirmed_membership() {
    let api = Api::new(|sent| (200, sent.body.clone()));
    let (_, result) = act(&api, &with_unreachable_leader(), &[apply(1)]).await;
    assert!(matches!(result, Err(Error::Changed(_))), "{result:?}");
    assert!(api.sent().is_empty());
    act(&api, &with_unreachable_leader(), &[apply(3)])
        .await
        .1
        .unwrap();
    assert_eq!(api.sent().len(), 1);
}

#[tokio::test]
async fn replica_count_is_applied_with_the_observed_version() {
    let api = Api::new(|sent| (200, sent.body.clone()));
    let mut observation = observation([true; 3]);
    let live = json!({"name": "meta", "resourceVersion": "41"});
    let live = serde_json::from_value(live).unwrap();
    observation.resources.insert("StatefulSet", live);
    act(&api, &observation, &[apply(5)]).await.1.unwrap();
    let sent = api.sent();
    let set = sent.last().unwrap();
    assert_eq!(set.body["metadata"]["resourceVersion"], "41");
    assert_eq!(set.body["spec"]["replicas"], 5);
    assert_eq!(sent.len(), 1 + 10, "expected two PVCs per pod");
}

#[tokio::test]
async fn pvcs_are_deleted_by_uid_only_if_the_stateful_set_is_unchanged() {
    let claims = || Action::DeleteClaims {
        claims: vec!["log-meta-3".to_owned()],
    };
    for (generation, deletions) in [(1, 1), (2, 0)] {
        let api = Api::new(move |sent| match sent.method.as_str() {
            "GET" => {
                let metadata = json!({"name": "meta", "uid": "set", "generation": generation});
                let set = json!({"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata", "metadata": metadata});
                (200, set)
            }
            _ => (
                200,
                json!({"kind": "Status", "apiVersion": "v1", "status": "Success"}),
            ),
        });
        let mut observation = observation([true; 3]);
        for name in ["log-meta-3", "log-meta-2"] {
            let meta = json!({"name": name, "uid": name});
            observation
                .claims
                .push(serde_json::from_value(meta).unwrap());
        }
        let (_, result) = act(&api, &observation, &[claims()]).await;
        assert_eq!(result.is_ok(), deletions == 1, "{result:?}");
        let mut sent = api.sent();
        sent.retain(|sent| sent.method == "DELETE");
        assert_eq!(sent.len(), deletions);
        if let Some(deleted) = sent.first() {
            assert!(deleted.path.ends_with("/persistentvolumeclaims/log-meta-3"));
            assert_eq!(deleted.body["preconditions"]["uid"], "log-meta-3");
        }
    }
}
