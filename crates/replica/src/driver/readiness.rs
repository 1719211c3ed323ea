//! Decides when the image is recent enough to serve reads.

use dmq_raft::LogIndex;

use super::Driver;
use crate::ApplierInput;

/// What the commit hint from the previous run reveals about the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownCommit {
    /// All entries up to this index are committed.
    pub committed: LogIndex,
    /// The last command in the log. Even if it is after `committed`, it may have been committed and
    /// acknowledged to a client.
    pub last_command: LogIndex,
}

impl KnownCommit {
    /// Whether an image at `applied` includes everything that a client may have seen.
    fn is_covered_by(self, applied: LogIndex) -> bool {
        applied >= self.committed.max(self.last_command)
    }
}

/// Tracks the two levels of freshness: readable and ready.
#[derive(Clone, Copy, Debug)]
pub(super) struct Readiness {
    ready: Ready,
    known: Option<KnownCommit>,
    readable: bool,
}

/// Whether the image has reached the first commit index reported by a leader, as `/readyz`
/// requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ready {
    /// No leader has reported a commit index yet.
    Unknown,
    /// The image must reach this index.
    From(LogIndex),
    /// The image has reached the index. This state is final.
    Yes,
}

impl Readiness {
    pub(super) fn new(known: Option<KnownCommit>) -> Self {
        Self {
            ready: Ready::Unknown,
            known,
            readable: false,
        }
    }

    /// Whether the image has reached the first commit index reported by a leader.
    pub(super) fn is_ready(self) -> bool {
        self.ready == Ready::Yes
    }

    pub(super) fn is_readable(self) -> bool {
        self.readable
    }

    /// Records the leader's commit index. Only the first non-zero one counts.
    fn leader_commit(&mut self, commit: LogIndex, applied: LogIndex) {
        if self.ready == Ready::Unknown && commit > LogIndex(0) {
            self.ready = Ready::From(commit);
            self.applied(applied);
        }
    }

    pub(super) fn applied(&mut self, applied: LogIndex) {
        if matches!(self.ready, Ready::From(index) if applied >= index) {
            self.ready = Ready::Yes;
        }
    }

    /// Marks this member as ready once it leads and has applied all earlier commits.
    pub(super) fn confirm(&mut self) {
        self.ready = Ready::Yes;
    }

    /// Returns true once, when the image becomes readable. `waited` is whether enough time has
    /// passed for an election.
    fn open(&mut self, applied: LogIndex, waited: bool) -> bool {
        let is_known = |known: KnownCommit| {
            known.is_covered_by(applied) || (waited && applied >= known.committed)
        };
        let opens = !self.readable && (self.is_ready() || self.known.is_some_and(is_known));
        self.readable |= opens;
        opens
    }
}

impl Driver {
    /// Records the commit index reported by the leader. A new leader's commit index may be stale,
    /// so it only counts if its entry is from the leader's term or is not in the local log.
    pub(super) fn record_leader_commit(&mut self, commit: LogIndex) {
        let term = self.core.raft.term_at(commit);
        if term.is_none_or(|term| term == self.core.term()) {
            let applied = self.image.applied().index;
            self.image.readiness.leader_commit(commit, applied);
        }
    }

    /// Enables reads once the log has been replayed after a restart; until then the image may lack
    /// recent topics. Without a leader the tail of the log stays undecided, so after a timeout the
    /// node serves reads without it, as a partitioned node would.
    pub(super) fn open_reads(&mut self) {
        let waited = self.now >= self.settings.undecided_ticks;
        let applied = self.image.applied().index;
        if self.image.readiness.open(applied, waited) {
            self.out.turn.applier.push(ApplierInput::Readable);
            self.out.turn.status = true;
        }
    }
}
