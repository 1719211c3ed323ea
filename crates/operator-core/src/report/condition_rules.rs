//! Evaluates the status, reason and message of each condition.

use dmq_crd::{FeatureLevelRaise, Reason, condition};

use super::inputs::{Counts, Facts};
use super::members::{is_ready, is_voter};
use super::pod_problems::{pods_not_ready, stalled};
use super::text::{sentences, tidy};
use crate::observed::CreateOnce;
use crate::plan::Stage;

/// The message that conditions share while the quorum is hibernating.
const HIBERNATED: &str = "spec.hibernate is set, so the operator stops all nodes and keeps their volumes. Set it to \
     false to resume the quorum with its data intact.";

/// A condition without its timestamp and generation.
#[derive(Clone, Debug)]
pub(super) struct Verdict {
    pub(super) type_: &'static str,
    pub(super) status: &'static str,
    pub(super) reason: Reason,
    pub(super) message: String,
}

impl Verdict {
    pub(super) fn new(
        type_: &'static str,
        status: &'static str,
        reason: Reason,
        message: &str,
    ) -> Self {
        Self {
            type_,
            status,
            reason,
            message: tidy(message),
        }
    }

    /// Creates a `True` verdict with the reason `AsExpected`.
    pub(super) fn healthy(type_: &'static str, message: &str) -> Self {
        Self::new(type_, "True", Reason::AsExpected, message)
    }

    pub(super) fn is_true(&self) -> bool {
        self.status == "True"
    }
}

/// Evaluates `Ready`: whether the current spec is fully applied, all voters are healthy and all
/// pods are Ready.
pub(super) fn ready(facts: &Facts<'_>) -> Verdict {
    if let Some((reason, message)) = obstacle(facts) {
        return Verdict::new(condition::READY, "False", reason, &message);
    }
    let message = match facts.wanted_pods() {
        1 => "The member is Ready.".to_owned(),
        wanted => format!("All {wanted} members are Ready."),
    };
    Verdict::healthy(condition::READY, &message)
}

/// Returns the first reason why the resource is not `Ready`.
fn obstacle(facts: &Facts<'_>) -> Option<(Reason, String)> {
    if let Some(stalled) = stalled_as_one(facts) {
        return Some(stalled);
    }
    match facts.stage() {
        Stage::Deleting => {
            let message = "The resource is being deleted.".to_owned();
            return Some((Reason::Deleting, message));
        }
        Stage::Hibernated => return Some((Reason::Hibernated, HIBERNATED.to_owned())),
        Stage::Bootstrapping => return Some((Reason::Bootstrapping, bootstrapping(facts))),
        Stage::Recovering | Stage::Scaling | Stage::Replacing => return Some(scaling(facts)),
        _ if !facts.has_leader() => return Some((Reason::NoLeader, no_leader(facts))),
        _ => {}
    }
    if let Some(outdated) = outdated(facts) {
        return Some(outdated);
    }
    let (ready, wanted) = (facts.ready_pods(), facts.wanted_pods());
    if ready < wanted {
        let message = format!(
            "{ready} of {wanted} pods are Ready. {}",
            pods_not_ready(facts)
        );
        return Some((Reason::PodsNotReady, message));
    }
    if !facts.counts().is_some_and(Counts::all_healthy) {
        return Some((Reason::MembersUnhealthy, unhealthy_voters(facts)));
    }
    let progress = facts.plan.report.progress.clone()?;
    Some((progress.reason, progress.message))
}

/// Merges all blocking problems into one message, using the reason of the first.
fn stalled_as_one(facts: &Facts<'_>) -> Option<(Reason, String)> {
    let problems = stalled(facts);
    let messages = problems.iter().map(|one| one.message.as_str());
    let message = sentences(messages);
    let first = problems.into_iter().next()?;
    Some((first.reason, message))
}

/// Evaluates `Available`: whether a majority has confirmed a leader.
pub(super) fn available(facts: &Facts<'_>) -> Verdict {
    let Some(leader) = &facts.observed.leader else {
        return without_leader(facts, condition::AVAILABLE);
    };
    let pod = facts.pod_name(leader.ordinal());
    let message = format!("{pod} is the leader in term {}.", leader.term);
    let reason = Reason::LeaderConfirmed;
    Verdict::new(condition::AVAILABLE, "True", reason, &message)
}

