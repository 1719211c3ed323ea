//! Expands volumes to the requested sizes, one PVC at a time. This also runs while the quorum is
//! degraded, because it is how a full disk is fixed. If a file system can only be resized offline,
//! its pod is treated as outdated and restarted by [`super::rolling_update`]. A storage driver that
//! expands only detached volumes needs the quorum to hibernate, because a restart is too short.
//!
//! Volume claim templates are immutable, so the last step deletes the StatefulSet, orphaning its
//! pods, and later reconciles recreate it with the new sizes. Progress is derived from the PVCs and
//! the StatefulSet.

use dmq_crd::Reason;

use super::builder::PlanBuilder;
use super::identity;
use super::operation::RunningOperation;
use super::types::{Action, Requeue};
use super::view::View;
use super::volume_sizes::{Progress, RequestedSize, accepted, claims, is_less, progress};
use crate::observed::Claim;

/// Expands the next PVC unless one is already expanding. Returns when to reconcile next.
pub(super) fn grow(view: &View<'_>, plan: &mut PlanBuilder, requeue: Requeue) -> Requeue {
    let mut next = None;
    for (ordinal, claim, size) in claims(view) {
        let name = &claim.name;
        match progress(view, ordinal, claim, size) {
            Progress::Grown => {}
            Progress::Small => {
                next.get_or_insert((claim, size));
            }
            Progress::Growing => {
                next = None;
                plan.wait(
                    Reason::GrowingVolume,
                    format!("expanding PVC {name} to {size}"),
                );
                break;
            }
            Progress::WaitsForPod => {
                let message = format!("PVC {name} will expand to {size} when its pod restarts");
                plan.wait(Reason::GrowingVolume, message);
            }
            Progress::Stuck => {
                plan.stall(Reason::ResizeFailed, stuck(view, claim, size));
                // The storage backend may be able to provide a different size.
                if is_less(size, &claim.size) || is_less(&claim.size, size) {
                    next.get_or_insert((claim, size));
                }
            }
        }
    }
    // No action may follow a disruptive one.
    if let Some((claim, size)) = next.filter(|_| !plan.is_disruptive()) {
        let message = format!("expanding PVC {} from {} to {size}", claim.name, claim.size);
        plan.wait(Reason::GrowingVolume, message);
        plan.act(request(claim, size));
    }
    match requeue {
        Requeue::Idle if plan.is_waiting() => Requeue::Soon,
        _ => requeue,
    }
}

/// Requests all expansions at once when a hibernating quorum has stopped. They are not awaited,
/// because a file system is only resized when a pod mounts it. Hibernation precedes the identity
/// check, so the PVCs may be those of another quorum.
pub(super) fn grow_detached(view: &View<'_>, plan: &mut PlanBuilder) {
    if !view.observed.pods.is_empty() || plan.is_disruptive() || !identity::owns_volumes(view) {
        return;
    }
    for (_, claim, size) in claims(view) {
        if is_less(&claim.size, size) {
            plan.act(request(claim, size));
        }
    }
}

fn request(claim: &Claim, size: &str) -> Action {
    Action::GrowClaim {
        claim: claim.name.clone(),
        uid: claim.uid.clone(),
        size: size.to_owned(),
    }
}

/// Deletes the StatefulSet, orphaning its pods, once all PVCs have outgrown its volume claim
/// templates. Returns whether that step is due.
pub(super) fn recreate_stateful_set(
    view: &View<'_>,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> bool {
    // A StatefulSet that is being held back could not be recreated.
    let set = view.observed.stateful_set.as_ref();
    let Some(set) = set.filter(|set| set.applied && view.observed.missing.is_empty()) else {
        return false;
    };
    let is_old = |asked: &RequestedSize<'_>| {
        let old = set.claim_sizes.get(asked.template);
        old.is_some_and(|old| is_less(old, asked.size))
    };
    let is_grown = |(ordinal, claim, size): (i32, &Claim, &str)| {
        progress(view, ordinal, claim, size) == Progress::Grown
    };
    if !accepted(view).iter().any(is_old) || !claims(view).into_iter().all(is_grown) {
        return false;
    }
    let message = "recreating the StatefulSet with the new volume size; its pods keep running";
    plan.wait(Reason::GrowingVolume, message);
    if matches!(running, RunningOperation::None) {
        plan.act(Action::DeleteStatefulSet {
            uid: set.uid.clone(),
        });
    }
    true
}

fn stuck(view: &View<'_>, claim: &Claim, size: &str) -> String {
    let cause = claim.growth.error.as_deref();
    let cause = cause.map_or_else(String::new, |cause| format!(" ({cause})"));
    format!(
        "failed to expand PVC {} to {size}{cause}. Run kubectl -n {} describe pvc {} to find the \
         cause. If the storage driver expands only detached volumes, set spec.hibernate to true \
         until it has finished. If it lacks the space, request a smaller size, which requires \
         Kubernetes 1.32 or later",
        claim.name,
        view.observed.cluster.in_namespace(),
        claim.name,
    )
}
