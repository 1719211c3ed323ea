//! Tests for scaling: the order of the steps, what they wait for, and that an operator crash
//! between any two writes does not change the outcome.

use std::collections::BTreeSet;

use dmq_crd::status::OperationType::{Restart, ScaleIn, ScaleOut};
use dmq_crd::{Reason, Retention};
use uuid::Uuid;

use super::fixture::{Fixture, PlanExt as _, steady};
use super::model::{Log, World};
use crate::plan::{Action, MemberChange, Plan, Stage};

/// Summarises the actions that change members, pods or data.
pub(super) fn steps(plan: &Plan) -> Vec<String> {
    let shown = plan.actions.iter().filter_map(|action| match action {
        Action::ChangeMembers { change, .. } => Some(match change {
            MemberChange::AddObserver(member) => format!("+{}", member.id),
            MemberChange::RemoveObserver(id) => format!("-{id}"),
            MemberChange::Voters {
                promoted, removed, ..
            } => format!("voters +{promoted:?} -{removed:?}"),
        }),
        Action::Transfer { target, .. } => Some(format!("leader {target}")),
        Action::DeleteClaims { claims } => Some(format!("delete {}", claims.join(" "))),
        Action::GrowClaim { claim, size, .. } => Some(format!("{claim} {size}")),
        Action::DeleteStatefulSet { .. } => Some("renew".to_owned()),
        Action::ScaleStatefulSet { replicas } => Some(format!("only {replicas}")),
        Action::DeletePod { pod, .. } => Some(format!("restart {pod}")),
        _ => None,
    });
    shown.collect()
}

fn pods(plan: &Plan) -> Option<i32> {
    plan.actions.iter().find_map(|action| match action {
        Action::ApplyStatefulSet { replicas, .. } => Some(*replicas),
        _ => None,
    })
}

/// Scales the quorum and returns the steps taken.
fn scale(world: &mut World, replicas: i32, writes: usize) -> Vec<String> {
    world.edit(|spec| spec.replicas = replicas);
    settle(world, writes)
}

/// Runs until the quorum converges, and returns every step and every change in the pod count. In
/// two out of three reconciles, the operator crashes after `writes` writes.
pub(super) fn settle(world: &mut World, writes: usize) -> Vec<String> {
    let (mut taken, mut number) = (Vec::new(), None);
    for second in 0..600 {
        let observation = world.observe(&BTreeSet::new());
        let allowed = if second % 3 == 2 { usize::MAX } else { writes };
        let before = world.configs.len();
        let plan = world.act(&observation, allowed, true, &mut Log::default());
        assert_eq!(world.checker.violation, None, "{taken:?}");
        if pods(&plan) != number {
            number = pods(&plan);
            taken.push(format!("{} pods", number.unwrap_or_default()));
        }
        if world.configs.len() > before || allowed == usize::MAX {
            taken.extend(steps(&plan));
        }
        let is_done = plan.report.stage == Stage::Steady && plan.report.progress.is_none();
        if is_done && allowed == usize::MAX {
            return taken;
        }
        world.tick();
    }
    panic!("the quorum did not converge: {taken:?}");
}

#[test]
fn scaling_adds_observers_first_and_deletes_pods_last() {
    let mut world = steady(1);
    let up = scale(&mut world, 3, usize::MAX);
    assert_eq!(up, ["3 pods", "+2", "+3", "voters +[2, 3] -[]"]);
    let up = scale(&mut world, 5, usize::MAX);
    assert_eq!(up, ["5 pods", "+4", "+5", "voters +[4, 5] -[]"]);
    let up = scale(&mut world, 7, usize::MAX);
    assert_eq!(up, ["7 pods", "+6", "+7", "voters +[6, 7] -[]"]);
    world.lead(6);
    let down = scale(&mut world, 3, usize::MAX);
    let expected = ["7 pods", "leader 1", "voters +[] -[4, 5, 6, 7]", "3 pods"];
    assert_eq!(down, expected);
    let down = scale(&mut world, 1, usize::MAX);
    assert_eq!(down, ["3 pods", "voters +[] -[2, 3]", "1 pods"]);
}

#[test]
fn scaling_resumes_after_operator_crash() {
    for writes in 0..8 {
        let mut world = steady(1);
        for replicas in [3, 5, 7, 5, 3, 1] {
            let before = world.voting().len();
            let taken = scale(&mut world, replicas, writes);
            let changes = taken.iter().filter(|step| step.starts_with("voters"));
            assert_eq!(
                changes.count(),
                1,
                "{before} to {replicas}, {writes} writes: {taken:?}"
            );
        }
    }
}

/// PVCs of removed members are retained by default. Their nodes return with an old log and join
/// like new ones.
#[test]
fn former_member_rejoins_with_its_old_volume() {
    let mut world = steady(5);
    let directory = world.disks[&4].directory;
    scale(&mut world, 3, usize::MAX);
    assert_eq!(
        world.disks[&4].directory, directory,
        "the volume should be retained"
    );
    let up = scale(&mut world, 5, usize::MAX);
    assert_eq!(up, ["5 pods", "+4", "+5", "voters +[4, 5] -[]"]);
    assert_eq!(world.disks[&4].directory, directory);
}

#[test]
fn delete_policy_removes_pvcs_after_their_pods() {
    let mut world = steady(5);
    world.edit(|spec| spec.storage.retention_policy.when_scaled = Retention::Delete);
    let down = scale(&mut world, 3, usize::MAX);
    let expected = [
        "voters +[] -[4, 5]",
        "3 pods",
        "delete log-meta-3 log-meta-4",
    ];
    assert_eq!(down[1..], expected);
    assert_eq!(world.disks.len(), 3);
    let up = scale(&mut world, 5, usize::MAX);
    assert_eq!(up.last().map(String::as_str), Some("voters +[4, 5] -[]"));
}

