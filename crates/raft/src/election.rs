//! Leader election (dissertation 3.4) with pre-vote (9.6) and leader stickiness (4.2.3).

use bytes::Bytes;

use crate::leadership::Leadership;
use crate::role::{Poll, RoleState};
use crate::{
    Effects, EntryId, EntryKind, HardState, IoSeq, MemberId, Message, MessageBody, Raft, Term,
};

impl Raft {
    /// Advances the election timer of a non-leader.
    pub(crate) fn tick_election(&mut self, fx: &mut Effects) {
        if !self.timer.tick() {
            return;
        }
        if self.may_campaign() {
            self.start_pre_vote(fx);
        } else {
            self.step_down(fx);
        }
    }

    /// Handles the exit of a peer's process. If the peer was the leader, campaigns early instead of
    /// waiting for the full election timeout. The delay leaves time for one heartbeat in case the
    /// leader is still alive, and is staggered by member ID to avoid split votes.
    pub(crate) fn on_gone(&mut self, peer: MemberId) {
        if self.leader() != Some(peer) {
            return;
        }
        let voters = self.log.configuration().all_voters();
        let rank = voters
            .take_while(|voter| **voter != self.config.id)
            .filter(|voter| **voter != peer)
            .count();
        let third = self.config.heartbeat_ticks.div_ceil(3);
        let rank = u32::try_from(rank).unwrap_or(u32::MAX);
        self.timer.expire_early(
            self.config.heartbeat_ticks + third.saturating_mul(rank.saturating_add(1)),
        );
    }

    /// Starts an election immediately, unless this member is the leader or may not campaign.
    pub(crate) fn campaign_now(&mut self, fx: &mut Effects) {
        if self.may_campaign() && self.role.leadership().is_none() {
            self.start_pre_vote(fx);
        }
    }

    /// Enables or disables campaigning. A member that cannot write its log must not campaign,
    /// because it could not commit anything as leader.
    ///
    /// The member still follows and votes, and a leader stays leader until it transfers leadership.
    /// If this call cancels a campaign, the next step reports the role change.
    pub fn set_may_campaign(&mut self, may: bool) {
        self.campaign_disabled = !may;
        if self.campaign_disabled && self.role.campaigns() {
            self.end_campaign();
        }
    }

    /// Whether this member may campaign. Learners, uninitialised members and members that are
    /// shutting down may not, nor may those with campaigning [disabled](Self::set_may_campaign).
    ///
    /// A removed voter may campaign until it knows that its removal is committed, although its own
    /// vote does not count. It could be the only member whose log is up to date enough to win
    /// (dissertation 4.2.2).
    pub(crate) fn may_campaign(&self) -> bool {
        let (me, configurations) = (&self.config.id, self.log.configurations());
        if self.campaign_disabled || self.stopping.contains(me) {
            return false;
        }
        let mut possible = configurations.possibly_committed(self.commit());
        possible.any(|configuration| configuration.is_voter(me))
    }

    /// Becomes a follower in the current term and restarts the election timer.
    pub(crate) fn step_down(&mut self, fx: &mut Effects) {
        self.become_follower(self.hard.term, fx);
        self.timer.restart();
    }

    /// Cancels any campaign in progress and restarts the election timer.
    fn end_campaign(&mut self) {
        if self.role.campaigns() {
            self.role = RoleState::Follower { leader: None };
        }
        self.timer.restart();
    }

    fn start_pre_vote(&mut self, fx: &mut Effects) {
        self.step_down(fx);
        let mut poll = Poll::default();
        poll.record(self.config.id, true);
        self.role = RoleState::PreCandidate(poll);
        self.polls += 1;
        let body = MessageBody::PreVote {
            last: self.log.last(),
            poll: self.polls,
        };
        self.request_votes(self.hard.term.next(), &body, None, fx);
        self.tally(fx);
    }

    /// Starts an election in the next term. With `transfer`, voters grant their vote even if they
    /// have an active leader.
    pub(crate) fn campaign(&mut self, transfer: bool, fx: &mut Effects) {
        let term = self.hard.term.next();
        self.become_follower(term, fx);
        self.timer.restart();
        self.vote(self.config.id, fx);
        let own_vote = self.log.durability().issued();
        self.role = RoleState::Candidate {
            poll: Poll::default(),
            own_vote,
        };
        let body = MessageBody::Vote {
            last: self.log.last(),
            transfer,
        };
        self.request_votes(term, &body, Some(own_vote), fx);
    }

    fn request_votes(
        &self,
        term: Term,
        body: &MessageBody,
        after: Option<IoSeq>,
        fx: &mut Effects,
    ) {
        let from = self.config.id;
        let voters = self.log.configuration().all_voters();
        for to in voters.filter(|voter| **voter != from) {
            let (to, body) = (*to, body.clone());
            let message = Message {
                from,
                to,
                term,
                body,
            };
            fx.post(message, after);
        }
    }

    /// Grants a pre-vote if it is for a higher term, the candidate's log is at least as up to date
    /// as ours, and there is no active leader.
    pub(crate) fn on_pre_vote(
        &mut self,
        message: &Message,
        last: EntryId,
        poll: u64,
        fx: &mut Effects,
    ) {
        let asked = message.term;
        let granted =
            asked > self.hard.term && last >= self.log.last() && !self.has_active_leader();
        let body = MessageBody::PreVoteReply {
            asked,
            granted,
            poll,
        };
        self.send(message.from, body, fx);
    }

