//! What a leader knows of one peer's log, and what is on the way to it.
//!
//! ```text
//!            matched                       conflict, unreachable
//!   Probe ------------> Replicate --------------------------------> Probe
//!     |  the log no longer holds the entry before `next`   |
//!     +---------------------> Snapshot <-------------------+
//!   Snapshot --- matched at or above the log's start ---> Replicate
//!   Snapshot --- transfer failed ---> Probe (paused until the next heartbeat)
//! ```

use std::collections::VecDeque;

use crate::{Config, EntryId, LogIndex};

/// One peer, as its leader knows it within one term.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Progress {
    /// Highest index known to be durable at the peer. Never falls within a term.
    pub(crate) matched: LogIndex,
    /// First index that the next append carries. Always above `matched`.
    pub(crate) next: LogIndex,
    pub(crate) state: ProgressState,
    /// Ticks since the peer's last message.
    pub(crate) silent_ticks: u32,
    /// Highest heartbeat round that the peer answered.
    pub(crate) round: u64,
    /// Highest commit index that the peer was told and can use.
    pub(crate) commit_sent: LogIndex,
    /// Whether an append was acknowledged since the last heartbeat.
    pub(crate) answered: bool,
    /// Set once the peer is no member any more. It is followed until it knows that.
    pub(crate) removal: Option<Removal>,
    inflight: VecDeque<Sent>,
    inflight_bytes: u64,
    /// Number of the newest append or snapshot.
    last_seq: u64,
    /// Answers to older ones no longer count, because the leader began again with the peer.
    valid_from_seq: u64,
}

/// How far a removed peer is known to know of its removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Removal {
    /// Index of the first configuration without the peer.
    index: LogIndex,
    /// A peer that answers this round of heartbeats was told that this configuration is committed.
    told_by_round: Option<u64>,
}

impl Removal {
    /// By the configuration at this index. The peer was not told yet.
    pub(crate) fn new(index: LogIndex) -> Self {
        Self {
            index,
            told_by_round: None,
        }
    }
}

/// How entries are sent to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ProgressState {
    /// The leader does not know where the logs agree, and sends one append at a time.
    Probe {
        /// Whether one is on the way. The next heartbeat sends another.
        paused: bool,
    },
    /// Appends follow each other without waiting, within the window.
    Replicate,
    /// The peer needs entries that are purged, and is being sent a snapshot.
    Snapshot {
        /// Number of the transfer.
        seq: u64,
        /// Last entry of the snapshot. The log after it must be kept.
        last: EntryId,
    },
}

#[derive(Clone, Copy, Debug, Hash)]
struct Sent {
    seq: u64,
    bytes: u64,
}

impl Progress {
    /// A peer of which the leader knows nothing yet. `next` is a guess: that the peer has all entries before it.
    pub(crate) fn new(next: LogIndex) -> Self {
        Self {
            matched: LogIndex(0),
            next,
            state: ProgressState::Probe { paused: false },
            silent_ticks: 0,
            round: 0,
            commit_sent: LogIndex(0),
            answered: false,
            removal: None,
            inflight: VecDeque::new(),
            inflight_bytes: 0,
            last_seq: 0,
            valid_from_seq: 1,
        }
    }

    /// A heartbeat of this round says that `commit` is committed. An answer to this round may answer an earlier
    /// heartbeat of it, so only the answer to a later round proves that the peer knows.
    pub(crate) fn told(&mut self, round: u64, commit: LogIndex) {
        self.commit_sent = self.commit_sent.max(commit);
        if let Some(removal) = &mut self.removal
            && commit >= removal.index
        {
            removal.told_by_round.get_or_insert(round + 1);
        }
    }

    /// Whether a removed peer has the entry that removes it, and knows that this entry is committed. A peer that only
    /// has the entry must campaign, because it may be the only member that can win (dissertation 4.2.2).
    pub(crate) fn knows_of_removal(&self) -> bool {
        let Some(removal) = &self.removal else {
            return false;
        };
        removal
            .told_by_round
            .is_some_and(|round| self.round >= round)
    }

    pub(crate) fn next_seq(&mut self) -> u64 {
        self.last_seq += 1;
        self.last_seq
    }

    /// Whether the answer to this append still counts.
    pub(crate) fn accepts(&self, seq: u64) -> bool {
        (self.valid_from_seq..=self.last_seq).contains(&seq)
    }

    /// How many of the entries up to `commit` the peer is not known to have. The maximum while a snapshot is on the
    /// way.
    pub(crate) fn behind(&self, commit: LogIndex) -> u64 {
        match self.state {
            ProgressState::Snapshot { .. } => u64::MAX,
            _ => commit.0.saturating_sub(self.matched.0),
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.state == ProgressState::Replicate && self.inflight.is_empty()
    }

    /// Whether `bytes` more fit into the window. One append always fits into an empty one.
    pub(crate) fn has_room(&self, bytes: u64, config: &Config) -> bool {
        self.inflight.is_empty()
            || (self.inflight.len() < config.inflight_messages_max
                && self.inflight_bytes + bytes <= config.inflight_bytes_max)
    }

    /// An append of entries up to `end` was sent in [`ProgressState::Replicate`].
    pub(crate) fn sent(&mut self, seq: u64, end: LogIndex, bytes: u64) {
        self.inflight.push_back(Sent { seq, bytes });
        self.inflight_bytes += bytes;
        self.next = end.next();
    }

    /// The peer has the entries up to `matched`. The leader's log begins after `start`.
    pub(crate) fn acknowledge(&mut self, seq: u64, matched: LogIndex, start: LogIndex) {
        while let Some(sent) = self.inflight.pop_front_if(|sent| sent.seq <= seq) {
            self.inflight_bytes -= sent.bytes;
        }
        self.answered = true;
        self.matched = self.matched.max(matched);
        self.next = self.next.max(self.matched.next());
        let from_snapshot = matches!(self.state, ProgressState::Snapshot { .. });
        if self.state != ProgressState::Replicate && (!from_snapshot || self.matched >= start) {
            self.state = ProgressState::Replicate;
            self.next = self.matched.next();
        }
    }

    /// Begins again with one append at a time, from `next` or from the first entry that is not matched, if that is
    /// higher. Answers to what was sent before no longer count.
    pub(crate) fn probe(&mut self, next: LogIndex, paused: bool) {
        self.state = ProgressState::Probe { paused };
        self.next = next.max(self.matched.next());
        self.forget_inflight();
    }

    /// Begins the transfer of a snapshot. Returns its number.
    pub(crate) fn start_snapshot(&mut self, last: EntryId) -> u64 {
        self.forget_inflight();
        let seq = self.next_seq();
        self.state = ProgressState::Snapshot { seq, last };
        seq
    }

    fn forget_inflight(&mut self) {
        self.inflight.clear();
        self.inflight_bytes = 0;
        self.valid_from_seq = self.last_seq + 1;
    }
}
