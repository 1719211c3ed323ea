//! Tests for adding partitions, reassignments and preferred leader elections.

use proptest::prelude::*;

use super::fixtures::{Cluster, assigned, brokers, by_name, leader_and_isr, reassign, set};
use crate::RejectionCode::{InvalidPartitions, InvalidReplicaAssignment, NoReassignmentInProgress};
use crate::{Batch, Command, CreatePartitions, FeatureLevel, balance};

fn orders() -> Cluster {
    orders_at(FeatureLevel::MAX)
}

fn orders_at(level: FeatureLevel) -> Cluster {
    let mut cluster = Cluster::at_level_with_brokers(level, 5);
    cluster.expect(assigned("orders", &[&[1, 2]]));
    cluster
}

fn summary(cluster: &Cluster) -> String {
    let row = cluster.partition("orders", 0);
    let replicas: Vec<u32> = row.replicas.iter().map(|broker| broker.0).collect();
    let moving = row.reassignment.as_ref().map_or("", |_| " moving");
    format!("{replicas:?}{moving} {}", leader_and_isr(&row))
}

#[test]
fn partition_count_can_only_increase() {
    let mut cluster = orders();
    let grow = |count, lists: &[&[u32]]| {
        let assigned = (!lists.is_empty()).then(|| lists.iter().map(|ids| brokers(ids)).collect());
        Command::CreatePartitions(CreatePartitions {
            topic: by_name("orders"),
            count,
            assigned,
        })
    };
    for count in [0, 1, 10_002] {
        cluster.expect_rejection(grow(count, &[]), InvalidPartitions, "count");
    }
    for lists in [&[&[3][..]][..], &[&[3, 4], &[4, 5]], &[&[3, 9]], &[&[3, 3]]] {
        cluster.expect_rejection(grow(2, lists), InvalidReplicaAssignment, "assignments");
    }
    let first = cluster.partition("orders", 0);
    cluster.expect(grow(2, &[&[4, 3]]));
    cluster.expect(grow(4, &[]));
    assert_eq!(cluster.topic("orders").partition_count, 4);
    assert_eq!(cluster.partition("orders", 0), first);
    assert_eq!(cluster.partition("orders", 1).replicas, brokers(&[4, 3]));
    assert_eq!(cluster.partition("orders", 3).isr.len(), 2);
}

#[test]
fn minimum_isr_may_move_leadership_in_any_spelling() {
    for name in [
        "min.insync.replicas",
        "minInsyncReplicas",
        "MIN_INSYNC_REPLICAS",
    ] {
        assert!(set("orders", name, "1").may_move_leadership(), "{name}");
    }
    assert!(!set("orders", "retention.ms", "1").may_move_leadership());
}

#[test]
fn reassignment_waits_until_an_uncleanly_elected_leader_has_recovered() {
    let mut cluster = orders();
    cluster.expect(set("orders", "unclean.leader.election.enable", "true"));
    cluster.expect(reassign("orders", 0, &[3]));
    for broker in [2, 1] {
        cluster.fence(broker);
    }
    let recovering = summary(&cluster);
    assert!(recovering.contains("moving leader 3 isr [3]") && recovering.ends_with("recovering"));
    cluster.set_isr("orders", 0, &[3]);
    assert!(summary(&cluster).starts_with("[3] leader 3"));
}

#[test]
fn reassignment_completes_when_new_replicas_are_in_sync() {
    let mut cluster = orders();
    cluster.expect(reassign("orders", 0, &[3, 4]));
    assert_eq!(
        summary(&cluster),
        "[3, 4, 1, 2] moving leader 1 isr [1, 2] epochs 0/1"
    );
    cluster.set_isr("orders", 0, &[1, 2, 4]);
    assert_eq!(
        summary(&cluster),
        "[3, 4, 1, 2] moving leader 1 isr [4, 1, 2] epochs 0/2"
    );
    cluster.set_isr("orders", 0, &[1, 2, 3, 4]);
    assert_eq!(summary(&cluster), "[3, 4] leader 3 isr [3, 4] epochs 1/3");
    assert_eq!(cluster.image.unclean_elections(), 0);
}

#[test]
fn cancelled_reassignment_restores_original_replicas() {
    let mut cluster = orders();
    cluster.expect_rejection(
        reassign("orders", 0, &[]),
        NoReassignmentInProgress,
        "partitionId",
    );
    cluster.expect(reassign("orders", 0, &[3, 4]));
    cluster.expect(reassign("orders", 0, &[2, 5]));
    assert_eq!(
        summary(&cluster),
        "[2, 5, 1] moving leader 1 isr [2, 1] epochs 0/2"
    );
    cluster.expect(reassign("orders", 0, &[]));
    assert_eq!(summary(&cluster), "[1, 2] leader 1 isr [1, 2] epochs 0/3");
}

#[test]
fn topic_replication_factor_is_taken_from_partition_0() {
    let mut cluster = orders();
    for (target, factor) in [(&[1, 2, 3][..], 3), (&[], 2), (&[2], 1)] {
        cluster.expect(reassign("orders", 0, target));
        assert_eq!(cluster.topic("orders").replication_factor, factor);
    }
}

