//! Events: what changed between the stored status and the next one, and what the operator did. Each change gives one Event.

use dmq_crd::DmqMetadataClusterStatus as Status;
use dmq_crd::condition::{
    CERTIFICATES_VALID, PROJECTION_HEALTHY, QUORUM_HEALTHY, SPREAD, STALLED, UP_TO_DATE,
};
use dmq_crd::status::{Operation, OperationType, Phase};
use dmq_crd::{Reason, names};

use super::text;
use crate::plan::{Action, MemberChange, Plan, SecretChange, Stage};

/// Longest note in bytes. The API server takes a little more.
pub const NOTE_MAX: usize = 1_000;

/// An Event on the object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventNote {
    /// Its type is `Warning`, not `Normal`.
    pub is_warning: bool,
    /// One word.
    pub reason: Reason,
    /// A sentence of at most [`NOTE_MAX`] bytes.
    pub note: String,
    /// The pod that the Event is also about.
    pub pod: Option<String>,
}

impl EventNote {
    /// Only the first line becomes the note: lines for a shell are in the status.
    fn normal(reason: Reason, note: &str) -> Self {
        let note = note.lines().next().unwrap_or_default();
        Self {
            is_warning: false,
            reason,
            note: text::cut(&text::tidy(note), NOTE_MAX),
            pod: None,
        }
    }

