//! Determines the known voters, and derives the number of pods from them and the spec.

use std::collections::BTreeSet;

use dmq_api::rest::quorum::{MemberResponse, QuorumResponse};
use dmq_crd::names;
use dmq_crd::status::Role;
use dmq_settings::quorum::majority;

use super::recovery_state;
use crate::desired::{self, Size};
use crate::observed::{CreateOnce, Observed, Voter};

/// Upper limit of `spec.replicas`. Members with higher ordinals run outside the StatefulSet.
pub(super) const PODS_MAX: i32 = 7;

/// Returns the pod and member counts used to build the owned resources.
pub fn size(observed: &Observed) -> Size {
    let pods = replicas(observed);
    let led = observed.leader.as_ref().map(|leader| &leader.quorum);
    let quorum = led.or_else(|| newest(observed));
    let voters = quorum.map_or_else(|| voters(observed).len(), |quorum| quorum.voters.len());
    // Before the bootstrap, every pod is a future voter.
    let voters = if voters > 0 { count(voters) } else { pods };
    let last = observed.pods.keys().next_back();
    let last = last.map_or(0, |last| last + 1);
    // No pods run during a recovery, but their addresses are kept.
    let named = if pods > 0 {
        pods
    } else {
        observed.cluster.spec.replicas
    };
    Size {
        pods,
        addresses: named.max(last),
        voters,
        min_available: quorum.map_or(majority(voters), |quorum| min_available(observed, quorum)),
    }
}

/// Computes `minAvailable` for the PodDisruptionBudget. Kubernetes may evict as many Ready pods as
/// the quorum can lose voters, but it cannot tell which pods vote. The count therefore includes
/// non-voters and removed members whose pods are still Ready. During a joint change, the outgoing
/// voters are needed too.
fn min_available(observed: &Observed, quorum: &QuorumResponse) -> i32 {
    let outgoing = quorum.outgoing_voters.as_ref();
    let tolerated = |voters: &Vec<MemberResponse>| voters.len() - majority(voters.len());
    let may_go = tolerated(&quorum.voters).min(outgoing.map_or(usize::MAX, tolerated));
    let members = all_voters(quorum).chain(&quorum.observers);
    let in_pods = members
        .map(|member| names::ordinal(member.id))
        .filter(|ordinal| *ordinal < PODS_MAX);
    let ready = observed.pods.iter().filter(|(_, pod)| pod.ready);
    let may_be_ready: BTreeSet<i32> = in_pods.chain(ready.map(|(ordinal, _)| *ordinal)).collect();
    count(may_be_ready.len().saturating_sub(may_go))
}

/// Returns the desired replica count of the StatefulSet: at least `spec.replicas`, and enough for
/// every voter. A pod therefore exists before its node is promoted, and is deleted only after its
/// node is removed.
///
/// Only a confirmed controller knows all voters, so without one the count never decreases. Because
/// a user may have scaled the StatefulSet manually, its own count is trusted only while the
/// quorum's identity is unknown.
pub fn replicas(observed: &Observed) -> i32 {
    if let Some(pods) = recovery_state::pods(observed) {
        return pods;
    }
    let wanted = observed.cluster.spec.replicas;
    if let Some(leader) = &observed.leader {
        return wanted.max(pods_of(all_voters(&leader.quorum).map(|voter| voter.id)));
    }
    // If the StatefulSet was deleted, infer its size from the orphaned pods.
    let left = || observed.pods.keys().next_back().map(|last| last + 1);
    let pods = observed.stateful_set.as_ref().map(|set| set.replicas);
    let pods = pods.or_else(left);
    let known = match newest(observed) {
        Some(quorum) => pods_of(all_voters(quorum).map(|voter| voter.id)),
        None => {
            pods_of(voters(observed).iter().map(|voter| voter.id)).max(pods_to_examine(observed))
        }
    };
    if known > 0 {
        return known.max(pods.unwrap_or_default());
    }
    match (&observed.identity, pods) {
        (CreateOnce::Absent | CreateOnce::Unreadable(_), Some(pods)) => pods,
        _ => wanted,
    }
}

