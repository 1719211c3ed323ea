//! Tests the sizes and the progress of reassignments, on the controller and through a follower.

use std::time::Duration;

use dmq_metadata::{BrokerId, PartitionId, TopicId};
use dmq_runtime::accounts::Accounts;
use dmq_runtime::brokers::{BrokerClient, Report, Snapshot, Space};
use serde_json::{Value, json};
use uuid::Uuid;

use super::controller_port::follows;
use super::events::served_as;
use super::fake::TestServer;
use crate::Surface;
use crate::auth::hash;

const READS: [&str; 3] = ["/sizes", "/sizes/topics", "/reassignments/progress"];
const PLAN: &str = r#"{"goal":"REBALANCE"}"#;

pub(super) fn id(topic: u128) -> TopicId {
    TopicId(Uuid::from_u128(100 + topic))
}

/// Broker 3 has not reported, and broker 4 has part of `orders-0`.
fn sizes() -> BrokerClient {
    let space = Some(Space {
        capacity_bytes: 1000,
        free_bytes: 600,
    });
    let report = |logs: &[(u128, u32, u64)]| {
        let logs = logs.iter().map(|it| ((id(it.0), PartitionId(it.1)), it.2));
        Report::new(logs.collect(), space)
    };
    let reports = [
        (BrokerId(1), report(&[(0, 0, 100), (1, 0, 7)])),
        (BrokerId(2), report(&[(0, 0, 90), (0, 1, 20)])),
        (BrokerId(4), report(&[(0, 0, 30)])),
    ];
    BrokerClient::fixed(reports.into_iter().collect())
}

pub(super) fn create(server: &TestServer, topic: u128, name: &str, replicas: &[&[u32]]) {
    let brokers = |ids: &&[u32]| ids.iter().copied().map(BrokerId).collect();
    let layout = dmq_metadata::TopicLayout::Assigned(replicas.iter().map(brokers).collect());
    let create = dmq_metadata::CreateTopic {
        topic_id: id(topic),
        name: name.parse().unwrap(),
        layout,
        configs: dmq_metadata::TopicConfigs::default(),
    };
    (server.member).commit(dmq_metadata::Command::CreateTopic(create));
}

fn cluster(sizes: BrokerClient) -> TestServer {
    let server = TestServer::with_settings(&[], |settings| settings.brokers = sizes);
    for id in 1..=4 {
        server.member.broker(id);
    }
    create(&server, 0, "orders", &[&[1, 2], &[2, 3]]);
    create(&server, 1, "logs", &[&[1], &[3]]);
    server
}

/// Returns a response without the ages, which depend on the clock.
async fn get(server: &TestServer, path: &str) -> Value {
    let response = server.get(path).await;
    assert_eq!(response.status, 200, "{response:?}");
    let mut body = response.json();
    let lists = body.as_object_mut().unwrap().values_mut();
    for row in lists.filter_map(Value::as_array_mut).flatten() {
        row.as_object_mut().unwrap().remove("ageMs");
    }
    body
}

async fn write(server: &TestServer, method: &str, path: &str, body: &str) {
    let response = server.json(method, path, body).await;
    assert!(response.status.is_success(), "{response:?}");
}

pub(super) async fn reassign(server: &TestServer, topic: &str, partition: u32, replicas: &[u32]) {
    let partition = json!({"topicName": topic, "partitionId": partition, "replicas": replicas});
    let body = json!({"partitions": [partition]}).to_string();
    write(server, "PUT", "/reassignments", &body).await;
}

#[tokio::test]
async fn broker_without_a_report_has_no_figures() {
    let body = get(&cluster(sizes()), "/sizes").await;
    assert_eq!(body["unknownReason"], Value::Null);
    let known =
        json!({"id": 1, "bytes": 107, "capacityBytes": 1000, "freeBytes": 600, "error": null});
    let unknown =
        json!({"id": 3, "bytes": null, "capacityBytes": null, "freeBytes": null, "error": null});
    assert_eq!(
        (&body["brokers"][0], &body["brokers"][2]),
        (&known, &unknown)
    );
}

#[tokio::test]
async fn partly_known_topic_is_listed_only_with_its_partitions() {
    let server = cluster(sizes());
    let orders =
        json!({"topicName": "orders", "bytes": 120, "replicaBytes": 230, "partitionBytes": []});
    assert_eq!(
        get(&server, "/sizes/topics").await["topics"],
        json!([orders])
    );
    let path = "/sizes/topics?partitions=true&topic=orders,gone,%20logs,orders";
    let topics = get(&server, path).await["topics"].take();
    assert_eq!(topics.as_array().unwrap().len(), 2);
    assert_eq!(topics[0]["partitionBytes"], json!([7, null]));
    assert_eq!(topics[1]["partitionBytes"], json!([100, 20]));
    let invalid = server.get("/sizes/topics?topic=a/b").await;
    assert_eq!(
        (invalid.status.as_u16(), &invalid.json()["field"]),
        (422, &json!("topic"))
    );
}

#[tokio::test]
async fn recreated_topic_does_not_inherit_a_size() {
    let server = cluster(sizes());
    write(&server, "DELETE", "/topics/orders", "").await;
    create(&server, 2, "orders", &[&[1, 2]]);
    let body = get(&server, "/sizes/topics?topic=orders&partitions=true").await;
    assert_eq!(body, json!({"unknownReason": null, "topics": []}));
}