    fn warning(reason: Reason, note: &str) -> Self {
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

/// The Events of a pass over the object `name`. `last` is the stored status, `next` the one that replaces it, `done` the actions
/// that succeeded.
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
    // A quorum that has never been up is neither at risk nor behind.
    if last.current_revision.is_some() {
        notes.extend(of_quorum(last, next, plan));
        notes.extend(of_projection(last, next));
        notes.extend(of_spread(last, next));
        notes.extend(done.iter().filter_map(of_renewal));
    }
    notes.extend(of_certificates(last, next));
    notes
}

fn of_action(name: &str, action: &Action) -> Option<EventNote> {
    match action {
        Action::DeletePod { pod, reason, .. } => {
            let note = format!(
                "Deleted pod {pod}, which Kubernetes creates again from the newest template: {reason}"
            );
            Some(EventNote::normal(Reason::PodRestarted, &note).about(pod))
        }
        Action::Transfer { from, target, .. } => {
            let from = names::pod(name, *from);
            let to = names::pod(name, names::ordinal(*target));
            let note = format!("{from} handed leadership to {to}");
            Some(EventNote::normal(Reason::LeadershipTransferred, &note).about(&to))
        }
        Action::ScaleStatefulSet { replicas: 0 } => {
            let note = "The last node stops. The volumes keep all data";
            Some(EventNote::normal(Reason::Hibernated, note))
        }
        Action::GrowClaim { claim, size, .. } => {
            let note = format!("Asked Kubernetes to grow the volume of claim {claim} to {size}");
            Some(EventNote::normal(Reason::GrowingVolume, &note))
        }
        Action::DeleteStatefulSet { .. } => {
            let note = "Deleted the StatefulSet without its pods, to make it again for volumes of the new size";
            Some(EventNote::normal(Reason::GrowingVolume, note))
        }
        Action::RaiseFeatureLevel { level, .. } => {
            let note = format!(
                "Raised the feature level to {level}: an older release that does not know it cannot read the data any more"
            );
            Some(EventNote::normal(Reason::FeatureLevelRaised, &note))
        }
        Action::Initialize {
            cluster_id, voters, ..
        } => {
            let note = format!(
                "Created the quorum of DMQ cluster {cluster_id} with {} voters",
                voters.len()
            );
            Some(EventNote::normal(Reason::ClusterBootstrapped, &note))
        }
        _ => None,
    }
}

/// The beginning of a recovery, and its end.
fn of_recovery(name: &str, action: &Action) -> Option<EventNote> {
    match action {
        Action::BeginOperation(Operation {
            type_: OperationType::Recover,
            pod_name,
            ..
        }) => {
            let note = format!(
                "The majority is lost. All pods stop, and the quorum goes on with the data of {pod_name}"
            );
            Some(EventNote::warning(Reason::RecoveryStarted, &note).about(pod_name))
        }
        Action::EndRecovery { survivor, .. } => {
            let pod = names::pod(name, *survivor);
            let note = format!(
                "{pod} leads with the data that it had, and the others join it with empty volumes"
            );
            Some(EventNote::normal(Reason::RecoveryCompleted, &note).about(&pod))
        }
        _ => None,
    }
}

/// A member is being replaced: the operation was stored before this pass, or by it.
fn is_replacing(last: &Status, done: &[Action]) -> bool {
    let begun = done.iter().rev().find_map(|action| match action {
        Action::BeginOperation(operation) => Some(operation),
        _ => None,
    });
    let operation = begun.or(last.operation.as_ref());
    operation.is_some_and(|operation| operation.type_ == OperationType::Replace)
}

/// One Event for each member that comes, goes, or gets its vote.
fn of_members(name: &str, action: &Action, replaces: bool) -> Vec<EventNote> {
    let note = |reason: &Reason, id: u32, what: &str| {
        let pod = names::pod(name, names::ordinal(id));
        EventNote::normal(reason.clone(), &format!("{pod} {what}")).about(&pod)
    };
    let Action::ChangeMembers { change, .. } = action else {
        return Vec::new();
    };
    match change {
        MemberChange::AddObserver(member) => {
            let what = "follows the quorum and gets its vote when all new members have caught up";
            vec![note(&Reason::MemberAdded, member.id, what)]
        }
        MemberChange::RemoveObserver(id) => {
            let what = "is no longer a member; it had no vote";
            vec![note(&Reason::MemberRemoved, *id, what)]
        }
        MemberChange::Voters {
            promoted, removed, ..
        } => {
            let (reason, what) = if replaces {
                let what =
                    "was replaced: it is a voter with an empty volume that the others filled";
                (Reason::MemberReplaced, what)
            } else {
                (Reason::MemberPromoted, "has a vote now")
            };
            let promoted = promoted.iter().map(|id| note(&reason, *id, what));
            let what = "has lost its vote and is no longer a member";
            let removed = removed.iter();
            let removed = removed.map(|id| note(&Reason::MemberRemoved, *id, what));
            promoted.chain(removed).collect()
        }
    }
}

fn of_leader(last: &Status, next: &Status) -> Option<EventNote> {
    match (&last.leader, &next.leader) {
        (Some(old), None) => {
            // The operator asked for this change, so the next leader is about to follow.
            let operation = next.operation.as_ref();
            let is_wanted = next.phase == Some(Phase::Hibernated);
            if is_wanted
                || operation.is_some_and(|one| one.type_ == OperationType::TransferLeadership)
            {
                return None;
            }
            let term = last.term.unwrap_or_default();
            let note = format!(
                "{} no longer leads (term {term}), and no other member leads yet",
                old.pod_name
            );
            Some(EventNote::warning(Reason::LeaderLost, &note).about(&old.pod_name))
        }
        (old, Some(new))
            if last.term != next.term || old.as_ref().is_some_and(|old| old.id != new.id) =>
        {
            let term = next.term.unwrap_or_default();
            let before = match (old, last.term) {
                (Some(old), Some(term)) => format!("; before, {} led in term {term}", old.pod_name),
                (None, Some(term)) => format!("; the term before was {term}"),
                _ => String::new(),
            };
            let note = format!("{} leads in term {term}{before}", new.pod_name);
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
        // A change that is taken back leads to the revision from before.
        let current = next.current_revision.as_ref();
        let note = format!(
            "The pods are replaced one by one, the controller's last: from revision {} to {new}",
            current.filter(|current| *current != new).unwrap_or(old)
        );
        notes.push(EventNote::normal(Reason::RollingUpdateStarted, &note));
    }
    let was_rolling = last.condition(UP_TO_DATE).is_some_and(|before| {
        let reason = Reason::from(before.reason.as_str());
        before.status == "False" && matches!(reason, Reason::RollingUpdate | Reason::RollPaused)
    });
    let now = next.condition(UP_TO_DATE);
    if was_rolling && now.is_some_and(|now| now.status == "True") {
        let revision = next.update_revision.as_deref().unwrap_or_default();
        let note = format!("Every pod is on revision {revision}");
        notes.push(EventNote::normal(Reason::RollingUpdateCompleted, &note));
    }
    notes
}

/// The problems that need a human and that the stored status does not have.
fn of_problems(last: &Status, plan: &Plan) -> Vec<EventNote> {
    let report = &plan.report;
    let stalled = report.stalled.as_ref();
    let rejected = report.rejected.iter();
    let rejected = rejected.filter(|one| Some(*one) != stalled);
    let known = last.condition(STALLED);
    let known = text::gist(known.map_or("", |known| known.message.as_str()));
    stalled
        .into_iter()
        .chain(rejected)
        .filter(|problem| !known.contains(&text::gist(&text::tidy(&problem.message))))
        .map(|problem| {
            let reason = match &problem.reason {
                Reason::RollPaused => Reason::RollingUpdatePaused,
                other => other.clone(),
            };
            EventNote::warning(reason, &problem.message)
        })
        .collect()
}

/// One more failure would stop the quorum, or no longer would. Pods that the operator replaces are no risk.
fn of_quorum(last: &Status, next: &Status, plan: &Plan) -> Option<EventNote> {
    let was_lost = last.phase == Some(Phase::QuorumLost) && last.leader.is_none();
    let note = message(next, QUORUM_HEALTHY);
    if was_lost && next.leader.is_some() {
        let note = format!("The quorum serves again. {note}");
        return Some(EventNote::normal(Reason::QuorumRecovered, &note));
    }
    let is_ours = matches!(
        plan.report.stage,
        Stage::Rolling | Stage::Replacing | Stage::Hibernated
    );
    if is_ours || last.phase == Some(Phase::Updating) {
        return None;
    }
    match (is_at_risk(last), is_at_risk(next)) {
        (false, true) => Some(EventNote::warning(Reason::QuorumAtRisk, note)),
        (true, false) if next.leader.is_some() => {
            Some(EventNote::normal(Reason::QuorumRecovered, note))
        }
        _ => None,
    }
}

/// The quorum serves, but would not after one more failure, although it has more than one voter.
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
    let is_crowded = |of: &Status| {
        of.condition(SPREAD)
            .is_some_and(|one| one.status == "False")
    };
    let is_news = is_crowded(next) && !is_crowded(last);
    is_news.then(|| EventNote::warning(Reason::SharedMachine, message(next, SPREAD)))
}

fn of_renewal(action: &Action) -> Option<EventNote> {
    let Action::ChangeSecret(SecretChange::Issue(port, _)) = action else {
        return None;
    };
    let note = format!("The nodes get a new certificate for {port}");
    Some(EventNote::normal(Reason::CertificateRotated, &note))
}

/// Certificates need the user, and the stored status says something else.
fn of_certificates(last: &Status, next: &Status) -> Option<EventNote> {
    let now = next.condition(CERTIFICATES_VALID)?;
    let reason = Reason::from(now.reason.as_str());
    let needs_user = now.status == "False" || reason == Reason::CertificateExpiring;
    let is_news = now.message != message(last, CERTIFICATES_VALID);
    (needs_user && is_news).then(|| EventNote::warning(reason, &now.message))
}

fn message<'a>(status: &'a Status, type_: &str) -> &'a str {
    let condition = status.condition(type_);
    condition.map_or("", |condition| condition.message.as_str())
}
