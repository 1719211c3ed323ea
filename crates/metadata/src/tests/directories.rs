//! Log directories, and the other partition rules that apply only in a cluster that serves Kafka.

mod simulation;

use uuid::Uuid;

use super::fixtures::{
    Cluster, assigned, elect, leader_and_isr, reassign, registration, set, topic_id, unclean_topic,
};
use crate::RejectionCode::{
    EligibleLeadersNotAvailable, IneligibleReplica, InvalidReplicaAssignment, InvalidRequest,
    StaleBrokerEpoch, UnknownTopicId, UnknownTopicOrPartition,
};
use crate::kafka::{BrokerFeature, FEATURES, Registration, Voter};
use crate::{
    ASSIGNMENTS_MAX, AssignDirectories, BrokerEpoch, BrokerId, BrokerIncarnation, Command,
    DirectoryAssignment, DirectoryId, Election, EnableKafka, FailDirectories, Listener,
    MIN_INSYNC_REPLICAS, NodeId, PartitionId, RegisterBroker, Reply, balance,
};

/// Returns a cluster that serves Kafka. Broker 1 has the first list of directories, and so on.
fn cluster(directories: &[&[u128]]) -> Cluster {
    let mut cluster = Cluster::new();
    let voter = Voter {
        node: NodeId(1),
        directory: DirectoryId::from_u128(700),
        listener: "CONTROLLER".parse().unwrap(),
        host: "localhost".parse().unwrap(),
        port: 9093,
    };
    cluster.expect(Command::EnableKafka(EnableKafka {
        id_base: 9000,
        voters: vec![voter],
    }));
    for (id, directories) in (1..).zip(directories) {
        register(&mut cluster, id, directories, false);
        cluster.unfence(id);
    }
    cluster
}

fn ids(directories: &[u128]) -> Vec<DirectoryId> {
    let numbers = directories.iter().copied();
    numbers.map(DirectoryId::from_u128).collect()
}

fn kafka_registration(id: u32, directories: &[u128]) -> RegisterBroker {
    let features = FEATURES.iter().map(|range| BrokerFeature {
        name: range.name.to_owned(),
        min: range.min,
        max: range.max,
    });
    let base = registration(id);
    RegisterBroker {
        listeners: vec![Listener {
            name: "PLAINTEXT".parse().unwrap(),
            host: base.host.clone(),
            port: base.port,
            security_protocol: "PLAINTEXT".parse().unwrap(),
        }],
        kafka: Some(Box::new(Registration {
            features: features.collect(),
            directories: ids(directories),
            cordoned: Vec::new(),
        })),
        ..base
    }
}

/// Registers a new instance of a broker that is fenced or unknown.
fn register(cluster: &mut Cluster, id: u32, directories: &[u128], is_clean: bool) {
    let run = Uuid::from_u64_pair(1, cluster.image.index().0);
    cluster.expect(Command::RegisterBroker(RegisterBroker {
        incarnation: Some(BrokerIncarnation(run)),
        previous_epoch: is_clean.then(|| cluster.broker(id).epoch),
        ..kafka_registration(id, directories)
    }));
}

fn restart(cluster: &mut Cluster, id: u32, directories: &[u128], is_clean: bool) {
    cluster.fence(id);
    register(cluster, id, directories, is_clean);
    cluster.unfence(id);
}

fn assignment(topic: &str, partition: u32, directory: u128) -> DirectoryAssignment {
    DirectoryAssignment {
        topic_id: topic_id(topic),
        partition_id: PartitionId(partition),
        directory: DirectoryId::from_u128(directory),
    }
}

fn assign_all(cluster: &Cluster, id: u32, assignments: Vec<DirectoryAssignment>) -> Command {
    Command::AssignDirectories(AssignDirectories {
        broker_id: BrokerId(id),
        epoch: cluster.broker(id).epoch,
        assignments,
    })
}

