//! Spreads out voters that share a Kubernetes node, whose failure would take down the quorum. Once
//! another Kubernetes node is schedulable, one of the pods is recreated, and the scheduler prefers
//! a node that has no pod of this quorum.
//!
//! A pod whose volumes cannot follow it only moves if its member is replaced. The operator does
//! that in `Automatic` mode, and otherwise advises it. Either kind of move is attempted once,
//! because the scheduler may have reasons against the other node that the operator cannot see.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use dmq_crd::status::OperationType;
use dmq_crd::{MemberReplacement, Reason, names};
use dmq_settings::quorum::majority;

use super::blocked::Blocked;
use super::builder::PlanBuilder;
use super::operation::{self, RunningOperation};
use super::restart_checks;
use super::scale::Difference;
use super::types::{Requeue, Stage};
use super::view::View;
use super::voters::voters;
use crate::observed::{K8sNodeState, Leader, Observed, Pod, Reach};

/// Voters that share a Kubernetes node, in greater number than the quorum can afford to lose.
#[derive(Debug, PartialEq, Eq)]
pub struct ColocatedVoters<'a> {
    /// The name of the Kubernetes node.
    pub k8s_node: &'a str,
    /// The voters' pods, by ordinal.
    pub pods: BTreeMap<i32, &'a Pod>,
    /// Whether any of their volumes has a node affinity.
    pub has_tied_volumes: bool,
    /// `None` if no other Kubernetes node is available, or the shared one is unschedulable.
    pub next: Option<Move<'a>>,
}

/// The move of one voter to another Kubernetes node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move<'a> {
    pub ordinal: i32,
    pub pod: &'a Pod,
    /// A schedulable Kubernetes node with no pod of this quorum.
    pub free: &'a str,
    pub remedy: Remedy,
    /// An earlier attempt ended on the same Kubernetes node again.
    pub was_tried: bool,
}

/// What it takes to move a voter, from least to most effort.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remedy {
    /// Its volumes follow the pod.
    Restart,
    /// It needs new volumes, which the StorageClass creates.
    Replace,
    /// It needs new volumes, which the user may have to provide first.
    ProvideVolumes,
}

/// Finds voters whose shared Kubernetes node is a single point of failure.
pub fn colocated(observed: &Observed) -> Option<ColocatedVoters<'_>> {
    let voters = voters(observed);
    let tolerated = voters.len().saturating_sub(majority(voters.len()));
    let mut k8s_nodes: BTreeMap<&str, BTreeMap<i32, &Pod>> = BTreeMap::new();
    for voter in &voters {
        let ordinal = names::ordinal(voter.id);
        let pod = observed.pods.get(&ordinal);
        if let Some((pod, node)) = pod.and_then(|pod| Some((pod, pod.node.as_deref()?))) {
            k8s_nodes.entry(node).or_default().insert(ordinal, pod);
        }
    }
    let (k8s_node, pods) = k8s_nodes
        .into_iter()
        .find(|(_, pods)| pods.len() > tolerated.max(1))?;
    // The pod may fit nowhere else after all, so its Kubernetes node must be able to take it back.
    let may_return = observed.k8s_nodes.get(k8s_node) == Some(&K8sNodeState::Schedulable);
    let is_tied = |ordinal: &i32| reaches(observed, *ordinal).next().is_some();
    Some(ColocatedVoters {
        k8s_node,
        has_tied_volumes: pods.keys().any(is_tied),
        next: next_move(observed, &pods).filter(|_| may_return),
        pods,
    })
}

/// Picks the move that takes the least effort. The controller is never restarted.
fn next_move<'a>(observed: &'a Observed, pods: &BTreeMap<i32, &'a Pod>) -> Option<Move<'a>> {
    let is_taken = |name: &String| {
        let mut all = observed.pods.values();
        all.any(|pod| pod.node.as_ref() == Some(name))
    };
    let all = observed.k8s_nodes.iter();
    let available =
        all.filter(|(name, state)| **state == K8sNodeState::Schedulable && !is_taken(name));
    let leader = observed.leader.as_ref().map(Leader::ordinal);
    let moves = available.flat_map(|(free, _)| {
        pods.iter().map(move |(&ordinal, &pod)| {
            let remedy = remedy(observed, ordinal, free);
            Move {
                ordinal,
                pod,
                free,
                remedy,
                was_tried: was_tried(observed, pods, remedy),
            }
        })
    });
    let moves = moves.filter(|one| one.remedy != Remedy::Restart || Some(one.ordinal) != leader);
    moves.min_by_key(|one| {
        (
            one.remedy,
            Some(one.ordinal) == leader,
            // The newest pod is the one that came to this node last.
            Reverse((one.pod.created, one.ordinal)),
        )
    })
}

