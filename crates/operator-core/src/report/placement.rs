//! Status reporting for pod placement and for the automatic replacement of members.

use dmq_crd::status::{OperationType, Replacement};
use dmq_crd::{DmqMetadataClusterStatus, MemberReplacement, Reason, condition, names};

use super::condition_rules::Verdict;
use super::inputs::Inputs;
use super::text::listed;
use crate::observed::{K8sNodeState, Observed, Pod};
use crate::plan::{self, ColocatedVoters, Move, Plan, Remedy, Stage};

/// Evaluates `Spread`: whether a healthy quorum would survive the loss of any one Kubernetes node.
pub(super) fn spread(inputs: &Inputs<'_>) -> Verdict {
    let type_ = condition::SPREAD;
    if inputs.stage() == Stage::Hibernated {
        let message = "spec.hibernate is set; the pods are scheduled when the quorum resumes.";
        return Verdict::new(type_, "Unknown", Reason::Hibernated, message);
    }
    let Some(colocated) = plan::colocated(inputs.observed) else {
        let message = match inputs.counts() {
            Some(counts) if counts.voters > 1 => {
                "The quorum can survive the loss of any one Kubernetes node."
            }
            _ => "There are not enough voters to spread across Kubernetes nodes.",
        };
        return Verdict::healthy(type_, message);
    };
    let pods = colocated.pods.values();
    let pods: Vec<&str> = pods.map(|pod| pod.name.as_str()).collect();
    let fix = match &colocated.next {
        None => make_room(inputs.observed, &colocated),
        Some(next) if next.remedy == Remedy::Restart => restart_advice(inputs, next),
        Some(next) => replacement_advice(inputs.observed, next),
    };
    let message = format!(
        "{} run on the same Kubernetes node, {}; losing it would make the quorum unavailable. \
         {fix}",
        listed(&pods),
        colocated.k8s_node
    );
    Verdict::new(type_, "False", Reason::SharedMachine, &message)
}

/// Advises on voters that have nowhere to go yet.
fn make_room(observed: &Observed, colocated: &ColocatedVoters<'_>) -> String {
    let first = if observed.k8s_nodes.get(colocated.k8s_node) == Some(&K8sNodeState::Schedulable) {
        "Add or uncordon a Kubernetes node"
    } else {
        "Uncordon that node and make sure that a second one is schedulable"
    };
    if !colocated.has_tied_volumes {
        return format!("{first}, and the operator will spread the pods.");
    }
    let how = match observed.cluster.spec.recovery.member_replacement {
        MemberReplacement::Automatic => "automatically or with",
        MemberReplacement::Manual => "with",
    };
    format!(
        "{first}. If their volumes cannot move there, one member must then be replaced, {how} the \
         annotation {}.",
        names::annotation::REPLACE
    )
}

fn restart_advice(inputs: &Inputs<'_>, next: &Move<'_>) -> String {
    if !next.was_tried {
        return "The operator will spread the pods.".to_owned();
    }
    format!(
        "Kubernetes scheduled one of them on the same node again, although {} is schedulable. \
         Check that the pod fits there, and retry with:\nkubectl -n {} delete pod {}",
        next.free,
        inputs.namespace(),
        next.pod.name,
    )
}

fn replacement_advice(observed: &Observed, next: &Move<'_>) -> String {
    let (pod, free) = (&next.pod.name, next.free);
    let policy = observed.cluster.spec.recovery.member_replacement;
    let lead_in = if next.remedy == Remedy::ProvideVolumes {
        format!(
            "The StorageClass may not create volumes there, so first make sure that new PVCs can \
             be bound on {free}. Then run"
        )
    } else if next.was_tried {
        format!(
            "The operator has already tried to move a member and will not try again. Check that \
             the pod fits on {free}, and then run"
        )
    } else if policy == MemberReplacement::Automatic {
        "The operator does so once all members are healthy. To request it yourself, run".to_owned()
    } else {
        "To rebuild it from its peers on new volumes, run".to_owned()
    };
    format!(
        "The volumes of {pod} cannot move to {free}, so its member must be replaced. \
         {lead_in}:\n{}",
        plan::replace_command(observed, next.ordinal)
    )
}

/// Returns the member being replaced automatically. The entry is kept until its replacement becomes
/// a voter, or until the reason for it goes away while the old member is still a voter.
pub(super) fn automatic_replacement(
    observed: &Observed,
    plan: &Plan,
    last_status: Option<&DmqMetadataClusterStatus>,
) -> Option<Replacement> {
    let next = plan.report.automatic_replacement.clone();
    next.or_else(|| {
        let recorded = last_status?.automatic_replacement.as_ref()?;
        is_in_progress(observed, recorded).then(|| recorded.clone())
    })
}

fn is_in_progress(observed: &Observed, recorded: &Replacement) -> bool {
    let Some(leader) = &observed.leader else {
        return true;
    };
    let name = observed.cluster.instance();
    let mut ordinals = 0..observed.cluster.spec.replicas;
    let Some(ordinal) = ordinals.find(|ordinal| names::pod(name, *ordinal) == recorded.pod_name)
    else {
        return false;
    };
    let runs = observed.pods.get(&ordinal).is_some_and(|pod| pod.ready);
    let is_due = !runs || moved_by(observed, recorded).is_some();
    leader
        .voter(ordinal)
        .is_none_or(|voter| voter.directory_id.to_string() == recorded.directory_id && is_due)
}

/// Returns the pod if the purpose of the replacement is to spread the voters.
fn moved_by<'a>(observed: &'a Observed, replacement: &Replacement) -> Option<&'a Pod> {
    plan::pod_to_replace(observed).filter(|pod| pod.name == replacement.pod_name)
}

/// Returns the record of the last attempt to move a voter: the UID of the pod that a `Spread`
/// operation created, or of the pod whose member is replaced. It is kept until the voters are
/// spread.
pub(super) fn spread_pod_uid(
    observed: &Observed,
    plan: &Plan,
    last_status: Option<&DmqMetadataClusterStatus>,
) -> Option<String> {
    let replacement = plan.report.automatic_replacement.as_ref();
    let replaced = replacement.and_then(|replacement| moved_by(observed, replacement));
    let recreated = || {
        let operation = last_status?.operation.as_ref();
        let operation = operation.filter(|one| one.type_ == OperationType::Spread)?;
        let mut pods = observed.pods.values();
        pods.find(|pod| pod.name == operation.pod_name && pod.uid != operation.pod_uid)
    };
    if let Some(pod) = replaced.or_else(recreated) {
        return Some(pod.uid.clone());
    }
    let last = last_status?.spread_pod_uid.clone();
    last.filter(|_| !is_spread(observed))
}

/// Whether all requested voters are running, and apart. While one is missing, the others only seem
/// to be spread.
fn is_spread(observed: &Observed) -> bool {
    let is_placed = |ordinal: i32| {
        let (leader, pod) = (observed.leader.as_ref(), observed.pods.get(&ordinal));
        leader.is_some_and(|leader| leader.voter(ordinal).is_some())
            && pod.is_some_and(|pod| pod.node.is_some())
            && observed.members.contains_key(&ordinal)
    };
    (0..observed.cluster.spec.replicas).all(is_placed) && plan::colocated(observed).is_none()
}
