//! Tests for the restart order and the safety checks of rolling updates.

use dmq_crd::status::OperationType;

use super::fixture::{Fixture, PlanExt as _};
use crate::plan::{Action, Requeue, Stage};

#[test]
fn steady_quorum_only_applies_owned_resources() {
    for replicas in [1, 3, 5, 7] {
        let plan = Fixture::running(replicas).plan();
        assert!(plan.at(Stage::Steady));
        assert_eq!((plan.stalled(), plan.waits()), (None, None));
        assert_eq!(plan.requeue, Requeue::Idle);
        assert_eq!(plan.report.updated, replicas);
        let names: Vec<bool> = plan
            .actions
            .iter()
            .map(|action| {
                matches!(
                    action,
                    Action::ApplyOwnedResources | Action::ApplyStatefulSet { .. }
                )
            })
            .collect();
        assert_eq!(names, [true, true]);
    }
}

#[test]
fn highest_ordinal_restarts_first_if_followers_have_equal_lag() {
    let plan = Fixture::running(3).new_template().plan();
    assert_eq!(plan.deletes(), Some("meta-2"));
    assert!(plan.at(Stage::Rolling));
    assert_eq!(plan.report.updated, 0);
}

#[test]
fn reload_and_certificate_alarms_do_not_block_a_rolling_update() {
    let mut fixture = Fixture::running(3).new_template();
    let alarms = ["RELOAD_FAILED", "CERTIFICATE_EXPIRING"].map(str::to_owned);
    for member in fixture.observed.members.values_mut() {
        member.quorum.alarms = alarms.to_vec();
    }
    fixture.leader().quorum.alarms = alarms.to_vec();
    let plan = fixture.plan();
    assert_eq!((plan.deletes(), plan.stalled()), (Some("meta-2"), None));
}

#[test]
fn restart_is_recorded_and_deletion_has_preconditions() {
    let fixture = Fixture::running(3).new_template();
    let pod = fixture.observed.pods[&2].clone();
    let plan = fixture.plan();
    let [
        ..,
        Action::BeginOperation(operation),
        Action::DeletePod {
            pod: name,
            uid,
            resource_version,
            ..
        },
    ] = &plan.actions[..]
    else {
        panic!("{:?}", plan.actions);
    };
    assert_eq!(
        (name, uid, resource_version),
        (&pod.name, &pod.uid, &pod.resource_version)
    );
    assert_eq!(
        (operation.type_, &operation.pod_uid),
        (OperationType::Restart, &pod.uid)
    );
}

#[test]
fn follower_with_highest_lag_restarts_first() {
    let plan = Fixture::running(5).new_template().lagging(1, 50_000).plan();
    assert_eq!(plan.deletes(), Some("meta-1"));
}

#[test]
fn small_lag_does_not_affect_restart_order() {
    let plan = Fixture::running(5).new_template().lagging(1, 40).plan();
    assert_eq!(plan.deletes(), Some("meta-4"));
}

#[test]
fn observers_restart_before_followers() {
    let mut fixture = Fixture::running(5).new_template();
    let voters = &mut fixture.leader().quorum.voters;
    let learner = voters.remove(1);
    fixture.leader().quorum.observers.push(learner);
    assert_eq!(fixture.plan().deletes(), Some("meta-1"));
}

/// The observer rejoins after the rolling update and cannot become Ready until then.
#[test]
fn observer_with_lost_disk_does_not_block_rolling_update() {
    let mut fixture = Fixture::running(5).new_template().replaced(1);
    let mut lost = fixture.leader().quorum.voters.remove(1);
    lost.directory_id = uuid::Uuid::from_u128(99);
    fixture.leader().quorum.observers.push(lost);
    let now = fixture.observed.now;
    let pod = fixture.pod(1);
    (pod.ready, pod.ready_since) = (false, None);
    pod.created = now - jiff::SignedDuration::from_secs(100);
    assert_eq!(fixture.plan().deletes(), Some("meta-4"));
}

#[test]
fn failing_pod_restarts_first() {
    let plan = Fixture::running(3)
        .new_template()
        .broken(1, "CrashLoopBackOff")
        .plan();
    assert_eq!(plan.deletes(), Some("meta-1"));
}

#[test]
fn failing_pod_is_not_restarted_without_healthy_majority() {
    let plan = Fixture::running(3)
        .new_template()
        .broken(1, "CrashLoopBackOff")
        .broken(2, "CrashLoopBackOff")
        .plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("QuorumAtRisk"));
}

