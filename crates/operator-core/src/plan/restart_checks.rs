//! Safety checks that must pass before a pod of a running quorum is stopped. When in doubt, the pod
//! keeps running.

use dmq_api::rest::quorum::{MemberResponse, PreRestartResponse};
use dmq_crd::Reason;
use dmq_crd::names::{self, annotation};
use dmq_settings::quorum::majority;

use super::blocked::Blocked;
use super::view::{Health, View};
use super::{replace, secrets};
use crate::observed::{Leader, Pod};

/// Checks the conditions that apply to any restart: no voter's pod is missing, no pod is
/// terminating, and all updated pods are healthy.
pub(super) fn all_pods(view: &View<'_>, leader: &Leader) -> Result<(), Blocked> {
    for ordinal in view.ordinals() {
        match view.pod(ordinal) {
            // A restart cannot harm a member that has not joined yet.
            None if leader.voter(ordinal).is_none() => {}
            None => {
                let why = view.absence(ordinal);
                return Err(match view.failure_of(ordinal) {
                    Some(_) => Blocked::stop(Reason::PodStuck, why.message),
                    None => Blocked::Wait(why),
                });
            }
            Some(pod) if pod.terminating => return Err(stopping(view, pod)),
            Some(_) => {}
        }
    }
    replaced_pods(view)
}

fn stopping(view: &View<'_>, pod: &Pod) -> Blocked {
    if let Some(failure) = view.failure(pod) {
        let message = format!(
            "{}; the rolling update is waiting for this pod",
            failure.message
        );
        return Blocked::stop(Reason::PodStuck, message);
    }
    let message = format!("pod {} is terminating", pod.name);
    Blocked::wait(Reason::PodStopping, message)
}

/// Checks that the pods on the target revision are healthy. A failure of the most recently updated
/// pod is blamed on the new template; a failure of an earlier one is not.
fn replaced_pods(view: &View<'_>) -> Result<(), Blocked> {
    let mut progressing = None;
    let updated = || view.pods().filter(|(_, pod)| !view.is_outdated(pod));
    let newest = updated().map(|(_, pod)| pod.created).max();
    for (ordinal, pod) in updated() {
        match view.health(ordinal, pod) {
            Health::Healthy => {}
            Health::Progressing(why) => progressing = progressing.or(Some(Blocked::Wait(why))),
            // Without `pauseOnFailure` the plan does not stall, but the operator still never takes
            // down two members at once.
            Health::Failed(why) if !view.strategy().pause_on_failure => {
                progressing = progressing.or(Some(Blocked::Wait(why)));
            }
            Health::Failed(why) if Some(pod.created) == newest => {
                let message = format!(
                    "rolling update paused: {}. The other pods are still serving. Fix the pod \
                     template or revert the change",
                    why.message
                );
                return Err(Blocked::stop(Reason::RollPaused, message));
            }
            Health::Failed(why) => {
                let message = format!(
                    "rolling update blocked by a pod that is already up to date: {}. Fix the \
                     pod, or delete it if its volumes are intact",
                    why.message
                );
                return Err(Blocked::stop(Reason::PodStuck, message));
            }
        }
    }
    progressing.map_or(Ok(()), Err)
}

/// Checks that stopping this pod preserves its log and leaves a majority of voters caught up.
pub(super) fn one_pod(view: &View<'_>, leader: &Leader, ordinal: i32) -> Result<(), Blocked> {
    let name = view.pod_name(ordinal);
    if view.observed.has_doomed_log(ordinal) {
        let message = format!(
            "cannot stop pod {name}: its log PVC is being deleted, so its data would be lost"
        );
        return Err(Blocked::stop(Reason::ClaimTerminating, message));
    }
    if secrets::is_mount_missing(&view.observed.security) {
        let message = format!(
            "cannot stop pod {name}: it would fail to restart without its certificate or \
             accounts Secret"
        );
        return Err(Blocked::wait(Reason::SecretMissing, message));
    }
    if leader.quorum.outgoing_voters.is_some() {
        let message = format!("cannot stop pod {name} during a membership change");
        return Err(Blocked::wait(Reason::MembershipChanging, message));
    }
    let voters = &leader.quorum.voters;
    if leader.voter(ordinal).is_none() || voters.len() == 1 {
        // A non-voter does not count towards the majority, and a sole voter has no peers that could
        // form one.
        return Ok(());
    }
    let answer = ask_leader(view, leader, ordinal)?;
    let id = names::node_id(ordinal);
    let staying: Vec<&MemberResponse> = voters.iter().filter(|voter| voter.id != id).collect();
    let missing: Vec<String> = staying
        .iter()
        .filter(|voter| !counts(view, leader, answer, voter))
        .map(|voter| view.pod_name(names::ordinal(voter.id)))
        .collect();
    let needed = majority(voters.len());
    if staying.len() - missing.len() >= needed {
        return Ok(());
    }
    let message = format!(
        "cannot stop pod {name}: {needed} other voters must be up and caught up (unhealthy: {})",
        missing.join(", ")
    );
    Err(too_few_stay(view, message))
}

/// Returns the pods of the remaining voters that are down or lagging.
fn unhealthy_voters(
    view: &View<'_>,
    leader: &Leader,
    leaving: &[i32],
) -> Result<Vec<String>, Blocked> {
    let Some(answer) = leader.pre_restart.get(&leader.id) else {
        let message = "the controller did not report which voters have caught up";
        return Err(Blocked::wait(Reason::NoAnswer, message.to_owned()));
    };
    let voters = &leader.quorum.voters;
    let is_missing = |voter: &&MemberResponse| {
        if voter.id != leader.id {
            return !counts(view, leader, answer, voter);
        }
        // The leader never lists itself as a successor.
        let pod = view.pod(leader.ordinal());
        leader.quorum.stopping || pod.is_none_or(|pod| pod.terminating)
    };
    let missing = voters
        .iter()
        .filter(|voter| !leaving.contains(&names::ordinal(voter.id)))
        .filter(is_missing)
        .map(|voter| view.pod_name(names::ordinal(voter.id)));
    Ok(missing.collect())
}

