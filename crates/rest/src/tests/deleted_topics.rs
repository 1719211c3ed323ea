//! Tests the routes of deleted topics, and that the other routes treat such a topic as gone.

use serde_json::{Value, json};

use super::fake::TestServer;
use super::plans::expect;
use super::sizes::create;

async fn with_deleted_orders() -> TestServer {
    let server = TestServer::new();
    server.member.broker(1);
    server.member.broker(2);
    create(&server, 0, "orders", &[&[1], &[1]]);
    create(&server, 1, "other", &[&[2]]);
    let path = "/topics/orders?delayMs=60000";
    let preview = server
        .json("DELETE", &format!("{path}&validateOnly=true"), "")
        .await;
    assert_eq!(preview.json(), json!({"delayMs": 60_000}));
    assert_eq!(server.json("DELETE", path, "").await.status, 204);
    server
}

#[tokio::test]
async fn deleted_topic_is_listed_only_as_deleted_until_it_is_undeleted() {
    let server = with_deleted_orders().await;
    for path in ["/topics/orders", "/configs/topics/orders"] {
        let problem = server
            .get(path)
            .await
            .assert_problem(404, "UNKNOWN_TOPIC_OR_PARTITION");
        assert!(problem.detail.contains("undelete"), "{problem:?}");
    }
    for path in [
        "/topics",
        "/partitions",
        "/summary",
        "/cluster",
        "/broker-health",
    ] {
        let response = server.get(path).await;
        assert_eq!(response.status, 200, "{path}");
        assert!(!response.text.contains("orders"), "{}", response.text);
    }
    assert_eq!(server.get("/topics").await.json()["total"], 1);
    let listed = server.get("/deleted-topics").await.json();
    assert_eq!(listed["topics"][0]["topicName"], "orders");
    assert_eq!(listed["topics"][0]["purgeInMs"], 60_000);
    assert_eq!(
        (&listed["total"], &listed["next"]),
        (&json!(1), &Value::Null)
    );
    let event = &server.get("/events?kind=TOPIC_DELETED").await.json()["events"][0];
    assert_eq!(event["topic"]["numPartitions"], 2);
    assert!(event["message"].as_str().unwrap().ends_with("for 1 min"));

    let undeleted = server.json("POST", "/deleted-topics/orders/undelete", "");
    assert_eq!(undeleted.await.json()["numPartitions"], 2);
    let topic = server.get("/topics/orders").await.json();
    assert_eq!(topic["partitions"][1]["leaderId"], 1);
    assert_eq!(server.get("/deleted-topics").await.json()["total"], 0);
}

#[tokio::test]
async fn deleted_topic_is_no_outage_and_blocks_neither_a_restart_nor_a_drain() {
    let server = with_deleted_orders().await;
    let health = server.get("/broker-health").await.json();
    assert_eq!(health["offlinePartitions"], 0, "{health}");
    for probe in ["pre-restart", "post-restart"] {
        let probe = server
            .get(&format!("/brokers/1/probe/{probe}"))
            .await
            .json();
        assert_eq!(probe["blockingPartitions"], 0, "{probe}");
    }
    let drain = json!({"goal": "DRAIN", "brokers": [1]});
    let plan = expect(&server, "POST", "/reassignments:plan", &drain).await;
    assert_eq!(plan.json()["skipped"], 0, "{}", plan.text);
    assert!(plan.text.contains("last copy of the deleted topic orders"));
    let unregistered = server.json("DELETE", "/brokers/1", "").await;
    unregistered.assert_problem(409, "CONFLICT");
    expect(&server, "PUT", "/brokers/1/cordon", &json!({})).await;
    let health = server.get("/health").await.text;
    assert!(health.contains("topics undelete orders"), "{health}");
    let load = &server.get("/load").await.json()["brokers"][0];
    assert_eq!(
        (&load["replicas"], &load["onlyCopies"]),
        (&json!(0), &json!(2))
    );
}

#[tokio::test]
async fn purge_frees_the_name() {
    let server = with_deleted_orders().await;
    let body = r#"{"topicName":"orders","numPartitions":1,"replicationFactor":1}"#;
    let reserved = server.json("POST", "/topics", body).await;
    reserved.assert_problem(422, "POLICY_VIOLATION");
    let live = server.json("DELETE", "/deleted-topics/other", "").await;
    live.assert_problem(422, "INVALID_REQUEST");
    let purged = server.json("DELETE", "/deleted-topics/orders", "").await;
    assert_eq!(purged.status, 204);
    assert_eq!(server.json("POST", "/topics", body).await.status, 200);
}

#[tokio::test]
async fn change_stream_shows_a_deletion_and_then_the_whole_topic_again() {
    let server = with_deleted_orders().await;
    let kinds = async |path: &str| -> Vec<String> {
        let text = server.get(path).await.text;
        let lines = text.lines();
        let events = lines.map(|line| serde_json::from_str::<Value>(line).unwrap());
        let rows =
            events.flat_map(|event| event["changes"].as_array().cloned().unwrap_or_default());
        rows.filter(|row| row["topicName"] == "orders")
            .map(|row| row["kind"].as_str().unwrap().to_owned())
            .collect()
    };
    assert_eq!(kinds("/snapshot").await, [""; 0]);
    let undelete = server.json("POST", "/deleted-topics/orders/undelete", "");
    assert_eq!(undelete.await.status, 200);
    let whole = ["topic", "partition", "partition"];
    assert_eq!(kinds("/snapshot").await, whole);
    let expected = [&whole[..], &["topicDeleted"], &whole].concat();
    assert_eq!(kinds("/changes?from=2").await, expected);
}
