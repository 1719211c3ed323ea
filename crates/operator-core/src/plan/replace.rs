//! Rebuilds a member on an empty volume. This happens on request (the `dmq.io/replace` annotation)
//! or, if `spec.recovery` allows it, automatically when a member has lost its disk or its data is
//! unusable ([`unusable_data`]).
//!
//! A lost disk needs a single voter change, in which the empty node takes the old voter's place.
//! Any other member is first removed from the voters, then its PVCs and pod are deleted, and
//! finally the empty node is promoted. Progress is derived from the membership and the PVCs. Only
//! the identity of the old member is stored (`status.replacement`, `status.automaticReplacement`),
//! because nothing else distinguishes it from the new one. A recreated resource has lost that
//! record, so it treats the request as completed and leaves a missing voter to [`scale`].

use dmq_crd::names::{self, annotation};
use dmq_crd::status::{OperationType, Replacement};
use dmq_crd::{MemberReplacement, Reason};

use super::blocked::Blocked;
use super::builder::PlanBuilder;
use super::leadership_transfer;
use super::operation::RunningOperation;
use super::restart_checks;
use super::scale::{self, Difference};
use super::types::{Action, MemberChange, Requeue, Stage};
use super::unusable_data;
use super::view::View;
use crate::observed::{Claim, Leader, Observed, Problem, is_blank};

