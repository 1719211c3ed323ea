//! Tests of deletions and outages, against a fake API server. The e2e tests cover the changes.

mod users;

use dmq_crd::names::CLEAN_UP_FINALIZER;
use dmq_operator_core::entities::Claim;
use jiff::{SignedDuration, Timestamp};
use kube::runtime::watcher::Event;
use serde_json::{Value, json};

use super::*;
use crate::fixture::{Api, ApiRequest, failure};

/// Returns a resource that manages its target, and was deleted this long ago.
fn deleted(seconds: i64, policy: &str) -> Value {
    let at = Timestamp::now() - SignedDuration::from_secs(seconds);
    json!({
        "metadata": {
            "name": "a", "namespace": "n", "uid": "1", "generation": 2, "deletionTimestamp": at,
            "finalizers": [CLEAN_UP_FINALIZER],
        },
        "spec": {"cluster": "meta", "deletionPolicy": policy},
        "status": {"topicId": "1", "userName": "a", "observedGeneration": 1},
    })
}

fn cluster() -> Value {
    json!({
        "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster",
        "metadata": {"name": "meta", "namespace": "n"}, "spec": {},
    })
}

/// Runs a pass in which the quorum, if there is one, has no controller. Returns the requests.
async fn pass<K: Reconcile>(resource: Value, quorum: Option<Value>) -> Vec<ApiRequest> {
    let response = resource.clone();
    let api = Api::new(move |request| match request.path.rsplit('/').next() {
        Some("serviceaccounts") => failure(409, "AlreadyExists"),
        Some("meta") => (200, cluster()),
        _ => (200, response.clone()),
    });
    let (quorums, mut writer) = reflector::store();
    if let Some(quorum) = quorum {
        writer.apply_watcher_event(&Event::Apply(serde_json::from_value(quorum).unwrap()));
    }
    let resource: K = serde_json::from_value(resource).unwrap();
    let key = Key {
        namespace: "n".to_owned(),
        name: "meta".to_owned(),
    };
    let context = Arc::new(api.context().0);
    pass::run(
        context,
        quorums,
        key,
        vec![Arc::new(resource)],
        Schedule::default(),
    )
    .await;
    api.sent()
}

fn is_released(sent: &[ApiRequest]) -> bool {
    sent.iter()
        .any(|it| it.body["metadata"]["finalizers"] == json!([]))
}

#[tokio::test]
async fn deleted_user_waits_for_its_quorum_unless_that_is_going_too() {
    let mut terminating = cluster();
    terminating["metadata"]["deletionTimestamp"] = json!(Timestamp::now());
    for (quorum, is_gone) in [
        (Some(cluster()), false),
        (Some(terminating), true),
        (None, true),
    ] {
        let sent = pass::<DmqUser>(deleted(3_600, "Delete"), quorum).await;
        assert_eq!(is_released(&sent), is_gone, "{sent:?}");
    }
}

#[tokio::test]
async fn deleted_topic_does_not_wait_for_ever() {
    for (resource, is_done) in [
        (deleted(-3_600, "Delete"), false),
        (deleted(-3_600, "Retain"), true),
        (deleted(3_600, "Delete"), true),
    ] {
        let sent = pass::<DmqTopic>(resource, Some(cluster())).await;
        assert_eq!(is_released(&sent), is_done, "{sent:?}");
    }
}

#[tokio::test]
async fn protected_topic_keeps_its_finalizer_and_reason_through_the_timeout_and_an_outage() {
    for (policy, is_done) in [("Delete", false), ("Retain", true)] {
        let mut resource = deleted(3_600, policy);
        resource["status"]["conditions"] = json!([{
            "type": "Stalled", "status": "True", "reason": "Protected", "message": "by 'a*'",
            "lastTransitionTime": "2026-11-23T07:00:00Z",
        }]);
        let sent = pass::<DmqTopic>(resource, Some(cluster())).await;
        assert_eq!(is_released(&sent), is_done, "{sent:?}");
        let stalled = &sent.last().unwrap().body["status"]["conditions"][1];
        assert!(is_done || stalled["message"] == "by 'a*'", "{sent:?}");
    }
}

#[tokio::test]
async fn short_outage_and_other_operators_quorum_cause_no_write() {
    let mut resource = deleted(0, "Retain");
    resource["metadata"] = json!({"name": "a", "namespace": "n", "generation": 1});
    assert!(
        pass::<DmqTopic>(resource.clone(), Some(cluster()))
            .await
            .is_empty()
    );
    resource["metadata"]["generation"] = json!(2);
    let sent = pass::<DmqTopic>(resource.clone(), Some(cluster())).await;
    assert_eq!(
        sent[0].body["status"]["conditions"][0]["reason"],
        "QuorumUnavailable"
    );
    let mut foreign = cluster();
    foreign["status"] = json!({"operator": "other/lease"});
    assert!(pass::<DmqTopic>(resource, Some(foreign)).await.is_empty());
}

/// Getting as far as the unavailable quorum shows that the topic would have been deleted.
#[tokio::test]
async fn topic_is_kept_if_it_goes_with_its_namespace_or_has_a_rival() {
    let terminating = json!({
        "kind": "Status", "status": "Failure", "code": 403, "reason": "Forbidden", "message": "",
        "details": {"causes": [{"reason": "NamespaceTerminating"}]},
    });
    let active = failure(409, "AlreadyExists");
    for (probe, policy, claim, is_kept) in [
        (active.clone(), "Delete", Claim::Sole, false),
        (active.clone(), "Delete", Claim::First("b".to_owned()), true),
        (active, "Retain", Claim::Sole, true),
        ((403, terminating), "Delete", Claim::Sole, true),
    ] {
        let api = Api::new(move |request| match request.path.rsplit('/').next() {
            Some("serviceaccounts") => probe.clone(),
            Some("meta") => (200, cluster()),
            _ => (200, deleted(20, policy)),
        });
        let cached: DmqTopic = serde_json::from_value(deleted(20, "Delete")).unwrap();
        let unavailable = Err(dmq_operator_core::entities::Verdict::ready());
        let cleaned = cached
            .clean_up(&api.context().0.client, unavailable, &claim)
            .await;
        assert_eq!(cleaned.is_ok(), is_kept, "{cleaned:?}");
    }
}

/// The operator may lose its Role with the namespace, and then cannot remove a finalizer.
#[tokio::test]
async fn resource_loses_its_finalizer_with_its_quorum() {
    let mut resource = deleted(0, "Delete");
    resource["metadata"]["deletionTimestamp"].take();
    assert!(is_released(&pass::<DmqUser>(resource.clone(), None).await));
    assert!(!is_released(
        &pass::<DmqUser>(resource, Some(cluster())).await
    ));
}