fn remedy(observed: &Observed, ordinal: i32, free: &str) -> Remedy {
    if reaches(observed, ordinal).all(|reach| reach.mountable_on.contains(free)) {
        Remedy::Restart
    } else if reaches(observed, ordinal).all(|reach| reach.provisionable_on.contains(free)) {
        Remedy::Replace
    } else {
        Remedy::ProvideVolumes
    }
}

/// Returns the restrictions of those volumes of a pod that have a node affinity.
fn reaches(observed: &Observed, ordinal: i32) -> impl Iterator<Item = &Reach> {
    let claims = observed.claims.iter();
    let claims = claims.filter(move |((_, of), _)| *of == ordinal);
    claims.filter_map(|(_, claim)| claim.reach.as_ref())
}

/// Reads `status.spreadPodUid`. A restart leaves the UID of the new pod there. A replacement leaves
/// that of the old pod, so that the record outlasts later restarts.
fn was_tried(observed: &Observed, pods: &BTreeMap<i32, &Pod>, remedy: Remedy) -> bool {
    let status = observed.cluster.status.as_ref();
    let tried = status.and_then(|status| status.spread_pod_uid.as_ref());
    if remedy == Remedy::Restart {
        return pods.values().any(|pod| Some(&pod.uid) == tried);
    }
    tried.is_some_and(|tried| observed.pods.values().all(|pod| pod.uid != *tried))
}

/// Returns the next move if it takes this remedy and has not been tried.
fn untried(observed: &Observed, remedy: Remedy) -> Option<Move<'_>> {
    let next = colocated(observed)?.next;
    next.filter(|next| next.remedy == remedy && !next.was_tried)
}

/// Whether a voter needs to move and a restart can achieve that.
pub(super) fn is_wanted(view: &View<'_>) -> bool {
    untried(view.observed, Remedy::Restart).is_some()
}

/// Returns the voter to replace automatically in order to move it. This discards an intact copy of
/// the data, so it waits until every member is healthy and nothing else is pending.
pub(super) fn to_replace(view: &View<'_>, leader: &Leader) -> Option<i32> {
    let observed = view.observed;
    if view.spec().recovery.member_replacement != MemberReplacement::Automatic {
        return None;
    }
    let ordinal = untried(observed, Remedy::Replace)?.ordinal;
    let is_settled =
        |(ordinal, pod): (i32, &Pod)| !view.is_outdated(pod) && !observed.has_doomed_log(ordinal);
    let is_safe = view.pods().all(is_settled)
        && observed.missing.is_empty()
        && Difference::new(view, leader).operation().is_none()
        && restart_checks::all_pods(view, leader).is_ok()
        && restart_checks::one_pod(view, leader, ordinal).is_ok()
        && restart_checks::replaced_voter(view, leader, ordinal).is_ok();
    is_safe.then_some(ordinal)
}

/// Returns the pod whose member is due for automatic replacement in order to move it.
pub fn pod_to_replace(observed: &Observed) -> Option<&Pod> {
    let ordinal = to_replace(&View::new(observed), observed.leader.as_ref()?)?;
    observed.pods.get(&ordinal)
}

/// Recreates one of the pods, never the controller's, if another Kubernetes node is available.
/// Returns `None` if there is nothing to do.
pub(super) fn advance(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> Option<(Stage, Requeue)> {
    let Move {
        ordinal, pod, free, ..
    } = untried(view.observed, Remedy::Restart)?;
    let k8s_node = pod.node.as_deref()?;
    match running {
        RunningOperation::None | RunningOperation::Recorded => {}
        RunningOperation::Ended(_) => {
            let message = "spreading the voters across Kubernetes nodes";
            plan.wait(Reason::ReplacingPods, message);
            return Some((Stage::Rolling, Requeue::Now));
        }
        _ => return None,
    }
    let gates = restart_checks::all_pods(view, leader)
        .and_then(|()| restart_checks::one_pod(view, leader, ordinal));
    if let Err(Blocked::Wait(why) | Blocked::Stop(why)) = gates {
        // The quorum is available, so this never stalls the plan.
        plan.wait(why.reason, why.message);
        return Some((Stage::Steady, Requeue::Soon));
    }
    let reason =
        format!("it shares Kubernetes node {k8s_node} with other voters, and {free} is available");
    operation::recreate_pod(view, OperationType::Spread, pod, &reason, plan);
    Some((Stage::Rolling, Requeue::Soon))
}
