//! Records the events of the quorum itself, which change no row: elections, new incarnations, and
//! lost and returning members.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dmq_controller::incarnation;
use dmq_metadata::events::{EventKind, EventSubject, Evidence, History};
use dmq_metadata::{Command, Image, MemberId, NodeId, RecordEvent, Scope};
use dmq_replica::Status;
use dmq_settings::quorum::MemberState;

use super::Tenure;
use crate::handle::HandleError;
use crate::health::Health;
use crate::status::member_state;

const INTERVAL: Duration = Duration::from_millis(500);

/// `survivor` is this node, if a forced recovery has created its data directory.
pub(super) async fn run(tenure: Tenure, health: Arc<Health>, survivor: Option<NodeId>) {
    while let Err(error) = follow(&tenure, &health, survivor).await {
        tracing::debug!(%error, "failed to record an event; retrying");
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Starts from the history, so that neither a retry nor a failover records anything twice.
async fn follow(
    tenure: &Tenure,
    health: &Health,
    survivor: Option<NodeId>,
) -> Result<(), HandleError> {
    let handle = &tenure.handle;
    let view = handle.view();
    let events = of_election(&handle.status(), &view.image, survivor);
    let mut recorded = lost_members(view.image.history());
    drop(view);
    for (event, text) in events {
        let subject = event.subject.clone();
        let evidence = vec![Evidence { subject, text }];
        tenure
            .commit_with(Command::RecordEvent(event), evidence)
            .await?;
    }
    loop {
        tokio::time::sleep(INTERVAL).await;
        let status = handle.status();
        let lost = health.lost_members();
        // While it is replaced, a node is both a dead voter and a live observer.
        let is_up = |member: &MemberId| member_state(&status, *member, false) != MemberState::Down;
        let up: BTreeSet<NodeId> = status.members().filter(is_up).map(|it| it.node).collect();
        for MemberId { node, .. } in status.members() {
            let is_down = !up.contains(&node);
            let (kind, what) = if is_down && lost.contains(&node.0) && recorded.insert(node) {
                (EventKind::MemberLost, "stopped responding")
            } else if !is_down && recorded.remove(&node) {
                (EventKind::MemberReturned, "is responding again")
            } else {
                continue;
            };
            let event = RecordEvent {
                kind,
                subject: EventSubject::member(node),
                message: format!("node {node} {what}"),
            };
            tenure.commit(Command::RecordEvent(event)).await?;
        }
    }
}

/// Returns the events with which a tenure starts, and the evidence that identifies each.
fn of_election(
    status: &Status,
    image: &Image,
    survivor: Option<NodeId>,
) -> Vec<(RecordEvent, String)> {
    let incarnation = status.identity.incarnation;
    let node = status.node();
    let voters = status.configuration.1.voters.iter();
    let voters: Vec<String> = voters.map(|voter| voter.node.to_string()).collect();
    let elected = RecordEvent {
        kind: EventKind::ControllerElected,
        subject: EventSubject::member(node),
        message: format!(
            "node {node} became the controller of voters {}",
            voters.join(", ")
        ),
    };
    let restored = (incarnation.number > 1).then(|| incarnation::events(image, survivor));
    let restored = restored.into_iter().flatten();
    let restored = restored.map(|event| (event, format!("incarnation {incarnation}")));
    let elected = (elected, format!("term {}", status.term));
    let is_new = |(new, evidence): &(RecordEvent, String)| {
        let mut recorded = image.history().newest_first(new.kind);
        !recorded.any(|old| old.subject == new.subject && old.evidence == *evidence)
    };
    restored.chain([elected]).filter(is_new).collect()
}

fn lost_members(history: &History) -> BTreeSet<NodeId> {
    let mut lost = BTreeSet::new();
    for event in history.range(..) {
        match (event.kind, &event.subject) {
            (EventKind::MemberLost, EventSubject::Scope(Scope::Controller(node))) => {
                lost.insert(*node);
            }
            (EventKind::MemberReturned, EventSubject::Scope(Scope::Controller(node))) => {
                lost.remove(node);
            }
            _ => {}
        }
    }
    lost
}
