//! Volumes grow to the sizes that the spec asks for, one claim at a time. The quorum may be in trouble meanwhile, because a full disk
//! is repaired like that. Where a file system grows only at a restart, the pod counts as outdated, and a [`super::roll`] replaces it.
//!
//! Kubernetes lets no claim template change. So in the end the StatefulSet is deleted without its pods, and the next passes make it
//! again with the new sizes. How far that is, claims and StatefulSet say.

use dmq_crd::Reason;

use super::builder::PlanBuilder;
use super::operation::RunningOperation;
use super::types::{Action, Requeue};
use super::view::View;
use super::volume_sizes::{Asked, Progress, accepted, claims, is_less, progress};
use crate::observed::Claim;

/// Asks for the next claim to grow, if none is growing. Returns when the next pass begins.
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
                plan.wait(Reason::GrowingVolume, format!("{name} grows to {size}"));
                break;
            }
            Progress::WaitsForPod => {
                let message = format!("{name} grows to {size} when its pod starts again");
                plan.wait(Reason::GrowingVolume, message);
            }
            Progress::Stuck => {
                plan.stall(Reason::ResizeFailed, stuck(view, claim, size));
                // Another size may be one that the storage has.
                if is_less(size, &claim.size) || is_less(&claim.size, size) {
                    next.get_or_insert((claim, size));
                }
            }
        }
    }
    // A disruptive action comes last and alone.
    if let Some((claim, size)) = next.filter(|_| !plan.is_disruptive()) {
        let message = format!("{} grows from {} to {size}", claim.name, claim.size);
        plan.wait(Reason::GrowingVolume, message);
        plan.act(Action::GrowClaim {
            claim: claim.name.clone(),
            uid: claim.uid.clone(),
            size: size.to_owned(),
        });
    }
    match requeue {
        Requeue::Idle if plan.is_waiting() => Requeue::Soon,
        _ => requeue,
    }
}

/// Deletes the StatefulSet without its pods if its claim templates have older sizes than all claims. Returns whether that is due.
pub(super) fn renew_stateful_set(
    view: &View<'_>,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> bool {
    // A StatefulSet that would be held back could not be made again.
    let set = view.observed.stateful_set.as_ref();
    let Some(set) = set.filter(|set| set.applied && view.observed.missing.is_empty()) else {
        return false;
    };
    let is_old = |asked: &Asked<'_>| {
        let old = set.claim_sizes.get(asked.template);
        old.is_some_and(|old| is_less(old, asked.size))
    };
    let is_grown = |(ordinal, claim, size): (i32, &Claim, &str)| {
        progress(view, ordinal, claim, size) == Progress::Grown
    };
    if !accepted(view).iter().any(is_old) || !claims(view).into_iter().all(is_grown) {
        return false;
    }
    let message = "the StatefulSet is made again for volumes of the new size; its pods go on";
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
        "{} does not grow to {size}{cause}: remove the cause that kubectl -n {} describe pvc {} shows, or ask for a size that the \
         storage has",
        claim.name,
        view.observed.cluster.in_namespace(),
        claim.name,
    )
}
