//! Admits commands and appends them to the log, deferring them during a leadership transfer. The
//! image may be stale, so a final rejection here never depends on it.

use bytes::Bytes;
use dmq_metadata::{Command, Envelope, FeatureLevel, Principal, RecordEvent};
use dmq_raft::{EntryId, LogIndex, MemberId, Proposed, Rejection, Role, Term};

use super::Driver;
use super::controller::{ControllerState, cannot_apply};
use super::writes::WaitingWrite;
use crate::reply::nodes_of;
use crate::{Ack, CommittedWrite, Proposal, Reply, RequestError};

/// A command that has not been appended yet.
#[derive(Debug)]
pub(super) struct PendingProposal {
    /// `None` for the controller's own commands.
    reply: Option<Reply<CommittedWrite>>,
    envelope: Envelope,
    ack: Ack,
    weight: usize,
    /// The tick from which the command is rejected rather than deferred.
    defer_until: u64,
}

impl PendingProposal {
    /// Whether heartbeats and further fences wait for it. They do for all of the controller's own
    /// commands but its events.
    fn is_for_sessions(&self) -> bool {
        self.reply.is_none() && !matches!(self.envelope.command, Command::RecordEvent(_))
    }
}

/// The admission decision for a turn's commands.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Gate {
    Open,
    /// The condition is likely to clear soon, so the commands are deferred briefly.
    Defer(RequestError),
    Reject(RequestError),
}

/// Whether the command is a barrier (an empty batch). Once a barrier is applied, every command that
/// arrived before it has been applied or rejected. Other commands may overtake one that is waiting
/// for a feature level, or for held brokers.
fn is_barrier(command: &Command) -> bool {
    matches!(command, Command::Batch(batch) if batch.operations.is_empty())
}

impl Driver {
    /// Queues a client's command for the next group, or behind the admin commands that wait.
    pub(super) fn proposal(&mut self, proposal: Proposal, reply: Reply<CommittedWrite>) {
        let (weight, admin) = (proposal.weight, &mut self.requests.admin);
        if weight > 0 && (admin.is_full() || admin.len() >= self.settings.waiters_max) {
            return self.out.fail(reply, RequestError::Overloaded);
        }
        let pending = PendingProposal {
            reply: Some(reply),
            envelope: proposal.envelope,
            ack: proposal.ack,
            weight,
            defer_until: self.now + self.settings.defer_ticks,
        };
        if weight == 0 {
            self.requests.arrived.push(pending);
        } else {
            let defer_until = self.now + self.settings.admin_wait_ticks;
            admin.push(
                weight,
                PendingProposal {
                    defer_until,
                    ..pending
                },
            );
            self.release_admin_commands(false);
        }
    }

    /// Adds the admin commands for which there is room to the next group, or all with `force`.
    /// Rejects those that have waited too long, so that none is appended after its client has left.
    pub(super) fn release_admin_commands(&mut self, force: bool) {
        let now = self.now;
        let is_expired = |pending: &PendingProposal| now >= pending.defer_until;
        while let Some(mut pending) = self.requests.admin.pop(|it| force || is_expired(it)) {
            if is_expired(&pending) {
                self.reject(pending, RequestError::Overloaded);
            } else {
                pending.defer_until = now + self.settings.defer_ticks;
                self.requests.arrived.push(pending);
            }
        }
    }

    /// Proposes the controller's own, deferred and newly arrived commands as one batch. If there are
    /// only new commands, they wait until their group is due.
    pub(super) fn propose(&mut self) {
        // A former controller must redirect its clients without waiting for its last writes.
        self.release_admin_commands(!self.core.leads());
        let mut batch = self.own_proposals();
        batch.append(&mut self.requests.deferred);
        if !batch.is_empty() || self.pacing.is_group_due(self.requests.arrived.len()) {
            batch.append(&mut self.requests.arrived);
        }
        if batch.is_empty() {
            return;
        }
        match self.gate() {
            Gate::Open => self.append(batch),
            Gate::Defer(error) => self.defer(batch, &error),
            Gate::Reject(error) => self.reject_all(batch, &error),
        }
    }

    /// Returns the controller's own commands: fencing, unfencing and raising the feature level.
    fn own_proposals(&mut self) -> Vec<PendingProposal> {
        let defer_until = self.now;
        let commands = self.own_commands();
        let pending = commands.into_iter().map(|command| PendingProposal {
            reply: None,
            envelope: self.own_envelope(command),
            ack: Ack::Applied,
            weight: 0,
            defer_until,
        });
        pending.collect()
    }

