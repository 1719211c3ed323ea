//! The children. Every pass applies them, also while the quorum is in trouble, because a repair must not wait for a healthy
//! quorum. Only a StatefulSet that would do harm is held back.

use dmq_crd::Reason;

use super::builder::PlanBuilder;
use super::types::Action;
use super::view::View;
use super::{secrets, upgrade, volume_sizes, window};
use crate::observed::{Problem, StatefulSet};

/// Applies the children, and reports the changes of the spec that are refused.
pub(super) fn apply(view: &View<'_>, plan: &mut PlanBuilder) {
    let observed = view.observed;
    if !observed.token {
        plan.act(Action::CreateToken);
    }
    plan.act(Action::ApplyChildren);
    if let Some(problem) = volume_sizes::refused(view) {
        plan.reject(problem);
    }
    if let Some(problem) = upgrade::refused(view) {
        plan.reject(problem);
        // A quorum that hibernated comes back with the template that it had.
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
    // A new quorum never starts with less protection than the spec asks for.
    let is_new = observed.stateful_set.is_none() && observed.pods.is_empty();
    if let Some(problem) = secrets::lacking(observed).filter(|_| is_new) {
        plan.wait_then_stall(view, problem);
        return;
    }
    match &observed.stateful_set {
        Some(set) if set.terminating => {
            let message = format!(
                "StatefulSet {} is being deleted, and the operator creates it again after that. It goes when its finalizers are removed",
                view.name()
            );
            let problem = Problem::new(Reason::StatefulSetTerminating, message);
            plan.wait_then_stall(view, problem);
        }
        // Pods that are left from an earlier StatefulSet keep such claims until they have one again.
        None if observed.pods.is_empty() && leaving_claim(view).is_some() => {
            if let Some(problem) = leaving_claim(view) {
                plan.wait_then_stall(view, problem);
            }
        }
        _ => plan.act(Action::ApplyStatefulSet {
            replicas: view.size.pods,
            claim_sizes: volume_sizes::sizes(view),
        }),
    }
}

/// A claim of an earlier object that is being deleted. A new pod would get its volume, and lose it.
pub(super) fn leaving_claim(view: &View<'_>) -> Option<Problem> {
    let mut claims = view.observed.claims.values();
    let claim = claims.find(|claim| claim.terminating)?;
    let message = format!(
        "claim {} is being deleted, and the pods are created after that. It goes when no pod uses it and its finalizers are removed",
        claim.name
    );
    Some(Problem::new(Reason::ClaimsTerminating, message))
}

/// The newest template is in place, or the operator holds it back on purpose. Either way pods are outdated or not by the present
/// one.
pub(super) fn is_template_settled(view: &View<'_>, set: &StatefulSet) -> bool {
    set.applied
        || upgrade::refused(view).is_some()
        || window::postponed(view).is_some()
        || !view.observed.missing.is_empty()
}

/// Secrets that the spec names and that are missing or incomplete: pods that need them would not start.
pub(super) fn missing_secrets(view: &View<'_>) -> Option<Problem> {
    let all: Vec<String> = view
        .observed
        .missing
        .iter()
        .map(|(field, wrong)| format!("{field}: {wrong}"))
        .collect();
    (!all.is_empty()).then(|| Problem::new(Reason::SecretMissing, all.join("; ")))
}
