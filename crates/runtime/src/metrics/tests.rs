//! Keeps the node's table in the metrics reference in sync with its registry.

mod page;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dmq_api::rest::broker_health::LogDirectory;
use dmq_api::rest::quorum::DiskResponse;
use dmq_controller::handshakes::Validity;
use dmq_metadata::quarantine::{Origin, Quarantine, Stage};
use dmq_metadata::{BrokerId, ClusterId, Counts, Image, Incarnation, StateCounts};
use dmq_raft::{Configuration, DirectoryId, LogIndex, MemberId, NodeId, Role};
use dmq_replica::{AlarmKind, MemberIdentity, Status};
use http::{Method, StatusCode};

use super::{BrokerProgress, Metrics};
use crate::health::{Finding, Obstacle, Symptom};

#[test]
fn table_of_metrics_is_up_to_date() {
    // Every metric needs a sample, which is what reveals its labels.
    let metrics = Metrics::new();
    let status = controller_with_an_alarm();
    metrics.observe_status(&status, Counts::default());
    let image = Image::new(ClusterId::parse("dmq").unwrap());
    metrics.observe_state(&status, &image, Some(StateCounts::default()));
    metrics.observe_disk(Some(DiskResponse {
        size_bytes: 2,
        available_bytes: 1,
    }));
    metrics.observe_certificate("peers", &(0..1));
    metrics.reloads.observe("auth.file", false);
    let route = metrics.route("/livez");
    route.observe(&Method::GET, StatusCode::OK, Duration::ZERO);
    let error = Some(dmq_kafka::ResponseError::NotController);
    metrics
        .kafka
        .observe_request("Fetch", error, Duration::ZERO);
    let broker = BrokerProgress {
        id: 0,
        heartbeat_age: Duration::ZERO,
        lag: Some(0),
        certificate: Some(Validity { start: 1, end: 2 }),
    };
    metrics.kafka.observe(&image, 0, &[broker]);
    metrics.controller.observe(&image, &status.counters, 0);
    metrics.controller.observe_jobs(&[]);
    metrics.kafka.observe_waiting(&dmq_health::Waiting {
        partitions: 1,
        brokers: [(BrokerId(0), 1)].into(),
    });
    let mut directory = LogDirectory::default();
    (directory.is_offline, directory.percent_used) = (true, Some(1));
    metrics.kafka.observe_directories(&[directory]);
    let quarantine = Quarantine {
        stage: Stage::Quarantined,
        origin: Origin::Manual,
        reason: String::new(),
        since: crate::ids::now(),
        strikes: 0,
        keeps_partitions: false,
        keeps_leaders: false,
    };
    let finding = Finding {
        broker: BrokerId(1),
        symptom: Symptom::StuckFetch,
        since: Duration::ZERO,
        obstacle: Some(Obstacle::ReportOnly),
    };
    metrics
        .kafka
        .observe_sick_brokers([(BrokerId(0), &quarantine)], &[finding]);
    page::check("node", &metrics.registry);
}

#[test]
fn certificate_gauges_end_when_the_broker_is_no_longer_reported() {
    let metrics = Metrics::new();
    let image = Image::new(ClusterId::parse("dmq").unwrap());
    let broker = BrokerProgress {
        id: 7,
        heartbeat_age: Duration::ZERO,
        lag: None,
        certificate: Some(Validity { start: 1, end: 2 }),
    };
    metrics.kafka.observe(&image, 0, &[broker]);
    let expiry = "dmq_kafka_broker_certificate_expiry_timestamp_seconds{broker=\"7\"} 2";
    assert!(metrics.encode().unwrap().contains(expiry));
    metrics.kafka.observe(&image, 0, &[]);
    assert!(!metrics.encode().unwrap().contains("broker=\"7\""));
}

fn controller_with_an_alarm() -> Status {
    let member = MemberId {
        node: NodeId(1),
        directory: DirectoryId::from_u128(1),
    };
    let identity = MemberIdentity {
        cluster_id: "dmq".to_owned(),
        incarnation: Incarnation::FIRST,
        member,
    };
    let members = Configuration {
        voters: BTreeSet::from([member]),
        ..Configuration::default()
    };
    Status {
        role: Role::Leader,
        readable: true,
        state_budget: Some(1),
        configuration: (LogIndex(1), Arc::new(members)),
        alarms: BTreeMap::from([(AlarmKind::NoSpace, String::new())]),
        ..Status::new(identity)
    }
}
