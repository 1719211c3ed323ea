//! The driver's handling of snapshots and log purging.

use dmq_raft::{EntryId, Input, LogIndex, MemberId, Message, MessageBody, Role};

use super::Driver;
use crate::{AlarmKind, ApplierInput, LogInput, Reply, RequestError};

impl Driver {
    /// Handles `POST /quorum/snapshots`. Fails if no entry has been applied yet.
    pub(super) fn take_snapshot(&mut self, reply: Reply<EntryId>) {
        let applied = self.image.applied().index;
        if applied > LogIndex(0) {
            return self.snapshots.request(reply, applied);
        }
        let error = if self.core.role() == Role::Uninitialized {
            RequestError::Uninitialized
        } else {
            RequestError::Unavailable(
                "cannot take a snapshot: no entries have been applied yet".into(),
            )
        };
        self.out.fail(reply, error);
    }

    /// Advances any pending snapshot and purges the log where possible.
    pub(super) fn maintain(&mut self) {
        self.record_durable();
        if let Some((last, callers)) = self.snapshots.already_covered() {
            for reply in callers {
                self.out.response(reply, Ok(last));
            }
        }
        if self.snapshots.start(self.now, self.image.applied().index) {
            self.out.turn.applier.push(ApplierInput::HoldImage);
        }
        if let Some(image) = self.snapshots.write(self.log.durable()) {
            self.out.turn.write_snapshot = Some(image);
        }
        if let Some(up_to) = self.snapshots.purge(self.core.raft.purgeable()) {
            self.out.turn.log.push(LogInput::Purge(up_to));
        }
    }

    /// Schedules a replacement for the latest snapshot, which is unreadable.
    pub(super) fn snapshot_damaged(&mut self, reason: String) {
        let covered = self.snapshots.covered();
        self.replace_snapshot(covered, reason);
    }

    /// Schedules a replacement for a corrupt snapshot found at startup that is newer than the one
    /// in use.
    pub(crate) fn newer_snapshot_damaged(&mut self, reason: String) {
        let behind = self.snapshots.covered().next();
        self.replace_snapshot(behind, reason);
    }

    /// Schedules a replacement for a snapshot that was restored on all nodes. It has no voters, so
    /// a new member could not install it. The replacement is taken as soon as the voter set is
    /// applied.
    pub(crate) fn replace_snapshot_without_voters(&mut self) {
        let behind = self.snapshots.covered().next();
        self.snapshots.replace(behind);
    }

    /// Sends a snapshot to a peer. If it has no voters, the peer has to wait for its replacement.
    pub(super) fn send_snapshot(&mut self, message: Message) {
        let lacks_voters = matches!(
            &message.body,
            MessageBody::InstallSnapshot { configuration, .. } if configuration.1.is_empty()
        );
        if lacks_voters {
            let unit = u64::from(self.settings.raft.heartbeat_ticks);
            self.snapshots.resends.failed(message.to, self.now, unit);
        } else {
            self.out.turn.send_snapshots.push(message);
        }
    }

    fn replace_snapshot(&mut self, from: LogIndex, reason: String) {
        self.snapshots.replace(from);
        self.out.alarm(AlarmKind::SnapshotDamaged, Some(reason));
    }

    /// Clears the alarm once the corrupt snapshot has been replaced.
    pub(super) fn record_replaced(&mut self) {
        if !self.snapshots.is_replacing() {
            self.out.alarm(AlarmKind::SnapshotDamaged, None);
        }
    }

    pub(super) fn snapshot_written(&mut self, last: EntryId, result: Result<u64, String>) {
        let failure = result.as_ref().err().cloned();
        let callers = self.snapshots.written(last, result.ok(), self.now);
        self.out.alarm(AlarmKind::SnapshotFailed, failure.clone());
        if let Some(reason) = failure {
            let error =
                RequestError::Unavailable(format!("failed to write the snapshot: {reason}"));
            for reply in callers {
                self.out.fail(reply, error.clone());
            }
            return;
        }
        self.out.counters.snapshots_taken += 1;
        self.record_replaced();
        self.step(Input::SnapshotTaken { last });
        for reply in callers {
            self.out.response(reply, Ok(last));
        }
    }

    /// Handles the end of a snapshot transfer. The core learns of success from the peer, and of
    /// failure from the driver.
    pub(super) fn snapshot_sent(&mut self, to: MemberId, ok: bool) {
        if ok {
            return self.snapshots.resends.arrived(to);
        }
        let unit = u64::from(self.settings.raft.heartbeat_ticks);
        self.snapshots.resends.failed(to, self.now, unit);
        self.resend_snapshots();
    }

    /// Reports failed transfers to the core after a backoff, so that it sends the snapshot again. A
    /// corrupt snapshot must be replaced first.
    pub(super) fn resend_snapshots(&mut self) {
        if self.snapshots.is_replacing() {
            return;
        }
        for to in self.snapshots.resends.due(self.now) {
            self.step(Input::SnapshotFailed { to });
        }
    }
}
