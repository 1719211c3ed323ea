//! Chooses the order in which outdated pods are restarted: pods that are down, then non-voters,
//! then followers (highest lag first), then the leader.

use dmq_settings::quorum::LAG_MAX;

use super::view::View;
use super::{operation, volume_sizes};
use crate::observed::{Leader, Pod};

const CHANGED: &str = "pod template changed";
const DOWN_AND_CHANGED: &str = "pod is not running and its template changed";

/// The next pod to restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextRestart<'a> {
    /// A pod other than the leader, with the reason for restarting it.
    Pod(i32, &'a Pod, &'static str),
    /// The leader, once all other pods are up to date.
    Leader(i32, &'a Pod),
}

/// Returns the next pod to restart, or `None` if all pods are up to date.
pub(super) fn next<'a>(view: &View<'a>, leader: &Leader) -> Option<NextRestart<'a>> {
    let (leads, others): (Vec<_>, Vec<_>) = view
        .pods()
        .filter(|(_, pod)| view.is_outdated(pod))
        .partition(|(ordinal, _)| *ordinal == leader.ordinal());
    let others = || others.iter().copied();
    let down = others().filter(|(_, pod)| !pod.ready);
    if let Some((ordinal, pod)) =
        down.max_by_key(|(ordinal, pod)| certainly_down(view, *ordinal, pod))
    {
        return Some(NextRestart::Pod(ordinal, pod, DOWN_AND_CHANGED));
    }
    let without_vote = others().rfind(|(ordinal, _)| leader.voter(*ordinal).is_none());
    let next = without_vote
        .or_else(|| others().max_by_key(|(ordinal, _)| (lag(leader, *ordinal), *ordinal)));
    if let Some((ordinal, pod)) = next {
        return Some(NextRestart::Pod(ordinal, pod, cause(view, pod)));
    }
    let (ordinal, pod) = leads.first()?;
    Some(NextRestart::Leader(*ordinal, pod))
}

/// Returns the reason for restarting a running pod.
pub(super) fn cause(view: &View<'_>, pod: &Pod) -> &'static str {
    if volume_sizes::needs_restart(view, pod) {
        "volume expansion requires a restart"
    } else {
        CHANGED
    }
}

/// Ranks how certain it is that a pod is down. From strongest to weakest signal: the operator
/// stopped it, its node is unresponsive, it has failed, and its downtime. A pod that may only be
/// down briefly must not be restarted while one that the operator stopped is still down.
fn certainly_down(view: &View<'_>, ordinal: i32, pod: &Pod) -> (bool, bool, bool, i64, i32) {
    let since = pod.unready_since.unwrap_or(pod.created);
    (
        operation::recorded(view).is_some_and(|operation| operation.pod_name == pod.name),
        view.member(ordinal).is_none(),
        view.is_broken(pod),
        view.since(since).as_secs(),
        ordinal,
    )
}

/// Returns a follower's lag in multiples of [`LAG_MAX`], since smaller differences are noise.
fn lag(leader: &Leader, ordinal: i32) -> u64 {
    let voter = leader.voter(ordinal);
    voter.and_then(|voter| voter.lag).unwrap_or(u64::MAX) / LAG_MAX
}
