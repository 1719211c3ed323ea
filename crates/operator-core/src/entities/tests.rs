//! Tests of what topics and users share, and their fixtures.

mod export;
mod topics;
mod users;

use dmq_api::problem::Problem;
use dmq_api::rest::kafka::HeldBroker;
use dmq_api::status::Code;
use dmq_crd::DmqTopic;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;

fn parse<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

/// Returns a resource of the quorum `meta`.
fn resource<K: DeserializeOwned>(name: &str, mut spec: Value) -> K {
    spec["cluster"] = json!("meta");
    parse(json!({"metadata": {"name": name}, "spec": spec}))
}

fn cluster() -> DmqMetadataCluster {
    let spec = json!({
        "kafka": {"superUsers": ["User:root"]},
        "config": {"kafka.sizes.sasl-user": "dmq"},
    });
    parse(json!({"metadata": {"name": "meta", "namespace": "n"}, "spec": spec}))
}

fn at(second: i64) -> Time {
    Time(Timestamp::from_second(second).unwrap())
}

#[test]
fn target_stays_with_its_manager_and_otherwise_goes_to_the_oldest() {
    let named = |name: &str, topic: &str, created| {
        let mut it: DmqTopic = resource(name, json!({"topicName": topic}));
        it.metadata.creation_timestamp = Some(at(created));
        it
    };
    let mut all = [named("a", "x", 2), named("b", "x", 1), named("c", "y", 3)];
    let lost = |name: &str| Claim::Lost(name.to_owned());
    let first = |next: &str| Claim::First(next.to_owned());
    assert_eq!(
        claims(&all.clone().map(Arc::new)),
        [lost("b"), first("a"), Claim::Sole]
    );
    all[0].status = Some(parse(json!({"topicId": "1"})));
    assert_eq!(
        claims(&all.clone().map(Arc::new)),
        [first("b"), lost("a"), Claim::Sole]
    );
    all[1].status = all[0].status.clone();
    all[1].metadata.deletion_timestamp = Some(at(4));
    assert_eq!(
        claims(&all.map(Arc::new)),
        [Claim::Sole, lost("a"), Claim::Sole]
    );
}

#[test]
fn rival_is_a_conflict_only_once_it_cannot_be_a_rename() {
    let mut new: DmqTopic = resource("new", json!({"topicName": "old"}));
    let mut old: DmqTopic = resource("old", json!({}));
    new.metadata.creation_timestamp = Some(at(0));
    let progress = |old: &DmqTopic, second| rivalry(&new, old, at(second).0).progress;
    assert_eq!(progress(&old, 59), Progress::Reconciling);
    assert_eq!(progress(&old, 60), Progress::Stalled);
    old.metadata.deletion_timestamp = Some(at(70));
    assert_eq!(progress(&old, 900), Progress::Reconciling);
}

#[test]
fn held_unconfirmed_or_empty_quorum_gets_no_changes() {
    let mut healthy = KafkaResponse::default();
    healthy.is_controller = true;
    assert_eq!(obstacle(&healthy, 1), None);
    assert!(obstacle(&healthy, 0).is_some());
    let (mut unconfirmed, mut holding) = (healthy.clone(), healthy);
    unconfirmed.recovery_unconfirmed = true;
    holding.held_brokers = vec![HeldBroker { id: 1, offset: 9 }];
    for kafka in [KafkaResponse::default(), unconfirmed, holding] {
        assert!(obstacle(&kafka, 1).is_some(), "{kafka:?}");
    }
    let mut suspended = cluster();
    assert_eq!(pause(&suspended), None);
    suspended.spec.suspend = true;
    assert!(pause(&suspended).is_some());
}

#[test]
fn same_verdict_leaves_the_status_unchanged() {
    let mut readiness = Readiness::default();
    let conditions = |it: &Readiness| {
        let all = it.conditions.iter();
        all.map(|it| format!("{}={}", it.type_, it.status))
            .collect::<Vec<_>>()
    };
    Verdict::stalled(reason::REJECTED, "no").report(&mut readiness, Some(1), &at(1));
    assert_eq!(conditions(&readiness), ["Ready=False", "Stalled=True"]);
    Verdict::ready().report(&mut readiness, Some(2), &at(2));
    assert_eq!(conditions(&readiness), ["Ready=True"]);
    let before = readiness.clone();
    Verdict::ready().report(&mut readiness, Some(2), &at(3));
    assert_eq!(readiness, before);
}

#[test]
fn too_few_brokers_stall_a_topic_only_once_all_are_ready() {
    let problem = Problem::new(Code::InvalidReplicationFactor, "only 2 brokers");
    let mut cluster = cluster();
    let verdict = Verdict::of_problem(&problem, &cluster);
    assert_eq!(
        verdict.message,
        "INVALID_REPLICATION_FACTOR: only 2 brokers"
    );
    assert_eq!(verdict.progress, Progress::Reconciling);
    let ready = json!({"type": "BrokersReady", "status": "True", "reason": "", "message": "", "lastTransitionTime": at(0)});
    cluster.status = Some(parse(json!({"conditions": [ready]})));
    assert_eq!(
        Verdict::of_problem(&problem, &cluster).progress,
        Progress::Stalled
    );
}

#[test]
fn policy_violation_stalls_a_change_or_a_deletion() {
    let problem = Problem::new(Code::PolicyViolation, "topic policy 'a*' forbids it");
    let change = Verdict::of_problem(&problem, &cluster());
    let deletion = super::topics::protected(&problem);
    for verdict in [&change, &deletion] {
        assert_eq!(verdict.progress, Progress::Stalled);
        assert!(verdict.message.contains("topic policy 'a*' forbids it"));
    }
    assert!(deletion.message.contains("deletionPolicy to Retain"));
}
