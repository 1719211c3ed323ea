//! Tests which pods the operator takes out of the client Services.

use super::fixture::{Fixture, PlanExt as _};
use crate::observed::Pod;
use crate::plan::Action;
use crate::report;

fn marked(fixture: &Fixture) -> Vec<String> {
    let actions = fixture.plan().actions.into_iter();
    let pods = actions.filter_map(|action| match action {
        Action::MarkUnready { pod, .. } => Some(pod),
        _ => None,
    });
    pods.collect()
}

/// Makes the leader report that it last heard from this member three seconds ago.
fn unheard(mut fixture: Fixture, ordinal: i32) -> Fixture {
    let voters = &mut fixture.leader().quorum.voters;
    let id = dmq_crd::names::node_id(ordinal);
    let voter = voters.iter_mut().find(|voter| voter.id == id).unwrap();
    voter.last_contact_ms = Some(3_000);
    fixture
}

/// Kills a pod's Kubernetes node. The pod stays Ready, because its kubelet died with it.
fn dead(fixture: Fixture, ordinal: i32) -> Fixture {
    unheard(fixture.silent(ordinal), ordinal)
}

#[test]
fn pods_on_dead_kubernetes_nodes_leave_the_services() {
    let fixture = dead(dead(Fixture::running(5), 1), 3);
    assert_eq!(marked(&fixture), ["meta-1", "meta-3"]);
    assert!(fixture.plan().is_harmless());
}

#[test]
fn pod_of_a_dead_leader_leaves_the_services_right_after_the_election() {
    let mut fixture = Fixture::running(3).silent(1);
    let mut voters = fixture.leader().quorum.voters.iter_mut();
    voters.find(|voter| voter.id == 2).unwrap().matched_index = Some(0);
    assert_eq!(marked(&fixture), ["meta-1"]);
}

#[test]
fn operator_that_is_cut_off_removes_no_endpoint() {
    let from_followers = Fixture::running(3).silent(1).silent(2);
    assert!(marked(&from_followers).is_empty());
    assert!(marked(&from_followers.silent(0).leaderless()).is_empty());
    let mut from_leader = Fixture::running(3).silent(0).silent(2);
    for voter in &mut from_leader.leader().quorum.voters {
        voter.last_contact_ms = None;
    }
    assert!(marked(&from_leader).is_empty());
}

#[test]
fn endpoint_is_removed_only_if_both_sources_agree_and_another_remains() {
    let running = Fixture::running(3);
    for case in 0..1 << 9 {
        let has = |fault: i32, ordinal: i32| case & (1 << (3 * fault + ordinal)) != 0;
        let (is_silent, is_unheard, is_unready) =
            (|of| has(0, of), |of| has(1, of), |of| has(2, of));
        let mut fixture = running.clone();
        for ordinal in 0..3 {
            fixture.pod(ordinal).ready = !is_unready(ordinal);
            if is_silent(ordinal) {
                fixture = fixture.silent(ordinal);
            }
            if is_unheard(ordinal) {
                fixture = unheard(fixture, ordinal);
            }
        }
        let one_remains = (0..3).any(|of| !is_silent(of) && !is_unready(of));
        let lost = (0..3).filter(|of| is_silent(*of) && is_unheard(*of) && !is_unready(*of));
        let lost = lost.filter(|_| one_remains);
        let expected: Vec<String> = lost.map(|of| format!("meta-{of}")).collect();
        assert_eq!(marked(&fixture), expected, "case {case:09b}");
    }
}

#[test]
fn terminating_pod_or_suspended_quorum_is_not_marked() {
    let fixture = dead(Fixture::running(3), 1);
    assert!(marked(&fixture.clone().terminating(1)).is_empty());
    assert!(marked(&fixture.spec(|spec| spec.suspend = true)).is_empty());
}

#[test]
fn status_still_names_the_cause_after_the_pod_is_marked() {
    let message = |fixture: &Fixture| {
        let status = report::status(&fixture.observed, &fixture.plan(), None);
        status.members[1].message.clone().unwrap()
    };
    let before = dead(Fixture::running(3), 1);
    let mut after = before.clone().down(1, 0);
    after.pod(1).unready_reason = Some(Pod::NOT_RESPONDING.to_owned());
    assert!(message(&before).contains("not responding to the controller or the operator"));
    assert_eq!(message(&after), message(&before));
}
