//! Membership changes. Leadership is first confirmed with a majority, then the core appends the new
//! configuration. The response is sent once the final configuration is committed.

use std::sync::Arc;

use dmq_metadata::RecordEvent;
use dmq_metadata::events::{EventKind, EventSubject};
use dmq_raft::{
    AdminOutcome, AdminRejection, EntryId, Input, LogIndex, MemberId, MembershipChange, Status,
    Term,
};

use super::Driver;
use super::new_voters::Arrival;
use crate::reply::nodes_of;
use crate::{Membership, MembershipRequest, Reply, RequestError, Response};

/// Pending changes for which leadership has been confirmed.
#[derive(Debug, Default)]
pub(super) struct MemberChanges {
    /// Passed to the core at the end of the turn, unless they are waiting for the new voters to
    /// respond.
    confirmed: Vec<PendingChange>,
    appended: Vec<AppendedChange>,
}

/// A change that has not been appended yet.
#[derive(Debug)]
pub(super) struct PendingChange {
    request: MembershipRequest,
    pub(super) reply: Reply<Membership>,
    arrival: Arrival,
    /// The tick by which the new voters must respond. The timer starts once leadership is
    /// confirmed.
    until: Option<u64>,
}

/// A change whose first configuration is in the log.
#[derive(Debug)]
struct AppendedChange {
    reply: Reply<Membership>,
    entry: EntryId,
    /// Whether the first configuration is committed, which guarantees that the change will
    /// complete.
    certain: bool,
    /// The tick at which the request fails with an unknown outcome.
    until: u64,
}

/// The state of a change according to the local log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ChangeState {
    /// Neither committed nor replaced yet.
    Open,
    /// The first configuration is committed, but the final one is not.
    Certain,
    /// The final configuration is committed.
    Done,
    /// An entry from another leader replaced the change, so it will never take effect.
    Replaced,
}

impl MemberChanges {
    pub(super) fn len(&self) -> usize {
        self.confirmed.len() + self.appended.len()
    }

    /// Queues a change once leadership has been confirmed.
    pub(super) fn confirmed(&mut self, pending: Option<PendingChange>) {
        self.confirmed.extend(pending);
    }

    /// Caps the deadlines of appended changes after leadership is lost, because their outcome now
    /// depends on other members.
    pub(super) fn orphan(&mut self, until: u64) {
        for appended in &mut self.appended {
            appended.until = appended.until.min(until);
        }
    }

    /// Fails the changes that have timed out.
    fn expire(&mut self, now: u64) -> Vec<Response> {
        let is_late = |appended: &mut AppendedChange| appended.until <= now;
        let late = self.appended.extract_if(.., is_late);
        late.map(AppendedChange::undecided).collect()
    }

    /// Fails all pending changes when the process exits.
    pub(super) fn drain(&mut self) -> Vec<Response> {
        let confirmed = self.confirmed.drain(..);
        let stopping = confirmed.map(|pending| pending.reply.with(Err(RequestError::Stopping)));
        let appended = self.appended.drain(..);
        stopping
            .chain(appended.map(AppendedChange::undecided))
            .collect()
    }
}

impl AppendedChange {
    fn undecided(self) -> Response {
        let text = if self.certain {
            "the membership change started but did not finish in time (a majority of the old \
             voters is still required until it does)"
        } else {
            "the membership change was not committed in time"
        };
        let error = RequestError::Undecided(text.to_owned());
        self.reply.with(Err(error))
    }
}

/// Determines the state of a change from the local log. Terms in a log never decrease, so a
/// committed entry of a later term rules out the change even at a lower index.
fn change_state(
    appended: &AppendedChange,
    status: &Status,
    term_at: impl Fn(LogIndex) -> Option<Term>,
) -> ChangeState {
    let (entry, commit) = (appended.entry, status.commit);
    if appended.certain {
        let simple = !status.committed_configuration.is_joint();
        let done = simple && status.committed_configuration_index >= entry.index;
        return if done {
            ChangeState::Done
        } else {
            ChangeState::Certain
        };
    }
    if commit < entry.index {
        let overtaken = term_at(commit).is_some_and(|term| term > entry.term);
        return if overtaken {
            ChangeState::Replaced
        } else {
            ChangeState::Open
        };
    }
    match term_at(entry.index) {
        Some(term) if term == entry.term => ChangeState::Certain,
        Some(_) => ChangeState::Replaced,
        // The entry was compacted into a snapshot, so its term is unknown.
        None => ChangeState::Open,
    }
}