/// Evaluates `QuorumHealthy`: whether every voter is up and has caught up.
pub(super) fn quorum_healthy(facts: &Facts<'_>) -> Verdict {
    let type_ = condition::QUORUM_HEALTHY;
    let is_up = facts.has_leader() && facts.stage() != Stage::Hibernated;
    let Some(counts) = facts.counts().filter(|_| is_up) else {
        return without_leader(facts, type_);
    };
    if !counts.all_healthy() {
        let message = unhealthy_voters(facts);
        return Verdict::new(type_, "False", Reason::MembersUnhealthy, &message);
    }
    let message = match counts.failures_tolerated(true) {
        0 if counts.voters == 1 => {
            "The only voter is healthy. A single-node quorum cannot tolerate a failure.".to_owned()
        }
        0 => format!(
            "All {} voters are healthy; the quorum cannot tolerate a failure.",
            counts.voters
        ),
        tolerated => format!(
            "All {} voters are healthy; the quorum can tolerate losing {tolerated}.",
            counts.voters
        ),
    };
    Verdict::healthy(type_, &message)
}

fn without_leader(facts: &Facts<'_>, type_: &'static str) -> Verdict {
    let is_lost = matches!(facts.stage(), Stage::QuorumLost | Stage::DataLost);
    let first = stalled(facts).into_iter().next();
    let (reason, message) = match first.filter(|_| is_lost) {
        Some(problem) => (problem.reason, problem.message),
        None if facts.stage() == Stage::Hibernated => (Reason::Hibernated, HIBERNATED.to_owned()),
        None if facts.stage() == Stage::Bootstrapping => {
            let message = match facts.observed.voters {
                CreateOnce::Absent => "The quorum has not been created yet.",
                _ => "The nodes are starting.",
            };
            (Reason::Bootstrapping, message.to_owned())
        }
        None => (Reason::NoLeader, no_leader(facts)),
    };
    Verdict::new(type_, "False", reason, &message)
}

/// Evaluates `UpToDate`: whether every pod is on the latest revision.
pub(super) fn up_to_date(facts: &Facts<'_>) -> Verdict {
    let not = |reason: Reason, message: &str| {
        Verdict::new(condition::UP_TO_DATE, "False", reason, message)
    };
    let (pods, wanted) = (facts.pods(), facts.wanted_pods());
    if facts.stage() == Stage::Hibernated {
        return not(Reason::Hibernated, HIBERNATED);
    }
    if let Some(later) = &facts.plan.report.postponed {
        return not(later.reason.clone(), &later.message);
    }
    if facts.stage() == Stage::RollPaused {
        return not(Reason::RollPaused, &rolling(facts));
    }
    if facts.stage() == Stage::Bootstrapping && !(facts.is_updated() && pods >= wanted) {
        return not(Reason::Bootstrapping, "The pods are being created.");
    }
    if let Some((reason, message)) = outdated(facts) {
        return not(reason, &message);
    }
    if pods == 0 {
        let why = format!("No pods are running. {}", pods_not_ready(facts));
        return not(Reason::PodsNotReady, &why);
    }
    let revision = facts.target_revision().unwrap_or_default();
    let other_version = facts.target_version().map_or(String::new(), |wanted| {
        let version = facts.version().unwrap_or_default();
        format!(
            " However, the nodes report version {version}, not {wanted}: the image does not \
             match spec.version."
        )
    });
    let level = feature_level(facts).unwrap_or_default();
    let message = format!("All pods are on revision {revision}.{other_version}{level}");
    Verdict::healthy(condition::UP_TO_DATE, &message)
}

/// Returns a hint if the feature level is being held back by the `Manual` setting.
fn feature_level(facts: &Facts<'_>) -> Option<String> {
    let features = facts.observed.leader.as_ref()?.features.as_ref()?;
    let (now, newest) = (features.feature_level, features.supported_max);
    let strategy = &facts.observed.cluster.spec.update_strategy;
    let is_held = strategy.feature_level == FeatureLevelRaise::Manual;
    (is_held && now < newest).then(|| {
        format!(
            " The feature level is {now}, so you can still roll back. Set \
             `spec.updateStrategy.featureLevel: Automatic` to raise it to {newest}."
        )
    })
}

/// Evaluates `Paused`: whether the operator has been told not to make changes.
pub(super) fn paused(facts: &Facts<'_>) -> Verdict {
    if let Some(preview) = &facts.plan.report.preview {
        let message = format!(
            "The dmq.io/plan-only annotation is set, so the operator is making no changes. \
             {preview}."
        );
        return Verdict::new(condition::PAUSED, "True", Reason::PlanOnly, &message);
    }
    let (status, reason, message) = if facts.observed.cluster.spec.suspend {
        let message = "spec.suspend is set, so the operator only updates the status.";
        ("True", Reason::Suspended, message)
    } else {
        ("False", Reason::NotSuspended, "spec.suspend is not set.")
    };
    Verdict::new(condition::PAUSED, status, reason, message)
}

