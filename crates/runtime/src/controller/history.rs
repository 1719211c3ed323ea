//! Records the events of the quorum itself, which change no row: elections, new incarnations, and
//! lost and returning members.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dmq_metadata::events::{EventKind, EventSubject, Evidence, History};
use dmq_metadata::{Command, FeatureLevel, MemberId, NodeId, RecordEvent, Scope};
use dmq_replica::{INDEX_GAP, Status};
use dmq_settings::quorum::MemberState;

use super::Tenure;
use crate::handle::HandleError;
use crate::health::Health;
use crate::status::member_state;

const INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn run(tenure: Tenure, health: Arc<Health>) {
    // A new quorum gets its level just after its first election. If the level is raised later in a
    // tenure, the election predates the history.
    let level = tenure.handle.status().feature_level;
    let is_elected = level == FeatureLevel::ZERO || level >= FeatureLevel::EVENTS;
    let mut statuses = tenure.handle.watch_status();
    let has_level = statuses.wait_for(|it| it.feature_level >= FeatureLevel::EVENTS);
    if has_level.await.is_err() {
        return;
    }
    while let Err(error) = follow(&tenure, &health, is_elected).await {
        tracing::debug!(%error, "failed to record an event; retrying");
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Starts from the history, so that neither a retry nor a failover records anything twice.
async fn follow(tenure: &Tenure, health: &Health, is_elected: bool) -> Result<(), HandleError> {
    let handle = &tenure.handle;
    let history = handle.view().image.history().clone();
    let events = is_elected.then(|| of_election(&handle.status(), &history));
    for (event, text) in events.into_iter().flatten() {
        let subject = event.subject.clone();
        let evidence = vec![Evidence { subject, text }];
        tenure
            .commit_with(Command::RecordEvent(event), evidence)
            .await?;
    }
    let mut recorded = lost_members(&history);
    drop(history);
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
fn of_election(status: &Status, history: &History) -> Vec<(RecordEvent, String)> {
    let incarnation = status.identity.incarnation;
    let node = status.node();
    let voters = status.configuration.1.voters.iter();
    let voters: Vec<String> = voters.map(|voter| voter.node.to_string()).collect();
    let restored = RecordEvent {
        kind: EventKind::IncarnationStarted,
        subject: EventSubject::Cluster,
        message: "the state comes from a recovery, restore, rebuild or import".to_owned(),
    };
    let elected = RecordEvent {
        kind: EventKind::ControllerElected,
        subject: EventSubject::member(node),
        message: format!(
            "node {node} became the controller of voters {}",
            voters.join(", ")
        ),
    };
    // Each incarnation starts one gap later, so this one is older than a history that starts in it.
    let start = history.oldest(EventKind::FeatureLevelRaised);
    let generation = status.applied.index.0 / INDEX_GAP;
    let is_older = start.is_some_and(|start| start.id.index.0 / INDEX_GAP == generation);
    let is_restored = incarnation.number > 1 && !is_older;
    let restored = is_restored.then(|| (restored, format!("incarnation {incarnation}")));
    let elected = (elected, format!("term {}", status.term));
    let is_new = |(event, evidence): &(RecordEvent, String)| {
        let latest = history.latest(event.kind);
        latest.is_none_or(|latest| latest.evidence != *evidence)
    };
    restored
        .into_iter()
        .chain([elected])
        .filter(is_new)
        .collect()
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