impl Driver {
    /// Handles `PUT /quorum/voters`, and `POST` and `DELETE /quorum/observers`. Leadership is
    /// confirmed first, because a stale controller may not know the current members or pending
    /// changes.
    pub(super) fn change_membership(
        &mut self,
        request: MembershipRequest,
        reply: Reply<Membership>,
    ) {
        if let Some(error) = self.admission_error() {
            return self.out.fail(reply, error);
        }
        let pending = PendingChange {
            request,
            reply,
            arrival: self.arrival(),
            until: None,
        };
        let seq = self.requests.reads.start_change(pending, self.now);
        self.step(Input::ReadIndex { seq });
    }

    /// Passes each confirmed change to the core once a majority of its new voters has responded.
    pub(super) fn start_changes(&mut self) {
        for pending in std::mem::take(&mut self.requests.changes.confirmed) {
            let Some(PendingChange { request, reply, .. }) = self.admit_change(pending) else {
                continue;
            };
            let MembershipRequest {
                change,
                expected,
                actor,
            } = request;
            let event = self.event_of(&change);
            match self.step_admin(Input::ChangeMembership { change, expected }) {
                (_, Some(AdminOutcome::MembershipChanging { index })) => {
                    self.requests.changes.appended.push(AppendedChange {
                        reply,
                        entry: EntryId::new(self.core.term(), index),
                        certain: false,
                        until: self.now + self.settings.membership_ticks,
                    });
                    // This precedes the final configuration, which may remove this controller.
                    if let Some(actor) = actor {
                        self.record_event(actor, event);
                    }
                }
                (_, Some(AdminOutcome::MembershipUnchanged { .. })) => {
                    self.respond_to_change(reply, &self.core.raft.status());
                }
                (_, Some(AdminOutcome::Refused(rejection))) => {
                    let error = self.change_error(rejection);
                    self.out.fail(reply, error);
                }
                _ => self.out.fail(reply, self.core.not_controller()),
            }
        }
    }

    fn event_of(&self, change: &MembershipChange) -> RecordEvent {
        let (subject, message) = match change {
            MembershipChange::Voters(voters) => {
                let old = &self.core.configuration().voters;
                let (from, to) = (nodes_of(old), nodes_of(voters));
                let message = if from == to {
                    let replaced = nodes_of(voters.iter().filter(|voter| !old.contains(voter)));
                    format!("replaced voter {replaced} with the same node on a new directory")
                } else {
                    format!("changed the voters from [{from}] to [{to}]")
                };
                (EventSubject::Cluster, message)
            }
            MembershipChange::AddLearner(MemberId { node, directory }) => (
                EventSubject::member(*node),
                format!("added node {node} with directory {directory} as an observer"),
            ),
            MembershipChange::RemoveLearner(node) => (
                EventSubject::member(*node),
                format!("removed observer {node}"),
            ),
        };
        RecordEvent {
            kind: EventKind::MembershipChanged,
            subject,
            message,
        }
    }

    /// Returns the change if it can be appended now. Otherwise rejects it or keeps it waiting.
    fn admit_change(&mut self, mut pending: PendingChange) -> Option<PendingChange> {
        let is_same_term = pending.arrival.term == self.core.term();
        let rejection = self
            .admission_error()
            .or_else(|| (!is_same_term).then_some(RequestError::LeaderChanged))
            .or_else(|| self.outdated_voter_error(&pending.request));
        if let Some(error) = rejection {
            self.out.fail(pending.reply, error);
            return None;
        }
        let Some(error) = self.missing_majority(&pending.request, pending.arrival) else {
            return Some(pending);
        };
        let until = self.now + self.new_voters_timeout();
        if self.now < *pending.until.get_or_insert(until) {
            self.requests.changes.confirmed.push(pending);
        } else {
            self.out.fail(pending.reply, error);
        }
        None
    }