#[test]
fn changing_the_target_keeps_an_added_replica_until_reassignment_ends() {
    let mut cluster = orders();
    cluster.expect(reassign("orders", 0, &[3, 4]));
    cluster.set_isr("orders", 0, &[1, 3]);
    cluster.expect(reassign("orders", 0, &[4, 5]));
    assert_eq!(
        summary(&cluster),
        "[4, 5, 1, 2, 3] moving leader 1 isr [1, 3] epochs 0/3"
    );
    assert_eq!(
        cluster.partition("orders", 0).removing(),
        brokers(&[1, 2, 3])
    );
    cluster.set_isr("orders", 0, &[1, 3, 4, 5]);
    assert_eq!(summary(&cluster), "[4, 5] leader 4 isr [4, 5] epochs 1/4");
}

#[test]
fn cancelling_keeps_an_added_replica_until_the_original_ones_catch_up() {
    let mut cluster = orders();
    cluster.expect(reassign("orders", 0, &[3, 4]));
    cluster.set_isr("orders", 0, &[1, 3]);
    cluster.expect(reassign("orders", 0, &[]));
    assert_eq!(
        summary(&cluster),
        "[1, 2, 3] moving leader 1 isr [1, 3] epochs 0/3"
    );
    cluster.set_isr("orders", 0, &[1, 2, 3]);
    assert_eq!(summary(&cluster), "[1, 2] leader 1 isr [1, 2] epochs 0/4");
}

#[test]
fn reassignment_waits_rather_than_shrink_isr_below_target_size() {
    let mut cluster = Cluster::with_brokers(3);
    cluster.expect(assigned("orders", &[&[1, 2, 3]]));
    cluster.set_isr("orders", 0, &[1, 2]);
    cluster.expect(reassign("orders", 0, &[2, 3]));
    assert_eq!(
        summary(&cluster),
        "[2, 3, 1] moving leader 1 isr [2, 1] epochs 0/2"
    );
    cluster.set_isr("orders", 0, &[1, 2, 3]);
    assert_eq!(summary(&cluster), "[2, 3] leader 2 isr [2, 3] epochs 1/3");
}

#[test]
fn reassignment_cannot_drop_last_in_sync_replica() {
    let mut cluster = orders_at(FeatureLevel(5));
    cluster.expect(reassign("orders", 0, &[3, 4]));
    cluster.set_isr("orders", 0, &[1, 3]);
    cluster.fence(1);
    for target in [&[][..], &[4, 5]] {
        cluster.expect_rejection(
            reassign("orders", 0, target),
            InvalidReplicaAssignment,
            "replicas",
        );
    }
}

#[test]
fn reassignment_waits_for_min_insync_replicas() {
    let mut cluster = orders();
    cluster.expect(set("orders", "min.insync.replicas", "2"));
    for target in [&[3][..], &[3, 3], &[3, 9]] {
        cluster.expect_rejection(
            reassign("orders", 0, target),
            InvalidReplicaAssignment,
            "replicas",
        );
    }
    cluster.expect(reassign("orders", 0, &[2, 3]));
    cluster.set_isr("orders", 0, &[1, 3]);
    cluster.fence(1);
    assert!(summary(&cluster).contains("moving"));
    cluster.expect(set("orders", "min.insync.replicas", "1"));
    assert_eq!(summary(&cluster), "[2, 3] leader 3 isr [3] epochs 1/4");
}

#[test]
fn rebalance_elects_preferred_leader_only_when_in_sync() {
    let mut cluster = orders();
    cluster.fence(1);
    cluster.unfence(1);
    assert_eq!(balance::elections(&cluster.image).count(), 0);
    cluster.set_isr("orders", 0, &[1, 2]);
    let operations = balance::elections(&cluster.image).collect();
    cluster.expect(Command::Batch(Batch { operations }));
    assert_eq!(summary(&cluster), "[1, 2] leader 1 isr [1, 2] epochs 2/3");
    assert_eq!(balance::interval_seconds(&cluster.image), Some(300));
    cluster.expect(set(
        "brokers/default",
        "auto.leader.rebalance.enable",
        "false",
    ));
    assert_eq!(balance::interval_seconds(&cluster.image), None);
}

proptest! {
    #[test]
    fn reassignment_reaches_target_and_always_has_a_leader(
        targets in prop::collection::vec(prop::sample::subsequence(vec![1, 2, 3, 4, 5], 1..5).prop_shuffle(), 1..4),
    ) {
        let mut cluster = orders();
        for target in &targets {
            let before = cluster.partition("orders", 0);
            cluster.expect(reassign("orders", 0, target));
            prop_assert!(before.is_in_sync(cluster.partition("orders", 0).leader.unwrap()));
        }
        let all: Vec<u32> = cluster.partition("orders", 0).replicas.iter().map(|id| id.0).collect();
        cluster.set_isr("orders", 0, &all);
        let (row, target) = (cluster.partition("orders", 0), brokers(targets.last().unwrap()));
        prop_assert_eq!((&row.replicas, &row.isr, &row.reassignment), (&target, &target, &None));
    }
}
