//! Tracks the operation in `status.operation`, whose progress is derived from the pods. An
//! operation ends when it completes, when it is no longer needed, when its pod is gone, or at its
//! deadline.

use dmq_crd::Reason;
use dmq_crd::status::{Operation, OperationType};
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::builder::PlanBuilder;
use super::scale::Difference;
use super::spread;
use super::types::Action;
use super::view::{Health, View};
use super::{drain, recover, replace};
use crate::observed::Pod;

/// Extra time allowed for the response to a leadership transfer, on top of the transfer timeout.
const RESPONSE_GRACE: SignedDuration = SignedDuration::from_secs(5);
const DEADLINE_PASSED: &str = "deadline exceeded";
const NEWEST_TEMPLATE: &str = "the pod is already up to date";

/// The state of the operation in `status.operation`.
pub(super) enum RunningOperation<'a> {
    None,
    /// The operation is recorded, but there is no sign that it was carried out.
    Recorded,
    /// The operation was carried out, and the quorum has not yet recovered from it.
    InProgress(&'a Operation),
    /// The leadership transfer timed out.
    TransferFailed,
    /// The operation has ended for the given reason.
    Ended(&'static str),
}

impl RunningOperation<'_> {
    pub(super) fn is_in_progress(&self) -> bool {
        matches!(self, Self::InProgress(_))
    }
}

/// Derives the state of the operation in `status.operation`.
pub(super) fn running<'a>(view: &View<'a>) -> RunningOperation<'a> {
    let Some(operation) = recorded(view) else {
        return RunningOperation::None;
    };
    if matches!(
        operation.type_,
        OperationType::ScaleOut | OperationType::ScaleIn
    ) {
        return running_scaling(view, operation.type_);
    }
    if operation.type_ == OperationType::Recover {
        return recover::running(view);
    }
    if operation.type_ == OperationType::Replace {
        return running_replacement(view, operation);
    }
    let mut ordinals = view.ordinals();
    let Some(ordinal) = ordinals.find(|ordinal| view.pod_name(*ordinal) == operation.pod_name)
    else {
        return RunningOperation::Ended("the pod is not part of this quorum");
    };
    match operation.type_ {
        OperationType::TransferLeadership => running_transfer(view, operation, ordinal),
        _ => running_restart(view, operation, ordinal),
    }
}

/// Derives the state of a scaling operation from the membership. It never blocks other work, so it
/// has no deadline.
fn running_scaling<'a>(view: &View<'a>, type_: OperationType) -> RunningOperation<'a> {
    let Some(leader) = &view.observed.leader else {
        return RunningOperation::Recorded;
    };
    match Difference::new(view, leader).operation() {
        _ if leader.is_changing_members() => RunningOperation::Recorded,
        Some(wanted) if wanted == type_ => RunningOperation::Recorded,
        Some(_) => RunningOperation::Ended("the desired number of voters changed"),
        None => RunningOperation::Ended("the voters match the spec"),
    }
}

/// Derives the state of a member replacement. Like scaling, it has no deadline.
fn running_replacement<'a>(view: &View<'a>, operation: &Operation) -> RunningOperation<'a> {
    let Some(leader) = &view.observed.leader else {
        return RunningOperation::Recorded;
    };
    let current = replace::current(view, leader).map(|ordinal| view.pod_name(ordinal));
    if leader.is_changing_members() || current.as_ref() == Some(&operation.pod_name) {
        return RunningOperation::Recorded;
    }
    RunningOperation::Ended("the replacement completed or was cancelled")
}

/// Returns `status.operation`.
pub(super) fn recorded<'a>(view: &View<'a>) -> Option<&'a Operation> {
    view.observed.cluster.status.as_ref()?.operation.as_ref()
}

fn running_restart<'a>(
    view: &View<'a>,
    operation: &'a Operation,
    ordinal: i32,
) -> RunningOperation<'a> {
    let is_late = is_late(view, operation);
    let in_progress = if is_late {
        RunningOperation::Ended(DEADLINE_PASSED)
    } else {
        RunningOperation::InProgress(operation)
    };
    let Some(pod) = view.pod(ordinal) else {
        return in_progress;
    };
    let is_outdated = view.is_outdated(pod);
    if pod.uid != operation.pod_uid {
        return match view.health(ordinal, pod) {
            _ if is_outdated && pod.ready => {
                RunningOperation::Ended("the pod template changed again")
            }
            // The operator stopped this member, so keep the record until the member is back.
            _ if is_outdated => RunningOperation::Recorded,
            _ if !view.is_initialized() => RunningOperation::Ended("the pod was recreated"),
            Health::Healthy => RunningOperation::Ended("the pod was recreated and has caught up"),
            Health::Failed(_) => RunningOperation::Ended("the new pod failed"),
            Health::Progressing(_) => in_progress,
        };
    }
    if pod.terminating {
        return in_progress;
    }
    let is_to_move = operation.type_ == OperationType::Spread && spread::is_wanted(view);
    if view.target.is_some() && !is_outdated && !is_to_move {
        return RunningOperation::Ended(NEWEST_TEMPLATE);
    }
    if is_late {
        return RunningOperation::Ended(DEADLINE_PASSED);
    }
    RunningOperation::Recorded
}

