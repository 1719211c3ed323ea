//! Applies the owned resources on every reconcile, even while the quorum is degraded, because a
//! repair must not depend on a healthy quorum. Only a StatefulSet change that would cause harm is
//! held back.

use dmq_crd::Reason;

use super::builder::PlanBuilder;
use super::types::Action;
use super::view::View;
use super::{secrets, upgrade, volume_sizes, window};
use crate::observed::{Problem, StatefulSet};

/// Applies the owned resources and reports rejected spec changes.
pub(super) fn apply(view: &View<'_>, plan: &mut PlanBuilder) {
    let observed = view.observed;
    if !observed.token {
        plan.act(Action::CreateToken);
    }
    plan.act(Action::ApplyOwnedResources);
    if let Some(problem) = volume_sizes::rejected(view) {
        plan.reject(problem);
    }
    if let Some(problem) = upgrade::rejected(view) {
        plan.reject(problem);
        // A hibernated quorum resumes with its previous template.
        let replicas = view.size.pods;
        let set = observed.stateful_set.as_ref();
        if set.is_some_and(|set| set.replicas == 0 && !set.terminating) && replicas > 0 {
            plan.act(Action::ScaleStatefulSet { replicas });
        }
        return;
    }
    if let Some(why) = window::postponed(view) {
        plan.postpone(why);
        return;
    }
    if let Some(problem) = missing_secrets(view) {
        plan.wait_then_stall(view, problem);
        return;
    }
    // A new quorum never starts with weaker security than the spec requests.
    let is_new = observed.stateful_set.is_none() && observed.pods.is_empty();
    if let Some(problem) = secrets::missing_prerequisite(observed).filter(|_| is_new) {
        plan.wait_then_stall(view, problem);
        return;
    }
    match &observed.stateful_set {
        Some(set) if set.terminating => {
            let message = format!(
                "StatefulSet {} is terminating; it will be recreated once its finalizers have \
                 been removed",
                view.name()
            );
            let problem = Problem::new(Reason::StatefulSetTerminating, message);
            plan.wait_then_stall(view, problem);
        }
        // Pods orphaned by an earlier StatefulSet keep their terminating PVCs alive, so only wait
        // when there are no pods.
        None if observed.pods.is_empty() && terminating_claim(view).is_some() => {
            if let Some(problem) = terminating_claim(view) {
                plan.wait_then_stall(view, problem);
            }
        }
        _ => plan.act(Action::ApplyStatefulSet {
            replicas: view.size.pods,
            claim_sizes: volume_sizes::sizes(view),
        }),
    }
}

/// Applies the retention policy, even during hibernation, because the custom resource can be
/// deleted at any time. Volumes that may belong to another quorum are left alone.
pub(super) fn apply_retention(view: &View<'_>, plan: &mut PlanBuilder) {
    if view.observed.needs_retention && secrets::is_cluster_id_certain(view.observed) {
        plan.act(Action::ApplyRetention);
    }
}

/// Reports a terminating PVC left by an earlier custom resource. A new pod would bind its volume
/// and then lose it.
pub(super) fn terminating_claim(view: &View<'_>) -> Option<Problem> {
    let mut claims = view.observed.claims.values();
    let claim = claims.find(|claim| claim.terminating)?;
    let message = format!(
        "waiting for PVC {} to be deleted before creating pods. Deletion completes once no pod \
         uses it and its finalizers have been removed",
        claim.name
    );
    Some(Problem::new(Reason::ClaimsTerminating, message))
}

/// Whether the latest template is applied or deliberately held back. Either way, the StatefulSet's
/// current template determines which pods are outdated.
pub(super) fn is_template_settled(view: &View<'_>, set: &StatefulSet) -> bool {
    set.applied
        || upgrade::rejected(view).is_some()
        || window::postponed(view).is_some()
        || !view.observed.missing.is_empty()
}

/// Reports missing or incomplete Secrets referenced by the spec. Pods that need them would fail to
/// start.
pub(super) fn missing_secrets(view: &View<'_>) -> Option<Problem> {
    let all: Vec<String> = view
        .observed
        .missing
        .iter()
        .map(|(field, wrong)| format!("{field}: {wrong}"))
        .collect();
    (!all.is_empty()).then(|| Problem::new(Reason::SecretMissing, all.join("; ")))
}