/// Assigns the broker's replica of a partition of `orders`.
fn assign(cluster: &mut Cluster, id: u32, partition: u32, directory: u128) {
    let assignments = vec![assignment("orders", partition, directory)];
    cluster.expect(assign_all(cluster, id, assignments));
    let actual = cluster.partition("orders", partition);
    let expected = DirectoryId::from_u128(directory);
    assert_eq!(actual.directory_of(BrokerId(id)), Some(expected));
}

fn fail(cluster: &mut Cluster, id: u32, directory: u128) -> Reply {
    cluster.expect(Command::FailDirectories(FailDirectories {
        broker_id: BrokerId(id),
        epoch: cluster.broker(id).epoch,
        directories: ids(&[directory]),
    }))
}

/// Returns the directories of the first partition of `orders`, with 0 for an unassigned replica.
fn directories(cluster: &Cluster) -> Vec<u128> {
    let row = cluster.partition("orders", 0);
    let number = |id: Option<DirectoryId>| id.map_or(0, DirectoryId::as_u128);
    row.directories.iter().map(number).collect()
}

fn state(cluster: &Cluster, partition: u32) -> String {
    leader_and_isr(&cluster.partition("orders", partition))
}

#[test]
fn placement_assigns_a_directory_only_if_the_broker_has_exactly_one() {
    let mut cluster = cluster(&[&[110], &[120, 121]]);
    cluster.expect(assigned("orders", &[&[2, 1]]));
    assert_eq!(directories(&cluster), [0, 110]);
    let size = cluster.image.state_bytes();
    assign(&mut cluster, 2, 0, 121);
    assert_eq!(state(&cluster, 0), "leader 2 isr [2, 1] epochs 0/1");
    assert_eq!(cluster.image.state_bytes(), size);
}

#[test]
fn partitions_on_other_brokers_have_no_directories() {
    let mut cluster = Cluster::with_brokers(3);
    cluster.expect(assigned("orders", &[&[1, 2]]));
    cluster.expect(reassign("orders", 0, &[3, 1]));
    assert!(cluster.partition("orders", 0).directories.is_empty());
    let command = assign_all(&cluster, 1, vec![assignment("orders", 0, 110)]);
    cluster.expect_rejection(command, InvalidRequest, "brokerId");
}

#[test]
fn reassignment_keeps_directories_and_bumps_leader_epoch_on_removal() {
    let mut cluster = cluster(&[&[110, 111], &[120], &[130]]);
    cluster.expect(assigned("orders", &[&[1, 2]]));
    assign(&mut cluster, 1, 0, 111);
    cluster.expect(reassign("orders", 0, &[3, 1]));
    assert_eq!(directories(&cluster), [130, 111, 120]);
    assert_eq!(state(&cluster, 0), "leader 1 isr [1, 2] epochs 0/2");
    cluster.set_isr("orders", 0, &[1, 2, 3]);
    assert_eq!(directories(&cluster), [130, 111]);
    assert_eq!(state(&cluster, 0), "leader 1 isr [3, 1] epochs 1/3");
}

#[test]
fn replica_removal_keeps_leader_epoch_without_kafka() {
    let mut cluster = Cluster::with_brokers(2);
    cluster.expect(assigned("orders", &[&[1, 2]]));
    cluster.expect(reassign("orders", 0, &[1]));
    assert_eq!(state(&cluster, 0), "leader 1 isr [1] epochs 0/1");
}

#[test]
fn assignments_succeed_or_fail_individually() {
    let mut cluster = cluster(&[&[110, 111], &[120]]);
    cluster.expect(assigned("orders", &[&[1], &[1], &[2]]));
    assign(&mut cluster, 1, 1, 110);
    let mut assignments: Vec<_> = (0..4).map(|id| assignment("orders", id, 110)).collect();
    assignments.push(assignment("missing", 0, 110));
    let Reply::BatchDone(done) = cluster.expect(assign_all(&cluster, 1, assignments)) else {
        unreachable!()
    };
    let outcomes = done.outcomes.into_iter();
    assert!(outcomes.map(|one| one.map_err(|error| error.code)).eq([
        Ok(Reply::KafkaUpdated(1)),
        Ok(Reply::KafkaUpdated(0)),
        Err(InvalidReplicaAssignment),
        Err(UnknownTopicOrPartition),
        Err(UnknownTopicId),
    ]));
}

