//! Tests how the controller enables Kafka and maintains its voters, and how the API reports it.

use dmq_metadata::{
    AlterConfigs, Command, ConfigAction, ConfigEdit, ConfigResource, FeatureLevel, Noop, Rejection,
    Scope, Term,
};
use dmq_raft::{Configuration, Role};
use dmq_runtime::config::KafkaEndpoint;
use dmq_runtime::controller::{Tenure, broker_configs, kafka, noop_writer};
use dmq_runtime::handle::{Handle, Member as _};
use serde_json::{Value, json};

use super::fake::{TestServer, member};

const BASE: Option<i32> = Some(9000);
const CONFIRM: &str = "/kafka:confirm-recovery";

/// Returns a controller that has heard of a listener on all three nodes. Node 3 has not responded
/// in this term.
fn server() -> TestServer {
    let server = TestServer::new();
    for id in 1..=3 {
        listen(&server, id, Some(9193));
    }
    server
}

fn listen(server: &TestServer, id: u32, port: Option<u16>) {
    let endpoint = port.map(|port| KafkaEndpoint {
        listener: "CONTROLLER".parse().unwrap(),
        host: format!("meta-{id}").parse().unwrap(),
        port,
    });
    server.publish(|status| status.contacts.entry(member(id)).or_default().kafka = endpoint);
}

fn handle(server: &TestServer) -> Handle {
    Handle::new(server.member.clone(), server.status.subscribe())
}

fn due(server: &TestServer, id_base: Option<i32>) -> Option<Command> {
    let status = handle(server).status();
    kafka::due(&status, &server.member.view().image, id_base)
}

fn alarm(server: &TestServer, rejection: Option<&Rejection>) -> String {
    let status = handle(server).status();
    kafka::listener_alarm(&status, &server.member.view().image, rejection).unwrap_or_default()
}

/// Commits what is due, and returns the addresses that brokers are then told about.
async fn reconciled(server: &TestServer) -> Vec<Value> {
    kafka::reconcile(&handle(server), BASE).await.unwrap();
    assert_eq!(due(server, BASE), None);
    let shown = server.get("/kafka").await.json();
    let voters = shown["voters"].as_array().unwrap().iter();
    voters.map(|voter| voter["address"].clone()).collect()
}

fn set_config(server: &TestServer, scope: &str, name: &str, value: &str) {
    server.member.commit(Command::AlterConfigs(AlterConfigs {
        resource: ConfigResource::Scope(Scope::parse(scope).unwrap()),
        edits: vec![ConfigEdit {
            name: name.to_owned(),
            action: ConfigAction::Set,
            value: value.to_owned(),
        }],
    }));
}

#[tokio::test]
async fn initial_replication_factor_is_stored_once_kafka_is_enabled_and_replaces_nothing() {
    let server = server();
    let stored = async |factor| {
        let handle = handle(&server);
        let outcome = broker_configs::store_replication_factor(&handle, factor).await;
        outcome.unwrap();
        server.member.view().image.default_replication_factor()
    };
    assert_eq!(stored(3).await, 1);
    reconciled(&server).await;
    assert_eq!(stored(3).await, 3);
    set_config(
        &server,
        "brokers/default",
        "default.replication.factor",
        "1",
    );
    assert_eq!(stored(3).await, 1);
}

