//! Handles a quorum with no confirmed controller. The operator reports the severity and deletes
//! nothing, because the quorum may depend on any pod or volume. The only exception is a pod that
//! cannot run and whose template has changed ([`crash_loop`]).

use dmq_crd::condition::AVAILABLE;
use dmq_crd::{Reason, names};
use dmq_settings::quorum::majority;
use jiff::SignedDuration;

use super::builder::PlanBuilder;
use super::operation::RunningOperation;
use super::types::{Requeue, Stage};
use super::view::View;
use super::voters::{outgoing_voters, voters};
use super::{crash_loop, recover};
use crate::observed::{Pod, Voter};

/// Minimum time without a controller before the quorum is considered lost, regardless of the
/// election timeout.
const LOST_AFTER: SignedDuration = SignedDuration::from_secs(10);

/// Reports a quorum without a controller, or restarts a pod that cannot run.
pub(super) fn advance(
    view: &View<'_>,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> (Stage, Requeue) {
    if crash_loop::restart_next(view, running, plan) {
        return (Stage::Rolling, Requeue::Soon);
    }
    let set = view.observed.stateful_set.as_ref();
    if view.observed.pods.is_empty() && set.is_some_and(|set| set.replicas == 0) {
        plan.wait(Reason::PodStarting, "all nodes are stopped; starting them");
        return (Stage::NoLeader, Requeue::Soon);
    }
    let Electorate {
        voters,
        majority,
        down,
    } = weakest_electorate(view);
    let up = voters.saturating_sub(down.len());
    let starting = down.iter().filter(|down| down.is_starting).count();
    let each = describe(view, &down);
    // Restarting the only voter is a planned outage, until the restart misses its deadline.
    let is_planned = voters == 1 && running.is_in_progress() && recover::pending(view).is_empty();
    if up + starting < majority && is_prolonged_outage(view) && !is_planned {
        let message = format!(
            "{up} of {voters} voters are up, but a majority of {majority} is required: {each}. \
             The operator will not delete or reinitialise any data to repair this. Bring the \
             pods back{}{}",
            outdated_pods(view),
            recover::recovery_hint(view),
        );
        plan.stall(Reason::QuorumLost, message);
        let requeue = recover::begin_if_requested(view, running, plan);
        return (Stage::QuorumLost, requeue);
    }
    if !view.had_leader() {
        plan.wait(
            Reason::NoLeader,
            "waiting for the first controller election",
        );
        return (Stage::Bootstrapping, Requeue::Soon);
    }
    let why = if down.is_empty() {
        "an election may be in progress"
    } else {
        each.as_str()
    };
    let message = format!(
        "no confirmed controller: {why}{}{}",
        outdated_pods(view),
        recover::pending(view)
    );
    plan.wait(Reason::NoLeader, message);
    (Stage::NoLeader, Requeue::Soon)
}

/// A set of voters from which a majority is required.
struct Electorate {
    voters: usize,
    majority: usize,
    down: Vec<DownVoter>,
}

/// Returns the voter set that is furthest from a majority. During a joint change, both the old and
/// the new set need one.
fn weakest_electorate(view: &View<'_>) -> Electorate {
    let electorate = |voters: Vec<Voter>| Electorate {
        voters: voters.len(),
        majority: majority(voters.len()),
        down: voters
            .iter()
            .filter_map(|voter| down(view, voter))
            .collect(),
    };
    let new = electorate(voters(view.observed));
    let old = electorate(outgoing_voters(view.observed));
    let missing = |of: &Electorate| (of.majority + of.down.len()).saturating_sub(of.voters);
    if missing(&old) > missing(&new) && old.voters > 0 {
        old
    } else {
        new
    }
}

/// Names the broken, outdated pods that the operator is not restarting. The user may know that it
/// is safe to delete them.
fn outdated_pods(view: &View<'_>) -> String {
    let outdated: Vec<&str> = view
        .pods()
        .filter(|(_, pod)| view.is_outdated(pod) && view.is_broken(pod) && !pod.terminating)
        .filter(|(ordinal, _)| !view.observed.has_doomed_log(*ordinal))
        .map(|(_, pod)| pod.name.as_str())
        .collect();
    if outdated.is_empty() {
        return String::new();
    }
    let outdated = outdated.join(", ");
    match crash_loop::awaited(view) {
        Some(ordinal) => format!(
            ". The operator will update {outdated} once pod {} is running with the latest \
             template. If the template is not at fault, delete the outdated pods yourself",
            view.pod_name(ordinal)
        ),
        None => format!(
            ". These pods have an outdated template; delete them to apply the latest one: \
             {outdated}"
        ),
    }
}

/// Lists the voters that are down. If several fail in the same way, the cause and its fix are given
/// once.
fn describe(view: &View<'_>, down: &[DownVoter]) -> String {
    let problem = |down: &DownVoter| view.pod(down.ordinal).and_then(Pod::cause);
    let groups = down.chunk_by(|one, next| problem(one).is_some() && problem(one) == problem(next));
    let each = groups.filter_map(|group| {
        let (first, others) = group.split_first()?;
        let others: Vec<String> = others
            .iter()
            .map(|other| view.pod_name(other.ordinal))
            .collect();
        Some(if others.is_empty() {
            first.why.clone()
        } else {
            format!("{}. The same applies to {}", first.why, others.join(", "))
        })
    });
    each.collect::<Vec<_>>().join("; ")
}

struct DownVoter {
    ordinal: i32,
    /// Names the pod, the cause and the fix.
    why: String,
    /// The pod is starting and has not failed.
    is_starting: bool,
}

/// Returns why a voter is down, if it is: its pod is missing, is terminating, has lost its data, or
/// is neither Ready nor responding.
fn down(view: &View<'_>, voter: &Voter) -> Option<DownVoter> {
    let ordinal = names::ordinal(voter.id);
    let name = view.pod_name(ordinal);
    let (why, is_starting) = match (view.pod(ordinal), view.member(ordinal)) {
        (None, _) => {
            let is_refused = view.observed.refused.contains_key(&ordinal);
            let is_starting = is_refused && view.failure_of(ordinal).is_none();
            (view.absence(ordinal).message, is_starting)
        }
        (Some(pod), _) if pod.terminating => (format!("pod {name} is terminating"), false),
        (Some(_), Some(member)) if member.quorum.directory_id == voter.directory_id => return None,
        (Some(_), Some(_)) => {
            let why =
                format!("pod {name} lost its data: it started with a different data directory");
            (why, false)
        }
        (Some(pod), None) if pod.ready => return None,
        (Some(pod), None) => (view.not_ready(pod).message, view.failure(pod).is_none()),
    };
    Some(DownVoter {
        ordinal,
        why,
        is_starting,
    })
}

/// Whether there has been no controller for longer than three elections, measured from the last
/// transition of the `Available` condition.
fn is_prolonged_outage(view: &View<'_>) -> bool {
    // An election can take up to twice the election timeout.
    let election = i64::from(view.spec().raft.election_timeout_ms);
    let limit = SignedDuration::from_millis(election * 6).max(LOST_AFTER);
    let since = view.false_since(AVAILABLE);
    since.is_some_and(|since| view.since(since) >= limit)
}
