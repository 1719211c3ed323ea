//! Bootstraps the quorum once its identity exists. Every step resumes from the observed state.

use dmq_crd::{Reason, names};

use super::builder::PlanBuilder;
use super::operation::{self, RunningOperation};
use super::owned_resources;
use super::types::{Action, Requeue, Stage};
use super::view::View;
use crate::observed::{CreateOnce, Identity, Pod, Problem, Voter};

const WAIT: (Stage, Requeue) = (Stage::Bootstrapping, Requeue::Soon);

/// Plans the next step towards electing the first controller. Called only while no member is known
/// to have a Raft configuration.
pub(super) fn advance(
    view: &View<'_>,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> (Stage, Requeue) {
    let observed = view.observed;
    let (Some(set), CreateOnce::Set(identity)) = (&observed.stateful_set, &observed.identity)
    else {
        plan.wait(Reason::CreatingPods, "creating the StatefulSet");
        return WAIT;
    };
    if !set.terminating
        && owned_resources::is_template_settled(view, set)
        && let Some(pod) = outdated_and_down(view, running)
    {
        let reason = "pod never became Ready and its template changed";
        operation::restart(view, pod, reason, plan);
        return WAIT;
    }
    if !view.all_respond() {
        report_unresponsive_nodes(view, plan);
        return WAIT;
    }
    let wrong = |ordinal| wrong_identity(view, identity, ordinal);
    if let Some(message) = view.ordinals().find_map(wrong) {
        plan.stall(Reason::WrongIdentity, message);
        return (Stage::Blocked, Requeue::Soon);
    }
    match &observed.voters {
        CreateOnce::Absent => write_voters(view, plan),
        CreateOnce::Set(voters) => initialize(identity, voters, plan),
        CreateOnce::Unreadable(why) => {
            let config_map = names::voters(view.name());
            let message = format!(
                "failed to read ConfigMap {config_map}: {why}. It lists the initial voters, so \
                 the quorum cannot be initialised without it"
            );
            plan.stall(Reason::VotersUnreadable, message);
            (Stage::Blocked, Requeue::Idle)
        }
    }
}

/// Finds an outdated pod that never became Ready. It can be restarted immediately: no quorum
/// depends on it yet, and it may never become Ready with the old template.
fn outdated_and_down<'a>(view: &View<'a>, running: &RunningOperation<'_>) -> Option<&'a Pod> {
    let is_busy = matches!(
        running,
        RunningOperation::Ended(_) | RunningOperation::InProgress(_)
    );
    if is_busy || view.pods().any(|(_, pod)| pod.terminating) {
        return None;
    }
    // Once the voters are recorded, or if the status was lost, there may be a controller that the
    // operator cannot see, so only restart a pod that is definitely not running and keeps its log.
    let may_have_controller =
        view.observed.voters != CreateOnce::Absent || view.observed.is_recreated();
    let pods = view.pods().filter(|(ordinal, pod)| {
        let is_safe = view.is_broken(pod) && !view.observed.has_doomed_log(*ordinal);
        view.is_outdated(pod)
            && !pod.ready
            && view.member(*ordinal).is_none()
            && (!may_have_controller || is_safe)
    });
    pods.map(|(_, pod)| pod).last()
}

fn report_unresponsive_nodes(view: &View<'_>, plan: &mut PlanBuilder) {
    if let Some(problem) = missing_class(view) {
        plan.wait_then_stall(view, problem);
    }
    let ordinals = view.ordinals();
    let silent: Vec<i32> = ordinals
        .filter(|ordinal| view.member(*ordinal).is_none())
        .collect();
    for ordinal in &silent {
        if let Some(failure) = view.failure_of(*ordinal) {
            plan.stall(Reason::PodStuck, failure.message);
        }
    }
    let names: Vec<String> = silent
        .iter()
        .map(|ordinal| view.pod_name(*ordinal))
        .collect();
    let message = format!("waiting for {} to respond", names.join(", "));
    plan.wait(Reason::WaitingForPods, message);
}

/// Reports a PVC that can never be bound because its StorageClass does not exist.
pub(super) fn missing_class(view: &View<'_>) -> Option<Problem> {
    let mut claims = view.observed.claims.values();
    let claim = claims.find(|claim| claim.class_missing)?;
    let class = claim.storage_class.as_deref().unwrap_or_default();
    let message = format!(
        "PVC {} requests StorageClass {class}, which does not exist. Create the StorageClass, or \
         delete this resource, its PVCs and ConfigMap {}, and recreate it with a different \
         StorageClass",
        claim.name,
        names::identity(view.name())
    );
    Some(Problem::new(Reason::StorageClassMissing, message))
}

/// Returns an error message if the node's data directory was formatted for a different node or
/// quorum.
pub(super) fn wrong_identity(view: &View<'_>, identity: &Identity, ordinal: i32) -> Option<String> {
    let reported = &view.member(ordinal)?.quorum;
    let id = names::node_id(ordinal);
    let is_right = reported.cluster_id == identity.cluster_id
        && reported.incarnation == identity.incarnation
        && reported.node_id == id;
    let message = format!(
        "the volume of pod {} was formatted for node {} of cluster {}, incarnation {}; expected \
         node {id} of cluster {}, incarnation {}. If its data can be discarded, delete the PVC \
         and the pod",
        view.pod_name(ordinal),
        reported.node_id,
        reported.cluster_id,
        reported.incarnation,
        identity.cluster_id,
        identity.incarnation,
    );
    (!is_right).then_some(message)
}

/// Records the initial voters once all nodes are reachable and uninitialised. The record is
/// immutable.
fn write_voters(view: &View<'_>, plan: &mut PlanBuilder) -> (Stage, Requeue) {
    let pods = view.observed.stateful_set.as_ref().map(|set| set.replicas);
    if pods != Some(view.size.pods) {
        // A user scaled the StatefulSet or changed spec.replicas.
        let message = "waiting for the StatefulSet to match spec.replicas before initialising";
        plan.wait(Reason::ReplicasDiffer, message);
        return WAIT;
    }
    let voters: Vec<Voter> = view
        .ordinals()
        .filter_map(|ordinal| {
            Some(Voter {
                id: names::node_id(ordinal),
                directory_id: view.member(ordinal)?.quorum.directory_id,
            })
        })
        .collect();
    let mut directories: Vec<_> = voters.iter().map(|voter| voter.directory_id).collect();
    directories.sort_unstable();
    directories.dedup();
    if directories.len() != voters.len() {
        let message = "two pods report the same data directory ID, so a volume was cloned. Delete the \
             cloned PVCs and their pods";
        plan.stall(Reason::WrongIdentity, message);
        return (Stage::Blocked, Requeue::Soon);
    }
    let message = "all nodes are reachable; recording the initial voters";
    plan.wait(Reason::WritingVoters, message);
    plan.act(Action::CreateVoters(voters));
    (Stage::Bootstrapping, Requeue::Now)
}

/// Initialises the quorum with the recorded voters. By now all of them are reachable and report the
/// recorded directory IDs.
fn initialize(identity: &Identity, voters: &[Voter], plan: &mut PlanBuilder) -> (Stage, Requeue) {
    // The list is never empty: an empty one is treated as unreadable.
    let lowest = voters.iter().map(|voter| voter.id).min();
    plan.wait(Reason::Initializing, "initialising the quorum");
    plan.act(Action::Initialize {
        ordinal: names::ordinal(lowest.unwrap_or_default()),
        cluster_id: identity.cluster_id.clone(),
        incarnation: identity.incarnation.clone(),
        voters: voters.to_vec(),
    });
    WAIT
}
