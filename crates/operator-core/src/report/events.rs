//! Derives Kubernetes events from status changes and completed actions, one event per change.

mod actions;

use dmq_crd::DmqMetadataClusterStatus as Status;
use dmq_crd::condition::{
    BROKERS_SERVED, CERTIFICATES_VALID, PROJECTION_HEALTHY, QUORUM_HEALTHY, SPREAD, STALLED,
    UP_TO_DATE,
};
use dmq_crd::status::{OperationType, Phase};
use dmq_crd::{Reason, names};

use self::actions::{is_replacing, of_action, of_members, of_recovery};
use super::text;
use crate::plan::{Action, Plan, SecretChange, Stage};

/// Maximum length of an event note in bytes, slightly below the API server's limit.
pub const NOTE_MAX: usize = 1_000;

/// An event to publish on the custom resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventNote {
    /// Whether the event type is `Warning` rather than `Normal`.
    pub is_warning: bool,
    pub reason: Reason,
    /// The message, at most [`NOTE_MAX`] bytes long.
    pub note: String,
    /// The related pod, if any.
    pub pod: Option<String>,
}

impl EventNote {
    /// Creates a `Normal` event from the first line of `note`. Later lines are shell commands,
    /// which appear only in the status.
    pub fn normal(reason: Reason, note: &str) -> Self {
        let note = note.lines().next().unwrap_or_default();
        Self {
            is_warning: false,
            reason,
            note: text::cut(&text::tidy(note), NOTE_MAX),
            pod: None,
        }
    }

    pub(crate) fn warning(reason: Reason, note: &str) -> Self {
        Self {
            is_warning: true,
            ..Self::normal(reason, note)
        }
    }

    fn about(self, pod: &str) -> Self {
        Self {
            pod: Some(pod.to_owned()),
            ..self
        }
    }
}

/// Returns the events for one reconcile of the resource `name`. `last` is the stored status, `next`
/// is its replacement, and `done` lists the actions that succeeded.
pub fn events(
    name: &str,
    last: Option<&Status>,
    next: &Status,
    plan: &Plan,
    done: &[Action],
) -> Vec<EventNote> {
    let nothing = Status::default();
    let last = last.unwrap_or(&nothing);
    let mut notes = Vec::new();
    notes.extend(done.iter().filter_map(|action| of_action(name, action)));
    notes.extend(done.iter().filter_map(|action| of_recovery(name, action)));
    let replaces = is_replacing(last, done);
    notes.extend(
        done.iter()
            .flat_map(|action| of_members(name, action, replaces)),
    );
    notes.extend(of_leader(last, next));
    notes.extend(of_roll(last, next));
    notes.extend(of_problems(last, plan));
    notes.extend(of_ignored_request(last, next));
    // Skip health events until the quorum has been up at least once.
    if last.current_revision.is_some() {
        notes.extend(of_quorum(last, next, plan));
        notes.extend(of_projection(last, next));
        notes.extend(of_spread(last, next));
        notes.extend(done.iter().filter_map(of_renewal));
    }
    notes.extend(of_certificates(last, next));
    notes.extend(of_hold(last, next));
    notes
}

fn of_leader(last: &Status, next: &Status) -> Option<EventNote> {
    match (&last.leader, &next.leader) {
        (Some(old), None) => {
            // Losing the leader is expected during hibernation or a leadership transfer.
            let operation = next.operation.as_ref();
            let is_wanted = next.phase == Some(Phase::Hibernated);
            if is_wanted
                || operation.is_some_and(|one| one.type_ == OperationType::TransferLeadership)
            {
                return None;
            }
            let term = last.term.unwrap_or_default();
            let note = format!(
                "{} is no longer the leader (term {term}), and no new leader has been elected yet",
                old.pod_name
            );
            Some(EventNote::warning(Reason::LeaderLost, &note).about(&old.pod_name))
        }
        (old, Some(new))
            if last.term != next.term || old.as_ref().is_some_and(|old| old.id != new.id) =>
        {
            let term = next.term.unwrap_or_default();
            let before = match (old, last.term) {
                (Some(old), Some(term)) => format!(" (previously {} in term {term})", old.pod_name),
                (None, Some(term)) => format!(" (the previous term was {term})"),
                _ => String::new(),
            };
            let note = format!("{} became leader in term {term}{before}", new.pod_name);
            Some(EventNote::normal(Reason::LeaderChanged, &note).about(&new.pod_name))
        }
        _ => None,
    }
}

fn of_roll(last: &Status, next: &Status) -> Vec<EventNote> {
    let mut notes = Vec::new();
    if let (Some(old), Some(new)) = (&last.update_revision, &next.update_revision)
        && old != new
        && next.phase != Some(Phase::Recovering)
    {
        // After a revert, the current revision equals the new one, so report the abandoned revision
        // as the starting point.
        let current = next.current_revision.as_ref();
        let note = format!(
            "Restarting pods one at a time, the controller last, to update from revision {} to \
             {new}",
            current.filter(|current| *current != new).unwrap_or(old)
        );
        notes.push(EventNote::normal(Reason::RollingUpdateStarted, &note));
    }
    let was_rolling = last.condition(UP_TO_DATE).is_some_and(|before| {
        let reason = Reason::from(before.reason.as_str());
        before.status == "False" && matches!(reason, Reason::RollingUpdate | Reason::RollPaused)
    });
    // Topic policies may still wait for the feature level, which is raised afterwards.
    let has_rolled = next.condition(UP_TO_DATE).is_some_and(|now| {
        now.status == "True" || now.reason == Reason::TopicPoliciesPending.as_str()
    });
    if was_rolling && has_rolled {
        let revision = next.update_revision.as_deref().unwrap_or_default();
        let note = format!("All pods are on revision {revision}");
        notes.push(EventNote::normal(Reason::RollingUpdateCompleted, &note));
    }
    notes
}

