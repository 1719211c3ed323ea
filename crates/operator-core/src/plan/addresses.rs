//! Propagates the addresses of new nodes to running ones. A node reloads its address book when the
//! file changes, but the kubelet can take a minute to refresh the file unless the pod is updated.

use dmq_crd::names;
use jiff::{SignedDuration, Timestamp};

use super::builder::PlanBuilder;
use super::types::Action;
use super::view::View;
use crate::desired::Desired;
use crate::observed::Pod;

/// How long to wait before notifying a pod again if its node is still missing an address. The
/// kubelet may have refreshed the files before it saw the new ConfigMap.
const AGAIN: SignedDuration = SignedDuration::from_secs(5);

/// Updates an annotation on every pod whose node is missing an address.
pub(super) fn notify_pods(view: &View<'_>, plan: &mut PlanBuilder) {
    let observed = view.observed;
    if observed.leader.is_none() {
        // The nodes of a new quorum already know every address at startup.
        return;
    }
    let desired = Desired::new(&observed.cluster, &observed.settings, "").with_size(view.size);
    let book = desired.addresses();
    let pods = view.pods().filter(|(ordinal, pod)| {
        !pod.terminating
            && match last_notified(pod) {
                Some((known, at)) if known == book => {
                    view.since(at) >= AGAIN && lacks_address(view, *ordinal)
                }
                _ => true,
            }
    });
    let pods: Vec<String> = pods.map(|(_, pod)| pod.name.clone()).collect();
    if !pods.is_empty() {
        let value = format!("{book}-{}", observed.now.as_second());
        plan.act(Action::RefreshAddresses { pods, value });
    }
}

/// Returns the address book that the pod was last notified of, and when.
fn last_notified(pod: &Pod) -> Option<(&str, Timestamp)> {
    let (book, at) = pod.addresses.as_deref()?.split_once('-')?;
    Some((book, Timestamp::from_second(at.parse().ok()?).ok()?))
}

/// Whether the node is missing the address of a member that runs in a pod.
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
