//! Tests for lowering `min.insync.replicas` while a partition with fewer replicas is copied.

use dmq_ids::Rng;

use super::fixtures::{Cluster, assigned, brokers, configure, delete, reassign, reassignment, set};
use crate::commands::replay;
use crate::min_isr::Guard;
use crate::moves::{Goal, JobSpec, Move};
use crate::tests::kafka::enable;
use crate::{
    Command, ConfigAction, EditMoveJob, MIN_INSYNC_REPLICAS, Operation, PartitionState, Principal,
    Transaction, min_isr,
};

/// Creates the topic `t` in a cluster whose minimum is 2.
fn cluster(assignments: &[&[u32]]) -> Cluster {
    let mut cluster = Cluster::with_brokers(4);
    cluster.expect(enable());
    cluster.expect(assigned("t", assignments));
    cluster
}

fn starting(cluster: &Cluster, partition: u32, target: &[u32]) -> Command {
    let operation = Operation::AlterReassignment(reassignment("t", partition, target));
    let mut transaction = Transaction {
        then: vec![operation],
        ..Transaction::default()
    };
    min_isr::keep_writable(&cluster.image, &mut transaction).unwrap();
    Command::Transaction(transaction)
}

fn start(cluster: &mut Cluster, partition: u32, target: &[u32]) {
    cluster.expect(starting(cluster, partition, target));
}

fn catch_up(cluster: &mut Cluster, partition: u32) {
    let row = cluster.partition("t", partition);
    let all: Vec<u32> = row.replicas.iter().map(|id| id.0).collect();
    cluster.set_isr("t", partition, &all);
}

/// Does what the controller does.
fn settle(cluster: &mut Cluster) {
    for _ in 0..3 {
        for transaction in min_isr::due(&cluster.image) {
            cluster.expect(Command::Transaction(transaction));
        }
    }
    assert_eq!(min_isr::due(&cluster.image), []);
}

fn own(cluster: &Cluster) -> Option<u32> {
    let topic = cluster.topic("t");
    topic.configs.own(MIN_INSYNC_REPLICAS)?.parse().ok()
}

fn is_writable(cluster: &Cluster, partition: u32) -> bool {
    let row = cluster.partition("t", partition);
    let minimum = cluster.image.min_insync_replicas(row.topic_id);
    !row.is_in_state(PartitionState::UnderMinIsr, minimum)
}

#[test]
fn minimum_is_lowered_only_as_far_and_as_long_as_a_copy_needs() {
    let mut cluster = cluster(&[&[1, 2], &[1, 2]]);
    start(&mut cluster, 0, &[1, 3]);
    assert_eq!(own(&cluster), None);
    catch_up(&mut cluster, 0);
    cluster.expect(set("t", MIN_INSYNC_REPLICAS, "3"));
    start(&mut cluster, 0, &[3, 1]);
    assert_eq!(own(&cluster), Some(3), "reordering copies nothing");

    start(&mut cluster, 0, &[1, 3, 4]);
    start(&mut cluster, 1, &[3, 4]);
    catch_up(&mut cluster, 0);
    settle(&mut cluster);
    assert_eq!(own(&cluster), Some(2));
    cluster.expect(reassign("t", 1, &[]));
    settle(&mut cluster);
    assert_eq!(own(&cluster), Some(3));
    assert!(min_isr::lowerings(&cluster.image).is_empty());
}

#[test]
fn lowering_that_was_decided_before_an_edit_does_nothing() {
    let mut cluster = cluster(&[&[1]]);
    let outdated = starting(&cluster, 0, &[2]);
    cluster.expect(set("t", MIN_INSYNC_REPLICAS, "4"));
    cluster.expect(outdated);
    assert_eq!(own(&cluster), Some(4));
}