#[test]
fn restart_is_blocked_while_another_pod_is_terminating() {
    let plan = Fixture::running(5).new_template().terminating(3).plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("PodStopping"));
}

#[test]
fn restart_is_blocked_while_another_pod_is_missing() {
    let plan = Fixture::running(5).new_template().gone(3).plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("PodMissing"));
}

#[test]
fn restart_waits_for_min_ready_seconds() {
    let mut fixture = Fixture::running(3).new_template().replaced(2);
    let now = fixture.observed.now;
    fixture.pod(2).ready_since = Some(now);
    let plan = fixture.plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("MinReadySeconds"));
}

#[test]
fn restart_waits_for_previous_pod_to_catch_up() {
    let mut fixture = Fixture::running(3).new_template().replaced(2);
    let member = fixture.observed.members.get_mut(&2).expect("member exists");
    let probe = member.post_restart.as_mut().expect("probe succeeded");
    probe.caught_up = false;
    probe.reason = Some("index 7 is not applied".to_owned());
    let plan = fixture.plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("CatchingUp"));
    assert!(
        fixture.silent(2).plan().is_harmless(),
        "an unresponsive node should also block the restart"
    );
}

#[test]
fn restart_is_blocked_if_controller_reports_it_unsafe() {
    let mut fixture = Fixture::running(3).new_template();
    let verdict = fixture
        .leader()
        .pre_restart
        .get_mut(&3)
        .expect("check exists");
    verdict.safe = false;
    verdict.reason = Some("1 of 3 would stay".to_owned());
    let plan = fixture.plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("QuorumAtRisk"));
    assert!(
        plan.message().ends_with("reports that it is unsafe"),
        "{}",
        plan.message()
    );
}

#[test]
fn restart_is_blocked_if_the_pre_restart_check_has_no_result() {
    let mut fixture = Fixture::running(3).new_template();
    fixture.leader().pre_restart.clear();
    let plan = fixture.plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("NoAnswer"));
}

#[test]
fn restart_is_blocked_while_voters_are_changing() {
    let mut fixture = Fixture::running(3).new_template();
    let quorum = &mut fixture.leader().quorum;
    quorum.outgoing_voters = Some(quorum.voters.clone());
    let plan = fixture.plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("MembershipChanging"));
}

#[test]
fn restart_is_blocked_while_needed_voter_is_unresponsive() {
    let plan = Fixture::running(3).new_template().silent(1).plan();
    assert!(
        plan.is_harmless(),
        "the controller's approval alone is not enough"
    );
    assert_eq!(plan.waits(), Some("QuorumAtRisk"));
    assert!(plan.message().contains("meta-1"), "{}", plan.message());
}

#[test]
fn voter_is_healthy_only_if_controller_and_operator_both_say_so() {
    let mut fixture = Fixture::running(5).new_template().silent(1);
    assert_eq!(
        fixture.plan().deletes(),
        Some("meta-4"),
        "three others remain"
    );
    let verdict = fixture
        .leader()
        .pre_restart
        .get_mut(&5)
        .expect("check exists");
    verdict.successors.retain(|id| *id != 3);
    assert!(verdict.safe, "the controller counts three others");
    let plan = fixture.plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("QuorumAtRisk"));
    for pod in ["meta-1", "meta-2"] {
        assert!(plan.message().contains(pod), "{}", plan.message());
    }
}

#[test]
fn rolling_update_starts_with_the_member_that_is_down() {
    let plan = Fixture::running(5).new_template().down(1, 30).plan();
    assert_eq!(plan.deletes(), Some("meta-1"));
}

#[test]
fn restart_waits_for_kubernetes_to_process_template() {
    let mut fixture = Fixture::running(3).new_template();
    let set = fixture
        .observed
        .stateful_set
        .as_mut()
        .expect("StatefulSet exists");
    set.generation += 1;
    let plan = fixture.plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("WaitingForRevision"));
    assert_eq!(plan.report.updated, 0);
}

#[test]
fn restart_waits_for_template_to_be_applied() {
    for mut fixture in [Fixture::running(3), Fixture::running(3).new_template()] {
        fixture
            .observed
            .stateful_set
            .as_mut()
            .expect("StatefulSet exists")
            .applied = false;
        let plan = fixture.plan();
        assert!(plan.is_harmless());
        assert_eq!(plan.waits(), Some("ApplyingTemplate"));
    }
}

