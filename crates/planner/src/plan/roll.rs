//! A running quorum. A controller whose machine is drained hands over first, then a member is replaced that has to be. Pods on an
//! older template are replaced one at a time, the leader last and after it has handed over. The number of voters changes only when no
//! pod is outdated, and voters are spread over the machines when there is nothing else to do.

use dmq_crd::Reason;
use dmq_crd::status::Operation;

use super::blocked::Blocked;
use super::builder::PlanBuilder;
use super::gates;
use super::operation::{self, RunningOperation};
use super::order::{self, Next};
use super::types::{Requeue, Stage};
use super::view::{Health, View};
use super::{approval, bootstrap, children, damage, drain, features, hand_over, replace, scale};
use super::{spread, upgrade, volumes};
use crate::observed::{Leader, Pod, Problem};

/// The next step of a roll, or why there is none.
pub(super) fn advance(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> (Stage, Requeue) {
    if let Some(message) = replace::members_without_data(view, leader) {
        plan.stall(Reason::MemberDataLost, message);
    }
    damage::report(view, leader, plan);
    if let Some(next) = drain::advance(view, leader, running, plan) {
        return next;
    }
    if let Some((reason, message)) = unsettled_template(view) {
        plan.wait(reason, message);
        let is_scaling = scale::Difference::new(view, leader).operation().is_some();
        let stage = if replace::current(view, leader).is_some() {
            Stage::Replacing
        } else if is_scaling {
            Stage::Scaling
        } else {
            Stage::Steady
        };
        return (stage, Requeue::Soon);
    }
    if let Some(next) = replace::advance(view, leader, running, plan) {
        return next;
    }
    if !running.is_in_progress()
        && must_change_voters_first(view, leader)
        && let Some(next) = scale::advance(view, leader, running, plan)
    {
        return next;
    }
    if !view.pods().any(|(_, pod)| view.is_outdated(pod)) {
        return all_up_to_date(view, leader, running, plan);
    }
    // Data is lost or a Secret is missing, so a pod that is stopped now might not come back.
    if plan.is_stalled() {
        return (Stage::RollPaused, Requeue::Soon);
    }
    if !view.observed.missing.is_empty() {
        return (Stage::Rolling, Requeue::Soon);
    }
    if let RunningOperation::InProgress(operation) = running {
        let message = progressing_pod(view).unwrap_or_else(|| replacing(view, operation));
        plan.wait(Reason::ReplacingPod, message);
        return (Stage::Rolling, Requeue::Soon);
    }
    if let RunningOperation::Ended(why) = running {
        let message = format!("pods are being replaced; the last replacement has ended: {why}");
        plan.wait(Reason::ReplacingPods, message);
        return (Stage::Rolling, Requeue::Now);
    }
    match replace_next(view, leader, running, plan) {
        Ok(()) => (Stage::Rolling, Requeue::Soon),
        Err(blocked) => {
            let stage = match blocked {
                Blocked::Wait(_) => Stage::Rolling,
                Blocked::Stop(_) => Stage::RollPaused,
            };
            plan.blocked(blocked);
            (stage, Requeue::Soon)
        }
    }
}

/// A replacement that was taken back left two voters. They survive no roll, so their number changes before it. A node that cannot
/// join with its old template gets the new one first, and a controller without a vote hands over first.
fn must_change_voters_first(view: &View<'_>, leader: &Leader) -> bool {
    let needs_template = |(ordinal, pod): (i32, &Pod)| {
        leader.voter(ordinal).is_none() && view.is_outdated(pod) && view.member(ordinal).is_none()
    };
    leader.quorum.voters.len() == 2
        && leader.voter(leader.ordinal()).is_some()
        && !view.pods().any(needs_template)
}

/// Why it is not known yet which template the pods should have.
fn unsettled_template(view: &View<'_>) -> Option<(Reason, &'static str)> {
    let Some(set) = &view.observed.stateful_set else {
        return Some((Reason::CreatingPods, "the StatefulSet is being created"));
    };
    if set.terminating {
        let message = "the StatefulSet is being deleted";
        return Some((Reason::StatefulSetTerminating, message));
    }
    if !children::is_template_settled(view, set) {
        let message = "the StatefulSet is being changed";
        return Some((Reason::ApplyingTemplate, message));
    }
    let message = "Kubernetes has not processed the new template yet";
    view.target
        .is_none()
        .then_some((Reason::WaitingForRevision, message))
}

/// No pod is outdated. The number of voters may change, and pods that are not healthy yet are reported.
fn all_up_to_date(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> (Stage, Requeue) {
    if let Some(problem) = bootstrap::missing_class(view) {
        plan.wait_then_stall(view, problem);
    }
    let voters = view
        .ordinals()
        .filter(|ordinal| leader.voter(*ordinal).is_some());
    for failure in voters.filter_map(|ordinal| view.failure_of(ordinal)) {
        let message = format!("{}. The other members serve without it", failure.message);
        plan.stall(Reason::PodStuck, message);
    }
    let is_replacing = running.is_in_progress();
    if !is_replacing && let Some(next) = scale::advance(view, leader, running, plan) {
        return next;
    }
    if let Some(message) = progressing_pod(view) {
        plan.wait(Reason::PodStarting, message);
    }
    if !plan.is_stalled()
        && let Some(next) = spread::advance(view, leader, running, plan)
    {
        return next;
    }
    let is_quiet = !plan.is_waiting() && !plan.is_stalled();
    if is_quiet && volumes::renew_stateful_set(view, running, plan) {
        return (Stage::Steady, Requeue::Soon);
    }
    let is_at_rest = matches!(running, RunningOperation::None) && !plan.is_waiting();
    if is_at_rest && !plan.is_stalled() && features::raise(view, leader, plan) {
        return (Stage::Steady, Requeue::Now);
    }
    match running {
        RunningOperation::InProgress(_) => {
            plan.wait(Reason::ReplacingPod, "the last pod is being replaced");
            (Stage::Rolling, Requeue::Soon)
        }
        RunningOperation::None if !plan.is_waiting() => (Stage::Steady, Requeue::Idle),
        // The controller has to leave its machine. That is on record until another member can take over.
        RunningOperation::Recorded | RunningOperation::TransferFailed if !plan.is_waiting() => {
            (Stage::Steady, Requeue::Idle)
        }
        _ => (Stage::Steady, Requeue::Soon),
    }
}

fn replacing(view: &View<'_>, operation: &Operation) -> String {
    let name = &operation.pod_name;
    let mut pods = view.observed.pods.values();
    if pods.any(|pod| pod.name == *name && pod.uid != operation.pod_uid) {
        return format!("pod {name} was replaced, and has to catch up");
    }
    format!("pod {name} is being replaced: {}", operation.reason)
}

/// Why the first pod that is missing, stopping, starting or catching up is not healthy yet.
fn progressing_pod(view: &View<'_>) -> Option<String> {
    view.ordinals().find_map(|ordinal| {
        let Some(pod) = view.pod(ordinal) else {
            return Some(view.absence(ordinal).message);
        };
        if pod.terminating {
            return Some(format!("pod {} is stopping", pod.name));
        }
        if view.is_outdated(pod) {
            return None;
        }
        match view.health(ordinal, pod) {
            Health::Progressing(Problem { reason, message })
                if !pod.ready || reason == Reason::CatchingUp =>
            {
                Some(message)
            }
            _ => None,
        }
    })
}

/// Replaces the next pod, or moves leadership away from it, if nothing forbids that.
fn replace_next(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> Result<(), Blocked> {
    gates::all_pods(view, leader)?;
    upgrade::program(view, leader)?;
    approval::given(view)?;
    let Some(next) = order::next(view, leader) else {
        return Ok(());
    };
    let (Next::Pod(ordinal, pod, _) | Next::Leader(ordinal, pod)) = next;
    gates::one_pod(view, leader, ordinal)?;
    let cause = order::cause(view, pod);
    let reason = match next {
        Next::Pod(_, _, reason) => reason.to_owned(),
        Next::Leader(..) if leader.quorum.voters.len() == 1 => cause.to_owned(),
        // A controller that is told to stop hands over by itself.
        Next::Leader(..) if matches!(running, RunningOperation::TransferFailed) => {
            format!("{cause}, and leadership could not be moved before")
        }
        Next::Leader(..) => {
            // To a follower that is replaced already, so that leadership moves only once in a roll.
            let reason = format!("{cause}; leadership moves before it is replaced");
            return hand_over::to_one_of(view, leader, view.ordinals(), &reason, plan);
        }
    };
    operation::restart(view, pod, &reason, plan);
    Ok(())
}
