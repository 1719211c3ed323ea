//! Implements `spec.updateStrategy.maintenanceWindow`. Outside the window, a template change that
//! the user did not request is not even applied to the StatefulSet, so a pod that restarts for
//! another reason keeps its old template.

use dmq_crd::Reason;
use dmq_crd::names::annotation;
use jiff::SignedDuration;

use super::view::View;
use crate::desired;
use crate::observed::{Author, Problem};
use crate::schedule::Schedule;

/// Returns why the new template is postponed, if it is.
pub(super) fn postponed(view: &View<'_>) -> Option<Problem> {
    let window = view.strategy().maintenance_window.as_ref()?;
    let set = view.observed.stateful_set.as_ref();
    let set = set.filter(|_| view.is_initialized())?;
    // Scaling cannot wait, because it needs the StatefulSet to add or remove pods.
    if set.template_change != Some(Author::Operator) || set.replicas != view.size.pods {
        return None;
    }
    // Every step of a TLS change counts as requested by the user, including those in later
    // reconciles.
    if view.observed.security.template.unwrap_or_default() != super::protection(view.observed) {
        return None;
    }
    let schedule = Schedule::parse(&window.schedule).ok()?;
    let (now, length) = (
        view.observed.now,
        SignedDuration::from_mins(window.duration_minutes.into()),
    );
    let began = schedule.last(now);
    if began.is_some_and(|began| now.duration_since(began) < length) {
        return None;
    }
    let cluster = &view.observed.cluster;
    let message = format!(
        "the operator has a new pod template for version {}. The rolling update will start in \
         the next maintenance window, at {}. To start it now, run:\nkubectl -n {} annotate \
         --overwrite dmqmc/{} {}=\"$(date)\"",
        desired::version(cluster, &view.observed.settings),
        schedule.next(now)?,
        cluster.in_namespace(),
        view.name(),
        annotation::RESTARTED_AT,
    );
    Some(Problem::new(Reason::MaintenanceWindow, message))
}
