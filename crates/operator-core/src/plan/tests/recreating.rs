//! Tests for a custom resource that is recreated over its volumes, with a new UID and no status.

use dmq_crd::condition::READY;
use dmq_crd::{MemberReplacement, Reason};

use super::fixture::{Fixture, PlanExt as _, steady};
use super::k8s_nodes::seconds;
use super::model::{Log, Recreation, World};
use super::recovering::{lost, suggested_request};
use super::scaling::{settle, steps};
use super::walk::converge;
use crate::plan::{Action, Stage, replicas};
use crate::report;

fn scaled(from: i32, to: i32) -> World {
    let mut world = steady(from);
    world.edit(|spec| spec.replicas = to);
    settle(&mut world, usize::MAX);
    world
}

/// The voters ConfigMap lists only the first pod.
#[test]
fn recreated_resource_starts_a_pod_for_every_log_pvc() {
    let mut world = scaled(1, 3);
    let intact = [1, 2].map(|ordinal| world.disks[&ordinal].directory);
    world.recreate(Recreation::Collected);
    world.lose_data(0);
    seconds(&mut world, 15);
    assert_eq!(Fixture::of(&world).plan().stalled(), Some("MemberDataLost"));
    assert_eq!(converge(&mut world, &mut Log::default()), Ok(()));
    let after = [1, 2].map(|ordinal| world.disks[&ordinal].directory);
    assert_eq!(after, intact);
}

#[test]
fn data_loss_is_not_reported_until_every_volume_is_examined() {
    let mut world = scaled(1, 3);
    world.recreate(Recreation::Collected);
    world.lose_data(0);
    world.no_room.extend([1, 2]);
    seconds(&mut world, 70);
    assert_eq!(Fixture::of(&world).plan().stalled(), Some("PodStuck"));
    world.lose_data(1);
    world.lose_data(2);
    world.no_room.clear();
    seconds(&mut world, 10);
    assert!(Fixture::of(&world).plan().at(Stage::DataLost));
}

#[test]
fn retained_volumes_of_former_members_are_examined_before_data_loss_is_reported() {
    let mut world = scaled(5, 3);
    let electing = Fixture::of(&world).leaderless();
    assert_eq!(
        replicas(&electing.observed),
        3,
        "an election starts no pods"
    );
    for ordinal in 0..3 {
        world.lose_data(ordinal);
    }
    seconds(&mut world, 30);
    let plan = Fixture::of(&world).plan();
    let request = suggested_request(plan.message());
    assert!(request.is_some_and(|it| it.ends_with(":3")), "{plan:?}");
}

#[test]
fn leftover_replace_request_does_not_run_again() {
    for how in Recreation::ALL {
        let mut world = steady(3);
        world.ask_to_replace(Some("2"));
        settle(&mut world, usize::MAX);
        let new = world.disks[&2].directory;
        world.recreate(how);
        assert_eq!(seconds(&mut world, 30), [""; 0], "{how:?}");
        let status = world.cluster.status.as_ref().unwrap();
        assert_eq!(status.condition(READY).unwrap().status, "True", "{how:?}");
        world.ask_to_replace(None);
        seconds(&mut world, 1);
        world.ask_to_replace(Some("2"));
        settle(&mut world, usize::MAX);
        assert_ne!(world.disks[&2].directory, new, "a new request should run");
    }
}

#[test]
fn leftover_replace_request_triggers_one_warning() {
    let mut world = steady(3);
    world.ask_to_replace(Some("2"));
    world.recreate(Recreation::Orphaned);
    for expected in [vec![Reason::ReplaceRejected], Vec::new()] {
        let last = world.cluster.status.clone();
        let plan = world.reconcile(&mut Log::default());
        let next = world.cluster.status.as_ref().unwrap();
        let notes = report::events("meta", last.as_ref(), next, &plan, &[]).into_iter();
        let warnings = notes.filter(|note| note.is_warning);
        let reasons: Vec<Reason> = warnings.map(|note| note.reason).collect();
        assert_eq!(reasons, expected);
    }
}

