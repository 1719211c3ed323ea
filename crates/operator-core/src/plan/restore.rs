//! Bootstraps a new quorum from a backup (`spec.bootstrap.restoreFrom`).
//!
//! A one-off pod creates the first node's data directory and reports which quorum it belongs to.
//! Once that is recorded as the identity, the restore never runs again. The first node starts as
//! the only voter, and the others join through [`super::scale`].

use dmq_crd::{Reason, names};
use serde::Deserialize;

use super::builder::PlanBuilder;
use super::types::{Action, Requeue, Stage};
use super::view::View;
use super::{identity, owned_resources};
use crate::desired;
use crate::observed::{Problem, TaskPod};

const WAIT: (Stage, Requeue) = (Stage::Bootstrapping, Requeue::Soon);

/// The output of `dmq-metadata restore --identity-file`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RestoredIdentity {
    cluster_id: String,
    incarnation: String,
}

/// Plans the next step of the restore, which ends with recording the new quorum's identity.
pub(super) fn advance(view: &View<'_>, plan: &mut PlanBuilder) -> (Stage, Requeue) {
    let Some((pod, task)) = pod(view) else {
        return begin(view, plan);
    };
    if let Some(restored) = restored(task) {
        return identity::write(view, restored.cluster_id, restored.incarnation, plan);
    }
    plan.wait(Reason::RestoringBackup, "restoring the backup");
    if let Some(why) = last_error(task).map(flags_to_spec_fields) {
        let message = format!(
            "failed to restore the backup: {why}. Kubernetes will retry. Fix the underlying \
             problem, or recreate this resource with a different backup"
        );
        plan.stall(Reason::RestoreRejected, message);
    } else if let Some(problem) = &task.problem {
        let message = format!("pod {pod}: {}: {}", problem.reason, problem.message);
        plan.wait_then_stall(view, Problem::new(Reason::PodStuck, message));
    }
    // A pod that fails to run is recreated if the spec now yields a different pod.
    if let Some(Ok(file)) = &view.observed.restore_from
        && task.problem.is_some()
        && !task.terminating
    {
        plan.act(Action::RestoreBackup(Box::new(file.clone())));
    }
    // An evicted pod never runs again, and unreadable output will not change, so start over.
    if (task.failed || task.succeeded) && !task.terminating {
        delete(view, plan);
    }
    WAIT
}

/// Deletes the restore pod once the identity is recorded.
pub(super) fn clean_up(view: &View<'_>, plan: &mut PlanBuilder) {
    if pod(view).is_some_and(|(_, task)| !task.terminating) {
        delete(view, plan);
    }
}

fn pod<'a>(view: &View<'a>) -> Option<(String, &'a TaskPod)> {
    let name = names::restore_pod(view.name());
    let task = view.observed.tasks.get(&name)?;
    Some((name, task))
}

fn delete(view: &View<'_>, plan: &mut PlanBuilder) {
    if let Some((pod, task)) = pod(view) {
        let uid = task.uid.clone();
        plan.act(Action::DeleteTask { pod, uid });
    }
}

fn restored(task: &TaskPod) -> Option<RestoredIdentity> {
    let output = task.message.as_ref().filter(|_| task.succeeded)?;
    serde_json::from_str(output).ok()
}

/// Returns the last line of output if the most recent run failed.
fn last_error(task: &TaskPod) -> Option<&str> {
    task.exit_code.filter(|code| *code != 0)?;
    let mut lines = task.message.as_deref()?.lines().map(str::trim);
    let last = lines.rfind(|line| !line.is_empty())?;
    Some(last.trim_end_matches('.'))
}

/// Rewrites an error that mentions command-line flags in terms of the spec fields the user can set.
fn flags_to_spec_fields(why: &str) -> String {
    if why.contains("'--help'") {
        return "the release in the node image does not support spec.bootstrap.restoreFrom"
            .to_owned();
    }
    why.replace(
        "add --last-incarnation=",
        "recreate this resource with spec.bootstrap.restoreFrom.lastIncarnation: ",
    )
}

fn begin(view: &View<'_>, plan: &mut PlanBuilder) -> (Stage, Requeue) {
    let observed = view.observed;
    if let Some(message) = other_volumes(view) {
        plan.stall(Reason::RestoreRejected, message);
        return (Stage::Blocked, Requeue::Soon);
    }
    if let Some(problem) = owned_resources::missing_secrets(view) {
        plan.wait_then_stall(view, problem);
        return WAIT;
    }
    match &observed.restore_from {
        Some(Ok(file)) => {
            if !observed.token {
                plan.act(Action::CreateToken);
            }
            plan.act(Action::ApplyOwnedResources);
            plan.act(Action::RestoreBackup(Box::new(file.clone())));
            let message = format!("restoring backup {}", file.location);
            plan.wait(Reason::RestoringBackup, message);
        }
        Some(Err(why)) => {
            let problem = Problem::new(Reason::RestoreRejected, why);
            plan.wait_then_stall(view, problem);
        }
        None => plan.wait(Reason::RestoringBackup, "looking up the backup"),
    }
    WAIT
}

/// Reports volumes that a restore cannot have created. The restore pod itself checks that the first
/// node's volume is unused.
fn other_volumes(view: &View<'_>) -> Option<String> {
    let mut claims = view.observed.claims.keys();
    let (_, ordinal) =
        claims.find(|(template, ordinal)| template == desired::LOG && *ordinal > 0)?;
    let claim = names::claim(desired::LOG, view.name(), *ordinal);
    Some(format!(
        "cannot restore the backup: PVC {claim} may hold data of an earlier quorum with this \
         name. Delete that quorum's PVCs, or recreate this resource without \
         spec.bootstrap.restoreFrom"
    ))
}
