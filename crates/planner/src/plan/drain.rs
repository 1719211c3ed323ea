//! The machine of the controller takes no more pods: a drain is about to stop the controller, or Kubernetes no longer hears from the
//! machine. Leadership moves to a voter on another machine before that.

use dmq_api::rest::quorum::MemberResponse;
use dmq_crd::names;
use dmq_crd::status::OperationType;
use dmq_settings::quorum::{CONTACT_MAX_MS, LAG_MAX};

use super::builder::PlanBuilder;
use super::operation::{self, RunningOperation};
use super::types::{Requeue, Stage};
use super::view::{Health, View};
use super::{hand_over, replace};
use crate::observed::{Leader, Machine, Pod};

/// Moves leadership if the controller's machine takes no more pods and a healthy voter is on one that does. `None`: nothing to move.
/// A transfer that has failed is not repeated, because writes wait for each attempt.
pub(super) fn advance(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> Option<(Stage, Requeue)> {
    let is_free = matches!(running, RunningOperation::None | RunningOperation::Recorded);
    // The record of a pod that the operator stopped must stay until that pod is back.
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
    let reason = "its machine takes no more pods; leadership moves before it is drained";
    hand_over::to(view, leader, pod, target, reason, plan);
    Some((Stage::Steady, Requeue::Soon))
}

/// The pod may have to leave its machine soon.
pub(super) fn is_leaving(view: &View<'_>, ordinal: i32) -> bool {
    let machine = view.observed.machine(ordinal);
    machine.is_some_and(|machine| machine != Machine::Open)
}

/// A healthy voter on a machine that takes pods: one on the newest template if possible, and of those the one that lacks the fewest
/// entries. Never one that a roll, a replacement or a smaller quorum would take leadership from, or it would go to and fro.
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
        let is_open = view.observed.machine(ordinal) == Some(Machine::Open);
        let is_healthy = view.health(ordinal, pod) == Health::Healthy;
        let stays = ordinal < view.spec().replicas
            && replaced != Some(ordinal)
            && (view.is_outdated(from) || !view.is_outdated(pod));
        let rank = (view.is_outdated(pod), voter.lag, voter.id);
        (is_open && is_healthy && stays).then_some(rank)
    });
    pods.min().map(|(_, _, id)| id)
}
