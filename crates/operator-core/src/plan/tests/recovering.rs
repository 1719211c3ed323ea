//! Tests that a quorum that has permanently lost its majority is recovered only on request, from
//! the survivor the user selects.

use std::collections::BTreeSet;
use std::sync::Arc;

use dmq_crd::Reason;
use dmq_crd::names::annotation::RECOVER_QUORUM;

use super::fixture::{Fixture, PlanExt as _, steady};
use super::model::{Log, World};
use super::scaling::{settle, steps};
use super::walk::converge;
use crate::observed::{Observed, Problem};
use crate::plan::{Action, Plan, Stage};
use crate::report;

/// Returns a quorum of three in which only `survivor` still has its volume, along with the plan
/// that reports the loss.
pub(super) fn lost(survivor: i32) -> (World, Plan) {
    let mut world = steady(3);
    world.lead(survivor);
    for ordinal in (0..3).filter(|ordinal| *ordinal != survivor) {
        world.lose_data(ordinal);
    }
    let plan = until(&mut world, |plan| plan.at(Stage::QuorumLost));
    (world, plan)
}

/// Reconciles until a plan satisfies `is`.
pub(super) fn until(world: &mut World, is: impl Fn(&Plan) -> bool) -> Plan {
    for _ in 0..60 {
        world.tick();
        let plan = world.reconcile(&mut Log::default());
        assert_eq!(world.checker.violation, None);
        if is(&plan) {
            return plan;
        }
    }
    panic!("no plan matched within 60 seconds");
}

/// Extracts the annotation value from the command suggested in a message.
pub(super) fn suggested_request(message: &str) -> Option<&str> {
    let line = message.split_once(&format!("{RECOVER_QUORUM}="))?.1;
    line.split_whitespace().next()
}

#[test]
fn recovery_pod_with_running_sidecar_is_stopped_but_not_deleted() {
    let (mut world, plan) = lost(1);
    world.ask_to_recover(suggested_request(plan.message()));
    until(&mut world, |plan| {
        plan.message().contains("to start with the recovered data")
    });
    let mut fixture = Fixture::of(&world);
    let task_actions = |fixture: &Fixture| {
        let mut actions = fixture.plan().actions;
        actions.retain(|it| matches!(it, Action::StopTask { .. } | Action::DeleteTask { .. }));
        actions
    };
    assert!(task_actions(&fixture).is_empty());
    let (pod, task) = fixture.observed.tasks.iter_mut().next().unwrap();
    task.lingering = true;
    let stop = Action::StopTask {
        pod: pod.clone(),
        uid: task.uid.clone(),
    };
    assert_eq!(task_actions(&fixture), [stop]);
}

#[test]
fn quorum_recovers_from_survivor_and_scales_back_out() {
    for survivor in 0..3 {
        let (mut world, plan) = lost(survivor);
        let (term, old) = (world.term, world.disks[&survivor].directory);
        world.ask_to_recover(suggested_request(plan.message()));
        let taken = settle(&mut world, usize::MAX);
        let others: Vec<i32> = (0..3).filter(|ordinal| *ordinal != survivor).collect();
        let mut expected = vec![
            "3 pods".to_owned(),
            "0 pods".to_owned(),
            "3 pods".to_owned(),
        ];
        for ordinal in &others {
            expected.push(format!("delete log-meta-{ordinal}"));
            expected.push(format!("restart meta-{ordinal}"));
        }
        let is_join = |step: &String| step.starts_with('+') || step.starts_with("voters");
        let changes = taken.iter().filter(|step| is_join(step)).count();
        assert_eq!(
            changes, 3,
            "expected two joins and one promotion: {taken:?}"
        );
        let mut rest: Vec<&String> = taken.iter().filter(|step| !is_join(step)).collect();
        let mut expected: Vec<&String> = expected.iter().collect();
        rest.sort();
        expected.sort();
        assert_eq!(rest, expected);
        assert_eq!(world.voting().len(), 3);
        assert!(world.term > term && world.disks[&survivor].directory != old);
        assert!(world.incarnation().starts_with("2-"));
    }
}

