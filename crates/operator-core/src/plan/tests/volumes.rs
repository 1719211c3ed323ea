//! Tests that volumes are expanded one at a time, even in a degraded quorum, and that the
//! StatefulSet is then recreated.

use std::collections::BTreeSet;

use jiff::SignedDuration;

use super::events::{Event, apply_event};
use super::fixture::{Fixture, PlanExt as _, steady};
use super::model::{Log, World};
use super::scaling::{settle, steps};
use super::walk::converge;
use crate::observed::CreateOnce;
use crate::plan::{Action, Plan, Requeue, Stage};

/// Requests a new size and returns the steps taken.
fn resize(world: &mut World, size: &str, writes: usize) -> Vec<String> {
    world.edit(|spec| size.clone_into(&mut spec.storage.size));
    settle(world, writes)
}

fn bigger(fixture: Fixture) -> Fixture {
    fixture.spec(|spec| spec.storage.size = "20Gi".to_owned())
}

fn applies_set(plan: &Plan) -> bool {
    let mut actions = plan.actions.iter();
    actions.any(|action| matches!(action, Action::ApplyStatefulSet { .. }))
}

#[test]
fn pvcs_expand_one_at_a_time_without_restarts() {
    let mut world = steady(3);
    let pods = world.pods.clone();
    let expected = [
        "3 pods",
        "log-meta-0 20Gi",
        "log-meta-1 20Gi",
        "log-meta-2 20Gi",
        "renew",
    ];
    let taken = resize(&mut world, "20Gi", usize::MAX);
    assert_eq!(taken[..5], expected);
    assert!(world.sizes_are_in_place());
    assert!(world.checker.restarts.is_empty());
    for (ordinal, pod) in &world.pods {
        assert_eq!(pod.uid, pods[ordinal].uid);
    }
    assert_eq!(resize(&mut world, "20480Mi", usize::MAX), ["3 pods"]);
}

#[test]
fn stateful_set_is_recreated_despite_operator_crashes() {
    for writes in 0..6 {
        let mut world = steady(3);
        resize(&mut world, "20Gi", writes);
        assert!(world.sizes_are_in_place(), "{writes} writes");
        assert!(world.checker.restarts.is_empty(), "{writes} writes");
        assert_eq!(world.set.as_ref().map(|set| set.life), Some(1));
    }
}

#[test]
fn missing_stateful_set_is_recreated_before_other_work() {
    let gone = |change: fn(Fixture) -> Fixture| {
        let mut fixture = change(bigger(Fixture::running(3)));
        fixture.observed.stateful_set = None;
        fixture.plan()
    };
    for plan in [
        gone(|fixture| fixture),
        gone(|fixture| fixture.spec(|spec| spec.replicas = 1)),
        gone(|fixture| fixture.annotated("dmq.io/replace", "2").recorded(2)),
        gone(Fixture::leaderless),
        gone(|mut fixture| {
            for claim in fixture.observed.claims.values_mut() {
                claim.terminating = true;
            }
            fixture
        }),
    ] {
        assert!(plan.is_harmless() && applies_set(&plan), "{plan:?}");
    }
}

/// The orphaned pods give the replica count even if no node responds.
#[test]
fn recreated_stateful_set_adopts_all_orphaned_pods() {
    let mut world = steady(3);
    world.edit(|spec| spec.replicas = 5);
    settle(&mut world, usize::MAX);
    let mut fixture = Fixture::of(&world).leaderless().without_status();
    fixture.observed.stateful_set = None;
    fixture.observed.members.clear();
    assert_eq!(crate::plan::replicas(&fixture.observed), 5);
}

