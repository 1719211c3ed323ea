//! Tests broker ids, controlled shutdown, election metrics and voter feature levels.

use dmq_metadata::{
    BrokerEpoch, BrokerId, BrokerSession, Command, FeatureLevel, RegisterBroker, Reply,
};
use dmq_replica::ReportRow;
use serde_json::json;

use super::controller::{ok, orders, send};
use super::fake::{TestServer, member};

/// Earlier releases accepted ids outside the documented range.
#[tokio::test]
async fn out_of_range_broker_id_is_rejected_unless_already_registered() {
    let server = TestServer::new();
    let body = json!({ "id": u32::MAX, "host": "localhost", "port": 9092 });
    send(&server, "POST", "/brokers", body.clone())
        .await
        .assert_problem(422, "INVALID_REQUEST");
    let Reply::BrokerRegistered(stored) =
        server
            .member
            .commit(Command::RegisterBroker(RegisterBroker {
                broker_id: BrokerId(u32::MAX),
                cluster_id: None,
                incarnation: None,
                host: "localhost".parse().unwrap(),
                port: 9092,
                rack: None,
                listeners: Vec::new(),
                features: None,
                previous_epoch: None,
                live_from_epoch: None,
                kafka: None,
            }))
    else {
        panic!("expected a BrokerRegistered reply")
    };
    assert_eq!(
        ok(&server, "POST", "/brokers", body).await["brokerEpoch"],
        stored.epoch.0
    );
}

#[tokio::test]
async fn broker_reports_shutting_down_until_fenced() {
    let server = orders().await;
    let session = BrokerSession {
        broker_id: BrokerId(1),
        epoch: BrokerEpoch(2),
    };
    server.member.commit(Command::ShutDownBroker(session));
    let shown = server.get("/brokers/1").await.json();
    assert_eq!(
        (&shown["shuttingDown"], &shown["fenced"]),
        (&json!(true), &json!(false))
    );
    server.member.fence(1);
    assert_eq!(
        server.get("/brokers/1").await.json().get("shuttingDown"),
        None
    );
}

#[tokio::test]
async fn unclean_election_metric_ignores_clean_elections() {
    let server = orders().await;
    let allowed = json!({ "set": { "unclean.leader.election.enable": true } });
    ok(&server, "PATCH", "/configs/topics/orders", allowed).await;
    for (fenced, count) in [(1, 0), (2, 1)] {
        server.member.fence(fenced);
        server.member.broker(1);
        let line = format!("dmq_controller_unclean_leader_elections_total {count}\n");
        assert!(server.get("//metrics").await.text.contains(&line), "{line}");
    }
}

#[tokio::test]
async fn feature_upgrade_dry_run_names_the_voter_that_lacks_support() {
    let server = TestServer::new();
    server.member.reset_to_level(FeatureLevel::MIN);
    let row = |id, level| ReportRow {
        member: member(id),
        hashes: Vec::new(),
        features: (FeatureLevel::ZERO, FeatureLevel(level)),
        projection_healthy: true,
        log_blocked: false,
        holds_back: false,
        alarms: Vec::new(),
        budgets: Vec::new(),
    };
    let (path, body) = ("/features?validateOnly=true", json!({ "featureLevel": 11 }));
    server.publish(|status| status.rows = vec![row(1, 11), row(2, 11), row(3, 10)]);
    server.publish(|status| status.feature_level = FeatureLevel::MIN);
    let problem = send(&server, "PUT", path, body.clone())
        .await
        .assert_problem(503, "UNAVAILABLE");
    assert!(problem.detail.contains("node 3"), "{problem:?}");
    let third = &server.get("/quorum").await.json()["nodes"][2];
    assert_eq!(
        (&third["id"], &third["supportedMax"]),
        (&json!(3), &json!(10))
    );
    server.publish(|status| status.rows[2] = row(3, 11));
    ok(&server, "PUT", path, body).await;
    assert_eq!(server.get("/features").await.json()["featureLevel"], 10);
}
