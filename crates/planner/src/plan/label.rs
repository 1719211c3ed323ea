//! The label that the Service `<name>-controller` selects by. The old pod loses it before the new pod gets it.

use super::builder::PlanBuilder;
use super::types::Action;
use super::view::View;

/// Moves the label to the confirmed leader's pod. Without a confirmed leader it stays: the last leader redirects clients as soon
/// as it knows the next one.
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
