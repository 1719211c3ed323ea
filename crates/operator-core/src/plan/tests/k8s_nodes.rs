//! Tests for drained, lost and shared Kubernetes nodes, and for members with unusable data.

use std::collections::BTreeSet;

use dmq_crd::MemberReplacement;
use dmq_crd::condition::SPREAD;

use super::fixture::{Fixture, PlanExt as _, steady};
use super::local_volumes::spread;
use super::model::{Log, World};
use super::scaling::{settle, steps};
use super::walk::converge;
use crate::observed::K8sNodeState;
use crate::plan::{Stage, size};
use crate::report;

/// Runs for `count` seconds, reconciling after each one, and returns the steps taken.
pub(super) fn seconds(world: &mut World, count: usize) -> Vec<String> {
    let mut taken = Vec::new();
    for _ in 0..count {
        world.tick();
        taken.extend(steps(&world.reconcile(&mut Log::default())));
        assert_eq!(world.checker.violation, None, "{taken:?}");
    }
    taken
}

/// Runs until the quorum converges and returns the steps taken, omitting pod counts.
fn rest(world: &mut World, writes: usize) -> Vec<String> {
    let taken = settle(world, writes).into_iter();
    taken.filter(|step| !step.ends_with("pods")).collect()
}

fn led_by_first(replicas: i32) -> World {
    let mut world = steady(replicas);
    world.lead(0);
    seconds(&mut world, 10);
    world
}

fn automatic(world: &mut World) {
    world.edit(|spec| spec.recovery.member_replacement = MemberReplacement::Automatic);
}

#[test]
fn leadership_moves_off_a_cordoned_node_without_restarts() {
    for writes in [1, 2, 3, usize::MAX] {
        let mut world = led_by_first(3);
        world.cordoned.extend([0, 1]);
        assert_eq!(rest(&mut world, writes), ["leader 3"], "{writes} writes");
        assert_eq!(seconds(&mut world, 20), [""; 0]);
        world.cordoned.clear();
        assert_eq!(seconds(&mut world, 20), [""; 0]);
    }
}

#[test]
fn leader_stays_if_no_healthy_voter_is_on_a_schedulable_node() {
    let cordoned = |fixture: Fixture, unschedulable: &[i32]| {
        let mut fixture = fixture;
        for k8s_node in unschedulable {
            let name = format!("node{k8s_node}");
            fixture
                .observed
                .k8s_nodes
                .insert(name, K8sNodeState::Unschedulable);
        }
        fixture.plan()
    };
    let plan = cordoned(Fixture::running(3), &[0, 1, 2]);
    assert!(plan.is_harmless() && plan.at(Stage::Steady));
    assert_eq!(plan.waits(), None);
    let down = Fixture::running(3).down(2, 5);
    assert!(cordoned(down, &[0, 1]).is_harmless());
    assert!(cordoned(Fixture::running(3).terminating(0), &[0]).is_harmless());
    assert!(cordoned(Fixture::running(1), &[0]).is_harmless());
    assert_eq!(cordoned(Fixture::running(3), &[0]).transfers_to(), Some(2));
    assert_eq!(cordoned(Fixture::running(3), &[1, 2]).transfers_to(), None);
}

/// A rolling update or scale-in can move leadership to a cordoned Kubernetes node. It must not
/// bounce back.
#[test]
fn leadership_does_not_flap_during_rolling_update_or_scale_in() {
    let mut world = led_by_first(3);
    world.cordoned.extend([1, 2]);
    let before = world.checker.elections;
    world.configure("new");
    for _ in 0..200 {
        seconds(&mut world, 1);
        // A recreated pod cannot be scheduled until the user uncordons a Kubernetes node.
        if world.pods.values().any(|pod| pod.k8s_node.is_none()) {
            world.cordoned.clear();
        }
    }
    assert!(world.checker.elections - before <= 2, "{:?}", world.checker);
    let mut world = steady(5);
    world.lead(3);
    seconds(&mut world, 10);
    let before = world.checker.elections;
    world.cordoned.extend([1, 2]);
    world.edit(|spec| spec.replicas = 3);
    rest(&mut world, usize::MAX);
    assert!(world.checker.elections - before <= 2, "{:?}", world.checker);
}

/// Every attempt blocks writes.
#[test]
fn failed_transfer_from_cordoned_node_is_not_retried() {
    let mut world = led_by_first(3);
    world.transfers_fail = true;
    world.cordoned.insert(0);
    seconds(&mut world, 20);
    assert!(world.checker.transfers > 0);
    assert_eq!(seconds(&mut world, 60), [""; 0]);
    let plan = world.reconcile(&mut Log::default());
    assert!(plan.at(Stage::Steady) && plan.waits().is_none());
}

