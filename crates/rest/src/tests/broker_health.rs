//! Tests the verdict on the brokers, and the probes for restarting one.

use dmq_metadata::LogIndex;
use dmq_raft::Role;
use dmq_replica::RequestError;
use serde_json::{Value, json};

use super::fake::TestServer;

pub(super) async fn send(server: &TestServer, method: &str, path: &str, body: Value) {
    let response = server.json(method, path, &body.to_string()).await;
    assert_eq!(response.status, 200, "{}", response.json());
}

/// Creates four brokers, and `orders` on the first three with a minimum ISR of 2.
pub(super) async fn cluster() -> TestServer {
    let server = TestServer::new();
    for id in 1..=4 {
        server.member.broker(id);
    }
    let configs = json!({"min.insync.replicas": "2"});
    let topic =
        json!({"topicName": "orders", "assignments": [[1, 2, 3], [2, 3, 1]], "configs": configs});
    send(&server, "POST", "/topics", topic).await;
    server
}

async fn reassign(server: &TestServer, replicas: Value) {
    let partition = json!({"topicName": "orders", "partitionId": 0, "replicas": replicas});
    let body = json!({"partitions": [partition]});
    send(server, "PUT", "/reassignments", body).await;
}

async fn messages(server: &TestServer) -> Vec<String> {
    let health = server.get("/broker-health").await.json();
    let problems = health["problems"].as_array().unwrap().iter();
    problems
        .map(|it| it["message"].as_str().unwrap().to_owned())
        .collect()
}

#[tokio::test]
async fn verdict_names_causes_before_effects() {
    let server = cluster().await;
    server.member.fence(4);
    assert_eq!(messages(&server).await, [""; 0]);
    server.member.fence(2);
    server.member.fence(3);
    let expected = [
        "brokers 2, 3 are fenced",
        "under-min-isr partitions: 2",
        "under-replicated partitions: 2",
    ];
    assert_eq!(messages(&server).await, expected);
}

#[tokio::test]
async fn headline_names_the_worst_problem() {
    let server = cluster().await;
    let expect = async |headline: &str, healthy: bool| {
        let health = server.get("/health").await.json();
        assert_eq!(health["headline"], headline, "{health}");
        assert_eq!(health["healthy"], healthy, "{health}");
    };
    expect("Node 3 is not responding to the controller.", false).await;
    server.publish(|it| {
        let peer = &mut it.status.peers[1];
        (peer.matched, peer.silent_ticks) = (LogIndex(42), 0);
    });
    expect("The cluster is healthy.", true).await;
    for (id, headline) in [
        (1, "Broker 1 is fenced."),
        (2, "Under-min-isr partitions: 2."),
        (3, "Offline partitions: 2."),
    ] {
        server.member.fence(id);
        expect(headline, false).await;
    }
    server.publish(|it| {
        let (id, offset) = (dmq_metadata::BrokerId(4), 9);
        it.status.held_brokers = vec![dmq_replica::HeldBroker {
            id,
            offset,
            has_replicas: true,
            is_duplicate: false,
        }];
    });
    expect("The controller withholds metadata from broker 4.", false).await;
    server.publish(|it| it.status.peers.clear());
    expect("The controller has no majority.", false).await;
}

#[tokio::test]
async fn verdict_without_a_controller_is_unhealthy_and_has_what_the_node_knows() {
    let server = cluster().await;
    server.publish(|it| (it.status.role, it.status.leader) = (Role::Follower, None));
    let expect = async |second: Value| {
        let health = server.get("/health").await.json();
        assert_eq!(health["headline"], "Node 1 has no controller.");
        assert_eq!(health["healthy"], false);
        assert_eq!(health["problems"][1]["kind"], second);
    };
    expect(Value::Null).await;
    server.member.fence(1);
    expect(json!("BROKERS_DOWN")).await;
    server.member.fail_with(|| RequestError::NoQuorum);
    expect(json!("PARTITIONS")).await;
    let confirmed = server.get("/health?consistency=linearizable").await;
    assert_eq!(confirmed.status, 503);
}