    /// Appends an event at once, so that it is next to the action that it describes. That action
    /// never waits for it, so the event is dropped if no command can be appended.
    pub(super) fn record_event(&mut self, actor: Principal, event: RecordEvent) {
        if self.image.feature_level() < FeatureLevel::MIN || self.gate() != Gate::Open {
            return;
        }
        let envelope = Envelope {
            principal: actor,
            ..self.own_envelope(Command::RecordEvent(event))
        };
        self.append(vec![PendingProposal {
            reply: None,
            envelope,
            ack: Ack::Applied,
            weight: 0,
            defer_until: self.now,
        }]);
    }

    fn gate(&self) -> Gate {
        if self.core.role() == Role::Uninitialized {
            return Gate::Reject(RequestError::Uninitialized);
        }
        if let Some(reason) = self.superseded() {
            return Gate::Reject(RequestError::Unavailable(reason.to_owned()));
        }
        if !self.core.leads() {
            let rejection = self.core.not_controller();
            let moving = self.core.leader().is_none() && self.transfer.is_running();
            return if moving {
                Gate::Defer(rejection)
            } else {
                Gate::Reject(rejection)
            };
        }
        if self.image.is_stopped() {
            return Gate::Reject(cannot_apply());
        }
        if self.shutdown.defers(self.now) {
            return Gate::Defer(RequestError::Stopping);
        }
        if self.shutdown.has_begun() {
            return Gate::Reject(RequestError::Stopping);
        }
        if self.transfer.is_running() {
            return Gate::Defer(RequestError::Transferring);
        }
        if self.log.disk.is_full() {
            return Gate::Reject(RequestError::NoSpace);
        }
        let waiting = self.requests.writes.len() + self.database.waiting();
        if waiting >= self.settings.waiters_max {
            return Gate::Reject(RequestError::Overloaded);
        }
        Gate::Open
    }

    /// Returns why commands cannot be appended right now, if they cannot.
    pub(super) fn admission_error(&self) -> Option<RequestError> {
        match self.gate() {
            Gate::Open => None,
            Gate::Defer(error) | Gate::Reject(error) => Some(error),
        }
    }

    /// Whether the command must be deferred for a feature level. An older voter stops at an entry that
    /// it does not support, so a command waits for the level that introduced it, and a new level
    /// waits until all voters support it.
    fn waits_for_level(&self, command: &Command) -> bool {
        let current_level = self.image.feature_level();
        match command {
            Command::SetFeatureLevel(level) => {
                // The handshake rejects a peer that does not support the lowest level.
                *level > current_level.max(FeatureLevel::MIN)
                    && !self.voters_below(*level).is_empty()
            }
            command => command.since().max(FeatureLevel::MIN) > current_level,
        }
    }

    fn voters_below(&self, level: FeatureLevel) -> Vec<MemberId> {
        self.reports.voters_below(level, self.core.configuration())
    }

    /// Builds the error for a command that is still waiting for a feature level.
    fn level_error(&self, command: &Command) -> RequestError {
        let current_level = self.image.feature_level();
        let text = match command {
            Command::SetFeatureLevel(level) => {
                let missing = self.missing(*level);
                format!("not every voter supports feature level {level} yet{missing}")
            }
            _ if current_level == FeatureLevel::ZERO => {
                let missing = self.missing(current_level);
                format!("the initial feature level is not set yet{missing}")
            }
            _ => {
                let (name, since) = (command.name(), command.since().max(FeatureLevel::MIN));
                format!(
                    "{name} needs feature level {since}, but the current level is {current_level}"
                )
            }
        };
        RequestError::Unavailable(text)
    }

    /// Returns a message suffix that lists the voters not known to support `level`.
    fn missing(&self, level: FeatureLevel) -> String {
        match self.voters_below(level).as_slice() {
            [] => String::new(),
            voters => format!("; waiting for voters {}", nodes_of(voters)),
        }
    }

    /// Defers the commands that cannot be appended yet, and returns the others.
    fn defer_blocked(&mut self, batch: Vec<PendingProposal>) -> Vec<PendingProposal> {
        let mut ready = Vec::with_capacity(batch.len());
        let is_raising = self.image.feature_level() < FeatureLevel::MIN;
        for pending in batch {
            let command = &pending.envelope.command;
            if is_raising && pending.reply.is_none() {
                // A hold must not block the raise, because only a write can end that hold.
                ready.push(pending);
            } else if self.waits_for_level(command) {
                let error = self.level_error(command);
                self.defer(vec![pending], &error);
            } else if let Some(error) = self.hold_error(command) {
                // Deferring paces a broker's retries, but an admin command would keep others waiting.
                if pending.weight == 0 {
                    self.defer(vec![pending], &error);
                } else {
                    self.reject(pending, error);
                }
            } else if is_barrier(command) && !self.requests.deferred.is_empty() {
                // The barrier needs no timeout of its own, because the commands ahead of it time
                // out.
                self.requests.deferred.push(pending);
            } else {
                ready.push(pending);
            }
        }
        ready
    }

