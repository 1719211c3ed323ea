//! Tests cordons, broker load, reassignment plans and the list of throttles.

use dmq_api::rest::plans::{Load, Plan};
use dmq_runtime::handle::Handle;
use serde_json::{Value, json};

use super::fake::{TestResponse, TestServer};

pub(super) const PLAN: &str = "/reassignments:plan";

/// Creates a cluster with brokers 1 to 3, of which broker 3 has no replicas.
async fn cluster() -> TestServer {
    let server = TestServer::new();
    for id in 1..=3 {
        server.member.broker(id);
    }
    for (name, assignments) in [("b", json!([[1, 2], [2, 1]])), ("a", json!([[2], [1]]))] {
        let body = json!({"topicName": name, "assignments": assignments});
        expect(&server, "POST", "/topics", &body).await;
    }
    server
}

pub(super) async fn expect(
    server: &TestServer,
    method: &str,
    path: &str,
    body: &Value,
) -> TestResponse {
    let got = server.json(method, path, &body.to_string()).await;
    assert!(got.status.is_success(), "{method} {path}: {got:?}");
    got
}

async fn plan(server: &TestServer, request: &Value) -> Plan {
    serde_json::from_str(&expect(server, "POST", PLAN, request).await.text).unwrap()
}

/// Returns the moved partitions, such as `a:1 b:0`.
fn moved(plan: &Plan) -> String {
    let rows = plan.moves.iter();
    let names = rows.map(|row| format!("{}:{}", row.topic_name, row.partition_id));
    names.collect::<Vec<_>>().join(" ")
}

/// Returns one field of each broker's load.
async fn load(server: &TestServer, field: &str) -> Value {
    let body = server.get("/load").await.json();
    let rows = body["brokers"].as_array().unwrap();
    rows.iter().map(|row| row[field].clone()).collect()
}

#[tokio::test]
async fn cordon_is_idempotent_and_keeps_new_replicas_away() {
    let server = cluster().await;
    let topic = r#"{"topicName":"c","numPartitions":1,"replicationFactor":3}"#;
    for (method, cordoned) in [("PUT", true), ("DELETE", false)] {
        for _ in 0..2 {
            let got = server.json(method, "/brokers/3/cordon", "").await;
            assert_eq!(got.status, 204, "{got:?}");
        }
        let expected = json!([false, false, cordoned]);
        assert_eq!(load(&server, "cordoned").await, expected);
        let created = server.json("POST", "/topics", topic).await;
        assert_eq!(created.status, if cordoned { 422 } else { 200 });
        assert_eq!(created.text.contains("broker 3 is cordoned"), cordoned);
        let unknown = server.json(method, "/brokers/9/cordon", "").await;
        unknown.assert_problem(404, "BROKER_ID_NOT_REGISTERED");
    }
}

#[tokio::test]
async fn load_counts_only_copies_and_lists_unregistered_brokers() {
    let server = cluster().await;
    assert_eq!(load(&server, "replicas").await, json!([3, 3, 0]));
    assert_eq!(load(&server, "onlyCopies").await, json!([1, 1, 0]));
    expect(&server, "DELETE", "/brokers/2?force=true", &json!({})).await;
    for (field, expected) in [
        ("id", json!([1, 2, 3])),
        ("registered", json!([true, false, true])),
        ("fenced", json!([false, true, false])),
        ("replicas", json!([3, 3, 0])),
        ("leaders", json!([3, 0, 0])),
        ("preferredLeaders", json!([2, 2, 0])),
        ("onlyCopies", json!([3, 1, 0])),
    ] {
        assert_eq!(load(&server, field).await, expected, "{field}");
    }
}

#[tokio::test]
async fn drain_plan_changes_nothing_and_is_empty_once_its_moves_have_started() {
    let server = cluster().await;
    let request = json!({"goal": "DRAIN", "brokers": [1, 1]});
    let proposed = || server.member.proposed.lock().unwrap().len();
    let writes = proposed();
    let first = plan(&server, &request).await;
    assert_eq!(proposed(), writes);
    let last_read = server.member.reads.lock().unwrap().pop();
    assert!(last_read.unwrap().linearizable);
    assert_eq!(moved(&first), "a:1 b:0 b:1");
    assert_eq!(first.moves[2].from, [2, 1]);
    let drained = &first.brokers[0];
    assert_eq!((drained.id, drained.before.replicas), (1, 3));
    assert_eq!(drained.after, Load::default());

    let partitions = first.moves.iter().map(|row| {
        let topic = format!("id:{}", row.topic_id);
        json!({"topicName": topic, "partitionId": row.partition_id, "replicas": row.to})
    });
    let body = json!({"partitions": partitions.collect::<Value>()});
    let started = expect(&server, "PUT", "/reassignments", &body).await;
    assert_eq!(started.json()["failed"], 0);
    let second = plan(&server, &request).await;
    assert_eq!(moved(&second), "");
    let warnings = second.warnings.join("\n");
    assert!(warnings.contains("3 reassignment(s)"), "{warnings}");
}

