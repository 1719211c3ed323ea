//! `spec.updateStrategy.maintenanceWindow`. Outside of it, a pod template that the user did not ask for is not even applied: a pod
//! that stops for another reason comes back with the template that it had.

use dmq_crd::Reason;
use dmq_crd::names::annotation;
use jiff::SignedDuration;

use super::view::View;
use crate::desired;
use crate::observed::{Author, Problem};
use crate::schedule::Schedule;

/// Why the new template waits, if it does.
pub(super) fn postponed(view: &View<'_>) -> Option<Problem> {
    let window = view.strategy().maintenance_window.as_ref()?;
    let set = view.observed.stateful_set.as_ref();
    let set = set.filter(|_| view.is_initialized())?;
    // Pods that come or go for a change of the voters need the StatefulSet at once.
    if set.template_change != Some(Author::Operator) || set.replicas != view.size.pods {
        return None;
    }
    // The user asked for every step of a change of TLS, also for those that follow in later passes.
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
        "the operator has a new template for the pods, for version {}. It replaces the pods in the next maintenance window, which \
         begins at {}. This command begins now:\n\
         kubectl -n {} annotate --overwrite dmqmc/{} {}=\"$(date)\"",
        desired::version(cluster, &view.observed.settings),
        schedule.next(now)?,
        cluster.in_namespace(),
        view.name(),
        annotation::RESTARTED_AT,
    );
    Some(Problem::new(Reason::MaintenanceWindow, message))
}
