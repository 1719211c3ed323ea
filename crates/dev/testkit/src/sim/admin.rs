//! A simulated administrator who adds, promotes, replaces and removes members. It moves towards a
//! target set of voters one change at a time, and sometimes sends a stale expected index on
//! purpose.

use std::collections::BTreeSet;

use dmq_ids::Rng;
use dmq_raft::{Configuration, LogIndex, MemberId, MembershipChange};
use dmq_replica::{DriverInput, Membership, MembershipRequest, RequestError};

use super::faults::FaultDescription;
use super::history::Violation;
use super::params::MS;
use super::responses::RoutedResponse;
use super::world::{Event, World};

/// The administrator's target and pending request.
#[derive(Debug)]
pub(super) struct Admin {
    /// The nodes that should become the voters.
    goal: BTreeSet<usize>,
    pending: Option<PendingChange>,
}

/// A membership change that is waiting for a response.
#[derive(Debug)]
struct PendingChange {
    /// The node that the request was sent to.
    node: usize,
    change: MembershipChange,
    /// Whether the expected index was deliberately stale.
    stale: bool,
    /// The index of the latest configuration in any log when the request was sent.
    newest: LogIndex,
    /// Whether the change removes the current leader from the voters.
    without_controller: bool,
}

impl Admin {
    /// Creates an administrator whose target is the first `voters` nodes.
    pub(super) fn new(voters: usize) -> Self {
        Self {
            goal: (0..voters).collect(),
            pending: None,
        }
    }

    /// Abandons the pending request if it was sent to `node`, whose process has exited.
    pub(super) fn connection_breaks(&mut self, node: usize) {
        self.pending.take_if(|pending| pending.node == node);
    }

    /// Returns the voters of the pending request, which may still take effect.
    pub(super) fn requested_voters(&self) -> Option<Configuration> {
        match &self.pending.as_ref()?.change {
            MembershipChange::Voters(voters) => Some(Configuration::of_voters(voters.clone())),
            _ => None,
        }
    }
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "all fault handlers share one signature"
)]
impl World {
    /// Picks a new target set of voters. It can have any size, but usually has an odd one.
    pub(super) fn pick_target_voters(&mut self, rng: &mut Rng) -> FaultDescription {
        let mut intact: Vec<_> = (0..self.nodes.len())
            .filter(|node| !self.nodes[*node].damaged)
            .collect();
        let size = rng.below(intact.len()) + 1;
        let size = if rng.chance(800) {
            (size - 1) | 1
        } else {
            size
        };
        let mut goal = BTreeSet::new();
        while goal.len() < size.min(self.nodes.len()) && !intact.is_empty() {
            goal.insert(intact.swap_remove(rng.below(intact.len())));
        }
        self.admin.goal.clone_from(&goal);
        Some(format!("the target voters are now nodes {goal:?}"))
    }

    /// Requests the next membership change, if one is needed.
    pub(super) fn admin(&mut self) {
        let delay = self.rng.between(30 * MS, 300 * MS);
        self.after(delay, Event::Admin);
        if !self.plan.chaos || self.admin.pending.is_some() {
            return;
        }
        let Some((index, committed)) = self.membership() else {
            return;
        };
        if let (Some(node), Some(change)) = (self.controller(), self.next_change(&committed)) {
            self.ask_for(node, change, index);
        }
    }

    fn ask_for(&mut self, node: usize, change: MembershipChange, index: LogIndex) {
        let stale = self.rng.chance(80);
        let expected = if stale { index.previous() } else { index };
        let newest = self.history.configurations.last_key_value();
        let leader = self.nodes[node].member();
        let without_controller =
            matches!(&change, MembershipChange::Voters(voters) if !voters.contains(&leader));
        self.admin.pending = Some(PendingChange {
            node,
            change: change.clone(),
            stale,
            newest: newest.map_or(index, |((index, _), _)| *index),
            without_controller,
        });
        self.trace(node, || {
            format!("received {change:?}, expected index {expected}")
        });
        let pid = self.nodes[node].pid;
        let request = MembershipRequest {
            change,
            expected,
            actor: Some(dmq_metadata::Principal::anonymous()),
        };
        let reply = self.reply(RoutedResponse::Members);
        self.queue_driver(node, pid, DriverInput::ChangeMembership(request, reply));
    }

    /// Returns the next change towards the target. New members join as learners before the voters
    /// change, and learners outside the target are removed.
    fn next_change(&self, committed: &Configuration) -> Option<MembershipChange> {
        if committed.is_joint() {
            return None;
        }
        let goal = &self.admin.goal;
        let wanted: BTreeSet<_> = goal.iter().map(|node| self.nodes[*node].member()).collect();
        let is_new = |member: &&MemberId| !committed.is_member(member);
        let intact = |member: &MemberId| self.is_intact(*member);
        let left_over = |member: &&MemberId| !wanted.contains(member);
        if let Some(stray) = committed.learners.iter().find(left_over) {
            return Some(MembershipChange::RemoveLearner(stray.node));
        }
        if let Some(new) = wanted.iter().find(is_new) {
            return intact(new).then_some(MembershipChange::AddLearner(*new));
        }
        let survives = Configuration::of_voters(wanted.clone()).has_quorum(intact);
        (wanted != committed.voters && survives).then_some(MembershipChange::Voters(wanted))
    }

    /// Checks the response to a membership change.
    pub(super) fn on_membership_response(
        &mut self,
        answer: &Result<Membership, RequestError>,
    ) -> Result<(), Violation> {
        self.count(answer.as_ref().err());
        let Some(pending) = self.admin.pending.take() else {
            return Ok(());
        };
        match answer {
            Ok(Membership {
                index,
                configuration,
            }) => {
                if pending.stale && *index > pending.newest {
                    return Err(format!(
                        "a stale membership change was accepted: {pending:?}, {answer:?}"
                    ));
                }
                if !is_done(&pending.change, configuration) {
                    return Err(format!(
                        "{pending:?} returned the wrong configuration: {configuration:?}"
                    ));
                }
                self.count_change(&pending);
                Ok(())
            }
            Err(RequestError::Invalid(text)) => {
                Err(format!("{pending:?} was rejected as invalid: {text}"))
            }
            Err(RequestError::StaleMembership { .. }) => {
                self.faults.stale_refused += 1;
                Ok(())
            }
            Err(_) => Ok(()),
        }
    }

    fn count_change(&mut self, pending: &PendingChange) {
        let count = match pending.change {
            MembershipChange::AddLearner(_) => &mut self.faults.observers_added,
            MembershipChange::RemoveLearner(_) => &mut self.faults.observers_removed,
            MembershipChange::Voters(_) if pending.without_controller => {
                &mut self.faults.controllers_removed
            }
            MembershipChange::Voters(_) => &mut self.faults.voters_changed,
        };
        *count += 1;
    }
}

/// Whether the configuration `now` reflects `change`.
fn is_done(change: &MembershipChange, now: &Configuration) -> bool {
    match change {
        MembershipChange::Voters(voters) => now.voters == *voters && !now.is_joint(),
        MembershipChange::AddLearner(member) => now.is_member(member),
        MembershipChange::RemoveLearner(node) => {
            now.learners.iter().all(|member| member.node != *node)
        }
    }
}
