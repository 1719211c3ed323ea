//! Tests the controller's routes for partitions, configs, features, batches and request outcomes.

use dmq_api::rest::header::FORWARDED_BY;
use dmq_runtime::handle::Member as _;
use serde_json::{Value, json};

use super::fake::{TestResponse, TestServer, request_with};
use crate::auth::PeerAddr;

/// Creates brokers 1 to 3, with epochs 2, 4 and 6, and the topic `orders` on brokers 1 and 2.
pub(super) async fn orders() -> TestServer {
    let server = TestServer::new();
    for id in 1..=3 {
        server.member.broker(id);
    }
    ok(
        &server,
        "POST",
        "/topics",
        json!({ "topicName": "orders", "assignments": [[1, 2]] }),
    )
    .await;
    server
}

pub(super) async fn send(
    server: &TestServer,
    method: &str,
    path: &str,
    body: Value,
) -> TestResponse {
    server.json(method, path, &body.to_string()).await
}

pub(super) async fn ok(server: &TestServer, method: &str, path: &str, body: Value) -> Value {
    let got = send(server, method, path, body).await;
    assert!(got.status.is_success(), "{got:?}");
    got.json()
}

async fn keyed(
    server: &TestServer,
    method: &str,
    path: &str,
    body: Value,
    key: &str,
) -> TestResponse {
    server
        .send(request_with(
            method,
            path,
            &body.to_string(),
            &[("idempotency-key", key)],
        ))
        .await
}

fn names(server: &TestServer) -> Vec<String> {
    let view = server.member.view();
    let mut names: Vec<_> = view
        .image
        .topics()
        .map(|topic| topic.name.to_string())
        .collect();
    names.sort();
    names
}

pub(super) fn creation(name: &str) -> Value {
    json!({ "createTopic": { "topicName": name, "numPartitions": 1, "replicationFactor": 1 } })
}

fn isr(epoch: u32, members: &[u32]) -> Value {
    let item = json!({ "topicName": "orders", "partitionId": 0, "leaderEpoch": 0, "partitionEpoch": epoch, "isr": members });
    json!({ "brokerId": 1, "brokerEpoch": 2, "partitions": [item] })
}

async fn setting(server: &TestServer, path: &str, name: &str) -> Value {
    let all = server.get(path).await.json();
    let mut all = all["configs"].as_array().unwrap().iter();
    all.find(|config| config["name"] == name).unwrap().clone()
}

#[tokio::test]
async fn partitions_are_added_except_in_a_dry_run() {
    let (server, path) = (orders().await, "/topics/orders/partitions");
    ok(
        &server,
        "POST",
        &format!("{path}?validateOnly=true"),
        json!({ "count": 9 }),
    )
    .await;
    ok(
        &server,
        "POST",
        path,
        json!({ "count": 2, "assignments": [[3, 1]] }),
    )
    .await;
    assert_eq!(
        server.get(&format!("{path}/1")).await.json()["replicas"],
        json!([3, 1])
    );
    send(&server, "POST", path, json!({ "count": 2 }))
        .await
        .assert_problem(422, "INVALID_PARTITIONS");
}

#[tokio::test]
async fn reassignment_is_listed_until_completed_or_cancelled() {
    let server = orders().await;
    let begin =
        json!({ "partitions": [{ "topicName": "orders", "partitionId": 0, "replicas": [3, 2] }] });
    let cancel = json!({ "partitions": [{ "topicName": "orders", "partitionId": 0 }] });
    let begun = ok(&server, "PUT", "/reassignments", begin.clone()).await;
    let row = &begun["results"][0]["partition"];
    assert_eq!(
        (&row["addingReplicas"], &row["removingReplicas"]),
        (&json!([3]), &json!([1]))
    );
    assert!(server.get("/reassignments").await.text.contains("orders"));
    assert!(
        server
            .get("/partitions?reassigning=true")
            .await
            .text
            .contains("orders")
    );
    assert_eq!(
        ok(&server, "DELETE", "/reassignments", cancel.clone()).await["failed"],
        0
    );
    assert!(!server.get("/reassignments").await.text.contains("orders"));
    assert!(
        !server
            .get("/partitions?reassigning=true")
            .await
            .text
            .contains("orders")
    );
    ok(&server, "PUT", "/reassignments", begin).await;
    let stale = ok(&server, "POST", "/partitions:alter", isr(0, &[1, 2, 3])).await;
    assert_eq!(
        stale["results"][0]["error"]["code"],
        "INVALID_UPDATE_VERSION"
    );
    let ended = ok(&server, "POST", "/partitions:alter", isr(3, &[1, 2, 3])).await;
    let row = &ended["results"][0]["partition"];
    assert_eq!(
        (&row["replicas"], &row["leaderId"]),
        (&json!([3, 2]), &json!(3))
    );
    let late = ok(&server, "DELETE", "/reassignments", cancel).await;
    assert_eq!(
        late["results"][0]["error"]["code"],
        "NO_REASSIGNMENT_IN_PROGRESS"
    );
}