/// The user reverts the spec after the new members have joined but before they are promoted.
#[test]
fn reverted_scale_out_removes_new_observers() {
    let mut world = steady(3);
    world.edit(|spec| spec.replicas = 5);
    while world
        .config()
        .is_none_or(|config| config.observers.len() < 2)
    {
        world.tick();
        world.reconcile(&mut Log::default());
    }
    let back = scale(&mut world, 3, usize::MAX);
    assert_eq!(back, ["3 pods", "-4", "-5"]);
}

#[test]
fn scale_in_is_blocked_while_remaining_voter_is_down() {
    let fixture = Fixture::running(5).spec(|spec| spec.replicas = 3);
    assert_eq!(steps(&fixture.plan()), ["voters +[] -[4, 5]"]);
    assert_eq!(
        steps(&fixture.clone().down(4, 5).plan()),
        ["voters +[] -[4, 5]"]
    );
    let one_down = fixture.down(1, 5);
    let plan = one_down.plan();
    assert!(plan.is_harmless() && plan.at(Stage::Scaling), "{plan:?}");
    assert_eq!(plan.waits(), Some("MembersUnhealthy"));
    let plan = one_down.waiting(61).plan();
    assert_eq!(plan.report.rejected[0].reason, Reason::ScaleRejected);
    let message = plan.message();
    assert!(
        message.contains("Bring meta-1 back, or set spec.replicas back to 5"),
        "{message}"
    );
}

#[test]
fn scale_out_stalls_if_new_pod_does_not_start() {
    let mut world = steady(3);
    world.edit(|spec| spec.replicas = 5);
    world.no_room.insert(4);
    for _ in 0..70 {
        world.tick();
        world.reconcile(&mut Log::default());
    }
    let plan = world.reconcile(&mut Log::default());
    assert_eq!(plan.stalled(), Some("PodStuck"), "{:?}", plan.report);
    let message = plan.message();
    assert!(message.contains("set spec.replicas back to 3"), "{message}");
    assert_eq!(world.voting().len(), 3);
    let back = scale(&mut world, 3, usize::MAX);
    assert_eq!(back, ["3 pods", "-4"]);
}

#[test]
fn scaling_waits_for_rolling_update() {
    let fixture = Fixture::running(3).spec(|spec| spec.replicas = 1);
    assert_eq!(
        steps(&fixture.clone().new_template().plan()),
        ["restart meta-2"]
    );
    let replaced = fixture
        .clone()
        .new_template()
        .replaced(0)
        .replaced(1)
        .replaced(2);
    assert_eq!(steps(&replaced.plan()), ["voters +[] -[2, 3]"]);
    let mut restarting = fixture.new_template().operation(Restart, 2, 5);
    for ordinal in 0..3 {
        restarting = restarting.replaced(ordinal);
    }
    let plan = restarting.down(2, 5).plan();
    assert!(plan.is_harmless() && plan.at(Stage::Rolling), "{plan:?}");
}

#[test]
fn external_observer_is_left_alone() {
    let mut fixture = Fixture::running(3);
    let mut foreign = fixture.leader().quorum.voters[0].clone();
    (foreign.id, foreign.directory_id) = (100, Uuid::from_u128(100));
    fixture.leader().quorum.observers.push(foreign);
    let plan = fixture.plan();
    assert!(steps(&plan).is_empty() && plan.at(Stage::Steady));
    assert_eq!(pods(&plan), Some(3));
}

#[test]
fn scaling_operation_is_recorded_until_change_completes() {
    let scaling = Fixture::running(5).spec(|spec| spec.replicas = 3);
    let begun = scaling
        .plan()
        .actions
        .into_iter()
        .find_map(|action| match action {
            Action::BeginOperation(operation) => Some(operation),
            _ => None,
        });
    let begun = begun.expect("operation is recorded before the change");
    assert_eq!((begun.type_, &*begun.pod_name), (ScaleIn, "meta-3"));
    assert!(
        begun.reason.contains("scaling from 5 to 3 voters"),
        "{}",
        begun.reason
    );
    let ends = |fixture: Fixture| fixture.plan().ends_operation();
    assert!(
        !ends(scaling.clone().operation(ScaleIn, 3, 500)),
        "scaling has no deadline"
    );
    assert!(
        ends(scaling.operation(ScaleOut, 3, 5)),
        "the user reversed the direction"
    );
    assert!(
        ends(Fixture::running(3).operation(ScaleIn, 2, 5)),
        "scaling is complete"
    );
}

/// Covers a leader that is elected in the middle of a joint change.
#[test]
fn outgoing_voters_keep_their_pods_until_joint_consensus_ends() {
    let mut fixture = Fixture::running(5).spec(|spec| spec.replicas = 3);
    let quorum = &mut fixture.leader().quorum;
    quorum.outgoing_voters = Some(quorum.voters.clone());
    quorum.voters.truncate(3);
    let plan = fixture.plan();
    assert_eq!(pods(&plan), Some(5));
    assert!(steps(&plan).is_empty() && plan.at(Stage::Scaling));
    assert_eq!(plan.waits(), Some("MembershipChanging"));
}

#[test]
fn stateful_set_does_not_shrink_without_controller() {
    let mut fixture = Fixture::running(3).leaderless();
    // The last two pods may have become voters in the meantime.
    fixture
        .observed
        .stateful_set
        .as_mut()
        .expect("StatefulSet exists")
        .replicas = 5;
    assert_eq!(pods(&fixture.plan()), Some(5));
}
