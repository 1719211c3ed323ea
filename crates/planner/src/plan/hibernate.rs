//! `spec.hibernate`: the quorum stops in order and keeps its volumes. The controller stops last, so that no election follows.
//!
//! A StatefulSet stops its highest pods first. So leadership moves to the first pod, then the others stop, then the first one. Nothing
//! else happens meanwhile. When the field is `false` again, the other steps find a quorum without pods and make them.

use dmq_crd::Reason;

use super::builder::PlanBuilder;
use super::hand_over;
use super::operation::RunningOperation;
use super::types::{Action, Requeue, Stage};
use super::view::View;

/// The next step towards a quorum without pods. `None`: the spec does not ask for it, or there is no StatefulSet to stop the pods by.
pub(super) fn advance(
    view: &View<'_>,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> Option<(Stage, Requeue)> {
    if !view.spec().hibernate {
        return None;
    }
    let pods = &view.observed.pods;
    let set = view.observed.stateful_set.as_ref();
    if pods.is_empty() && set.is_none_or(|set| set.replicas == 0) {
        return Some((Stage::Hibernated, Requeue::Idle));
    }
    let set = set.filter(|set| !set.terminating)?;
    if matches!(running, RunningOperation::Ended(_)) {
        plan.wait(Reason::Hibernating, "the nodes are about to stop");
        return Some((Stage::Hibernated, Requeue::Now));
    }
    if let Some(pod) = doomed_pod(view) {
        let message = format!(
            "the nodes do not stop: the claim of the log of pod {pod} is being deleted, and its data would go with the pod"
        );
        plan.stall(Reason::ClaimTerminating, message);
        return Some((Stage::Hibernated, Requeue::Soon));
    }
    let staying = match set.replicas {
        0 => None,
        1 => pods.keys().all(|ordinal| *ordinal == 0).then_some(0),
        _ if is_changing(view, running, plan) => return Some((Stage::Hibernated, Requeue::Soon)),
        // Without a controller, or with one that cannot hand over, all stop together.
        _ => Some(i32::from(leads_first_pod(view))),
    };
    if let Some(replicas) = staying {
        let message = "the nodes stop, the controller last; their volumes stay";
        plan.wait(Reason::Hibernating, message);
        plan.act(Action::ScaleStatefulSet { replicas });
    } else {
        wait_for_pods(view, plan);
    }
    Some((Stage::Hibernated, Requeue::Soon))
}

/// A pod that still runs and would lose its log.
fn doomed_pod<'a>(view: &View<'a>) -> Option<&'a str> {
    let mut pods = view.observed.pods.iter();
    let doomed =
        pods.find(|(ordinal, pod)| !pod.terminating && view.observed.has_doomed_log(**ordinal));
    doomed.map(|(_, pod)| pod.name.as_str())
}

fn leads_first_pod(view: &View<'_>) -> bool {
    let leader = view.observed.leader.as_ref();
    leader.is_some_and(|leader| leader.ordinal() == 0)
}

/// Members or leadership are being changed, which ends first. Moves leadership to the first pod if that is possible.
fn is_changing(view: &View<'_>, running: &RunningOperation<'_>, plan: &mut PlanBuilder) -> bool {
    let Some(leader) = &view.observed.leader else {
        return false;
    };
    if leader.is_changing_members() {
        let message = "the members of the quorum are being changed; its nodes stop after that";
        plan.wait(Reason::MembershipChanging, message);
        return true;
    }
    if leads_first_pod(view) || matches!(running, RunningOperation::TransferFailed) {
        return false;
    }
    let reason = "the nodes stop, the controller last";
    hand_over::to_one_of(view, leader, 0..1, reason, plan).is_ok()
}

fn wait_for_pods(view: &View<'_>, plan: &mut PlanBuilder) {
    let pods = || view.observed.pods.values();
    let mut stopping = pods().filter(|pod| pod.terminating);
    if let Some(failure) = stopping.find_map(|pod| view.failure(pod)) {
        plan.stall(Reason::PodStuck, failure.message);
    }
    let names: Vec<&str> = pods().map(|pod| pod.name.as_str()).collect();
    plan.wait(
        Reason::Hibernating,
        format!("waiting for {} to stop", names.join(", ")),
    );
}