/// Returns a warning for each blocking problem that the stored status does not already mention.
fn of_problems(last: &Status, plan: &Plan) -> Vec<EventNote> {
    let report = &plan.report;
    let stalled = report.stalled.as_ref();
    let rejected = report.rejected.iter();
    let rejected = rejected.filter(|one| Some(*one) != stalled);
    let known = last.condition(STALLED);
    let known = text::dedup_key(known.map_or("", |known| known.message.as_str()));
    stalled
        .into_iter()
        .chain(rejected)
        .filter(|problem| !known.contains(&text::dedup_key(&text::tidy(&problem.message))))
        .map(|problem| {
            let reason = match &problem.reason {
                Reason::RollPaused => Reason::RollingUpdatePaused,
                other => other.clone(),
            };
            EventNote::warning(reason, &problem.message)
        })
        .collect()
}

/// Returns a warning if a new resource came with a replacement request.
fn of_ignored_request(last: &Status, next: &Status) -> Option<EventNote> {
    let request = next.replacement.as_ref()?;
    let note = format!(
        "Not replacing the member in pod {}: this resource was created with the annotation {}, so \
         the request may already have run. To replace the member, remove the annotation and set \
         it again",
        request.pod_name,
        names::annotation::REPLACE
    );
    let is_new = request.directory_id.is_empty() && last.replacement.is_none();
    is_new.then(|| EventNote::warning(Reason::ReplaceRejected, &note))
}

/// Returns an event when the quorum loses or regains its fault tolerance. Restarts that the
/// operator initiates are not reported.
fn of_quorum(last: &Status, next: &Status, plan: &Plan) -> Option<EventNote> {
    let was_lost = last.phase == Some(Phase::QuorumLost) && last.leader.is_none();
    let note = message(next, QUORUM_HEALTHY);
    if was_lost && next.leader.is_some() {
        let note = format!("The quorum is available again. {note}");
        return Some(EventNote::normal(Reason::QuorumRecovered, &note));
    }
    let is_ours = matches!(
        plan.report.stage,
        Stage::Rolling | Stage::Replacing | Stage::Hibernated
    );
    if is_ours || last.phase == Some(Phase::Updating) {
        return None;
    }
    // When all pods start together, as after hibernation, the election precedes their readiness.
    let is_starting = last.leader.is_none() && next.healthy_voters < next.quorum_size;
    match (is_at_risk(last), is_at_risk(next)) {
        (false, true) if !is_starting => Some(EventNote::warning(Reason::QuorumAtRisk, note)),
        (true, false) if next.leader.is_some() => {
            Some(EventNote::normal(Reason::QuorumRecovered, note))
        }
        _ => None,
    }
}

/// Whether a multi-voter quorum is available but cannot tolerate another failure.
fn is_at_risk(status: &Status) -> bool {
    status.leader.is_some()
        && status.voters.is_some_and(|voters| voters > 1)
        && status.failures_tolerated == Some(0)
}

fn of_projection(last: &Status, next: &Status) -> Option<EventNote> {
    let status = |of: &Status| {
        of.condition(PROJECTION_HEALTHY)
            .map(|one| one.status.clone())
    };
    let (before, now) = (status(last), status(next));
    if before == now {
        return None;
    }
    let note = message(next, PROJECTION_HEALTHY);
    match (before.as_deref(), now.as_deref()) {
        (_, Some("False")) => Some(EventNote::warning(Reason::ProjectionUnhealthy, note)),
        (Some("False"), Some("True")) => Some(EventNote::normal(Reason::ProjectionRecovered, note)),
        _ => None,
    }
}

fn of_spread(last: &Status, next: &Status) -> Option<EventNote> {
    let is_colocated = |of: &Status| {
        of.condition(SPREAD)
            .is_some_and(|one| one.status == "False")
    };
    let is_new = is_colocated(next) && !is_colocated(last);
    is_new.then(|| EventNote::warning(Reason::SharedMachine, message(next, SPREAD)))
}

fn of_renewal(action: &Action) -> Option<EventNote> {
    let Action::ChangeSecret(SecretChange::Issue(port, _)) = action else {
        return None;
    };
    let note = format!("Rotated the certificate for {port}");
    Some(EventNote::normal(Reason::CertificateRotated, &note))
}

/// Returns a warning if the certificates need attention and the message has changed since the
/// stored status.
fn of_certificates(last: &Status, next: &Status) -> Option<EventNote> {
    let now = next.condition(CERTIFICATES_VALID)?;
    let reason = Reason::from(now.reason.as_str());
    let needs_user = now.status == "False" || reason == Reason::CertificateExpiring;
    let is_new = now.message != message(last, CERTIFICATES_VALID);
    (needs_user && is_new).then(|| EventNote::warning(reason, &now.message))
}

/// Returns a warning when the controller starts to hold Kafka brokers.
fn of_hold(last: &Status, next: &Status) -> Option<EventNote> {
    let now = next.condition(BROKERS_SERVED)?;
    let is_new = now.status == "False" && now.message != message(last, BROKERS_SERVED);
    is_new.then(|| EventNote::warning(Reason::from(now.reason.as_str()), &now.message))
}

fn message<'a>(status: &'a Status, type_: &str) -> &'a str {
    let condition = status.condition(type_);
    condition.map_or("", |condition| condition.message.as_str())
}
