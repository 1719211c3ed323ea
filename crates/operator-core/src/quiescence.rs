//! Decides whether a quorum is at rest, in which case the operator stops polling the Kubernetes API
//! for it.

use crate::observed::{Observed, Source};
use crate::plan::{Action, Report, Requeue, Stage, plan};
use crate::report;

/// Whether a reconcile of this state would change nothing, and the quorum is waiting for nothing.
pub fn is_quiescent(observed: &Observed) -> bool {
    let plan = plan(observed);
    let stored = observed.cluster.status.as_ref();
    plan.requeue == Requeue::Idle
        && !has_problem(observed, &plan.report)
        && plan.actions.iter().all(|action| is_done(observed, action))
        && stored == Some(&report::status(observed, &plan, stored))
}

/// Whether anything is wrong. The fix may be a change that no watch reports, such as a new
/// StorageClass, the deletion of another owner's Service or the installation of cert-manager.
fn has_problem(observed: &Observed, report: &Report) -> bool {
    let is_steady = matches!(
        report.stage,
        Stage::Steady | Stage::Hibernated | Stage::Suspended
    );
    let mut ports = observed.security.ports.values();
    !is_steady
        || report.stalled.is_some()
        || report.progress.is_some()
        || !report.rejected.is_empty()
        || !observed.conflicts.is_empty()
        || observed.pods.values().any(|pod| !pod.ready)
        || ports.any(|port| matches!(port.source, Source::Given(Err(_))))
}

/// Whether the action only applies what has already been applied.
fn is_done(observed: &Observed, action: &Action) -> bool {
    let set = observed.stateful_set.as_ref();
    match action {
        Action::ApplyOwnedResources => true,
        Action::ApplyStatefulSet { replicas, .. } => {
            set.is_some_and(|set| set.applied && set.replicas == *replicas)
        }
        _ => false,
    }
}