    fn append(&mut self, batch: Vec<PendingProposal>) {
        let batch = self.defer_blocked(batch);
        let batch = self.encode(batch);
        if batch.is_empty() {
            return;
        }
        let payloads = batch.iter().map(|(_, payload)| payload.clone()).collect();
        let batch: Vec<PendingProposal> = batch.into_iter().map(|(pending, _)| pending).collect();
        match self.step_proposal(payloads) {
            Some(Proposed::Appended { term, indexes }) => {
                self.pacing.appended(*indexes.end());
                self.appended(batch, term, *indexes.start());
            }
            Some(Proposed::Refused(Rejection::Transferring)) => {
                // These commands must stay ahead of any barrier that is already deferred.
                let behind = std::mem::take(&mut self.requests.deferred);
                self.defer(batch, &RequestError::Transferring);
                self.requests.deferred.extend(behind);
            }
            Some(Proposed::Refused(rejection)) => {
                let error = self.rejection(rejection);
                self.reject_all(batch, &error);
            }
            None => self.reject_all(batch, &self.core.not_controller()),
        }
    }

    /// Tracks commands that were appended at consecutive indexes, starting at `first`.
    fn appended(&mut self, batch: Vec<PendingProposal>, term: Term, first: LogIndex) {
        self.out.counters.proposed += batch.len() as u64;
        for (index, pending) in (first.0..).map(LogIndex).zip(batch) {
            if pending.is_for_sessions()
                && let ControllerState::Active(active) = &mut self.controller
            {
                active.sessions.proposed(index);
            }
            let waiting = WaitingWrite {
                reply: pending.reply,
                ack: pending.ack,
                weight: pending.weight,
            };
            let id = EntryId::new(term, index);
            self.requests.writes.insert(id, waiting);
        }
    }

    /// Stamps the commands with the log time and state budget, and encodes them. Rejects those that
    /// are too large.
    fn encode(&mut self, batch: Vec<PendingProposal>) -> Vec<(PendingProposal, Bytes)> {
        let log_time = self.image.clock.at(self.now);
        let state_budget = self.state_budget();
        let limit_bytes = self.settings.raft.entry_size_max;
        let mut encoded = Vec::with_capacity(batch.len());
        for mut pending in batch {
            pending.envelope.log_time = log_time;
            pending.envelope.state_budget = state_budget;
            if let Command::RegisterBroker(register) = &mut pending.envelope.command
                // The controller's own amendment does not show that the broker has reached it.
                && pending.reply.is_some()
                && let ControllerState::Active(active) = &mut self.controller
            {
                active.sessions.stamp(register, &self.image);
            }
            let payload = pending.envelope.encode();
            let size_bytes = payload.len();
            if size_bytes <= limit_bytes {
                encoded.push((pending, payload));
            } else {
                self.reject(
                    pending,
                    RequestError::TooLarge {
                        size_bytes,
                        limit_bytes,
                    },
                );
            }
        }
        encoded
    }

    fn defer(&mut self, batch: Vec<PendingProposal>, error: &RequestError) {
        for pending in batch {
            if self.now < pending.defer_until {
                self.requests.deferred.push(pending);
            } else {
                self.reject(pending, error.clone());
            }
        }
    }

    pub(super) fn reject_all(&mut self, batch: Vec<PendingProposal>, error: &RequestError) {
        for pending in batch {
            self.reject(pending, error.clone());
        }
    }

    fn reject(&mut self, pending: PendingProposal, error: RequestError) {
        self.requests.admin.finish(pending.weight);
        let is_for_sessions = pending.is_for_sessions();
        match (pending.reply, &mut self.controller) {
            (Some(reply), _) => self.out.fail(reply, error),
            (None, ControllerState::Active(active)) if is_for_sessions => {
                active.retry();
                self.fail_heartbeats(&error);
            }
            (None, _) => {}
        }
    }

    pub(super) fn rejection(&self, rejection: Rejection) -> RequestError {
        match rejection {
            Rejection::NotLeader { leader } => RequestError::NotController { leader },
            Rejection::Transferring => RequestError::Transferring,
            Rejection::Overloaded => RequestError::Overloaded,
            Rejection::TooLarge { size_bytes } => {
                let limit_bytes = self.settings.raft.entry_size_max;
                RequestError::TooLarge {
                    size_bytes,
                    limit_bytes,
                }
            }
            Rejection::LeaderChanged => RequestError::NoQuorum,
            Rejection::Uninitialized => RequestError::Uninitialized,
        }
    }
}
