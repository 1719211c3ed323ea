//! Tests that `status.operation` is recorded before a disruptive action, resumes from the observed
//! state, and always ends.

use dmq_crd::status::OperationType::{Restart, TransferLeadership};

use super::fixture::{Fixture, PlanExt as _};
use crate::plan::{Action, Plan, Requeue, Stage};

fn ends(plan: &Plan) -> bool {
    assert!(!plan.ends_operation() || plan.is_harmless());
    plan.ends_operation()
}

fn begins(plan: &Plan) -> bool {
    plan.actions
        .iter()
        .any(|action| matches!(action, Action::BeginOperation(_)))
}

#[test]
fn recorded_restart_is_resumed() {
    let plan = Fixture::running(3)
        .new_template()
        .operation(Restart, 2, 5)
        .plan();
    assert_eq!(plan.deletes(), Some("meta-2"));
    assert!(!begins(&plan) && !ends(&plan));
}

#[test]
fn recorded_restart_waits_while_another_pod_is_missing() {
    let plan = Fixture::running(3)
        .new_template()
        .operation(Restart, 2, 5)
        .gone(1)
        .plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("PodMissing"));
}

#[test]
fn restart_stays_in_progress_until_new_pod_is_back() {
    let stopping = Fixture::running(3)
        .new_template()
        .operation(Restart, 2, 5)
        .terminating(2);
    let missing = Fixture::running(3)
        .new_template()
        .operation(Restart, 2, 5)
        .gone(2);
    let starting = Fixture::running(3)
        .new_template()
        .operation(Restart, 2, 5)
        .replaced(2)
        .down(2, 5);
    for fixture in [stopping, missing, starting] {
        let plan = fixture.plan();
        assert!(plan.is_harmless() && !ends(&plan));
        assert!(plan.at(Stage::Rolling));
    }
}

#[test]
fn restart_ends_when_new_pod_has_caught_up() {
    let plan = Fixture::running(3)
        .new_template()
        .operation(Restart, 2, 20)
        .replaced(2)
        .plan();
    assert!(ends(&plan));
    assert_eq!(plan.requeue, Requeue::Now);
    assert!(plan.at(Stage::Rolling));
}

#[test]
fn rolling_update_lasts_until_last_pod_is_back() {
    let mut fixture = Fixture::running(3).new_template().operation(Restart, 0, 20);
    for ordinal in 0..3 {
        fixture = fixture.replaced(ordinal);
    }
    assert!(ends(&fixture.plan()));
    let plan = fixture.down(0, 5).plan();
    assert!(plan.at(Stage::Rolling), "{:?}", plan.report);
    assert_eq!(plan.waits(), Some("PodStarting"));
}

#[test]
fn restart_stays_in_progress_within_startup_deadline() {
    let plan = Fixture::running(3)
        .new_template()
        .operation(Restart, 2, 20)
        .replaced(2)
        .broken(2, "CrashLoopBackOff")
        .plan();
    assert!(!ends(&plan));
}

#[test]
fn recreated_pod_is_restarted_first_if_template_changes_again() {
    let mut fixture = Fixture::running(3)
        .new_template()
        .operation(Restart, 1, 20)
        .down(1, 5);
    fixture.pod(1).uid = "another".to_owned();
    let plan = fixture.plan();
    assert_eq!(
        plan.deletes(),
        Some("meta-1"),
        "the new pod is already outdated"
    );
    assert!(begins(&plan) && !ends(&plan));
    fixture.pod(1).ready = true;
    assert!(ends(&fixture.plan()), "the pod is back, although outdated");
}

#[test]
fn restart_ends_when_template_is_reverted() {
    assert!(ends(&Fixture::running(3).operation(Restart, 2, 5).plan()));
}

#[test]
fn restart_ends_at_deadline() {
    let fixture = |age| {
        Fixture::running(3)
            .new_template()
            .operation(Restart, 2, age)
            .gone(2)
    };
    assert!(!ends(&fixture(59).plan()));
    assert!(ends(&fixture(61).plan()));
    let undone = Fixture::running(3).new_template().operation(Restart, 2, 61);
    assert!(ends(&undone.plan()));
}

#[test]
fn operation_ends_if_its_pod_is_unknown() {
    let mut fixture = Fixture::running(3).operation(Restart, 2, 5);
    fixture = fixture.status(|status| {
        let operation = status.operation.as_mut().expect("operation is recorded");
        operation.pod_name = "other-2".to_owned();
    });
    assert!(ends(&fixture.plan()));
}

#[test]
fn operation_can_end_without_leader() {
    let plan = Fixture::running(3)
        .leaderless()
        .operation(Restart, 2, 61)
        .plan();
    assert!(ends(&plan));
}

fn transferring(age: i64) -> Fixture {
    Fixture::running(3)
        .new_template()
        .replaced(1)
        .replaced(2)
        .operation(TransferLeadership, 0, age)
}

#[test]
fn recorded_transfer_is_resumed() {
    let plan = transferring(3).plan();
    assert_eq!(plan.transfers_to(), Some(2));
    assert!(!begins(&plan));
}

#[test]
fn transfer_ends_when_leader_changes() {
    let mut fixture = transferring(3);
    fixture.leader().id = 2;
    assert!(ends(&fixture.plan()));
}

#[test]
fn transfer_ends_when_pod_is_deleted_or_up_to_date() {
    assert!(ends(&transferring(3).terminating(0).plan()));
    let mut fixture = transferring(3);
    fixture.pod(0).uid = "another".to_owned();
    assert!(ends(&fixture.plan()));
    let taken_back = Fixture::running(3).operation(TransferLeadership, 0, 3);
    assert!(ends(&taken_back.plan()));
}

#[test]
fn transfer_waits_for_leader_until_deadline() {
    let plan = transferring(3).leaderless().plan();
    assert!(plan.is_harmless() && !ends(&plan));
    assert!(ends(&transferring(16).leaderless().plan()));
}

#[test]
fn failed_transfer_falls_back_to_restart() {
    assert_eq!(transferring(14).plan().transfers_to(), Some(2));
    let plan = transferring(15).plan();
    assert_eq!(plan.deletes(), Some("meta-0"));
    assert!(begins(&plan), "the restart should be a new operation");
}

#[test]
fn failed_transfer_does_not_restart_leader_while_follower_is_down() {
    let plan = transferring(15).down(2, 5).plan();
    assert!(plan.is_harmless());
}
