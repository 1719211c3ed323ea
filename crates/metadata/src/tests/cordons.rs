//! Tests of cordons, which keep new replicas off a broker, and of demotions.

use super::fixtures::{
    Cluster, assigned, brokers, by_name, cordon, create, reassign, reassignment, set,
};
use crate::RejectionCode::{
    BrokerIdNotRegistered, InvalidConfig, InvalidReplicaAssignment, InvalidReplicationFactor,
};
use crate::{
    Batch, BrokerId, Command, CreatePartitions, Operation, Reply, UnregisterBroker, balance,
};

fn grow(count: u32, replicas: Option<&[u32]>) -> Command {
    Command::CreatePartitions(CreatePartitions {
        topic: by_name("a"),
        count,
        assigned: replicas.map(|ids| vec![brokers(ids)]),
    })
}

#[test]
fn cordon_is_idempotent_and_requires_a_registered_broker() {
    let mut cluster = Cluster::with_brokers(1);
    let hash = cluster.hash_without_events();
    for cordoned in [true, false] {
        for changed in [true, false] {
            let reply = cluster.expect(cordon(1, cordoned));
            assert_eq!(reply, Reply::CordonSet(changed));
            assert_eq!(cluster.image.is_cordoned(BrokerId(1)), cordoned);
        }
        cluster.expect_rejection(cordon(2, cordoned), BrokerIdNotRegistered, "brokerId");
    }
    assert_eq!(cluster.hash_without_events(), hash);
}

#[test]
fn cordon_survives_restarts_and_ends_with_the_registration() {
    let mut cluster = Cluster::with_brokers(2);
    cluster.expect(cordon(1, true));
    for is_clean in [true, false] {
        cluster.fence(1);
        cluster.restart(1, is_clean);
        cluster.unfence(1);
        assert!(cluster.image.is_cordoned(BrokerId(1)));
    }
    cluster.expect_rejection(set("cordons", "1", "false"), InvalidConfig, "configs");
    assert_eq!(cluster.image.flags().count(), 0);
    let broker_id = BrokerId(1);
    cluster.expect(Command::UnregisterBroker(UnregisterBroker { broker_id }));
    cluster.start_broker(1);
    assert!(!cluster.image.is_cordoned(BrokerId(1)));
}

#[test]
fn cordoned_broker_keeps_its_partitions_and_is_skipped_by_placement() {
    let mut cluster = Cluster::with_brokers(3);
    cluster.expect(assigned("a", &[&[1, 2]]));
    let before = cluster.partition("a", 0);
    cluster.expect(cordon(1, true));
    cluster.expect(grow(12, None));
    cluster.expect(create("b", 12, 2));
    assert_eq!(cluster.image.partitions_on_any(&[BrokerId(1)]), [&before]);
    cluster.expect(cordon(1, false));
    cluster.expect(create("c", 1, 3));
}

#[test]
fn placement_that_fails_because_of_cordons_names_them() {
    let mut cluster = Cluster::with_brokers(3);
    cluster.expect(cordon(1, true));
    let too_few = cluster.reject(create("a", 1, 3));
    assert_eq!(too_few.code, InvalidReplicationFactor);
    assert_eq!(
        too_few.message,
        "replicationFactor is '3': only 2 of 3 registered broker(s) accept new replicas, because \
         broker 1 is cordoned"
    );
    assert_eq!(too_few.cause, None);
    cluster.expect(cordon(2, true));
    cluster.fence(3);
    let no_leader = cluster.reject(create("a", 1, 1));
    assert_eq!(
        no_leader.message,
        "replicationFactor is '1': no leader can be elected, because broker 1 and 1 more are \
         cordoned and all others are fenced"
    );
    assert!(no_leader.is_due_to(crate::RejectionCause::FencedBrokers));
}

