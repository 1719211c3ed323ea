//! Supervised updates (`spec.updateStrategy.type: Supervised`). One pod is updated first, and the
//! rest wait for approval.

use dmq_crd::names::annotation;
use dmq_crd::{Reason, UpdateType};

use super::blocked::Blocked;
use super::view::View;

/// Checks whether the next pod may be updated. Assumes that all updated pods are healthy.
pub(super) fn check(view: &View<'_>) -> Result<(), Blocked> {
    let is_supervised = view.strategy().type_ == UpdateType::Supervised;
    let Some(revision) = view.target.filter(|_| is_supervised) else {
        return Ok(());
    };
    let mut updated = view.pods().filter(|(_, pod)| !view.is_outdated(pod));
    let Some((_, first)) = updated.next() else {
        return Ok(());
    };
    if is_approved(view, revision) || is_rollback(view) {
        return Ok(());
    }
    let message = format!(
        "pod {} is updated and healthy. Verify that it works as expected, then either revert the \
         change or approve the update of the remaining pods:\nkubectl -n {} annotate --overwrite \
         dmqmc/{} {}={revision}",
        first.name,
        view.observed.cluster.in_namespace(),
        view.name(),
        annotation::APPROVED_REVISION,
    );
    Err(Blocked::stop(Reason::ApprovalRequired, message))
}

/// Whether this revision is approved. An approval does not carry over to later revisions.
fn is_approved(view: &View<'_>, revision: &str) -> bool {
    let text = view.observed.cluster.request(annotation::APPROVED_REVISION);
    text.is_some_and(|text| text.eq_ignore_ascii_case(revision))
}

/// Whether the pods are being rolled back to the template they had before the update.
pub(super) fn is_rollback(view: &View<'_>) -> bool {
    let status = view.observed.cluster.status.as_ref();
    let before = status.and_then(|status| status.current_revision.as_deref());
    before.is_some() && before == view.target
}
