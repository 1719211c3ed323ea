//! What the status says about the machines of the members, and about a member whose machine or data is lost.

use dmq_crd::status::{OperationType, Replacement};
use dmq_crd::{DmqMetadataClusterStatus, Reason, condition, names};

use super::facts::Facts;
use super::verdict::Verdict;
use crate::observed::{Machine, Observed, Pod};
use crate::plan::{self, Plan};

/// `Spread`: a whole quorum survives the loss of any one machine.
pub(super) fn spread(facts: &Facts<'_>) -> Verdict {
    let type_ = condition::SPREAD;
    let Some(crowd) = plan::crowd(facts.observed) else {
        let message = match facts.counts() {
            Some(counts) if counts.voters > 1 => {
                "No machine has more voters than the quorum can lose."
            }
            _ => "There are no voters that could share a machine.",
        };
        return Verdict::healthy(type_, message);
    };
    let pods: Vec<&str> = crowd.pods.iter().map(|pod| pod.name.as_str()).collect();
    let what = match (crowd.free, crowd.was_tried) {
        (None, _) if facts.observed.machines.get(crowd.machine) != Some(&Machine::Open) => {
            "Uncordon it, and the operator spreads them when another machine takes pods".to_owned()
        }
        (None, _) => "Add a machine, or uncordon one, and the operator spreads them".to_owned(),
        (Some(_), false) => "The operator spreads them".to_owned(),
        (Some(free), true) => format!(
            "Kubernetes put one of them there again, although {free} takes pods. If its volume can leave that machine, try again: \
             kubectl -n {} delete pod {}",
            facts.namespace(),
            pods.last().unwrap_or(&""),
        ),
    };
    let message = format!(
        "{} are on the Kubernetes node {}, whose loss would stop the quorum. {what}.",
        pods.join(" and "),
        crowd.machine
    );
    Verdict::new(type_, "False", Reason::SharedMachine, &message)
}

/// The member that is replaced without a request. It is kept until another member has its vote, or until it runs again before it has
/// lost its own.
pub(super) fn automatic_replacement(
    observed: &Observed,
    plan: &Plan,
    last_status: Option<&DmqMetadataClusterStatus>,
) -> Option<Replacement> {
    let next = plan.report.automatic_replacement.clone();
    next.or_else(|| {
        let noted = last_status?.automatic_replacement.as_ref()?;
        is_open(observed, noted).then(|| noted.clone())
    })
}

fn is_open(observed: &Observed, noted: &Replacement) -> bool {
    let Some(leader) = &observed.leader else {
        return true;
    };
    let name = observed.cluster.instance();
    let mut ordinals = 0..observed.cluster.spec.replicas;
    let Some(ordinal) = ordinals.find(|ordinal| names::pod(name, *ordinal) == noted.pod_name)
    else {
        return false;
    };
    let runs = observed.pods.get(&ordinal).is_some_and(|pod| pod.ready);
    leader
        .voter(ordinal)
        .is_none_or(|voter| voter.directory_id.to_string() == noted.directory_id && !runs)
}

/// The successor of the pod that the last operation wanted on another machine, as long as it exists.
pub(super) fn spread_pod_uid(
    observed: &Observed,
    last_status: Option<&DmqMetadataClusterStatus>,
) -> Option<String> {
    let last = last_status?;
    let find = |is: &dyn Fn(&Pod) -> bool| {
        let mut pods = observed.pods.values();
        pods.find(|pod| is(pod)).map(|pod| pod.uid.clone())
    };
    let operation = last.operation.as_ref();
    let operation = operation.filter(|one| one.type_ == OperationType::Spread);
    let moved =
        operation.and_then(|one| find(&|pod| pod.name == one.pod_name && pod.uid != one.pod_uid));
    moved.or_else(|| find(&|pod| last.spread_pod_uid.as_ref() == Some(&pod.uid)))
}