/// A full disk may be the reason there is no controller.
#[test]
fn pvcs_expand_regardless_of_quorum_health() {
    let first = |fixture: Fixture| steps(&bigger(fixture).plan()).first().cloned();
    assert_eq!(
        first(Fixture::running(3).leaderless()).as_deref(),
        Some("log-meta-0 20Gi")
    );
    let down = Fixture::running(3).broken(1, "CrashLoopBackOff");
    assert_eq!(first(down).as_deref(), Some("log-meta-1 20Gi"));
    let mut full = Fixture::running(3);
    for member in full.observed.members.values_mut() {
        member.quorum.alarms = vec!["CERTIFICATE_EXPIRING".to_owned()];
    }
    let member = full.observed.members.get_mut(&2).expect("member exists");
    member.quorum.alarms = vec!["NO_SPACE".to_owned()];
    assert_eq!(first(full).as_deref(), Some("log-meta-2 20Gi"));
}

#[test]
fn stateful_set_is_not_deleted_while_a_pod_is_down() {
    let mut fixture = bigger(Fixture::running(3).down(1, 5));
    for claim in fixture.observed.claims.values_mut() {
        claim.size = "20Gi".to_owned();
        claim.growth.capacity = Some("20Gi".to_owned());
    }
    assert!(steps(&fixture.plan()).is_empty());
}

#[test]
fn offline_resize_triggers_rolling_restart() {
    let mut world = steady(3);
    world.offline = true;
    resize(&mut world, "20Gi", usize::MAX);
    assert!(world.sizes_are_in_place());
    let restarts: Vec<u32> = world.checker.restarts.values().copied().collect();
    assert_eq!(restarts, [1, 1, 1]);
    assert_eq!(world.checker.transfers, 1, "the controller should go last");
}

#[test]
fn hibernating_resource_does_not_expand_the_pvcs_of_another_quorum() {
    let fixture = bigger(Fixture::running(3)).spec(|spec| spec.hibernate = true);
    let mut own = fixture
        .leaderless()
        .gone(0)
        .gone(1)
        .gone(2)
        .without_status();
    own.observed.stateful_set = None;
    let expands = |fixture: &Fixture| {
        let actions = fixture.plan().actions;
        actions
            .iter()
            .any(|action| matches!(action, Action::GrowClaim { .. }))
    };
    assert!(expands(&own));
    for identity in [CreateOnce::Absent, CreateOnce::Unreadable(String::new())] {
        let mut unknown = own.clone();
        unknown.observed.identity = identity;
        assert!(!expands(&unknown));
    }
    let other = own.spec(|spec| spec.cluster_id = Some("another".to_owned()));
    assert!(!expands(&other));
}

/// Some storage drivers expand only detached volumes.
#[test]
fn pvcs_expand_together_during_hibernation() {
    let mut world = steady(3);
    world.edit(|spec| {
        spec.hibernate = true;
        spec.storage.size = "20Gi".to_owned();
    });
    let mut requests = Vec::new();
    for _ in 0..60 {
        world.tick();
        let mut planned = steps(&world.reconcile(&mut Log::default()));
        planned.retain(|step| step.ends_with("Gi"));
        if !planned.is_empty() {
            assert!(world.pods.is_empty(), "{planned:?}");
            requests.push(planned.join(", "));
        }
    }
    let all = "log-meta-0 20Gi, log-meta-1 20Gi, log-meta-2 20Gi";
    assert_eq!(requests, [all]);
    let plan = world.reconcile(&mut Log::default());
    assert!(plan.waits().is_none() && plan.requeue == Requeue::Idle);
    world.edit(|spec| spec.hibernate = false);
    settle(&mut world, usize::MAX);
    assert!(world.sizes_are_in_place() && world.checker.restarts.is_empty());
}

#[test]
fn volume_of_a_rejoining_member_is_expanded_to_the_current_size() {
    let mut world = steady(5);
    world.edit(|spec| spec.replicas = 3);
    settle(&mut world, usize::MAX);
    resize(&mut world, "20Gi", usize::MAX);
    assert_eq!(world.disks[&4].volume.has, 10, "the volume is not in use");
    world.edit(|spec| spec.replicas = 5);
    settle(&mut world, usize::MAX);
    assert!(world.sizes_are_in_place());
}