#[test]
fn oversized_duplicate_or_stale_reports_are_rejected() {
    let mut cluster = cluster(&[&[110, 111]]);
    let many = (0..).map(|id| assignment("orders", id, 110));
    let many = many.take(ASSIGNMENTS_MAX + 1).collect();
    for assignments in [many, vec![assignment("orders", 0, 110); 2]] {
        let command = assign_all(&cluster, 1, assignments);
        cluster.expect_rejection(command, InvalidRequest, "assignments");
    }
    let (broker_id, epoch) = (BrokerId(1), BrokerEpoch(1));
    let stale = [
        Command::AssignDirectories(AssignDirectories {
            broker_id,
            epoch,
            assignments: Vec::new(),
        }),
        Command::FailDirectories(FailDirectories {
            broker_id,
            epoch,
            directories: ids(&[110]),
        }),
    ];
    for command in stale {
        cluster.expect_rejection(command, StaleBrokerEpoch, "brokerEpoch");
    }
}

#[test]
fn failed_directory_affects_only_its_own_replicas() {
    let mut cluster = cluster(&[&[110, 111], &[120], &[130]]);
    cluster.expect(assigned("orders", &[&[1, 2, 3], &[1, 2, 3], &[1, 2, 3]]));
    assign(&mut cluster, 1, 0, 110);
    assign(&mut cluster, 1, 1, 111);
    assert_eq!(fail(&mut cluster, 1, 110), Reply::KafkaUpdated(2));
    assert_eq!(state(&cluster, 0), "leader 2 isr [2, 3] epochs 1/2");
    assert_eq!(state(&cluster, 1), "leader 1 isr [1, 2, 3] epochs 0/1");
    assert_eq!(state(&cluster, 2), "leader 1 isr [1, 2, 3] epochs 0/0");
    assert_eq!(fail(&mut cluster, 1, 110), Reply::KafkaUpdated(0));

    // The assignment of partition 2 was still in flight when the directory failed.
    assign(&mut cluster, 1, 2, 110);
    assert_eq!(state(&cluster, 2), "leader 2 isr [2, 3] epochs 1/1");
}

#[test]
fn repeated_registration_does_not_restore_a_failed_directory() {
    let mut cluster = cluster(&[&[110, 111]]);
    fail(&mut cluster, 1, 110);
    cluster.expect(Command::RegisterBroker(RegisterBroker {
        incarnation: cluster.broker(1).incarnation,
        ..kafka_registration(1, &[110, 111])
    }));
    let broker = cluster.broker(1);
    assert_eq!(broker.kafka.as_ref().unwrap().directories, ids(&[111]));
}

#[test]
fn replica_in_offline_directory_cannot_join_the_isr_or_lead() {
    let mut cluster = cluster(&[&[110, 111], &[120]]);
    cluster.expect(unclean_topic("orders", &[&[1, 2]]));
    assign(&mut cluster, 1, 0, 110);
    fail(&mut cluster, 1, 110);
    let join = Command::UpdatePartition(cluster.isr_proposal("orders", 0, &[1, 2]));
    cluster.expect_rejection(join, IneligibleReplica, "isr");

    cluster.fence(2);
    cluster.fence(1);
    cluster.unfence(1);
    let offline = "leader none isr [] eligible [1, 2] epochs 2/3";
    assert_eq!(state(&cluster, 0), offline);
    assert_eq!(balance::unclean_elections(&cluster.image).count(), 0);
    let unclean = elect("orders", 0, Election::Unclean);
    cluster.expect_rejection(unclean, EligibleLeadersNotAvailable, "type");
    let designated = elect("orders", 0, Election::Designated(BrokerId(1)));
    cluster.expect_rejection(designated, IneligibleReplica, "brokerId");
}

