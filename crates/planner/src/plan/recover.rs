//! A quorum that lost its majority for good goes on from one survivor, on request by an annotation ([`request`]).
//!
//! All pods stop. ConfigMap `<name>-identity-<number>` names the next incarnation, and `dmq-metadata recover` begins it on the
//! survivor's volume. The pods start again, and the survivor leads alone. ConfigMap `<name>-voters-<number>` ends the recovery. Then
//! the quorum grows like any other ([`super::scale`]), and only then the former volumes of the others are deleted.
//!
//! The ConfigMaps and the pod of the task say how far that is. Until the first of them exists, no volume has changed, and
//! `status.operation` names the survivor.

mod request;

use dmq_crd::status::OperationType;
use dmq_crd::{Reason, names};
use serde_json::json;

pub(super) use self::request::{offer, pending};
use super::builder::PlanBuilder;
use super::operation::{self, RunningOperation};
use super::recovery_state::{Step, recorded, step, unconfirmed};
use super::types::{Action, Requeue, Stage};
use super::view::View;
use crate::desired::{self, Task};
use crate::observed::{CreateOnce, Identity, Leader, Problem, Recovery, TaskPod, Voter};

/// The state of a recovery in `status.operation`.
pub(super) fn running<'a>(view: &View<'a>) -> RunningOperation<'a> {
    if step(view.observed).is_some() {
        return RunningOperation::Recorded;
    }
    RunningOperation::Ended("the quorum has a controller, or the request was taken back")
}

/// Begins a recovery if the annotation asks for it. The quorum is lost.
pub(super) fn begin_if_asked(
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
        let reason = "a majority is lost, and the quorum goes on with the data of this pod";
        operation::begin(view, OperationType::Recover, pod, reason, plan);
    }
    Requeue::Now
}

/// The next step of a recovery; `None` if there is none.
pub(super) fn advance(view: &View<'_>, plan: &mut PlanBuilder) -> Option<(Stage, Requeue)> {
    let Some((step, survivor)) = step(view.observed) else {
        if let Some(leader) = &view.observed.leader {
            confirm(view, leader, plan);
            request::refuse_while_led(view, plan);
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
            if let Some(failure) = view.failure_of(survivor) {
                plan.stall(Reason::PodStuck, failure.message);
            }
            let message = format!("pod {pod} has the data of the quorum and starts");
            plan.wait(Reason::RecoveringQuorum, message);
            Requeue::Soon
        }
    };
    Some((Stage::Recovering, requeue))
}

/// No pod of the quorum runs, and Kubernetes creates none. A member that still ran would go on with the former incarnation.
fn has_stopped(view: &View<'_>, plan: &mut PlanBuilder) -> bool {
    let observed = view.observed;
    if let Some(pod) = observed.pods.values().next() {
        let failure = view.failure(pod).or_else(|| request::may_run(pod));
        if let Some(failure) = failure {
            plan.stall(Reason::PodStuck, failure.message);
        }
        let message = format!("pod {} stops before the quorum is recovered", pod.name);
        plan.wait(Reason::RecoveringQuorum, message);
        return false;
    }
    let set = observed.stateful_set.as_ref();
    let is_at_rest =
        set.is_some_and(|set| set.replicas == 0 && set.generation == set.observed_generation);
    if !is_at_rest {
        let message = "the StatefulSet gets no pods while the quorum is recovered";
        plan.wait(Reason::RecoveringQuorum, message);
    }
    is_at_rest
}

/// Names the next incarnation. From here on the recovery goes to its end.
fn begin_incarnation(view: &View<'_>, survivor: i32, plan: &mut PlanBuilder) -> Requeue {
    let observed = view.observed;
    let (CreateOnce::Set(identity), Some(operation)) = (&observed.identity, recorded(observed))
    else {
        return Requeue::Soon;
    };
    let message = "the next incarnation of the quorum is being written down";
    plan.wait(Reason::RecoveringQuorum, message);
    if remove_tasks(view, plan) {
        return Requeue::Soon;
    }
    // Kubernetes gives each pod a random uid. So no other recovery of this quorum begins the same incarnation.
    let random = desired::digest(&json!([identity.cluster_uid, operation.pod_uid]));
    let nonce: String = random.chars().take(16).collect();
    let incarnation = format!("{}-{nonce}", number(&identity.incarnation) + 1);
    plan.act(next_identity(
        view,
        identity,
        incarnation,
        survivor,
        |ordinal| ordinal == survivor,
    ));
    Requeue::Now
}

