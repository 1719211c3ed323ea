//! Implements the `dmq.io/plan-only` annotation, which describes the plan instead of executing it.

use dmq_crd::names;

use super::types::{Action, MemberChange, Plan, Report, Stage};
use super::voters::voter_count;
use crate::observed::Observed;
use crate::topic_policies::patterns;

/// Replaces the plan's actions with a description for the `Paused` condition.
pub(super) fn describe(observed: &Observed, plan: Plan) -> Plan {
    let steps: Vec<String> = plan
        .actions
        .iter()
        .filter_map(|action| step(observed, action))
        .collect();
    let report = &plan.report;
    let is_stopped = report.stage == Stage::Hibernated && observed.pods.is_empty();
    let reason = report.stalled.as_ref().or(report.progress.as_ref());
    // Any lines after the first are shell commands.
    let reason = reason.and_then(|reason| reason.message.lines().next());
    let preview = match (steps.is_empty(), reason) {
        (false, _) => format!("Planned steps: {}", steps.join("; ")),
        (true, Some(reason)) => format!("No steps can be planned yet: {reason}"),
        (true, None) => "No changes are needed".to_owned(),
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

/// Describes an action. Returns `None` for bookkeeping that users would not notice.
fn step(observed: &Observed, action: &Action) -> Option<String> {
    let name = observed.cluster.instance();
    let pod = |ordinal: i32| names::pod(name, ordinal);
    let pods = |ids: &[u32]| {
        let pods: Vec<String> = ids.iter().map(|id| pod(names::ordinal(*id))).collect();
        pods.join(", ")
    };
    Some(match action {
        Action::ApplyOwnedResources
        | Action::ApplyRetention
        | Action::BeginOperation(_)
        | Action::EndOperation(_)
        | Action::CreateToken
        | Action::CreateVoters(_)
        | Action::EndRecovery { .. }
        | Action::StopTask { .. }
        | Action::DeleteTask { .. }
        | Action::RefreshAddresses { .. }
        | Action::RefreshSecrets { .. }
        | Action::LabelController { .. }
        | Action::MarkUnready { .. }
        | Action::UnlabelController { .. } => return None,
        Action::ChangeSecret(change) => change.to_string(),
        Action::CreateIdentity(identity) => format!("assign cluster ID {}", identity.cluster_id),
        Action::BeginIncarnation(..) => "start a new incarnation of the quorum".to_owned(),
        Action::Initialize { voters, .. } => {
            format!("initialise the quorum with {}", voter_count(voters.len()))
        }
        Action::CreateTask(task) => format!("run pod {}", task.name),
        Action::RestoreBackup(file) => format!("restore backup {}", file.location),
        Action::GrowClaim { claim, size, .. } => format!("expand PVC {claim} to {size}"),
        Action::DeleteStatefulSet { .. } => "recreate the StatefulSet, keeping its pods".to_owned(),
        Action::ScaleStatefulSet { replicas } => format!("scale the StatefulSet to {replicas}"),
        Action::ApplyStatefulSet { replicas, .. } => return apply(observed, *replicas),
        Action::DeletePod { pod, reason, .. } => format!("restart pod {pod}: {reason}"),
        Action::Transfer { from, target, .. } => {
            format!(
                "transfer leadership from {} to {}",
                pod(*from),
                pods(&[*target])
            )
        }
        Action::ChangeMembers { change, .. } => match change {
            MemberChange::AddObserver(member) => {
                format!("add {} as an observer", pods(&[member.id]))
            }
            MemberChange::RemoveObserver(id) => format!("remove {} from the quorum", pods(&[*id])),
            MemberChange::Voters {
                promoted, removed, ..
            } => match (promoted.is_empty(), removed.is_empty()) {
                (false, true) => format!("promote {} to voter", pods(promoted)),
                (true, _) => format!("remove {} from the voters", pods(removed)),
                (false, false) => {
                    format!(
                        "promote {} to voter and remove {}",
                        pods(promoted),
                        pods(removed)
                    )
                }
            },
        },
        Action::DeleteClaims { claims } => {
            format!("delete {}, including all data", claims.join(", "))
        }
        Action::RaiseFeatureLevel { level, .. } => format!("raise the feature level to {level}"),
        Action::AlterTopicPolicies(edit) => format!("change the topic policies {}", patterns(edit)),
    })
}

/// Describes the changes needed to bring the StatefulSet and other owned resources in line with the
/// spec.
fn apply(observed: &Observed, replicas: i32) -> Option<String> {
    let Some(set) = &observed.stateful_set else {
        return Some(format!("create a StatefulSet with {replicas} replicas"));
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
        steps.push("restart the pods one at a time, controller last".to_owned());
    }
    (!steps.is_empty()).then(|| steps.join("; "))
}
