//! Tests for failing pods, lost data and lost quorums: which failures pause a rolling update and
//! which are only reported.

use dmq_crd::Reason;
use dmq_crd::condition::{AVAILABLE, STALLED};
use dmq_crd::status::OperationType;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::fixture::{Fixture, PlanExt as _, time};
use crate::observed::Problem;
use crate::plan::{Requeue, Stage};
use crate::report;

/// Marks `Available` as `False` for the last `seconds`.
pub(super) fn unavailable(fixture: Fixture, seconds: i64) -> Fixture {
    let since = Time(fixture.observed.now - jiff::SignedDuration::from_secs(seconds));
    fixture.status(|status| {
        status.conditions = vec![Condition {
            type_: AVAILABLE.to_owned(),
            status: "False".to_owned(),
            reason: "NoLeader".to_owned(),
            message: String::new(),
            observed_generation: None,
            last_transition_time: since,
        }];
    })
}

#[test]
fn rolling_update_pauses_if_an_updated_pod_fails() {
    let plan = Fixture::running(3)
        .new_template()
        .replaced(2)
        .failed(2, "ImagePullBackOff")
        .plan();
    assert!(plan.is_harmless());
    assert!(plan.at(Stage::RollPaused));
    assert_eq!(plan.stalled(), Some("RollPaused"));
    assert!(
        plan.message().contains("meta-2") && plan.message().contains("ImagePullBackOff"),
        "{}",
        plan.message()
    );
}

#[test]
fn rolling_update_pauses_if_an_updated_pod_misses_its_deadline() {
    let waiting = Fixture::running(3)
        .new_template()
        .replaced(2)
        .down(2, 59)
        .plan();
    assert!(waiting.at(Stage::Rolling) && waiting.is_harmless());
    let plan = Fixture::running(3)
        .new_template()
        .replaced(2)
        .down(2, 61)
        .plan();
    assert_eq!(plan.stalled(), Some("RollPaused"));
    assert!(plan.message().contains("60 s"), "{}", plan.message());
}

#[test]
fn startup_problems_do_not_stall_before_deadline() {
    for reason in [
        "Unschedulable",
        "FailedMount",
        "ImagePullBackOff",
        "CrashLoopBackOff",
    ] {
        let fixture = Fixture::running(3).new_template().replaced(2);
        let plan = fixture.clone().broken(2, reason).plan();
        assert!(plan.at(Stage::Rolling) && plan.is_harmless());
        assert_eq!((plan.stalled(), plan.waits()), (None, Some("PodStarting")));
        assert!(plan.message().contains(reason), "{}", plan.message());
        assert!(fixture.failed(2, reason).plan().stalled().is_some());

        let steady = Fixture::running(3).broken(2, reason).plan();
        assert_eq!(
            (steady.stalled(), steady.waits()),
            (None, Some("PodStarting"))
        );
    }
}

#[test]
fn pod_creation_failure_stalls_after_deadline() {
    for fixture in [
        Fixture::running(3),
        Fixture::running(3).new_template().replaced(2),
    ] {
        let plan = fixture.clone().refused(1, 59).plan();
        assert_eq!(plan.stalled(), None);
        assert!(
            plan.message().contains("exceeded quota"),
            "{}",
            plan.message()
        );
        let plan = fixture.refused(1, 60).plan();
        assert_eq!(plan.stalled(), Some("PodStuck"));
        assert!(
            plan.message().contains("exceeded quota"),
            "{}",
            plan.message()
        );
    }
}

#[test]
fn unresponsive_member_triggers_early_requeue() {
    let steady = Fixture::running(3);
    assert_eq!(steady.plan().requeue, Requeue::Idle);
    assert_eq!(steady.clone().silent(1).plan().requeue, Requeue::Soon);
    let mut unheard = steady.clone();
    unheard.leader().quorum.voters[1].last_contact_ms = Some(1_001);
    assert_eq!(unheard.plan().requeue, Requeue::Soon);
    let suspended = steady.spec(|spec| spec.suspend = true).silent(1);
    assert_eq!(
        suspended.plan().requeue,
        Requeue::Soon,
        "the status is still updated while suspended"
    );
}

#[test]
fn rolling_update_pauses_if_an_up_to_date_pod_is_stuck() {
    let mut fixture = Fixture::running(5)
        .new_template()
        .replaced(4)
        .replaced(3)
        .failed(4, "Unschedulable");
    let later = fixture.observed.now - jiff::SignedDuration::from_secs(20);
    fixture.pod(3).created = later;
    let plan = fixture.plan();
    assert!(plan.is_harmless());
    assert!(plan.at(Stage::RollPaused));
    assert_eq!(plan.stalled(), Some("PodStuck"));
    assert!(
        plan.message().contains("meta-4") && plan.message().contains("up to date"),
        "{}",
        plan.message()
    );
}

