//! Tests for the members, counts, leader, versions and revisions in the status.

use dmq_api::rest::controller::NodeState;
use dmq_crd::status::{Phase, Role};

use super::fixture::{applied_just_now, at, directory, formatted, problem, running, voter};
use crate::observed::CreateOnce;
use crate::plan::Stage;

#[test]
fn healthy_quorum_reports_leader_term_and_members() {
    let status = running().status(None);
    let leader = status.leader.expect("a leader");
    assert_eq!((leader.id, leader.pod_name.as_str()), (1, "meta-0"));
    assert_eq!(
        leader.endpoint,
        "http://meta-0.meta-raft.prod.svc.cluster.local:8080"
    );
    assert_eq!(leader.since, at(1_000));
    assert_eq!(
        (status.term, status.cluster_id.as_deref()),
        (Some(3), Some("orders"))
    );
    assert_eq!((status.voters, status.learners), (Some(3), Some(0)));
    assert_eq!(
        (status.quorum_size, status.healthy_voters),
        (Some(2), Some(3))
    );
    assert_eq!(status.failures_tolerated, Some(1));
    assert_eq!(
        (
            status.replicas,
            status.ready_replicas,
            status.updated_replicas
        ),
        (3, 3, 3)
    );
    let selector = "app.kubernetes.io/name=dmq-metadata,app.kubernetes.io/instance=meta";
    assert_eq!(status.selector.as_deref(), Some(selector));
    assert_eq!(status.phase, Some(Phase::Running));
    let roles: Vec<Role> = status.members.iter().map(|member| member.role).collect();
    assert_eq!(roles, [Role::Leader, Role::Follower, Role::Follower]);
    assert!(
        status
            .members
            .iter()
            .all(|member| member.ready && member.healthy && member.message.is_none())
    );
}

#[test]
fn leader_start_time_is_unchanged_until_the_next_term() {
    let before = running().status(None);
    let later = running().at(2_000).status(Some(&before));
    assert_eq!(later.leader.expect("a leader").since, at(1_000));
    let reelected = running().led_by(0, 4).at(2_000).status(Some(&before));
    assert_eq!(reelected.leader.expect("a leader").since, at(2_000));
    let other = running().led_by(1, 4).at(2_000).status(Some(&before));
    assert_eq!(other.leader.expect("a leader").since, at(2_000));
}

#[test]
fn status_keeps_the_term_and_voter_counts_after_losing_the_leader() {
    let before = running().status(None);
    let status = running()
        .leaderless()
        .stage(Stage::NoLeader)
        .status(Some(&before));
    assert_eq!((status.leader, status.term), (None, Some(3)));
    assert_eq!((status.voters, status.healthy_voters), (Some(3), Some(3)));
    assert_eq!(status.failures_tolerated, Some(0));
    assert_eq!(status.phase, Some(Phase::NoLeader));
    assert_eq!(status.membership_index, Some(1));
}

#[test]
fn quorum_state_reported_by_followers_is_ignored() {
    let status = running().leaderless().stage(Stage::NoLeader).status(None);
    assert_eq!(
        (status.term, status.voters, status.membership_index),
        (None, None, None)
    );
}

#[test]
fn term_never_decreases() {
    let before = running().led_by(0, 9).status(None);
    assert_eq!(running().led_by(0, 8).status(Some(&before)).term, Some(9));
}

#[test]
fn missing_member_keeps_its_directory_id_and_version() {
    let before = running().status(None);
    let status = running().gone(2).status(Some(&before));
    let row = &status.members[2];
    assert_eq!(
        (row.id, row.directory_id.as_str()),
        (3, directory(3).to_string().as_str())
    );
    assert_eq!(row.version.as_deref(), Some("1.1.0"));
    assert_eq!(
        (row.role, row.ready, row.healthy),
        (Role::Follower, false, false)
    );
    assert_eq!(row.message.as_deref(), Some("pod meta-2 does not exist"));
    assert_eq!(
        (status.healthy_voters, status.failures_tolerated),
        (Some(2), Some(0))
    );
    assert_eq!(status.phase, Some(Phase::Degraded));
}

