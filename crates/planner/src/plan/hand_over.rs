//! Moves leadership away from a pod that is about to be stopped, so that writes hardly wait.

use std::ops::Range;

use dmq_crd::status::OperationType;
use dmq_crd::{Reason, names};

use super::blocked::Blocked;
use super::builder::PlanBuilder;
use super::types::Action;
use super::view::{Health, View};
use super::{drain, operation};
use crate::observed::{Leader, Pod};

/// Moves leadership to a follower among these ordinals. `reason` is for the status.
pub(super) fn to_one_of(
    view: &View<'_>,
    leader: &Leader,
    ordinals: Range<i32>,
    reason: &str,
    plan: &mut PlanBuilder,
) -> Result<(), Blocked> {
    if let Some(target) = leader.quorum.transferring_to {
        let message = format!("leadership moves to node {target}");
        plan.wait(Reason::TransferringLeadership, message);
        return Ok(());
    }
    let Some(pod) = view.pod(leader.ordinal()) else {
        return Err(Blocked::Wait(view.absence(leader.ordinal())));
    };
    let Some(target) = successor(view, leader, &ordinals) else {
        let message =
            "no follower on the newest template has caught up far enough to take over leadership";
        return Err(Blocked::wait(Reason::NoSuccessor, message.to_owned()));
    };
    to(view, leader, pod, target, reason, plan);
    Ok(())
}

/// Moves leadership from the leader's `pod` to the node `target`.
pub(super) fn to(
    view: &View<'_>,
    leader: &Leader,
    pod: &Pod,
    target: u32,
    reason: &str,
    plan: &mut PlanBuilder,
) {
    let message = format!("leadership moves from pod {} to node {target}", pod.name);
    plan.wait(Reason::TransferringLeadership, message);
    operation::begin(view, OperationType::TransferLeadership, pod, reason, plan);
    plan.act(Action::Transfer {
        from: leader.ordinal(),
        target,
        expected_term: leader.term,
    });
}

/// The follower on the newest template that lacks the fewest entries, of those that the leader calls able to take over. One whose
/// machine is being drained comes last, and of equal ones the lowest id is first.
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