#[tokio::test]
async fn broker_configs_alarm_names_what_a_new_broker_would_reject() {
    let (all, io) = ("brokers/default", "num.io.threads");
    let of_listener = "listener.name.tls.num.network.threads";
    let cases: [(&str, &str, &str, &[u64], bool); 19] = [
        (all, io, "4", &[], false),
        (all, io, "16", &[], false),
        (all, io, "3", &[], true),
        (all, io, "17", &[], true),
        (all, io, "32", &[32], false),
        (all, io, "65", &[32], true),
        (all, io, "8", &[32], true),
        (all, io, "32", &[8, 32], true),
        ("brokers/1", io, "32", &[], true),
        ("brokers/1", io, "32", &[8, 32], false),
        ("brokers/7", io, "32", &[], false),
        (all, of_listener, "1", &[], false),
        (all, of_listener, "7", &[], true),
        (all, "log.cleaner.threads", "3", &[], true),
        (all, "remote.log.reader.threads", "21", &[], true),
        (all, "max.connections", "0", &[], true),
        (all, "max.connections", "1", &[], false),
        (all, "log.cleaner.dedupe.buffer.size", "1048576", &[], true),
        (all, "log.cleaner.dedupe.buffer.size", "2097152", &[], false),
    ];
    for (scope, name, value, sizes, is_raised) in cases {
        let server = server();
        server.member.broker(1);
        reconciled(&server).await;
        set_config(&server, scope, name, value);
        let in_files: Vec<_> = sizes.iter().map(|size| (name.to_owned(), *size)).collect();
        let alarm = broker_configs::alarm(&server.member.view().image, &in_files);
        let (alarm, subject) = (
            alarm.unwrap_or_default(),
            format!("{name}={value} on {scope}"),
        );
        assert_eq!(alarm.contains(&subject), is_raised, "{subject}: {alarm}");
        assert_eq!(alarm.contains("`kafka.broker-thread-pools`"), is_raised);
    }
}

#[tokio::test]
async fn kafka_is_enabled_only_by_a_caught_up_controller_with_a_listener_at_level_6() {
    assert!(matches!(
        due(&server(), BASE),
        Some(Command::EnableKafka(_))
    ));
    assert_eq!(due(&server(), None), None);
    let obstacles: [fn(&TestServer); 4] = [
        |server| server.publish(|status| status.role = Role::Follower),
        |server| server.publish(|status| status.term = Term(8)),
        |server| server.publish(|status| status.stopping = true),
        |server| server.publish(|status| status.feature_level = FeatureLevel::ZERO),
    ];
    for (at, obstacle) in obstacles.into_iter().enumerate() {
        let server = server();
        obstacle(&server);
        kafka::reconcile(&handle(&server), BASE).await.unwrap();
        let proposed = server.member.proposed.lock().unwrap();
        assert!(proposed.is_empty(), "obstacle {at}");
    }
}

#[tokio::test]
async fn task_is_dropped_with_its_term_and_cannot_commit_in_the_next() {
    let server = server();
    let (started, mut tenures) = tokio::sync::mpsc::unbounded_channel();
    tokio::spawn(Tenure::each(handle(&server), move |tenure| {
        let (alive, dropped) = tokio::sync::oneshot::channel::<()>();
        started.send((tenure, dropped)).unwrap();
        async move {
            std::future::pending::<()>().await;
            drop(alive);
        }
    }));
    let (first, dropped) = tenures.recv().await.unwrap();
    server.publish(|status| (status.term, status.applied.term) = (Term(8), Term(8)));
    dropped.await.unwrap_err();
    let (second, _) = tenures.recv().await.unwrap();
    first.commit(Command::Noop(Noop)).await.unwrap_err();
    assert!(server.member.proposed.lock().unwrap().is_empty());
    second.commit(Command::Noop(Noop)).await.unwrap();
}

#[tokio::test]
async fn kafka_voters_follow_the_members_that_have_responded() {
    let server = server();
    assert_eq!(reconciled(&server).await, ["meta-1:9193", "meta-2:9193"]);
    server.publish(|status| status.peers[1].matched.0 = 42);
    listen(&server, 2, Some(9200));
    let all = ["meta-1:9193", "meta-2:9200", "meta-3:9193"];
    assert_eq!(reconciled(&server).await, all);

    // This handshake is from an earlier term, so it may be older than the stored address.
    server.publish(|status| status.peers[0].matched.0 = 0);
    listen(&server, 2, None);
    assert_eq!(reconciled(&server).await, all);
    server.publish(|status| status.peers[0].matched.0 = 42);
    assert_eq!(reconciled(&server).await, ["meta-1:9193", "meta-3:9193"]);

    let mut members = Configuration::of_voters([member(1)]);
    members.learners.insert(member(2));
    server.publish(|status| status.configuration.1 = members.into());
    listen(&server, 2, Some(9193));
    assert_eq!(reconciled(&server).await, ["meta-1:9193", "meta-2:9193"]);

    // A controller without a listener maintains the list too, but never empties it.
    listen(&server, 1, None);
    assert!(matches!(
        due(&server, None),
        Some(Command::SetKafkaVoters(_))
    ));
    listen(&server, 2, None);
    assert_eq!(due(&server, None), None);
}

