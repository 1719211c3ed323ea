//! A member gets an empty volume: on request by the annotation `dmq.io/replace`, and without a request if it lost its disk or its
//! data is of no use ([`damage`]), and `spec.recovery` says so.
//!
//! A lost disk needs one change: the empty node takes over the vote. Any other member loses its vote first, then its claims and its
//! pod, and the empty node gets the vote. How far that is, members and claims say. Only what is to go is stored
//! (`status.replacement`, `status.automaticReplacement`), because nothing else tells the old member from the new one.

use dmq_crd::names::{self, annotation};
use dmq_crd::status::{OperationType, Replacement};
use dmq_crd::{MemberReplacement, Reason};

use super::blocked::Blocked;
use super::builder::PlanBuilder;
use super::damage;
use super::gates;
use super::hand_over;
use super::operation::RunningOperation;
use super::scale::{self, Difference};
use super::types::{Action, MemberChange, Requeue, Stage};
use super::view::View;
use crate::observed::{Claim, Leader, Problem};

/// The next step of a replacement; `None` if there is none, or if something else comes first.
pub(super) fn advance(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> Option<(Stage, Requeue)> {
    if let Err(message) = asked(view) {
        plan.reject(Problem::new(Reason::ReplaceRejected, message));
    }
    let ordinal = current(view, leader)?;
    let (pod, is_lost) = (view.pod_name(ordinal), is_lost(view, leader, ordinal));
    // A restart ends first, unless it brought this pod back without its disk.
    if matches!(running, RunningOperation::InProgress(other) if !is_lost || other.pod_name != pod) {
        return None;
    }
    let has_ended = matches!(running, RunningOperation::Ended(_));
    if has_ended || leader.is_changing_members() {
        let message = format!("the member of pod {pod} is being replaced");
        plan.wait(Reason::ReplacingMember, message);
        let requeue = if has_ended {
            Requeue::Now
        } else {
            Requeue::Soon
        };
        return Some((Stage::Replacing, requeue));
    }
    let next = match leader.voter(ordinal) {
        Some(_) if must_note(view, leader, ordinal) => note(view, leader, ordinal, plan)?,
        Some(_) if is_lost => join(view, leader, running, ordinal, plan),
        Some(_) => {
            let taken = take_vote(view, leader, running, ordinal, plan);
            // Nothing has changed yet, so a roll and a change of the number of voters go on.
            return match taken {
                Ok(requeue) => Some((Stage::Replacing, requeue)),
                Err(blocked) => {
                    plan.blocked(blocked);
                    None
                }
            };
        }
        None => empty(view, leader, running, ordinal, plan)?,
    };
    let requeue = next.unwrap_or_else(|blocked| {
        plan.blocked(blocked);
        Requeue::Soon
    });
    Some((Stage::Replacing, requeue))
}

/// The pod whose member is being replaced, or is next. Lost disks come first: their replacement takes nothing away.
pub(super) fn current(view: &View<'_>, leader: &Leader) -> Option<i32> {
    let mut ordinals = view.ordinals();
    let lost = ordinals.find(|ordinal| is_lost(view, leader, *ordinal) && may_act(view, *ordinal));
    let asked = || {
        let asked = asked(view).ok().flatten();
        asked.filter(|ordinal| is_open(view, leader, *ordinal))
    };
    lost.or_else(|| damage::begun(view, leader))
        .or_else(asked)
        .or_else(|| damage::found(view, leader))
}

/// Members that came back with another data directory than the quorum knows. The operator waits for a request to replace them.
pub(super) fn members_without_data(view: &View<'_>, leader: &Leader) -> Option<String> {
    let lost = view.ordinals();
    let lost = lost.filter(|ordinal| is_lost(view, leader, *ordinal) && !may_act(view, *ordinal));
    let lost: Vec<i32> = lost.collect();
    let first = lost.first()?;
    let pods: Vec<String> = lost.iter().map(|ordinal| view.pod_name(*ordinal)).collect();
    Some(format!(
        "{} came up with an empty data directory and is no longer a member. The other members serve, but tolerate fewer failures, and \
         no pod is replaced until this one is a member again. Bring its volume back, or run this command, and the operator fills the \
         empty one:\n{}",
        pods.join(", "),
        command(view, *first),
    ))
}

/// The line for a shell that asks for the replacement of this pod's member.
pub(super) fn command(view: &View<'_>, ordinal: i32) -> String {
    format!(
        "kubectl -n {} annotate --overwrite dmqmc/{} {}={ordinal}",
        view.observed.cluster.in_namespace(),
        view.name(),
        annotation::REPLACE,
    )
}

/// The node answers with another directory than the voter of its id has. An observer that lost its data joins again by itself.
fn is_lost(view: &View<'_>, leader: &Leader, ordinal: i32) -> bool {
    let voter = leader.voter(ordinal);
    let member = view.member(ordinal).filter(|_| view.pod(ordinal).is_some());
    voter
        .zip(member)
        .is_some_and(|(voter, member)| voter.directory_id != member.quorum.directory_id)
}

/// The operator may replace this member if it lost its data.
pub(super) fn may_act(view: &View<'_>, ordinal: i32) -> bool {
    view.spec().recovery.member_replacement == MemberReplacement::Automatic
        || is_asked(view, ordinal)
}

/// The annotation names this pod, whether that request is done or not.
pub(super) fn is_asked(view: &View<'_>, ordinal: i32) -> bool {
    asked(view) == Ok(Some(ordinal))
}

/// The ordinal in the annotation `dmq.io/replace`, or why it is refused.
fn asked(view: &View<'_>) -> Result<Option<i32>, String> {
    let Some(text) = view.observed.cluster.request(annotation::REPLACE) else {
        return Ok(None);
    };
    match text.parse::<i32>().ok() {
        Some(ordinal) if view.ordinals().contains(&ordinal) => Ok(Some(ordinal)),
        // The pod has left since.
        Some(ordinal) if noted(view, ordinal).is_some() => Ok(None),
        _ => {
            let text: String = text.chars().take(40).collect();
            Err(format!(
                "the annotation {} is {text:?}, which is the number of no pod: write one from 0 to {}, or remove the annotation",
                annotation::REPLACE,
                view.spec().replicas - 1,
            ))
        }
    }
}

/// What was written down about the pod's member before its replacement began.
fn noted<'a>(view: &View<'a>, ordinal: i32) -> Option<&'a Replacement> {
    let asked = view.observed.cluster.status.as_ref()?.replacement.as_ref();
    let mut notes = damage::noted(view).into_iter().chain(asked);
    notes.find(|noted| noted.pod_name == view.pod_name(ordinal))
}