#[tokio::test]
async fn topic_list_continues_across_batches() {
    let server = cluster(sizes());
    create(&server, 2, "many", &vec![&[1][..]; 10_000]);
    for filter in ["", "&topic=logs,many,orders"] {
        let body = get(&server, &format!("/sizes/topics?partitions=true{filter}")).await;
        let topics = body["topics"].as_array().unwrap().iter();
        let names: Vec<&Value> = topics.map(|it| &it["topicName"]).collect();
        assert_eq!(names, ["logs", "orders"]);
    }
}

#[tokio::test]
async fn progress_shows_bytes_and_what_a_drain_has_left() {
    let server = cluster(sizes());
    write(&server, "PUT", "/brokers/2/cordon", "").await;
    reassign(&server, "orders", 0, &[1, 4]).await;
    let body = get(&server, "/reassignments/progress").await;
    let expected = json!({
        "topicName": "orders", "partitionId": 0, "addingReplicas": [4], "removingReplicas": [2],
        "downBrokers": [], "bytes": 100, "copiedBytes": 30, "bytesPerSecond": null,
        "remainingMs": null, "targetReplicas": [1, 4], "jobId": null,
        "waitingFor": [{"reason": "CATCHING_UP", "brokerId": 4}],
        "waiting": "broker 4 (catching up)",
    });
    assert_eq!(body["moves"], json!([expected]));
    assert_eq!(
        (&body["bytes"], &body["copiedBytes"]),
        (&json!(100), &json!(30))
    );
    let cordoned = json!({"id": 2, "replicas": 2, "leavingReplicas": 1, "bytes": 120});
    assert_eq!(body["cordonedBrokers"], json!([cordoned]));
}

#[tokio::test]
async fn progress_without_sizes_lists_stuck_moves_first() {
    let server = cluster(BrokerClient::default());
    reassign(&server, "logs", 0, &[2]).await;
    reassign(&server, "logs", 1, &[2]).await;
    reassign(&server, "orders", 0, &[1, 4]).await;
    let throttle = r#"{"set":{"leader.replication.throttled.rate":"5"}}"#;
    write(&server, "PATCH", "/configs/brokers/1", throttle).await;
    // Broker 3 has the only copy of `logs-1`, and broker 4 is a target.
    server.member.fence(3);
    server.member.fence(4);
    let body = get(&server, "/reassignments/progress").await;
    let moves = body["moves"].as_array().unwrap().iter();
    let down: Vec<&Value> = moves.map(|it| &it["downBrokers"]).collect();
    assert_eq!(json!(down), json!([[3], [4], []]));
    assert_eq!(
        (&body["movingPartitions"], &body["bytes"]),
        (&json!(3), &Value::Null)
    );
    assert_eq!(body["throttles"][0]["leaderRate"], 5);
    let health = server.get("/broker-health").await.json();
    assert_eq!(health["stuckReassignments"], 2);
    for path in READS {
        let reason = get(&server, path).await["unknownReason"].to_string();
        assert!(reason.contains("kafka.brokers.connect"), "{path}: {reason}");
    }
}

#[tokio::test]
async fn follower_uses_the_controller_and_never_plans_without_it() {
    let controller = cluster(sizes());
    let (url, _stop) = served_as(&controller, Surface::Full).await;
    let follower = TestServer::with_settings(&[&url], |settings| {
        settings.brokers = BrokerClient::fixed(Snapshot::unknown("not the controller"));
        settings.forwarding.election = Duration::ZERO;
    });
    follows(&follower, Some(2));
    for path in READS {
        assert_eq!(get(&follower, path).await, get(&controller, path).await);
    }
    let plan = follower.json("POST", "/reassignments:plan", PLAN).await;
    assert_eq!(plan.json()["brokers"].as_array().unwrap().len(), 4);

    // Node 2 is deposed without the follower knowing, node 3 has no address, or there is no leader.
    follows(&controller, None);
    for leader in [Some(2), Some(3), None] {
        follows(&follower, leader);
        for path in READS {
            let body = get(&follower, path).await;
            assert_eq!(body["unknownReason"], "not the controller");
        }
        let plan = follower.json("POST", "/reassignments:plan", PLAN).await;
        assert_eq!(plan.status, 503, "{leader:?}: {plan:?}");
    }
}

#[tokio::test]
async fn caller_that_only_the_follower_admits_is_served_without_sizes() {
    let (file, token) = (tempfile::NamedTempFile::new().unwrap(), hash("token"));
    let accounts = format!("accounts: [{{name: a, role: reader, tokens: ['{token}']}}]");
    std::fs::write(&file, accounts).unwrap();
    let controller = TestServer::with_settings(&[], |settings| {
        settings.brokers = sizes();
        settings.accounts = Accounts::load(Some(file.path())).unwrap();
    });
    assert_eq!(controller.get("/sizes").await.status, 401);
    let (url, _stop) = served_as(&controller, Surface::Full).await;
    let follower = TestServer::with_settings(&[&url], |settings| {
        settings.brokers = BrokerClient::fixed(Snapshot::unknown("not forwarded"));
    });
    follower.member.broker(1);
    follows(&follower, Some(2));
    for path in READS {
        assert_eq!(get(&follower, path).await["unknownReason"], "not forwarded");
    }
    let plan = follower.json("POST", "/reassignments:plan", PLAN).await;
    assert_eq!(plan.json()["unknownReason"], "not forwarded", "{plan:?}");
}