    /// Counts a reply only towards the pre-vote it belongs to, because the sender may have heard
    /// from a leader since.
    pub(crate) fn on_pre_vote_reply(
        &mut self,
        message: &Message,
        (asked, number): (Term, u64),
        granted: bool,
        fx: &mut Effects,
    ) {
        let current = number == self.polls;
        if message.term > self.hard.term {
            // Adopt the higher term. Otherwise no leader could be elected if the member with the
            // most up-to-date log had a lower term than the others.
            self.become_follower(message.term, fx);
        } else if current
            && asked == self.hard.term.next()
            && let RoleState::PreCandidate(poll) = &mut self.role
        {
            poll.record(message.from, granted);
            self.tally(fx);
        }
    }

    /// Whether a higher-term message is a vote request that should be ignored because the current
    /// leader is still active (dissertation 4.2.3).
    pub(crate) fn should_ignore_vote(&self, body: &MessageBody) -> bool {
        let MessageBody::Vote { transfer, .. } = body else {
            return false;
        };
        !transfer && self.has_active_leader()
    }

    fn has_active_leader(&self) -> bool {
        let leads = self.role.leadership().is_some();
        leads || (self.leader().is_some() && self.timer.is_fresh())
    }

    /// Handles a vote request for the current term.
    pub(crate) fn on_vote(&mut self, candidate: MemberId, last: EntryId, fx: &mut Effects) {
        let free = match self.hard.vote {
            Some(voted) => voted == candidate,
            None => self.leader().is_none(),
        };
        let granted = free && last >= self.log.last();
        let mut after = None;
        if granted {
            // Abandon our own pre-vote, which would only compete with the candidate.
            self.end_campaign();
            self.vote(candidate, fx);
            after = self.log.durability().pending_write();
        }
        self.send_after(after, candidate, MessageBody::VoteReply { granted }, fx);
    }

    pub(crate) fn on_vote_reply(&mut self, from: MemberId, granted: bool, fx: &mut Effects) {
        if let RoleState::Candidate { poll, .. } = &mut self.role {
            poll.record(from, granted);
            self.tally(fx);
        }
    }

    /// Counts the votes or pre-votes of the current campaign, if there is one. Called when a reply
    /// arrives or this member's own vote becomes durable.
    pub(crate) fn tally(&mut self, fx: &mut Effects) {
        let (poll, own_vote) = match &self.role {
            RoleState::PreCandidate(poll) => (poll, None),
            RoleState::Candidate { poll, own_vote } => (poll, Some(*own_vote)),
            RoleState::Follower { .. } | RoleState::Leader(_) => return,
        };
        let own_counts = own_vote.is_some_and(|io| self.log.durability().is_done(io));
        let me = self.config.id;
        let configuration = self.log.configuration();
        let won = configuration.has_quorum(|m| poll.has_granted(m) || (*m == me && own_counts));
        let lost = !configuration.has_quorum(|m| !poll.has_rejected(m));
        if won && own_vote.is_none() {
            self.campaign(false, fx);
        } else if won && own_counts {
            // Our own vote must be durable before we append in this term, even if the other votes
            // already form a quorum.
            self.lead(fx);
        } else if lost && !won {
            self.become_follower(self.hard.term, fx);
        }
    }

    fn lead(&mut self, fx: &mut Effects) {
        assert!(
            self.hard.vote == Some(self.config.id),
            "became leader without voting for itself"
        );
        assert!(self.may_campaign(), "ineligible member became leader");
        let next = self.log.last().index.next();
        let lead = Leadership::new(self.config.id, self.log.configuration(), next);
        self.role = RoleState::Leader(Box::new(lead));
        self.on_leader_change(fx);
        self.log
            .append(self.hard.term, EntryKind::Noop, vec![Bytes::new()], fx);
        self.replicate_to_all(fx);
    }

    /// Becomes a follower with no known leader. `term` must not be lower than the current term.
    pub(crate) fn become_follower(&mut self, term: Term, fx: &mut Effects) {
        assert!(
            term >= self.hard.term,
            "term regressed to {term} from {}",
            self.hard.term
        );
        if term > self.hard.term {
            self.set_hard_state(HardState { term, vote: None }, fx);
        }
        let had_leader = self.leader().is_some();
        let before = std::mem::replace(&mut self.role, RoleState::Follower { leader: None });
        if let RoleState::Leader(lead) = before {
            self.timer.restart();
            self.reject_pending_reads(*lead, fx);
        }
        if had_leader {
            self.on_leader_change(fx);
        }
    }

    /// Updates forwarded reads and any pending transfer after the known leader changes.
    pub(crate) fn on_leader_change(&mut self, fx: &mut Effects) {
        self.redirect_reads(fx);
        self.maybe_finish_transfer(fx);
    }

    /// Records a vote for `candidate` in the current term.
    fn vote(&mut self, candidate: MemberId, fx: &mut Effects) {
        let (term, vote) = (self.hard.term, Some(candidate));
        self.set_hard_state(HardState { term, vote }, fx);
    }

    pub(crate) fn set_hard_state(&mut self, hard: HardState, fx: &mut Effects) {
        if hard == self.hard {
            return;
        }
        let revoked = hard.term == self.hard.term && self.hard.vote.is_some();
        assert!(
            hard.term >= self.hard.term && !revoked,
            "term regressed or vote changed within a term"
        );
        self.hard = hard;
        self.log.write_hard_state(hard, fx);
    }
}
