//! Tests the summary and the partition list.

use serde_json::{Value, json};

use super::fake::TestServer;

/// Creates a cluster with broker 2 fenced, so that `b` has two under-replicated partitions and
/// `c-Old` has an offline one.
async fn degraded() -> TestServer {
    let server = TestServer::new();
    server.member.broker(1);
    server.member.broker(2);
    server.member.broker(3);
    for (name, assignments) in [
        ("c-Old", json!([[1], [2]])),
        ("a", json!([[1]])),
        ("b", json!([[1, 2], [1, 3], [2, 1]])),
    ] {
        let body = json!({"topicName": name, "assignments": assignments});
        assert_eq!(
            server
                .json("POST", "/topics", &body.to_string())
                .await
                .status,
            200
        );
    }
    server.member.fence(2);
    server
}

fn column(rows: &Value, field: &str) -> Value {
    rows.as_array()
        .unwrap()
        .iter()
        .map(|row| row[field].clone())
        .collect()
}

#[tokio::test]
async fn summary_lists_unhealthy_topics_first() {
    let server = degraded().await;
    let all = server.get("/summary?search=").await.json();
    assert_eq!(
        column(&all["topics"], "topicName"),
        json!(["c-Old", "b", "a"])
    );
    assert_eq!(
        column(&all["topics"], "offlinePartitions"),
        json!([1, 0, 0])
    );
    assert_eq!(
        column(&all["topics"], "underReplicatedPartitions"),
        json!([0, 2, 0])
    );
    for (query, matching) in [("search=+oL", 1), ("limit=1", 3)] {
        let expected = json!({
            "totalTopics": 3, "totalPartitions": 6, "offlinePartitions": 1, "underReplicatedPartitions": 2,
            "underMinIsrPartitions": 1, "reassigningPartitions": 0,
            "stateBytes": 3 * 352 + 3 * 512 + 6 * 288 + 9 * 56, "stateBudgetBytes": null,
            "matchingTopics": matching, "topics": [all["topics"][0]],
        });
        assert_eq!(
            server.get(&format!("/summary?{query}")).await.json(),
            expected
        );
    }
}

#[tokio::test]
async fn summary_is_sorted_and_paged_with_ties_in_name_order() {
    let server = degraded().await;
    for (query, expected) in [
        ("sort=health&descending=true", json!(["a", "b", "c-Old"])),
        ("sort=name&descending=true", json!(["c-Old", "b", "a"])),
        ("sort=partitions", json!(["a", "c-Old", "b"])),
        ("sort=replicationFactor", json!(["a", "c-Old", "b"])),
        (
            "sort=replicationFactor&descending=true",
            json!(["b", "a", "c-Old"]),
        ),
        ("sort=name&offset=1&limit=1", json!(["b"])),
        ("offset=4294967295", json!([])),
    ] {
        let page = server.get(&format!("/summary?{query}")).await.json();
        assert_eq!(column(&page["topics"], "topicName"), expected, "{query}");
        assert_eq!(page["matchingTopics"], 3);
    }
}

#[tokio::test]
async fn pagination_returns_each_partition_once_at_any_page_size() {
    let server = degraded().await;
    for (filter, expected) in [
        ("offline=false", "a:0 b:0 b:1 b:2 c-Old:0 c-Old:1"),
        ("offline=true", "c-Old:1"),
        ("underReplicated=true", "b:0 b:2"),
        ("offline=true&underReplicated=true", "b:0 b:2 c-Old:1"),
        ("underMinIsr=true", "c-Old:1"),
        ("topic=b", "b:0 b:1 b:2"),
        ("broker=2", "b:0 b:2 c-Old:1"),
        ("broker=1&offline=true&underReplicated=true", "b:0 b:2"),
        ("broker=2&topic=c-Old", "c-Old:1"),
    ] {
        for limit in 1..=7 {
            let (mut seen, mut after) = (Vec::new(), Some(String::new()));
            while let Some(position) = after {
                let page = server
                    .get(&format!("/partitions?{filter}&limit={limit}{position}"))
                    .await
                    .json();
                let rows = page["partitions"].as_array().unwrap();
                assert!((1..=limit).contains(&rows.len()));
                seen.extend(rows.iter().map(|row| {
                    format!(
                        "{}:{}",
                        row["topicName"].as_str().unwrap(),
                        row["partitionId"]
                    )
                }));
                after = page["next"].as_str().map(|next| format!("&after={next}"));
            }
            assert_eq!(seen.join(" "), expected, "{filter}, {limit}");
        }
    }
    let after_deleted = server.get("/partitions?after=bb:9").await.json();
    assert_eq!(
        column(&after_deleted["partitions"], "partitionId"),
        json!([0, 1])
    );
}

#[tokio::test]
async fn invalid_parameter_is_named_in_the_error() {
    for (path, field) in [
        ("/partitions?after=a", "after"),
        ("/partitions?after=a:-1", "after"),
        ("/partitions?limit=10001", "limit"),
        ("/partitions?topic=a/b", "topic"),
        ("/summary?limit=0", "limit"),
    ] {
        assert_eq!(
            TestServer::new().get(path).await.json()["field"],
            field,
            "{path}"
        );
    }
}

#[tokio::test]
async fn replica_ranges_list_only_topics_whose_counts_differ_or_are_changing() {
    let server = TestServer::new();
    for id in 1..=3 {
        server.member.broker(id);
    }
    for (name, assignments, replicas) in [
        ("growing", json!([[1]]), json!([1, 2, 3])),
        ("moving", json!([[1, 2], [2, 1]]), json!([1, 3])),
        ("shrunk", json!([[1, 2], [2, 1]]), json!([1])),
    ] {
        let topic = json!({"topicName": name, "assignments": assignments});
        server.json("POST", "/topics", &topic.to_string()).await;
        let first = json!({"topicName": name, "partitionId": 0, "replicas": replicas});
        let body = json!({"partitions": [first]}).to_string();
        let moved = server.json("PUT", "/reassignments", &body).await;
        assert_eq!(moved.json()["failed"], 0);
    }
    let shrunk = json!({"min": 1, "max": 2});
    assert_eq!(
        server.get("/replica-ranges").await.json(),
        json!({"topics": {"growing": {"min": 1, "max": 3}, "shrunk": shrunk}})
    );
    assert_eq!(
        server.get("/replica-ranges?prefix=s").await.json(),
        json!({"topics": {"shrunk": shrunk}})
    );
}
