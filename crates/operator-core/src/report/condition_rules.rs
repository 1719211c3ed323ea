//! Evaluates the status, reason and message of each condition.

use dmq_crd::names::annotation;
use dmq_crd::{FeatureLevelRaise, Reason, condition};

use super::inputs::{Counts, Inputs};
use super::members::{is_ready, is_voter};
use super::pod_problems::{pods_not_ready, stalled};
use super::text::{sentences, tidy};
use crate::observed::CreateOnce;
use crate::plan::Stage;
use crate::topic_policies;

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
pub(super) fn ready(inputs: &Inputs<'_>) -> Verdict {
    if let Some((reason, message)) = obstacle(inputs) {
        // kstatus takes any other status for an unfinished update.
        let is_done = reason == Reason::Hibernated && inputs.pods() == 0 && has_brokers(inputs);
        let status = if is_done { "True" } else { "False" };
        return Verdict::new(condition::READY, status, reason, &message);
    }
    let message = match inputs.wanted_pods() {
        1 => "The member is Ready.".to_owned(),
        wanted => format!("All {wanted} members are Ready."),
    };
    Verdict::healthy(condition::READY, &message)
}

/// Returns the first reason why the resource is not `Ready`.
fn obstacle(inputs: &Inputs<'_>) -> Option<(Reason, String)> {
    if let Some(stalled) = stalled_as_one(inputs) {
        return Some(stalled);
    }
    match inputs.stage() {
        Stage::Deleting => {
            let message = "The resource is being deleted.".to_owned();
            return Some((Reason::Deleting, message));
        }
        Stage::Hibernated => return Some((Reason::Hibernated, HIBERNATED.to_owned())),
        Stage::Bootstrapping => return Some((Reason::Bootstrapping, bootstrapping(inputs))),
        Stage::Recovering | Stage::Scaling | Stage::Replacing => return Some(scaling(inputs)),
        _ if !inputs.has_leader() => return Some((Reason::NoLeader, no_leader(inputs))),
        _ => {}
    }
    if let Some(outdated) = outdated(inputs) {
        return Some(outdated);
    }
    let (ready, wanted) = (inputs.ready_pods(), inputs.wanted_pods());
    if ready < wanted {
        let message = format!(
            "{ready} of {wanted} pods are Ready. {}",
            pods_not_ready(inputs)
        );
        return Some((Reason::PodsNotReady, message));
    }
    if !inputs.counts().is_some_and(Counts::all_healthy) {
        return Some((Reason::MembersUnhealthy, unhealthy_voters(inputs)));
    }
    let progress = inputs.plan.report.progress.clone();
    let progress = progress.or_else(|| topic_policies::pending(inputs.observed))?;
    Some((progress.reason, progress.message))
}

/// Merges all blocking problems into one message, using the reason of the first.
fn stalled_as_one(inputs: &Inputs<'_>) -> Option<(Reason, String)> {
    let problems = stalled(inputs);
    let messages = problems.iter().map(|one| one.message.as_str());
    let message = sentences(messages);
    let first = problems.into_iter().next()?;
    Some((first.reason, message))
}

/// Evaluates `Available`: whether a majority has confirmed a leader.
pub(super) fn available(inputs: &Inputs<'_>) -> Verdict {
    let Some(leader) = &inputs.observed.leader else {
        return without_leader(inputs, condition::AVAILABLE);
    };
    let pod = inputs.pod_name(leader.ordinal());
    let message = format!("{pod} is the leader in term {}.", leader.term);
    let reason = Reason::LeaderConfirmed;
    Verdict::new(condition::AVAILABLE, "True", reason, &message)
}