    /// Rejects a new voter that does not support the current feature level, because it would stop
    /// at the first unknown entry. The core's errors take precedence, since their order is part of
    /// the API.
    fn outdated_voter_error(&self, request: &MembershipRequest) -> Option<RequestError> {
        let MembershipRequest {
            change, expected, ..
        } = request;
        let next = self.core.raft.check_change(change, *expected).ok()??;
        let (level, members) = (self.image.feature_level(), self.core.configuration());
        let below = self.reports.voters_below(level, &next);
        let older = below
            .into_iter()
            .find(|member| members.is_learner(member))?;
        let text = if self.reports.is_known(&older) {
            format!(
                "{older} does not support the current feature level {level}; upgrade its node \
                 first"
            )
        } else {
            self.why_not_voter(older, u64::MAX)
        };
        Some(RequestError::NotCaughtUp(text))
    }

    fn respond_to_change(&mut self, reply: Reply<Membership>, status: &Status) {
        let members = Membership {
            index: status.committed_configuration_index,
            configuration: Arc::new(status.committed_configuration.clone()),
        };
        self.out.respond_with_status(reply, members);
    }

    fn change_error(&self, rejection: AdminRejection) -> RequestError {
        match rejection {
            AdminRejection::NotLeader => self.core.not_controller(),
            AdminRejection::Busy => RequestError::Transferring,
            AdminRejection::NotReady => RequestError::Unavailable(rejection.to_string()),
            AdminRejection::ChangeInProgress => {
                let (index, configuration) = self.core.raft.configuration();
                RequestError::MembershipChanging(Membership {
                    index: *index,
                    configuration: Arc::new(configuration.leave_joint()),
                })
            }
            AdminRejection::StaleExpectation { actual } => RequestError::StaleMembership { actual },
            AdminRejection::NotCaughtUp { member, behind } => {
                RequestError::NotCaughtUp(self.why_not_voter(member, behind))
            }
            AdminRejection::NotLearner => {
                RequestError::UnknownMember("there is no observer with this node id".to_owned())
            }
            AdminRejection::AlreadyMember => RequestError::Conflict(rejection.to_string()),
            AdminRejection::AlreadyInitialized
            | AdminRejection::NotVoter
            | AdminRejection::NoTarget
            | AdminRejection::Invalid => RequestError::Invalid(rejection.to_string()),
        }
    }

    fn why_not_voter(&self, member: MemberId, behind: u64) -> String {
        if !self.core.configuration().is_learner(&member) {
            format!("{member} is not an observer; add it as an observer before making it a voter")
        } else if behind == u64::MAX {
            format!("{member} is not responding; an observer must be reachable to become a voter")
        } else {
            format!(
                "{member} is {behind} entries behind; an observer must catch up to become a voter"
            )
        }
    }

    /// Responds to every change whose outcome is known, even if this member is no longer the
    /// leader.
    pub(super) fn finish_changes(&mut self) {
        if self.requests.changes.appended.is_empty() {
            return;
        }
        let status = self.core.raft.status();
        for mut appended in std::mem::take(&mut self.requests.changes.appended) {
            let raft = &self.core.raft;
            let state_of = |appended: &AppendedChange| {
                change_state(appended, &status, |index| raft.term_at(index))
            };
            appended.certain |= state_of(&appended) == ChangeState::Certain;
            match state_of(&appended) {
                ChangeState::Done => self.respond_to_change(appended.reply, &status),
                ChangeState::Replaced => self.out.fail(appended.reply, RequestError::LeaderChanged),
                ChangeState::Open | ChangeState::Certain => {
                    self.requests.changes.appended.push(appended);
                }
            }
        }
    }

    pub(super) fn expire_changes(&mut self) {
        let late = self.requests.changes.expire(self.now);
        self.out.turn.responses.extend(late);
    }
}
