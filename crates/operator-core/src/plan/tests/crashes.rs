//! Tests that pods that crash on an outdated template are replaced while there is no controller.

use dmq_crd::{Reason, UpdateType};

use super::fixture::{Fixture, PlanExt as _, steady};
use super::model::{Log, World};
use super::recovering::{lost, suggested_request};
use super::scaling::settle;
use crate::observed::Problem;
use crate::plan::{Plan, Stage};

/// Reconciles for `seconds` and returns the last plan.
fn run(world: &mut World, seconds: usize) -> Plan {
    for _ in 0..seconds {
        world.tick();
        world.reconcile(&mut Log::default());
        assert_eq!(world.checker.violation, None);
    }
    Fixture::of(world).plan()
}

/// Returns a quorum in which every node has been crashing for half a minute.
fn all_crashing(replicas: i32) -> World {
    let mut world = steady(replicas);
    world.configure("broken-0");
    world.reconcile(&mut Log::default());
    for ordinal in 0..replicas {
        world.lose_pod(ordinal);
    }
    let plan = run(&mut world, 30);
    assert!(plan.at(Stage::NoLeader), "{plan:?}");
    assert!(world.checker.restarts.is_empty(), "no pod is outdated");
    world
}

/// Returns a quorum of three with a new template, in which only `meta-0` is running.
fn majority_crashing() -> Fixture {
    let fixture = Fixture::running(3).new_template().leaderless();
    fixture.broken(1, "OOMKilled").broken(2, "OOMKilled")
}

#[test]
fn crashing_pods_are_each_replaced_once_when_the_template_is_fixed() {
    for replicas in [1, 3, 5] {
        for writes in [0, 3, 4, 5, usize::MAX] {
            let mut world = all_crashing(replicas);
            let before = world.disks.clone();
            world.configure("mended");
            settle(&mut world, writes);
            for (ordinal, disk) in &before {
                assert_eq!(world.checker.restarts[ordinal], 1, "{writes} writes");
                assert_eq!(world.disks[ordinal].directory, disk.directory);
            }
        }
    }
}

#[test]
fn template_that_crashes_too_reaches_only_one_pod() {
    let mut world = all_crashing(3);
    world.configure("broken-1");
    let plan = run(&mut world, 200);
    assert_eq!(world.checker.restarts.values().sum::<u32>(), 1);
    assert_eq!(plan.stalled(), Some("QuorumLost"));
    let held = "will update meta-0, meta-1 once pod meta-2 is running with the latest template";
    assert!(plan.message().contains(held), "{}", plan.message());
    world.configure("mended");
    settle(&mut world, usize::MAX);
}

/// One pod is not a quorum, so there would be nothing to verify before approving.
#[test]
fn supervised_update_needs_no_approval_to_regain_a_controller() {
    let mut world = all_crashing(3);
    world.edit(|spec| spec.update_strategy.type_ = UpdateType::Supervised);
    world.configure("mended");
    let plan = run(&mut world, 40);
    assert!(world.leader.is_some(), "{plan:?}");
}

#[test]
fn next_crashing_pod_waits_until_an_updated_node_has_kept_running() {
    assert_eq!(majority_crashing().plan().deletes(), Some("meta-2"));
    assert!(majority_crashing().terminating(2).plan().is_harmless());
    assert!(majority_crashing().refused(2, 90).plan().is_harmless());
    assert!(majority_crashing().replaced(2).plan().is_harmless());
    let running_for = |seconds: i64| {
        let fixture = Fixture::running(3).new_template().leaderless().replaced(2);
        let mut fixture = fixture.broken(0, "OOMKilled").broken(1, "OOMKilled");
        let started = fixture.observed.now - jiff::SignedDuration::from_secs(seconds);
        fixture.pod(2).running_since = Some(started);
        fixture
    };
    assert!(running_for(2).plan().is_harmless());
    assert!(running_for(3).silent(2).plan().is_harmless());
    assert_eq!(running_for(3).plan().deletes(), Some("meta-1"));
}

#[test]
fn pod_that_may_be_voting_or_would_lose_its_log_is_not_deleted() {
    let changes: [fn(&mut Fixture); 4] = [
        // A sidecar is crashing, and the operator cannot reach the node.
        |fixture| fixture.pod(2).running_since = Some(fixture.observed.now),
        |fixture| fixture.pod(2).problem = None,
        |fixture| fixture.pod(2).problem = Some(Problem::new(Reason::NodeNotReady, "unreachable")),
        |fixture| {
            let log = fixture.observed.claims.get_mut(&("log".to_owned(), 2));
            log.unwrap().terminating = true;
        },
    ];
    for change in changes {
        let mut fixture = majority_crashing().failed(2, "OOMKilled");
        change(&mut fixture);
        assert_eq!(fixture.plan().deletes(), Some("meta-1"));
    }
}

/// With neither a status nor a responding node, the quorum looks like one that is bootstrapping.
#[test]
fn crashing_pod_of_a_recreated_resource_is_kept_if_it_would_lose_its_log() {
    let mut fixture = majority_crashing().broken(0, "OOMKilled").without_status();
    assert_eq!(fixture.plan().deletes(), Some("meta-2"));
    let log = fixture.observed.claims.get_mut(&("log".to_owned(), 2));
    log.unwrap().terminating = true;
    assert_eq!(fixture.plan().deletes(), Some("meta-1"));
}

#[test]
fn crashing_pod_is_kept_while_a_secret_is_missing() {
    let mut fixture = majority_crashing();
    fixture.observed.missing = vec![("spec.store".to_owned(), "no such Secret".to_owned())];
    assert!(fixture.plan().is_harmless());
}

#[test]
fn pod_with_an_unrelated_problem_does_not_hold_up_the_others() {
    let damaged = majority_crashing().broken(2, "DataDamaged");
    assert_eq!(damaged.plan().deletes(), Some("meta-1"));
    let unreachable = majority_crashing().replaced(2).broken(2, "NodeNotReady");
    assert_eq!(unreachable.plan().deletes(), Some("meta-1"));
}

#[test]
fn crashing_survivor_of_a_recovery_is_replaced_when_the_template_is_fixed() {
    let (mut world, plan) = lost(0);
    world.ask_to_recover(suggested_request(plan.message()));
    world.configure("broken-0");
    let plan = run(&mut world, 40);
    assert!(
        plan.at(Stage::Recovering) && world.pods.len() == 3,
        "{plan:?}"
    );
    world.configure("mended");
    settle(&mut world, usize::MAX);
    assert_eq!(world.voting().len(), 3);
    assert!(world.incarnation().starts_with("2-"));
}