/// Checks that a majority of voters remains if this member is removed for replacement. If the
/// member is still healthy, all other voters must be healthy too.
pub(super) fn replaced_voter(
    view: &View<'_>,
    leader: &Leader,
    ordinal: i32,
) -> Result<(), Blocked> {
    let missing = unhealthy_voters(view, leader, &[ordinal])?;
    let (id, voters) = (names::node_id(ordinal), leader.quorum.voters.len());
    let answer = leader.pre_restart.get(&leader.id);
    let serves = id == leader.id || answer.is_some_and(|answer| answer.successors.contains(&id));
    let others = voters - 1;
    let needed = if serves { others } else { majority(voters) };
    if others - missing.len() >= needed {
        return Ok(());
    }
    let (pod, missing) = (view.pod_name(ordinal), missing.join(", "));
    let or = if replace::is_requested(view, ordinal) {
        format!(", or remove the annotation {}", annotation::REPLACE)
    } else {
        String::new()
    };
    let message = format!(
        "cannot replace the member in pod {pod}: {needed} other voters must be healthy \
         (unhealthy: {missing}). Bring {missing} back{or}"
    );
    Err(if view.is_overdue() {
        Blocked::stop(Reason::ReplaceRejected, message)
    } else {
        Blocked::wait(Reason::MembersUnhealthy, message)
    })
}

/// Checks that all voters remaining after a scale-in are up and caught up.
pub(super) fn staying_voters(
    view: &View<'_>,
    leader: &Leader,
    leaving: &[i32],
) -> Result<(), Blocked> {
    let missing = unhealthy_voters(view, leader, leaving)?;
    if missing.is_empty() {
        return Ok(());
    }
    let (wanted, now) = (view.spec().replicas, leader.quorum.voters.len());
    let missing = missing.join(", ");
    let message = format!(
        "cannot scale in from {now} to {wanted} voters: all remaining voters must be healthy \
         (unhealthy: {missing}). Bring {missing} back, or set spec.replicas back to {now}"
    );
    Err(if view.is_overdue() {
        Blocked::stop(Reason::ScaleRejected, message)
    } else {
        Blocked::wait(Reason::MembersUnhealthy, message)
    })
}

/// Returns the leader's pre-restart check for the pod. Anything but an explicit approval blocks the
/// restart.
fn ask_leader<'a>(
    view: &View<'_>,
    leader: &'a Leader,
    ordinal: i32,
) -> Result<&'a PreRestartResponse, Blocked> {
    let name = view.pod_name(ordinal);
    match leader.pre_restart.get(&names::node_id(ordinal)) {
        Some(answer) if answer.safe => Ok(answer),
        Some(answer) => {
            let why = why_unsafe(view, leader, answer);
            let message = format!("cannot stop pod {name}: {why}");
            Err(too_few_stay(view, message))
        }
        None => {
            let message = format!("the controller did not confirm that pod {name} is safe to stop");
            Err(Blocked::wait(Reason::NoAnswer, message))
        }
    }
}

/// Explains a failed pre-restart check. The leader's own message contains live timings and entry
/// counts, so quoting it would rewrite the status on every reconcile.
fn why_unsafe(view: &View<'_>, leader: &Leader, answer: &PreRestartResponse) -> String {
    let others = leader.quorum.voters.iter().map(|voter| voter.id);
    let missing: Vec<String> = others
        .filter(|id| *id != answer.node_id && !answer.successors.contains(id))
        .map(|id| view.pod_name(names::ordinal(id)))
        .collect();
    if missing.is_empty() {
        return "the controller reports that it is unsafe".to_owned();
    }
    format!(
        "{} other voters must be up and caught up, but the controller reports {} as unhealthy",
        answer.majority,
        missing.join(", ")
    )
}

/// Reports that too few voters would remain. If an updated pod has failed, manual intervention is
/// required.
fn too_few_stay(view: &View<'_>, message: String) -> Blocked {
    let failure = view
        .pods()
        .filter(|(_, pod)| !view.is_outdated(pod))
        .find_map(|(_, pod)| view.failure(pod));
    match failure {
        Some(failure) => {
            let message = format!("{message}; {}", failure.message);
            Blocked::stop(Reason::PodStuck, message)
        }
        None => Blocked::wait(Reason::QuorumAtRisk, message),
    }
}

/// Whether a voter counts towards the remaining majority. The leader knows which voters are
/// reachable and caught up, but only the operator knows that a pod is terminating or that its node
/// has a different directory ID from the voter's.
fn counts(
    view: &View<'_>,
    leader: &Leader,
    answer: &PreRestartResponse,
    voter: &MemberResponse,
) -> bool {
    let ordinal = names::ordinal(voter.id);
    let Some(pod) = view.pod(ordinal).filter(|pod| !pod.terminating) else {
        return false;
    };
    let is_up = || {
        pod.ready
            && view.member(ordinal).is_some_and(|member| {
                member.quorum.directory_id == voter.directory_id && !member.quorum.stopping
            })
    };
    // The leader is known to be up, since a majority has just confirmed it.
    answer.successors.contains(&voter.id) && (voter.id == leader.id || is_up())
}
