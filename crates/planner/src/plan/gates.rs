//! What must hold before a pod of a running quorum is stopped. In doubt the pod keeps running.

use dmq_api::rest::quorum::{MemberResponse, PreRestartResponse};
use dmq_crd::Reason;
use dmq_crd::names::{self, annotation};
use dmq_settings::quorum::majority;

use super::blocked::Blocked;
use super::secrets;
use super::view::{Health, View};
use crate::observed::{Leader, Pod};

/// What must hold whichever pod is next: no voter's pod is missing, no pod is stopping, and the pods that were replaced are
/// healthy.
pub(super) fn all_pods(view: &View<'_>, leader: &Leader) -> Result<(), Blocked> {
    for ordinal in view.ordinals() {
        match view.pod(ordinal) {
            // The pod of a member that is about to join runs nothing that a restart could harm.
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
        let message = format!("{}; the roll waits for this pod", failure.message);
        return Blocked::stop(Reason::PodStuck, message);
    }
    let message = format!("pod {} is stopping", pod.name);
    Blocked::wait(Reason::PodStopping, message)
}

/// The pods on the target revision are healthy. If the pod that was replaced last fails, the new template is the cause. If an
/// earlier one fails, something else is.
fn replaced_pods(view: &View<'_>) -> Result<(), Blocked> {
    let mut progressing = None;
    let updated = || view.pods().filter(|(_, pod)| !view.is_outdated(pod));
    let newest = updated().map(|(_, pod)| pod.created).max();
    for (ordinal, pod) in updated() {
        match view.health(ordinal, pod) {
            Health::Healthy => {}
            Health::Progressing(why) => progressing = progressing.or(Some(Blocked::Wait(why))),
            // Without `pauseOnFailure` no human is called, but the operator still never has two members down at a time.
            Health::Failed(why) if !view.strategy().pause_on_failure => {
                progressing = progressing.or(Some(Blocked::Wait(why)));
            }
            Health::Failed(why) if Some(pod.created) == newest => {
                let message = format!(
                    "the roll has stopped: {}. The other pods keep serving. Correct the template, or take the change back",
                    why.message
                );
                return Err(Blocked::stop(Reason::RollPaused, message));
            }
            Health::Failed(why) => {
                let message = format!(
                    "the roll waits for a pod that is not outdated: {}. Repair the pod, or delete it if its volumes are in order",
                    why.message
                );
                return Err(Blocked::stop(Reason::PodStuck, message));
            }
        }
    }
    progressing.map_or(Ok(()), Err)
}

/// What must hold for this pod: it keeps its log, and a majority of voters that have caught up stays.
pub(super) fn one_pod(view: &View<'_>, leader: &Leader, ordinal: i32) -> Result<(), Blocked> {
    let name = view.pod_name(ordinal);
    if view.observed.has_doomed_log(ordinal) {
        let message = format!(
            "pod {name} is not stopped: the claim of its log is being deleted, and its data would go with the pod"
        );
        return Err(Blocked::stop(Reason::ClaimTerminating, message));
    }
    if secrets::is_mount_missing(&view.observed.security) {
        let message = format!(
            "pod {name} is not stopped: it would not start again without its certificate or accounts"
        );
        return Err(Blocked::wait(Reason::SecretMissing, message));
    }
    if leader.quorum.outgoing_voters.is_some() {
        let message = format!("pod {name} is not stopped while the voters are being changed");
        return Err(Blocked::wait(Reason::MembershipChanging, message));
    }
    let voters = &leader.quorum.voters;
    if leader.voter(ordinal).is_none() || voters.len() == 1 {
        // A member without a vote is not needed for a majority, and a single voter has no others that could be one.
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
        "pod {name} is not stopped: {needed} other voters have to be up and caught up, but {} cannot be counted",
        missing.join(", ")
    );
    Err(too_few_stay(view, message))
}

/// The pods of voters that stay and are not up or have not caught up.
fn unhealthy_voters(
    view: &View<'_>,
    leader: &Leader,
    leaving: &[i32],
) -> Result<Vec<String>, Blocked> {
    let Some(answer) = leader.pre_restart.get(&leader.id) else {
        let message = "the controller did not say which voters have caught up";
        return Err(Blocked::wait(Reason::NoAnswer, message.to_owned()));
    };
    let voters = &leader.quorum.voters;
    let is_missing = |voter: &&MemberResponse| {
        if voter.id != leader.id {
            return !counts(view, leader, answer, voter);
        }
        // The leader never names itself as a successor.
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

/// What must hold before a member is taken out to be replaced: a majority of the voters stays. While the member serves itself, all
/// others have to be healthy.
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
    let is_asked = view.observed.cluster.annotation(annotation::REPLACE);
    let or = is_asked.map_or(String::new(), |_| {
        format!(", or remove the annotation {}", annotation::REPLACE)
    });
    let message = format!(
        "the member of pod {pod} is not replaced: {needed} others have to be healthy, and {missing} cannot be counted. Bring \
         {missing} back{or}"
    );
    Err(if view.is_overdue() {
        Blocked::stop(Reason::ReplaceRejected, message)
    } else {
        Blocked::wait(Reason::MembersUnhealthy, message)
    })
}

/// What must hold before voters leave: all voters that stay are up and have caught up.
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
        "the quorum keeps its {now} voters: only healthy ones may stay, and {missing} cannot be counted. Bring {missing} back, or set \
         spec.replicas back to {now} instead of {wanted}"
    );
    Err(if view.is_overdue() {
        Blocked::stop(Reason::ScaleRejected, message)
    } else {
        Blocked::wait(Reason::MembersUnhealthy, message)
    })
}

/// The leader's own answer to whether the pod may be stopped. Without a yes the pod keeps running.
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
            let message = format!("pod {name} is not stopped: {why}");
            Err(too_few_stay(view, message))
        }
        None => {
            let message = format!("the controller did not say whether pod {name} may be stopped");
            Err(Blocked::wait(Reason::NoAnswer, message))
        }
    }
}

/// The leader's answer without figures. Its own message has the present milliseconds and entries, so the status, which quotes the
/// message, would be written in every pass.
fn why_unsafe(view: &View<'_>, leader: &Leader, answer: &PreRestartResponse) -> String {
    let others = leader.quorum.voters.iter().map(|voter| voter.id);
    let missing: Vec<String> = others
        .filter(|id| *id != answer.node_id && !answer.successors.contains(id))
        .map(|id| view.pod_name(names::ordinal(id)))
        .collect();
    if missing.is_empty() {
        return "the controller does not allow it".to_owned();
    }
    format!(
        "{} other voters have to be up and caught up, but the controller does not count {}",
        answer.majority,
        missing.join(", ")
    )
}

/// Too few voters would stay. If one of the missing voters is a replaced pod that failed, only a human can change that.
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

/// Whether a voter counts for the majority that stays. The leader judges which voters it hears from and which have caught up. Only
/// the operator knows that a pod is being deleted, or that its node has another directory than the voter.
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
    // A majority has just confirmed the leader.
    answer.successors.contains(&voter.id) && (voter.id == leader.id || is_up())
}
