//! Compares our bytes with `golden.txt`, which Kafka 4.0.2's own serialisers produced from the same
//! values. Feature level 6 freezes these bytes.

use std::fmt::Write;

use dmq_ids::{DirectoryId, LogIndex};
use dmq_metadata::kafka::{
    Acl, AclOperation, BrokerFeature, EntityName, PatternType, Permission, QuotaEntity, QuotaKey,
    Registration, ResourceType, ScramCredential, ScramMechanism, ScramUser,
};
use dmq_metadata::{
    Broker, BrokerEpoch, BrokerId, BrokerIncarnation, Eligible, LeaderEpoch, LeaderRecovery,
    Listener, Partition, PartitionEpoch, PartitionId, Reassignment,
};
use uuid::Uuid;

use super::{Cluster, create, voter};
use crate::log::batch::Writer;
use crate::log::records::{Record, Security};

fn assert_bytes(name: &str, bytes: &[u8]) {
    let mut line = format!("{name} ");
    for byte in bytes {
        write!(line, "{byte:02x}").unwrap();
    }
    let mut golden = include_str!("golden.txt").lines();
    let expected = golden.find(|line| line.split(' ').next() == Some(name));
    assert_eq!(Some(line.as_str()), expected);
}

fn assert_record(name: &str, record: &Record<'_>) {
    let mut bytes = Vec::new();
    record.write(&mut bytes);
    assert_bytes(name, &bytes);
}

#[test]
fn topic_and_partition_records_match_kafka() {
    let mut cluster = Cluster::new(100);
    cluster.expect(create(1));
    let topic = cluster.image.topics().next().unwrap();
    assert_record("topic", &Record::Topic(topic));
    assert_record("remove-topic", &Record::RemoveTopic(topic.id));

    let [one, two, three] = [1, 2, 3].map(BrokerId);
    let partition = Partition {
        partition_id: PartitionId(1),
        replicas: vec![one, two, three],
        isr: vec![two],
        leader: Some(two),
        leader_epoch: LeaderEpoch(5),
        partition_epoch: PartitionEpoch(9),
        recovery: LeaderRecovery::Recovering,
        reassignment: Some(Box::new(Reassignment {
            original: vec![one, two],
            target: vec![two, three],
        })),
        eligible: Eligible::new(vec![one], Some(three)),
        ..Partition::clone(cluster.image.partitions().next().unwrap())
    };
    assert_record("partition", &Record::Partition(&partition));
}

#[test]
fn broker_records_match_kafka() {
    let cluster = Cluster::new(100);
    let mut broker = Broker::clone(cluster.image.broker(BrokerId(1)).unwrap());
    broker.epoch = BrokerEpoch(7);
    assert_record("rest-broker", &Record::RegisterBroker(&broker));
    assert_record("unregister", &Record::UnregisterBroker(broker.id));

    broker.incarnation = Some(BrokerIncarnation(Uuid::from_u128(5)));
    broker.rack = Some("r".parse().unwrap());
    broker.shutdown_index = Some(LogIndex(8));
    broker.listeners = vec![Listener {
        name: "IN".parse().unwrap(),
        host: broker.host.clone(),
        port: 40_000,
        security_protocol: "SASL_SSL".parse().unwrap(),
    }];
    let (name, min, max) = ("f".into(), 7, 25);
    broker.kafka = Some(Box::new(Registration {
        features: vec![BrokerFeature { name, min, max }],
        directories: vec![DirectoryId::from_u128(300)],
        cordoned: Vec::new(),
    }));
    assert_record("kafka-broker", &Record::RegisterBroker(&broker));
}

#[test]
fn other_records_match_kafka() {
    let config = |kind: u8, resource: &'static str, value: Option<&'static str>| Record::Config {
        resource: (kind, resource.into()),
        name: "k",
        value: value.map(Into::into),
    };
    assert_record("config", &config(2, "t", Some("v")));
    assert_record("config-deleted", &config(4, "", None));
    assert_record("feature", &Record::FeatureLevel("f", 25));
    assert_record("begin", &Record::BeginTransaction);
    assert_record("end", &Record::EndTransaction);
    assert_record("header", &Record::SnapshotHeader);
    assert_record("footer", &Record::SnapshotFooter);
    assert_record("kraft-version", &Record::KraftVersion);
}

#[test]
fn acl_credential_and_quota_records_match_kafka() {
    let id = Uuid::from_u128(9);
    let acl = Acl {
        resource_type: ResourceType::Topic,
        pattern: PatternType::Prefixed,
        resource_name: "t".into(),
        principal: "User:u".into(),
        host: "*".into(),
        operation: AclOperation::Delete,
        permission: Permission::Allow,
    };
    let user = ScramUser {
        name: "u".into(),
        mechanism: ScramMechanism::Sha512,
    };
    let credential = ScramCredential {
        user: user.clone(),
        salt: vec![1],
        stored_key: vec![2; 2],
        server_key: vec![3; 3],
        iterations: 4_096,
    };
    let named = |name: &str| Some(EntityName::Named(name.into()));
    let key = |user, client_id, ip| QuotaKey {
        entity: QuotaEntity {
            user,
            client_id,
            ip,
        },
        name: "k".into(),
    };
    let of_client = key(named("u"), Some(EntityName::Default), None);
    let of_address = key(None, None, named("::1"));
    for (name, record) in [
        ("acl", Security::Acl(id, acl)),
        ("remove-acl", Security::RemoveAcl(id)),
        ("credential", Security::Credential(credential)),
        ("remove-credential", Security::RemoveCredential(user)),
        ("quota", Security::Quota(of_client, Some(12.5))),
        ("remove-quota", Security::Quota(of_address, None)),
    ] {
        assert_record(name, &Record::from(record));
    }
}

#[test]
fn batches_match_kafka() {
    let voters = Record::Voters(vec![(9_001, voter(1, 9_093))]);
    for (name, records) in [
        ("noop-batch", vec![Record::NoOp, Record::NoOp]),
        ("voters-batch", vec![voters]),
    ] {
        let mut writer = Writer::new(7, 1, 1_000);
        for record in &records {
            writer.push(record);
        }
        assert_bytes(name, &writer.finish().0);
    }
}