/// Evaluates `QuorumHealthy`: whether every voter is up and has caught up.
pub(super) fn quorum_healthy(inputs: &Inputs<'_>) -> Verdict {
    let type_ = condition::QUORUM_HEALTHY;
    let is_up = inputs.has_leader() && inputs.stage() != Stage::Hibernated;
    let Some(counts) = inputs.counts().filter(|_| is_up) else {
        return without_leader(inputs, type_);
    };
    if !counts.all_healthy() {
        let message = unhealthy_voters(inputs);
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

fn without_leader(inputs: &Inputs<'_>, type_: &'static str) -> Verdict {
    let is_lost = matches!(inputs.stage(), Stage::QuorumLost | Stage::DataLost);
    let first = stalled(inputs).into_iter().next();
    let (reason, message) = match first.filter(|_| is_lost) {
        Some(problem) => (problem.reason, problem.message),
        None if inputs.stage() == Stage::Hibernated => (Reason::Hibernated, HIBERNATED.to_owned()),
        None if inputs.stage() == Stage::Bootstrapping => {
            let message = match inputs.observed.voters {
                CreateOnce::Absent => "The quorum has not been created yet.",
                _ => "The nodes are starting.",
            };
            (Reason::Bootstrapping, message.to_owned())
        }
        None => (Reason::NoLeader, no_leader(inputs)),
    };
    Verdict::new(type_, "False", reason, &message)
}

/// Evaluates `UpToDate`: whether every pod is on the latest revision, and the topic policies are in
/// force.
pub(super) fn up_to_date(inputs: &Inputs<'_>) -> Verdict {
    let not = |reason: Reason, message: &str| {
        Verdict::new(condition::UP_TO_DATE, "False", reason, message)
    };
    let (pods, wanted) = (inputs.pods(), inputs.wanted_pods());
    if inputs.stage() == Stage::Hibernated {
        return not(Reason::Hibernated, HIBERNATED);
    }
    if let Some(later) = &inputs.plan.report.postponed {
        return not(later.reason.clone(), &later.message);
    }
    if inputs.stage() == Stage::RollPaused {
        return not(Reason::RollPaused, &rolling(inputs));
    }
    if inputs.stage() == Stage::Bootstrapping && !(inputs.is_updated() && pods >= wanted) {
        return not(Reason::Bootstrapping, "The pods are being created.");
    }
    if let Some((reason, message)) = outdated(inputs) {
        return not(reason, &message);
    }
    if pods == 0 {
        let why = format!("No pods are running. {}", pods_not_ready(inputs));
        return not(Reason::PodsNotReady, &why);
    }
    if let Some(policies) = topic_policies::pending(inputs.observed) {
        return not(policies.reason, &policies.message);
    }
    let revision = inputs.target_revision().unwrap_or_default();
    let other_version = inputs.target_version().map_or(String::new(), |wanted| {
        let version = inputs.version().unwrap_or_default();
        format!(
            " However, the nodes report version {version}, not {wanted}: the image does not \
             match spec.version."
        )
    });
    let level = feature_level(inputs).unwrap_or_default();
    let message = format!("All pods are on revision {revision}.{other_version}{level}");
    Verdict::healthy(condition::UP_TO_DATE, &message)
}

/// Returns a hint if the feature level is being held back by the `Manual` setting.
fn feature_level(inputs: &Inputs<'_>) -> Option<String> {
    let features = inputs.observed.leader.as_ref()?.features.as_ref()?;
    let (now, newest) = (features.feature_level, features.supported_max);
    let strategy = &inputs.observed.cluster.spec.update_strategy;
    let is_held = strategy.feature_level == FeatureLevelRaise::Manual;
    (is_held && now < newest).then(|| {
        format!(
            " The feature level is {now}, so you can still roll back. Set \
             `spec.updateStrategy.featureLevel: Automatic` to raise it to {newest}."
        )
    })
}

/// Evaluates `Paused`: whether the operator has been told not to make changes.
pub(super) fn paused(inputs: &Inputs<'_>) -> Verdict {
    if let Some(preview) = &inputs.plan.report.preview {
        let message = format!(
            "The dmq.io/plan-only annotation is set, so the operator is making no changes. \
             {preview}."
        );
        return Verdict::new(condition::PAUSED, "True", Reason::PlanOnly, &message);
    }
    let (status, reason, message) = if inputs.observed.cluster.spec.suspend {
        let message = "spec.suspend is set, so the operator only updates the status.";
        ("True", Reason::Suspended, message)
    } else {
        ("False", Reason::NotSuspended, "spec.suspend is not set.")
    };
    Verdict::new(condition::PAUSED, status, reason, message)
}

/// Evaluates `Reconciling`, which is present while the operator is working or waiting and needs no
/// intervention.
pub(super) fn reconciling(inputs: &Inputs<'_>, ready: &Verdict) -> Option<Verdict> {
    if inputs.stage() == Stage::Suspended || ready.is_true() {
        return None;
    }
    let (reason, message) = match &inputs.plan.report.progress {
        Some(progress) => (&progress.reason, &progress.message),
        None if inputs.stage() == Stage::Hibernated => return None,
        None if stalled(inputs).is_empty() => (&ready.reason, &ready.message),
        None => return None,
    };
    let type_ = condition::RECONCILING;
    Some(Verdict::new(type_, "True", reason.clone(), message))
}

/// Whether the resource also stands for its brokers.
fn has_brokers(inputs: &Inputs<'_>) -> bool {
    (inputs.observed.cluster.request(annotation::BROKER_REVISION)).is_some()
}

/// Shows `BrokersReady` as `Reconciling` or `Stalled`, once the quorum itself is ready.
pub(super) fn waiting_for_brokers(inputs: &Inputs<'_>, ready: &Verdict) -> Option<Verdict> {
    let is_paused = matches!(inputs.stage(), Stage::Suspended | Stage::Hibernated);
    if !has_brokers(inputs) || !ready.is_true() || is_paused {
        return None;
    }
    let generation = inputs.observed.cluster.metadata.generation;
    let brokers = (inputs.last_status).and_then(|it| it.condition(condition::BROKERS_READY));
    let (reason, message) = match brokers.filter(|it| it.observed_generation == generation) {
        Some(brokers) if brokers.status == "True" => return None,
        Some(brokers) => (Reason::from(&*brokers.reason), &*brokers.message),
        None => (Reason::Pending, "The brokers have not been checked yet."),
    };
    let type_ = match reason.as_str() {
        condition::BROKERS_FAILED_REASON => condition::STALLED,
        _ => condition::RECONCILING,
    };
    Some(Verdict::new(type_, "True", reason, message))
}

/// Evaluates `Stalled`, which is present while manual intervention is required.
pub(super) fn needs_human(inputs: &Inputs<'_>) -> Option<Verdict> {
    let (reason, message) = stalled_as_one(inputs)?;
    Some(Verdict::new(condition::STALLED, "True", reason, &message))
}

fn bootstrapping(inputs: &Inputs<'_>) -> String {
    let progress = inputs.plan.report.progress.as_ref();
    let what = progress.map_or("The quorum is being created.", |progress| &progress.message);
    let observed = inputs.observed;
    let pods = observed.pods.values();
    let failing = pods
        .filter(|pod| !is_ready(pod) && pod.cause().is_some())
        .count();
    // If every pod is failing, saying that the operator waits for them would only bury the cause.
    let is_waiting = progress.is_some_and(|progress| progress.reason == Reason::WaitingForPods);
    if is_waiting && failing > 0 && failing == observed.pods.len() {
        return pods_not_ready(inputs);
    }
    if !observed.refused.is_empty() || failing > 0 {
        return sentences([what, &pods_not_ready(inputs)].into_iter());
    }
    what.to_owned()
}

fn scaling(inputs: &Inputs<'_>) -> (Reason, String) {
    let progress = inputs.plan.report.progress.clone();
    let progress = progress.map(|progress| (progress.reason, progress.message));
    progress.unwrap_or_else(|| {
        let message = "The quorum is being scaled.".to_owned();
        (Reason::MembershipChanging, message)
    })
}

fn no_leader(inputs: &Inputs<'_>) -> String {
    let numbers = inputs.counts().map_or(String::new(), |counts| {
        format!(
            "{} of {} voters are up; electing a leader requires {}.",
            counts.healthy,
            counts.voters,
            counts.quorum_size()
        )
    });
    format!(
        "The quorum has no leader. {numbers} {}",
        pods_not_ready(inputs)
    )
}

/// Explains why some pods do not match the spec, if any.
fn outdated(inputs: &Inputs<'_>) -> Option<(Reason, String)> {
    if inputs.is_applied() {
        return (!inputs.is_updated()).then(|| (Reason::RollingUpdate, rolling(inputs)));
    }
    let cluster = &inputs.observed.cluster;
    let generation = cluster.spec_generation();
    Some(if cluster.spec.suspend {
        let message = format!(
            "Generation {generation} of the spec has not been applied because spec.suspend \
                 is set."
        );
        (Reason::Suspended, message)
    } else if inputs.plan.report.preview.is_some() {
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

fn rolling(inputs: &Inputs<'_>) -> String {
    let (updated, wanted) = (inputs.updated_pods(), inputs.wanted_pods());
    let numbers = format!("{updated} of {wanted} pods are on the latest revision.");
    match &inputs.plan.report.progress {
        Some(progress) => sentences([numbers.as_str(), &progress.message].into_iter()),
        None => format!("{numbers} {}", pods_not_ready(inputs)),
    }
}

fn unhealthy_voters(inputs: &Inputs<'_>) -> String {
    let unhealthy = inputs
        .members
        .iter()
        .filter(|member| is_voter(member.role) && !member.healthy);
    let each: Vec<String> = unhealthy
        .map(|member| match &member.message {
            Some(message) => format!("{}: {message}.", member.pod_name),
            None => format!("{} is not healthy.", member.pod_name),
        })
        .collect();
    let numbers = inputs.counts().map_or(String::new(), |counts| {
        let more = match counts.failures_tolerated(inputs.has_leader()) {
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