#[test]
fn manually_expanded_pvcs_are_accepted() {
    let mut world = steady(3);
    for disk in world.disks.values_mut() {
        (disk.volume.asked, disk.volume.has) = (20, 20);
    }
    assert_eq!(settle(&mut world, usize::MAX), ["3 pods"]);
    let taken = resize(&mut world, "20Gi", usize::MAX);
    assert_eq!(taken, ["3 pods", "renew"]);
}

#[test]
fn reverted_resize_keeps_already_expanded_volumes() {
    let mut world = steady(3);
    let mut log = Log::default();
    world.edit(|spec| spec.storage.size = "20Gi".to_owned());
    apply_event(&mut world, &Event::Time(1, true), &mut log);
    world.edit(|spec| spec.storage.size = "10Gi".to_owned());
    apply_event(&mut world, &Event::Time(5, true), &mut log);
    assert_eq!(converge(&mut world, &mut log), Ok(()));
    assert_eq!(world.disks[&0].volume.has, 20);
    assert_eq!(world.disks[&1].volume.has, 10);
    let plan = world.reconcile(&mut log);
    assert!(plan.at(Stage::Steady) && plan.report.rejected.is_empty());
}

#[test]
fn stuck_expansion_stalls_without_blocking_other_pvcs() {
    let mut fixture = bigger(Fixture::running(3));
    let asked_at = fixture.observed.now - SignedDuration::from_secs(121);
    fixture.pod(0).created = asked_at;
    let first = ("log".to_owned(), 0);
    let claim = fixture.observed.claims.get_mut(&first).expect("PVC exists");
    claim.size = "20Gi".to_owned();
    claim.growth.asked_at = Some(asked_at);
    claim.growth.error = Some("out of room".to_owned());
    let plan = fixture.plan();
    assert_eq!(plan.stalled(), Some("ResizeFailed"));
    let message = plan.message();
    assert!(
        message.contains("failed to expand PVC log-meta-0 to 20Gi (out of room)"),
        "{message}"
    );
    assert!(
        message.contains("spec.hibernate") && message.contains("Kubernetes 1.32"),
        "{message}"
    );
    assert_eq!(steps(&plan), ["log-meta-1 20Gi"]);
    // A request that the storage cannot satisfy may be lowered.
    let claim = fixture.observed.claims.get_mut(&first).expect("PVC exists");
    claim.size = "500Gi".to_owned();
    assert_eq!(steps(&fixture.plan()), ["log-meta-0 20Gi"]);
}

#[test]
fn resize_rejection_explains_the_fix() {
    let fixed = bigger(Fixture::running(3)).with_fixed_volumes().plan();
    assert!(steps(&fixed).is_empty() && applies_set(&fixed));
    assert_eq!(
        fixed.message(),
        "cannot resize the log volume from 10Gi to 20Gi: StorageClass standard does not allow \
         expansion. Set allowVolumeExpansion: true on it, or set spec.storage.size back to 10Gi. \
         The rest of the spec is still applied"
    );
    let smaller = Fixture::running(3).spec(|spec| spec.storage.size = "5Gi".to_owned());
    let message = smaller.plan().message().to_owned();
    assert!(
        message.contains("volumes cannot shrink, so set spec.storage.size back to 10Gi"),
        "{message}"
    );
}

/// Nothing is applied twice when another reconcile runs between the observation and the action.
#[test]
fn stale_reconcile_is_harmless() {
    let mut world = steady(3);
    world.edit(|spec| spec.storage.size = "20Gi".to_owned());
    let mut log = Log::default();
    while world.set.as_ref().is_none_or(|set| set.life == 0) {
        assert!(world.now < 1_200, "the StatefulSet was never recreated");
        let observation = world.observe(&BTreeSet::new());
        world.tick();
        world.reconcile(&mut log);
        world.act(&observation, usize::MAX, false, &mut log);
        assert_eq!(world.checker.violation, None);
    }
}
