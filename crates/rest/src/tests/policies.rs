//! Tests the routes of topic policies, and their effect on the other routes.

use dmq_metadata::FeatureLevel;
use serde_json::json;

use super::fake::TestServer;
use super::plans::expect;
use super::sizes::create;

const POLICIES: &str = "/topic-policies";

#[tokio::test]
async fn policy_rejects_a_deletion_and_lists_the_topics_that_break_it() {
    let server = TestServer::new();
    server.member.broker(1);
    create(&server, 0, "prod-a", &[&[1]]);
    let policy = json!({"pattern": "prod-*", "minReplicas": 3, "protected": true});
    for changed in [1, 0] {
        let response = expect(&server, "PATCH", POLICIES, &json!({"set": [policy]})).await;
        assert_eq!(response.json()["changed"], changed);
    }
    let unmet =
        json!({"topicName": "prod-a", "pattern": "prod-*", "requirement": "at least 3 replicas"});
    let listed = server.get(POLICIES).await.json();
    assert_eq!(listed, json!({"policies": [policy], "violations": [unmet]}));
    let health = server.get("/broker-health").await.text;
    assert!(
        health.contains("prod-a needs at least 3 replicas"),
        "{health}"
    );
    let events = server.get("/events?kind=TOPIC_POLICY_SET").await.text;
    assert!(
        events.contains("prod-*: minReplicas=3 protected=true"),
        "{events}"
    );

    let deletion = server.json("DELETE", "/topics/prod-a", "").await;
    let problem = deletion.assert_problem(422, "POLICY_VIOLATION");
    assert!(problem.detail.contains("'prod-*'"), "{problem:?}");
    expect(&server, "PATCH", POLICIES, &json!({"delete": ["prod-*"]})).await;
    assert_eq!(
        server.json("DELETE", "/topics/prod-a", "").await.status,
        204
    );
}

#[tokio::test]
async fn plan_for_fewer_replicas_than_a_policy_requires_is_rejected() {
    let server = TestServer::new();
    server.member.broker(1);
    server.member.broker(2);
    create(&server, 0, "a", &[&[1, 2]]);
    let goal = json!({"goal": "REPLICATION_FACTOR", "replicationFactor": 1, "topics": ["a"]});
    expect(&server, "POST", "/reassignments:plan", &goal).await;
    let policy = json!({"pattern": "*", "minReplicas": 2});
    expect(&server, "PATCH", POLICIES, &json!({"set": [policy]})).await;
    let plan = server
        .json("POST", "/reassignments:plan", &goal.to_string())
        .await;
    plan.assert_problem(422, "POLICY_VIOLATION");
}

#[tokio::test]
async fn lowered_minimum_isr_opens_no_way_around_a_policy() {
    let server = TestServer::new();
    server.member.broker(1);
    server.member.broker(2);
    create(&server, 0, "a", &[&[1]]);
    let minimum = |value: u32| json!({"set": {"min.insync.replicas": value}});
    expect(&server, "PATCH", "/configs/brokers/default", &minimum(2)).await;
    let policy = json!({"pattern": "a", "minInsyncReplicas": 2});
    expect(&server, "PATCH", POLICIES, &json!({"set": [policy]})).await;
    let growth = json!({"topicName": "a", "partitionId": 0, "replicas": [1, 2]});
    let start = json!({"then": [{"reassign": growth}]});
    expect(&server, "POST", "/txn?keepWritable=true", &start).await;
    assert_eq!(server.get("/topics/a").await.json()["minInsyncReplicas"], 1);
    let body = minimum(1).to_string();
    let edit = server
        .json("PATCH", "/configs/brokers/default", &body)
        .await;
    edit.assert_problem(422, "POLICY_VIOLATION");
}

#[tokio::test]
async fn command_above_the_feature_level_never_reaches_the_log() {
    let server = TestServer::new();
    server.member.reset_to_level(FeatureLevel::MIN);
    let response = server.json("PATCH", POLICIES, r#"{"delete":["a"]}"#).await;
    let problem = response.assert_problem(422, "UNSUPPORTED_VERSION");
    assert!(problem.detail.contains("level 11"), "{problem:?}");
    assert!(server.member.proposed.lock().unwrap().is_empty());
}
