//! The identity of the quorum: the ConfigMap `<name>-identity-1`, written before anything else exists.

use dmq_api::rest::quorum::QuorumResponse;
use dmq_crd::{Reason, names};

use super::builder::PlanBuilder;
use super::types::{Action, Requeue, Stage};
use super::view::View;
use super::{children, restore};
use crate::desired;
use crate::observed::{CreateOnce, Identity};

/// The end of a pass.
type End = (Stage, Requeue);

const BLOCKED: End = (Stage::Blocked, Requeue::Idle);

/// Checks the identity, or creates it where that cannot hide an earlier quorum. `None`: the identity is in place, and the pass
/// goes on.
pub(super) fn settle(view: &View<'_>, plan: &mut PlanBuilder) -> Option<End> {
    match &view.observed.identity {
        CreateOnce::Set(identity) => compare(view, identity, plan),
        CreateOnce::Unreadable(why) => {
            let message = format!(
                "ConfigMap {} cannot be read: {why}. It says which quorum the volumes belong to, and the operator never \
                 overwrites it. Restore it from a backup, or from what GET /api/v1/metadata/quorum of a pod shows",
                config_map(view)
            );
            plan.stall(Reason::IdentityUnreadable, message);
            Some(BLOCKED)
        }
        CreateOnce::Absent => Some(create(view, plan)),
    }
}

/// Compares the identity with the spec and with the running quorum.
fn compare(view: &View<'_>, identity: &Identity, plan: &mut PlanBuilder) -> Option<End> {
    let (kept, config_map) = (&identity.cluster_id, config_map(view));
    if let Some(wanted) = &view.spec().cluster_id
        && wanted != kept
    {
        let message = format!(
            "spec.clusterId is {wanted}, but the volumes of this name belong to {kept} (ConfigMap {config_map}). Write that \
             one, or delete the ConfigMaps {config_map}, {} and the claims to begin with an empty quorum",
            names::voters(view.name()),
        );
        plan.stall(Reason::ClusterIdMismatch, message);
        return Some(BLOCKED);
    }
    if let Some(leader) = &view.observed.leader
        && leader.quorum.cluster_id != *kept
    {
        let message = format!(
            "the running quorum has the cluster id {}, but ConfigMap {config_map} says {kept}: one of them was replaced by hand",
            leader.quorum.cluster_id,
        );
        plan.stall(Reason::ClusterIdMismatch, message);
        return Some(BLOCKED);
    }
    None
}

/// Without the ConfigMap, a running quorum gives its own identity. A new identity is made only if there are no signs of an
/// earlier quorum.
fn create(view: &View<'_>, plan: &mut PlanBuilder) -> End {
    let observed = view.observed;
    if let Some(leader) = &observed.leader {
        return take_over(view, &leader.quorum, plan);
    }
    if view.is_initialized() || observed.voters != CreateOnce::Absent {
        return missing(view, plan, "a quorum was initialized");
    }
    if observed.stateful_set.is_some() {
        return match unanimous(view) {
            Some(said) => take_over(view, said, plan),
            None => missing(view, plan, "its StatefulSet exists"),
        };
    }
    if let Some(problem) = children::leaving_claim(view) {
        plan.wait_then_stall(view, problem);
        return (Stage::Bootstrapping, Requeue::Soon);
    }
    if observed.cluster.restore_from().is_some() {
        return restore::advance(view, plan);
    }
    if let Some(message) = leftovers(view) {
        plan.stall(Reason::ClaimsWithoutIdentity, message);
        return BLOCKED;
    }
    let cluster_id = desired::cluster_id(&observed.cluster);
    write(
        view,
        cluster_id,
        desired::FIRST_INCARNATION.to_owned(),
        plan,
    )
}

/// Claims without the ConfigMap that says which quorum they belong to.
fn leftovers(view: &View<'_>) -> Option<String> {
    let claims = &view.observed.claims;
    let logs = claims
        .keys()
        .filter(|(template, _)| template == desired::LOG);
    let highest = logs.map(|(_, ordinal)| *ordinal).max()?;
    let claim = names::claim(desired::LOG, view.name(), highest);
    let kept = claims
        .values()
        .find_map(|claim| claim.cluster_id.as_deref());
    let wanted = view.spec().cluster_id.as_deref();
    if wanted.is_none() || (kept.is_some() && kept != wanted) {
        let whose = match kept {
            Some(id) => format!(
                "They hold the DMQ cluster {id}. Create this object again with spec.clusterId: {id}"
            ),
            None => "They may hold an earlier quorum. Create this object again with that quorum's spec.clusterId, which \
                     its brokers know too"
                .to_owned(),
        };
        return Some(format!(
            "claims such as {claim} exist, but not ConfigMap {}. {whose}, or delete the claims to begin with an empty quorum",
            config_map(view)
        ));
    }
    (highest >= view.size.pods).then(|| {
        format!(
            "claim {claim} exists, so the earlier quorum of this name had at least {} members, but spec.replicas is {}. \
             Write that number, or delete the claims to begin with an empty quorum",
            highest + 1,
            view.size.pods
        )
    })
}

/// The answer of the nodes, if all nodes answer and agree on cluster id and incarnation.
fn unanimous<'a>(view: &View<'a>) -> Option<&'a QuorumResponse> {
    if !view.all_answer() {
        return None;
    }
    let mut said = view
        .ordinals()
        .filter_map(|ordinal| view.member(ordinal))
        .map(|member| &member.quorum);
    let first = said.next()?;
    said.all(|other| other.cluster_id == first.cluster_id && other.incarnation == first.incarnation)
        .then_some(first)
}

/// Writes down the identity that the nodes have already.
fn take_over(view: &View<'_>, said: &QuorumResponse, plan: &mut PlanBuilder) -> End {
    if let Some(wanted) = &view.spec().cluster_id
        && *wanted != said.cluster_id
    {
        let message = format!(
            "spec.clusterId is {wanted}, but the pods belong to {}",
            said.cluster_id
        );
        plan.stall(Reason::ClusterIdMismatch, message);
        return BLOCKED;
    }
    write(
        view,
        said.cluster_id.clone(),
        said.incarnation.clone(),
        plan,
    )
}

/// Creates the ConfigMap. The next step waits until a pass has read it back.
pub(super) fn write(
    view: &View<'_>,
    cluster_id: String,
    incarnation: String,
    plan: &mut PlanBuilder,
) -> End {
    let message = format!("the cluster id {cluster_id} is being written down");
    plan.wait(Reason::WritingIdentity, message);
    plan.act(Action::CreateIdentity(Identity {
        cluster_id,
        incarnation,
        cluster_uid: view.observed.cluster.object_uid().to_owned(),
    }));
    let stage = if view.is_initialized() {
        Stage::Steady
    } else {
        Stage::Bootstrapping
    };
    (stage, Requeue::Now)
}

fn missing(view: &View<'_>, plan: &mut PlanBuilder, proof: &str) -> End {
    let message = format!(
        "ConfigMap {} is gone, although {proof}. The operator creates it again as soon as a controller is elected, and changes \
         nothing until then. To begin with an empty quorum instead, delete this object, its claims and ConfigMap {}",
        config_map(view),
        names::voters(view.name())
    );
    plan.stall(Reason::IdentityMissing, message);
    (Stage::Blocked, Requeue::Soon)
}

fn config_map(view: &View<'_>) -> String {
    names::identity(view.name())
}
