//! Leadership transfer (dissertation 3.10). The leader stops accepting proposals, brings the target
//! up to date, and tells it to campaign immediately.

use crate::{AdminOutcome, AdminRejection, Effects, MemberId, MessageBody, NodeId, Raft, Term};

/// A transfer in progress. It ends when a later term has a leader, or when it times out.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct Transfer {
    pub(crate) target: MemberId,
    /// The term in which the transfer started.
    term: Term,
    elapsed_ticks: u32,
}

impl Raft {
    pub(crate) fn start_transfer(&mut self, to: Option<NodeId>, fx: &mut Effects) {
        match self.choose_target(to) {
            Err(rejection) => fx.admin = Some(AdminOutcome::Refused(rejection)),
            Ok(target) => {
                self.transfer = Some(Transfer {
                    target,
                    term: self.hard.term,
                    elapsed_ticks: 0,
                });
                fx.admin = Some(AdminOutcome::TransferStarted(target.node));
                self.continue_transfer(fx);
            }
        }
    }

    /// Picks the requested voter, or else the one with the highest match index. Voters that are
    /// unresponsive or shutting down are not eligible.
    pub(crate) fn choose_target(&self, to: Option<NodeId>) -> Result<MemberId, AdminRejection> {
        let lead = self.role.leadership().ok_or(AdminRejection::NotLeader)?;
        if self.transfer.is_some() {
            return Err(AdminRejection::Busy);
        }
        let fits = |member: &&MemberId| {
            **member != self.config.id
                && to.is_none_or(|node| node == member.node)
                && !self.stopping.contains(*member)
                && lead.heard_within(member, self.config.election_ticks)
        };
        let voters = self.log.configuration().voters.iter().filter(fits);
        let best = voters.rev().max_by_key(|member| lead.matched(member));
        best.copied().ok_or(AdminRejection::NoTarget)
    }

    /// Sends `TimeoutNow` once the target has the entire log.
    pub(crate) fn continue_transfer(&mut self, fx: &mut Effects) {
        if let (Some(lead), Some(transfer)) = (self.role.leadership(), self.transfer)
            && lead.matched(&transfer.target) == self.last().index
        {
            self.send(transfer.target, MessageBody::TimeoutNow, fx);
        }
    }

    /// Campaigns immediately if the request comes from the current leader.
    pub(crate) fn on_timeout_now(&mut self, from: MemberId, fx: &mut Effects) {
        let leads = self.leader() == Some(from);
        if leads && self.may_campaign() {
            self.campaign(true, fx);
        }
    }

    pub(crate) fn tick_transfer(&mut self, fx: &mut Effects) {
        if let Some(transfer) = &mut self.transfer {
            transfer.elapsed_ticks += 1;
            if transfer.elapsed_ticks >= self.config.transfer_ticks {
                self.end_transfer(AdminOutcome::TransferAborted, fx);
            }
        }
    }

    /// Ends the pending transfer if a later term now has a leader.
    pub(crate) fn maybe_finish_transfer(&mut self, fx: &mut Effects) {
        if let (Some(leader), Some(transfer)) = (self.leader(), self.transfer)
            && self.hard.term > transfer.term
        {
            let outcome = if leader == self.config.id {
                AdminOutcome::TransferAborted
            } else {
                AdminOutcome::TransferDone
            };
            self.end_transfer(outcome, fx);
        }
    }

    fn end_transfer(&mut self, outcome: AdminOutcome, fx: &mut Effects) {
        self.transfer = None;
        fx.admin = Some(outcome);
    }

    /// Records whether a peer is shutting down.
    pub(crate) fn record_stopping(&mut self, peer: MemberId, stopping: bool) {
        if stopping && self.log.configuration().is_voter(&peer) {
            self.stopping.insert(peer);
        } else {
            self.stopping.remove(&peer);
        }
    }

    /// Notifies all peers that this member is shutting down, and stops it from campaigning again.
    pub(crate) fn stop(&mut self, fx: &mut Effects) {
        let me = self.config.id;
        self.stopping.insert(me);
        if self.role.campaigns() {
            self.step_down(fx);
        }
        for peer in self.log.configuration().members().filter(|m| **m != me) {
            self.send(*peer, MessageBody::Stopping, fx);
        }
    }
}
