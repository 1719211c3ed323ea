//! Manages the quorum's identity, which is stored in the ConfigMap `<name>-identity-1` before any
//! other resource is created.

use dmq_api::rest::quorum::QuorumResponse;
use dmq_crd::{Reason, names};

use super::builder::PlanBuilder;
use super::types::{Action, Requeue, Stage};
use super::view::View;
use super::{owned_resources, restore};
use crate::desired;
use crate::observed::{CreateOnce, Identity};

/// The outcome of a reconcile that ends early.
type End = (Stage, Requeue);

const BLOCKED: End = (Stage::Blocked, Requeue::Idle);

/// Verifies the identity, or creates it if doing so cannot mask an earlier quorum. Returns `None`
/// if the identity is valid and the reconcile can continue.
pub(super) fn settle(view: &View<'_>, plan: &mut PlanBuilder) -> Option<End> {
    match &view.observed.identity {
        CreateOnce::Set(identity) => compare(view, identity, plan),
        CreateOnce::Unreadable(why) => {
            let message = format!(
                "failed to read ConfigMap {}: {why}. It identifies the quorum that owns the \
                 volumes, so the operator never overwrites it. Restore it from a backup, or from \
                 the response to GET /api/v1/metadata/quorum on any pod",
                config_map(view)
            );
            plan.stall(Reason::IdentityUnreadable, message);
            Some(BLOCKED)
        }
        CreateOnce::Absent => Some(create(view, plan)),
    }
}

/// Whether the existing volumes are known to belong to the quorum that the spec describes.
pub(super) fn owns_volumes(view: &View<'_>) -> bool {
    let wanted = view.spec().cluster_id.as_ref();
    matches!(&view.observed.identity, CreateOnce::Set(identity)
        if wanted.is_none_or(|wanted| *wanted == identity.cluster_id))
}

/// Compares the identity with the spec and with the running quorum.
fn compare(view: &View<'_>, identity: &Identity, plan: &mut PlanBuilder) -> Option<End> {
    let (kept, config_map) = (&identity.cluster_id, config_map(view));
    if let Some(wanted) = &view.spec().cluster_id
        && wanted != kept
    {
        let message = format!(
            "spec.clusterId is {wanted}, but the existing volumes belong to cluster {kept} (see \
             ConfigMap {config_map}). Use that cluster ID, or delete the PVCs and the ConfigMaps \
             {config_map} and {} to start with an empty quorum",
            names::voters(view.name()),
        );
        plan.stall(Reason::ClusterIdMismatch, message);
        return Some(BLOCKED);
    }
    if let Some(leader) = &view.observed.leader
        && leader.quorum.cluster_id != *kept
    {
        let message = format!(
            "the running quorum has cluster ID {}, but ConfigMap {config_map} contains {kept}; \
             one of them was replaced manually",
            leader.quorum.cluster_id,
        );
        plan.stall(Reason::ClusterIdMismatch, message);
        return Some(BLOCKED);
    }
    None
}

/// Handles a missing ConfigMap. Adopts the identity of a running quorum, and generates a new one
/// only if there is no trace of an earlier quorum.
fn create(view: &View<'_>, plan: &mut PlanBuilder) -> End {
    let observed = view.observed;
    if let Some(leader) = &observed.leader {
        return adopt(view, &leader.quorum, plan);
    }
    if view.is_initialized() || observed.voters != CreateOnce::Absent {
        return missing(view, plan, "the quorum is already initialised");
    }
    if observed.stateful_set.is_some() {
        return match unanimous(view) {
            Some(reported) => adopt(view, reported, plan),
            None => missing(view, plan, "the StatefulSet already exists"),
        };
    }
    if let Some(problem) = owned_resources::terminating_claim(view) {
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

/// Reports leftover PVCs that cannot safely be reused without their identity ConfigMap.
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
                "They hold data of DMQ cluster {id}. Recreate this resource with spec.clusterId: \
                 {id}"
            ),
            None => "They may hold data of an earlier quorum. Recreate this resource with that \
                 quorum's spec.clusterId (its brokers have the same ID)"
                .to_owned(),
        };
        return Some(format!(
            "found existing PVCs such as {claim}, but no ConfigMap {}. {whose}, or delete the \
             PVCs to start with an empty quorum",
            config_map(view)
        ));
    }
    (highest >= view.size.pods).then(|| {
        format!(
            "found PVC {claim}, so the previous quorum with this name had at least {} members, \
             but spec.replicas is {}. Increase spec.replicas to match, or delete the PVCs to \
             start with an empty quorum",
            highest + 1,
            view.size.pods
        )
    })
}

/// Returns one node's response if all nodes respond and agree on the cluster ID and incarnation.
fn unanimous<'a>(view: &View<'a>) -> Option<&'a QuorumResponse> {
    if !view.all_respond() {
        return None;
    }
    let mut reported = view
        .ordinals()
        .filter_map(|ordinal| view.member(ordinal))
        .map(|member| &member.quorum);
    let first = reported.next()?;
    reported
        .all(|other| other.cluster_id == first.cluster_id && other.incarnation == first.incarnation)
        .then_some(first)
}

/// Records the identity that the nodes already have.
fn adopt(view: &View<'_>, reported: &QuorumResponse, plan: &mut PlanBuilder) -> End {
    if let Some(wanted) = &view.spec().cluster_id
        && *wanted != reported.cluster_id
    {
        let message = format!(
            "spec.clusterId is {wanted}, but the pods belong to cluster {}",
            reported.cluster_id
        );
        plan.stall(Reason::ClusterIdMismatch, message);
        return BLOCKED;
    }
    write(
        view,
        reported.cluster_id.clone(),
        reported.incarnation.clone(),
        plan,
    )
}

/// Creates the ConfigMap. The next step waits until a reconcile has read it back.
pub(super) fn write(
    view: &View<'_>,
    cluster_id: String,
    incarnation: String,
    plan: &mut PlanBuilder,
) -> End {
    let message = format!("recording cluster ID {cluster_id}");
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
        "ConfigMap {} is missing, but {proof}. The operator will recreate it once a controller \
         is elected, and makes no changes until then. To start with an empty quorum instead, \
         delete this resource, its PVCs and ConfigMap {}",
        config_map(view),
        names::voters(view.name())
    );
    plan.stall(Reason::IdentityMissing, message);
    (Stage::Blocked, Requeue::Soon)
}

fn config_map(view: &View<'_>) -> String {
    names::identity(view.name())
}