#[tokio::test]
async fn plan_moves_only_the_listed_topics_and_avoids_cordoned_brokers() {
    let server = cluster().await;
    expect(&server, "PUT", "/brokers/3/cordon", &json!({})).await;
    let request = json!({"goal": "REPLICATION_FACTOR", "topics": ["a"], "replicationFactor": 2});
    let grown = plan(&server, &request).await;
    assert_eq!(moved(&grown), "a:0 a:1");
    for row in &grown.moves {
        assert!(row.to.len() == 2 && !row.to.contains(&3), "{row:?}");
    }
    let rebalance = json!({"goal": "REBALANCE"});
    assert_eq!(moved(&plan(&server, &rebalance).await), "");
    expect(&server, "DELETE", "/brokers/3/cordon", &json!({})).await;
    let balanced = plan(&server, &rebalance).await;
    assert!(balanced.brokers.iter().all(|row| row.after.replicas == 2));
}

#[tokio::test]
async fn drain_of_an_unregistered_broker_reports_partitions_without_a_leader() {
    let server = cluster().await;
    expect(&server, "DELETE", "/brokers/2?force=true", &json!({})).await;
    let drain = plan(&server, &json!({"goal": "DRAIN", "brokers": [2]})).await;
    assert_eq!(moved(&drain), "b:0 b:1");
    assert_eq!((drain.skipped, drain.warnings.len()), (1, 1));
    let cause = "partition a:0 cannot move, because there is no leader";
    assert!(drain.warnings[0].starts_with(cause), "{drain:?}");
}

#[tokio::test]
async fn plan_warns_about_moves_that_block_writes() {
    let server = cluster().await;
    let request = json!({"goal": "DRAIN", "brokers": [1]});
    assert!(plan(&server, &request).await.warnings.is_empty());
    let minimum = json!({"set": {"min.insync.replicas": 2}});
    expect(&server, "PATCH", "/configs/brokers/default", &minimum).await;
    let warnings = plan(&server, &request).await.warnings.join("\n");
    let expected = "partition a:1 would reject writes with acks=all";
    assert!(warnings.starts_with(expected), "{warnings}");
}

#[tokio::test]
async fn transaction_lowers_the_minimum_isr_only_on_request_and_the_controller_restores_it() {
    let server = cluster().await;
    let minimum = json!({"set": {"min.insync.replicas": 2}});
    expect(&server, "PATCH", "/configs/brokers/default", &minimum).await;
    let handle = Handle::new(server.member.clone(), server.status.subscribe());
    let minimum = async |topic: &str| {
        for transaction in dmq_metadata::min_isr::due(&handle.view().image) {
            let restore = dmq_metadata::Command::Transaction(transaction);
            server.member.commit(restore);
        }
        server.get(&format!("/topics/{topic}")).await.json()["minInsyncReplicas"].clone()
    };
    let start = json!({"then": [
        {"reassign": {"topicName": "a", "partitionId": 0, "replicas": [3]}},
        {"reassign": {"topicName": "b", "partitionId": 0, "replicas": [1, 3]}},
    ]});
    let cancel = json!({"partitions": [{"topicName": "a", "partitionId": 0}]});
    for (query, during) in [
        ("", 2),
        ("?keepWritable=true&validateOnly=true", 2),
        ("?keepWritable=true", 1),
    ] {
        let got = expect(&server, "POST", &format!("/txn{query}"), &start).await;
        assert_eq!(got.json()["results"].as_array().unwrap().len(), 2);
        assert_eq!(minimum("a").await, during, "{query}");
        assert_eq!(minimum("b").await, 2);
        expect(&server, "DELETE", "/reassignments", &cancel).await;
        assert_eq!(minimum("a").await, 2);
    }
}

#[tokio::test]
async fn lowering_that_affects_another_partition_needs_consent_and_is_reported() {
    let server = cluster().await;
    let reassign = |id: u32| json!({"then": [{"reassign": {"topicName": "b", "partitionId": 1, "replicas": [id]}}]});
    expect(&server, "POST", "/txn", &reassign(2)).await;
    expect(&server, "DELETE", "/topics/a", &json!({})).await;
    let minimum = json!({"set": {"min.insync.replicas": 2}});
    expect(&server, "PATCH", "/configs/brokers/default", &minimum).await;
    let (path, start) = ("/txn?keepWritable=true", reassign(3));
    let rejected = server.json("POST", path, &start.to_string()).await;
    assert!(rejected.text.contains("acceptLowerMinIsr"), "{rejected:?}");
    expect(
        &server,
        "POST",
        &format!("{path}&acceptLowerMinIsr=true"),
        &start,
    )
    .await;

    let (health, probe) = ("/broker-health", "/brokers/1/probe/pre-restart");
    for path in [health, probe, "/brokers/1/probe/post-restart"] {
        let text = server.get(path).await.text;
        assert!(text.contains("topic b is lowered from 2 to 1"), "{text}");
    }
    let ranges = server.get("/replica-ranges").await.json();
    assert_eq!(ranges["configuredMinIsr"], json!({"b": 2}));
    assert_eq!(server.get(probe).await.json()["partitions"], json!(["b-0"]));
    assert_eq!(server.get(health).await.json()["problems"], json!([]));
    server.member.fence(1);
    let text = server.get(health).await.text;
    assert!(text.contains("configured minimum ISR: 1"), "{text}");
}