#[test]
fn replica_leads_cleanly_if_its_directory_returns() {
    let mut cluster = cluster(&[&[110, 111]]);
    cluster.expect(assigned("orders", &[&[1]]));
    assign(&mut cluster, 1, 0, 110);
    restart(&mut cluster, 1, &[111], true);
    let offline = "leader none isr [] eligible [1] epochs 1/2";
    assert_eq!(state(&cluster, 0), offline);
    restart(&mut cluster, 1, &[110, 111], true);
    assert_eq!(state(&cluster, 0), "leader 1 isr [1] epochs 2/3");
}

#[test]
fn only_replica_is_elected_uncleanly_after_its_disk_was_wiped() {
    for is_clean in [false, true] {
        let mut cluster = cluster(&[&[110]]);
        cluster.expect(assigned("orders", &[&[1]]));
        restart(&mut cluster, 1, &[111], is_clean);
        assert_eq!(cluster.partition("orders", 0).leader, None);
        assign(&mut cluster, 1, 0, 111);
        let state = state(&cluster, 0);
        assert!(state.starts_with("leader 1 isr [1] "), "{state}");
        assert!(state.ends_with("recovering"), "{state}");
        assert_eq!(cluster.image.unclean_elections(), 1);
    }
}

#[test]
fn wiped_replica_waits_for_an_eligible_one_and_then_rejoins() {
    let mut cluster = cluster(&[&[110], &[120]]);
    cluster.expect(assigned("orders", &[&[1, 2]]));
    cluster.fence(2);
    cluster.fence(1);
    register(&mut cluster, 1, &[111], true);
    assign(&mut cluster, 1, 0, 111);
    cluster.unfence(1);
    let offline = "leader none isr [] eligible [2] epochs 1/3";
    assert_eq!(state(&cluster, 0), offline);
    cluster.unfence(2);
    cluster.set_isr("orders", 0, &[1, 2]);
    assert_eq!(state(&cluster, 0), "leader 2 isr [1, 2] epochs 2/5");
}

#[test]
fn wiped_last_leaders_yield_to_a_replica_that_kept_its_disk() {
    let mut cluster = cluster(&[&[110], &[120], &[130]]);
    cluster.expect(assigned("orders", &[&[1, 2, 3]]));
    cluster.expect(Command::FenceBrokers(cluster.sessions(&[1, 2, 3])));
    for (id, directory) in [(1, 111), (2, 121), (3, 130)] {
        restart(&mut cluster, id, &[directory], false);
    }
    assign(&mut cluster, 1, 0, 111);
    assert_eq!(cluster.partition("orders", 0).leader, None);
    assign(&mut cluster, 2, 0, 121);
    assert_eq!(state(&cluster, 0), "leader 3 isr [3] epochs 2/6 recovering");
}

#[test]
fn requested_unclean_election_does_not_need_the_topic_config() {
    let mut cluster = cluster(&[&[110], &[120]]);
    cluster.expect(assigned("orders", &[&[1, 2]]));
    cluster.expect(set("orders", MIN_INSYNC_REPLICAS, "1"));
    cluster.set_isr("orders", 0, &[1]);
    cluster.fence(1);
    assert_eq!(balance::unclean_elections(&cluster.image).count(), 0);
    cluster.expect(elect("orders", 0, Election::Unclean));
    assert_eq!(state(&cluster, 0), "leader 2 isr [2] epochs 2/3 recovering");
}

#[test]
fn isr_counters_ignore_replicas_that_a_reassignment_removes() {
    let mut cluster = Cluster::with_brokers(3);
    cluster.expect(assigned("orders", &[&[1, 2]]));
    cluster.set_isr("orders", 0, &[1]);
    cluster.set_isr("orders", 0, &[1, 2]);
    cluster.expect(reassign("orders", 0, &[1, 3]));
    cluster.set_isr("orders", 0, &[1, 2, 3]);
    assert_eq!(cluster.partition("orders", 0).isr.len(), 2);
    let image = &cluster.image;
    assert_eq!((image.isr_shrinks(), image.isr_expands()), (1, 2));
}
