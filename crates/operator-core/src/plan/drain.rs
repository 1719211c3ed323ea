//! Transfers leadership away from a Kubernetes node that is cordoned or unreachable, before the
//! controller's pod is evicted.

use dmq_api::rest::quorum::MemberResponse;
use dmq_crd::names;
use dmq_crd::status::OperationType;
use dmq_settings::quorum::{CONTACT_MAX_MS, LAG_MAX};

use super::builder::PlanBuilder;
use super::operation::{self, RunningOperation};
use super::types::{Requeue, Stage};
use super::view::{Health, View};
use super::{leadership_transfer, replace};
use crate::observed::{K8sNodeState, Leader, Pod};

/// Transfers leadership if the controller's Kubernetes node is unschedulable and a healthy voter
/// runs on a schedulable one. Returns `None` if there is nothing to do. A failed transfer is not
/// retried, because every attempt blocks writes.
pub(super) fn advance(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> Option<(Stage, Requeue)> {
    let is_free = matches!(running, RunningOperation::None | RunningOperation::Recorded);
    // The record of a restart must be kept until the restarted pod is back.
    let is_restart = operation::recorded(view)
        .is_some_and(|one| matches!(one.type_, OperationType::Restart | OperationType::Spread));
    if !is_free || is_restart || leader.is_changing_members() {
        return None;
    }
    let ordinal = leader.ordinal();
    let pod = view.pod(ordinal).filter(|pod| !pod.terminating)?;
    if !is_leaving(view, ordinal) || leader.quorum.transferring_to.is_some() {
        return None;
    }
    let target = successor(view, leader, pod)?;
    let reason = "Kubernetes node is unschedulable; transferring leadership ahead of the drain";
    leadership_transfer::to(view, leader, pod, target, reason, plan);
    Some((Stage::Steady, Requeue::Soon))
}

/// Whether the pod may soon be evicted from its Kubernetes node.
pub(super) fn is_leaving(view: &View<'_>, ordinal: i32) -> bool {
    let k8s_node = view.observed.k8s_node(ordinal);
    k8s_node.is_some_and(|k8s_node| k8s_node != K8sNodeState::Schedulable)
}

/// Picks a healthy voter on a schedulable Kubernetes node, preferring the latest template and then
/// the lowest lag. Skips voters that a rolling update, replacement or scale-in would take
/// leadership from again, to avoid flapping.
fn successor(view: &View<'_>, leader: &Leader, from: &Pod) -> Option<u32> {
    let replaced = replace::current(view, leader);

    let able = |voter: &&MemberResponse| {
        let is_heard = voter
            .last_contact_ms
            .is_some_and(|silent| silent <= CONTACT_MAX_MS);
        let has_log = voter.lag.is_some_and(|lag| lag <= LAG_MAX);
        voter.id != leader.id && is_heard && has_log && voter.stopping != Some(true)
    };
    let voters = leader.quorum.voters.iter().filter(able);
    let pods = voters.filter_map(|voter| {
        let ordinal = names::ordinal(voter.id);
        let pod = view.pod(ordinal).filter(|pod| !pod.terminating)?;
        let is_schedulable = view.observed.k8s_node(ordinal) == Some(K8sNodeState::Schedulable);
        let is_healthy = view.health(ordinal, pod) == Health::Healthy;
        let stays = ordinal < view.spec().replicas
            && replaced != Some(ordinal)
            && (view.is_outdated(from) || !view.is_outdated(pod));
        let rank = (view.is_outdated(pod), voter.lag, voter.id);
        (is_schedulable && is_healthy && stays).then_some(rank)
    });
    pods.min().map(|(_, _, id)| id)
}
