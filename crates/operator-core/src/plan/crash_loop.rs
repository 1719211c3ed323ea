//! Applies a new pod template to voters that cannot run, while there is no controller to approve a
//! restart. The template may be what brings the quorum back, as when it raises a memory limit.
//!
//! Deleting a pod whose node is not running costs no vote, and its volumes stay. The remaining risk
//! is a template that is worse than the old one, with which the pod might still have recovered. One
//! pod therefore goes first, and the others follow once a node is running on the new template.

use dmq_crd::{Reason, names};
use jiff::SignedDuration;

use super::builder::PlanBuilder;
use super::operation::{self, RunningOperation};
use super::view::View;
use super::voters::{outgoing_voters, voters};
use super::{owned_resources, secrets};
use crate::observed::Pod;

const REASON: &str = "pod is not running and its template changed";

/// Restarts the next voter that cannot run on its outdated template. Returns whether it did.
pub(super) fn restart_next(
    view: &View<'_>,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> bool {
    // An earlier restart is superseded, because it cannot complete without a controller.
    if matches!(running, RunningOperation::Ended(_)) || awaited(view).is_some() {
        return false;
    }
    let pods = electors(view).filter_map(|ordinal| restartable(view, ordinal));
    // A pod with a volume problem would probably fail on a good template too.
    let Some(pod) = pods.max_by_key(|pod| !may_have_volume_problem(pod)) else {
        return false;
    };
    operation::restart(view, pod, REASON, plan);
    true
}

/// Restarts the survivor of a recovery if it cannot run on its outdated template. The recovery
/// remains the recorded operation.
pub(super) fn restart_survivor(view: &View<'_>, survivor: i32, plan: &mut PlanBuilder) {
    if let Some(pod) = restartable(view, survivor) {
        plan.act(operation::deletion(pod, REASON));
    }
}

/// Returns the voter that is trying out the latest template, until some node is known to run on it.
pub(super) fn awaited(view: &View<'_>) -> Option<i32> {
    let long_enough = SignedDuration::from_secs(i64::from(view.strategy().min_ready_seconds));
    // A node may need a controller to become Ready, so responding has to be enough.
    let is_proof = |(ordinal, pod): (i32, &Pod)| {
        let started = pod.running_since.filter(|_| !pod.terminating);
        !view.is_outdated(pod)
            && view.member(ordinal).is_some()
            && started.is_some_and(|started| view.since(started) >= long_enough)
    };
    if view.pods().any(is_proof) {
        return None;
    }
    // A pod that is missing or terminating comes back with the latest template.
    let is_trying =
        |pod: &Pod| (pod.terminating || !view.is_outdated(pod)) && !is_on_failed_k8s_node(pod);
    electors(view).find(|ordinal| view.pod(*ordinal).is_none_or(is_trying))
}

/// Returns the ordinals of the voters, including the outgoing ones during a joint change.
fn electors(view: &View<'_>) -> impl Iterator<Item = i32> + use<> {
    let all = voters(view.observed).into_iter();
    let all = all.chain(outgoing_voters(view.observed));
    let ordinals = view.ordinals();
    all.map(|voter| names::ordinal(voter.id))
        .filter(move |ordinal| ordinals.contains(ordinal))
}

/// Returns the pod if it is failing on an outdated template, and deleting it can lose neither a
/// vote nor data.
fn restartable<'a>(view: &View<'a>, ordinal: i32) -> Option<&'a Pod> {
    let observed = view.observed;
    let set = observed.stateful_set.as_ref()?;
    let pod = view.pod(ordinal)?;
    let is_failing = view.is_broken(pod) && !pod.terminating && view.member(ordinal).is_none();
    // A node that the operator cannot reach may still be voting or replaying its log, so Kubernetes
    // must confirm that it is not running. A single pod has no majority to take away.
    let is_stopped =
        pod.running_since.is_none() && pod.problem.is_some() && !is_on_failed_k8s_node(pod);
    if !view.is_outdated(pod) || !is_failing || !is_stopped && view.size.pods > 1 {
        return None;
    }
    let comes_back = !set.terminating
        && owned_resources::is_template_settled(view, set)
        && observed.missing.is_empty()
        && !secrets::is_mount_missing(&observed.security)
        && !observed.has_doomed_log(ordinal);
    comes_back.then_some(pod)
}

/// Whether the pod's Kubernetes node has failed, which makes the pod's status unreliable.
fn is_on_failed_k8s_node(pod: &Pod) -> bool {
    let reason = pod.problem.as_ref().map(|problem| &problem.reason);
    matches!(reason, Some(Reason::NodeNotReady | Reason::NodeGone))
}

fn may_have_volume_problem(pod: &Pod) -> bool {
    matches!(
        pod.problem.as_ref().map(|problem| &problem.reason),
        Some(
            Reason::DataDamaged
                | Reason::Unschedulable
                | Reason::FailedAttachVolume
                | Reason::FailedMount
        )
    )
}