/// Plans the next step of a replacement. Returns `None` if there is none or other work takes
/// priority.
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
    // Let a restart finish first, unless it is the one that brought this pod back without its disk.
    if matches!(running, RunningOperation::InProgress(other) if !is_lost || other.pod_name != pod) {
        return None;
    }
    let has_ended = matches!(running, RunningOperation::Ended(_));
    if has_ended || leader.is_changing_members() {
        let message = format!("replacing the member in pod {pod}");
        plan.wait(Reason::ReplacingMember, message);
        let requeue = if has_ended {
            Requeue::Now
        } else {
            Requeue::Soon
        };
        return Some((Stage::Replacing, requeue));
    }
    let next = match leader.voter(ordinal) {
        Some(_) if must_record(view, leader, ordinal) => {
            record_request(view, leader, ordinal, plan)?
        }
        Some(_) if is_lost => join(view, leader, running, ordinal, plan),
        Some(_) => {
            let taken = remove_voter(view, leader, running, ordinal, plan);
            // Nothing has changed yet, so a blocked replacement does not hold up rolling updates or
            // scaling.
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

/// Returns the pod whose member is being replaced or is next in line. Lost disks come first,
/// because replacing them removes nothing from the quorum.
pub(super) fn current(view: &View<'_>, leader: &Leader) -> Option<i32> {
    let mut ordinals = view.ordinals();
    let lost = ordinals.find(|ordinal| is_lost(view, leader, *ordinal) && may_act(view, *ordinal));
    let asked = || {
        let asked = asked(view).ok().flatten();
        asked.filter(|ordinal| is_pending(view, leader, *ordinal))
    };
    lost.or_else(|| unusable_data::begun(view, leader))
        .or_else(asked)
        .or_else(|| unusable_data::found(view, leader))
}

/// Reports members that came back with an unknown data directory and are waiting for a replacement
/// request.
pub(super) fn members_without_data(view: &View<'_>, leader: &Leader) -> Option<String> {
    let lost = view.ordinals();
    let lost = lost.filter(|ordinal| is_lost(view, leader, *ordinal) && !may_act(view, *ordinal));
    let lost: Vec<i32> = lost.collect();
    let first = lost.first()?;
    let pods: Vec<String> = lost.iter().map(|ordinal| view.pod_name(*ordinal)).collect();
    Some(format!(
        "{} started with an empty data directory and is no longer a member. The quorum is \
         available but tolerates fewer failures, and rolling updates are paused until the member \
         rejoins. Restore its volume, or run this command to rebuild the member from its \
         peers:\n{}",
        pods.join(", "),
        command(view, *first),
    ))
}

/// Returns the shell command that requests the replacement of this pod's member. Repeating a
/// completed request has no effect until the operator has seen the annotation removed.
pub(super) fn command(view: &View<'_>, ordinal: i32) -> String {
    let kubectl = format!("kubectl -n {}", view.observed.cluster.in_namespace());
    let (name, key) = (view.name(), annotation::REPLACE);
    let request = format!("{kubectl} annotate --overwrite dmqmc/{name} {key}={ordinal}");
    if asked(view) != Ok(Some(ordinal)) || !is_completed(view, ordinal) {
        return request;
    }
    let record = format!("{kubectl} get dmqmc/{name} -o jsonpath='{{.status.replacement}}'");
    format!(
        "{kubectl} annotate dmqmc/{name} {key}-\n\
         while [ -n \"$({record})\" ]; do sleep 1; done\n\
         {request}"
    )
}

/// Like [`command`], for use in the status.
pub fn replace_command(observed: &Observed, ordinal: i32) -> String {
    command(&View::new(observed), ordinal)
}

/// Whether the node reports a different directory ID from the voter with the same node ID.
/// Observers are excluded, because they rejoin automatically after losing their data.
fn is_lost(view: &View<'_>, leader: &Leader, ordinal: i32) -> bool {
    let voter = leader.voter(ordinal);
    let member = view.member(ordinal).filter(|_| view.pod(ordinal).is_some());
    voter
        .zip(member)
        .is_some_and(|(voter, member)| voter.directory_id != member.quorum.directory_id)
}

/// Whether the operator is allowed to replace this member if it loses its data.
pub(super) fn may_act(view: &View<'_>, ordinal: i32) -> bool {
    view.spec().recovery.member_replacement == MemberReplacement::Automatic
        || is_requested(view, ordinal)
}

/// Whether the annotation selects this pod, and that request has not completed yet.
pub(super) fn is_requested(view: &View<'_>, ordinal: i32) -> bool {
    asked(view) == Ok(Some(ordinal)) && !is_completed(view, ordinal)
}

/// Whether the request for this pod was carried out, or ignored because the resource came with it.
fn is_completed(view: &View<'_>, ordinal: i32) -> bool {
    let Some(record) = request_record(view, ordinal) else {
        return is_new(view);
    };
    let leader = view.observed.leader.as_ref();
    let voter = leader.and_then(|leader| leader.voter(ordinal));
    let current = voter.map(|voter| voter.directory_id.to_string());
    let is_replaced = current.is_some_and(|current| current != record.directory_id);
    is_replaced || record.directory_id.is_empty()
}

/// Returns the ordinal in the `dmq.io/replace` annotation, or why it is rejected.
fn asked(view: &View<'_>) -> Result<Option<i32>, String> {
    let Some(text) = view.observed.cluster.request(annotation::REPLACE) else {
        return Ok(None);
    };
    match text.parse::<i32>().ok() {
        Some(ordinal) if view.ordinals().contains(&ordinal) => Ok(Some(ordinal)),
        // The pod has since been removed by a scale-in.
        Some(ordinal) if recorded(view, ordinal).is_some() || is_new(view) => Ok(None),
        _ => {
            let text: String = text.chars().take(40).collect();
            Err(format!(
                "the annotation {} is {text:?}, which is not a valid pod ordinal. Use a value \
                 from 0 to {}, or remove the annotation",
                annotation::REPLACE,
                view.spec().replicas - 1,
            ))
        }
    }
}

/// Whether this is the resource's first reconcile, which records any request as completed.
fn is_new(view: &View<'_>) -> bool {
    is_blank(view.observed.cluster.status.as_ref())
}

/// Returns the record of the pod's old member, which is written before the replacement starts.
fn recorded<'a>(view: &View<'a>, ordinal: i32) -> Option<&'a Replacement> {
    let automatic = unusable_data::recorded(view)
        .filter(|recorded| recorded.pod_name == view.pod_name(ordinal));
    automatic.or_else(|| request_record(view, ordinal))
}

/// Returns `status.replacement` if it is about this pod.
fn request_record<'a>(view: &View<'a>, ordinal: i32) -> Option<&'a Replacement> {
    let record = view.observed.cluster.status.as_ref()?.replacement.as_ref();
    record.filter(|record| record.pod_name == view.pod_name(ordinal))
}

/// Whether the request for this pod still needs work. While any node is waiting for promotion, no
/// other voter is removed unless its data is unusable anyway.
fn is_pending(view: &View<'_>, leader: &Leader, ordinal: i32) -> bool {
    if !is_requested(view, ordinal) {
        return false;
    }
    if request_record(view, ordinal).is_some() {
        return leader.voter(ordinal).is_some() || ordinal < view.spec().replicas;
    }
    all_pods_vote(view, leader) || unusable_data::has_unusable_data(view, ordinal)
}

/// Whether every pod requested by the spec is a voter.
fn all_pods_vote(view: &View<'_>, leader: &Leader) -> bool {
    let mut wanted = 0..view.spec().replicas;
    wanted.all(|ordinal| leader.voter(ordinal).is_some())
}