#[test]
fn edit_of_a_lowered_minimum_is_kept_or_rejected() {
    use ConfigAction::{Delete, Set};
    let edits = [(Set, "1"), (Set, "2"), (Set, "3"), (Set, "4"), (Delete, "")];
    for has_ended in [false, true] {
        for (action, value) in edits {
            let mut cluster = cluster(&[&[1, 2]]);
            cluster.expect(set("brokers/default", MIN_INSYNC_REPLICAS, "3"));
            start(&mut cluster, 0, &[1, 2, 3]);
            if has_ended {
                catch_up(&mut cluster, 0);
            }
            // REST and the Kafka listener both take these two steps.
            let alter = configure("t", action, MIN_INSYNC_REPLICAS, value);
            let is_kept = alter.check_for(&cluster.image).is_ok()
                && cluster.run(Command::AlterConfigs(alter)).is_ok();
            let case = format!("{has_ended}, `{value}`");
            assert_eq!(
                is_kept,
                value == "1" || (has_ended && value != "2"),
                "{case}"
            );
            settle(&mut cluster);
            assert!(is_writable(&cluster, 0), "{case}");
            catch_up(&mut cluster, 0);
            settle(&mut cluster);
            assert_eq!(
                own(&cluster),
                value.parse().ok().filter(|_| is_kept),
                "{case}"
            );
            assert!(min_isr::lowerings(&cluster.image).is_empty(), "{case}");
        }
    }
}

#[test]
fn higher_minimum_is_rejected_if_it_would_block_the_copy_of_a_job() {
    for has_job in [true, false] {
        let mut cluster = cluster(&[&[1, 2]]);
        start(&mut cluster, 0, &[1, 3]);
        if has_job {
            let (mut job, key) = (
                Box::<EditMoveJob>::default(),
                cluster.partition("t", 0).key(),
            );
            job.edit.spec = Some(JobSpec::new(Principal::anonymous(), Goal::default()));
            job.edit.run = vec![Move::new(key, brokers(&[1, 2]), brokers(&[1, 3]))];
            cluster.expect(Command::EditMoveJob(job));
        }
        for (owner, value) in [("t", "2"), ("t", "3"), ("brokers/default", "3")] {
            let alter = configure(owner, ConfigAction::Set, MIN_INSYNC_REPLICAS, value);
            let is_rejected = value == "3" && has_job;
            assert_eq!(alter.check_for(&cluster.image).is_err(), is_rejected);
        }
    }
}

#[test]
fn lowering_lasts_while_a_reverted_move_keeps_a_new_replica() {
    let mut cluster = cluster(&[&[1]]);
    start(&mut cluster, 0, &[1, 2, 3]);
    cluster.set_isr("t", 0, &[1, 2]);
    cluster.fence(1);
    cluster.expect(reassign("t", 0, &[]));
    settle(&mut cluster);
    assert!(cluster.partition("t", 0).reassignment.is_some());
    assert!(is_writable(&cluster, 0));
}

#[test]
fn copy_weakens_exactly_if_it_lowers_the_minimum_of_another_partition() {
    let ids = |count: u32| (1..=count).collect::<Vec<u32>>();
    for (own, other) in (1..=3).flat_map(|own| (1..=4).map(move |other| (own, other))) {
        let mut cluster = cluster(&[&[1], &[1]]);
        for (partition, count) in [(0, own), (1, other)] {
            cluster.expect(reassign("t", partition, &ids(count)));
            catch_up(&mut cluster, partition);
        }
        for minimum in 1..=4_u32 {
            cluster.expect(set("t", MIN_INSYNC_REPLICAS, &minimum.to_string()));
            let (row, target) = (cluster.partition("t", 0), brokers(&ids(own + 1)));
            let mut guard = Guard::new(&cluster.image, &[]);
            assert_eq!(guard.weakens(&row, &target), own < minimum.min(other));
            assert!(!guard.weakens(&row, &row.replicas));
            assert!(!Guard::new(&cluster.image, &[row.topic_id]).weakens(&row, &target));
        }
    }
}

#[test]
fn running_increase_excuses_only_the_same_increase() {
    let mut cluster = cluster(&[&[1], &[1], &[1]]);
    start(&mut cluster, 0, &[1, 2]);
    start(&mut cluster, 1, &[1, 2]);
    catch_up(&mut cluster, 0);
    let (row, mut guard) = (cluster.partition("t", 2), Guard::new(&cluster.image, &[]));
    assert!(!guard.weakens(&row, &brokers(&[1, 3])));
    assert!(guard.weakens(&row, &brokers(&[3])));
    assert!(guard.weakens(&row, &brokers(&[1, 2, 3])));
}

