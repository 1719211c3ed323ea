//! Tells running nodes the addresses of new ones. A node reads its address book again when the file changes, but Kubernetes may
//! renew the file only after a minute, unless the pod changes.

use dmq_crd::names;
use jiff::{SignedDuration, Timestamp};

use super::builder::PlanBuilder;
use super::types::Action;
use super::view::View;
use crate::desired::Desired;
use crate::observed::Pod;

/// A pod is told again after this time if its node still lacks an address: Kubernetes may have renewed the files before it knew
/// the new one.
const AGAIN: SignedDuration = SignedDuration::from_secs(5);

/// Changes an annotation of the pods whose nodes do not have all addresses.
pub(super) fn tell(view: &View<'_>, plan: &mut PlanBuilder) {
    let observed = view.observed;
    if observed.leader.is_none() {
        // The nodes of a new quorum start with all addresses.
        return;
    }
    let desired = Desired::new(&observed.cluster, &observed.settings, "").with_size(view.size);
    let book = desired.addresses();
    let pods = view.pods().filter(|(ordinal, pod)| {
        !pod.terminating
            && match told(pod) {
                Some((known, at)) if known == book => {
                    view.since(at) >= AGAIN && lacks_address(view, *ordinal)
                }
                _ => true,
            }
    });
    let pods: Vec<String> = pods.map(|(_, pod)| pod.name.clone()).collect();
    if !pods.is_empty() {
        let value = format!("{book}-{}", observed.now.as_second());
        plan.act(Action::TellAddresses { pods, value });
    }
}

/// The addresses that a pod was told of last, and when.
fn told(pod: &Pod) -> Option<(&str, Timestamp)> {
    let (book, at) = pod.addresses.as_deref()?.split_once('-')?;
    Some((book, Timestamp::from_second(at.parse().ok()?).ok()?))
}

/// The node does not know where a member is that runs in a pod.
fn lacks_address(view: &View<'_>, ordinal: i32) -> bool {
    let Some(member) = view.member(ordinal) else {
        return false;
    };
    let quorum = &member.quorum;
    let mut members = quorum.voters.iter().chain(&quorum.observers);
    members.any(|other| {
        other.peer_address.is_none() && view.ordinals().contains(&names::ordinal(other.id))
    })
}
