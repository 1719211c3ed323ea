//! Checks plans for random clusters against the rules, and against an exhaustive search.

use std::collections::BTreeMap;

use dmq_ids::Rng;

use super::{Model, Row};
use crate::{Goal, Plan, PlanError};

/// Returns a random cluster and goal. Half of the clusters have faults of every kind.
fn draw(seed: u64, brokers: u32, partitions: usize) -> (Model, Goal) {
    let rng = &mut Rng::new(seed);
    let faults = if rng.once_in(2) { 100 } else { 0 };
    let (count, racks) = (2 + rng.scaled(brokers - 1), 1 + rng.below(5));
    let names: String = (0..count)
        .map(|_| ['-', 'a', 'b', 'c', 'd'][rng.below(racks)])
        .collect();
    let mut model = Model::new(&names);
    for broker in &mut model.brokers {
        broker.is_online = !rng.chance(faults);
        broker.is_cordoned = rng.chance(2 * faults);
    }
    model.brokers.retain(|_| !rng.chance(faults / 2));
    let (used, mut topic) = (1 + rng.scaled(count), 0);
    for _ in 0..=rng.below(partitions) {
        topic += u32::from(rng.once_in(5));
        let mut unused: Vec<u32> = (0..if rng.once_in(3) { count } else { used }).collect();
        let size = (1 + rng.below(4)).min(unused.len());
        let replicas: Vec<_> = (0..size)
            .map(|_| unused.remove(rng.below(unused.len())))
            .collect();
        let mut isr = replicas.clone();
        isr.retain(|id| model.is_online(*id) && !rng.chance(faults));
        model.rows.push(Row {
            topic,
            replicas,
            leader: rng.pick(&isr).copied(),
            isr,
            min_insync: 1 + u32::from(rng.chance(faults / 2)),
            is_selected: !rng.chance(faults),
        });
    }
    let goal = match rng.below(4) {
        0 => Goal::Drain((0..=rng.below(2)).map(|_| rng.scaled(count)).collect()),
        1 => Goal::ReplicationFactor(1 + rng.scaled(4)),
        _ => Goal::Rebalance,
    };
    (model, goal)
}

/// Runs `check` on every drawn case that has a plan.
fn for_plans(seeds: u64, brokers: u32, partitions: usize, check: impl Fn(&Case<'_>)) {
    let mut with_moves = 0;
    for seed in 0..seeds {
        let (model, goal) = &draw(seed, brokers, partitions);
        if let Ok(plan) = &model.plan(goal) {
            with_moves += u64::from(!plan.moves.is_empty());
            let after = &model.apply(plan);
            check(&Case {
                seed,
                model,
                goal,
                plan,
                after,
            });
        }
    }
    assert!(with_moves > seeds / 3, "only {with_moves} plans had moves");
}

struct Case<'a> {
    seed: u64,
    model: &'a Model,
    goal: &'a Goal,
    plan: &'a Plan,
    after: &'a Model,
}

impl Case<'_> {
    fn is_frozen(&self, index: usize) -> bool {
        let is_skipped = self.plan.skipped.iter().any(|row| row.partition == index);
        is_skipped || !self.model.rows[index].is_selected
    }

    /// Returns the replica sets that a partition may end up with.
    fn best_targets(&self, index: usize) -> Vec<Vec<u32>> {
        let row = &self.model.rows[index];
        if self.is_frozen(index) {
            return vec![row.replicas.clone()];
        }
        let mut targets = legal_targets(self.model, self.goal, row);
        let best = targets.iter().map(|ids| crowding(self.model, ids)).min();
        targets.retain(|ids| Some(crowding(self.model, ids)) == best);
        targets
    }
}

/// States the rules of each goal independently of the planner.
fn is_legal(model: &Model, goal: &Goal, row: &Row, target: &[u32]) -> bool {
    let added: Vec<_> = target
        .iter()
        .filter(|id| !row.replicas.contains(id))
        .collect();
    let removed: Vec<_> = row
        .replicas
        .iter()
        .filter(|id| !target.contains(id))
        .collect();
    let accepts = |id: &&u32| {
        model
            .broker(**id)
            .is_some_and(|it| it.is_online && !it.is_cordoned)
    };
    let worth = |id: &u32| {
        let (leads, is_registered) = (row.leader == Some(*id), model.broker(*id).is_some());
        (
            leads,
            row.isr.contains(id),
            model.is_online(*id),
            is_registered,
        )
    };
    added.iter().all(accepts)
        && match goal {
            Goal::Rebalance => added.len() == removed.len(),
            Goal::Drain(ids) => {
                added.len() == removed.len()
                    && removed.iter().all(|id| ids.contains(id))
                    && !target.iter().any(|id| ids.contains(id))
            }
            Goal::ReplicationFactor(factor) => {
                target.len() == *factor as usize
                    && (added.is_empty() || removed.is_empty())
                    && removed
                        .iter()
                        .all(|id| target.iter().all(|kept| worth(kept) >= worth(id)))
            }
        }
}