#[test]
fn new_template_is_applied_to_failed_pod_first() {
    let plan = Fixture::running(3)
        .broken(1, "CrashLoopBackOff")
        .new_template()
        .plan();
    assert_eq!(plan.deletes(), Some("meta-1"));
}

#[test]
fn rolling_update_waits_without_stalling_if_pause_is_disabled() {
    for replicas in [3, 5, 7] {
        let plan = Fixture::running(replicas)
            .new_template()
            .replaced(replicas - 1)
            .failed(replicas - 1, "CrashLoopBackOff")
            .spec(|spec| spec.update_strategy.pause_on_failure = false)
            .plan();
        assert!(
            plan.is_harmless(),
            "the operator must never take down two members: {plan:?}"
        );
        assert_eq!(plan.stalled(), None);
        assert!(plan.at(Stage::Rolling));
    }
}

#[test]
fn pod_stuck_terminating_is_reported() {
    let fixture = Fixture::running(3)
        .new_template()
        .down(2, 100)
        .terminating(2);
    let plan = fixture.plan();
    assert_eq!(plan.stalled(), Some("PodStuck"));
    assert!(
        plan.message().contains("stuck terminating"),
        "{}",
        plan.message()
    );
}

#[test]
fn empty_member_is_reported_and_pauses_rolling_update() {
    let plan = Fixture::running(3).emptied(1).plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.stalled(), Some("MemberDataLost"));
    let command = "kubectl -n default annotate --overwrite dmqmc/meta dmq.io/replace=1";
    assert!(plan.message().ends_with(command), "{}", plan.message());
    let plan = Fixture::running(3).new_template().emptied(1).plan();
    assert!(plan.is_harmless());
    assert!(plan.at(Stage::RollPaused));
}

#[test]
fn unhealthy_database_does_not_block_rolling_update() {
    let mut fixture = Fixture::running(3);
    let projection = &mut fixture
        .observed
        .members
        .get_mut(&1)
        .expect("member exists")
        .quorum
        .projection;
    projection.healthy = false;
    projection.lag = 9_999;
    assert!(fixture.plan().at(Stage::Steady));
    assert_eq!(fixture.new_template().plan().deletes(), Some("meta-2"));
}

#[test]
fn failed_pod_is_reported_outside_rolling_update() {
    let plan = Fixture::running(3).failed(1, "CrashLoopBackOff").plan();
    assert!(plan.is_harmless());
    assert_eq!(plan.stalled(), Some("PodStuck"));
    assert!(
        plan.message().contains("CrashLoopBackOff"),
        "{}",
        plan.message()
    );
}

#[test]
fn recently_deleted_pod_is_not_reported_as_stalled() {
    let plan = Fixture::running(3).gone(1).plan();
    assert!(plan.is_harmless());
    assert_eq!((plan.stalled(), plan.waits()), (None, Some("PodStarting")));
}

#[test]
fn owned_resources_are_applied_during_election() {
    let plan = Fixture::running(3).leaderless().plan();
    assert!(plan.at(Stage::NoLeader));
    assert!(plan.is_harmless());
    assert_eq!(plan.actions.len(), 2);
    assert_eq!(plan.stalled(), None);
}

#[test]
fn lost_majority_is_reported_as_quorum_lost_after_delay() {
    let fixture = Fixture::running(3)
        .leaderless()
        .failed(1, "CrashLoopBackOff")
        .gone(2);
    let plan = unavailable(fixture.clone(), 3).plan();
    assert!(plan.at(Stage::NoLeader));
    let plan = unavailable(fixture, 30).plan();
    assert!(plan.at(Stage::QuorumLost));
    assert!(plan.is_harmless());
    assert_eq!(plan.stalled(), Some("QuorumLost"));
    for part in ["1 of 3", "meta-1", "meta-2"] {
        assert!(plan.message().contains(part), "{part}: {}", plan.message());
    }
}

