//! Translates the core's effects into outputs for the log writer, the peers and the applier.

use std::ops::RangeInclusive;

use bytes::Bytes;
use dmq_raft::{
    AdminOutcome, Effects, Input, InstallSnapshot, IoSeq, LogIndex, Persist, Proposed, Role,
    RoleChange,
};

use super::Driver;
use crate::LogInput;

impl Driver {
    /// Steps the core with an input that has no direct result.
    pub(super) fn step(&mut self, input: Input) {
        let effects = self.core.raft.step(input);
        let _ = self.carry_out(effects);
    }

    /// Steps the core with a proposal and returns the result.
    pub(super) fn step_proposal(&mut self, payloads: Vec<Bytes>) -> Option<Proposed> {
        let effects = self.core.raft.step(Input::Propose(payloads));
        self.carry_out(effects)
    }

    /// Steps the core with an administrative input and returns its write and outcome.
    pub(super) fn step_admin(&mut self, input: Input) -> (Option<IoSeq>, Option<AdminOutcome>) {
        let mut effects = self.core.raft.step(input);
        let io = effects.persist.as_ref().map(|persist| persist.io);
        let outcome = effects.admin.take();
        let _ = self.carry_out(effects);
        (io, outcome)
    }

    /// Executes the effects in field order. Returns the proposal result, if there is one.
    fn carry_out(&mut self, effects: Effects) -> Option<Proposed> {
        if let Some(persist) = effects.persist {
            self.persist(persist);
        }
        for outgoing in effects.send {
            let message = self.log.send(outgoing);
            self.out.turn.send.extend(message);
        }
        self.commit(effects.committed, effects.install);
        for read in effects.reads {
            self.round_decided(read);
        }
        for transfer in effects.send_snapshots {
            self.send_snapshot(transfer.message);
        }
        if let Some(role) = effects.role {
            self.role_changed(role);
        }
        if let Some(outcome) = effects.admin {
            self.admin_outcome(outcome);
        }
        effects.proposed
    }

    fn persist(&mut self, persist: Persist) {
        self.log.write(&persist, self.now);
        // A truncation lowers the durable index at once, so that the replacement entries are not
        // mistaken for durable.
        self.record_durable();
        self.out.turn.log.push(LogInput::Persist(persist));
    }

    /// Notifies the projector when the durable index changes, in either direction.
    pub(super) fn record_durable(&mut self) {
        let durable = self.core.raft.durable();
        if self.log.record_durable(durable) {
            self.out.turn.durable = Some(durable);
        }
    }

    /// Queues committed entries or a snapshot for the applier, skipping entries that the snapshot
    /// covers.
    fn commit(
        &mut self,
        committed: Option<RangeInclusive<LogIndex>>,
        install: Option<InstallSnapshot>,
    ) {
        if let Some(range) = &committed {
            self.pacing.committed(*range.end());
        }
        let covered = install.as_ref().map(|install| install.last.index);
        if let Some(install) = install {
            self.image.pipeline.install(install.last, install.after);
        }
        let is_left = |first: LogIndex| covered.is_none_or(|covered| first > covered);
        if let Some(range) = committed.filter(|range| is_left(*range.start())) {
            self.image.pipeline.commit(range);
        }
    }

    /// Handles the completion of all writes up to `io`. Messages that were waiting for them are
    /// sent before any new ones.
    pub(super) fn persisted(&mut self, io: IoSeq) {
        let messages = self.log.persisted(io, self.now);
        self.out.turn.send.extend(messages);
        self.step(Input::Persisted(io));
        let steps = self.bootstrap.persisted(io);
        self.continue_bootstrap(steps);
    }

    fn role_changed(&mut self, change: RoleChange) {
        let before = self.core.record_role(change);
        let leads_in = |role: RoleChange| (role.role == Role::Leader).then_some(role.term);
        if leads_in(before) != leads_in(change) {
            if let Some(term) = leads_in(before) {
                self.on_leadership_lost(term);
            }
            if leads_in(change).is_some() {
                self.on_elected();
            }
        }
        if change.role == Role::PreCandidate && before.role != Role::PreCandidate {
            self.out.counters.elections += 1;
        }
        if change.leader != before.leader && change.leader.is_some() {
            self.reports.request();
        }
    }
}