#[tokio::test]
async fn move_to_a_dead_broker_is_a_problem() {
    let server = cluster().await;
    reassign(&server, json!([1, 2, 4])).await;
    assert_eq!(messages(&server).await, [""; 0]);
    // A replica that is being added does not make its broker look as if it had restarted.
    let probe = server.get("/brokers/4/probe/post-restart").await.json();
    assert_eq!(probe["caughtUp"], true);
    server.member.fence(4);
    let expected = [
        "broker 4 is fenced",
        "reassignments that wait for a broker that is down: 1",
    ];
    assert_eq!(messages(&server).await, expected);
}

#[tokio::test]
async fn second_broker_may_not_stop_until_the_first_is_back() {
    let server = cluster().await;
    let probe = async |path: &str| server.get(&format!("/brokers/{path}")).await.json();
    assert_eq!(probe("1/probe/pre-restart").await["safe"], true);
    server.member.fence(3);
    let expected = json!({
        "brokerId": 1, "safe": false, "needsDowntime": false,
        "reason": "partitions orders-0, orders-1 have no other in-sync replica to spare",
        "blockingPartitions": 2, "partitions": ["orders-0", "orders-1"],
    });
    assert_eq!(
        probe("1/probe/pre-restart?acceptDowntime=true").await,
        expected
    );
    assert_eq!(probe("3/probe/pre-restart").await["safe"], true);
    let fenced = probe("3/probe/post-restart?waitMs=1").await;
    assert_eq!(fenced["reason"], "it is fenced");
    assert_eq!(fenced["leaders"], json!([1, 2]));
}

#[tokio::test]
async fn only_the_quarantined_broker_may_stop() {
    let server = cluster().await;
    let probe = async |path: &str| server.get(&format!("/brokers/{path}")).await.json();
    send(&server, "PUT", "/brokers/3/quarantine", json!({})).await;
    assert_eq!(
        probe("1/probe/pre-restart").await["reason"],
        "partitions orders-0, orders-1 have no other in-sync replica to spare while broker 3 is \
         quarantined"
    );
    assert_eq!(probe("3/probe/pre-restart").await["safe"], true);
    let after = probe("3/probe/post-restart").await;
    assert_eq!(after["reason"], "it is quarantined");
    assert!(after["isOnline"] == true && after["isQuarantined"] == true);
}

#[tokio::test]
async fn probe_waits_until_it_passes() {
    let server = cluster().await;
    let waiting = server.get("/brokers/5/probe/post-restart?waitMs=60000");
    let start = async {
        let early = server.get("/brokers/5/probe/post-restart").await.json();
        assert_eq!(early["reason"], "it is not registered");
        server.member.broker(5);
    };
    assert_eq!(tokio::join!(waiting, start).0.json()["caughtUp"], true);
}

#[tokio::test]
async fn partition_without_a_spare_replica_needs_downtime() {
    let server = cluster().await;
    let single = json!({"topicName": "single", "assignments": [[1]]});
    send(&server, "POST", "/topics", single).await;
    let probe = server
        .get("/brokers/1/probe/pre-restart?waitMs=60000")
        .await
        .json();
    assert_eq!(
        (&probe["safe"], &probe["needsDowntime"]),
        (&json!(false), &json!(true))
    );
    assert_eq!(probe["partitions"], json!(["single-0"]));
    let accepted = server
        .get("/brokers/1/probe/pre-restart?acceptDowntime=true")
        .await;
    assert_eq!(accepted.json()["safe"], true);
    assert_eq!(server.get("/brokers/9/probe/pre-restart").await.status, 404);
    let too_long = server
        .get("/brokers/1/probe/pre-restart?waitMs=60001")
        .await;
    assert_eq!(too_long.status, 422);
}

#[tokio::test]
async fn isr_metrics_count_the_replicas_of_a_fenced_broker() {
    let server = cluster().await;
    server.member.fence(3);
    let metrics = server.get("//metrics").await.text;
    assert!(metrics.contains("dmq_controller_isr_shrinks_total 2\n"));
    assert!(metrics.contains("dmq_controller_isr_expands_total 0\n"));
}