#[tokio::test]
async fn election_batch_returns_one_result_per_item() {
    let server = orders().await;
    let partitions = json!([
        { "topicName": "orders", "partitionId": 0, "brokerId": 2 },
        { "topicName": "orders", "partitionId": 0, "type": "UNCLEAN" },
        { "topicName": "orders", "partitionId": 0, "type": "PREFERRED" },
    ]);
    let done = ok(
        &server,
        "POST",
        "/elections",
        json!({ "partitions": partitions }),
    )
    .await;
    assert_eq!(done["failed"], 1);
    assert_eq!(done["results"][0]["partition"]["leaderId"], 2);
    assert_eq!(done["results"][1]["error"]["code"], "ELECTION_NOT_NEEDED");
    assert_eq!(done["results"][2]["partition"]["leaderId"], 1);
}

#[tokio::test]
async fn config_reports_the_source_of_its_value() {
    let (server, topic) = (orders().await, "/configs/topics/orders");
    assert_eq!(
        setting(&server, topic, "retention.ms").await["source"],
        "DEFAULT"
    );
    ok(
        &server,
        "PATCH",
        "/configs/brokers/default",
        json!({ "set": { "log.retention.ms": 20 } }),
    )
    .await;
    assert_eq!(
        setting(&server, topic, "retention.ms").await["source"],
        "CLUSTER_DEFAULT"
    );
    let edits = json!({ "set": { "retention.ms": "10", "min.insync.replicas": 2 }, "append": { "cleanup.policy": "compact" } });
    assert_eq!(
        ok(&server, "PATCH", topic, edits).await,
        json!({ "changed": 3 })
    );
    let synonyms = json!([
        { "name": "retention.ms", "value": "10", "source": "TOPIC" },
        { "name": "log.retention.ms", "value": "20", "source": "CLUSTER_DEFAULT" },
        { "name": "retention.ms", "value": "604800000", "source": "DEFAULT" },
    ]);
    let expected = json!({ "name": "retention.ms", "value": "10", "source": "TOPIC", "type": "LONG", "sensitive": false, "synonyms": synonyms });
    assert_eq!(setting(&server, topic, "retention.ms").await, expected);
    server.member.fence(2);
    assert_eq!(
        server.get("/topics/orders").await.json()["minInsyncReplicas"],
        2
    );
    assert!(
        server
            .get("/partitions?underMinIsr=true")
            .await
            .text
            .contains("orders")
    );
    send(
        &server,
        "PATCH",
        topic,
        json!({ "set": { "retention.ms": -2 } }),
    )
    .await
    .assert_problem(422, "INVALID_CONFIG");
}

#[tokio::test]
async fn kafka_config_rules_apply_once_kafka_is_enabled() {
    let (server, group) = (orders().await, "/configs/groups/shop");
    let reset = json!({ "set": { "share.auto.offset.reset": "earliest" } });
    let early = send(&server, "PATCH", group, reset.clone()).await;
    early.assert_problem(422, "INVALID_CONFIG");
    let voters = vec![dmq_metadata::kafka::Voter {
        node: dmq_metadata::NodeId(1),
        directory: dmq_metadata::DirectoryId::from_u128(1),
        listener: "CONTROLLER".parse().unwrap(),
        host: "127.0.0.1".parse().unwrap(),
        port: 9093,
    }];
    let enable = dmq_metadata::EnableKafka {
        id_base: 9000,
        voters,
    };
    let enable = dmq_metadata::Command::EnableKafka(enable);
    server.member.commit(enable);

    ok(&server, "PATCH", group, reset).await;
    let shown = setting(&server, group, "share.auto.offset.reset").await;
    assert_eq!(shown["value"], "earliest");
    let topic = json!({ "topicName": "small", "assignments": [[1]], "configs": { "min.insync.replicas": 2 } });
    ok(&server, "POST", "/topics", topic).await;

    let broker = "/configs/brokers/1";
    let secret = json!({ "set": { "plugin.token": "hunter2" } });
    ok(&server, "PATCH", broker, secret).await;
    for path in [broker, "/snapshot"] {
        let text = server.get(path).await.text;
        assert!(text.contains("plugin.token") && !text.contains("hunter2"));
    }
    let listeners = json!({ "set": { "listeners": "PLAINTEXT://:1" } });
    let unchecked = send(&server, "PATCH", broker, listeners).await;
    unchecked.assert_problem(422, "INVALID_CONFIG");
}

