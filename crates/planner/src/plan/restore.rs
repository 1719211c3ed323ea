//! A new quorum begins with a backup (`spec.bootstrap.restoreFrom`).
//!
//! One pod makes the data directory of the first node and says which quorum it belongs to. That is written down as the identity,
//! and from then on nothing is restored again. The first node leads alone, and the others join by [`super::scale`].

use dmq_crd::{Reason, names};
use serde::Deserialize;

use super::builder::PlanBuilder;
use super::types::{Action, Requeue, Stage};
use super::view::View;
use super::{children, identity};
use crate::desired;
use crate::observed::{Problem, TaskPod};

const WAIT: (Stage, Requeue) = (Stage::Bootstrapping, Requeue::Soon);

/// What `dmq-metadata restore --identity-file` writes.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Restored {
    cluster_id: String,
    incarnation: String,
}

/// The next step towards the identity of a quorum that does not exist yet.
pub(super) fn advance(view: &View<'_>, plan: &mut PlanBuilder) -> (Stage, Requeue) {
    let Some((pod, task)) = pod(view) else {
        return begin(view, plan);
    };
    if let Some(restored) = restored(task) {
        return identity::write(view, restored.cluster_id, restored.incarnation, plan);
    }
    plan.wait(Reason::RestoringBackup, "the backup is being restored");
    if let Some(why) = refusal(task).map(in_words_of_the_spec) {
        let message = format!(
            "the backup is not restored: {why}. Kubernetes tries again. Remove the cause, or create this object again with another backup"
        );
        plan.stall(Reason::RestoreRejected, message);
    } else if let Some(problem) = &task.problem {
        let message = format!("pod {pod}: {}: {}", problem.reason, problem.message);
        plan.wait_then_stall(view, Problem::new(Reason::PodStuck, message));
    }
    // One that does not run is made again if the spec would make another one now.
    if let Some(Ok(file)) = &view.observed.restore_from
        && task.problem.is_some()
        && !task.terminating
    {
        plan.act(Action::RestoreBackup(Box::new(file.clone())));
    }
    // An evicted pod does not run again, and a result that cannot be read does not become better.
    if (task.failed || task.succeeded) && !task.terminating {
        delete(view, plan);
    }
    WAIT
}

/// Removes the pod when the identity is written down.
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

fn restored(task: &TaskPod) -> Option<Restored> {
    let said = task.message.as_ref().filter(|_| task.succeeded)?;
    serde_json::from_str(said).ok()
}

/// Why the last run failed: the last line of its output.
fn refusal(task: &TaskPod) -> Option<&str> {
    task.exit_code.filter(|code| *code != 0)?;
    let mut lines = task.message.as_deref()?.lines().map(str::trim);
    let last = lines.rfind(|line| !line.is_empty())?;
    Some(last.trim_end_matches('.'))
}

/// The program speaks of its flags, and the user of the object has none.
fn in_words_of_the_spec(why: &str) -> String {
    if why.contains("'--help'") {
        return "the nodes' image is of a release that does not know spec.bootstrap.restoreFrom"
            .to_owned();
    }
    why.replace(
        "add --last-incarnation=",
        "create this object again with spec.bootstrap.restoreFrom.lastIncarnation: ",
    )
}

fn begin(view: &View<'_>, plan: &mut PlanBuilder) -> (Stage, Requeue) {
    let observed = view.observed;
    if let Some(message) = other_volumes(view) {
        plan.stall(Reason::RestoreRejected, message);
        return (Stage::Blocked, Requeue::Soon);
    }
    if let Some(problem) = children::missing_secrets(view) {
        plan.wait_then_stall(view, problem);
        return WAIT;
    }
    match &observed.restore_from {
        Some(Ok(file)) => {
            if !observed.token {
                plan.act(Action::CreateToken);
            }
            plan.act(Action::ApplyChildren);
            plan.act(Action::RestoreBackup(Box::new(file.clone())));
            let message = format!("the backup {} is being restored", file.location);
            plan.wait(Reason::RestoringBackup, message);
        }
        Some(Err(why)) => {
            let problem = Problem::new(Reason::RestoreRejected, why);
            plan.wait_then_stall(view, problem);
        }
        None => plan.wait(Reason::RestoringBackup, "the backup is being looked up"),
    }
    WAIT
}

/// Volumes that no restore has made. Whether the first node's volume is free, the pod finds out.
fn other_volumes(view: &View<'_>) -> Option<String> {
    let mut claims = view.observed.claims.keys();
    let (_, ordinal) =
        claims.find(|(template, ordinal)| template == desired::LOG && *ordinal > 0)?;
    let claim = names::claim(desired::LOG, view.name(), *ordinal);
    Some(format!(
        "the backup is not restored: claim {claim} may hold an earlier quorum of this name. Delete the claims of that quorum, or create \
         this object again without spec.bootstrap.restoreFrom"
    ))
}
