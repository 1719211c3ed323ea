//! Rebuilds a quorum from one survivor after its majority is permanently lost. The user requests
//! this with an annotation (see [`request`]).
//!
//! All pods are stopped. The next incarnation is recorded in the ConfigMap
//! `<name>-identity-<number>`, and `dmq-metadata recover` applies it to the survivor's volume. The
//! pods then restart, with the survivor as the only voter. Creating the ConfigMap
//! `<name>-voters-<number>` completes the recovery. The quorum then scales out as usual
//! ([`super::scale`]), and only at that point are the other members' old volumes deleted.
//!
//! A rebuild from Kafka brokers takes the same steps. Its survivor is the member that has received
//! the rebuilt state, to which `dmq-metadata restore` is applied instead.
//!
//! Progress is derived from the ConfigMaps and the recovery pod. Until the first ConfigMap exists,
//! no volume has been modified, and `status.operation` identifies the survivor.

mod request;

use dmq_crd::names::annotation::{REBUILD_FROM, RECOVER_QUORUM};
use dmq_crd::status::OperationType;
use dmq_crd::{Reason, names};
use serde_json::json;

pub(super) use self::request::{pending, recovery_hint};
use super::builder::PlanBuilder;
use super::crash_loop;
use super::operation::{self, RunningOperation};
use super::recovery_state::{RebuildRequest, Step, recorded, step, unconfirmed};
use super::types::{Action, Requeue, Stage};
use super::view::View;
use crate::desired::{self, Task};
use crate::observed::{CreateOnce, Identity, Leader, Problem, Recovery, TaskPod, Voter};

/// The reason in the `status.operation` of a rebuild.
pub(crate) const REBUILD_REASON: &str = "restoring the state that was rebuilt from the brokers";

/// Derives the state of the recovery in `status.operation`.
pub(super) fn running<'a>(view: &View<'a>) -> RunningOperation<'a> {
    if step(view.observed).is_some() {
        return RunningOperation::Recorded;
    }
    RunningOperation::Ended("the quorum has a controller or the request was withdrawn")
}

/// Starts a recovery if the annotation requests one. Called only when the quorum is lost.
pub(super) fn begin_if_requested(
    view: &View<'_>,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> Requeue {
    let pod = match request::survivor(view) {
        None => return Requeue::Soon,
        Some(Ok(pod)) => pod,
        Some(Err(message)) => {
            plan.reject(Problem::new(Reason::RecoveryRejected, message));
            return Requeue::Soon;
        }
    };
    if !matches!(running, RunningOperation::Ended(_)) {
        let reason = "majority lost; recovering the quorum from this pod's data";
        operation::begin(view, OperationType::Recover, pod, reason, plan);
    }
    Requeue::Now
}

/// Starts a rebuild if the annotation names one of the pods. Returns `None` if it does not.
pub(super) fn begin_rebuild(
    view: &View<'_>,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> Option<(Stage, Requeue)> {
    let observed = view.observed;
    let request = RebuildRequest::of(observed).filter(|_| unconfirmed(observed).is_none())?;
    let (ordinal, pod) = view.pods().find(|(_, pod)| pod.uid == request.pod_uid)?;
    if let Some(obstacle) = request::rebuild_obstacle(view, &request, ordinal) {
        let message = format!("Ignoring the annotation {REBUILD_FROM}: {obstacle}");
        plan.reject(Problem::new(Reason::RecoveryRejected, message));
        return None;
    }
    // The plugin withdraws a rejected request, so a missing response only defers it.
    if observed.leader.is_some() && observed.holds_brokers().is_none() {
        return None;
    }
    plan.wait(Reason::RecoveringQuorum, REBUILD_REASON);
    if !matches!(running, RunningOperation::Ended(_)) {
        operation::begin(view, OperationType::Recover, pod, REBUILD_REASON, plan);
    }
    Some((Stage::Recovering, Requeue::Now))
}

/// Plans the next step of a recovery. Returns `None` if no recovery is in progress.
pub(super) fn advance(view: &View<'_>, plan: &mut PlanBuilder) -> Option<(Stage, Requeue)> {
    let Some((step, survivor)) = step(view.observed) else {
        if let Some(leader) = &view.observed.leader {
            confirm(view, leader, plan);
            request::reject_if_leader_exists(view, plan);
        }
        remove_tasks(view, plan);
        return None;
    };
    let pod = view.pod_name(survivor);
    let requeue = match step {
        _ if step != Step::Starting && !has_stopped(view, plan) => Requeue::Soon,
        Step::Stopping => begin_incarnation(view, survivor, plan),
        Step::Converting => convert(view, survivor, plan),
        Step::Starting => {
            release_volumes(view, survivor, plan);
            if let Some(failure) = view.failure_of(survivor) {
                plan.stall(Reason::PodStuck, failure.message);
            }
            let message = format!("waiting for pod {pod} to start with the recovered data");
            plan.wait(Reason::RecoveringQuorum, message);
            crash_loop::restart_survivor(view, survivor, plan);
            Requeue::Soon
        }
    };
    Some((Stage::Recovering, requeue))
}

