//! Takes the pods of unresponsive members out of the client Services by marking them as not Ready.
//! A dead kubelet reports nothing, so Kubernetes would route to them until its node times out.
//!
//! The operator never marks a pod as Ready. A live kubelet restores its own result within ten
//! seconds, so a pod returns to the Services even if the operator has died in the meantime.

use dmq_api::rest::quorum::MemberResponse;
use dmq_crd::names;
use dmq_settings::quorum::CONTACT_MAX_MS;

use super::builder::PlanBuilder;
use super::types::Action;
use super::view::View;
use crate::observed::Observed;

/// Lower bound on the contact timeout, so that a short heartbeat interval does not flag a busy host
/// as down.
const CONTACT_MIN_MS: u64 = 500;
/// Consecutive heartbeats that a member the operator cannot reach may miss before it counts as
/// unresponsive.
const HEARTBEATS_MISSED: u64 = 4;

/// Whether a member that the operator cannot reach is also unresponsive to the leader. A shorter
/// timeout is enough here, because two sources agree. A new leader measures last contact from its
/// election, so a member that has not acknowledged any entry also counts as unresponsive.
pub(crate) fn is_unresponsive_to_leader(observed: &Observed, member: &MemberResponse) -> bool {
    let interval = observed.cluster.spec.raft.heartbeat_interval_ms;
    let missed = HEARTBEATS_MISSED * u64::try_from(interval).unwrap_or_default();
    let limit = missed.clamp(CONTACT_MIN_MS, CONTACT_MAX_MS);
    let is_heard = |contact: u64| contact <= limit;
    member.matched_index == Some(0) || !member.last_contact_ms.is_some_and(is_heard)
}

/// Marks each Ready pod whose member responds to neither the operator nor the leader, provided that
/// a Ready pod that does respond remains.
pub(super) fn remove_unresponsive(view: &View<'_>, plan: &mut PlanBuilder) {
    let observed = view.observed;
    let Some(leader) = &observed.leader else {
        return;
    };
    let endpoint = |ordinal: i32| {
        let pod = view.pod(ordinal);
        pod.filter(|pod| pod.ready && !pod.terminating)
    };
    let mut responding = observed.members.keys();
    let has_other_endpoint = responding.any(|ordinal| endpoint(*ordinal).is_some());
    // A leader that was only confirmed through a follower comes without contact times.
    let mut voters = leader.quorum.voters.iter();
    let knows_contacts = voters.any(|voter| voter.last_contact_ms.is_some());
    if !has_other_endpoint || !knows_contacts {
        return;
    }
    for member in leader.quorum.voters.iter().chain(&leader.quorum.observers) {
        let ordinal = names::ordinal(member.id);
        if let Some(pod) = endpoint(ordinal)
            && view.member(ordinal).is_none()
            && is_unresponsive_to_leader(observed, member)
        {
            plan.act(Action::MarkUnready {
                pod: pod.name.clone(),
                version: pod.resource_version.clone(),
            });
        }
    }
}
