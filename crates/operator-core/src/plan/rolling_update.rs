//! Plans changes to a running quorum, in priority order. First, leadership moves off a draining
//! Kubernetes node, and members are replaced if needed. Outdated pods are then restarted one at a
//! time; the leader goes last, after transferring leadership. Scaling waits until no pod is
//! outdated, and voters are spread across Kubernetes nodes when there is nothing else to do.

use dmq_crd::status::Operation;
use dmq_crd::{Reason, names};

use super::blocked::Blocked;
use super::builder::PlanBuilder;
use super::operation::{self, RunningOperation};
use super::order::{self, NextRestart};
use super::restart_checks;
use super::types::{Requeue, Stage};
use super::view::{Health, View};
use super::{
    approval, bootstrap, drain, features, leadership_transfer, owned_resources, replace, scale,
    unusable_data,
};
use super::{spread, upgrade, volumes};
use crate::observed::{Leader, Pod, Problem};

/// Plans the next step for a running quorum, or reports what is blocking it.
pub(super) fn advance(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> (Stage, Requeue) {
    if let Some(message) = replace::members_without_data(view, leader) {
        plan.stall(Reason::MemberDataLost, message);
    }
    unusable_data::report(view, leader, plan);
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
        && (must_change_voters_first(view, leader) || must_wipe_volumes_first(view, leader))
        && let Some(next) = scale::advance(view, leader, running, plan)
    {
        return next;
    }
    if !view.pods().any(|(_, pod)| view.is_outdated(pod)) {
        return all_up_to_date(view, leader, running, plan);
    }
    // If data is lost or a Secret is missing, a pod stopped now might not come back.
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
        let message = format!("rolling update in progress; previous step ended ({why})");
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

/// Whether scaling must precede the rolling update. A cancelled replacement can leave two voters,
/// which cannot tolerate a restart. There are two exceptions: a node that cannot join with its old
/// template is updated first, and a controller that is no longer a voter transfers leadership
/// first.
fn must_change_voters_first(view: &View<'_>, leader: &Leader) -> bool {
    let needs_template = |(ordinal, pod): (i32, &Pod)| {
        leader.voter(ordinal).is_none() && view.is_outdated(pod) && view.member(ordinal).is_none()
    };
    leader.quorum.voters.len() == 2
        && leader.voter(leader.ordinal()).is_some()
        && !view.pods().any(needs_template)
}

/// Whether a volume from before a recovery would block the rolling update. Its pod cannot start on
/// any template until scaling has wiped the volume.
fn must_wipe_volumes_first(view: &View<'_>, leader: &Leader) -> bool {
    let Some(recovery) = &view.observed.recovery else {
        return false;
    };
    let is_former = |ordinal: i32| {
        let log = view.log_claim(ordinal);
        log.is_some_and(|log| recovery.former_claims.contains(&log.first_uid))
            && !leader.has_member(names::node_id(ordinal))
    };
    (0..view.spec().replicas).any(is_former) && view.pods().any(|(_, pod)| view.is_outdated(pod))
}

/// Returns what to wait for if the target pod template is not known yet.
fn unsettled_template(view: &View<'_>) -> Option<(Reason, &'static str)> {
    let Some(set) = &view.observed.stateful_set else {
        return Some((Reason::CreatingPods, "creating the StatefulSet"));
    };
    if set.terminating {
        let message = "the StatefulSet is terminating";
        return Some((Reason::StatefulSetTerminating, message));
    }
    if !owned_resources::is_template_settled(view, set) {
        let message = "updating the StatefulSet";
        return Some((Reason::ApplyingTemplate, message));
    }
    let message = "waiting for Kubernetes to process the new pod template";
    view.target
        .is_none()
        .then_some((Reason::WaitingForRevision, message))
}

/// Plans the work that waits until no pod is outdated, such as scaling, and reports unhealthy pods.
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
        let message = format!("{}. The other members are still serving", failure.message);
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
    if is_quiet && volumes::recreate_stateful_set(view, running, plan) {
        return (Stage::Steady, Requeue::Soon);
    }
    let is_at_rest = matches!(running, RunningOperation::None) && !plan.is_waiting();
    if is_at_rest && !plan.is_stalled() && features::raise(view, leader, plan) {
        return (Stage::Steady, Requeue::Now);
    }
    match running {
        RunningOperation::InProgress(_) => {
            plan.wait(Reason::ReplacingPod, "restarting the last pod");
            (Stage::Rolling, Requeue::Soon)
        }
        RunningOperation::None if !plan.is_waiting() => (Stage::Steady, Requeue::Idle),
        // A transfer off a draining Kubernetes node stays recorded until another member can take
        // over.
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
        return format!("waiting for restarted pod {name} to catch up");
    }
    format!("restarting pod {name}: {}", operation.reason)
}

/// Describes the first pod that is missing, terminating, starting or catching up.
fn progressing_pod(view: &View<'_>) -> Option<String> {
    view.ordinals().find_map(|ordinal| {
        let Some(pod) = view.pod(ordinal) else {
            return Some(view.absence(ordinal).message);
        };
        if pod.terminating {
            return Some(format!("pod {} is terminating", pod.name));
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

/// Restarts the next pod, or transfers leadership away from it, if all safety checks pass.
fn replace_next(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> Result<(), Blocked> {
    restart_checks::all_pods(view, leader)?;
    upgrade::check_reported_version(view, leader)?;
    approval::check(view)?;
    let Some(next) = order::next(view, leader) else {
        return Ok(());
    };
    let (NextRestart::Pod(ordinal, pod, _) | NextRestart::Leader(ordinal, pod)) = next;
    restart_checks::one_pod(view, leader, ordinal)?;
    let cause = order::cause(view, pod);
    let reason = match next {
        NextRestart::Pod(_, _, reason) => reason.to_owned(),
        NextRestart::Leader(..) if leader.quorum.voters.len() == 1 => cause.to_owned(),
        // The controller also tries to transfer leadership when it shuts down.
        NextRestart::Leader(..) if matches!(running, RunningOperation::TransferFailed) => {
            format!("{cause}; leadership transfer failed")
        }
        NextRestart::Leader(..) => {
            // Choose an updated follower, so that leadership moves only once per rolling update.
            let reason = format!("{cause}; transferring leadership before the restart");
            return leadership_transfer::to_one_of(view, leader, view.ordinals(), &reason, plan);
        }
    };
    operation::restart(view, pod, &reason, plan);
    Ok(())
}