#[test]
fn recovery_runs_once_despite_operator_crashes() {
    for writes in 0..8 {
        let (mut world, plan) = lost(1);
        world.ask_to_recover(suggested_request(plan.message()));
        settle(&mut world, writes);
        assert_eq!(world.voting().len(), 3, "{writes} writes");
        assert!(world.incarnation().starts_with("2-"), "{writes} writes");
        let recovery = world.recovery.clone().expect("recovery is recorded");
        assert_eq!((recovery.number, recovery.survivor), (2, 1));
    }
}

/// A reconcile ends the operation before it records the voters, and may fail in between.
#[test]
fn recovery_emits_exactly_one_completion_event() {
    for writes in 1..8 {
        let (mut world, plan) = lost(1);
        world.ask_to_recover(suggested_request(plan.message()));
        let (mut notes, mut first_with_leader) = (Vec::new(), Some(writes));
        for _ in 0..60 {
            world.tick();
            let observation = world.observe(&BTreeSet::new());
            let limit = first_with_leader.take_if(|_| observation.observed.leader.is_some());
            let limit = limit.unwrap_or(usize::MAX);
            let plan = world.act(&observation, limit, true, &mut Log::default());
            let last = observation.observed.cluster.status.as_ref();
            let next = report::status(&observation.observed, &plan, last);
            let actions = limit - usize::from(last != Some(&next));
            let done = &plan.actions[..actions.min(plan.actions.len())];
            notes.extend(report::events("meta", last, &next, &plan, done));
        }
        notes.retain(|note| note.reason == Reason::RecoveryCompleted);
        let pods: Vec<_> = notes.iter().map(|note| note.pod.as_deref()).collect();
        assert_eq!(pods, [Some("meta-1")], "{writes} writes");
    }
}

#[test]
fn recovery_request_is_honoured_only_once() {
    let (mut world, plan) = lost(0);
    let request = suggested_request(plan.message()).map(str::to_owned);
    world.ask_to_recover(request.as_deref());
    settle(&mut world, usize::MAX);
    world.checker.data_was_lost = false;
    world.lead(0);
    world.lose_data(1);
    world.lose_data(2);
    let plan = until(&mut world, |plan| plan.at(Stage::QuorumLost));
    assert!(plan.is_harmless() && !has_begun(&plan), "{plan:?}");
    let refused = &plan.report.rejected[0];
    assert_eq!(refused.reason, Reason::RecoveryRejected);
    assert!(
        refused.message.contains("remove it first"),
        "{}",
        refused.message
    );
    world.ask_to_recover(None);
    world.reconcile(&mut Log::default());
    world.ask_to_recover(request.as_deref());
    settle(&mut world, usize::MAX);
    assert!(world.incarnation().starts_with("3-"));
}

/// No volume is modified until the next incarnation is recorded.
#[test]
fn recovery_request_changes_nothing_if_withdrawn_in_time() {
    let (mut world, plan) = lost(0);
    let old = world.disks.clone();
    world.ask_to_recover(suggested_request(plan.message()));
    until(&mut world, |plan| plan.at(Stage::Recovering));
    world.ask_to_recover(None);
    let plan = until(&mut world, |plan| plan.at(Stage::QuorumLost));
    assert!(plan.is_harmless());
    assert_eq!((world.recovery.clone(), world.disks), (None, old));
}

fn has_begun(plan: &Plan) -> bool {
    let begins = |action: &Action| matches!(action, Action::BeginOperation(_));
    plan.actions.iter().any(begins)
}

#[test]
fn rejection_of_an_invalid_request_suggests_the_correct_command() {
    let (world, plan) = lost(1);
    let right = suggested_request(plan.message())
        .expect("recovery is suggested")
        .to_owned();
    let id = right.split_once(':').expect("value contains a colon").0;
    let asked = |text: &str| Fixture::of(&world).annotated(RECOVER_QUORUM, text).plan();
    for text in [
        "other:1",
        &format!("{id}:0"),
        &format!("{id}:9"),
        id,
        "",
        "1",
    ] {
        let plan = asked(text);
        assert!(!has_begun(&plan), "{text}");
        let refused = &plan.report.rejected[0].message;
        assert_eq!(
            suggested_request(refused),
            Some(right.as_str()),
            "{text}: {refused}"
        );
    }
    for text in [
        right.clone(),
        format!(" \"{id}\" : '1' "),
        format!("\"{right}\""),
    ] {
        assert!(has_begun(&asked(&text)), "{text}");
    }
}