#[test]
fn leader_restarts_last_after_transferring_to_an_updated_follower() {
    let fixture = Fixture::running(3).new_template().replaced(1).replaced(2);
    let plan = fixture.plan();
    assert_eq!(plan.transfers_to(), Some(2));
    assert_eq!(plan.deletes(), None);
    let [
        ..,
        Action::BeginOperation(operation),
        Action::Transfer {
            from,
            expected_term,
            ..
        },
    ] = &plan.actions[..]
    else {
        panic!("{:?}", plan.actions);
    };
    assert_eq!(operation.type_, OperationType::TransferLeadership);
    assert_eq!(
        (*from, *expected_term),
        (
            0,
            fixture
                .observed
                .leader
                .as_ref()
                .expect("leader exists")
                .term
        )
    );
}

#[test]
fn leadership_goes_to_follower_with_lowest_lag() {
    let plan = Fixture::running(3)
        .new_template()
        .replaced(1)
        .replaced(2)
        .lagging(1, 5)
        .plan();
    assert_eq!(plan.transfers_to(), Some(3));
}

#[test]
fn leadership_goes_only_to_eligible_follower() {
    let mut fixture = Fixture::running(5).new_template();
    for ordinal in 1..5 {
        fixture = fixture.replaced(ordinal);
    }
    fixture
        .leader()
        .pre_restart
        .get_mut(&1)
        .expect("check exists")
        .successors = vec![3, 4, 5];
    assert_eq!(fixture.plan().transfers_to(), Some(3));
    fixture
        .leader()
        .pre_restart
        .get_mut(&1)
        .expect("check exists")
        .successors
        .clear();
    let plan = fixture.plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("QuorumAtRisk"));
}

/// A removed controller remains the leader until its removal is committed.
#[test]
fn removed_controller_is_not_stopped_while_it_is_leader() {
    let mut fixture = Fixture::running(3).new_template().replaced(1).replaced(2);
    let leader = fixture.leader();
    leader.quorum.voters.retain(|voter| voter.id != 1);
    // Pre-restart checks are only requested for voters.
    leader.pre_restart.remove(&1);
    let plan = fixture.plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("NoSuccessor"));
}

#[test]
fn operator_waits_for_transfer_in_progress() {
    let mut fixture = Fixture::running(3).new_template().replaced(1).replaced(2);
    fixture.leader().quorum.transferring_to = Some(2);
    let plan = fixture.plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.waits(), Some("TransferringLeadership"));
}

#[test]
fn old_leader_restarts_once_leadership_has_moved() {
    let mut world = super::fixture::steady(3);
    world.lead(1);
    for _ in 0..6 {
        world.tick();
    }
    let plan = Fixture::of(&world)
        .new_template()
        .replaced(1)
        .replaced(2)
        .plan();
    assert_eq!(plan.deletes(), Some("meta-0"));
}

#[test]
fn single_node_restarts_without_transfer() {
    let plan = Fixture::running(1).new_template().plan();
    assert_eq!(plan.deletes(), Some("meta-0"));
    assert_eq!(plan.transfers_to(), None);
}

#[test]
fn unready_leader_still_restarts_last() {
    let mut fixture = Fixture::running(3).new_template();
    let pod = fixture.pod(0);
    pod.ready = false;
    pod.ready_since = None;
    assert_eq!(fixture.plan().deletes(), Some("meta-2"));
}

#[test]
fn pod_with_terminating_pvc_is_not_stopped() {
    let mut fixture = Fixture::running(3).new_template();
    fixture
        .observed
        .claims
        .get_mut(&("log".to_owned(), 2))
        .expect("PVC exists")
        .terminating = true;
    let plan = fixture.plan();
    assert!(plan.is_harmless());
    assert!(plan.at(Stage::RollPaused));
    assert_eq!(plan.stalled(), Some("ClaimTerminating"));
}

#[test]
fn controller_label_is_removed_from_old_pod_first() {
    let mut fixture = Fixture::running(3);
    fixture.pod(0).labelled_controller = false;
    fixture.pod(1).labelled_controller = true;
    let plan = fixture.plan();
    let uid = fixture.observed.pods[&0].uid.clone();
    assert_eq!(
        plan.actions[..2],
        [
            Action::UnlabelController {
                pods: vec!["meta-1".to_owned()]
            },
            Action::LabelController {
                pod: "meta-0".to_owned(),
                uid
            },
        ]
    );
    let plan = fixture.leaderless().plan();
    let moves = |action: &Action| {
        matches!(
            action,
            Action::UnlabelController { .. } | Action::LabelController { .. }
        )
    };
    assert!(
        !plan.actions.iter().any(moves),
        "the label should stay without a leader"
    );
}
