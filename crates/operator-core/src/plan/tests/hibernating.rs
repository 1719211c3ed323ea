//! Tests that a quorum shuts down gracefully, stays down, and resumes with all its data.

use std::collections::BTreeSet;

use dmq_crd::condition::{AVAILABLE, READY, RECONCILING, STALLED};
use dmq_crd::status::Phase;

use super::fixture::{Fixture, PlanExt as _, steady};
use super::model::{Log, World};
use super::scaling::{settle, steps};
use crate::plan::{Requeue, Stage};

/// Hibernates the quorum and returns the steps taken until no pod is left. In two out of three
/// reconciles, the operator crashes after `writes` writes.
fn hibernate(world: &mut World, writes: usize) -> Vec<String> {
    let mut taken = Vec::new();
    world.edit(|spec| spec.hibernate = true);
    for second in 0..60 {
        let observation = world.observe(&BTreeSet::new());
        let allowed = if second % 3 == 2 { usize::MAX } else { writes };
        let plan = world.act(&observation, allowed, true, &mut Log::default());
        assert_eq!(world.checker.violation, None);
        assert!(
            plan.at(Stage::Hibernated) && plan.stalled().is_none(),
            "{plan:?}"
        );
        if world.pods.len() == 1 && world.leader.is_some() {
            assert_eq!(world.leader, Some(0), "the controller should stop last");
        }
        if plan.requeue == Requeue::Idle && allowed == usize::MAX {
            assert!(plan.actions.is_empty() && world.pods.is_empty());
            return taken;
        }
        taken.extend(steps(&plan));
        world.tick();
    }
    panic!("pods are still running: {:?}", world.pods);
}

#[test]
fn hibernation_stops_controller_last_and_preserves_data() {
    for writes in [usize::MAX, 0, 1, 2, 3] {
        for (replicas, leader) in [(1, 0), (3, 0), (3, 2), (5, 3)] {
            let mut world = steady(replicas);
            world.lead(leader);
            for _ in 0..6 {
                world.tick();
                world.reconcile(&mut Log::default());
            }
            let (disks, elections) = (world.disks.clone(), world.checker.elections);
            hibernate(&mut world, writes);
            let moves = u32::from(leader != 0);
            assert_eq!(
                world.checker.elections,
                elections + moves,
                "{writes} writes"
            );
            for _ in 0..100 {
                world.tick();
                assert!(world.reconcile(&mut Log::default()).actions.is_empty());
            }
            world.edit(|spec| spec.hibernate = false);
            settle(&mut world, usize::MAX);
            for (ordinal, disk) in &disks {
                assert_eq!(world.disks[ordinal].directory, disk.directory);
                assert!(world.disks[ordinal].matched >= disk.matched);
            }
            assert!(world.checker.restarts.is_empty());
        }
    }
}

#[test]
fn followers_stop_before_controller() {
    let mut world = steady(3);
    world.lead(2);
    for _ in 0..6 {
        world.tick();
        world.reconcile(&mut Log::default());
    }
    let taken = hibernate(&mut world, usize::MAX);
    assert_eq!(taken, ["leader 1", "only 1", "only 0"]);
}

#[test]
fn hibernation_is_not_reported_as_outage() {
    let mut world = steady(3);
    hibernate(&mut world, usize::MAX);
    let condition = |world: &World, type_: &str| {
        let status = world.cluster.status.clone().unwrap();
        let found = status.condition(type_).cloned();
        found.map(|found| (found.status, found.reason))
    };
    let hibernated = Some(("False".to_owned(), "Hibernated".to_owned()));
    assert_eq!(condition(&world, READY), hibernated);
    assert_eq!(condition(&world, AVAILABLE), hibernated);
    assert_eq!(condition(&world, STALLED), None);
    assert_eq!(condition(&world, RECONCILING), None);
    let phase = world
        .cluster
        .status
        .as_ref()
        .and_then(|status| status.phase);
    assert_eq!(phase, Some(Phase::Hibernated));
    for _ in 0..1_000 {
        world.tick();
    }
    world.edit(|spec| spec.hibernate = false);
    world.missing = true;
    let plan = world.reconcile(&mut Log::default());
    assert_eq!(
        plan.waits(),
        Some("SecretMissing"),
        "the Secret may still appear"
    );
    world.missing = false;
    for _ in 0..20 {
        let plan = world.reconcile(&mut Log::default());
        assert_eq!(plan.stalled(), None, "{plan:?}");
        world.tick();
    }
    assert!(world.leader.is_some());
}