/// The request for this pod is not done yet. While a node waits for its vote, another one keeps its own, unless that vote is of no use
/// either.
fn is_open(view: &View<'_>, leader: &Leader, ordinal: i32) -> bool {
    match (noted(view, ordinal), leader.voter(ordinal)) {
        (Some(noted), Some(voter)) => noted.directory_id == voter.directory_id.to_string(),
        (Some(_), None) => (0..view.spec().replicas).contains(&ordinal),
        (None, _) => is_whole(view, leader) || damage::is_useless(view, ordinal),
    }
}

/// All pods that the spec asks for have their votes.
fn is_whole(view: &View<'_>, leader: &Leader) -> bool {
    let mut wanted = 0..view.spec().replicas;
    wanted.all(|ordinal| leader.voter(ordinal).is_some())
}

fn must_note(view: &View<'_>, leader: &Leader, ordinal: i32) -> bool {
    is_asked(view, ordinal) && noted(view, ordinal).is_none()
        || damage::found(view, leader) == Some(ordinal)
}

/// Writes down which member is to go. The next step waits until a pass has read it back.
fn note(
    view: &View<'_>,
    leader: &Leader,
    ordinal: i32,
    plan: &mut PlanBuilder,
) -> Option<Result<Requeue, Blocked>> {
    let pod_name = view.pod_name(ordinal);
    if leader.quorum.voters.len() == 1 {
        if view.spec().replicas == 1 {
            let message = format!(
                "the member of pod {pod_name} is not replaced, because no other member has its data: set spec.replicas to 3 first, or \
                 remove the annotation {}",
                annotation::REPLACE
            );
            plan.reject(Problem::new(Reason::ReplaceRejected, message));
        }
        return None;
    }
    let message = format!("the member of pod {pod_name} is going to be replaced");
    plan.wait(Reason::ReplacingMember, message);
    // The claim of a lost disk is the new one already.
    let claim = view.log_claim(ordinal);
    let claim = claim.filter(|_| !is_lost(view, leader, ordinal));
    let replacement = Replacement {
        pod_name,
        directory_id: leader.voter(ordinal)?.directory_id.to_string(),
        claim_uid: claim.map(|claim| claim.uid.clone()),
    };
    if damage::found(view, leader) == Some(ordinal) {
        plan.note_automatic_replacement(replacement.clone());
    }
    if is_asked(view, ordinal) {
        plan.note_replacement(replacement);
    }
    Some(Ok(Requeue::Soon))
}

