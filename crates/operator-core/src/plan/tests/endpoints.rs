//! Tests which pods the operator takes out of the client Services.

use super::fixture::{PlanExt as _, Scene};
use crate::observed::Pod;
use crate::plan::Action;
use crate::report;

fn marked(scene: &Scene) -> Vec<String> {
    let actions = scene.plan().actions.into_iter();
    let pods = actions.filter_map(|action| match action {
        Action::MarkUnready { pod, .. } => Some(pod),
        _ => None,
    });
    pods.collect()
}

/// Makes the leader report that it last heard from this member three seconds ago.
fn unheard(mut scene: Scene, ordinal: i32) -> Scene {
    let voters = &mut scene.leader().quorum.voters;
    let id = dmq_crd::names::node_id(ordinal);
    let voter = voters.iter_mut().find(|voter| voter.id == id).unwrap();
    voter.last_contact_ms = Some(3_000);
    scene
}

/// Kills a pod's Kubernetes node. The pod stays Ready, because its kubelet died with it.
fn dead(scene: Scene, ordinal: i32) -> Scene {
    unheard(scene.silent(ordinal), ordinal)
}

#[test]
fn pods_on_dead_kubernetes_nodes_leave_the_services() {
    let scene = dead(dead(Scene::running(5), 1), 3);
    assert_eq!(marked(&scene), ["meta-1", "meta-3"]);
    assert!(scene.plan().is_harmless());
}

#[test]
fn pod_of_a_dead_leader_leaves_the_services_right_after_the_election() {
    let mut scene = Scene::running(3).silent(1);
    let mut voters = scene.leader().quorum.voters.iter_mut();
    voters.find(|voter| voter.id == 2).unwrap().matched_index = Some(0);
    assert_eq!(marked(&scene), ["meta-1"]);
}

#[test]
fn operator_that_is_cut_off_removes_no_endpoint() {
    let from_followers = Scene::running(3).silent(1).silent(2);
    assert!(marked(&from_followers).is_empty());
    assert!(marked(&from_followers.silent(0).leaderless()).is_empty());
    let mut from_leader = Scene::running(3).silent(0).silent(2);
    for voter in &mut from_leader.leader().quorum.voters {
        voter.last_contact_ms = None;
    }
    assert!(marked(&from_leader).is_empty());
}

#[test]
fn endpoint_is_removed_only_if_both_sources_agree_and_another_remains() {
    let running = Scene::running(3);
    for case in 0..1 << 9 {
        let has = |fault: i32, ordinal: i32| case & (1 << (3 * fault + ordinal)) != 0;
        let (is_silent, is_unheard, is_unready) =
            (|of| has(0, of), |of| has(1, of), |of| has(2, of));
        let mut scene = running.clone();
        for ordinal in 0..3 {
            scene.pod(ordinal).ready = !is_unready(ordinal);
            if is_silent(ordinal) {
                scene = scene.silent(ordinal);
            }
            if is_unheard(ordinal) {
                scene = unheard(scene, ordinal);
            }
        }
        let one_remains = (0..3).any(|of| !is_silent(of) && !is_unready(of));
        let lost = (0..3).filter(|of| is_silent(*of) && is_unheard(*of) && !is_unready(*of));
        let lost = lost.filter(|_| one_remains);
        let expected: Vec<String> = lost.map(|of| format!("meta-{of}")).collect();
        assert_eq!(marked(&scene), expected, "case {case:09b}");
    }
}

#[test]
fn terminating_pod_or_suspended_quorum_is_not_marked() {
    let scene = dead(Scene::running(3), 1);
    assert!(marked(&scene.clone().terminating(1)).is_empty());
    assert!(marked(&scene.spec(|spec| spec.suspend = true)).is_empty());
}

#[test]
fn status_still_names_the_cause_after_the_pod_is_marked() {
    let message = |scene: &Scene| {
        let status = report::status(&scene.seen, &scene.plan(), None);
        status.members[1].message.clone().unwrap()
    };
    let before = dead(Scene::running(3), 1);
    let mut after = before.clone().down(1, 0);
    after.pod(1).unready_reason = Some(Pod::NOT_RESPONDING.to_owned());
    assert!(message(&before).contains("not responding to the controller or the operator"));
    assert_eq!(message(&after), message(&before));
}