/// A network-attached disk waits for another Kubernetes node in its zone.
#[test]
fn zonal_volume_survives_loss_of_its_node() {
    let mut world = led_by_first(3);
    automatic(&mut world);
    world.damage_volume(2, true);
    for _ in 0..90 {
        world.tick();
        let mut observation = world.observe(&BTreeSet::new());
        for claim in observation.observed.claims.values_mut() {
            claim.tied_to = vec!["zone-a".to_owned()];
        }
        let plan = world.act(&observation, usize::MAX, true, &mut Log::default());
        assert!(plan.report.automatic_replacement.is_none() && plan.is_harmless());
    }
    assert!(world.voting().contains(&2));
}

const REPLACED: [&str; 5] = [
    "voters +[] -[3]",
    "delete log-meta-2",
    "restart meta-2",
    "+3",
    "voters +[3] -[]",
];

#[test]
fn damaged_member_is_replaced_once_in_automatic_mode() {
    let mut world = led_by_first(3);
    automatic(&mut world);
    world.damage_volume(2, false);
    assert_eq!(rest(&mut world, usize::MAX), REPLACED);
    for writes in 0..8 {
        let mut world = led_by_first(3);
        automatic(&mut world);
        world.damage_volume(2, false);
        let taken = rest(&mut world, writes);
        let voters = taken.iter().filter(|step| step.starts_with("voters"));
        assert_eq!(voters.count(), 2, "{writes} writes: {taken:?}");
        assert_eq!(seconds(&mut world, 20), [""; 0]);
        let status = world.cluster.status.as_ref().unwrap();
        assert_eq!(
            status.automatic_replacement, None,
            "should be cleared when done"
        );
    }
}

#[test]
fn damaged_member_is_replaced_only_on_request_in_manual_mode() {
    let mut world = led_by_first(3);
    world.damage_volume(2, false);
    assert_eq!(seconds(&mut world, 90), [""; 0]);
    let plan = world.reconcile(&mut Log::default());
    assert_eq!(plan.stalled(), Some("MemberDataLost"));
    let message = plan.message();
    assert!(
        message.contains("meta-2 is damaged: exit code 7"),
        "{message}"
    );
    assert!(message.ends_with("dmq.io/replace=2"), "{message}");
    world.ask_to_replace(Some("2"));
    assert_eq!(rest(&mut world, usize::MAX), REPLACED);
    // The completed request is still in place when the new volume is damaged too.
    world.damage_volume(2, false);
    assert_eq!(seconds(&mut world, 90), [""; 0]);
}

/// The new template may be the cause, in which case every replacement would be damaged too.
#[test]
fn automatic_replacement_waits_for_rolling_update() {
    let mut world = led_by_first(3);
    automatic(&mut world);
    world.configure("new");
    while !world.checker.stopped_by_operator.contains(&2) {
        seconds(&mut world, 1);
    }
    seconds(&mut world, 3);
    world.damage_volume(2, false);
    assert_eq!(seconds(&mut world, 90), [""; 0]);
    assert!(world.reconcile(&mut Log::default()).stalled().is_some());
}

#[test]
fn member_on_lost_node_is_replaced_after_grace_period() {
    let mut world = led_by_first(3);
    automatic(&mut world);
    world.damage_volume(2, true);
    assert_eq!(seconds(&mut world, 25), [""; 0]);
    let message = world.reconcile(&mut Log::default()).message().to_owned();
    let gone = "the volume of pod meta-2 is on Kubernetes node node2, which no longer exists. The \
         member will be replaced after it has been down for 30 s";
    assert!(message.contains(gone), "{message}");
    assert_eq!(rest(&mut world, usize::MAX), REPLACED);

    let mut world = led_by_first(3);
    world.damage_volume(2, true);
    assert_eq!(seconds(&mut world, 90), [""; 0]);
    let plan = world.reconcile(&mut Log::default());
    assert_eq!(plan.stalled(), Some("MemberDataLost"), "{plan:?}");
}

#[test]
fn automatic_replacement_waits_while_other_voters_are_down() {
    let mut world = led_by_first(5);
    automatic(&mut world);
    world.damage_volume(4, false);
    world.lose_node(3);
    world.lose_node(2);
    assert_eq!(seconds(&mut world, 30), [""; 0]);
    world.lose_pod(2);
    world.lose_pod(3);
    let taken = rest(&mut world, usize::MAX);
    assert_eq!(taken[0], "voters +[] -[5]", "{taken:?}");
}

