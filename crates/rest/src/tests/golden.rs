//! Golden tests for the main response bodies, and for the requests passed to the member.

use std::sync::Arc;

use dmq_api::rest::controller::{ClusterResponse, CompactClusterResponse};
use dmq_metadata::{BrokerId, Command, LogIndex, TopicLayout};
use dmq_raft::{PeerStatus, Role};
use dmq_replica::Ack;
use dmq_runtime::handle::HandleError;
use serde_json::{Value, json};

use super::fake::{NOW, TestServer, member, request_with};

const ORDERS: &str = r#"{"topicName":"orders","assignments":[[101,102],[102,101]],
    "configs":{"retention.ms":"60000"}}"#;

/// Creates brokers 101 and 102 and the topic `orders`. Also returns the topic creation response.
async fn with_orders() -> (TestServer, Value) {
    let server = TestServer::new();
    server.member.broker(101);
    server.member.broker(102);
    let created = server.json("POST", "/topics", ORDERS).await;
    assert_eq!(created.status, 200, "{created:?}");
    (server, created.json())
}

fn partition(id: u32, leader: u32, follower: u32) -> Value {
    json!({
        "partitionId": id, "leaderId": leader, "leaderEpoch": 0, "partitionEpoch": 0,
        "replicas": [leader, follower], "isr": [leader, follower],
        "leaderRecoveryState": "RECOVERED",
    })
}

#[tokio::test]
async fn get_topic_matches_the_create_response() {
    let (server, created) = with_orders().await;
    let golden = json!({
        "topicName": "orders", "topicId": created["topicId"], "numPartitions": 2,
        "replicationFactor": 2, "createdAt": NOW, "createdIndex": 6, "minInsyncReplicas": 1,
        "configs": {"retention.ms": "60000"},
        "partitions": [partition(0, 101, 102), partition(1, 102, 101)],
    });
    assert_eq!(created, golden);
    let by_name = server.get("/topics/orders").await;
    assert_eq!(by_name.json(), golden);
    assert_eq!(by_name.header("x-metadata-index"), Some("6"));
    assert_eq!(by_name.header("x-metadata-term"), Some("7"));
    assert_eq!(by_name.header("content-type"), Some("application/json"));
    let id = created["topicId"].as_str().unwrap();
    assert_eq!(server.get(&format!("/topics/id:{id}")).await.json(), golden);
}

#[tokio::test]
async fn write_response_carries_index_and_term_headers() {
    let server = TestServer::new();
    server.member.broker(101);
    let body = r#"{"topicName":"a","partitionCount":1,"numPartitions":1,"replicationFactor":1}"#;
    let created = server
        .json("POST", "/topics?ack=applied&timeoutMs=200", body)
        .await;
    assert_eq!(created.status, 200, "{created:?}");
    for (name, value) in [
        ("x-metadata-index", "4"),
        ("x-metadata-term", "7"),
        ("x-metadata-projected-index", "4"),
    ] {
        assert_eq!(created.header(name), Some(value), "{name}");
    }
    let proposed = server.member.proposed.lock().unwrap();
    let request = proposed.last().unwrap();
    assert_eq!(
        (request.ack, request.timeout.map(|time| time.as_millis())),
        (Ack::Applied, Some(200))
    );
    assert_eq!(
        (request.principal.as_str(), &request.idempotency),
        ("anonymous", &None)
    );
    let Command::CreateTopic(create) = &request.command else {
        panic!("{request:?}")
    };
    let layout = TopicLayout::Automatic {
        partitions: 1,
        replication_factor: 1,
    };
    assert_eq!(create.layout, layout);
}

