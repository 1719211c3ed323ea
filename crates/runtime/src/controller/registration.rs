//! Records each member's address and supported feature levels in the log (KIP-919).

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_metadata::{
    Command, ControllerRegistration, FeatureLevel, Image, MemberId, RegisterController,
};

use super::Tenure;
use crate::status::{PublishedStatus, has_confirmed};

/// Delay before retrying a failed registration.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Keeps the registrations up to date.
pub async fn run(tenure: Tenure) {
    let handle = &tenure.handle;
    let mut statuses = handle.watch_status();
    statuses.mark_changed();
    while statuses.changed().await.is_ok() {
        for register in due(&handle.status(), &handle.view().image) {
            let node = register.node_id.0;
            if let Err(error) = tenure.commit(Command::RegisterController(register)).await {
                tracing::info!(node, %error, "failed to register a member; retrying");
                tokio::time::sleep(RETRY_DELAY).await;
                break;
            }
        }
    }
}

/// Returns the latest known registration of a member. What the member reported is used only if it
/// has responded in this term, because an earlier report may be older than the stored registration.
pub fn known(
    status: &PublishedStatus,
    image: &Image,
    member: MemberId,
) -> Option<ControllerRegistration> {
    let has_responded = status.progress(member).is_some_and(has_confirmed);
    let is_current = has_responded || member == status.identity.member;
    reported(status, member).filter(|_| is_current).or_else(|| {
        let stored = ControllerRegistration::of(image, member.node);
        stored.filter(|stored| stored.directory_id == member.directory)
    })
}

/// Returns the commands that bring the stored registrations in line with the known members. A node
/// whose disk was replaced is briefly two members; the observer is listed last, so its registration
/// wins.
pub fn due(status: &PublishedStatus, image: &Image) -> Vec<RegisterController> {
    let mut wanted: BTreeMap<_, _> = image.controllers().map(|node| (node, None)).collect();
    for member in status.members() {
        wanted.extend(known(status, image, member).map(|known| (member.node, Some(known))));
    }
    wanted
        .into_iter()
        .filter(|(node, wanted)| *wanted != ControllerRegistration::of(image, *node))
        .map(|(node_id, registration)| RegisterController {
            node_id,
            registration,
        })
        .filter(|register| {
            Command::RegisterController(register.clone())
                .check()
                .is_ok()
        })
        .collect()
}

/// Returns the registration that the member has reported since this node started.
fn reported(status: &PublishedStatus, member: MemberId) -> Option<ControllerRegistration> {
    let row = status.rows.iter().find(|row| row.member == member)?;
    Some(ControllerRegistration {
        directory_id: member.directory,
        url: status.contacts.get(&member)?.url.clone()?,
        level_min: row.features.0.max(FeatureLevel::MIN),
        level_max: row.features.1,
    })
}
