//! Plans that only change preferred leaders.

use dmq_ids::Rng;

use super::Model;
use super::cases::{Kind, draw, is_legal};
use crate::{Goal, SkipReason};

#[test]
fn demotion_spreads_the_leaders_over_in_sync_open_brokers() {
    let mut model = Model::new("-----").with(0, 6, &[0, 1, 2, 3, 4]);
    model.brokers[1].is_cordoned = true;
    (model.rows.iter_mut()).for_each(|row| row.isr.retain(|id| *id != 2));
    let after = model.apply(&model.plan(&Goal::Demote(vec![0])).unwrap());
    assert_eq!(after.spread(0).1, [0, 0, 0, 3, 3]);
    assert!(after.rows.iter().all(|row| row.replicas[4] == 0));
}

#[test]
fn demotion_falls_back_to_a_cordoned_broker_and_reports_the_rest() {
    let model = Model::new("---").with(0, 1, &[0]).with(1, 1, &[0, 1]);
    let mut model = model.with(2, 1, &[0, 2]).with(3, 1, &[2, 0, 1]);
    model.brokers[1].is_cordoned = true;
    model.rows[2].isr = vec![0];
    // The demoted broker leads in place of a preferred leader that lags.
    (model.rows[3].isr, model.rows[3].leader) = (vec![0, 1], Some(0));
    let plan = model.plan(&Goal::Demote(vec![0])).unwrap();
    let moves: Vec<_> = plan.moves.iter().map(|step| &step.replicas[..]).collect();
    assert_eq!(moves, [&[1, 0][..], &[1, 2, 0]]);
    let skipped = plan.skipped.iter().map(|row| (row.partition, row.reason));
    assert!(skipped.eq([0, 2].map(|index| (index, SkipReason::NoSuccessor))));
}

#[test]
fn leader_rebalance_works_around_an_offline_follower() {
    let mut model = Model::new("----")
        .with(0, 6, &[0, 1, 2])
        .with(1, 1, &[2, 0]);
    model.brokers[2].is_online = false;
    let plan = model.plan(&Goal::RebalanceLeaders).unwrap();
    assert_eq!(model.apply(&plan).spread(0).1, [3, 3, 0, 0]);
    assert_eq!(plan.skipped[0].reason, SkipReason::OfflineBroker(2));
    assert!(plan.waiting.is_empty());
}

#[test]
fn leaders_of_a_topic_pass_along_a_chain() {
    let model = Model::new("---").with(0, 2, &[0, 1]).with(0, 1, &[1, 2]);
    let plan = model.plan(&Goal::RebalanceLeaders).unwrap();
    assert_eq!(model.apply(&plan).spread(0).1, [1, 1, 1]);
}

#[test]
fn reordering_goals_copy_nothing_and_choose_fit_leaders() {
    for seed in 0..600 {
        let (model, _) = draw(Kind::Any, seed, 12, 100);
        let rng = &mut Rng::new(seed);
        let demoted: Vec<u32> = (0..rng.below(3)).map(|_| rng.scaled(4)).collect();
        let goal = match demoted[..] {
            [] => Goal::RebalanceLeaders,
            _ => Goal::Demote(demoted.clone()),
        };
        let plan = model.plan(&goal).unwrap();
        let mut after = model.apply(&plan);
        for (index, (old, new)) in model.rows.iter().zip(&mut after.rows).enumerate() {
            new.isr.clone_from(&old.isr);
            let (ids, first) = (&new.replicas, new.replicas[0]);
            if !old.is_selected || plan.skipped.iter().any(|row| row.partition == index) {
                assert_eq!(*ids, old.replicas, "seed {seed}");
                continue;
            }
            assert!(is_legal(&model, &goal, old, ids), "seed {seed}");
            let is_demoted = |id: &u32| demoted.contains(id);
            assert!(
                ids.is_sorted_by_key(is_demoted) && !is_demoted(&first),
                "seed {seed}"
            );
            if first != old.replicas[0] {
                let is_fit = |id: &u32| old.isr.contains(id) && !is_demoted(id);
                let had_choice = ids.iter().any(|id| is_fit(id) && model.is_open(*id));
                let is_last_resort = !had_choice && !demoted.is_empty();
                assert!(is_fit(&first), "seed {seed}");
                assert!(model.is_open(first) || is_last_resort, "seed {seed}");
            }
        }
        assert_eq!(after.plan(&goal).unwrap().moves, [], "seed {seed}");
    }
}

#[test]
fn demoted_broker_gets_followers_and_a_single_replica_only_if_no_other_can() {
    let counted = Model::new("---").with(0, 4, &[0, 1]).with(1, 4, &[0]);
    let sized = Model::new("---").with_sizes(0, &[50; 4], &[0, 1]);
    for mut model in [counted, sized.with_sizes(1, &[50; 4], &[0])] {
        model.brokers[2].is_demoted = true;
        let drain = Goal::Drain(vec![0]);
        for goal in [&drain, &Goal::Rebalance, &Goal::ReplicationFactor(3)] {
            let after = model.apply(&model.plan(goal).unwrap());
            assert!(after.spread(0).0[2] > 0, "{goal:?}");
            assert!(
                after.rows.iter().all(|row| row.replicas[0] != 2),
                "{goal:?}"
            );
            assert_eq!(after.plan(goal).unwrap().moves, [], "{goal:?}");
        }
        model.brokers[1].is_cordoned = true;
        let after = model.apply(&model.plan(&drain).unwrap());
        assert_eq!(after.spread(0).1, [0, 4, 0]);
        assert_eq!(after.spread(1).1, [0, 0, 4]);
    }
}

#[test]
fn demoted_broker_is_last_in_every_move_that_has_another_leader() {
    for seed in 0..300 {
        let (mut model, goal) = draw(Kind::Any, seed, 12, 100);
        model.brokers[0].is_demoted = true;
        let id = model.brokers[0].id;
        for step in model.plan(&goal).unwrap_or_default().moves {
            let (old, new) = (&model.rows[step.partition], &step.replicas);
            let can_lead = |it: &u32| *it != id && model.is_online(*it) && !old.failed.contains(it);
            let is_promoted = new[0] == id && old.replicas[0] != id;
            assert!(!(is_promoted && new.iter().any(can_lead)), "seed {seed}");
            assert!(new[1..].is_sorted_by_key(|it| *it == id), "seed {seed}");
        }
    }
}