/// Takes the vote of a member whose volume is to be emptied. If it leads, leadership moves before that.
fn take_vote(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    ordinal: i32,
    plan: &mut PlanBuilder,
) -> Result<Requeue, Blocked> {
    let pod = view.pod_name(ordinal);
    if !view.observed.missing.is_empty() {
        let message =
            format!("pod {pod} would not start again without the Secrets that the spec names");
        return Err(Blocked::wait(Reason::SecretMissing, message));
    }
    gates::replaced_voter(view, leader, ordinal)?;
    if ordinal == leader.ordinal() && !matches!(running, RunningOperation::TransferFailed) {
        let reason = "its member is going to be replaced; leadership moves before that";
        hand_over::to_one_of(view, leader, view.ordinals(), reason, plan)?;
        return Ok(Requeue::Soon);
    }
    let difference = Difference {
        joining: Vec::new(),
        leaving: vec![ordinal],
        replaced: Some(ordinal),
    };
    let message = format!("the member of pod {pod} loses its vote, and then its volume");
    plan.wait(Reason::ReplacingMember, message);
    difference.begin(view, leader, OperationType::Replace, plan);
    plan.act(difference.action(leader, Vec::new()));
    Ok(Requeue::Now)
}

/// The member has no vote. Its volume goes, and the empty node joins. `None`: its pod needs the newest template first.
fn empty(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    ordinal: i32,
    plan: &mut PlanBuilder,
) -> Option<Result<Requeue, Blocked>> {
    let (noted, pod) = (noted(view, ordinal)?, view.pod_name(ordinal));
    let id = names::node_id(ordinal);
    let known = leader.observer(id).map(|known| known.directory_id);
    // A request that was taken back and made again may have brought the old member back.
    if known.is_some_and(|known| known.to_string() == noted.directory_id) {
        plan.wait(
            Reason::ReplacingMember,
            format!("the old member of pod {pod} leaves"),
        );
        let change = MemberChange::RemoveObserver(id);
        plan.act(Action::change_members(leader, change));
        return Some(Ok(Requeue::Now));
    }
    let log = view.log_claim(ordinal);
    let is_doomed = log.is_some_and(|log| log.terminating);
    let is_old = |log: &&Claim| noted.claim_uid.as_ref() == Some(&log.uid);
    if log.is_some_and(|log| is_old(&log)) && !is_doomed {
        plan.wait(
            Reason::ReplacingMember,
            format!("the volumes of pod {pod} are deleted"),
        );
        plan.act(Action::DeleteClaims {
            claims: view.staying_claims(ordinal),
        });
        return Some(Ok(Requeue::Now));
    }
    let is_outdated = view.pod(ordinal).is_some_and(|pod| view.is_outdated(pod));
    if is_outdated && !is_doomed && view.member(ordinal).is_none() {
        return None;
    }
    Some(join(view, leader, running, ordinal, plan))
}

/// The empty node joins, and gets the vote when it has caught up.
fn join(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    ordinal: i32,
    plan: &mut PlanBuilder,
) -> Result<Requeue, Blocked> {
    let difference = Difference {
        joining: vec![ordinal],
        leaving: Vec::new(),
        replaced: Some(ordinal),
    };
    scale::change(
        view,
        leader,
        running,
        &difference,
        OperationType::Replace,
        plan,
    )
}
