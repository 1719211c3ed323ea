//! Implements `spec.hibernate`: the quorum shuts down gracefully and keeps its volumes. The
//! controller stops last, so that no election is triggered.
//!
//! A StatefulSet stops its highest ordinals first, so leadership moves to pod 0, then the other
//! pods stop, then pod 0. No other step runs in the meantime. Once the field is `false` again, the
//! regular steps recreate the pods.

use dmq_crd::Reason;

use super::builder::PlanBuilder;
use super::leadership_transfer;
use super::operation::RunningOperation;
use super::types::{Action, Requeue, Stage};
use super::view::View;
use super::voters::may_vote;

/// Plans the next step of the shutdown. Returns `None` if hibernation is not requested or there is
/// no StatefulSet to scale down.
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
        plan.wait(Reason::Hibernating, "preparing to stop the nodes");
        return Some((Stage::Hibernated, Requeue::Now));
    }
    if let Some(pod) = doomed_pod(view) {
        let message = format!(
            "cannot hibernate: the log PVC of pod {pod} is being deleted, so stopping the pod \
             would lose its data"
        );
        plan.stall(Reason::ClaimTerminating, message);
        return Some((Stage::Hibernated, Requeue::Soon));
    }
    let staying = match set.replicas {
        0 => None,
        1 => pods.keys().all(|ordinal| *ordinal == 0).then_some(0),
        _ if is_changing(view, running, plan) => return Some((Stage::Hibernated, Requeue::Soon)),
        // If there is no controller, or it cannot transfer leadership, all pods stop at once.
        _ => Some(i32::from(leads_first_pod(view))),
    };
    if let Some(replicas) = staying {
        let message = "stopping the nodes, controller last; volumes are retained";
        plan.wait(Reason::Hibernating, message);
        plan.act(Action::ScaleStatefulSet { replicas });
    } else {
        wait_for_pods(view, plan);
    }
    Some((Stage::Hibernated, Requeue::Soon))
}

/// Finds a running voter that would lose its log if it stopped. The quorum does not need the log of
/// any other node, such as one that is being replaced.
fn doomed_pod<'a>(view: &View<'a>) -> Option<&'a str> {
    let mut pods = view.observed.pods.iter();
    let doomed = pods.find(|(ordinal, pod)| {
        !pod.terminating
            && view.observed.has_doomed_log(**ordinal)
            && may_vote(view.observed, **ordinal)
    });
    doomed.map(|(_, pod)| pod.name.as_str())
}

fn leads_first_pod(view: &View<'_>) -> bool {
    let leader = view.observed.leader.as_ref();
    leader.is_some_and(|leader| leader.ordinal() == 0)
}

/// Whether a membership change or leadership transfer must finish first. Starts a transfer to pod 0
/// if possible.
fn is_changing(view: &View<'_>, running: &RunningOperation<'_>, plan: &mut PlanBuilder) -> bool {
    let Some(leader) = &view.observed.leader else {
        return false;
    };
    if leader.is_changing_members() {
        let message = "waiting for the membership change to complete before stopping the nodes";
        plan.wait(Reason::MembershipChanging, message);
        return true;
    }
    if leads_first_pod(view) || matches!(running, RunningOperation::TransferFailed) {
        return false;
    }
    let reason = "hibernating; the controller must stop last";
    leadership_transfer::to_one_of(view, leader, 0..1, reason, plan).is_ok()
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