/// Returns the number of pods needed to cover every log PVC, if the data may be on any of them.
/// Called only while no member reports a configuration.
///
/// A recreated resource knows only the initial voters, which predate any scaling. If the status
/// lists the voters, the volumes of former members matter only once a node turns out to be empty.
fn pods_to_examine(observed: &Observed) -> i32 {
    let is_needed = if voters_of_status(observed).is_empty() {
        observed.is_recreated()
    } else {
        !observed.members.is_empty()
    };
    if !is_needed {
        return 0;
    }
    let claims = observed.claims.iter();
    let logs =
        claims.filter(|((template, _), claim)| template == desired::LOG && !claim.terminating);
    pods_of(logs.map(|((_, ordinal), _)| names::node_id(*ordinal)))
}

/// Returns the voters of the latest configuration that any member reports, falling back to those in
/// the status and then to the initial voters.
pub(super) fn voters(observed: &Observed) -> Vec<Voter> {
    if let Some(quorum) = newest(observed) {
        return quorum.voters.iter().map(voter).collect();
    }
    let reported = voters_of_status(observed);
    match &observed.voters {
        CreateOnce::Set(first) if reported.is_empty() => first.clone(),
        _ => reported,
    }
}

/// Returns the outgoing voters of a joint change, whose majority is needed until it completes.
pub(super) fn outgoing_voters(observed: &Observed) -> Vec<Voter> {
    let outgoing = newest(observed).and_then(|quorum| quorum.outgoing_voters.as_ref());
    outgoing.into_iter().flatten().map(voter).collect()
}

/// Whether the pod's node is a voter, or no member can tell that it is not.
pub(super) fn may_vote(observed: &Observed, ordinal: i32) -> bool {
    let led = observed.leader.as_ref().map(|leader| &leader.quorum);
    let id = names::node_id(ordinal);
    led.or_else(|| newest(observed))
        .is_none_or(|quorum| all_voters(quorum).any(|voter| voter.id == id))
}

/// Returns the quorum state reported by the member with the latest configuration.
fn newest(observed: &Observed) -> Option<&QuorumResponse> {
    let members = observed.members.values().map(|member| &member.quorum);
    members
        .filter(|quorum| !quorum.voters.is_empty())
        .max_by_key(|quorum| (quorum.membership_index, quorum.term))
}

/// Returns all voters, including the outgoing ones during a joint change.
fn all_voters(quorum: &QuorumResponse) -> impl Iterator<Item = &MemberResponse> {
    let outgoing = quorum.outgoing_voters.iter().flatten();
    quorum.voters.iter().chain(outgoing)
}

/// Returns the number of pods needed to cover these node IDs.
fn pods_of(ids: impl Iterator<Item = u32>) -> i32 {
    let pods = ids.map(|id| names::ordinal(id) + 1);
    pods.filter(|pods| *pods <= PODS_MAX)
        .max()
        .unwrap_or_default()
}

fn voters_of_status(observed: &Observed) -> Vec<Voter> {
    let status = observed.cluster.status.as_ref();
    let members = status.into_iter().flat_map(|status| &status.members);
    let voters = members.filter(|member| matches!(member.role, Role::Leader | Role::Follower));
    let voter = |member: &dmq_crd::status::Member| {
        Some(Voter {
            id: u32::try_from(member.id).ok()?,
            directory_id: member.directory_id.parse().ok()?,
        })
    };
    voters.filter_map(voter).collect()
}

/// Formats a number of voters for a message.
pub(crate) fn voter_count(number: usize) -> String {
    match number {
        1 => "1 voter".to_owned(),
        _ => format!("{number} voters"),
    }
}

fn voter(member: &MemberResponse) -> Voter {
    Voter {
        id: member.id,
        directory_id: member.directory_id,
    }
}

fn count(of: usize) -> i32 {
    i32::try_from(of).unwrap_or(i32::MAX)
}