#[test]
fn explicit_assignments_cannot_add_a_cordoned_broker() {
    let mut cluster = Cluster::with_brokers(3);
    cluster.expect(assigned("a", &[&[1, 2]]));
    cluster.expect(cordon(3, true));
    for command in [
        assigned("b", &[&[1, 2], &[2, 3]]),
        grow(2, Some(&[3, 1])),
        reassign("a", 0, &[1, 3]),
    ] {
        let rejection = cluster.reject(command);
        assert_eq!(rejection.code, InvalidReplicaAssignment);
        let cause = "is '3': the broker is cordoned";
        assert!(rejection.message.contains(cause), "{rejection}");
    }
    let operations = vec![Operation::AlterReassignment(reassignment("a", 0, &[1, 3]))];
    cluster.expect(Command::Batch(Batch { operations }));
    assert!(cluster.image.partitions_on_any(&[BrokerId(3)]).is_empty());
}

#[test]
fn reassignment_may_keep_or_restore_replicas_on_cordoned_brokers() {
    let mut cluster = Cluster::with_brokers(4);
    cluster.expect(assigned("a", &[&[1, 2]]));
    cluster.expect(reassign("a", 0, &[2, 3]));
    for id in 1..=3 {
        cluster.expect(cordon(id, true));
    }
    cluster.expect(reassign("a", 0, &[3, 1, 4]));
    cluster.expect(reassign("a", 0, &[]));
    assert_eq!(cluster.partition("a", 0).replicas, brokers(&[1, 2]));
    let again = reassign("a", 0, &[2, 3]);
    cluster.expect_rejection(again, InvalidReplicaAssignment, "replicas");
}

fn demote(cluster: &mut Cluster, id: u32) -> Reply {
    cluster.expect(Command::DemoteBroker(crate::DemoteBroker {
        broker_id: BrokerId(id),
    }))
}

#[test]
fn demoted_brokers_are_placed_last_and_lead_only_if_no_other_can() {
    for seed in 0..200 {
        let mut rng = dmq_ids::Rng::new(seed);
        let mut cluster = Cluster::with_brokers(4);
        for id in 1..=4 {
            if rng.once_in(2) {
                demote(&mut cluster, id);
            }
            if id > 1 && rng.once_in(4) {
                cluster.fence(id);
            }
        }
        let factor = 1 + rng.scaled(4);
        cluster.expect(create("a", 5, factor));
        cluster.expect(grow(9, None));
        let image = &cluster.image;
        let is_demoted = |id: &BrokerId| image.is_demoted(*id);
        let active = image.active_brokers();
        for row in image.partitions() {
            let leads = is_demoted(&row.leader.unwrap());
            assert_eq!(leads, active.iter().all(is_demoted), "seed {seed}");
            assert!(
                row.replicas[1..].is_sorted_by_key(is_demoted),
                "seed {seed}"
            );
            assert_eq!(
                row.isr.len(),
                active.len().min(factor as usize),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn demotion_keeps_a_cordon_and_ends_with_it() {
    let mut cluster = Cluster::with_brokers(1);
    let hash = cluster.hash_without_events();
    for cordoned in [false, true] {
        cluster.expect(cordon(1, cordoned));
        for changed in [true, false] {
            assert_eq!(demote(&mut cluster, 1), Reply::CordonSet(changed));
        }
        assert_eq!(cluster.image.accepts_replicas(BrokerId(1)), !cordoned);
        assert!(!cluster.image.accepts_leadership(BrokerId(1)));
        assert_eq!(cluster.expect(cordon(1, false)), Reply::CordonSet(true));
        assert_eq!(cluster.hash_without_events(), hash);
    }
}

#[test]
fn demoted_broker_is_skipped_by_balancing_but_takes_over_after_a_failure() {
    let mut cluster = Cluster::with_brokers(2);
    cluster.expect(assigned("a", &[&[1, 2]]));
    cluster.fence(1);
    cluster.unfence(1);
    cluster.set_isr("a", 0, &[1, 2]);
    assert_eq!(balance::elections(&cluster.image).count(), 1);
    demote(&mut cluster, 1);
    assert_eq!(balance::elections(&cluster.image).count(), 0);
    cluster.fence(2);
    assert_eq!(cluster.partition("a", 0).leader, Some(BrokerId(1)));
}
