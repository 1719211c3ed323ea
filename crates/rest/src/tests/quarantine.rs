//! Tests the preview of a quarantine, and the verdict on sick brokers.

use std::time::Duration;

use dmq_api::rest::broker_health::{BrokerHealth, FindingKind};
use dmq_api::rest::quarantine::QuarantineStage;
use dmq_controller::stalls::{Finding, Obstacle, Symptom};
use dmq_metadata::quarantine::Stage;
use dmq_metadata::{
    AlterConfigs, BrokerId, Command, ConfigAction, ConfigEdit, ConfigResource, FeatureLevel, Scope,
    SetQuarantine,
};
use dmq_runtime::controller::{Tenure, balancer};
use serde_json::json;
use tokio::time::timeout;

use super::broker_health::{cluster, send};
use super::fake::TestServer;

const PATH: &str = "/brokers/1/quarantine";
const PREVIEW: &str = "/brokers/1/quarantine?validateOnly=true";

async fn health(server: &TestServer) -> BrokerHealth {
    serde_json::from_value(server.get("/broker-health").await.json()).unwrap()
}

fn suspect(server: &TestServer, id: u32, symptom: Symptom, obstacle: Obstacle) {
    let finding = Finding {
        broker: BrokerId(id),
        symptom,
        since: Duration::ZERO,
        obstacle: Some(obstacle),
    };
    server.rest.app.health.findings.send_replace(vec![finding]);
}

fn set_automatically(server: &TestServer, stage: Stage) {
    let view = server.rest.app.handle.view();
    let broker = view.image.broker(BrokerId(1)).unwrap();
    server
        .member
        .commit(SetQuarantine::automatic(broker, Some(stage), "it hangs", 2));
}

#[tokio::test]
async fn preview_names_every_partition_that_suffers_once() {
    let server = cluster().await;
    let single = json!({"topicName": "single", "assignments": vec![[1]; 120]});
    send(&server, "POST", "/topics", single).await;
    server.member.fence(3);
    let kept: Vec<String> = (0..120).map(|number| format!("single-{number}")).collect();
    let expected = json!({
        "brokerId": 1, "movedLeaders": 1, "keptPartitions": kept,
        "underMinIsrPartitions": ["orders-0", "orders-1"], "laggingPartitions": [],
    });
    let before = health(&server).await;
    assert_eq!(server.json("PUT", PREVIEW, "").await.json(), expected);
    assert_eq!(health(&server).await, before);
    assert_eq!(server.json("PUT", PATH, "").await.json(), expected);
    let after = health(&server).await;
    assert_eq!(
        (after.offline_partitions, after.under_min_isr_partitions),
        (0, 2)
    );
    assert!(
        after.problems[0]
            .message
            .ends_with("still depend on it: 120"),
        "{after:?}"
    );
}

#[tokio::test]
async fn verdict_counts_the_partitions_that_wait_for_a_release() {
    let server = cluster().await;
    let configs = json!({"min.insync.replicas": "2"});
    let pair = json!({"topicName": "pair", "assignments": [[1, 2]], "configs": configs});
    send(&server, "POST", "/topics", pair).await;
    send(&server, "PUT", PATH, json!({})).await;
    assert!(!health(&server).await.problems[0].is_critical);
    server.member.fence(1);
    let down = health(&server).await;
    assert_eq!(down.problems[0].kind, FindingKind::BrokersDown);
    assert_eq!(down.warnings[0].kind, FindingKind::BrokerQuarantined);
    server.member.broker(1);
    let found = health(&server).await.problems.remove(0);
    assert!(
        found.is_critical && found.message.ends_with("released and in sync: 1"),
        "{found:?}"
    );
    assert_eq!(found.summary, "broker 1 is quarantined by an administrator");
    assert_eq!(
        found.advice.unwrap(),
        "run `brokers release 1` once it is repaired"
    );
    let preview = server.json("PUT", PREVIEW, "").await.json();
    assert_eq!(preview["underMinIsrPartitions"], json!(["pair-0"]));
}

#[tokio::test]
async fn suspect_is_reported_with_its_evidence_obstacle_and_next_step() {
    let server = cluster().await;
    let symptom = Symptom::StuckFetch;
    for (obstacle, command, is_critical) in [
        (Obstacle::StillReplicating, "brokers get 1", false),
        (Obstacle::ControllerUnsure, "brokers list", false),
        (Obstacle::SeveralSuspects, "brokers list", true),
        (Obstacle::Frozen, "kafka status", true),
        (
            Obstacle::FeatureLevel(FeatureLevel::KEPT_LEADERS),
            "brokers quarantine 1 --dry-run",
            true,
        ),
        (Obstacle::ReportOnly, "brokers quarantine 1 --dry-run", true),
    ] {
        suspect(&server, 1, symptom.clone(), obstacle);
        let found = health(&server).await.problems.remove(0);
        assert_eq!(found.kind, FindingKind::BrokerSuspected);
        assert_eq!(found.subject.as_deref(), Some("broker/1"));
        assert_eq!(
            (found.command.as_str(), found.is_critical),
            (command, is_critical)
        );
        let summary = format!("broker 1 appears to be sick ({symptom})");
        let advice = found.advice.unwrap();
        assert_eq!(found.summary, summary);
        assert_eq!(
            found.message,
            format!("{summary}; it is not quarantined because {obstacle}; {advice}")
        );
    }
    let headline = format!("Broker 1 appears to be sick ({symptom}).");
    assert_eq!(server.get("/health").await.json()["headline"], headline);
}

