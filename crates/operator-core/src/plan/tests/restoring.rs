//! Tests for bootstrapping from a backup. The restore runs once, even if the operator or a pod
//! crashes, and failures are reported immediately.

use std::collections::BTreeSet;

use super::fixture::{Fixture, PlanExt as _, steady};
use super::model::{Log, World};
use super::scaling::settle;
use crate::observed::{CreateOnce, TaskPod};
use crate::plan::{Action, Plan, Stage};

fn restores(plan: &Plan) -> bool {
    let mut actions = plan.actions.iter();
    actions.any(|action| matches!(action, Action::RestoreBackup(_)))
}

/// Returns a new custom resource whose backup has been looked up.
fn new() -> Fixture {
    let mut world = World::with_backup(3);
    let observation = world.observe(&BTreeSet::new());
    // The operator crashed after its first write, which is the status.
    world.act(&observation, 1, true, &mut Log::default());
    Fixture::of(&world)
}

/// Returns a scene with the restore pod in the given state.
fn with_task(task: TaskPod) -> Fixture {
    let mut fixture = new();
    fixture
        .observed
        .tasks
        .insert("meta-restore".to_owned(), task);
    fixture
}

#[test]
fn restored_node_starts_alone_and_others_join() {
    for writes in (0..8).chain([usize::MAX]) {
        let mut world = World::with_backup(3);
        let steps = settle(&mut world, writes);
        let changes = steps.iter().filter(|step| step.starts_with("voters"));
        assert_eq!(changes.count(), 1, "{writes} writes: {steps:?}");
        assert!(
            world.voters.is_none(),
            "the normal bootstrap should not run"
        );
        let identity = world.identity.as_ref().expect("identity is recorded");
        assert_eq!(identity.cluster_id, "orders");
        assert_eq!(identity.incarnation, "2-a");
        assert!(
            world.restoring.is_none(),
            "the restore pod should be deleted"
        );
        let first = world.configs[0].voters[0].directory_id;
        assert_eq!(world.disks[&0].directory, first, "expected one restore");
    }
}

#[test]
fn running_quorum_is_never_restored_again() {
    let mut world = World::with_backup(3);
    settle(&mut world, usize::MAX);
    assert!(Fixture::of(&world).plan().at(Stage::Steady));
    world.identity = None;
    let plan = world.reconcile(&mut Log::default());
    assert!(!restores(&plan), "{plan:?}");
    assert_eq!(world.checker.violation, None);
    let written = world.identity.expect("identity is adopted from the quorum");
    assert_eq!(written.incarnation, "2-a");
}

#[test]
fn restore_failure_is_reported_with_last_line_of_output() {
    let task = TaskPod {
        exit_code: Some(3),
        message: Some("reading\ndmq-metadata: corrupt: quorum.backup at offset 7\n\n".to_owned()),
        ..TaskPod::default()
    };
    let plan = with_task(task).plan();
    assert_eq!(plan.stalled(), Some("RestoreRejected"));
    let text = plan.message();
    assert!(
        text.contains("corrupt: quorum.backup at offset 7."),
        "{text}"
    );
    assert!(
        plan.actions.is_empty(),
        "retrying is left to Kubernetes: {plan:?}"
    );
}

#[test]
fn restore_pod_that_cannot_complete_is_recreated() {
    let evicted = TaskPod {
        failed: true,
        ..TaskPod::default()
    };
    let silent = TaskPod {
        succeeded: true,
        exit_code: Some(0),
        ..TaskPod::default()
    };
    for task in [evicted, silent] {
        let plan = with_task(task).plan();
        assert!(
            matches!(plan.actions[..], [Action::DeleteTask { .. }]),
            "{plan:?}"
        );
    }
    let running = with_task(TaskPod::default()).plan();
    assert!(running.actions.is_empty());
    assert_eq!(running.waits(), Some("RestoringBackup"));
}

#[test]
fn missing_backup_stalls_after_deadline() {
    let mut fixture = new();
    fixture.observed.restore_from = Some(Err("there is no such backup".to_owned()));
    let plan = fixture.clone().waiting(59).plan();
    assert_eq!(
        (plan.stalled(), plan.waits()),
        (None, Some("RestoreRejected"))
    );
    assert!(plan.actions.is_empty());
    assert_eq!(
        fixture.waiting(60).plan().stalled(),
        Some("RestoreRejected")
    );
}

#[test]
fn restore_is_rejected_if_another_quorum_has_volumes() {
    let mut fixture = new();
    let claims = Fixture::running(3).observed.claims;
    fixture.observed.claims = claims;
    let plan = fixture.plan();
    assert_eq!(plan.stalled(), Some("RestoreRejected"));
    assert!(plan.message().contains("log-meta-1"), "{}", plan.message());
    assert!(plan.actions.is_empty());
    // The first node's volume may be left over from an earlier attempt.
    fixture
        .observed
        .claims
        .retain(|(_, ordinal), _| *ordinal == 0);
    assert!(restores(&fixture.plan()));
}

#[test]
fn restored_quorum_is_never_initialised_after_data_loss() {
    let mut fixture = Fixture::of(&steady(3)).without_status().leaderless();
    for ordinal in 0..3 {
        fixture = fixture.emptied(ordinal);
    }
    fixture.observed.voters = CreateOnce::Absent;
    let CreateOnce::Set(identity) = &mut fixture.observed.identity else {
        panic!("a running quorum should have an identity");
    };
    identity.incarnation = "2-a".to_owned();
    let plan = fixture.plan();
    assert_eq!(plan.stalled(), Some("DataLost"));
    let writes = |action: &Action| matches!(action, Action::CreateVoters(_));
    assert!(!plan.actions.iter().any(writes), "{:?}", plan.actions);
}