#[test]
fn members_stay_listed_when_all_pods_are_gone() {
    let before = running().status(None);
    let reconcile = running()
        .leaderless()
        .gone(0)
        .gone(1)
        .gone(2)
        .stage(Stage::QuorumLost);
    let status = reconcile.status(Some(&before));
    assert_eq!(status.members.len(), 3);
    assert!(
        status
            .members
            .iter()
            .all(|row| row.role == Role::Follower && !row.healthy)
    );
    assert_eq!((status.voters, status.healthy_voters), (Some(3), Some(0)));
    assert_eq!(status.replicas, 0);
}

#[test]
fn pod_with_a_new_directory_is_listed_separately() {
    let mut reconcile = running();
    let lost = directory(77);
    let member = reconcile.observed.members.get_mut(&2).expect("a member");
    member.quorum.directory_id = lost;
    member.quorum.state = NodeState::Uninitialized;
    member.quorum.voters.clear();
    let status = reconcile.status(Some(&running().status(None)));
    assert_eq!(status.members.len(), 4);
    let of = |directory: uuid::Uuid| {
        let directory = directory.to_string();
        status
            .members
            .iter()
            .find(|row| row.directory_id == directory)
            .expect("a row")
    };
    assert_eq!(of(lost).role, Role::Uninitialized);
    let old = of(directory(3));
    assert_eq!(
        (old.role, old.ready, old.healthy),
        (Role::Follower, false, false)
    );
    assert!(
        old.message
            .as_ref()
            .is_some_and(|message| message.contains("data lost"))
    );
    assert_eq!(status.healthy_voters, Some(2));
}

#[test]
fn unreachable_controller_marks_all_members_unhealthy() {
    let mut reconcile = running();
    let leader = reconcile.observed.leader.as_mut().expect("a leader");
    for voter in &mut leader.quorum.voters {
        voter.last_contact_ms = None;
    }
    let status = reconcile.status(None);
    for member in &status.members {
        let message = member.message.as_deref();
        assert_eq!(
            message,
            Some("state unknown: the operator cannot reach the controller")
        );
    }
}

/// A change that makes a member unhealthy.
type Fault = fn(&mut dmq_api::rest::quorum::MemberResponse);

#[test]
fn voter_is_unhealthy_if_unresponsive_lagging_or_stopping() {
    let fault: [(&str, Fault); 4] = [
        ("not responding to the controller", |voter| {
            voter.last_contact_ms = Some(2_001);
        }),
        ("more than 1000 log entries behind", |voter| {
            voter.lag = Some(1_001);
        }),
        ("shutting down", |voter| voter.stopping = Some(true)),
        ("receiving a snapshot from the controller", |voter| {
            voter.receiving_snapshot = Some(true);
        }),
    ];
    for (message, fault) in fault {
        let mut reconcile = running();
        let leader = reconcile.observed.leader.as_mut().expect("a leader");
        fault(&mut leader.quorum.voters[1]);
        let status = reconcile.status(None);
        assert_eq!(status.members[1].message.as_deref(), Some(message));
        assert_eq!(status.healthy_voters, Some(2), "{message}");
    }
}

#[test]
fn member_stays_healthy_if_only_the_operator_cannot_reach_it() {
    let mut reconcile = running();
    reconcile.observed.members.remove(&1);
    let status = reconcile.status(Some(&running().status(None)));
    assert_eq!(status, running().status(None));
}

#[test]
fn member_on_a_dead_host_is_reported_on_the_first_reconcile() {
    // A new controller measures last contact from its election.
    let young: Fault = |voter| {
        voter.last_contact_ms = Some(40);
        voter.matched_index = Some(0);
    };
    let old: Fault = |voter| voter.last_contact_ms = Some(900);
    for fault in [young, old] {
        let mut reconcile = running();
        reconcile.observed.members.remove(&1);
        fault(
            &mut reconcile
                .observed
                .leader
                .as_mut()
                .expect("a leader")
                .quorum
                .voters[1],
        );
        let status = reconcile.status(Some(&running().settled()));
        assert_eq!(status.phase, Some(Phase::Degraded));
        assert_eq!(
            (status.healthy_voters, status.failures_tolerated),
            (Some(2), Some(0))
        );
        let message = status.members[1].message.as_deref();
        let wanted = "not responding to the controller or the operator (on Kubernetes node node1)";
        assert_eq!(message, Some(wanted));
        let down = "the Kubernetes node node1 is NotReady: Kubelet stopped posting node status";
        reconcile.pod(1).problem = Some(problem("NodeNotReady", down));
        let message = reconcile.status(None).members[1].message.clone();
        assert!(message.is_some_and(|actual| actual.contains(down)));
    }
}

