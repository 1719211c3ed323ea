//! Snapshots: installing the leader's, sending one to a peer, and what of the log may be purged.

use crate::leadership::Leadership;
use crate::progress::ProgressState;
use crate::{Configuration, Effects, EntryId, LogIndex, MemberId, MessageBody, Raft};

impl Raft {
    /// The file of the leader's snapshot is durable here (DESIGN 6.3, steps 2 and 3).
    pub(crate) fn on_install_snapshot(
        &mut self,
        from: MemberId,
        seq: u64,
        last: EntryId,
        configuration: (LogIndex, Configuration),
        fx: &mut Effects,
    ) {
        let from_the_future = last.term > self.hard.term;
        if configuration.1.validate().is_err() || configuration.0 > last.index || from_the_future {
            self.ignored_messages += 1;
            return;
        }
        self.follow(from, fx);
        if last.index > self.commit() {
            self.log.install(last, configuration, fx);
        }
        // A snapshot at or below the commit index is not installed, whatever its term: the leader sends what follows
        // the commit index (openraft#1892).
        let body = MessageBody::InstallSnapshotReply {
            seq,
            matched: self.commit(),
        };
        let promise = self.log.durability().promise();
        self.send_after(promise, from, body, fx);
    }

    /// A peer has the snapshot, or something newer.
    pub(crate) fn on_install_snapshot_reply(
        &mut self,
        from: MemberId,
        seq: u64,
        matched: LogIndex,
        fx: &mut Effects,
    ) {
        let (start, last) = (self.start().index, self.last().index);
        let Some(progress) = self.role.progress_of(&from) else {
            return;
        };
        let awaited = matches!(progress.state, ProgressState::Snapshot { seq: s, .. } if s == seq);
        if !awaited || matched > last {
            return;
        }
        progress.acknowledge(seq, matched, start);
        if matches!(progress.state, ProgressState::Snapshot { .. }) {
            // The log was purged beyond that snapshot meanwhile, so the peer needs the next one.
            progress.probe(matched.next(), false);
        }
        self.acknowledged(from, fx);
    }

    /// The file did not reach the peer. The next heartbeat begins again.
    pub(crate) fn on_snapshot_failed(&mut self, to: MemberId) {
        if let Some(progress) = self.role.progress_of(&to)
            && matches!(progress.state, ProgressState::Snapshot { .. })
        {
            progress.probe(progress.matched.next(), true);
        }
    }

    /// Highest index that the log may be purged to. The newest snapshot covers the entries up to there, the image
    /// contains them, the disk holds them, and no peer that is being sent a snapshot needs them.
    pub fn purgeable(&self) -> LogIndex {
        let lead = self.role.leadership();
        let needed = lead.and_then(Leadership::lowest_snapshot);
        self.log.purgeable(needed)
    }
}