#[tokio::test]
async fn broker_that_is_slow_or_has_no_replicas_is_only_a_warning() {
    let server = cluster().await;
    let peers = vec![BrokerId(2), BrokerId(3)];
    for (id, symptom, obstacle, kind) in [
        (
            1,
            Symptom::Slow { peers },
            Obstacle::OnlySlow,
            FindingKind::BrokerSlow,
        ),
        (
            4,
            Symptom::StuckFetch,
            Obstacle::ReportOnly,
            FindingKind::BrokerSuspected,
        ),
    ] {
        suspect(&server, id, symptom, obstacle);
        let found = health(&server).await;
        assert!(found.problems.is_empty(), "{found:?}");
        assert_eq!(
            (found.warnings[0].kind, found.warnings[0].is_critical),
            (kind, false)
        );
    }
}

#[tokio::test]
async fn automatic_quarantine_replaces_the_suspicion_and_becomes_a_warning_on_probation() {
    let server = cluster().await;
    suspect(&server, 1, Symptom::StuckFetch, Obstacle::Starting);
    set_automatically(&server, Stage::Quarantined);
    let found = health(&server).await;
    let kinds: Vec<_> = found.problems.iter().map(|it| it.kind).collect();
    assert_eq!(
        kinds,
        [FindingKind::BrokerQuarantined, FindingKind::Partitions]
    );
    assert!(
        found.problems[0]
            .message
            .starts_with("broker 1 is quarantined (it hangs); check")
    );
    assert_eq!(
        (
            found.quarantines[0].is_automatic,
            found.quarantines[0].strikes
        ),
        (true, 2)
    );

    set_automatically(&server, Stage::Probation);
    let found = health(&server).await;
    assert_eq!(found.quarantines[0].stage, QuarantineStage::Probation);
    assert_eq!(found.warnings[0].kind, FindingKind::BrokerOnProbation);
    assert_eq!(server.json("DELETE", PATH, "").await.status, 204);
    assert!(health(&server).await.quarantines.is_empty());
}

#[tokio::test]
async fn balancer_restores_the_preferred_leader_right_after_a_release() {
    let (server, path) = (cluster().await, "/topics/orders/partitions/0");
    server.publish(|status| status.feature_level = FeatureLevel::MAX);
    send(
        &server,
        "POST",
        &format!("{path}/leader"),
        json!({"brokerId": 2}),
    )
    .await;
    set_automatically(&server, Stage::Probation);
    let mut task = Box::pin(Tenure::each(server.rest.app.handle.clone(), balancer::run));
    // The first poll starts the balancer's timer, so that it has ticked when the second times out.
    for millis in [0, 1_100] {
        timeout(Duration::from_millis(millis), &mut task)
            .await
            .unwrap_err();
    }
    assert_eq!(server.get(path).await.json()["leaderId"], 2);
    server.member.commit(SetQuarantine::release(BrokerId(1)));
    let restored = async {
        while server.get(path).await.json()["leaderId"] != 1 {
            timeout(Duration::from_millis(50), &mut task)
                .await
                .unwrap_err();
        }
    };
    // The periodic round is five minutes away.
    timeout(Duration::from_mins(1), restored).await.unwrap();
}

#[tokio::test]
async fn verdict_names_stragglers_and_the_throttle_that_holds_them_back() {
    let server = super::kafka_state::serving();
    let epochs = [1, 2].map(|id| server.member.broker(id));
    let configs = json!({"follower.replication.throttled.replicas": "3:2"});
    let topic = json!({"topicName": "t", "assignments": vec![[1, 2]; 4], "configs": configs});
    send(&server, "POST", "/topics", topic).await;
    let warnings = async || server.get("/broker-health").await.json()["warnings"].to_string();
    let shrink = json!({
        "brokerId": 1, "brokerEpoch": epochs[0], "leaderEpoch": 0, "partitionEpoch": 0, "isr": [1],
    });
    send(&server, "PATCH", "/topics/t/partitions/3", shrink.clone()).await;
    let found = warnings().await;
    assert!(
        found.contains("broker 2 is in sync except for t-3;"),
        "{found}"
    );
    assert!(!found.contains("throttle"), "{found}");

    server.member.commit(Command::AlterConfigs(AlterConfigs {
        resource: ConfigResource::Scope(Scope::Broker(Some(BrokerId(2)))),
        edits: vec![ConfigEdit {
            name: "follower.replication.throttled.rate".to_owned(),
            action: ConfigAction::Set,
            value: "300000".to_owned(),
        }],
    }));
    send(&server, "PATCH", "/topics/t/partitions/2", shrink).await;
    let found = warnings().await;
    let cause = "throttle of 300000 bytes/s limits how fast broker 2 can catch up on topic t;";
    assert!(
        found.contains(cause) && !found.contains("except"),
        "{found}"
    );
}