fn must_record(view: &View<'_>, leader: &Leader, ordinal: i32) -> bool {
    has_unrecorded_request(view, ordinal) || unusable_data::found(view, leader) == Some(ordinal)
}

fn has_unrecorded_request(view: &View<'_>, ordinal: i32) -> bool {
    is_requested(view, ordinal) && request_record(view, ordinal).is_none()
}

/// Records which member will be replaced. The next step waits until a reconcile has read the record
/// back.
fn record_request(
    view: &View<'_>,
    leader: &Leader,
    ordinal: i32,
    plan: &mut PlanBuilder,
) -> Option<Result<Requeue, Blocked>> {
    let pod_name = view.pod_name(ordinal);
    if leader.quorum.voters.len() == 1 {
        if view.spec().replicas == 1 {
            let message = format!(
                "cannot replace the member in pod {pod_name}: it holds the only copy of the \
                 data. Either set spec.replicas to 3 first, or remove the annotation {}",
                annotation::REPLACE
            );
            plan.reject(Problem::new(Reason::ReplaceRejected, message));
        }
        return None;
    }
    let message = format!("preparing to replace the member in pod {pod_name}");
    plan.wait(Reason::ReplacingMember, message);
    // If the disk was lost, the existing PVC is already the new one.
    let claim = view.log_claim(ordinal);
    let claim = claim.filter(|_| !is_lost(view, leader, ordinal));
    let replacement = Replacement {
        pod_name,
        directory_id: leader.voter(ordinal)?.directory_id.to_string(),
        claim_uid: claim.map(|claim| claim.first_uid.clone()),
    };
    if unusable_data::found(view, leader) == Some(ordinal) {
        plan.record_automatic_replacement(replacement.clone());
    }
    if is_requested(view, ordinal) {
        plan.record_replacement(replacement);
    }
    Some(Ok(Requeue::Soon))
}

/// Removes a member from the voters before its volume is wiped. If it is the leader, transfers
/// leadership first.
fn remove_voter(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    ordinal: i32,
    plan: &mut PlanBuilder,
) -> Result<Requeue, Blocked> {
    let pod = view.pod_name(ordinal);
    if !view.observed.missing.is_empty() {
        let message = format!(
            "pod {pod} would fail to restart because Secrets referenced by the spec are \
                 missing"
        );
        return Err(Blocked::wait(Reason::SecretMissing, message));
    }
    restart_checks::replaced_voter(view, leader, ordinal)?;
    if ordinal == leader.ordinal() && !matches!(running, RunningOperation::TransferFailed) {
        let reason = "transferring leadership before replacing the member";
        leadership_transfer::to_one_of(view, leader, view.ordinals(), reason, plan)?;
        return Ok(Requeue::Soon);
    }
    let difference = Difference {
        joining: Vec::new(),
        leaving: vec![ordinal],
        replaced: Some(ordinal),
    };
    let message =
        format!("removing the member in pod {pod} from the voters before deleting its volume");
    plan.wait(Reason::ReplacingMember, message);
    difference.begin(view, leader, OperationType::Replace, plan);
    plan.act(difference.action(leader, Vec::new()));
    Ok(Requeue::Now)
}

/// Deletes the volume of a member that is no longer a voter, then adds the empty node. Returns
/// `None` if the pod needs the latest template first.
fn empty(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    ordinal: i32,
    plan: &mut PlanBuilder,
) -> Option<Result<Requeue, Blocked>> {
    let (recorded, pod) = (recorded(view, ordinal)?, view.pod_name(ordinal));
    // An automatic replacement that is already in progress also fulfils the request.
    if has_unrecorded_request(view, ordinal) {
        plan.record_replacement(recorded.clone());
    }
    let id = names::node_id(ordinal);
    let known = leader.observer(id).map(|known| known.directory_id);
    // Withdrawing and repeating the request may have brought the old member back as an observer.
    if known.is_some_and(|known| known.to_string() == recorded.directory_id) {
        plan.wait(
            Reason::ReplacingMember,
            format!("removing the old member in pod {pod}"),
        );
        let change = MemberChange::RemoveObserver(id);
        plan.act(Action::change_members(leader, change));
        return Some(Ok(Requeue::Now));
    }
    let log = view.log_claim(ordinal);
    let is_doomed = log.is_some_and(|log| log.terminating);
    let is_old = |log: &&Claim| recorded.claim_uid.as_ref() == Some(&log.first_uid);
    if log.is_some_and(|log| is_old(&log)) && !is_doomed {
        plan.wait(
            Reason::ReplacingMember,
            format!("deleting the volumes of pod {pod}"),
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

/// Adds the empty node as an observer and promotes it once it has caught up.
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
