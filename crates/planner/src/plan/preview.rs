//! The annotation `dmq.io/plan-only`: the plan is told in words, and nothing is done.

use dmq_crd::names;

use super::types::{Action, MemberChange, Plan, Report, Stage};
use crate::observed::Observed;

/// The same plan as words for the condition `Paused`.
pub(super) fn in_words(observed: &Observed, plan: Plan) -> Plan {
    let steps: Vec<String> = plan
        .actions
        .iter()
        .filter_map(|action| step(observed, action))
        .collect();
    let report = &plan.report;
    let is_stopped = report.stage == Stage::Hibernated && observed.pods.is_empty();
    let reason = report.stalled.as_ref().or(report.progress.as_ref());
    // The lines after the first are for a shell.
    let reason = reason.and_then(|reason| reason.message.lines().next());
    let preview = match (steps.is_empty(), reason) {
        (false, _) => format!("Its next steps would be: {}", steps.join("; ")),
        (true, Some(reason)) => format!("It would wait: {reason}"),
        (true, None) => "It has nothing to do".to_owned(),
    };
    Plan {
        actions: Vec::new(),
        report: Report {
            stage: if is_stopped {
                Stage::Hibernated
            } else {
                Stage::Suspended
            },
            preview: Some(preview),
            progress: None,
            replacement: None,
            automatic_replacement: None,
            ..plan.report
        },
        requeue: plan.requeue,
    }
}

/// An action in words. `None`: it changes nothing that a user would notice.
fn step(observed: &Observed, action: &Action) -> Option<String> {
    let name = observed.cluster.instance();
    let pod = |ordinal: i32| names::pod(name, ordinal);
    let pods = |ids: &[u32]| {
        let pods: Vec<String> = ids.iter().map(|id| pod(names::ordinal(*id))).collect();
        pods.join(", ")
    };
    Some(match action {
        Action::ApplyChildren
        | Action::BeginOperation(_)
        | Action::EndOperation(_)
        | Action::CreateToken
        | Action::CreateVoters(_)
        | Action::EndRecovery { .. }
        | Action::DeleteTask { .. }
        | Action::TellAddresses { .. }
        | Action::TellSecrets { .. }
        | Action::LabelController { .. }
        | Action::UnlabelController { .. } => return None,
        Action::ChangeSecret(change) => change.to_string(),
        Action::CreateIdentity(identity) => format!("name the quorum {}", identity.cluster_id),
        Action::BeginIncarnation(..) => "begin the next incarnation of the quorum".to_owned(),
        Action::Initialize { voters, .. } => {
            format!("begin the quorum with {} voters", voters.len())
        }
        Action::CreateTask(task) => format!("run pod {}", task.name),
        Action::RestoreBackup(file) => format!("restore the backup {}", file.location),
        Action::GrowClaim { claim, size, .. } => format!("grow {claim} to {size}"),
        Action::DeleteStatefulSet { .. } => "make the StatefulSet again; its pods go on".to_owned(),
        Action::ScaleStatefulSet { replicas } => format!("scale the StatefulSet to {replicas}"),
        Action::ApplyStatefulSet { replicas, .. } => return apply(observed, *replicas),
        Action::DeletePod { pod, reason, .. } => format!("replace pod {pod}: {reason}"),
        Action::Transfer { from, target, .. } => {
            format!(
                "move leadership from {} to {}",
                pod(*from),
                pods(&[*target])
            )
        }
        Action::ChangeMembers { change, .. } => match change {
            MemberChange::AddObserver(member) => {
                format!(
                    "let {} follow the quorum without a vote",
                    pods(&[member.id])
                )
            }
            MemberChange::RemoveObserver(id) => format!("remove {} from the quorum", pods(&[*id])),
            MemberChange::Voters {
                promoted, removed, ..
            } => match (promoted.is_empty(), removed.is_empty()) {
                (false, true) => format!("give {} a vote", pods(promoted)),
                (true, _) => format!("take the vote of {}", pods(removed)),
                (false, false) => {
                    format!(
                        "give {} a vote and take that of {}",
                        pods(promoted),
                        pods(removed)
                    )
                }
            },
        },
        Action::DeleteClaims { claims } => {
            format!("delete {} with their data", claims.join(", "))
        }
        Action::RaiseFeatureLevel { level, .. } => format!("raise the feature level to {level}"),
    })
}

/// What the StatefulSet and the other children need, if they are not as the spec asks for.
fn apply(observed: &Observed, replicas: i32) -> Option<String> {
    let Some(set) = &observed.stateful_set else {
        return Some(format!("create a StatefulSet of {replicas}"));
    };
    let mut steps = Vec::new();
    if !set.applied {
        steps.push("apply the changed spec".to_owned());
    }
    if set.replicas != replicas {
        steps.push(format!(
            "scale the StatefulSet from {} to {replicas}",
            set.replicas
        ));
    }
    if set.template_change.is_some() {
        steps.push("replace the pods one by one, the controller's last".to_owned());
    }
    (!steps.is_empty()).then(|| steps.join("; "))
}