#[test]
fn lost_quorum_message_gives_a_shared_cause_once_and_then_its_fix() {
    let killed = |fixture: Fixture, ordinal| fixture.failed(ordinal, "OOMKilled");
    let fixture = unavailable((0..3).fold(Fixture::running(3).leaderless(), killed), 60);
    let last = fixture.observed.cluster.status.as_ref();
    let plan = fixture.plan();
    let status = report::status(&fixture.observed, &plan, last);
    let events = report::events("meta", last, &status, &plan, &[]);
    let event = events.iter().find(|one| one.reason == Reason::QuorumLost);
    let expected = "0 of 3 voters are up, but a majority of 2 is required: pod meta-0: \
         OOMKilled: as Kubernetes says. Raise the memory limit in spec.pod.resources. The same \
         applies to meta-1, meta-2.";
    let stalled = status.condition(STALLED).unwrap();
    for message in [&stalled.message, &event.unwrap().note] {
        assert!(message.starts_with(expected), "{message}");
        assert_eq!(message.matches("Raise").count(), 1, "{message}");
    }
}

#[test]
fn out_of_memory_hint_names_the_field_of_the_killed_container() {
    for (container, field) in [
        ("dmq-metadata", "spec.pod.resources"),
        ("postgres", "spec.store.postgres.sidecar.resources"),
    ] {
        let mut fixture = Fixture::running(3).failed(1, "OOMKilled");
        let cause = format!("container {container} was killed");
        let expected = format!("{cause}. Raise the memory limit in {field}. ");
        fixture.pod(1).problem = Some(Problem::new(Reason::OOMKilled, cause));
        let plan = fixture.plan();
        assert!(plan.message().contains(&expected), "{}", plan.message());
    }
}

#[test]
fn starting_pods_do_not_count_as_lost() {
    let fixture = Fixture::running(3).leaderless().down(1, 30).gone(2);
    assert!(unavailable(fixture, 60).plan().at(Stage::NoLeader));
}

#[test]
fn quorum_is_not_lost_while_majority_is_running() {
    let fixture = Fixture::running(3).leaderless().down(1, 300);
    assert!(unavailable(fixture, 300).plan().at(Stage::NoLeader));
}

#[test]
fn ready_but_unresponsive_members_do_not_count_as_lost() {
    let fixture = Fixture::running(3)
        .leaderless()
        .silent(0)
        .silent(1)
        .silent(2);
    let plan = unavailable(fixture, 300).plan();
    assert!(
        plan.at(Stage::NoLeader),
        "the operator itself may be partitioned"
    );
}

/// The pods may be replaying their logs, or be cut off from the operator only.
#[test]
fn lost_quorum_suggests_deleting_outdated_pods_that_may_be_running() {
    let fixture = Fixture::running(3).new_template().leaderless();
    let mut fixture = fixture.down(1, 61).down(2, 61);
    for (seconds, stage) in [(3, Stage::NoLeader), (60, Stage::QuorumLost)] {
        let plan = unavailable(fixture.clone(), seconds).plan();
        assert!(plan.is_harmless() && plan.at(stage));
        assert!(
            plan.message().contains("delete them") && plan.message().contains("meta-1, meta-2"),
            "{}",
            plan.message()
        );
    }
    let log = fixture.observed.claims.get_mut(&("log".to_owned(), 1));
    log.unwrap().terminating = true;
    let plan = fixture.plan();
    assert!(plan.message().ends_with(": meta-2"), "{}", plan.message());
}

#[test]
fn empty_members_count_as_lost() {
    let fixture = Fixture::running(3).leaderless().emptied(1).emptied(2);
    let plan = unavailable(fixture, 60).plan();
    assert!(plan.at(Stage::QuorumLost));
    assert!(
        plan.message().contains("meta-1 lost its data"),
        "{}",
        plan.message()
    );
}

#[test]
fn failed_single_node_is_restarted_on_template_change() {
    let fixture = Fixture::running(1)
        .leaderless()
        .broken(0, "CrashLoopBackOff");
    assert!(fixture.plan().is_harmless());
    assert_eq!(
        fixture.clone().new_template().plan().deletes(),
        Some("meta-0")
    );
    let mut starting = fixture.new_template();
    starting.pod(0).created = starting.observed.now;
    starting.pod(0).unready_since = None;
    assert!(starting.plan().is_harmless(), "the pod may still start");
    assert!(time(0) < starting.observed.now);
}

#[test]
fn restart_of_the_only_voter_is_not_a_lost_quorum_until_its_deadline() {
    let stopping = Fixture::running(1).new_template().leaderless();
    let stopping = unavailable(stopping.down(0, 20).terminating(0), 20);
    assert_eq!(stopping.plan().stalled(), Some("QuorumLost"));
    for (age, stalled) in [(20, None), (60, Some("QuorumLost"))] {
        let fixture = stopping.clone().operation(OperationType::Restart, 0, age);
        for plan in [fixture.plan(), fixture.gone(0).plan()] {
            assert_eq!(plan.stalled(), stalled);
            assert!(plan.is_harmless());
        }
    }
}
