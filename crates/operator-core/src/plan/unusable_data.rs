//! Handles members whose data is unusable: the volume is corrupt, was lost with its Kubernetes
//! node, or has diverged from the majority. In `Automatic` mode they go through [`super::replace`];
//! otherwise the operator asks the user to request a replacement.
//!
//! The member being replaced is recorded in `status.automaticReplacement`, because a damaged node
//! may run intermittently. A member that [`spread`] wants to replace takes the same path.

use dmq_crd::Reason;
use dmq_crd::status::Replacement;
use jiff::SignedDuration;

use super::builder::PlanBuilder;
use super::view::View;
use super::{replace, spread};
use crate::observed::{K8sNodeState, Leader};

/// Why a member's data is unusable.
struct Cause {
    /// The opening clause of the status message.
    why: String,
    /// The volume is on a lost Kubernetes node, which may still come back.
    is_node_gone: bool,
}

/// Returns the member whose automatic replacement is in progress.
pub(super) fn begun(view: &View<'_>, leader: &Leader) -> Option<i32> {
    let recorded = recorded(view)?;
    let mut ordinals = 0..view.spec().replicas;
    let ordinal = ordinals.find(|ordinal| view.pod_name(*ordinal) == recorded.pod_name)?;
    if !replace::may_act(view, ordinal) {
        return None;
    }
    let is_pending = match leader.voter(ordinal) {
        Some(voter) => {
            voter.directory_id.to_string() == recorded.directory_id
                && (cause(view, ordinal).is_some()
                    || spread::to_replace(view, leader) == Some(ordinal))
        }
        None => true,
    };
    is_pending.then_some(ordinal)
}

/// Returns the next voter that is due for automatic replacement.
pub(super) fn found(view: &View<'_>, leader: &Leader) -> Option<i32> {
    let mut wanted = (0..view.spec().replicas).filter(|ordinal| leader.voter(*ordinal).is_some());
    if leader.quorum.voters.len() == 1 || begun(view, leader).is_some() {
        return None;
    }
    let is_due = |ordinal: i32| cause(view, ordinal).is_some_and(|why| is_due(view, ordinal, &why));
    let damaged = wanted.find(|ordinal| replace::may_act(view, *ordinal) && is_due(*ordinal));
    damaged.or_else(|| spread::to_replace(view, leader))
}

/// Reports a member with unusable data and how to fix it, unless it is already being replaced.
pub(super) fn report(view: &View<'_>, leader: &Leader, plan: &mut PlanBuilder) {
    let found = view
        .ordinals()
        .find_map(|ordinal| Some((ordinal, cause(view, ordinal)?)));
    let Some((ordinal, Cause { why, is_node_gone })) = found else {
        return;
    };
    if replace::current(view, leader) == Some(ordinal) {
        return;
    }
    if leader.voter(ordinal).is_none() {
        let message = format!(
            "{why}. The node is not a voter, so its volumes can be discarded. Run:\n{}",
            delete_command(view, ordinal)
        );
        plan.stall(Reason::PodStuck, message);
        return;
    }
    if is_node_gone && replace::may_act(view, ordinal) {
        let seconds = view.spec().recovery.replace_after_seconds;
        let message = format!(
            "{why}. The member will be replaced after it has been down for {seconds} s. To \
             replace it now, run:\n{}",
            replace::command(view, ordinal)
        );
        plan.wait(Reason::ReplacingMember, message);
        return;
    }
    let message = format!(
        "{why}. The quorum is available but tolerates fewer failures. Restore the data, or run \
         this command to rebuild the member from its peers on an empty volume:\n{}",
        replace::command(view, ordinal)
    );
    plan.stall(Reason::MemberDataLost, message);
}

/// Returns the shell command that deletes a pod and its PVCs.
fn delete_command(view: &View<'_>, ordinal: i32) -> String {
    let claims = view.observed.claims.iter();
    let claims = claims.filter(|((_, of), _)| *of == ordinal);
    let claims: Vec<String> = claims
        .map(|(_, claim)| format!("pvc/{}", claim.name))
        .collect();
    format!(
        "kubectl -n {} delete --wait=false {} pod/{}",
        view.observed.cluster.in_namespace(),
        claims.join(" "),
        view.pod_name(ordinal)
    )
}

pub(super) fn has_unusable_data(view: &View<'_>, ordinal: i32) -> bool {
    cause(view, ordinal).is_some()
}

/// Returns why the data of this pod's member is unusable, if it is.
fn cause(view: &View<'_>, ordinal: i32) -> Option<Cause> {
    let pod = view
        .pod(ordinal)
        .filter(|pod| !pod.ready && !pod.terminating)?;
    let (name, problem) = (&pod.name, pod.problem.as_ref()?);
    if problem.reason == Reason::DataDamaged {
        let why = format!("the data of pod {name} is damaged: {}", problem.message);
        return Some(Cause {
            why,
            is_node_gone: false,
        });
    }
    // A network-attached disk outlives the Kubernetes node and just waits for another one in its
    // zone.
    let k8s_node = view.observed.k8s_node_name(ordinal)?;
    let mut claims = view.observed.claims.iter();
    let is_tied = claims.any(|((_, of), claim)| *of == ordinal && claim.is_tied_to(k8s_node));
    let is_bound = problem.reason == Reason::Unschedulable && is_tied;
    let is_gone = view.observed.k8s_node(ordinal) == Some(K8sNodeState::Gone);
    (is_bound && is_gone).then(|| Cause {
        why: format!(
            "the volume of pod {name} is on Kubernetes node {k8s_node}, which no longer exists"
        ),
        is_node_gone: true,
    })
}

/// Whether the replacement should start now. A lost Kubernetes node gets time to come back. Damage
/// may be caused by a new template, so it waits until the rolling update has finished or been
/// reverted.
fn is_due(view: &View<'_>, ordinal: i32, cause: &Cause) -> bool {
    if replace::is_requested(view, ordinal) {
        return true;
    }
    if !cause.is_node_gone {
        return !view.pods().any(|(_, pod)| view.is_outdated(pod));
    }
    let limit = i64::from(view.spec().recovery.replace_after_seconds);
    let pod = view.pod(ordinal);
    pod.is_some_and(|pod| view.down_for(pod) >= SignedDuration::from_secs(limit))
}

/// Returns `status.automaticReplacement`.
pub(super) fn recorded<'a>(view: &View<'a>) -> Option<&'a Replacement> {
    let status = view.observed.cluster.status.as_ref()?;
    status.automatic_replacement.as_ref()
}