/// Whether all pods are gone and Kubernetes will not create more. A member left running would
/// continue in the old incarnation.
fn has_stopped(view: &View<'_>, plan: &mut PlanBuilder) -> bool {
    let observed = view.observed;
    if let Some(pod) = observed.pods.values().next() {
        let failure = view.failure(pod).or_else(|| request::may_run(pod));
        if let Some(failure) = failure {
            plan.stall(Reason::PodStuck, failure.message);
        }
        let message = format!(
            "waiting for pod {} to stop before recovering the quorum",
            pod.name
        );
        plan.wait(Reason::RecoveringQuorum, message);
        return false;
    }
    let set = observed.stateful_set.as_ref();
    let is_at_rest =
        set.is_some_and(|set| set.replicas == 0 && set.generation == set.observed_generation);
    if !is_at_rest {
        let message = "scaling the StatefulSet to zero for the recovery";
        plan.wait(Reason::RecoveringQuorum, message);
    }
    is_at_rest
}

/// Records the next incarnation. From this point on, the recovery runs to completion.
fn begin_incarnation(view: &View<'_>, survivor: i32, plan: &mut PlanBuilder) -> Requeue {
    let observed = view.observed;
    let (CreateOnce::Set(identity), Some(operation)) = (&observed.identity, recorded(observed))
    else {
        return Requeue::Soon;
    };
    let message = "recording the next incarnation of the quorum";
    plan.wait(Reason::RecoveringQuorum, message);
    if remove_tasks(view, plan) {
        return Requeue::Soon;
    }
    // Pod UIDs are random, so no other recovery of this quorum derives the same incarnation.
    let random = desired::digest(&json!([identity.cluster_uid, operation.pod_uid]));
    let nonce: String = random.chars().take(16).collect();
    let rebuilt = RebuildRequest::running(observed).map_or(0, |it| it.incarnation);
    let last = number(&identity.incarnation).max(rebuilt.into());
    let incarnation = format!("{}-{nonce}", last + 1);
    plan.act(next_identity(
        view,
        identity,
        incarnation,
        survivor,
        |ordinal| ordinal == survivor,
    ));
    Requeue::Now
}

/// Builds the action that records an incarnation. `stays` returns whether an ordinal's volume
/// belongs to the new incarnation.
fn next_identity(
    view: &View<'_>,
    identity: &Identity,
    incarnation: String,
    survivor: i32,
    stays: impl Fn(i32) -> bool,
) -> Action {
    let observed = view.observed;
    let claims = observed.claims.iter();
    let logs =
        claims.filter(|((template, ordinal), _)| template == desired::LOG && !stays(*ordinal));
    let recovery = Recovery {
        number: observed.incarnation_number() + 1,
        survivor,
        former_claims: logs.map(|(_, claim)| claim.first_uid.clone()).collect(),
        rebuilt_from: RebuildRequest::running(observed).map(|it| it.pod_uid.to_owned()),
    };
    let identity = Identity {
        cluster_id: identity.cluster_id.clone(),
        incarnation,
        cluster_uid: observed.cluster.object_uid().to_owned(),
    };
    Action::BeginIncarnation(identity, recovery)
}

/// Parses the numeric prefix of an incarnation.
fn number(incarnation: &str) -> u64 {
    let number = incarnation.split('-').next().unwrap_or_default();
    number.parse().unwrap_or(1)
}

/// Runs `dmq-metadata recover` on the survivor's volume. The command is a no-op if the volume
/// already has the new incarnation.
fn convert(view: &View<'_>, survivor: i32, plan: &mut PlanBuilder) -> Requeue {
    let CreateOnce::Set(identity) = &view.observed.identity else {
        return Requeue::Soon;
    };
    let name = names::recovery_pod(view.name(), survivor);
    let found = view.observed.tasks.get(&name);
    if let Some(task) = found.filter(|task| task.failed && !task.terminating) {
        let uid = task.uid.clone();
        plan.act(Action::DeleteTask { pod: name, uid });
    } else if found.is_none_or(|task| task.problem.is_some() && !task.terminating) {
        // A pod that fails to run is recreated if the spec now yields a different pod.
        let (command, source) = if is_rebuild(view) {
            ("restore", names::REBUILT_BACKUP.to_owned())
        } else {
            (
                "recover",
                format!("--force-cluster-id={}", identity.cluster_id),
            )
        };
        let incarnation = format!("--incarnation={}", identity.incarnation);
        plan.act(Action::CreateTask(Task {
            name,
            ordinal: survivor,
            command: vec![command.to_owned(), source, incarnation],
            volumes: Vec::new(),
        }));
    }
    if let Some(task) = found {
        report_problem(view, survivor, task, plan);
    }
    let pod = view.pod_name(survivor);
    let message = format!("recovering the volume of pod {pod}");
    plan.wait(Reason::RecoveringQuorum, message);
    Requeue::Soon
}

