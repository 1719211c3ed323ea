//! Tests that a rolling update restarts each pod once and transfers leadership once, even if the
//! operator crashes after any write.

use std::collections::BTreeSet;

use super::fixture::steady;
use super::model::{Log, World};
use crate::plan::Stage;

/// Rolls out a new config. In two out of three reconciles, the operator crashes after `writes`
/// writes.
fn roll(replicas: i32, writes: usize, log: &mut Log) -> World {
    let mut world = steady(replicas);
    world.configure("new");
    world.checker.restarts.clear();
    world.checker.elections = 0;
    for second in 0..400 {
        let observation = world.observe(&BTreeSet::new());
        // Let every third reconcile complete, or the rolling update would never finish.
        let allowed = if second % 3 == 2 { usize::MAX } else { writes };
        let plan = world.act(&observation, allowed, true, log);
        assert_eq!(world.checker.violation, None);
        let done = plan.report.updated == replicas && plan.report.stage == Stage::Steady;
        if done && plan.report.progress.is_none() && allowed == usize::MAX {
            return world;
        }
        world.tick();
    }
    panic!("rolling update did not finish ({replicas} replicas, crash after {writes} writes)");
}

#[test]
fn rolling_update_restarts_each_pod_once_with_one_transfer() {
    for replicas in [1, 3, 5, 7] {
        let world = roll(replicas, usize::MAX, &mut Log::default());
        let counts: Vec<u32> = world.checker.restarts.values().copied().collect();
        assert_eq!(
            counts,
            vec![1; usize::try_from(replicas).expect("in range")],
            "{replicas} replicas"
        );
        let moves = u32::from(replicas > 1);
        assert_eq!(world.checker.transfers, moves, "{replicas} replicas");
        assert_eq!(
            world.checker.elections,
            moves.max(u32::from(replicas == 1)),
            "{replicas} replicas"
        );
    }
}

#[test]
fn rolling_update_restarts_each_pod_once_despite_operator_crashes() {
    for replicas in [1, 3, 5] {
        for writes in 0..8 {
            let world = roll(replicas, writes, &mut Log::default());
            for (ordinal, restarts) in &world.checker.restarts {
                assert_eq!(
                    *restarts, 1,
                    "meta-{ordinal} of {replicas}, crash after {writes} writes"
                );
            }
            assert!(
                world.checker.elections <= 1,
                "{replicas} replicas, crash after {writes} writes"
            );
        }
    }
}

#[test]
fn bootstrap_creates_one_quorum_despite_operator_crashes() {
    for replicas in [1, 3, 5] {
        for writes in 0..6 {
            let mut world = World::new(replicas);
            let mut log = Log::default();
            for second in 0..100 {
                let observation = world.observe(&BTreeSet::new());
                let allowed = if second % 3 == 2 { usize::MAX } else { writes };
                world.act(&observation, allowed, true, &mut log);
                world.tick();
            }
            assert_eq!(world.checker.violation, None);
            assert!(
                world.leader.is_some(),
                "{replicas} replicas, crash after {writes} writes"
            );
            assert_eq!(world.checker.elections, 1);
        }
    }
}
