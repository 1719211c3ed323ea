//! Transfers leadership away from a pod before it is stopped, to minimise the pause in writes.

use std::ops::Range;

use dmq_crd::status::OperationType;
use dmq_crd::{Reason, names};

use super::blocked::Blocked;
use super::builder::PlanBuilder;
use super::types::Action;
use super::view::{Health, View};
use super::{drain, operation};
use crate::observed::{Leader, Pod};

/// Transfers leadership to a follower among `ordinals`. `reason` is shown in the status.
pub(super) fn to_one_of(
    view: &View<'_>,
    leader: &Leader,
    ordinals: Range<i32>,
    reason: &str,
    plan: &mut PlanBuilder,
) -> Result<(), Blocked> {
    if let Some(target) = leader.quorum.transferring_to {
        let message = format!("transferring leadership to node {target}");
        plan.wait(Reason::TransferringLeadership, message);
        return Ok(());
    }
    let Some(pod) = view.pod(leader.ordinal()) else {
        return Err(Blocked::Wait(view.absence(leader.ordinal())));
    };
    let Some(target) = successor(view, leader, &ordinals) else {
        let message = "no updated follower has caught up enough to become leader";
        return Err(Blocked::wait(Reason::NoSuccessor, message.to_owned()));
    };
    to(view, leader, pod, target, reason, plan);
    Ok(())
}

/// Transfers leadership from the leader's `pod` to node `target`.
pub(super) fn to(
    view: &View<'_>,
    leader: &Leader,
    pod: &Pod,
    target: u32,
    reason: &str,
    plan: &mut PlanBuilder,
) {
    let message = format!(
        "transferring leadership from pod {} to node {target}",
        pod.name
    );
    plan.wait(Reason::TransferringLeadership, message);
    operation::begin(view, OperationType::TransferLeadership, pod, reason, plan);
    plan.act(Action::Transfer {
        from: leader.ordinal(),
        target,
        expected_term: leader.term,
    });
}

/// Picks the updated follower with the lowest lag among those the leader considers eligible.
/// Followers on a draining Kubernetes node come last, and ties go to the lowest ID.
fn successor(view: &View<'_>, leader: &Leader, ordinals: &Range<i32>) -> Option<u32> {
    let able = &leader.pre_restart.get(&leader.id)?.successors;
    view.pods()
        .filter(|(ordinal, pod)| {
            able.contains(&names::node_id(*ordinal))
                && ordinals.contains(ordinal)
                && *ordinal != leader.ordinal()
                && !view.is_outdated(pod)
                && view.health(*ordinal, pod) == Health::Healthy
        })
        .min_by_key(|(ordinal, _)| {
            let voter = leader.voter(*ordinal);
            (
                drain::is_leaving(view, *ordinal),
                voter.and_then(|voter| voter.lag).unwrap_or(u64::MAX),
                *ordinal,
            )
        })
        .map(|(ordinal, _)| names::node_id(ordinal))
}
