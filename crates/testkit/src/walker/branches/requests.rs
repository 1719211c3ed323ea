//! Infers which branch the core took for a tick, a proposal or a membership change.

use dmq_raft::{
    AdminOutcome, AdminRejection, Effects, MessageBody, Proposed, Raft, Rejection, Role, Sending,
};

use super::super::coverage::{Coverage, Event};
use super::{Before, sends};

pub(super) fn tick(before: &Before, raft: &Raft, fx: &Effects, to: &mut Coverage) {
    if before.led() {
        let same_term = raft.term() == before.term;
        to.record(same_term && raft.role() != Role::Leader, Event::CheckQuorum);
        let empty = |body: &MessageBody| matches!(body, MessageBody::Append { prev, last, .. } if prev == last);
        to.record(sends(fx, empty), Event::EmptyAppend);
    } else if !fx.send.is_empty() {
        to.record(
            sends(fx, |body| matches!(body, MessageBody::PreVote { .. })),
            Event::PreVoteBegun,
        );
        to.record(
            sends(fx, |body| matches!(body, MessageBody::ReadIndex { .. })),
            Event::ReadRepeated,
        );
    }
    to.record(
        fx.admin == Some(AdminOutcome::TransferAborted),
        Event::TransferTimedOut,
    );
}

pub(super) fn proposed(before: &Before, raft: &Raft, fx: &Effects, to: &mut Coverage) {
    match fx.proposed {
        Some(Proposed::Refused(refusal)) => to.hit(match refusal {
            Rejection::NotLeader { .. } | Rejection::LeaderChanged => Event::ProposalNotLeader,
            Rejection::Transferring => Event::ProposalTransferring,
            Rejection::Overloaded => Event::ProposalOverloaded,
            Rejection::TooLarge { .. } => Event::ProposalTooLarge,
            Rejection::Uninitialized => Event::ProposalUninitialized,
        }),
        Some(Proposed::Appended { .. }) if before.led() => {
            for peer in raft.configuration().1.members() {
                match raft.sending(peer) {
                    Some((Sending::Paused, _)) => to.hit(Event::ProbePaused),
                    Some((Sending::Full, _)) => to.hit(Event::WindowFull),
                    Some((Sending::Snapshot, _)) => to.hit(Event::InTransfer),
                    _ => {}
                }
            }
        }
        _ => {}
    }
}

pub(super) fn changed(fx: &Effects, to: &mut Coverage) {
    match fx.admin {
        Some(AdminOutcome::MembershipUnchanged { .. }) => to.hit(Event::ChangeUnchanged),
        Some(AdminOutcome::Refused(refusal)) => to.hit(match refusal {
            AdminRejection::NotLeader => Event::ChangeNotLeader,
            AdminRejection::Busy => Event::ChangeBusy,
            AdminRejection::NotReady => Event::ChangeNotReady,
            AdminRejection::ChangeInProgress => Event::ChangeInProgress,
            AdminRejection::StaleExpectation { .. } => Event::ChangeStale,
            AdminRejection::NotCaughtUp { .. } => Event::ChangeLags,
            AdminRejection::AlreadyMember => Event::ChangeAlreadyMember,
            AdminRejection::NotLearner => Event::ChangeNotLearner,
            _ => Event::ChangeInvalid,
        }),
        _ => {}
    }
}
