//! Which outdated pod is replaced next: pods that do not run, then members without a vote, then followers (the furthest behind
//! first), then the leader.

use dmq_settings::quorum::LAG_MAX;

use super::view::View;
use super::{operation, volume_sizes};
use crate::observed::{Leader, Pod};

/// Why most pods are replaced.
const CHANGED: &str = "its template has changed";
const DOWN_AND_CHANGED: &str = "it does not run, and its template has changed";

/// The next outdated pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next<'a> {
    /// A pod that does not lead, and why it is replaced.
    Pod(i32, &'a Pod, &'static str),
    /// The leader, because all other pods are up to date.
    Leader(i32, &'a Pod),
}

/// The next outdated pod; `None` if every pod is up to date.
pub(super) fn next<'a>(view: &View<'a>, leader: &Leader) -> Option<Next<'a>> {
    let (leads, others): (Vec<_>, Vec<_>) = view
        .pods()
        .filter(|(_, pod)| view.is_outdated(pod))
        .partition(|(ordinal, _)| *ordinal == leader.ordinal());
    let others = || others.iter().copied();
    let down = others().filter(|(_, pod)| !pod.ready);
    if let Some((ordinal, pod)) =
        down.max_by_key(|(ordinal, pod)| certainly_down(view, *ordinal, pod))
    {
        return Some(Next::Pod(ordinal, pod, DOWN_AND_CHANGED));
    }
    let without_vote = others().rfind(|(ordinal, _)| leader.voter(*ordinal).is_none());
    let next = without_vote
        .or_else(|| others().max_by_key(|(ordinal, _)| (lag(leader, *ordinal), *ordinal)));
    if let Some((ordinal, pod)) = next {
        return Some(Next::Pod(ordinal, pod, cause(view, pod)));
    }
    let (ordinal, pod) = leads.first()?;
    Some(Next::Leader(*ordinal, pod))
}

/// Why a pod that runs is replaced.
pub(super) fn cause(view: &View<'_>, pod: &Pod) -> &'static str {
    if volume_sizes::needs_restart(view, pod) {
        "its volume grows only at a restart"
    } else {
        CHANGED
    }
}

/// How certain it is that a pod does not run, the strongest sign first: the operator stopped it, its node is silent, it failed,
/// the time. A pod that may be down only for a moment must stay while a pod that the operator stopped is not back yet.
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

/// Entries that a follower lacks, in steps of [`LAG_MAX`]: smaller differences mean nothing.
fn lag(leader: &Leader, ordinal: i32) -> u64 {
    let voter = leader.voter(ordinal);
    voter.and_then(|voter| voter.lag).unwrap_or(u64::MAX) / LAG_MAX
}
