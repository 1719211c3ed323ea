//! Leadership transfer: on request, at shutdown, or because another voter is healthier.

use dmq_metadata::events::{EventKind, EventSubject};
use dmq_metadata::{Principal, RecordEvent};
use dmq_raft::{AdminOutcome, AdminRejection, Input, NodeId};

use super::Driver;
use super::auto_transfer::TransferLimits;
use crate::reply::nodes_of;
use crate::{Reply, RequestError, TransferOutcome, TransferRequest};

/// How often a resigned controller retries the transfer.
const RETRY_TICKS: u64 = 5;

/// The state of the current leadership transfer, if any.
#[derive(Debug, Default)]
pub(super) struct LeadershipTransfer {
    /// True until the next controller is known. Writes are deferred in the meantime.
    is_running: bool,
    callers: Vec<Reply<TransferOutcome>>,
    /// Set when this member has stepped down without a known successor. Callers wait until this
    /// tick.
    successor_until: Option<u64>,
    pub(super) limits: TransferLimits,
}

impl LeadershipTransfer {
    pub(super) fn is_running(&self) -> bool {
        self.is_running
    }
}

impl Driver {
    /// Handles `POST /quorum/leader:transfer`. The controller checks the expected term itself,
    /// because an election can happen between reading the published term and starting the transfer.
    pub(super) fn transfer(&mut self, request: TransferRequest, reply: Reply<TransferOutcome>) {
        let TransferRequest {
            to,
            expected_term,
            actor,
        } = request;
        if !self.core.leads() {
            return self.out.fail(reply, self.core.not_controller());
        }
        let term = self.core.term();
        if expected_term.is_some_and(|expected| expected != term) {
            let error = RequestError::StaleTerm { actual: term };
            return self.out.fail(reply, error);
        }
        let own = self.identity.member.node;
        if to == Some(own) {
            let done = TransferOutcome { to: own, term };
            return self.out.respond_with_status(reply, done);
        }
        if let Some(error) = self.not_a_voter(to) {
            return self.out.fail(reply, error);
        }
        let to = to.or_else(|| self.best_successor());
        if let Some((actor, to)) = actor.zip(to) {
            self.record_transfer(actor, to, "");
        }
        self.start_transfer(to, Some(reply));
    }

    /// Must come before the transfer, during which nothing can be appended. `reason` ends the
    /// message.
    pub(super) fn record_transfer(&mut self, actor: Principal, to: NodeId, reason: &str) {
        let own = self.identity.member.node;
        let event = RecordEvent {
            kind: EventKind::TransferRequested,
            subject: EventSubject::member(own),
            message: format!("asked node {own} to transfer leadership to node {to}{reason}"),
        };
        self.record_event(actor, event);
    }

    /// Returns an error that lists the voters if the target is not one of them.
    fn not_a_voter(&self, to: Option<NodeId>) -> Option<RequestError> {
        let voters = &self.core.configuration().voters;
        let target = to.filter(|target| !voters.iter().any(|voter| voter.node == *target))?;
        let voters = nodes_of(voters);
        Some(RequestError::Invalid(format!(
            "target is '{target}': must be one of the voters {voters}"
        )))
    }

    /// Starts a transfer. If it is rejected, only `reply` gets the error, because other callers may
    /// be waiting for a transfer that is already in progress.
    pub(super) fn start_transfer(
        &mut self,
        to: Option<NodeId>,
        reply: Option<Reply<TransferOutcome>>,
    ) {
        let to = to.or_else(|| self.best_successor());
        match self.step_admin(Input::Transfer { to }) {
            (_, Some(AdminOutcome::Refused(rejection))) => {
                if let Some(reply) = reply {
                    let error = self.transfer_error(rejection);
                    self.out.fail(reply, error);
                }
            }
            (_, outcome) => {
                self.transfer.callers.extend(reply);
                if let Some(outcome) = outcome {
                    self.admin_outcome(outcome);
                }
            }
        }
    }

    fn transfer_error(&self, rejection: AdminRejection) -> RequestError {
        match rejection {
            AdminRejection::NotLeader => self.core.not_controller(),
            AdminRejection::AlreadyInitialized
            | AdminRejection::NotVoter
            | AdminRejection::Invalid => RequestError::Invalid(rejection.to_string()),
            _ => RequestError::Conflict(rejection.to_string()),
        }
    }

    /// Handles the immediate or delayed outcome of a transfer.
    pub(super) fn admin_outcome(&mut self, outcome: AdminOutcome) {
        match outcome {
            // These are handled by the code that submitted the input.
            AdminOutcome::Initialized
            | AdminOutcome::MembershipChanging { .. }
            | AdminOutcome::MembershipUnchanged { .. }
            | AdminOutcome::Refused(_) => {}
            AdminOutcome::TransferStarted(_) => self.transfer.is_running = true,
            AdminOutcome::TransferDone => self.finish_transfer(),
            AdminOutcome::TransferAborted => {
                self.transfer.is_running = false;
                self.transfer.limits.aborted();
                if self.core.leads() {
                    self.fail_transfers(&self.transfer_aborted());
                } else {
                    let until = self.now + self.settings.undecided_ticks;
                    self.transfer.successor_until = Some(until);
                }
            }
        }
    }

    /// Fails any earlier transfer once this member is elected.
    pub(super) fn end_transfer(&mut self) {
        self.transfer.is_running = false;
        self.fail_transfers(&self.transfer_aborted());
    }

    /// Fails the callers if no successor became known in time.
    pub(super) fn expire_transfers(&mut self) {
        let until = self.transfer.successor_until;
        if until.is_some_and(|until| self.now >= until) {
            self.fail_transfers(&self.transfer_aborted());
        }
    }

    /// Builds the error for an aborted transfer. If this node has stepped down, the target may
    /// still win the election.
    fn transfer_aborted(&self) -> RequestError {
        let term = self.core.term();
        if self.core.leads() {
            let text = format!("leadership transfer failed; this node still leads in term {term}");
            return RequestError::Unavailable(text);
        }
        let text = format!(
            "leadership transfer timed out: this node has stepped down, but the controller of \
             term {term} is not known yet"
        );
        RequestError::Undecided(text)
    }

    /// Responds to the callers as soon as the new leader is known.
    pub(super) fn finish_transfer(&mut self) {
        self.transfer.is_running = self.core.leader().is_none();
        if let Some(to) = self.core.leader_node().filter(|_| !self.core.leads()) {
            let term = self.core.term();
            self.transfer.successor_until = None;
            for reply in std::mem::take(&mut self.transfer.callers) {
                self.out
                    .respond_with_status(reply, TransferOutcome { to, term });
            }
        }
    }

    pub(super) fn fail_transfers(&mut self, error: &RequestError) {
        self.transfer.successor_until = None;
        for reply in std::mem::take(&mut self.transfer.callers) {
            self.out.fail(reply, error.clone());
        }
    }

    /// Gives up leadership and stops campaigning, because the process is shutting down or the
    /// applier has stopped. The member still votes and replicates.
    pub(super) fn resign(&mut self) {
        self.step(Input::Stop);
        if self.core.leads() {
            self.start_transfer(None, None);
        }
    }

    /// Retries the transfer for as long as a resigned controller is still the leader.
    pub(super) fn retry_transfer(&mut self) {
        let due = self.now.is_multiple_of(RETRY_TICKS);
        let resigned = self.shutdown.is_transferring() || self.image.is_stopped();
        if resigned && due && self.core.leads() && !self.transfer.is_running {
            self.start_transfer(None, None);
        }
    }
}