fn running_transfer<'a>(
    view: &View<'a>,
    operation: &'a Operation,
    ordinal: i32,
) -> RunningOperation<'a> {
    let limit = i64::from(view.spec().raft.transfer_timeout_seconds);
    let is_late = age(view, operation) >= SignedDuration::from_secs(limit) + RESPONSE_GRACE;
    let Some(leader) = &view.observed.leader else {
        return if is_late {
            RunningOperation::Ended(DEADLINE_PASSED)
        } else {
            RunningOperation::InProgress(operation)
        };
    };
    if leader.ordinal() != ordinal {
        return RunningOperation::Ended("leadership moved to another member");
    }
    let pod = view.pod(ordinal);
    let Some(pod) = pod.filter(|pod| pod.uid == operation.pod_uid && !pod.terminating) else {
        return RunningOperation::Ended("the pod was deleted");
    };
    let is_leaving = ordinal >= view.spec().replicas
        || view.spec().hibernate
        || replace::current(view, leader) == Some(ordinal)
        || drain::is_leaving(view, ordinal);
    if view.target.is_some() && !view.is_outdated(pod) && !is_leaving {
        return RunningOperation::Ended(NEWEST_TEMPLATE);
    }
    if is_late {
        return RunningOperation::TransferFailed;
    }
    RunningOperation::Recorded
}

/// Whether an operation is recorded and still within its deadline.
pub(super) fn has_time(view: &View<'_>) -> bool {
    recorded(view).is_some_and(|operation| !is_late(view, operation))
}

fn is_late(view: &View<'_>, operation: &Operation) -> bool {
    let deadline = i64::from(view.strategy().progress_deadline_seconds);
    age(view, operation) >= SignedDuration::from_secs(deadline)
}

fn age(view: &View<'_>, operation: &Operation) -> SignedDuration {
    view.since(operation.started_at.0)
}

/// Records the operation unless it is already recorded.
pub(super) fn begin(
    view: &View<'_>,
    type_: OperationType,
    pod: &Pod,
    reason: &str,
    plan: &mut PlanBuilder,
) {
    let is_same = |known: &Operation| known.type_ == type_ && known.pod_uid == pod.uid;
    if !recorded(view).is_some_and(is_same) {
        record(view, type_, &pod.name, &pod.uid, reason, plan);
    }
}

/// Like [`begin`], for a membership change. `ordinal` is the first pod to join or leave.
pub(super) fn begin_scaling(
    view: &View<'_>,
    type_: OperationType,
    ordinal: i32,
    reason: &str,
    plan: &mut PlanBuilder,
) {
    if !recorded(view).is_some_and(|known| known.type_ == type_) {
        let uid = view.pod(ordinal).map_or("", |pod| pod.uid.as_str());
        record(view, type_, &view.pod_name(ordinal), uid, reason, plan);
    }
}

fn record(
    view: &View<'_>,
    type_: OperationType,
    pod_name: &str,
    pod_uid: &str,
    reason: &str,
    plan: &mut PlanBuilder,
) {
    plan.act(Action::BeginOperation(Operation {
        type_,
        pod_name: pod_name.to_owned(),
        pod_uid: pod_uid.to_owned(),
        reason: reason.to_owned(),
        started_at: Time(view.observed.now),
    }));
}

/// Deletes a pod so that Kubernetes recreates it from the latest template.
pub(super) fn restart(view: &View<'_>, pod: &Pod, reason: &str, plan: &mut PlanBuilder) {
    recreate_pod(view, OperationType::Restart, pod, reason, plan);
}

/// Like [`restart`], but records an operation of the given type.
pub(super) fn recreate_pod(
    view: &View<'_>,
    type_: OperationType,
    pod: &Pod,
    reason: &str,
    plan: &mut PlanBuilder,
) {
    let message = format!("restarting pod {}: {reason}", pod.name);
    plan.wait(Reason::ReplacingPod, message);
    begin(view, type_, pod, reason, plan);
    plan.act(deletion(pod, reason));
}

/// Returns an action that deletes the pod only if it has not changed since it was observed.
pub(super) fn deletion(pod: &Pod, reason: &str) -> Action {
    Action::DeletePod {
        pod: pod.name.clone(),
        uid: pod.uid.clone(),
        resource_version: pod.resource_version.clone(),
        reason: reason.to_owned(),
    }
}