#[test]
fn damaged_volume_of_non_voter_is_left_to_the_user() {
    let mut world = led_by_first(3);
    world.edit(|spec| spec.replicas = 5);
    while world.disks.len() < 5 {
        seconds(&mut world, 1);
    }
    world.damage_volume(4, false);
    seconds(&mut world, 3);
    let plan = world.reconcile(&mut Log::default());
    assert_eq!(plan.stalled(), Some("PodStuck"));
    let command = "kubectl -n default delete --wait=false pvc/log-meta-4 pod/meta-4";
    assert!(plan.message().ends_with(command), "{}", plan.message());
}

/// Returns a world in which a drain has moved the pod from the last Kubernetes node to the first.
fn drained() -> World {
    let mut world = led_by_first(3);
    world.cordoned.insert(2);
    world.stop(2);
    assert_eq!(rest(&mut world, usize::MAX), [""; 0]);
    let message = spread(&world, "False");
    let expected = "meta-0 and meta-2 run on the same Kubernetes node, node0; losing it would make the \
         quorum unavailable. Add or uncordon";
    assert!(message.starts_with(expected), "{message}");
    world
}

#[test]
fn colocated_voters_are_spread_once_a_node_is_available() {
    for writes in 0..6 {
        let mut world = drained();
        world.cordoned.clear();
        world.checker.restarts.clear();
        rest(&mut world, writes);
        let restarts: Vec<(i32, u32)> = world.checker.restarts.clone().into_iter().collect();
        assert_eq!(restarts, [(2, 1)], "{writes} writes");
        spread(&world, "True");
        assert_eq!(seconds(&mut world, 20), [""; 0]);
    }
}

/// The volume may be pinned to that node, which would leave the pod unschedulable.
#[test]
fn voters_are_not_moved_off_an_unschedulable_node() {
    let mut world = drained();
    world.cordoned = [0].into();
    seconds(&mut world, 20);
    assert_eq!(world.checker.restarts.len(), 0, "{:?}", world.checker);
}

#[test]
fn spreading_is_not_retried_if_pod_returns_to_same_node() {
    let mut world = drained();
    let mut restarts = 0;
    for _ in 0..100 {
        world.tick();
        // Another Kubernetes node is available, but the scheduler never picks it.
        let mut observation = world.observe(&BTreeSet::new());
        observation
            .observed
            .k8s_nodes
            .insert("node2".to_owned(), K8sNodeState::Schedulable);
        let plan = world.act(&observation, usize::MAX, true, &mut Log::default());
        restarts += steps(&plan).len();
    }
    assert_eq!(restarts, 1);
    let observation = {
        let mut observation = world.observe(&BTreeSet::new());
        observation
            .observed
            .k8s_nodes
            .insert("node2".to_owned(), K8sNodeState::Schedulable);
        observation
    };
    let status = report::status(
        &observation.observed,
        &crate::plan::plan(&observation.observed),
        None,
    );
    let message = &status.condition(SPREAD).unwrap().message;
    assert!(message.contains("on the same node again"), "{message}");
}

#[test]
fn disruption_budget_is_based_on_the_current_voters() {
    let budget = |fixture: &Fixture| size(&fixture.observed).min_available;
    for (replicas, needed) in [(1, 1), (3, 2), (5, 3), (7, 4)] {
        assert_eq!(budget(&Fixture::running(replicas)), needed, "{replicas}");
    }
    // One of three pods may be down, including during a restart, because the other two form a
    // majority.
    assert_eq!(budget(&Fixture::running(3).gone(2)), 2);
    // Pods of removed voters are still Ready. If the budget ignored them, Kubernetes could evict
    // too many voters.
    let mut leaving = Fixture::running(5);
    let old = leaving.leader().quorum.voters.clone();
    leaving.leader().quorum.voters.truncate(3);
    assert_eq!(budget(&leaving), 4);
    // During a joint change, the smaller voter set determines the budget.
    leaving.leader().quorum.outgoing_voters = Some(old);
    assert_eq!(budget(&leaving), 4);
    let mut replaced = Fixture::running(3);
    replaced.leader().quorum.voters.truncate(2);
    assert_eq!(budget(&replaced), 3, "two voters tolerate no failure");
    // A member outside the StatefulSet has no pod for Kubernetes to count.
    let mut observed = Fixture::running(3);
    let mut observer = observed.leader().quorum.voters[0].clone();
    observer.id = 100;
    observed.leader().quorum.observers.push(observer);
    assert_eq!(budget(&observed), 2);
}

#[test]
fn damaged_member_is_replaced_during_scale_out() {
    let mut world = steady(3);
    world.damage_volume(0, false);
    world.configure("new");
    world.edit(|spec| spec.replicas = 7);
    assert_eq!(converge(&mut world, &mut Log::default()), Ok(()));
    assert_eq!(world.voting().len(), 7);
}
