//! Checks that a new voter set has a working majority before the change is appended.
//!
//! A joint configuration takes effect as soon as it is appended. If the new voters cannot commit
//! it, the quorum has no controller until they can, and no request can undo the change.

use dmq_raft::{Configuration, LogIndex, MemberId, MembershipChange, PeerStatus, Term};

use super::Driver;
use crate::reply::nodes_of;
use crate::{MembershipRequest, RequestError};

/// The controller's position when a change arrived. A voter counts only once it has responded to a
/// later heartbeat and stored what was committed then, so one that has just died never counts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    pub(super) term: Term,
    round: u64,
    commit: LogIndex,
}

impl Driver {
    pub(super) fn arrival(&self) -> Arrival {
        let raft = &self.core.raft;
        Arrival {
            term: raft.term(),
            round: raft.heartbeat_round(),
            commit: raft.commit(),
        }
    }

    /// How long a change waits for the new voters to respond, in ticks.
    pub(super) fn new_voters_timeout(&self) -> u64 {
        u64::from(self.settings.raft.election_ticks).min(self.settings.membership_ticks)
    }

    /// Returns an error if a majority of the new voters is not yet known to be working. Returns
    /// `None` if the core would reject the change or has nothing to do, because its result takes
    /// precedence.
    pub(super) fn missing_majority(
        &self,
        request: &MembershipRequest,
        arrival: Arrival,
    ) -> Option<RequestError> {
        let MembershipRequest {
            change, expected, ..
        } = request;
        let MembershipChange::Voters(voters) = change else {
            return None;
        };
        self.core.raft.check_change(change, *expected).ok()??;
        let peers = self.core.raft.status().peers;
        let problem = |voter: &MemberId| self.voter_problem(voter, &peers, arrival);
        let next = Configuration::of_voters(voters.iter().copied());
        if next.has_quorum(|voter| problem(voter).is_none()) {
            return None;
        }
        let problems: Vec<String> = voters
            .iter()
            .filter_map(|voter| Some(format!("node {} {}", voter.node, problem(voter)?)))
            .collect();
        Some(RequestError::NotCaughtUp(format!(
            "cannot change the voters to {}: they would have no working majority, because {}; \
             repair or remove the unavailable voters first",
            nodes_of(voters),
            problems.join(" and ")
        )))
    }

    /// Returns why a voter could not help to commit the change.
    fn voter_problem(
        &self,
        voter: &MemberId,
        peers: &[PeerStatus],
        arrival: Arrival,
    ) -> Option<&'static str> {
        let is_self = *voter == self.identity.member;
        let peer = peers.iter().find(|peer| peer.member == *voter);
        if !is_self && !self.core.raft.has_responded_after(voter, arrival.round) {
            Some("does not respond")
        } else if self.reports.log_blocked(voter) {
            Some("cannot write its log")
        } else if peer.is_some_and(|peer| peer.stopping) {
            Some("is shutting down")
        } else if peer.is_some_and(|peer| peer.matched < arrival.commit) {
            Some("has not caught up")
        } else {
            None
        }
    }
}