#[test]
fn replica_change_during_hibernation_applies_on_resume() {
    for replicas in [1, 5] {
        let mut world = steady(3);
        hibernate(&mut world, usize::MAX);
        world.edit(|spec| spec.replicas = replicas);
        assert!(world.reconcile(&mut Log::default()).actions.is_empty());
        world.edit(|spec| spec.hibernate = false);
        settle(&mut world, usize::MAX);
        assert_eq!(world.pods.len(), usize::try_from(replicas).unwrap());
    }
}

/// Pod 0 is down, so leadership cannot move to it.
#[test]
fn degraded_quorum_can_hibernate() {
    let mut world = steady(3);
    world.lead(2);
    world.no_room.insert(0);
    world.lose_pod(0);
    world.tick();
    hibernate(&mut world, usize::MAX);
    let fixture = Fixture::running(3).leaderless();
    let plan = fixture.spec(|spec| spec.hibernate = true).plan();
    assert!(plan.at(Stage::Hibernated) && !plan.is_harmless());
}

#[test]
fn hibernation_is_blocked_by_terminating_log_pvc() {
    let mut fixture = Fixture::running(3).spec(|spec| spec.hibernate = true);
    let log = ("log".to_owned(), 1);
    fixture.observed.claims.get_mut(&log).unwrap().terminating = true;
    let plan = fixture.plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.stalled(), Some("ClaimTerminating"));
    fixture.observed.members.clear();
    let plan = fixture.leaderless().plan();
    assert_eq!(plan.stalled(), Some("ClaimTerminating"), "it may vote");
}

#[test]
fn quorum_hibernates_at_every_step_of_a_replacement_and_completes_it_on_resume() {
    for ordinal in [0, 2] {
        let mut replacing = steady(3);
        let old = replacing.disks[&ordinal].directory;
        replacing.ask_to_replace(Some(&ordinal.to_string()));
        for _ in 0..16 {
            replacing.reconcile(&mut Log::default());
            replacing.tick();
            let mut world = replacing.clone();
            hibernate(&mut world, usize::MAX);
            world.edit(|spec| spec.hibernate = false);
            settle(&mut world, usize::MAX);
            assert_ne!(world.disks[&ordinal].directory, old);
            assert_eq!(world.voting().len(), 3);
        }
    }
}

#[test]
fn resource_created_in_hibernation_creates_nothing() {
    let plan = Fixture::created(3)
        .spec(|spec| spec.hibernate = true)
        .plan();
    assert!(plan.at(Stage::Hibernated) && plan.actions.is_empty());
}

#[test]
fn quorum_resumes_with_old_template_if_version_is_rejected() {
    let mut world = steady(3);
    hibernate(&mut world, usize::MAX);
    world.edit(|spec| {
        spec.hibernate = false;
        spec.version = Some("0.9.0".to_owned());
    });
    for _ in 0..60 {
        world.tick();
        world.reconcile(&mut Log::default());
        assert_eq!(world.checker.violation, None);
    }
    let plan = world.reconcile(&mut Log::default());
    assert!(world.leader.is_some() && world.pods.len() == 3, "{plan:?}");
    assert_eq!(plan.report.rejected.len(), 1, "{plan:?}");
}

/// The pods stay down for as long as the annotation is set.
#[test]
fn resuming_in_plan_only_mode_is_not_reported_as_quorum_loss() {
    let mut world = steady(3);
    hibernate(&mut world, usize::MAX);
    world.plan_only(true);
    assert!(world.reconcile(&mut Log::default()).at(Stage::Hibernated));
    world.edit(|spec| spec.hibernate = false);
    for _ in 0..200 {
        let plan = world.reconcile(&mut Log::default());
        assert_eq!(plan.stalled(), None, "{plan:?}");
        let preview = plan.report.preview.unwrap_or_default();
        assert!(preview.contains("from 0 to 3"), "{preview}");
        world.tick();
    }
}