/// The number of brokers in clusters that are searched exhaustively.
const SMALL: u32 = 6;

fn legal_targets(model: &Model, goal: &Goal, row: &Row) -> Vec<Vec<u32>> {
    let members = |set: u32| {
        (0..SMALL)
            .filter(|id| (set >> id) & 1 == 1)
            .collect::<Vec<_>>()
    };
    let subsets = (0..1 << SMALL).map(members);
    subsets
        .filter(|target| is_legal(model, goal, row, target))
        .collect()
}

/// Counts the ordered pairs of replicas that share a rack.
fn crowding(model: &Model, ids: &[u32]) -> usize {
    let racks = || {
        ids.iter()
            .filter_map(|id| model.broker(*id))
            .map(|broker| &broker.rack)
    };
    racks()
        .map(|rack| racks().filter(|other| *other == rack).count())
        .sum()
}

/// Picks one alternative for each partition in every possible way. Returns the lowest sum of
/// squared loads, and the fewest picked brokers that are not in `old` for that sum.
fn optimum(old: &[&[u32]], alternatives: impl Fn(usize) -> Vec<Vec<u32>>) -> (usize, usize) {
    let mut costs = BTreeMap::from([([0_usize; SMALL as usize], 0)]);
    for (index, old) in old.iter().enumerate() {
        let mut next = BTreeMap::new();
        for target in alternatives(index) {
            let added = target.iter().filter(|id| !old.contains(id)).count();
            for (loads, cost) in &costs {
                let mut loads = *loads;
                for id in &target {
                    loads[*id as usize] += 1;
                }
                let best = next.entry(loads).or_insert(usize::MAX);
                *best = (cost + added).min(*best);
            }
        }
        costs = next;
    }
    let squares = |loads: &[usize]| loads.iter().map(|load| load * load).sum();
    costs
        .iter()
        .map(|(loads, cost)| (squares(loads), *cost))
        .min()
        .unwrap()
}

#[test]
fn replicas_match_an_exhaustive_search() {
    for_plans(2_000, SMALL, 7, |case| {
        let old: Vec<_> = case
            .model
            .rows
            .iter()
            .map(|row| &row.replicas[..])
            .collect();
        for (index, row) in case.after.rows.iter().enumerate() {
            let best = crowding(case.model, &case.best_targets(index)[0]);
            assert_eq!(
                crowding(case.model, &row.replicas),
                best,
                "seed {}",
                case.seed
            );
        }
        let planned = optimum(&old, |index| vec![case.after.rows[index].replicas.clone()]);
        assert_eq!(
            planned,
            optimum(&old, |index| case.best_targets(index)),
            "seed {}",
            case.seed
        );
    });
}

#[test]
fn leaders_match_an_exhaustive_search() {
    for_plans(2_000, SMALL, 9, |case| {
        let old: Vec<_> = case
            .model
            .rows
            .iter()
            .map(|row| &row.replicas[..1])
            .collect();
        let chosen = |index: usize| vec![case.after.rows[index].replicas[..1].to_vec()];
        let best = optimum(&old, |index| {
            let replicas = &case.after.rows[index].replicas;
            let is_kept = *case.goal != Goal::Rebalance && replicas.contains(&old[index][0]);
            if is_kept || case.is_frozen(index) {
                return vec![old[index].to_vec()];
            }
            let online = replicas.iter().filter(|id| case.model.is_online(**id));
            online.map(|id| vec![*id]).collect()
        });
        assert_eq!(optimum(&old, chosen), best, "seed {}", case.seed);
    });
}