#[test]
fn lowering_of_an_older_release_is_converted_and_undone() {
    let mut cluster = cluster(&[&[1]]);
    cluster.expect(set("t", MIN_INSYNC_REPLICAS, "1"));
    cluster.expect(reassign("t", 0, &[2]));
    let user = format!("users/lowered-min-isr:{}:3", cluster.topic("t").id);
    cluster.expect(set(&user, "controller_mutation_rate", "1"));
    assert_eq!(replay::lowerings(&cluster.image).count(), 1);
    settle(&mut cluster);
    assert_eq!(replay::lowerings(&cluster.image).count(), 0);
    assert_eq!(own(&cluster), Some(1));
    catch_up(&mut cluster, 0);
    settle(&mut cluster);
    assert_eq!(own(&cluster), Some(3));
}

#[test]
fn lowering_of_a_deleted_topic_is_forgotten() {
    let mut cluster = cluster(&[&[1]]);
    start(&mut cluster, 0, &[2]);
    cluster.expect(delete("t"));
    settle(&mut cluster);
    assert!(min_isr::lowerings(&cluster.image).is_empty());
}

#[test]
fn copy_that_overtakes_a_restoration_is_made_writable_again() {
    let mut cluster = cluster(&[&[1], &[1]]);
    start(&mut cluster, 0, &[2]);
    catch_up(&mut cluster, 0);
    let restore = min_isr::due(&cluster.image).remove(0);
    start(&mut cluster, 1, &[2]);
    cluster.expect(Command::Transaction(restore));
    assert!(!is_writable(&cluster, 1));
    settle(&mut cluster);
    assert!(is_writable(&cluster, 1));
    catch_up(&mut cluster, 1);
    settle(&mut cluster);
    assert_eq!(own(&cluster), None);
    assert!(min_isr::lowerings(&cluster.image).is_empty());
}

#[test]
fn transaction_cannot_both_set_the_minimum_and_have_it_lowered() {
    let Command::AlterConfigs(edit) = set("t", MIN_INSYNC_REPLICAS, "3") else {
        unreachable!()
    };
    let start = Operation::AlterReassignment(reassignment("t", 0, &[2]));
    let mut transaction = Transaction {
        then: vec![start, Operation::AlterConfigs(edit)],
        ..Transaction::default()
    };
    assert!(min_isr::keep_writable(&cluster(&[&[1]]).image, &mut transaction).is_err());
}

#[test]
fn partitions_stay_writable_and_get_their_minimum_back_in_random_histories() {
    for seed in 0..50 {
        let mut rng = Rng::new(seed);
        let mut cluster = cluster(&[&[1], &[2], &[3]]);
        let before = rng.once_in(2).then_some(3);
        if before.is_some() {
            cluster.expect(set("t", MIN_INSYNC_REPLICAS, "3"));
        }
        for _ in 0..30 {
            let partition = super::generators::one_of(&mut rng, &[0, 1, 2]);
            let row = cluster.partition("t", partition);
            if row.reassignment.is_none() {
                let mut target = vec![1, 2, 3, 4];
                target.rotate_left(super::generators::one_of(&mut rng, &[0, 1, 2, 3]));
                target.truncate(row.replicas.len() + usize::from(rng.once_in(4)));
                start(&mut cluster, partition, &target);
            } else if rng.once_in(3) {
                cluster.expect(reassign("t", partition, &[]));
            } else {
                catch_up(&mut cluster, partition);
            }
            if rng.once_in(2) {
                settle(&mut cluster);
                let is_idle = cluster.image.moving_partitions().next().is_none();
                assert!(!is_idle || own(&cluster) == before, "seed {seed}");
            }
            assert!((0..3).all(|it| is_writable(&cluster, it)), "seed {seed}");
        }
    }
}

#[test]
fn copy_that_did_not_ask_for_a_lowering_does_not_deepen_one() {
    let mut cluster = cluster(&[&[1], &[1]]);
    cluster.expect(reassign("t", 0, &[1, 2]));
    catch_up(&mut cluster, 0);
    cluster.expect(set("t", MIN_INSYNC_REPLICAS, "3"));
    cluster.expect(reassign("t", 1, &[2]));
    start(&mut cluster, 0, &[1, 3]);
    assert_eq!(own(&cluster), Some(2));
    settle(&mut cluster);
    assert_eq!(own(&cluster), Some(2));
}