/// Evaluates `Reconciling`, which is present while the operator is working or waiting and needs no
/// intervention.
pub(super) fn reconciling(facts: &Facts<'_>, ready: &Verdict) -> Option<Verdict> {
    if facts.stage() == Stage::Suspended || ready.is_true() {
        return None;
    }
    let (reason, message) = match &facts.plan.report.progress {
        Some(progress) => (&progress.reason, &progress.message),
        None if facts.stage() == Stage::Hibernated => return None,
        None if stalled(facts).is_empty() => (&ready.reason, &ready.message),
        None => return None,
    };
    let type_ = condition::RECONCILING;
    Some(Verdict::new(type_, "True", reason.clone(), message))
}

/// Evaluates `Stalled`, which is present while manual intervention is required.
pub(super) fn needs_human(facts: &Facts<'_>) -> Option<Verdict> {
    let (reason, message) = stalled_as_one(facts)?;
    Some(Verdict::new(condition::STALLED, "True", reason, &message))
}

fn bootstrapping(facts: &Facts<'_>) -> String {
    let progress = facts.plan.report.progress.as_ref();
    let what = progress.map_or("The quorum is being created.", |progress| &progress.message);
    let observed = facts.observed;
    let pods = observed.pods.values();
    let failing = pods
        .filter(|pod| !is_ready(pod) && pod.cause().is_some())
        .count();
    // If every pod is failing, saying that the operator waits for them would only bury the cause.
    let is_waiting = progress.is_some_and(|progress| progress.reason == Reason::WaitingForPods);
    if is_waiting && failing > 0 && failing == observed.pods.len() {
        return pods_not_ready(facts);
    }
    if !observed.refused.is_empty() || failing > 0 {
        return sentences([what, &pods_not_ready(facts)].into_iter());
    }
    what.to_owned()
}

fn scaling(facts: &Facts<'_>) -> (Reason, String) {
    let progress = facts.plan.report.progress.clone();
    let progress = progress.map(|progress| (progress.reason, progress.message));
    progress.unwrap_or_else(|| {
        let message = "The quorum is being scaled.".to_owned();
        (Reason::MembershipChanging, message)
    })
}

fn no_leader(facts: &Facts<'_>) -> String {
    let numbers = facts.counts().map_or(String::new(), |counts| {
        format!(
            "{} of {} voters are up; electing a leader requires {}.",
            counts.healthy,
            counts.voters,
            counts.quorum_size()
        )
    });
    format!(
        "The quorum has no leader. {numbers} {}",
        pods_not_ready(facts)
    )
}

/// Explains why some pods do not match the spec, if any.
fn outdated(facts: &Facts<'_>) -> Option<(Reason, String)> {
    if facts.is_applied() {
        return (!facts.is_updated()).then(|| (Reason::RollingUpdate, rolling(facts)));
    }
    let cluster = &facts.observed.cluster;
    let generation = cluster.spec_generation();
    Some(if cluster.spec.suspend {
        let message = format!(
            "Generation {generation} of the spec has not been applied because spec.suspend \
                 is set."
        );
        (Reason::Suspended, message)
    } else if facts.plan.report.preview.is_some() {
        let message = format!(
            "Generation {generation} of the spec has not been applied because the \
             dmq.io/plan-only annotation is set."
        );
        (Reason::PlanOnly, message)
    } else {
        let message = format!("Generation {generation} of the spec is being applied.");
        (Reason::Applying, message)
    })
}

fn rolling(facts: &Facts<'_>) -> String {
    let (updated, wanted) = (facts.updated_pods(), facts.wanted_pods());
    let numbers = format!("{updated} of {wanted} pods are on the latest revision.");
    match &facts.plan.report.progress {
        Some(progress) => sentences([numbers.as_str(), &progress.message].into_iter()),
        None => format!("{numbers} {}", pods_not_ready(facts)),
    }
}

fn unhealthy_voters(facts: &Facts<'_>) -> String {
    let unhealthy = facts
        .members
        .iter()
        .filter(|member| is_voter(member.role) && !member.healthy);
    let each: Vec<String> = unhealthy
        .map(|member| match &member.message {
            Some(message) => format!("{}: {message}.", member.pod_name),
            None => format!("{} is not healthy.", member.pod_name),
        })
        .collect();
    let numbers = facts.counts().map_or(String::new(), |counts| {
        let more = match counts.failures_tolerated(facts.has_leader()) {
            _ if counts.healthy < counts.quorum_size() => String::new(),
            0 => "; the quorum cannot tolerate another failure".to_owned(),
            more => format!("; the quorum can tolerate losing {more} more"),
        };
        format!(
            "{} of {} voters are healthy{more}.",
            counts.healthy, counts.voters
        )
    });
    format!("{numbers} {}", each.join(" "))
}