#[tokio::test]
async fn passwords_do_not_leak_into_responses_or_fingerprints() {
    let mut hashes = Vec::new();
    for password in ["first-secret", "second-secret"] {
        let (server, path) = (orders().await, "/configs/brokers/1");
        let edits = json!({ "set": { "ssl.key.password": password } });
        assert_eq!(keyed(&server, "PATCH", path, edits, "k").await.status, 200);
        let wrong = send(
            &server,
            "PATCH",
            path,
            json!({ "append": { "ssl.key.password": password } }),
        )
        .await;
        assert!(
            wrong.status == 422 && !wrong.text.contains(password),
            "{wrong:?}"
        );
        for path in [path, "/snapshot", "/changes?from=2"] {
            let text = server.get(path).await.text;
            assert!(
                text.contains("ssl.key.password") && !text.contains(password),
                "{text}"
            );
        }
        let other = json!({ "set": { "ssl.keystore.password": password } });
        assert_eq!(keyed(&server, "PATCH", path, other, "k").await.status, 422);
        let view = server.member.view();
        hashes.push(view.image.dedup_entries().next().unwrap().fingerprint);
    }
    assert_eq!(hashes[0], hashes[1]);
}

#[tokio::test]
async fn feature_flag_requires_support_from_every_broker() {
    let server = TestServer::new();
    let listeners =
        json!([{ "name": "INTERNAL", "host": "inner", "port": 9093, "securityProtocol": "SSL" }]);
    let broker = json!({ "id": 1, "host": "localhost", "port": 9092, "listeners": listeners, "features": { "flags": ["x"] } });
    ok(&server, "POST", "/brokers", broker).await;
    assert_eq!(
        server.get("/brokers/1").await.json()["listeners"],
        listeners
    );
    ok(
        &server,
        "PUT",
        "/features?validateOnly=true",
        json!({ "flags": { "x": true } }),
    )
    .await;
    assert_eq!(server.get("/features").await.json()["flags"], json!([]));
    let rejected = send(
        &server,
        "PUT",
        "/features",
        json!({ "flags": { "y": true } }),
    )
    .await;
    assert!(
        rejected.text.contains("FEATURE_UPDATE_FAILED") && rejected.text.contains("broker 1"),
        "{rejected:?}"
    );
    ok(
        &server,
        "PUT",
        "/features",
        json!({ "flags": { "x": true } }),
    )
    .await;
    assert_eq!(server.get("/features").await.json()["flags"], json!(["x"]));
}

#[tokio::test]
async fn producer_ids_are_allocated_in_blocks() {
    let server = orders().await;
    let block = ok(
        &server,
        "POST",
        "/producer-ids",
        json!({ "brokerId": 1, "brokerEpoch": 2 }),
    )
    .await;
    assert_eq!(
        block,
        json!({ "producerIdStart": 9000, "producerIdLen": 1000 })
    );
    send(
        &server,
        "POST",
        "/producer-ids",
        json!({ "brokerId": 1, "brokerEpoch": 1 }),
    )
    .await
    .assert_problem(409, "STALE_BROKER_EPOCH");
}

#[tokio::test]
async fn batch_can_partially_succeed_but_transaction_is_atomic() {
    let server = orders().await;
    let operations =
        json!([creation("a"), creation("orders"), { "deleteTopic": { "topicName": "orders" } }]);
    let problem = send(&server, "POST", "/txn", json!({ "then": operations }))
        .await
        .assert_problem(409, "TOPIC_ALREADY_EXISTS");
    assert!(problem.detail.contains("then[1]"), "{problem:?}");
    assert_eq!(names(&server), ["orders"]);
    let done = ok(
        &server,
        "POST",
        "/topics:batch",
        json!({ "operations": operations }),
    )
    .await;
    assert_eq!(
        (&done["failed"], &done["results"][1]["error"]["code"]),
        (&json!(1), &json!("TOPIC_ALREADY_EXISTS"))
    );
    let compare = json!([{ "field": "createdIndex", "topicName": "b", "value": 0 }]);
    let once = json!({ "compare": compare, "then": [creation("b")], "else": [creation("c")] });
    for holds in [true, false] {
        assert_eq!(
            ok(&server, "POST", "/txn", once.clone()).await["succeeded"],
            holds
        );
    }
    assert_eq!(names(&server), ["a", "b", "c"]);
}