#[test]
fn survivor_must_have_most_recent_log() {
    let mut world = steady(5);
    world.lead(0);
    for ordinal in 2..5 {
        world.lose_data(ordinal);
    }
    world.disks.get_mut(&0).expect("disk exists").matched -= 1;
    let plan = until(&mut world, |plan| plan.at(Stage::QuorumLost));
    let right = suggested_request(plan.message()).expect("recovery is suggested");
    assert!(right.ends_with(":1"), "{right}");
    let other = right.replace(":1", ":0");
    let plan = Fixture::of(&world).annotated(RECOVER_QUORUM, &other).plan();
    assert!(!has_begun(&plan));
    let refused = &plan.report.rejected[0].message;
    assert!(
        refused.contains("meta-0 is missing writes that meta-1 has"),
        "{refused}"
    );
}

#[test]
fn recovery_is_rejected_while_a_member_may_still_be_running() {
    let (world, plan) = lost(1);
    let mut fixture = Fixture::of(&world).annotated(
        RECOVER_QUORUM,
        suggested_request(plan.message()).expect("recovery is suggested"),
    );
    fixture.pod(2).problem = Some(Problem::new(Reason::NodeNotReady, "its machine is silent"));
    let plan = fixture.plan();
    assert!(!has_begun(&plan));
    let refused = &plan.report.rejected[0].message;
    assert!(
        refused.contains("node.kubernetes.io/out-of-service"),
        "{refused}"
    );
}

#[test]
fn recovery_is_rejected_while_quorum_has_controller() {
    let plan = Fixture::running(3)
        .annotated(RECOVER_QUORUM, "dmq:0")
        .plan();
    assert!(steps(&plan).is_empty() && !has_begun(&plan) && plan.at(Stage::Steady));
    assert_eq!(plan.report.rejected[0].reason, Reason::RecoveryRejected);
}

#[test]
fn volumes_are_not_deleted_until_survivor_is_leader() {
    let (mut world, plan) = lost(0);
    world.ask_to_recover(suggested_request(plan.message()));
    while world.leader.is_none() {
        assert_eq!(world.disks.len(), 3);
        assert!(world.doomed_claims.is_empty());
        let observation = world.observe(&BTreeSet::new());
        world.act(&observation, usize::MAX, true, &mut Log::default());
        world.tick();
    }
    settle(&mut world, usize::MAX);
}

#[test]
fn quorum_recovered_from_last_pod_can_scale_in_to_first_pod() {
    let (mut world, plan) = lost(2);
    world.ask_to_recover(suggested_request(plan.message()));
    let mut left = 60;
    while world.voting() != [2] && left > 0 {
        world.tick();
        world.reconcile(&mut Log::default());
        left -= 1;
    }
    world.edit(|spec| spec.replicas = 1);
    assert_eq!(converge(&mut world, &mut Log::default()), Ok(()));
    assert_eq!(world.voting(), [0]);
}

#[test]
fn survivor_with_terminating_pvc_is_never_stopped() {
    let (mut world, plan) = lost(0);
    world.ask_to_recover(suggested_request(plan.message()));
    world.doomed_claims.insert(0);
    let refused = until(&mut world, |plan| {
        let mut refused = plan.report.rejected.iter();
        refused.any(|it| it.message.contains("would lose its data"))
    });
    assert!(refused.is_harmless(), "{refused:?}");
    for _ in 0..60 {
        world.tick();
        world.reconcile(&mut Log::default());
    }
    assert!(world.disks.contains_key(&0), "the last copy should survive");
}

/// An exported custom resource keeps its annotations but not its status.
#[test]
fn recovery_request_is_ignored_on_a_resource_without_status() {
    let (mut world, plan) = lost(0);
    world.ask_to_recover(suggested_request(plan.message()));
    let mut observed = world.observe(&BTreeSet::new()).observed;
    let request =
        |observed: &Observed| report::status(observed, &plan, observed.cluster.status.as_ref());
    assert_eq!(request(&observed).recovery_request, None);
    Arc::make_mut(&mut observed.cluster).status = None;
    assert!(request(&observed).recovery_request.is_some());
}