#[tokio::test]
async fn kafka_rejection_raises_an_alarm_and_stays_out_of_the_log() {
    let server = server();
    server.member.broker(2);
    let rejected = kafka::reconcile(&handle(&server), Some(0)).await;
    let text = alarm(&server, rejected.err().as_ref());
    assert!(text.starts_with("failed to enable Kafka: "), "{text}");
    assert!(server.member.proposed.lock().unwrap().is_empty());
}

#[tokio::test]
async fn kafka_listener_alarm_names_its_cause() {
    let server = server();
    listen(&server, 1, Some(9193));
    reconciled(&server).await;
    assert_eq!(alarm(&server, None), "");
    server.publish(|status| status.term = Term(512 << 32));
    assert!(alarm(&server, None).contains("leader epoch"));
    listen(&server, 1, None);
    assert!(alarm(&server, None).contains("set `kafka.port`"));
    server.publish(|status| status.ready = false);
    assert_eq!(alarm(&server, None), "");
    server.publish(|status| status.ready = true);
    server.publish(|status| status.configuration.1 = Configuration::of_voters([member(2)]).into());
    assert_eq!(alarm(&server, None), "");
}

#[tokio::test]
async fn kafka_status_and_metrics_show_the_enabled_cluster() {
    let server = server();
    assert_eq!(
        server.get("/kafka").await.json(),
        json!({
            "enabled": false, "endOffset": 0, "features": {}, "voters": [],
            "recoveryUnconfirmed": false, "isController": true, "heldBrokers": [],
            "configProblems": [],
        })
    );
    reconciled(&server).await;
    let shown = server.get("/kafka").await.json();
    assert_eq!(
        (&shown["enabled"], &shown["endOffset"]),
        (&json!(true), &json!(1))
    );
    assert_eq!(shown["features"]["metadata.version"], 25);
    assert_eq!(
        shown["voters"][1],
        json!({"id": 9002, "nodeId": 2, "address": "meta-2:9193"})
    );
    let metrics = server.get("//metrics").await.text;
    for line in ["end_offset 1", "voters 2", "held_brokers 0"] {
        assert!(metrics.contains(&format!("dmq_kafka_{line}\n")), "{line}");
    }
}

#[tokio::test]
async fn kafka_recovery_is_confirmed_once() {
    let server = server();
    assert_eq!(server.json("POST", CONFIRM, "").await.status, 422);
    reconciled(&server).await;
    server.member.recover();
    let is_unconfirmed = async || server.get("/kafka").await.json()["recoveryUnconfirmed"] == true;
    let dry_run = format!("{CONFIRM}?validateOnly=true");
    for (path, confirmed, is_left) in [
        (dry_run.as_str(), true, true),
        (CONFIRM, true, false),
        (CONFIRM, false, false),
    ] {
        let response = server.json("POST", path, "").await;
        assert_eq!(response.json(), json!({"confirmed": confirmed}));
        assert_eq!(is_unconfirmed().await, is_left);
    }
}

#[tokio::test]
async fn kafka_log_advances_on_an_idle_controller() {
    let server = server();
    server.publish(|status| status.feature_level = FeatureLevel::MAX);
    reconciled(&server).await;
    let end_offset = || server.member.view().image.kafka_offset();
    let before = end_offset();
    let writer = tokio::spawn(Tenure::each(handle(&server), noop_writer::run_for_kafka));
    while end_offset() == before {
        assert!(!writer.is_finished());
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    writer.abort();
    let proposed = server.member.proposed.lock().unwrap();
    assert!(matches!(proposed[1].command, Command::Noop(_)));
}