fn is_rebuild(view: &View<'_>) -> bool {
    let recovery = view.observed.recovery.as_ref();
    recovery.is_some_and(|recovery| recovery.rebuilt_from.is_some())
}

/// Stops a recovery pod that an injected sidecar keeps running. Until then, the survivor's volumes
/// cannot be attached to another Kubernetes node. The pod is not deleted, because it is the record
/// that the volume has been converted.
fn release_volumes(view: &View<'_>, survivor: i32, plan: &mut PlanBuilder) {
    let pod = names::recovery_pod(view.name(), survivor);
    if let Some(task) = view.observed.tasks.get(&pod).filter(|task| task.lingering) {
        let uid = task.uid.clone();
        plan.act(Action::StopTask { pod, uid });
    }
}

/// Reports a recovery pod that has failed or cannot start.
fn report_problem(view: &View<'_>, survivor: i32, task: &TaskPod, plan: &mut PlanBuilder) {
    let Some(problem) = &task.problem else {
        return;
    };
    let why = format!(
        "failed to recover the volume of pod {}: pod {}: {}. Fix the underlying problem",
        view.pod_name(survivor),
        names::recovery_pod(view.name(), survivor),
        problem.message
    );
    if task.exit_code.is_none_or(|code| code == 0) {
        plan.wait_then_stall(view, Problem::new(Reason::PodStuck, why));
        return;
    }
    let message = format!(
        "{why}. To abort the recovery and restart the pods unchanged, remove the annotation {} \
         and delete ConfigMap {}",
        if is_rebuild(view) {
            REBUILD_FROM
        } else {
            RECOVER_QUORUM
        },
        names::identity_of(view.name(), view.observed.incarnation_number()),
    );
    plan.stall(Reason::RecoveryFailed, message);
}

/// Deletes recovery pods, and returns whether any still exist.
fn remove_tasks(view: &View<'_>, plan: &mut PlanBuilder) -> bool {
    let tasks = view.observed.tasks.iter();
    let mut tasks = tasks.filter(|(name, _)| {
        let mut ordinals = 0..super::voters::PODS_MAX;
        ordinals.any(|ordinal| **name == names::recovery_pod(view.name(), ordinal))
    });
    let Some((name, task)) = tasks.next() else {
        return false;
    };
    if !task.terminating {
        plan.act(Action::DeleteTask {
            pod: name.clone(),
            uid: task.uid.clone(),
        });
    }
    true
}

/// Completes the recovery by recording the voters once the latest incarnation has a controller. If
/// the user recovered the quorum manually, first records that incarnation so that new nodes can
/// join it.
fn confirm(view: &View<'_>, leader: &Leader, plan: &mut PlanBuilder) {
    let (observed, quorum) = (view.observed, &leader.quorum);
    let CreateOnce::Set(identity) = &observed.identity else {
        return;
    };
    if number(&quorum.incarnation) > number(&identity.incarnation) {
        let message = format!("recording incarnation {}", quorum.incarnation);
        plan.wait(Reason::RecoveringQuorum, message);
        let (incarnation, survivor) = (quorum.incarnation.clone(), leader.ordinal());
        plan.act(next_identity(
            view,
            identity,
            incarnation,
            survivor,
            |ordinal| leader.has_member(names::node_id(ordinal)),
        ));
    } else if let Some(recovery) = unconfirmed(observed)
        && quorum.incarnation == identity.incarnation
    {
        let message = format!(
            "completing the recovery with {} as the controller",
            view.pod_name(leader.ordinal())
        );
        plan.wait(Reason::RecoveringQuorum, message);
        let voters = quorum.voters.iter().map(|voter| Voter {
            id: voter.id,
            directory_id: voter.directory_id,
        });
        plan.act(Action::EndRecovery {
            survivor: recovery.survivor,
            voters: voters.collect(),
        });
    }
}

/// Returns the next joining pod whose volume predates the recovery, along with its PVCs.
pub(super) fn former_claims(
    view: &View<'_>,
    leader: &Leader,
    joining: &[i32],
) -> Option<(i32, Vec<String>)> {
    let former = &view.observed.recovery.as_ref()?.former_claims;
    let is_former = |ordinal: &i32| {
        let log = view.log_claim(*ordinal);
        let log = log.filter(|log| !log.terminating && former.contains(&log.first_uid));
        log.is_some() && !leader.has_member(names::node_id(*ordinal))
    };
    let ordinal = joining.iter().copied().find(is_former)?;
    Some((ordinal, view.staying_claims(ordinal)))
}
