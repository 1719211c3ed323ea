//! Plans for specific clusters.

use super::{MB, Model};
use crate::{Goal, MAX_BROKERS, Plan, PlanError, SkipReason, Skipped};

fn replicas(plan: &Plan) -> Vec<u64> {
    plan.brokers
        .iter()
        .map(|broker| broker.after.replicas)
        .collect()
}

fn targets(plan: &Plan) -> Vec<&[u32]> {
    plan.moves.iter().map(|step| &step.replicas[..]).collect()
}

#[test]
fn drain_reports_partitions_that_cannot_move() {
    let mut model = Model::new("----")
        .with(0, 2, &[1, 0])
        .with(0, 1, &[1, 0, 9]);
    model.rows[0].leader = None;
    let plan = model.plan(&Goal::Drain(vec![0])).unwrap();
    let skipped = |partition, reason| Skipped { partition, reason };
    let unregistered = skipped(2, SkipReason::UnregisteredBroker(9));
    assert_eq!(
        plan.skipped,
        [skipped(0, SkipReason::NoLeader), unregistered]
    );
    assert_eq!(replicas(&plan)[0], 2);

    let plan = model.plan(&Goal::Drain(vec![0, 9])).unwrap();
    assert_eq!(plan.skipped, [skipped(0, SkipReason::NoLeader)]);
    assert_eq!(plan.brokers[4].id, 9);
    assert_eq!(replicas(&plan)[4], 0);
}

#[test]
fn drain_reports_lost_racks_and_offline_replicas() {
    let mut model = Model::new("aabc").with(0, 1, &[0, 2, 3]);
    model.brokers[2].is_online = false;
    let plan = model.plan(&Goal::Drain(vec![3])).unwrap();
    assert_eq!(targets(&plan), [[0, 2, 1]]);
    assert_eq!((plan.fewer_racks, plan.waiting), (vec![0], vec![0]));
}

#[test]
fn rebalance_does_not_evacuate_an_offline_broker() {
    let mut model = Model::new("----").with(0, 6, &[0, 1]);
    model.brokers[1].is_online = false;
    let plan = model.plan(&Goal::Rebalance).unwrap();
    assert_eq!(plan.moves, []);
    assert_eq!(plan.skipped[5].reason, SkipReason::OfflineBroker(1));
}

#[test]
fn rebalance_takes_only_the_excess_from_a_cordoned_broker() {
    let mut model = Model::new("----").with(0, 9, &[0]).with(1, 1, &[1]);
    model.brokers[0].is_cordoned = true;
    model.brokers[1].is_cordoned = true;
    assert_eq!(
        replicas(&model.plan(&Goal::Rebalance).unwrap()),
        [3, 1, 3, 3]
    );
}

#[test]
fn rebalance_prefers_rack_spread_to_even_load() {
    let model = Model::new("---b").with(0, 6, &[0, 1]);
    assert_eq!(
        replicas(&model.plan(&Goal::Rebalance).unwrap()),
        [2, 2, 2, 6]
    );
}

#[test]
fn rebalance_evens_out_leaders_without_copying() {
    let model = Model::new("abc").with(0, 9, &[0, 1, 2]);
    let plan = model.plan(&Goal::Rebalance).unwrap();
    assert_eq!((model.copies(&plan), plan.moves.len()), (0, 6));
    assert!(plan.brokers.iter().all(|broker| broker.after.leaders == 3));
}

#[test]
fn rebalance_gives_a_new_broker_its_share_of_each_topic() {
    let sizes = [120, 24, 24, 48, 12, 12];
    let mut model = Model::new("----");
    for (topic, size) in (0..).zip(sizes) {
        for first in (0..3).cycle().take(size) {
            model = model.with(topic, 1, &[first, (first + 1) % 3]);
        }
    }
    let plan = model.plan(&Goal::Rebalance).unwrap();
    assert_eq!(model.copies(&plan), 120);
    let after = model.apply(&plan);
    for (topic, size) in (0..).zip(sizes) {
        let (replicas, leaders) = after.spread(topic);
        let is_fair = |held: &usize| held.abs_diff(size / 2) <= size / 20;
        assert!(replicas.iter().all(is_fair), "{topic}: {replicas:?}");
        assert_eq!(leaders, [size / 4; 4]);
    }
}