#[test]
fn too_few_brokers_is_reported_only_without_a_legal_target() {
    let mut rejected = 0;
    for seed in 0..2_000 {
        let (model, goal) = draw(seed, SMALL, 7);
        if let Err(PlanError::TooFewBrokers { partition, .. }) = model.plan(&goal) {
            rejected += 1;
            assert!(
                legal_targets(&model, &goal, &model.rows[partition]).is_empty(),
                "seed {seed}"
            );
        }
    }
    assert!(rejected > 100);
}

#[test]
fn every_partition_follows_the_rules_or_is_reported() {
    for_plans(400, 30, 200, |case| {
        let Case {
            seed, model, goal, ..
        } = *case;
        for (index, (old, new)) in model.rows.iter().zip(&case.after.rows).enumerate() {
            if case.is_frozen(index) {
                assert_eq!(old.replicas, new.replicas, "seed {seed}");
                continue;
            }
            assert!(is_legal(model, goal, old, &new.replicas), "seed {seed}");
        }
        for step in &case.plan.moves {
            let (old, ids) = (&model.rows[step.partition], &step.replicas);
            assert!(old.leader.is_some() && old.replicas != *ids, "seed {seed}");
            assert!(
                ids.iter().all(|id| model.broker(*id).is_some()),
                "seed {seed}"
            );
            assert!(
                (1..ids.len()).all(|at| !ids[..at].contains(&ids[at])),
                "seed {seed}"
            );
            if *goal == Goal::Rebalance {
                assert!(
                    old.replicas.iter().all(|id| model.is_online(*id)),
                    "seed {seed}"
                );
                assert!(
                    crowding(model, ids) <= crowding(model, &old.replicas),
                    "seed {seed}"
                );
            }
        }
    });
}

#[test]
fn skipped_partitions_have_a_fault() {
    for_plans(
        1_000,
        12,
        50,
        |Case {
             seed, model, plan, ..
         }| {
            for row in plan.skipped.iter().map(|row| &model.rows[row.partition]) {
                let is_healthy = row.replicas.iter().all(|id| model.is_online(*id));
                assert!(
                    row.is_selected && (row.leader.is_none() || !is_healthy),
                    "seed {seed}"
                );
            }
        },
    );
}

#[test]
fn second_plan_is_empty_and_starts_from_the_promised_loads() {
    for_plans(400, 30, 200, |case| {
        let second = case.after.plan(case.goal).unwrap();
        assert_eq!(second.moves, [], "seed {}", case.seed);
        for broker in second.brokers {
            let first = case.plan.brokers.iter().find(|first| first.id == broker.id);
            assert_eq!(first.unwrap().after, broker.before, "seed {}", case.seed);
        }
    });
}

#[test]
fn plan_does_not_depend_on_the_order_of_brokers() {
    for_plans(100, 30, 200, |case| {
        let mut model = case.model.clone();
        model.brokers.reverse();
        assert_eq!(
            model.plan(case.goal).as_ref(),
            Ok(case.plan),
            "seed {}",
            case.seed
        );
    });
}

#[test]
fn rebalance_without_racks_is_even_and_meets_the_lower_bound() {
    for seed in 0..200 {
        let rng = &mut Rng::new(seed);
        let used = 3 + rng.scaled(20);
        let mut model = Model::new(&"-".repeat(used as usize + rng.below(20)));
        for topic in 0..=rng.scaled(60) {
            let first = rng.scaled(used - 2);
            model = model.with(topic, 1 + rng.below(30), &[first, first + 1, first + 2]);
        }
        let plan = model.plan(&Goal::Rebalance).unwrap();
        let (partitions, brokers) = (model.rows.len() as u64, model.brokers.len() as u64);
        let mut loads: Vec<_> = plan.brokers.iter().map(|it| it.before.replicas).collect();
        loads.sort_unstable();
        let fair = (0..brokers).map(|rank| (3 * partitions + rank) / brokers);
        let excess: u64 = loads
            .iter()
            .zip(fair)
            .map(|(had, fair)| had.saturating_sub(fair))
            .sum();
        assert_eq!(model.copies(&plan) as u64, excess, "seed {seed}");
        for load in plan.brokers.iter().map(|broker| broker.after) {
            assert!(
                (load.replicas * brokers).abs_diff(3 * partitions) < brokers,
                "seed {seed}"
            );
            assert!(
                (load.leaders * brokers).abs_diff(partitions) < brokers,
                "seed {seed}"
            );
        }
    }
}
