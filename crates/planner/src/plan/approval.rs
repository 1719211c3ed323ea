//! `spec.updateStrategy.type: Supervised`: one pod gets the new template, and the others get it after an approval.

use dmq_crd::names::annotation;
use dmq_crd::{Reason, UpdateType};

use super::blocked::Blocked;
use super::view::View;

/// Whether the next pod may be replaced. The pods that have the new template are healthy.
pub(super) fn given(view: &View<'_>) -> Result<(), Blocked> {
    let is_supervised = view.strategy().type_ == UpdateType::Supervised;
    let Some(revision) = view.target.filter(|_| is_supervised) else {
        return Ok(());
    };
    let mut updated = view.pods().filter(|(_, pod)| !view.is_outdated(pod));
    let Some((_, first)) = updated.next() else {
        return Ok(());
    };
    if is_approved(view, revision) || is_taken_back(view) {
        return Ok(());
    }
    let message = format!(
        "pod {} has the new template and is healthy. Look whether it works as you expect. Then run this command, which lets the other \
         pods follow, or take the change back:\n\
         kubectl -n {} annotate --overwrite dmqmc/{} {}={revision}",
        first.name,
        view.observed.cluster.in_namespace(),
        view.name(),
        annotation::APPROVED_REVISION,
    );
    Err(Blocked::stop(Reason::ApprovalRequired, message))
}

/// An approval is for one revision, so a later change needs another one.
fn is_approved(view: &View<'_>, revision: &str) -> bool {
    let text = view.observed.cluster.request(annotation::APPROVED_REVISION);
    text.is_some_and(|text| text.eq_ignore_ascii_case(revision))
}

/// The pods get the template back that they had before the roll.
pub(super) fn is_taken_back(view: &View<'_>) -> bool {
    let status = view.observed.cluster.status.as_ref();
    let before = status.and_then(|status| status.current_revision.as_deref());
    before.is_some() && before == view.target
}