#[tokio::test]
async fn topic_list_is_paginated() {
    let server = TestServer::new();
    server.member.broker(101);
    for name in ["b", "a2", "a1", "c"] {
        let body = format!(r#"{{"topicName":"{name}","numPartitions":1,"replicationFactor":1}}"#);
        assert_eq!(server.json("POST", "/topics", &body).await.status, 200);
    }
    let names = |list: &Value| -> Vec<String> {
        let topics = list["topics"].as_array().unwrap();
        topics
            .iter()
            .map(|topic| topic["topicName"].as_str().unwrap().to_owned())
            .collect()
    };
    let first = server.get("/topics?limit=3").await.json();
    assert_eq!(
        (names(&first), &first["next"], &first["total"]),
        (
            vec!["a1".to_owned(), "a2".to_owned(), "b".to_owned()],
            &json!("b"),
            &json!(4),
        )
    );
    let second = server.get("/topics?limit=3&after=b").await.json();
    assert_eq!(
        (names(&second), &second["next"]),
        (vec!["c".to_owned()], &Value::Null)
    );
    let filtered = server.get("/topics?prefix=a&limit=2").await.json();
    assert_eq!(
        (names(&filtered).len(), &filtered["next"]),
        (2, &Value::Null)
    );
}

#[tokio::test]
async fn validate_only_returns_the_result_without_writing() {
    let (server, _) = with_orders().await;
    let before = server.member.proposed.lock().unwrap().len();
    let body = r#"{"topicName":"new","numPartitions":3,"replicationFactor":2,
        "configs":{"retention.ms":60000}}"#;
    let tried = server.json("POST", "/topics?validateOnly=true", body).await;
    assert_eq!(
        (tried.status.as_u16(), &tried.json()["numPartitions"]),
        (200, &json!(3))
    );
    assert_eq!(tried.json()["configs"], json!({"retention.ms": "60000"}));
    let made_up = ["topicId", "createdIndex"].map(|name| tried.json().get(name).cloned());
    assert_eq!(
        made_up,
        [None, None],
        "a dry run should not return an id or index"
    );
    let exists = server
        .json("POST", "/topics?validateOnly=true", ORDERS)
        .await;
    exists.assert_problem(409, "TOPIC_ALREADY_EXISTS");
    assert_eq!(server.member.proposed.lock().unwrap().len(), before);
    let reads = server.member.reads.lock().unwrap();
    assert!(reads.iter().all(|read| read.linearizable));
    assert_eq!(server.member.image_topics(), 1);
}

#[tokio::test]
async fn deleting_a_topic_twice_returns_404() {
    let (server, _) = with_orders().await;
    let deleted = server.json("DELETE", "/topics/orders", "").await;
    assert_eq!((deleted.status.as_u16(), deleted.text.as_str()), (204, ""));
    assert_eq!(deleted.header("x-metadata-index"), Some("7"));
    server
        .json("DELETE", "/topics/orders", "")
        .await
        .assert_problem(404, "UNKNOWN_TOPIC_OR_PARTITION");
}

#[tokio::test]
async fn reused_idempotency_key_replays_the_response_unless_the_body_differs() {
    let server = TestServer::new();
    server.member.broker(101);
    let send = |path: &'static str, body: &'static str| {
        server.send(request_with(
            "POST",
            path,
            body,
            &[("idempotency-key", "k1")],
        ))
    };
    let body = r#"{"topicName":"a","numPartitions":1,"replicationFactor":1}"#;
    let first = send("/topics", body).await;
    let again = send("/topics", body).await;
    assert_eq!((first.status.as_u16(), again.status.as_u16()), (200, 200));
    assert_eq!(first.json()["topicId"], again.json()["topicId"]);
    let other = send(
        "/topics",
        r#"{"topicName":"b","numPartitions":1,"replicationFactor":1}"#,
    )
    .await;
    other.assert_problem(422, "IDEMPOTENCY_KEY_REUSED");
}