#[test]
fn rebalance_of_one_topic_does_not_pile_it_on_a_new_broker() {
    for (hot, each) in [(24, (12, 6)), (2, (1, 1))] {
        let mut model = Model::new("----");
        for (topic, size) in [(0, hot), (1, 300)] {
            for first in (0..3).cycle().take(size) {
                model = model.with(topic, 1, &[first, (first + 1) % 3]);
            }
        }
        let model = model.naming(0);
        let plan = model.plan(&Goal::Rebalance).unwrap();
        let after = model.apply(&plan);
        let (replicas, leaders) = after.spread(0);
        assert_eq!(replicas, [each.0; 4]);
        assert_eq!(leaders.iter().max(), Some(&each.1));
        assert_eq!(model.copies(&plan), each.0);
        assert_eq!(after.plan(&Goal::Rebalance).unwrap().moves, []);
    }
}

#[test]
fn rebalance_spreads_a_topic_although_the_totals_are_even() {
    for bytes in [None, Some(50 * MB)] {
        let mut model = Model::new("abcabc");
        for (topic, base) in [(0, 0), (1, 3)] {
            for first in (0..3).cycle().take(12) {
                let replicas = [0, 1, 2].map(|offset| base + (first + offset) % 3);
                model = model.with(topic, 1, &replicas);
            }
        }
        model.rows.iter_mut().for_each(|row| row.bytes = bytes);
        let plan = model.plan(&Goal::Rebalance).unwrap();
        assert_eq!(model.copies(&plan), 36);
        for topic in [0, 1] {
            assert_eq!(model.apply(&plan).spread(topic), (vec![6; 6], vec![2; 6]));
        }
    }
}

#[test]
fn plan_reports_a_broker_that_is_loaded_because_racks_are_mixed() {
    for (racks, replicas, reported) in [
        ("aabb-", [0, 1, 2], 6),
        ("----a", [0, 1, 2], 6),
        ("aabbc", [0, 1, 2], 0),
        ("abc-", [0, 1, 2], 0),
        ("aabb--", [0, 1, 2], 0),
    ] {
        let model = Model::new(racks).with(0, 6, &replicas);
        let plan = model.plan(&Goal::Rebalance).unwrap();
        assert_eq!(plan.mixed_racks.len(), reported, "{racks}");
    }
}

#[test]
fn lower_factor_keeps_the_leader_and_in_sync_replicas() {
    let mut model = Model::new("aabc").with(0, 1, &[2, 3, 9, 0, 1]);
    model.brokers[3].is_online = false;
    (model.rows[0].isr, model.rows[0].leader) = (vec![0, 1], Some(1));
    let plan = |factor| model.plan(&Goal::ReplicationFactor(factor)).unwrap();
    assert_eq!(targets(&plan(4)), [[2, 3, 0, 1]]);
    assert_eq!(targets(&plan(3)), [[2, 0, 1]]);
    assert_eq!(targets(&plan(2)), [[0, 1]]);
    assert_eq!(plan(2).fewer_racks, [0]);
    assert_eq!(targets(&plan(1)), [[1]]);
}

#[test]
fn impossible_goals_are_rejected_with_the_cause() {
    let mut model = Model::new("---").with(0, 1, &[0]).with(1, 1, &[0, 1, 2]);
    model.rows[1].min_insync = 2;
    for (goal, partition, cause) in [
        (Goal::Drain(vec![]), None, "no broker to drain"),
        (Goal::Drain(vec![0]), Some(1), "factor of 3: only 2 can"),
        (Goal::ReplicationFactor(0), None, "at least 1"),
        (
            Goal::ReplicationFactor(1),
            Some(1),
            "min.insync.replicas (2)",
        ),
        (Goal::ReplicationFactor(u32::MAX), Some(0), "only 3 can"),
    ] {
        let error = model.plan(&goal).unwrap_err();
        assert_eq!(error.partition(), partition, "{error}");
        assert!(error.to_string().contains(cause), "{error}");
    }
}

#[test]
fn broker_limit_counts_unregistered_brokers() {
    let model = Model::new(&"-".repeat(MAX_BROKERS)).with(0, 2, &[999]);
    assert_eq!(model.plan(&Goal::Rebalance).unwrap().moves.len(), 1);
    let error = model.with(1, 1, &[u32::MAX]).plan(&Goal::Rebalance);
    let count = MAX_BROKERS + 1;
    assert_eq!(error, Err(PlanError::TooManyBrokers { count }));
}

#[test]
fn empty_cluster_has_an_empty_plan() {
    assert_eq!(Model::new("").plan(&Goal::Rebalance), Ok(Plan::default()));
}
