//! Status reporting for a member and, on the leader, for its peers.

use crate::leadership::Leadership;
use crate::progress::{Progress, ProgressState};
use crate::{Configuration, EntryId, LogIndex, MemberId, NodeId, Raft, Role, Term};

/// A point-in-time view of a member's state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Status {
    pub id: MemberId,
    pub role: Role,
    pub term: Term,
    /// The candidate that this member voted for in the current term.
    pub vote: Option<MemberId>,
    /// The leader of the current term, if known.
    pub leader: Option<MemberId>,
    /// Highest index known to be committed.
    pub commit: LogIndex,
    /// Highest index that the driver has reported as applied.
    pub applied: LogIndex,
    /// The last entry in the log.
    pub last: EntryId,
    /// Highest index of the current log that is durable on this member.
    pub durable: LogIndex,
    /// The position just before the first entry in the log.
    pub start: EntryId,
    /// The latest snapshot, if any.
    pub snapshot: Option<EntryId>,
    /// Highest index that can be purged; see [`crate::Raft::purgeable`].
    pub purgeable: LogIndex,
    /// The active configuration and its log index. It may be uncommitted.
    pub configuration: (LogIndex, Configuration),
    pub committed_configuration_index: LogIndex,
    pub committed_configuration: Configuration,
    /// The target of the leadership transfer in progress, if any.
    pub transferring: Option<NodeId>,
    /// Whether the member has received [`crate::Input::Stop`].
    pub stopping: bool,
    /// Number of messages dropped because they were malformed or addressed to another member.
    pub ignored_messages: u64,
    /// The peers, ordered by ID. Empty unless this member is the leader.
    pub peers: Vec<PeerStatus>,
}

/// The leader's view of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PeerStatus {
    pub member: MemberId,
    /// Highest index known to be durable on the peer.
    pub matched: LogIndex,
    /// Ticks since the peer's last message, or since the leader started tracking it.
    pub silent_ticks: u32,
    /// Whether the peer has announced that it is shutting down.
    pub stopping: bool,
    /// Whether a snapshot is in flight to the peer.
    pub in_snapshot: bool,
    /// Whether the peer is a learner that is ready to be promoted.
    pub caught_up: bool,
}

impl Raft {
    pub fn status(&self) -> Status {
        let lead = self.role.leadership();
        let configurations = self.log.configurations();
        let (committed_at, committed) = configurations.at(self.log.commit());
        Status {
            id: self.config.id,
            role: self.role(),
            term: self.hard.term,
            vote: self.hard.vote,
            leader: self.leader(),
            commit: self.commit(),
            applied: self.log.applied(),
            last: self.last(),
            durable: self.durable(),
            start: self.start(),
            snapshot: self.log.snapshot(),
            purgeable: self.purgeable(),
            configuration: configurations.active().clone(),
            committed_configuration_index: *committed_at,
            committed_configuration: committed.clone(),
            transferring: self
                .transfer
                .filter(|_| lead.is_some())
                .map(|t| t.target.node),
            stopping: self.stopping.contains(&self.config.id),
            ignored_messages: self.ignored_messages,
            peers: lead.map_or_else(Vec::new, |lead| self.peer_statuses(lead)),
        }
    }

    /// Whether this member is the leader and has a snapshot in flight to `peer`.
    pub fn is_sending_snapshot(&self, peer: &MemberId) -> bool {
        let progress = self.role.leadership().and_then(|it| it.peers.get(peer));
        progress.is_some_and(|it| matches!(it.state, ProgressState::Snapshot { .. }))
    }

    /// Returns the latest heartbeat round in this term, or 0 if this member is not the leader.
    pub fn heartbeat_round(&self) -> u64 {
        self.role.leadership().map_or(0, |lead| lead.reads.round())
    }

    /// Whether the peer has responded to a heartbeat round that started after `round`.
    pub fn has_responded_after(&self, peer: &MemberId, round: u64) -> bool {
        let lead = self.role.leadership();
        lead.is_some_and(|lead| lead.round(peer) > round)
    }

    fn peer_statuses(&self, lead: &Leadership) -> Vec<PeerStatus> {
        let status = |(member, progress): (&MemberId, &Progress)| PeerStatus {
            member: *member,
            matched: progress.matched,
            silent_ticks: progress.silent_ticks,
            stopping: self.stopping.contains(member),
            in_snapshot: matches!(progress.state, ProgressState::Snapshot { .. }),
            caught_up: self.is_caught_up(lead, member),
        };
        lead.peers.iter().map(status).collect()
    }
}
