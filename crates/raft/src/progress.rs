//! The leader's view of one peer's log and of the messages in flight to it.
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

/// The replication state of one peer during one term of leadership.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Progress {
    /// Highest index known to be durable on the peer. Never decreases within a term.
    pub(crate) matched: LogIndex,
    /// Index of the next entry to send. Always greater than `matched`.
    pub(crate) next: LogIndex,
    pub(crate) state: ProgressState,
    /// Ticks since the peer's last message.
    pub(crate) silent_ticks: u32,
    /// Highest heartbeat round that the peer has acknowledged.
    pub(crate) round: u64,
    /// Highest commit index sent to the peer, capped at the entries it has or was sent.
    pub(crate) commit_sent: LogIndex,
    /// Whether an append was acknowledged since the last heartbeat.
    pub(crate) recently_acked: bool,
    /// Set once the peer is removed from the configuration. It stays tracked until it learns of the
    /// removal.
    pub(crate) removal: Option<Removal>,
    inflight: VecDeque<SentAppend>,
    inflight_bytes: u64,
    /// Sequence number of the latest append or snapshot.
    last_seq: u64,
    /// Replies with a lower sequence number are ignored, because they predate the last reset to
    /// `Probe` or `Snapshot`.
    valid_from_seq: u64,
}

/// Tracks whether a removed peer has learned that its removal is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Removal {
    /// Index of the first configuration that excludes the peer.
    index: LogIndex,
    /// Acknowledging this heartbeat round proves that the peer knows the configuration is
    /// committed.
    notified_by_round: Option<u64>,
}

impl Removal {
    /// Records a removal by the configuration at `index`, of which the peer has not yet been
    /// notified.
    pub(crate) fn new(index: LogIndex) -> Self {
        Self {
            index,
            notified_by_round: None,
        }
    }
}

/// How the leader replicates to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ProgressState {
    /// The point where the logs match is unknown, so the leader sends one append at a time.
    Probe {
        /// Whether sending is paused until a reply arrives or the next heartbeat is due.
        paused: bool,
    },
    /// Appends are pipelined, up to the in-flight limits.
    Replicate,
    /// The entries that the peer needs have been purged, so it is being sent a snapshot.
    Snapshot {
        /// Sequence number of the snapshot message.
        seq: u64,
        /// The last entry in the snapshot. Entries after it must not be purged.
        last: EntryId,
    },
}

#[derive(Clone, Copy, Debug, Hash)]
struct SentAppend {
    seq: u64,
    bytes: u64,
}

impl Progress {
    /// Starts probing a new peer, on the optimistic assumption that it has every entry before
    /// `next`.
    pub(crate) fn new(next: LogIndex) -> Self {
        Self {
            matched: LogIndex(0),
            next,
            state: ProgressState::Probe { paused: false },
            silent_ticks: 0,
            round: 0,
            commit_sent: LogIndex(0),
            recently_acked: false,
            removal: None,
            inflight: VecDeque::new(),
            inflight_bytes: 0,
            last_seq: 0,
            valid_from_seq: 1,
        }
    }

    /// Records that a heartbeat in `round` carried `commit`. A round can span several heartbeats,
    /// so only a reply to a later round proves that the peer received this one.
    pub(crate) fn record_heartbeat(&mut self, round: u64, commit: LogIndex) {
        self.commit_sent = self.commit_sent.max(commit);
        if let Some(removal) = &mut self.removal
            && commit >= removal.index
        {
            removal.notified_by_round.get_or_insert(round + 1);
        }
    }

    /// Whether a removed peer knows that its removal is committed. Having the entry is not enough.
    /// Such a peer must still campaign, because it may be the only member that can win
    /// (dissertation 4.2.2).
    pub(crate) fn knows_of_removal(&self) -> bool {
        let Some(removal) = &self.removal else {
            return false;
        };
        removal
            .notified_by_round
            .is_some_and(|round| self.round >= round)
    }

    pub(crate) fn next_seq(&mut self) -> u64 {
        self.last_seq += 1;
        self.last_seq
    }

    /// Whether a reply with this sequence number is still valid.
    pub(crate) fn accepts(&self, seq: u64) -> bool {
        (self.valid_from_seq..=self.last_seq).contains(&seq)
    }

    /// Returns how many entries up to `commit` the peer has not acknowledged, or `u64::MAX` while a
    /// snapshot is in flight.
    pub(crate) fn behind(&self, commit: LogIndex) -> u64 {
        match self.state {
            ProgressState::Snapshot { .. } => u64::MAX,
            _ => commit.0.saturating_sub(self.matched.0),
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.state == ProgressState::Replicate && self.inflight.is_empty()
    }

    /// Whether an append of `bytes` fits in the in-flight window. An empty window accepts any size.
    pub(crate) fn has_room(&self, bytes: u64, config: &Config) -> bool {
        self.inflight.is_empty()
            || (self.inflight.len() < config.inflight_messages_max
                && self.inflight_bytes + bytes <= config.inflight_bytes_max)
    }

    /// Records an append ending at `end`, sent in [`ProgressState::Replicate`].
    pub(crate) fn sent(&mut self, seq: u64, end: LogIndex, bytes: u64) {
        self.inflight.push_back(SentAppend { seq, bytes });
        self.inflight_bytes += bytes;
        self.next = end.next();
    }

    /// Records that the peer has the entries up to `matched`. `start` is the start point of the
    /// leader's log.
    pub(crate) fn acknowledge(&mut self, seq: u64, matched: LogIndex, start: LogIndex) {
        while let Some(sent) = self.inflight.pop_front_if(|sent| sent.seq <= seq) {
            self.inflight_bytes -= sent.bytes;
        }
        self.recently_acked = true;
        self.matched = self.matched.max(matched);
        self.next = self.next.max(self.matched.next());
        let from_snapshot = matches!(self.state, ProgressState::Snapshot { .. });
        if self.state != ProgressState::Replicate && (!from_snapshot || self.matched >= start) {
            self.state = ProgressState::Replicate;
            self.next = self.matched.next();
        }
    }

    /// Switches to probing from `next`, but never from below `matched + 1`. Replies to earlier
    /// messages are ignored from now on.
    pub(crate) fn probe(&mut self, next: LogIndex, paused: bool) {
        self.state = ProgressState::Probe { paused };
        self.next = next.max(self.matched.next());
        self.forget_inflight();
    }

    /// Switches to sending a snapshot and returns its sequence number.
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