#[test]
fn learner_is_not_counted_as_a_voter() {
    let mut reconcile = running();
    let leader = reconcile.observed.leader.as_mut().expect("a leader");
    let last = leader.quorum.voters.remove(2);
    leader.quorum.observers.push(last);
    let status = reconcile.status(None);
    assert_eq!(
        (status.voters, status.learners, status.quorum_size),
        (Some(2), Some(1), Some(2))
    );
    assert_eq!(status.members[2].role, Role::Learner);
}

#[test]
fn five_voters_with_one_down_tolerate_one_more_failure() {
    let mut reconcile = running();
    let leader = reconcile.observed.leader.as_mut().expect("a leader");
    leader.quorum.voters.extend((4..=5).map(voter));
    for ordinal in 3..5 {
        let mut pod = reconcile.observed.pods[&2].clone();
        pod.name = format!("meta-{ordinal}");
        reconcile.observed.pods.insert(ordinal, pod);
    }
    let status = reconcile.gone(1).status(None);
    assert_eq!(
        (status.quorum_size, status.healthy_voters),
        (Some(3), Some(4))
    );
    assert_eq!(status.failures_tolerated, Some(1));
}

#[test]
fn status_has_no_voter_counts_before_bootstrap() {
    let status = applied_just_now().status(None);
    assert_eq!(
        (status.voters, status.term, &status.version),
        (None, None, &None)
    );
    assert_eq!(status.phase, Some(Phase::Pending));
    let status = formatted().status(Some(&status));
    assert_eq!((status.voters, status.term), (None, None));
    assert_eq!(status.phase, Some(Phase::Bootstrapping));
    assert!(
        status
            .members
            .iter()
            .all(|row| row.role == Role::Uninitialized)
    );
    assert_eq!(status.members[0].directory_id, directory(1).to_string());
}

#[test]
fn status_reports_lowest_version_and_pending_target() {
    let mut reconcile = running().spec(|spec| spec.version = Some("0.10.0".to_owned()));
    for (ordinal, version) in [(0, "0.9.0"), (1, "0.10.0"), (2, "0.9.1")] {
        reconcile
            .observed
            .members
            .get_mut(&ordinal)
            .expect("a member")
            .version = version.to_owned();
    }
    let status = reconcile.status(None);
    assert_eq!(status.version.as_deref(), Some("0.9.0"));
    assert_eq!(status.target_version.as_deref(), Some("0.10.0"));
    assert_eq!(running().status(None).target_version, None);
}

#[test]
fn revisions_differ_only_during_a_rolling_update() {
    let before = running().status(None);
    assert_eq!(before.current_revision.as_deref(), Some("meta-a"));
    let half = running()
        .target("meta-b")
        .revision(2, "meta-b")
        .stage(Stage::Rolling);
    let half = half.status(Some(&before));
    assert_eq!(half.current_revision.as_deref(), Some("meta-a"));
    assert_eq!(
        (half.update_revision.as_deref(), half.updated_replicas),
        (Some("meta-b"), 1)
    );
    let all = (0..3).fold(running().target("meta-b"), |reconcile, ordinal| {
        reconcile.revision(ordinal, "meta-b")
    });
    let all = all.status(Some(&half));
    assert_eq!(all.current_revision, all.update_revision);
}

#[test]
fn cluster_id_is_taken_from_the_leader_if_identity_is_unreadable() {
    let mut reconcile = running();
    reconcile.observed.identity = CreateOnce::Unreadable("no clusterId".to_owned());
    assert_eq!(reconcile.status(None).cluster_id.as_deref(), Some("orders"));
}

#[test]
fn current_operation_is_preserved() {
    let operation = dmq_crd::status::Operation {
        type_: dmq_crd::status::OperationType::Restart,
        pod_name: "meta-2".to_owned(),
        pod_uid: "uid".to_owned(),
        reason: "outdated".to_owned(),
        started_at: at(900),
    };
    let mut before = running().status(None);
    before.operation = Some(operation.clone());
    assert_eq!(running().status(Some(&before)).operation, Some(operation));
}
