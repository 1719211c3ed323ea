//! Checks plans for random clusters against the rules, and against an exhaustive search.

use std::collections::BTreeMap;

use dmq_ids::Rng;

use super::Model;
use super::cases::{Case, Kind, SMALL, crowding, draw, for_plans, is_legal, legal_targets};
use crate::{Goal, PlanError, SkipReason};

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
    for_plans(Kind::CountsOnly, 2_000, SMALL, 7, |case| {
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
    for_plans(Kind::CountsOnly, 2_000, SMALL, 9, |case| {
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
            let mut ids = replicas.clone();
            ids.retain(|id| case.model.is_open(*id) || *id == old[index][0]);
            if ids.is_empty() {
                ids.extend(replicas.iter().filter(|id| case.model.is_online(**id)));
            }
            ids.into_iter().map(|id| vec![id]).collect()
        });
        assert_eq!(optimum(&old, chosen), best, "seed {}", case.seed);
    });
}

#[test]
fn too_few_brokers_is_reported_only_without_a_legal_target() {
    let mut rejected = 0;
    for seed in 0..2_000 {
        let (model, goal) = draw(Kind::Any, seed, SMALL, 7);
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
    for_plans(Kind::Any, 400, 30, 200, |case| {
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
        Kind::Any,
        1_000,
        12,
        50,
        |Case {
             seed, model, plan, ..
         }| {
            let skipped = plan.skipped.iter();
            let skipped = skipped.filter(|row| row.reason != SkipReason::NoRoom);
            for row in skipped.map(|row| &model.rows[row.partition]) {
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
    for_plans(Kind::Any, 400, 30, 200, |case| {
        let second = case.after.plan(case.goal).unwrap();
        let lacks_room = (case.plan.skipped.iter()).any(|row| row.reason == SkipReason::NoRoom);
        if !lacks_room && case.plan.full_broker.is_none() {
            assert_eq!(second.moves, [], "seed {}", case.seed);
        }
        for broker in second.brokers {
            let first = case.plan.brokers.iter().find(|first| first.id == broker.id);
            assert_eq!(first.unwrap().after, broker.before, "seed {}", case.seed);
        }
    });
}

#[test]
fn copies_fit_even_if_no_space_is_freed_first() {
    let limited = std::cell::Cell::new(0);
    for_plans(Kind::Any, 1_000, 10, 60, |case| {
        limited.set(limited.get() + u32::from(case.plan.full_broker.is_some()));
        for broker in &case.model.brokers {
            let rows = case.model.rows.iter().zip(&case.after.rows);
            let added = rows.filter(|(old, new)| {
                new.replicas.contains(&broker.id) && !old.replicas.contains(&broker.id)
            });
            let sizes = added.map(|(old, _)| i64::try_from(old.bytes.unwrap_or(0)).unwrap());
            if let (Some(copied), Some(room)) = (sizes.reduce(|a, b| a + b), broker.headroom) {
                assert!(copied <= room, "seed {}", case.seed);
            }
        }
    });
    assert!(limited.get() > 20);
}

#[test]
fn rack_spread_is_the_best_whatever_the_sizes_and_disks() {
    for_plans(Kind::Any, 1_000, SMALL, 20, |case| {
        for (index, row) in case.after.rows.iter().enumerate() {
            let best = crowding(case.model, &case.best_targets(index)[0]);
            let planned = crowding(case.model, &row.replicas);
            assert_eq!(planned, best, "seed {}", case.seed);
        }
    });
}

#[test]
fn planning_again_midway_converges() {
    for_plans(Kind::Any, 150, 12, 100, |case| {
        let (mut model, rng) = (case.model.clone(), &mut Rng::new(case.seed));
        let converges = (0..40).any(|_| {
            let mut plan = model.plan(case.goal).unwrap();
            let Some(first) = plan.moves.first().map(|step| step.partition) else {
                return true;
            };
            (plan.moves).retain(|step| step.partition == first || rng.once_in(2));
            model = model.apply(&plan);
            false
        });
        assert!(converges, "seed {}", case.seed);
    });
}

#[test]
fn cordoned_broker_gets_a_leader_only_as_the_last_resort() {
    for_plans(Kind::Any, 600, 12, 100, |case| {
        for step in &case.plan.moves {
            let (old, new) = (&case.model.rows[step.partition].replicas, &step.replicas);
            let had_choice = new.contains(&old[0]) || new.iter().any(|id| case.model.is_open(*id));
            assert!(
                new[0] == old[0] || case.model.is_open(new[0]) || !had_choice,
                "seed {}",
                case.seed
            );
        }
    });
}

#[test]
fn plan_does_not_depend_on_the_order_of_brokers() {
    for_plans(Kind::Any, 100, 30, 200, |case| {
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
        // Spreading topics takes more copies than the counts alone.
        let spreads_topics = seed % 2 == 0;
        if !spreads_topics {
            model = model.without_topics();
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
        assert!(
            spreads_topics || model.copies(&plan) as u64 == excess,
            "seed {seed}"
        );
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