#[tokio::test]
async fn partition_update_requires_the_current_epoch() {
    let (server, _) = with_orders().await;
    let path = "/topics/orders/partitions/0";
    let shown = server.get(path).await;
    assert_eq!(
        (shown.json(), shown.header("etag")),
        (partition(0, 101, 102), Some("\"0\""))
    );
    let body = r#"{"brokerId":101,"brokerEpoch":2,"leaderEpoch":0,"isr":[101]}"#;
    let shrunk = server
        .send(request_with("PATCH", path, body, &[("if-match", "\"0\"")]))
        .await;
    assert_eq!(shrunk.status, 200, "{shrunk:?}");
    assert_eq!(
        (&shrunk.json()["isr"], shrunk.header("etag")),
        (&json!([101]), Some("\"1\""))
    );
    let stale = server
        .send(request_with("PATCH", path, body, &[("if-match", "\"0\"")]))
        .await;
    stale.assert_problem(412, "PRECONDITION_FAILED");
    let in_body = body.replace('}', r#","partitionEpoch":0}"#);
    server
        .json("PATCH", path, &in_body)
        .await
        .assert_problem(409, "INVALID_UPDATE_VERSION");
    server
        .json("PATCH", path, body)
        .await
        .assert_problem(422, "INVALID_REQUEST");
}

#[tokio::test]
async fn leader_is_elected_by_broker_id_or_election_type() {
    let (server, _) = with_orders().await;
    let path = "/topics/orders/partitions/0/leader";
    let moved = server.json("POST", path, r#"{"brokerId":102}"#).await;
    assert_eq!(
        (moved.status.as_u16(), &moved.json()["leaderId"]),
        (200, &json!(102))
    );
    let back = server.json("POST", path, r#"{"type":"PREFERRED"}"#).await;
    assert_eq!(
        (back.status.as_u16(), &back.json()["leaderId"]),
        (200, &json!(101))
    );
    let again = server.json("POST", path, r#"{"type":"PREFERRED"}"#).await;
    again.assert_problem(409, "ELECTION_NOT_NEEDED");
    server
        .json("POST", path, "{}")
        .await
        .assert_problem(422, "INVALID_REQUEST");
    let both = r#"{"type":"PREFERRED","brokerId":1}"#;
    server
        .json("POST", path, both)
        .await
        .assert_problem(422, "INVALID_REQUEST");
}

#[tokio::test]
async fn broker_registers_and_sends_heartbeats() {
    let server = TestServer::new();
    let body = r#"{"id":101,"host":"localhost","port":8081,"rack":"default"}"#;
    let registered = server.json("POST", "/brokers", body).await;
    let golden = json!({
        "id": 101, "host": "localhost", "port": 8081, "rack": "default", "status": "OFFLINE",
        "address": "localhost:8081", "registeredAt": NOW, "brokerEpoch": 2,
        "incarnationId": null, "fenced": true,
    });
    assert_eq!(
        (registered.status.as_u16(), registered.json()),
        (200, golden.clone())
    );
    assert_eq!(server.get("/brokers").await.json(), json!([golden]));
    assert_eq!(server.get("/brokers/101").await.json(), golden);
    server
        .get("/brokers/7")
        .await
        .assert_problem(404, "BROKER_ID_NOT_REGISTERED");

    let beat = r#"{"brokerEpoch":2,"currentMetadataIndex":1,"wantShutDown":true}"#;
    let verdict = server.json("POST", "/brokers/101/heartbeat", beat).await;
    let golden = json!({"isCaughtUp": true, "isFenced": false, "shouldShutDown": true});
    assert_eq!((verdict.status.as_u16(), verdict.json()), (200, golden));
    assert_eq!(verdict.header("x-metadata-index"), Some("2"));
    let seen = server
        .member
        .heartbeats
        .lock()
        .unwrap()
        .last()
        .copied()
        .unwrap();
    assert_eq!(
        (seen.broker_id, seen.metadata_index),
        (BrokerId(101), Some(LogIndex(1)))
    );
}

#[tokio::test]
async fn unregistered_broker_must_register_again() {
    let server = TestServer::new();
    server.member.broker(101);
    let headers = [("idempotency-key", "once")];
    for _ in 0..2 {
        let delete = request_with("DELETE", "/brokers/101?ack=applied", "", &headers);
        let gone = server.send(delete).await;
        assert_eq!((gone.status.as_u16(), gone.text.as_str()), (204, ""));
        assert!(gone.header("x-metadata-index").is_some());
    }
    for (method, path, body) in [
        ("DELETE", "/brokers/101", ""),
        ("GET", "/brokers/101", ""),
        ("POST", "/brokers/101/heartbeat", r#"{"brokerEpoch":2}"#),
    ] {
        let got = server.json(method, path, body).await;
        got.assert_problem(404, "BROKER_ID_NOT_REGISTERED");
    }
    let acks = server.member.proposed.lock().unwrap();
    assert_eq!((acks[0].ack, acks[2].ack), (Ack::Applied, Ack::Projected));
}

#[tokio::test]
async fn java_heartbeat_with_empty_form_body_is_accepted() {
    let server = TestServer::new();
    server.member.broker(101);
    let headers = [
        ("content-type", "application/x-www-form-urlencoded"),
        ("content-length", "0"),
    ];
    let beat = server
        .send(request_with("POST", "/heartbeat/101", "", &headers))
        .await;
    let mut body = beat.json();
    assert!(body["timestamp"].take().as_i64().unwrap() > NOW);
    let golden = json!({
        "success": true, "metadataVersion": 3, "message": "Heartbeat received", "timestamp": null,
    });
    assert_eq!((beat.status.as_u16(), body), (200, golden));
    assert_eq!(
        server
            .member
            .heartbeats
            .lock()
            .unwrap()
            .last()
            .unwrap()
            .epoch,
        None
    );
    let unknown = server
        .send(request_with("POST", "/heartbeat/9", "", &headers))
        .await;
    unknown.assert_problem(404, "BROKER_ID_NOT_REGISTERED");
}

#[tokio::test]
async fn controller_endpoint_reports_the_state_known_to_this_node() {
    let server = TestServer::new();
    let mut body = server.get("/controller").await.json();
    body["timestamp"].take();
    assert_eq!(
        body,
        json!({
            "isLeader": true, "leaderId": 1, "leaderUrl": "http://localhost:8080", "term": 7,
            "state": "LEADER", "nodeId": 1, "clusterId": "dmq", "incarnation": "1",
            "commitIndex": 42, "appliedIndex": 42, "projectedIndex": 40, "featureLevel": 11,
            "version": env!("CARGO_PKG_VERSION"), "alarms": [], "controllerId": 1,
            "controllerUrl": "http://localhost:8080", "controllerTerm": 7, "timestamp": null,
        })
    );
    server.publish(|status| {
        status.role = Role::Candidate;
        status.leader = None;
        status.leader_url = None;
    });
    let body = server.get("/controller").await.json();
    assert_eq!(
        (&body["leaderId"], &body["controllerId"]),
        (&Value::Null, &Value::Null)
    );
    assert_eq!(
        (&body["isLeader"], &body["state"]),
        (&json!(false), &json!("CANDIDATE"))
    );
}

#[tokio::test]
async fn web_ui_is_served_unless_disabled() {
    let page = TestServer::new().get("//").await;
    assert_eq!(
        page.header("content-type"),
        Some("text/html; charset=utf-8")
    );
    assert!(
        page.header("content-security-policy")
            .unwrap()
            .starts_with("default-src 'none'")
    );
    let without = TestServer::with_settings(&[], |settings| settings.has_page = false);
    for path in ["//", "//page/main.js"] {
        assert_eq!(TestServer::new().get(path).await.status, 200);
        without.get(path).await.assert_problem(404, "NOT_FOUND");
    }
}

#[tokio::test]
async fn followers_return_503_when_the_query_requires_the_leader() {
    let server = TestServer::new();
    let (path, plain) = ("/controller?require=leader", "/controller?t=1&t=2");
    assert_eq!(server.get(path).await.json()["isLeader"], true);
    server.publish(|status| {
        status.role = Role::Follower;
        status.leader = Some(member(2));
    });
    let rejected = server.get(path).await;
    rejected.assert_problem(503, "NOT_CONTROLLER");
    assert_eq!(rejected.header("x-controller-leader"), Some("2"));
    assert_eq!(server.get(plain).await.status, 200);
    let unknown = server.get("/controller?require=best").await;
    unknown.assert_problem(400, "INVALID_PARAMETER");
}

#[tokio::test]
async fn cluster_document_has_the_format_brokers_expect() {
    let (server, _) = with_orders().await;
    let body = server.get("/cluster").await.json();
    assert_eq!(
        (&body["version"], &body["totalPartitions"]),
        (&json!(6), &json!(2))
    );
    assert_eq!(
        (
            &body["controllerLeaderId"],
            &body["controllerInfo"]["controllerTerm"]
        ),
        (&json!(1), &json!(7))
    );
    assert_eq!(
        (&body["brokers"][0]["id"], &body["brokers"][0]["alive"]),
        (&json!(101), &json!(true))
    );
    let topic = &body["topics"][0];
    assert_eq!(
        (&topic["topicName"], &topic["partitionCount"]),
        (&json!("orders"), &json!(2))
    );
    assert_eq!(
        topic["config"],
        json!({
            "retentionMs": 60_000, "retentionBytes": -1, "segmentBytes": 1_073_741_824,
            "compressionType": "none", "minInsyncReplicas": 1,
        })
    );
    assert_eq!(
        topic["partitions"][0]["leader"],
        json!({
            "brokerId": 101, "host": "localhost", "port": 8_101, "status": "ONLINE",
            "address": "localhost:8101",
        })
    );
    let nodes = body["activeMetadataNodes"].as_array().unwrap();
    let healthy: Vec<&Value> = nodes.iter().map(|node| &node["healthy"]).collect();
    assert_eq!(healthy, [&json!(true), &json!(true), &json!(false)]);
}

#[tokio::test]
async fn streamed_cluster_document_matches_serde_output() {
    let (server, orders) = with_orders().await;
    let empty = TestServer::new();
    let second = r#"{"topicName":"payments","assignments":[[102]]}"#;
    assert_eq!(server.json("POST", "/topics", second).await.status, 200);
    for (server, topics) in [(&empty, 0), (&server, 2)] {
        let text = server.get("/cluster").await.text;
        let whole: ClusterResponse = serde_json::from_str(&text).unwrap();
        assert_eq!(whole.topics.len(), topics);
        assert_eq!(
            format!("{}\n", serde_json::to_string(&whole).unwrap()),
            text
        );

        let text = server.get("/cluster?compact=true").await.text;
        let compact: CompactClusterResponse = serde_json::from_str(&text).unwrap();
        assert_eq!(
            (compact.topics.len(), compact.version),
            (topics, whole.version)
        );
        assert_eq!(
            format!("{}\n", serde_json::to_string(&compact).unwrap()),
            text
        );
        let first = compact.topics.first().map(|topic| json!(topic));
        assert!(first.is_none_or(|first| first == orders));
    }
}

#[tokio::test]
async fn cluster_document_is_gzipped_on_request() {
    let (server, _) = with_orders().await;
    let plain = server.get("/cluster?compact=true").await;
    assert_eq!(plain.header("content-encoding"), None);
    let headers = [("accept-encoding", "gzip, br")];
    let request = request_with("GET", "/cluster?compact=true", "", &headers);
    let (gzip_headers, compressed) = server.bytes(request).await;
    assert_eq!(gzip_headers["content-encoding"], "gzip");
    let mut text = String::new();
    let mut decoder = flate2::read::GzDecoder::new(&compressed[..]);
    std::io::Read::read_to_string(&mut decoder, &mut text).unwrap();
    assert_eq!(text, plain.text);
}

#[tokio::test]
async fn quorum_reports_member_progress_on_the_controller() {
    let server = TestServer::new();
    let body = server.get("/quorum").await.json();
    assert_eq!(
        body["voters"][1],
        json!({
            "id": 2, "directoryId": "00000000-0000-0000-0000-000000000002",
            "peerAddress": "localhost:9094", "url": "http://localhost:8081", "matchedIndex": 42,
            "lag": 0, "lastContactMs": 30, "lastCaughtUpMs": 30, "receivingSnapshot": false,
            "stopping": false, "caughtUp": null,
        })
    );
    assert_eq!(
        (&body["voters"][2]["lag"], &body["maxFollowerLag"]),
        (&json!(42), &json!(42))
    );
    assert_eq!(body["maxFollowerLagTimeMs"], Value::Null);
    assert_eq!(
        body["projection"],
        json!({"index": 40, "lag": 2, "healthy": true, "stopped": false})
    );
    assert!(server.member.reads.lock().unwrap().is_empty());
    assert_eq!(
        server.get("/quorum?consistency=linearizable").await.status,
        200
    );
    assert_eq!(server.member.reads.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn quorum_reports_both_voter_sets_and_observers() {
    let server = TestServer::new();
    assert_eq!(
        server.get("/quorum").await.json()["outgoingVoters"],
        Value::Null
    );
    server.publish(|status| {
        let members = Arc::make_mut(&mut status.configuration.1);
        members.outgoing = members.voters.clone();
        members.voters.remove(&member(2));
        members.learners.insert(member(4));
        let observer = PeerStatus {
            member: member(4),
            caught_up: true,
            ..status.peers[0]
        };
        status.peers.push(observer);
    });
    let body = server.get("/quorum").await.json();
    let ids = |set: &str| -> Vec<u64> {
        let rows = body[set].as_array().unwrap().iter();
        rows.map(|row| row["id"].as_u64().unwrap()).collect()
    };
    assert_eq!(ids("voters"), [1, 3]);
    assert_eq!(ids("outgoingVoters"), [1, 2, 3]);
    assert_eq!(ids("observers"), [4]);
    assert_eq!(body["observers"][0]["caughtUp"], true);
    let nodes = server.get("/cluster").await.json()["activeMetadataNodes"].clone();
    assert_eq!(
        nodes.as_array().unwrap().len(),
        4,
        "each member should be listed once: {nodes}"
    );
}

#[tokio::test]
async fn membership_changes_are_validated_and_applied() {
    let server = TestServer::new();
    let member = |id: u32| json!({"id": id, "directoryId": uuid::Uuid::from_u128(u128::from(id))});
    let body = json!({"voters": [member(2), member(1)], "expectedMembershipIndex": 5});
    let done = server
        .json("PUT", "/quorum/voters", &body.to_string())
        .await;
    let golden = json!({"membershipIndex": 7, "voters": [member(1), member(2)], "observers": []});
    assert_eq!((done.status.as_u16(), done.json()), (200, golden));
    for voters in [
        json!([member(1), member(1)]),
        json!([member(0)]),
        json!((1..=8).map(member).collect::<Vec<_>>()),
    ] {
        let mut wrong = body.clone();
        wrong["voters"] = voters;
        let rejected = server
            .json("PUT", "/quorum/voters", &wrong.to_string())
            .await;
        rejected.assert_problem(422, "INVALID_REQUEST");
        assert_eq!(rejected.json()["field"], "voters", "{wrong}");
    }
    let mut body = member(4);
    body["expectedMembershipIndex"] = json!(7);
    let done = server
        .json("POST", "/quorum/observers", &body.to_string())
        .await;
    let golden = json!({"membershipIndex": 9, "voters": [member(1)], "observers": [member(4)]});
    assert_eq!((done.status.as_u16(), done.json()), (200, golden));
    let path = "/quorum/observers/4?expectedMembershipIndex=9";
    let done = server.json("DELETE", path, "").await;
    assert_eq!((done.status.as_u16(), done.text.as_str()), (204, ""));
    assert_eq!(done.header("x-metadata-index"), Some("11"));
    let calls = server.member.calls.lock().unwrap().clone();
    assert_eq!(
        calls.len(),
        3,
        "rejected requests should not reach the member: {calls:?}"
    );
}

#[tokio::test]
async fn quorum_is_initialised_with_sorted_voters() {
    let server = TestServer::new();
    let voter = |id: u32| json!({"id": id, "directoryId": uuid::Uuid::from_u128(u128::from(id))});
    let body = json!({"clusterId": "dmq", "incarnation": "1", "voters": [voter(2), voter(1)]});
    let done = server
        .json("POST", "/quorum:initialize", &body.to_string())
        .await;
    let golden = json!({"membershipIndex": 1, "voters": [voter(1), voter(2)]});
    assert_eq!((done.status.as_u16(), done.json()), (200, golden));
    for (field, value) in [
        ("voters", json!([])),
        ("voters", json!([voter(1), voter(1)])),
        ("voters", json!([voter(0)])),
        ("incarnation", json!("x")),
        ("incarnation", Value::Null),
        ("clusterId", json!("no spaces")),
    ] {
        let mut wrong = body.clone();
        wrong[field] = value;
        let rejected = server
            .json("POST", "/quorum:initialize", &wrong.to_string())
            .await;
        rejected.assert_problem(422, "INVALID_REQUEST");
        assert_eq!(rejected.json()["field"], json!(field), "{wrong}");
    }
}

#[tokio::test]
async fn transfer_snapshot_feature_and_hash_endpoints_return_the_expected_json() {
    let server = TestServer::new();
    let moved = server
        .json("POST", "/quorum/leader:transfer", r#"{"target":3}"#)
        .await;
    assert_eq!(moved.json(), json!({"leaderId": 3, "term": 8}));
    let moved = server.json("POST", "/quorum/leader:transfer", "").await;
    assert_eq!(moved.json()["leaderId"], json!(2));
    let taken = server.json("POST", "/quorum/snapshots", "").await.json();
    let golden = json!({
        "index": 1_000, "term": 7, "sizeBytes": 4_096,
        "stateHash": "000000000000000000000000000000ab", "featureLevel": 1,
    });
    assert_eq!(taken, golden);
    assert_eq!(
        server.get("/quorum/snapshots").await.json(),
        json!({"snapshots": [golden]})
    );
    let features = json!({"featureLevel": 11, "supportedMin": 10, "supportedMax": 11, "flags": []});
    assert_eq!(server.get("/features").await.json(), features);
    let hash = server.get("/state-hash").await.json();
    assert_eq!((&hash["index"], &hash["nodeId"]), (&json!(1), &json!(1)));
    assert_eq!(hash["stateHash"].as_str().unwrap().len(), 32);
    server
        .get("/state-hash?index=0")
        .await
        .assert_problem(410, "COMPACTED");
}

#[tokio::test]
async fn probes_report_whether_a_restart_is_safe_and_the_node_has_caught_up() {
    let server = TestServer::new();
    let of = |node: u32| format!("/quorum/probe/pre-restart?nodeId={node}");
    let own = server.get("/quorum/probe/pre-restart").await.json();
    assert_eq!(
        (&own["safe"], &own["isLeader"], &own["successors"]),
        (&json!(false), &json!(true), &json!([2]))
    );
    let gone = server.get(&of(3)).await.json();
    assert_eq!(
        (&gone["safe"], &gone["reason"]),
        (&json!(true), &Value::Null)
    );
    server
        .get(&of(9))
        .await
        .assert_problem(422, "INVALID_REQUEST");
    let after = server
        .get("/quorum/probe/post-restart?index=42")
        .await
        .json();
    assert_eq!(after["caughtUp"], json!(true));
    let behind = server
        .get("/quorum/probe/post-restart?index=43")
        .await
        .json();
    assert_eq!(behind["caughtUp"], json!(false));
    server.publish(|status| {
        status.role = Role::Follower;
        status.leader = Some(member(2));
        status.leader_url = Some("http://localhost:8081".to_owned());
    });
    let elsewhere = server.get("/quorum/probe/pre-restart").await;
    elsewhere.assert_problem(503, "NOT_CONTROLLER");
    assert_eq!(elsewhere.header("x-controller-leader"), Some("2"));
}

#[tokio::test]
async fn health_checks_reflect_node_status() {
    let server = TestServer::new();
    assert_eq!(server.get("//livez").await.json(), json!({"status": "UP"}));
    assert_eq!(server.get("//readyz").await.json(), json!({"status": "UP"}));
    server.publish(|status| status.ready = false);
    server
        .get("//readyz")
        .await
        .assert_problem(503, "NOT_READY");
    server.publish(|status| status.configuration.0 = LogIndex(0));
    server
        .get("//readyz")
        .await
        .assert_problem(503, "UNINITIALIZED");
    server.publish(|status| status.stopping = true);
    server.get("//readyz").await.assert_problem(503, "STOPPING");
    server
        .member
        .fail_with(|| HandleError::Internal("disk".to_owned()));
    server.get("//livez").await.assert_problem(503, "NOT_LIVE");
}

#[tokio::test]
async fn metrics_include_node_state_and_request_counts_per_route() {
    let (server, _) = with_orders().await;
    server.get("/topics/nope").await;
    server.get("//nope").await;
    let metrics = server.get("//metrics").await;
    assert_eq!(
        metrics.header("content-type"),
        Some(dmq_runtime::metrics::CONTENT_TYPE)
    );
    for line in [
        "dmq_rest_requests_total{route=\"/api/v1/metadata/topics\",method=\"POST\",status=\"200\"} 1",
        "dmq_rest_requests_total{route=\"/api/v1/metadata/topics/{topic}\",method=\"GET\",status=\"404\"} 1",
        "dmq_rest_requests_total{route=\"unmatched\",method=\"GET\",status=\"404\"} 1",
        "dmq_rest_request_seconds_count{route=\"/api/v1/metadata/topics\",method=\"POST\"} 1",
        "dmq_raft_current_state{state=\"LEADER\"} 1",
        "dmq_raft_current_leader 1",
        "dmq_raft_member_lag{node_id=\"3\"} 42",
        "dmq_controller_global_topic_count 1",
        "dmq_controller_global_partition_count 2",
        "dmq_controller_active_broker_count 2",
        "dmq_projection_lag 2",
        "dmq_log_fsync_seconds_count 0",
        "# EOF",
    ] {
        assert!(
            metrics.text.lines().any(|found| found == line),
            "{line}\n{}",
            metrics.text
        );
    }
}
