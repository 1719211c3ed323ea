//! Tests of the log directories that Kafka brokers cordon.

use super::fixtures::{Cluster, assigned, create, edit, new_instance, reassign, set};
use crate::ConfigAction::{Append, Delete, Set, Subtract};
use crate::RejectionCode::{
    InvalidConfig, InvalidReplicaAssignment, InvalidReplicationFactor, UnsupportedVersion,
};
use crate::kafka::{FeatureUpdate, METADATA_VERSION};
use crate::tests::kafka::{kafka_broker, records, serving_at};
use crate::{
    AlterConfigs, Batch, BrokerId, Command, ConfigAction, ConfigResource, CordonDirectories,
    DirectoryId, FailDirectories, FeatureLevel, Operation, RegisterBroker, Scope,
    UpdateKafkaFeatures,
};

const CONFIG: &str = "cordoned.log.dirs";

fn ids(numbers: &[u128]) -> Vec<DirectoryId> {
    let numbers = numbers.iter().copied();
    numbers.map(DirectoryId::from_u128).collect()
}

/// Broker 1 has the directories 100 and 101, broker 2 has 200 and 201, and so on.
fn newest(id: u32) -> RegisterBroker {
    let (mut register, first) = (kafka_broker(id), 100 * u128::from(id));
    let kafka = register.kafka.as_mut().unwrap();
    kafka.features[0].max = 33;
    kafka.directories = ids(&[first, first + 1]);
    register
}

fn cluster(level: u32, metadata_version: i16) -> Cluster {
    let mut cluster = serving_at(FeatureLevel(level), 0);
    let updates = vec![FeatureUpdate {
        name: METADATA_VERSION.to_owned(),
        level: metadata_version,
        allow_downgrade: false,
    }];
    let upgrade = UpdateKafkaFeatures { updates };
    cluster.expect(Command::UpdateKafkaFeatures(upgrade));
    for id in 1..=3 {
        cluster.expect(Command::RegisterBroker(newest(id)));
        cluster.unfence(id);
    }
    cluster
}

fn cordon(cluster: &Cluster, directories: &[u128]) -> Command {
    Command::CordonDirectories(CordonDirectories {
        broker_id: BrokerId(1),
        epoch: cluster.broker(1).epoch,
        directories: ids(directories),
    })
}

/// Returns the number of records.
fn report(cluster: &mut Cluster, directories: &[u128]) -> u64 {
    let command = cordon(cluster, directories);
    records(cluster, command)
}

fn alter(action: ConfigAction, value: &str) -> AlterConfigs {
    AlterConfigs {
        resource: ConfigResource::Scope(Scope::Broker(Some(BrokerId(1)))),
        edits: vec![edit(action, CONFIG, value)],
    }
}

#[test]
fn broker_gets_no_new_replicas_while_all_its_directories_are_cordoned() {
    let mut cluster = cluster(7, 30);
    assert_eq!(report(&mut cluster, &[100, 999]), 1);
    assert_eq!(report(&mut cluster, &[100]), 0);
    cluster.expect(assigned("on", &[&[1, 2]]));
    assert_eq!(report(&mut cluster, &[101, 100]), 1);

    cluster.expect(create("off", 12, 2));
    let mut rows = cluster.image.partitions_of(cluster.topic("off").id);
    assert!(rows.all(|row| !row.is_replica(BrokerId(1))));
    drop(rows);
    for (command, code) in [
        (create("b", 1, 3), InvalidReplicationFactor),
        (assigned("b", &[&[2, 1]]), InvalidReplicaAssignment),
        (reassign("off", 0, &[1, 2]), InvalidReplicaAssignment),
    ] {
        let rejection = cluster.reject(command);
        assert_eq!(rejection.code, code);
        assert!(rejection.message.contains("only cordoned log directories"));
    }
    cluster.expect(reassign("on", 0, &[1, 3]));
    assert_eq!(report(&mut cluster, &[]), 1);
    cluster.expect(create("b", 1, 3));
}

#[test]
fn failure_of_the_only_open_directory_closes_the_broker() {
    let mut cluster = cluster(7, 30);
    report(&mut cluster, &[100]);
    cluster.expect(Command::FailDirectories(FailDirectories {
        broker_id: BrokerId(1),
        epoch: cluster.broker(1).epoch,
        directories: ids(&[101]),
    }));
    assert!(!cluster.image.accepts_replicas(BrokerId(1)));
}

#[test]
fn cordons_outlast_a_registration_until_the_broker_reports_others() {
    let mut cluster = cluster(7, 30);
    report(&mut cluster, &[100, 101]);
    let before = cluster.broker(1);
    cluster.expect(Command::RegisterBroker(newest(1)));
    assert_eq!(cluster.broker(1), before);
    cluster.fence(1);
    cluster.expect(Command::RegisterBroker(RegisterBroker {
        kafka: newest(1).kafka,
        ..new_instance(1)
    }));
    assert!(cluster.broker(1).epoch > before.epoch);
    assert!(!cluster.image.accepts_replicas(BrokerId(1)));
}

#[test]
fn cordons_need_both_levels() {
    let mut old_brokers = cluster(7, 29);
    assert_eq!(report(&mut old_brokers, &[100]), 0);
    old_brokers.expect_rejection(set("brokers/1", CONFIG, "*"), InvalidConfig, "configs");

    let mut old_quorum = cluster(6, 30);
    old_quorum.expect_rejection(set("brokers/1", CONFIG, "*"), InvalidConfig, "configs");
    let append = Command::AlterConfigs(alter(Append, "/a"));
    for command in [cordon(&old_quorum, &[100]), append] {
        old_quorum.expect_rejection(command, UnsupportedVersion, "command");
    }
    // As in 0.2.0, a value that is no list fails only its own operation.
    let operations = vec![Operation::AlterConfigs(alter(Set, "a\nb"))];
    old_quorum.expect(Command::Batch(Batch { operations }));
}

#[test]
fn config_is_a_list_that_only_a_broker_can_extend() {
    let mut cluster = cluster(7, 30);
    cluster.expect(set("brokers/1", CONFIG, "/a"));
    cluster.expect(Command::AlterConfigs(alter(Append, "/b")));
    let stored = cluster
        .image
        .property(&Scope::Broker(Some(BrokerId(1))), CONFIG);
    assert_eq!(stored, Some("/a,/b"));
    for (scope, value) in [("brokers/default", "*"), ("brokers/1", "*,/a")] {
        cluster.expect_rejection(set(scope, CONFIG, value), InvalidConfig, "configs");
    }
    for (action, value, is_allowed) in [
        (Set, " /b ", true),
        (Set, "", true),
        (Subtract, "/a", true),
        (Delete, "", true),
        (Set, "*", false),
        (Append, "/c", false),
    ] {
        let checked = alter(action, value).check_without_broker(&cluster.image);
        assert_eq!(checked.is_ok(), is_allowed, "{action:?} {value}");
    }
}