/// `stays`: the volume of this ordinal is of the new incarnation.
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
        former_claims: logs.map(|(_, claim)| claim.uid.clone()).collect(),
    };
    let identity = Identity {
        cluster_id: identity.cluster_id.clone(),
        incarnation,
        cluster_uid: observed.cluster.object_uid().to_owned(),
    };
    Action::BeginIncarnation(identity, recovery)
}

/// The number at the beginning of an incarnation.
fn number(incarnation: &str) -> u64 {
    let number = incarnation.split('-').next().unwrap_or_default();
    number.parse().unwrap_or(1)
}

/// Runs `dmq-metadata recover` on the survivor's volume. It leaves a volume alone that has the incarnation already.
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
        // One that does not run is made again if the spec would make another one now.
        plan.act(Action::CreateTask(Task {
            name,
            ordinal: survivor,
            command: vec![
                "recover".to_owned(),
                format!("--force-cluster-id={}", identity.cluster_id),
                format!("--incarnation={}", identity.incarnation),
            ],
            volumes: Vec::new(),
        }));
    }
    if let Some(task) = found {
        report_problem(view, survivor, task, plan);
    }
    let pod = view.pod_name(survivor);
    let message = format!("the volume of pod {pod} is being recovered");
    plan.wait(Reason::RecoveringQuorum, message);
    Requeue::Soon
}

/// Says why the volume is not recovered, if its pod has failed or does not start.
fn report_problem(view: &View<'_>, survivor: i32, task: &TaskPod, plan: &mut PlanBuilder) {
    let Some(problem) = &task.problem else {
        return;
    };
    let why = format!(
        "the volume of pod {} cannot be recovered: pod {}: {}. Remove the cause",
        view.pod_name(survivor),
        names::recovery_pod(view.name(), survivor),
        problem.message
    );
    if task.exit_code.is_none_or(|code| code == 0) {
        plan.wait_then_stall(view, Problem::new(Reason::PodStuck, why));
        return;
    }
    let message = format!(
        "{why}. To get the pods back as they were instead, remove the annotation {} and delete ConfigMap {}",
        names::annotation::RECOVER_QUORUM,
        names::identity_of(view.name(), view.observed.incarnation_number()),
    );
    plan.stall(Reason::RecoveryFailed, message);
}

/// Deletes the pods of recoveries. Returns whether there are some.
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

/// A controller leads the newest incarnation: its voters end the recovery. A user may also have recovered the quorum by hand, and
/// then its incarnation is written down, so that new nodes can join it.
fn confirm(view: &View<'_>, leader: &Leader, plan: &mut PlanBuilder) {
    let (observed, quorum) = (view.observed, &leader.quorum);
    let CreateOnce::Set(identity) = &observed.identity else {
        return;
    };
    if number(&quorum.incarnation) > number(&identity.incarnation) {
        let message = format!("incarnation {} is being written down", quorum.incarnation);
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
            "the quorum goes on with {}",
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

/// The next pod that is to join with a volume from before the recovery, and its claims.
pub(super) fn former_claims(
    view: &View<'_>,
    leader: &Leader,
    joining: &[i32],
) -> Option<(i32, Vec<String>)> {
    let former = &view.observed.recovery.as_ref()?.former_claims;
    let is_former = |ordinal: &i32| {
        let log = view.log_claim(*ordinal);
        let log = log.filter(|log| !log.terminating && former.contains(&log.uid));
        log.is_some() && !leader.has_member(names::node_id(*ordinal))
    };
    let ordinal = joining.iter().copied().find(is_former)?;
    Some((ordinal, view.staying_claims(ordinal)))
}
