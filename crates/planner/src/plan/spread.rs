//! Voters that a drain brought onto one machine, whose loss would stop the quorum. When another machine takes pods, one of them is
//! made again, and Kubernetes prefers a machine without a pod of the quorum.

use std::collections::BTreeMap;

use dmq_crd::status::OperationType;
use dmq_crd::{Reason, names};
use dmq_settings::quorum::majority;

use super::blocked::Blocked;
use super::builder::PlanBuilder;
use super::gates;
use super::operation::{self, RunningOperation};
use super::types::{Requeue, Stage};
use super::view::View;
use super::voters::voters;
use crate::observed::{Leader, Machine, Observed, Pod};

/// Voters on one machine that the quorum cannot lose together.
#[derive(Debug, PartialEq, Eq)]
pub struct Crowd<'a> {
    /// The name of the Kubernetes node.
    pub machine: &'a str,
    /// Their pods.
    pub pods: Vec<&'a Pod>,
    /// Another machine that takes pods and has none of this quorum. `None` too if their own one takes no pods.
    pub free: Option<&'a str>,
    /// One of them was made again to bring it to another machine, and came back to this one.
    pub was_tried: bool,
}

/// The voters whose machine must not fail, if there are such.
pub fn crowd(observed: &Observed) -> Option<Crowd<'_>> {
    let voters = voters(observed);
    let tolerated = voters.len().saturating_sub(majority(voters.len()));
    let mut machines: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
    for voter in &voters {
        let pod = observed.pods.get(&names::ordinal(voter.id));
        if let Some((pod, node)) = pod.and_then(|pod| Some((pod, pod.node.as_deref()?))) {
            machines.entry(node).or_default().push(pod);
        }
    }
    let (machine, pods) = machines
        .into_iter()
        .find(|(_, pods)| pods.len() > tolerated.max(1))?;
    let is_taken = |name: &String| {
        observed
            .pods
            .values()
            .any(|pod| pod.node.as_ref() == Some(name))
    };
    // The volume of a pod may be tied to its machine, which must take the pod back then.
    let may_return = observed.machines.get(machine) == Some(&Machine::Open);
    let mut all = observed.machines.iter().filter(|_| may_return);
    let free = all.find(|(name, state)| **state == Machine::Open && !is_taken(name));
    let status = observed.cluster.status.as_ref();
    let tried = status.and_then(|status| status.spread_pod_uid.as_ref());
    Some(Crowd {
        machine,
        was_tried: pods.iter().any(|pod| Some(&pod.uid) == tried),
        pods,
        free: free.map(|(name, _)| name.as_str()),
    })
}

/// One of the voters has to move, and a machine could take it.
pub(super) fn is_wanted(view: &View<'_>) -> bool {
    crowd(view.observed).is_some_and(|crowd| crowd.free.is_some() && !crowd.was_tried)
}

/// Makes one of the pods again if another machine could take it. It never is the controller's. `None`: there is nothing to do.
pub(super) fn advance(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> Option<(Stage, Requeue)> {
    let crowd = crowd(view.observed).filter(|_| is_wanted(view))?;
    let free = crowd.free?;
    match running {
        RunningOperation::None | RunningOperation::Recorded => {}
        RunningOperation::Ended(_) => {
            let message = "the voters are being spread over the machines";
            plan.wait(Reason::ReplacingPods, message);
            return Some((Stage::Rolling, Requeue::Now));
        }
        _ => return None,
    }
    let followers = view.pods().filter(|(ordinal, pod)| {
        *ordinal != leader.ordinal() && crowd.pods.iter().any(|one| one.uid == pod.uid)
    });
    // The drain brought the newest one here.
    let (ordinal, pod) = followers.max_by_key(|(ordinal, pod)| (pod.created, *ordinal))?;
    let gates = gates::all_pods(view, leader).and_then(|()| gates::one_pod(view, leader, ordinal));
    if let Err(Blocked::Wait(why) | Blocked::Stop(why)) = gates {
        // The quorum serves, so no human is called for this.
        plan.wait(why.reason, why.message);
        return Some((Stage::Steady, Requeue::Soon));
    }
    let reason = format!(
        "it shares the Kubernetes node {} with other voters, and {free} takes pods",
        crowd.machine
    );
    operation::make_again(view, OperationType::Spread, pod, &reason, plan);
    Some((Stage::Rolling, Requeue::Soon))
}
