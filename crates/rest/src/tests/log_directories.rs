//! Tests how offline and almost full log directories are reported and planned for.

use dmq_metadata::kafka::{BrokerFeature, FEATURES, Registration, Voter};
use dmq_metadata::{
    AssignDirectories, BrokerId, BrokerIncarnation, BrokerSession, Command, CreateTopic,
    DirectoryAssignment, DirectoryId, EnableKafka, FailDirectories, Listener, NodeId, PartitionId,
    RegisterBroker, Reply, SetLogComparison, TopicConfigs, TopicId, TopicLayout,
};
use dmq_runtime::brokers::{BrokerClient, Directory, Report, Space};
use serde_json::{Value, json};
use uuid::Uuid;

use super::fake::TestServer;

/// Registers a broker with the directories `id * 1000` and `id * 1000 + 1`.
fn register(server: &TestServer, id: u32) -> BrokerSession {
    let (broker_id, first) = (BrokerId(id), u128::from(id) * 1_000);
    let listener = Listener {
        name: "BROKER".parse().unwrap(),
        host: "localhost".parse().unwrap(),
        port: 9092,
        security_protocol: "PLAINTEXT".parse().unwrap(),
    };
    let features = FEATURES.iter().map(|feature| BrokerFeature {
        name: feature.name.to_owned(),
        min: 0,
        max: i16::MAX,
    });
    let mut registration = Registration {
        features: features.collect(),
        directories: [first, first + 1].map(DirectoryId::from_u128).into(),
        cordoned: Vec::new(),
    };
    registration.features.sort_by_key(|it| it.name.clone());
    let command = Command::RegisterBroker(RegisterBroker {
        broker_id,
        cluster_id: None,
        incarnation: Some(BrokerIncarnation(Uuid::from_u128(first))),
        host: listener.host.clone(),
        port: listener.port,
        rack: None,
        listeners: vec![listener],
        features: None,
        previous_epoch: None,
        live_from_epoch: None,
        kafka: Some(Box::new(registration)),
    });
    let Reply::BrokerRegistered(broker) = server.member.commit(command) else {
        panic!("broker {id} was not registered")
    };
    let epoch = broker.epoch;
    server
        .member
        .commit(Command::UnfenceBroker(BrokerSession { broker_id, epoch }));
    BrokerSession { broker_id, epoch }
}

/// Returns a cluster of three Kafka brokers, and the session of broker 1.
fn cluster(sizes: BrokerClient) -> (TestServer, BrokerSession) {
    let server = TestServer::with_settings(&[], |settings| settings.brokers = sizes);
    let voters = vec![Voter {
        node: NodeId(1),
        directory: DirectoryId::from_u128(500),
        listener: "CONTROLLER".parse().unwrap(),
        host: "localhost".parse().unwrap(),
        port: 9193,
    }];
    let id_base = 9000;
    (server.member).commit(Command::EnableKafka(EnableKafka { id_base, voters }));
    let [first, ..] = [1, 2, 3].map(|id| register(&server, id));
    (server, first)
}

fn messages(findings: &Value) -> Vec<&str> {
    let all = findings.as_array().unwrap().iter();
    all.map(|it| it["message"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn offline_directory_is_named_and_replaced_without_sizes() {
    let (server, BrokerSession { broker_id, epoch }) = cluster(BrokerClient::default());
    let (topic_id, directory) = (TopicId(Uuid::from_u128(100)), DirectoryId::from_u128(1_000));
    for command in [
        Command::CreateTopic(CreateTopic {
            topic_id,
            name: "orders".parse().unwrap(),
            layout: TopicLayout::Assigned(vec![vec![BrokerId(2), broker_id]]),
            configs: TopicConfigs::default(),
        }),
        Command::AssignDirectories(AssignDirectories {
            broker_id,
            epoch,
            assignments: vec![DirectoryAssignment {
                topic_id,
                partition_id: PartitionId(0),
                directory,
            }],
        }),
        Command::FailDirectories(FailDirectories {
            broker_id,
            epoch,
            directories: vec![directory],
        }),
    ] {
        server.member.commit(command);
    }
    let (health, id) = (
        server.get("/broker-health").await.json(),
        "AAAAAAAAAAAAAAAAAAAD6A",
    );
    let cause = format!("log directory {id} of broker 1 is offline");
    assert!(messages(&health["problems"])[0].starts_with(&cause));
    let line = format!(r#"dmq_kafka_log_directory_offline{{broker="1",directory="{id}"}} 1"#);
    assert!(server.get("//metrics").await.text.contains(&line));
    let goal = r#"{"goal":"REBALANCE"}"#;
    let plan = server.json("POST", "/reassignments:plan", goal).await;
    assert_eq!(plan.json()["moves"][0]["to"], json!([2, 3]));
    server.member.fence(2);
    let health = server.get("/broker-health").await.json();
    assert!(messages(&health["problems"])[0].contains("may have the only copy"));
}

#[tokio::test]
async fn full_directory_is_a_warning_although_its_broker_has_room() {
    let mut report = Report::new(Vec::new(), None);
    for (path, free_bytes) in [("/a", 70), ("/b", 150), ("/c", 1_000)] {
        report.directories.push(Directory {
            path: path.to_owned(),
            space: Some(Space {
                capacity_bytes: 1_000,
                free_bytes,
            }),
            ..Directory::default()
        });
    }
    let (server, _) = cluster(BrokerClient::fixed(
        [(BrokerId(1), report)].into_iter().collect(),
    ));
    let compare = Command::SetLogComparison(SetLogComparison::to(true));
    server.member.commit(compare);
    let health = server.get("/broker-health").await.json();
    assert_eq!(health["problems"], json!([]));
    let expected = [
        "log directory /a of broker 1 is 93% full",
        "brokers whose disk usage is unknown: 2",
    ];
    assert_eq!(messages(&health["warnings"]), expected);
    let line = r#"dmq_kafka_log_directory_used_ratio{broker="1",directory="/a"} 0.93"#;
    assert!(server.get("//metrics").await.text.contains(line));
}
