//! Messages exchanged between members. The transport adds the cluster ID and incarnation to every
//! call, and rejects misaddressed calls before they reach the core.

use crate::{Configuration, Entry, EntryId, LogIndex, MemberId, Term};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Message {
    pub from: MemberId,
    /// The recipient, with the directory ID that the sender knows it by.
    pub to: MemberId,
    /// The sender's current term. For a pre-vote, the term in which it would campaign.
    pub term: Term,
    pub body: MessageBody,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum MessageBody {
    /// Asks whether the recipient would grant a vote, without changing its state (dissertation
    /// 9.6).
    PreVote {
        /// Last entry of the candidate's log.
        last: EntryId,
        /// Identifies the pre-vote and is echoed in the reply.
        poll: u64,
    },
    /// A rejection carries the sender's term, which the pre-candidate adopts if it is higher
    /// (openraft#1796).
    PreVoteReply {
        /// The term of the pre-vote request.
        asked: Term,
        /// Whether the sender would grant its vote.
        granted: bool,
        /// Echoed from the request.
        poll: u64,
    },
    /// Requests a vote. Sent only after the candidate's own vote is durable.
    Vote {
        /// Last entry of the candidate's log.
        last: EntryId,
        /// Whether the election is part of a leadership transfer. If so, the recipient votes even
        /// if it has an active leader (dissertation 3.10).
        transfer: bool,
    },
    /// The reply to a vote request. A granted vote is sent only after it is durable.
    VoteReply { granted: bool },
    /// Raft's AppendEntries. The core specifies a range, and the driver fills in `entries` from its
    /// cache or from disk.
    Append {
        /// Sequence number per follower and term, used to detect stale replies.
        seq: u64,
        /// The entry immediately preceding `entries`.
        prev: EntryId,
        /// The last of `entries`, or `prev` if there are none. The recipient drops the message on a
        /// mismatch, because the sender's log may have been overwritten before the driver read the
        /// entries. By Log Matching, checking the last entry is enough.
        last: EntryId,
        /// Consecutive entries from `prev.index + 1` to `last`. Empty if the append only checks
        /// `prev`.
        entries: Vec<Entry>,
        /// The leader's commit index when the message was created.
        commit: LogIndex,
    },
    AppendReply {
        /// Echoed from the append.
        seq: u64,
        result: AppendResult,
    },
    /// Resets the followers' election timers and confirms leadership for reads.
    Heartbeat {
        /// The heartbeat round, which increases within a term and is echoed in the reply.
        round: u64,
        /// The leader's commit index, capped at the follower's match index.
        commit: LogIndex,
    },
    HeartbeatReply {
        /// Echoed from the heartbeat.
        round: u64,
        /// Whether the sender is shutting down (see [`MessageBody::Stopping`]). Cleared by a
        /// restart.
        stopping: bool,
    },
    /// Installs the leader's snapshot. The file is transferred separately, and the recipient's core
    /// gets this message once the file is durable.
    InstallSnapshot {
        /// Sequence number, drawn from the same counter as appends.
        seq: u64,
        /// The last entry included in the snapshot.
        last: EntryId,
        /// The configuration active at `last`, with its log index.
        configuration: (LogIndex, Configuration),
    },
    /// Acknowledges a snapshot once the log's new start point is durable.
    InstallSnapshotReply {
        /// Echoed from the request.
        seq: u64,
        /// The sender's match index, which is the higher of the snapshot index and its commit
        /// index.
        matched: LogIndex,
    },
    /// Tells the recipient to campaign immediately, skipping the pre-vote. This is the final step
    /// of a leadership transfer (dissertation 3.10).
    TimeoutNow,
    /// Forwards linearizable reads to the leader.
    ReadIndex {
        /// Sequence number assigned by the sender.
        seq: u64,
    },
    ReadIndexReply {
        /// Echoed from the request.
        seq: u64,
        /// The index that must be applied before serving the reads, or `None` if the sender could
        /// not confirm its leadership.
        index: Option<LogIndex>,
    },
    /// Announces that the sender is shutting down, so that leadership is not transferred to it.
    Stopping,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AppendResult {
    /// The follower's log matches the leader's up to this index and is durable.
    Matched(LogIndex),
    /// The follower's log does not contain `prev`.
    Conflict {
        /// The `prev.index` of the rejected append.
        refused: LogIndex,
        /// The highest position at or below `refused` where the logs could match. It lets the
        /// leader skip whole terms.
        hint: EntryId,
    },
}
