//! A wrapper around the Raft core that tracks its last reported role, term and leader.

use dmq_raft::{Configuration, MemberId, NodeId, Raft, Role, RoleChange, Term};

use crate::RequestError;

#[derive(Debug)]
pub(super) struct Core {
    pub(super) raft: Raft,
    /// The last role change that the core reported. The other effects of a step are executed with
    /// the role from before that step.
    reported: RoleChange,
}

impl Core {
    pub(super) fn new(raft: Raft) -> Self {
        let reported = RoleChange {
            role: raft.role(),
            term: raft.term(),
            leader: raft.leader(),
        };
        Self { raft, reported }
    }

    /// Records a role change and returns the previous state.
    pub(super) fn record_role(&mut self, change: RoleChange) -> RoleChange {
        std::mem::replace(&mut self.reported, change)
    }

    pub(super) fn role(&self) -> Role {
        self.reported.role
    }

    pub(super) fn term(&self) -> Term {
        self.reported.term
    }

    pub(super) fn leader(&self) -> Option<MemberId> {
        self.reported.leader
    }

    pub(super) fn leads(&self) -> bool {
        self.reported.role == Role::Leader
    }

    pub(super) fn is_led_by(&self, member: MemberId, term: Term) -> bool {
        self.reported.term == term && self.reported.leader == Some(member)
    }

    /// Returns the leader's node id, unless the leader is this member and it is stepping down.
    pub(super) fn leader_node(&self) -> Option<NodeId> {
        let own = self.raft.id();
        let leader = self.reported.leader;
        let leader = leader.filter(|leader| *leader != own || self.leads());
        leader.map(|leader| leader.node)
    }

    pub(super) fn not_controller(&self) -> RequestError {
        RequestError::NotController {
            leader: self.leader_node(),
        }
    }

    /// Returns the current configuration, which may be uncommitted.
    pub(super) fn configuration(&self) -> &Configuration {
        &self.raft.configuration().1
    }

    pub(super) fn is_only_voter(&self) -> bool {
        let mut voters = self.configuration().all_voters();
        voters.next() == Some(&self.raft.id()) && voters.next().is_none()
    }

    /// Whether another voter could take over now or soon. Voters that are shutting down do not
    /// count.
    pub(super) fn has_successor(&self) -> bool {
        let voters = &self.configuration().voters;
        let peers = self.raft.status().peers;
        peers
            .iter()
            .any(|peer| voters.contains(&peer.member) && !peer.stopping)
    }
}