#[tokio::test]
async fn large_plan_is_streamed_as_one_document() {
    let server = cluster().await;
    let body = json!({"topicName": "c", "assignments": vec![[1]; 3_000]});
    expect(&server, "POST", "/topics", &body).await;
    let request = json!({"goal": "DRAIN", "brokers": [1], "topics": ["c"]});
    let large = plan(&server, &request).await;
    assert!(large.moves.iter().map(|row| row.partition_id).eq(0..3_000));
}

#[tokio::test]
async fn invalid_plan_request_names_the_field() {
    let server = cluster().await;
    let factor =
        |n: u32| json!({"goal": "REPLICATION_FACTOR", "topics": ["a"], "replicationFactor": n});
    let without = |field: &str| {
        let mut request = factor(2);
        request[field] = Value::Null;
        request
    };
    let rebalance = |field: &str, value: Value| {
        let mut request = json!({"goal": "REBALANCE"});
        request[field] = value;
        request
    };
    for (request, status, field) in [
        (json!({}), 422, "goal"),
        (json!({"goal": "MOVE"}), 422, "goal"),
        (json!({"goal": "DRAIN"}), 422, "brokers"),
        (json!({"goal": "DRAIN", "brokers": []}), 422, "brokers"),
        (json!({"goal": "DRAIN", "brokers": [1, 9]}), 404, "brokers"),
        (json!({"goal": "DRAIN", "brokers": [1, 2]}), 422, "brokers"),
        (rebalance("brokers", json!([1])), 422, "brokers"),
        (rebalance("topics", json!([])), 422, "topics"),
        (rebalance("topics", json!(["a", "x"])), 404, "topics"),
        (rebalance("topic", json!("a")), 400, "topic"),
        (
            rebalance("replicationFactor", json!(2)),
            422,
            "replicationFactor",
        ),
        (json!({"goal": "ASSIGNMENTS"}), 422, "assignments"),
        (rebalance("assignments", json!([])), 422, "assignments"),
        (rebalance("throttle", json!(0)), 422, "throttle"),
        (json!({"goal": "DEMOTE"}), 422, "brokers"),
        (json!({"goal": "DEMOTE", "brokers": [9]}), 404, "brokers"),
        (rebalance("maxDiskPercent", json!(0)), 422, "maxDiskPercent"),
        (
            rebalance("maxDiskPercent", json!(101)),
            422,
            "maxDiskPercent",
        ),
        (rebalance("topics", json!(vec!["*"; 101])), 422, "topics"),
        (rebalance("topics", json!(["*".repeat(256)])), 422, "topics"),
        (
            rebalance("excludedTopics", json!(["x"])),
            404,
            "excludedTopics",
        ),
        (without("topics"), 422, "topics"),
        (without("replicationFactor"), 422, "replicationFactor"),
        (factor(0), 422, "replicationFactor"),
        (factor(4), 422, "replicationFactor"),
        (factor(u32::MAX), 422, "replicationFactor"),
    ] {
        let got = server.json("POST", PLAN, &request.to_string()).await;
        assert_eq!(got.status, status, "{request}: {got:?}");
        assert_eq!(got.json()["field"], field, "{request}: {got:?}");
    }
}

#[tokio::test]
async fn throttles_list_only_what_is_set_on_topics_and_individual_brokers() {
    let server = cluster().await;
    for (resource, name, value) in [
        ("topics/a", "retention.ms", "5"),
        ("topics/b", "leader.replication.throttled.replicas", "0:1"),
        ("brokers/1", "log.retention.ms", "5"),
        ("brokers/2", "follower.replication.throttled.rate", "100"),
        ("brokers/default", "leader.replication.throttled.rate", "7"),
    ] {
        let path = format!("/configs/{resource}");
        expect(&server, "PATCH", &path, &json!({"set": {name: value}})).await;
    }
    let id = server.get("/topics/b").await.json()["topicId"].clone();
    let expected = json!({
        "topics": [{"topicName": "b", "topicId": id, "leader": "0:1", "follower": ""}],
        "brokers": [{"id": 2, "leaderRate": null, "followerRate": 100}],
    });
    let got = server.get("/reassignments/throttles").await;
    assert_eq!(got.json(), expected);
}
