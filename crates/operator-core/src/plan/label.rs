//! Maintains the label that the `<name>-controller` Service selects on. It is removed from the old
//! pod before it is added to the new one.

use super::builder::PlanBuilder;
use super::types::Action;
use super::view::View;

/// Moves the label to the confirmed leader's pod. Without a confirmed leader the label stays where
/// it is, because the previous leader redirects clients as soon as it learns of its successor.
pub(super) fn follow_the_leader(view: &View<'_>, plan: &mut PlanBuilder) {
    let Some(leader) = &view.observed.leader else {
        return;
    };
    let Some(pod) = view.pod(leader.ordinal()) else {
        return;
    };
    let others: Vec<String> = view
        .observed
        .pods
        .values()
        .filter(|other| other.labelled_controller && other.uid != pod.uid)
        .map(|other| other.name.clone())
        .collect();
    if !others.is_empty() {
        plan.act(Action::UnlabelController { pods: others });
    }
    if !pod.labelled_controller {
        plan.act(Action::LabelController {
            pod: pod.name.clone(),
            uid: pod.uid.clone(),
        });
    }
}
