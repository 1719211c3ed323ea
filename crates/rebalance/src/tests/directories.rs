//! Plans for partitions that have a replica in an offline log directory.

use dmq_ids::Rng;

use super::cases::{Kind, draw};
use super::{Model, Row};
use crate::{Goal, SkipReason};

fn fail(row: &mut Row, broker: u32) {
    row.failed.push(broker);
    row.isr.retain(|id| *id != broker);
    row.leader = row.isr.first().copied();
}

/// Returns the sorted replicas that a partition ends up with after broker 1's replica has failed.
fn outcome(racks: &str, replicas: &[u32], goal: &Goal) -> Result<Vec<u32>, SkipReason> {
    let mut model = Model::new(racks).with(0, 1, replicas);
    fail(&mut model.rows[0], 1);
    let plan = model.plan(goal).unwrap();
    let mut after = model.apply(&plan).rows.remove(0).replicas;
    after.sort_unstable();
    plan.skipped.first().map_or(Ok(after), |it| Err(it.reason))
}

#[test]
fn failed_replica_is_replaced_or_reported() {
    let stuck = || Err(SkipReason::OfflineDirectory(1));
    for (racks, goal, expected) in [
        ("---", Goal::Rebalance, Ok(vec![0, 2])),
        ("abab", Goal::Rebalance, Ok(vec![0, 3])),
        ("--", Goal::Rebalance, stuck()),
        ("---", Goal::Drain(vec![1]), Ok(vec![0, 2])),
        ("---", Goal::Drain(vec![0]), stuck()),
        ("----", Goal::Drain(vec![0]), Ok(vec![2, 3])),
        ("----", Goal::Drain(vec![2]), Ok(vec![0, 1])),
        ("---", Goal::ReplicationFactor(3), Ok(vec![0, 1, 2])),
        ("----", Goal::ReplicationFactor(3), Ok(vec![0, 2, 3])),
    ] {
        assert_eq!(outcome(racks, &[0, 1], &goal), expected, "{racks} {goal:?}");
    }
    // The disk may return, and it has the only copy.
    assert_eq!(
        outcome("---", &[1], &Goal::Rebalance),
        Err(SkipReason::NoLeader)
    );
}

#[test]
fn plans_repair_first_and_never_give_up_a_working_replica_instead() {
    let mut repairs = 0;
    for seed in 0..1_000 {
        let ((mut model, goal), mut rng) = (draw(Kind::Any, seed, 8, 20), Rng::new(!seed));
        for row in &mut model.rows {
            for id in row.replicas.clone() {
                if model.brokers.iter().any(|it| it.id == id) && rng.once_in(6) {
                    fail(row, id);
                }
            }
        }
        let Ok(plan) = model.plan(&goal) else {
            continue;
        };
        let (after, mut repaired) = (model.apply(&plan), Vec::new());
        for (index, (old, new)) in model.rows.iter().zip(&after.rows).enumerate() {
            let is_working = |id: &&u32| !old.failed.contains(id) && model.broker(**id).is_some();
            let mut working = old.replicas.iter().filter(is_working);
            let keeps_working = working.all(|id| new.replicas.contains(id));
            assert!(keeps_working || new.failed.is_empty(), "seed {seed}");
            let is_repaired = new.failed.len() < old.failed.len();
            repaired.extend(is_repaired.then_some(index));
            if goal == Goal::Rebalance && old.is_selected && !old.failed.is_empty() {
                let is_skipped = plan.skipped.iter().any(|it| it.partition == index);
                assert!(keeps_working && is_repaired != is_skipped, "seed {seed}");
                assert_eq!(new.replicas.len(), old.replicas.len(), "seed {seed}");
            }
        }
        let order: Vec<usize> = plan.moves.iter().map(|it| it.partition).collect();
        assert!(order.starts_with(&repaired), "seed {seed}");
        assert_eq!(plan.repaired, repaired, "seed {seed}");
        repairs += repaired.len();
    }
    assert!(repairs > 200, "only {repairs} repairs");
}
