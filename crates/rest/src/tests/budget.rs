//! Tests how the state budget affects reads.

use serde_json::json;

use super::fake::TestServer;

/// Creates three brokers and one topic, and sets the budget to exactly their size.
async fn exhausted() -> TestServer {
    let server = TestServer::new();
    for id in 1..=3 {
        server.member.broker(id);
    }
    let topic = json!({"topicName": "a", "numPartitions": 100, "replicationFactor": 3});
    let created = server.json("POST", "/topics", &topic.to_string()).await;
    assert_eq!(created.status, 200);
    let size = server.get("/summary").await.json()["stateBytes"].as_u64();
    server.publish(|status| status.state_budget = size);
    server
}

/// Pins the current state and returns a path that reads from it.
async fn pin(server: &TestServer) -> String {
    let page = server.get("/topics?pin=true").await;
    format!(
        "/topics?atIndex={}",
        page.header("x-metadata-index").unwrap()
    )
}

#[tokio::test]
async fn pinned_states_are_evicted_when_they_retain_too_much_memory() {
    let server = exhausted().await;
    let first = pin(&server).await;
    server.member.broker(4);
    let second = pin(&server).await;
    server.member.fence(1);
    for path in [&first, &second] {
        assert_eq!(server.get(path).await.status, 200);
    }
    let third = pin(&server).await;
    server.member.fence(2);
    for (path, status) in [(&first, 410), (&second, 410), (&third, 200)] {
        assert_eq!(server.get(path).await.status, status);
    }
}

#[tokio::test]
async fn dry_run_is_rejected_when_the_state_size_limit_is_reached() {
    let server = exhausted().await;
    let topic = json!({"topicName": "b", "numPartitions": 1, "replicationFactor": 1}).to_string();
    let rejected = server
        .json("POST", "/topics?validateOnly=true", &topic)
        .await;
    let problem = rejected.assert_problem(422, "INVALID_REQUEST");
    assert_eq!(problem.field.as_deref(), Some("stateBytes"));
    assert!(!problem.retriable);
}