#[tokio::test]
async fn write_outcome_can_be_looked_up_by_idempotency_key() {
    let server = orders().await;
    let topic = creation("a")["createTopic"].clone();
    server
        .get("/requests/first")
        .await
        .assert_problem(404, "UNKNOWN_REQUEST");
    assert_eq!(
        server.member.calls.lock().unwrap().last().unwrap(),
        "BATCH",
        "the lookup should commit a barrier entry"
    );
    for key in ["first", "second"] {
        keyed(&server, "POST", "/topics", topic.clone(), key).await;
    }
    assert_eq!(
        server.get("/requests/first").await.json(),
        json!({ "id": "first", "index": 10, "applied": true })
    );
    let second = server.get("/requests/second").await.json();
    assert_eq!(
        (&second["applied"], &second["error"]["code"]),
        (&json!(false), &json!("TOPIC_ALREADY_EXISTS"))
    );
}

#[tokio::test]
async fn admin_write_outcome_is_hidden_from_others_when_accounts_are_disabled() {
    let server = orders().await;
    let quota = json!({ "set": { "controller_mutation_rate": 100 } });
    keyed(&server, "PATCH", "/configs/users/shop", quota, "quota").await;
    assert_eq!(server.get("/requests/quota").await.json()["applied"], true);
    let mut remote = request_with("GET", "/requests/quota", "", &[]);
    let peer = PeerAddr("10.1.2.3:50000".parse().unwrap());
    remote.extensions_mut().insert(peer);
    let forwarded = request_with("GET", "/requests/quota", "", &[(FORWARDED_BY, "2")]);
    for request in [remote, forwarded] {
        let response = server.send(request).await;
        response.assert_problem(404, "UNKNOWN_REQUEST");
    }
}

#[tokio::test]
async fn exceeded_quota_throttles_the_user_but_not_brokers() {
    let server = orders().await;
    ok(
        &server,
        "PATCH",
        "/configs/users/anonymous",
        json!({ "set": { "controller_mutation_rate": 1 } }),
    )
    .await;
    let taken = json!({ "topicName": "orders", "numPartitions": 10_000, "replicationFactor": 1 });
    let operations = json!({ "operations": [{ "createTopic": taken }] });
    assert_eq!(
        ok(&server, "POST", "/topics:batch", operations).await["failed"],
        1
    );
    let large = json!({ "topicName": "large", "numPartitions": 10_000, "replicationFactor": 1 });
    assert!(
        keyed(&server, "POST", "/topics", large.clone(), "k")
            .await
            .status
            .is_success()
    );
    let rejected = server.json("DELETE", "/topics/orders", "").await;
    rejected.assert_problem(429, "THROTTLING_QUOTA_EXCEEDED");
    assert!(
        rejected
            .header("retry-after")
            .unwrap()
            .parse::<u32>()
            .unwrap()
            > 1000
    );
    assert_eq!(server.get("/requests/unknown").await.status, 429);
    assert!(
        keyed(&server, "POST", "/topics", large, "k")
            .await
            .status
            .is_success(),
        "a retry should not be charged to the quota"
    );
    ok(&server, "POST", "/partitions:alter", isr(0, &[1])).await;
    ok(
        &server,
        "PATCH",
        "/configs/users/anonymous",
        json!({ "delete": ["controller_mutation_rate"] }),
    )
    .await;
    assert!(
        server
            .json("DELETE", "/topics/orders", "")
            .await
            .status
            .is_success()
    );
}

#[tokio::test]
async fn pinned_listing_reads_every_page_from_the_same_log_index() {
    let server = orders().await;
    for path in ["/topics?limit=10&", "/partitions?"] {
        let first = server.get(&format!("{path}pin=true")).await;
        let index = first.header("x-metadata-index").unwrap();
        ok(
            &server,
            "POST",
            "/topics",
            creation(&format!("t{index}"))["createTopic"].clone(),
        )
        .await;
        let again = server.get(&format!("{path}atIndex={index}")).await;
        assert_eq!(
            (&again.text, again.header("x-metadata-index")),
            (&first.text, Some(index))
        );
        assert_eq!(server.get(&format!("{path}atIndex=2")).await.status, 410);
    }
}