#[test]
fn leftover_recovery_request_does_not_run_again() {
    for how in Recreation::ALL {
        let (mut world, plan) = lost(0);
        world.ask_to_recover(suggested_request(plan.message()));
        settle(&mut world, usize::MAX);
        world.recreate(how);
        seconds(&mut world, 1);
        world.lose_data(1);
        world.lose_data(2);
        assert_eq!(seconds(&mut world, 30), [""; 0], "{how:?}");
        assert!(world.incarnation().starts_with("2-"), "{how:?}");
        let plan = Fixture::of(&world).plan();
        assert_eq!(plan.report.rejected[0].reason, Reason::RecoveryRejected);
    }
}

/// Without the record of the replacement, the volume is that of any other non-voter.
#[test]
fn interrupted_automatic_replacement_suggests_deleting_the_volume() {
    let mut world = steady(3);
    world.edit(|spec| spec.recovery.member_replacement = MemberReplacement::Automatic);
    world.damage_volume(2, false);
    while world.voting().len() == 3 {
        assert!(world.now < 1_200, "the member was never removed");
        seconds(&mut world, 1);
    }
    world.recreate(Recreation::Orphaned);
    seconds(&mut world, 3);
    let plan = Fixture::of(&world).plan();
    let command = "delete --wait=false pvc/log-meta-2 pod/meta-2";
    assert!(plan.message().ends_with(command), "{plan:?}");
}

#[test]
fn retention_policy_is_applied_during_hibernation_but_not_to_another_quorum() {
    let applies = |mut fixture: Fixture| {
        fixture.observed.needs_retention = true;
        fixture.plan().actions.contains(&Action::ApplyRetention)
    };
    let running = Fixture::running(3);
    assert!(applies(running.clone()));
    let mut hibernated = running.clone().spec(|spec| spec.hibernate = true);
    hibernated.observed.stateful_set = None;
    hibernated.observed.pods.clear();
    assert!(applies(hibernated.leaderless()));
    let mut invalid = running.clone();
    invalid.observed.invalid.push("a rule is broken".to_owned());
    assert!(!applies(invalid));
    let other = running.spec(|spec| spec.cluster_id = Some("orders".to_owned()));
    assert!(!applies(other));
}

#[test]
fn restored_pvcs_from_before_a_recovery_are_still_deleted() {
    let (mut world, plan) = lost(0);
    world.ask_to_recover(suggested_request(plan.message()));
    while world.recovery.is_none() {
        assert!(world.now < 1_200, "the recovery never started");
        seconds(&mut world, 1);
    }
    world.recreate(Recreation::Restored);
    settle(&mut world, usize::MAX);
    assert_eq!(world.voting().len(), 3);
}

/// Their pods cannot start on any template, so a rolling update would wait for them forever.
#[test]
fn restored_pvcs_from_before_a_recovery_are_deleted_before_a_rolling_update() {
    let (mut world, plan) = lost(0);
    world.ask_to_recover(suggested_request(plan.message()));
    while world.recovery.is_none() {
        assert!(world.now < 1_200, "the recovery never started");
        seconds(&mut world, 1);
    }
    world.recreate(Recreation::Restored);
    let deletion = ["delete log-meta-1"];
    while steps(&Fixture::of(&world).plan()) != deletion {
        assert!(world.now < 1_400, "the PVC was never due for deletion");
        world.reconcile(&mut Log::default());
        world.tick();
    }
    assert_eq!(steps(&Fixture::of(&world).new_template().plan()), deletion);
}

#[test]
fn volume_on_a_lost_kubernetes_node_is_reported_without_a_status() {
    let mut world = steady(3);
    world.damage_volume(2, true);
    world.recreate(Recreation::Collected);
    seconds(&mut world, 15);
    let plan = Fixture::of(&world).plan();
    assert_eq!(plan.stalled(), Some("MemberDataLost"), "{plan:?}");
    assert!(plan.message().contains("node2"), "{}", plan.message());
}
