//! A commit needs only a majority. Under load, only the majority with the longest logs gets each new entry at once. The other
//! voters are spare: they get one append in a tick. That saves most of their messages and syncs.
//!
//! A spare voter that overtakes another voter with that append takes its place. So a member that fails or slows down delays a
//! commit by one tick at most.

use std::cmp::Reverse;

use crate::progress::{Progress, ProgressState};
use crate::{Effects, LogIndex, MemberId, Raft};

/// A spare voter gets its entries before the tick if this many wait. That is far below the lag that counts as a failure.
const WAITING_ENTRIES_MAX: u64 = 128;

impl Raft {
    /// Sends the peer the entries that it lacks, unless they can wait for the next tick.
    pub(crate) fn replicate_unless_spare(&mut self, peer: MemberId, fx: &mut Effects) {
        if !self.is_spare(peer) {
            self.replicate_to(peer, fx);
        }
    }

    fn is_spare(&self, peer: MemberId) -> bool {
        let Some(progress) = self.progress(&peer) else {
            return false;
        };
        let waiting = self.last().index.next().0 - progress.next.0;
        progress.sent_in_tick
            && self.transfer.is_none()
            && progress.state == ProgressState::Replicate
            && (1..WAITING_ENTRIES_MAX).contains(&waiting)
            && self.log.configuration().is_voter(&peer)
            && self.has_majority_ahead_of(rank(peer, progress))
    }

    /// Whether a majority has all committed entries, and comes before this rank. The leader comes before all ranks.
    fn has_majority_ahead_of(&self, other: Rank) -> bool {
        self.log.configuration().has_quorum(|member| {
            if *member == self.config.id {
                return self.durable() >= self.commit();
            }
            self.progress(member).is_some_and(|progress| {
                progress.state == ProgressState::Replicate
                    && progress.matched >= self.commit()
                    && rank(*member, progress) > other
            })
        })
    }

    fn progress(&self, peer: &MemberId) -> Option<&Progress> {
        self.role.leadership()?.peers.get(peer)
    }
}

/// No two peers have the same rank, so two peers never count on each other. The lower id wins a tie, because that voter campaigns
/// first when the leader is gone.
type Rank = (LogIndex, LogIndex, Reverse<MemberId>);

const fn rank(peer: MemberId, progress: &Progress) -> Rank {
    (progress.matched, progress.next, Reverse(peer))
}
