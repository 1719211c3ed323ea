//! The rules for membership changes (Raft dissertation, section 4.3). They are checked whenever a
//! leader appends a configuration, independently of the core's own bookkeeping.

use std::collections::BTreeSet;

use dmq_raft::{Configuration, EntryKind, LogIndex, MemberId, Persist, Raft, Role};

use super::coverage::Event;
use super::disk::ConfigurationAt;
use super::world::World;

/// Whether the members that satisfy `agrees` form a majority of each voter set. Deliberately avoids
/// the core's quorum logic, which is under test.
pub(crate) fn decides(configuration: &Configuration, agrees: impl Fn(&MemberId) -> bool) -> bool {
    let majority = |set: &BTreeSet<MemberId>| {
        set.is_empty() || 2 * set.iter().filter(|member| agrees(member)).count() > set.len()
    };
    let Configuration {
        voters, outgoing, ..
    } = configuration;
    !voters.is_empty() && majority(voters) && majority(outgoing)
}

impl World {
    /// Checks the configurations that a leader appends in `write`. Called after the write is added
    /// to the in-memory log. `before` is the configuration that was active until then.
    pub(crate) fn check_change(&mut self, at: usize, write: &Persist, before: ConfigurationAt) {
        let member = &self.members[at];
        let Some(raft) = member
            .raft
            .as_ref()
            .filter(|raft| raft.role() == Role::Leader)
        else {
            return;
        };
        let is_configuration = |kind: EntryKind| kind == EntryKind::Configuration;
        let appended = write
            .entries
            .iter()
            .filter(|entry| is_configuration(entry.kind));
        let mut known = before;
        for entry in appended {
            let number = self.payloads.slot(entry).content;
            let (old, new) = (
                self.payloads.configuration(known.1),
                self.payloads.configuration(number),
            );
            check_step(raft, known.0, old, new);
            self.check_newcomers(raft, old, new);
            count(&mut self.coverage, raft, known.0, old, new);
            known = (entry.index, number);
        }
    }

    /// Checks that each new voter was a learner and has durably stored nearly all committed
    /// entries.
    fn check_newcomers(&self, raft: &Raft, old: &Configuration, new: &Configuration) {
        if old.is_empty() || old.is_joint() {
            return;
        }
        for voter in new.voters.difference(&old.voters) {
            let caught_up = self.find(*voter).is_none_or(|at| {
                let member = &self.members[at];
                let reach = member.disk.reach().0 + member.config.caught_up_entries_max;
                member.is_beyond(raft.term()) || reach >= raft.commit().0
            });
            assert!(
                old.is_learner(voter) && caught_up,
                "CaughtUp: {} promotes {voter} too early",
                raft.id()
            );
        }
    }

    /// Checks that an accepted change expected the active configuration. Called before the step's
    /// write is added to the in-memory log.
    pub(crate) fn check_expectation(&self, at: usize, expected: LogIndex) {
        let known = self.members[at].memory.active().0;
        assert!(
            expected == known,
            "Expectation: accepted a change that expected {expected}, but {known} was active"
        );
    }

    /// Checks that a leader steps down once its removal from the voters is committed.
    pub(crate) fn check_removed_leader(&self, at: usize) {
        let member = &self.members[at];
        if !member.leads() {
            return;
        }
        let (index, number) = member.memory.active();
        let configuration = self.payloads.configuration(number);
        let decided = index <= member.committed && !configuration.is_joint();
        assert!(
            !decided || configuration.is_voter(&member.id()),
            "RemovedLeads: {} is still leader although committed configuration {index} removed it",
            member.id()
        );
    }

    /// Checks that a snapshot carries the configuration that was committed at its last index.
    pub(crate) fn check_snapshot(
        &mut self,
        last: LogIndex,
        configuration: &(LogIndex, Configuration),
    ) {
        let number = self.payloads.intern(&configuration.1);
        let expected = self.ghost.configuration_at(last);
        assert!(
            expected.is_none_or(|expected| expected == (configuration.0, number)),
            "SnapshotConfiguration: snapshot {last} has configuration {}, expected {expected:?}",
            configuration.0
        );
        self.record(configuration.1.is_joint(), Event::SnapshotOfJoint);
    }

    /// Records the membership-related coverage events for an election.
    pub(crate) fn record_election(&mut self, at: usize) {
        let member = &self.members[at];
        let configuration = self.payloads.configuration(member.memory.active().1);
        let (joint, votes) = (
            configuration.is_joint(),
            configuration.is_voter(&member.id()),
        );
        self.record(joint, Event::ElectedInJoint);
        self.record(!votes, Event::RemovedLeads);
    }
}

/// Checks that changes happen one at a time, only after the leader has committed an entry in its
/// term, and that consecutive configurations share a voter set so that their majorities overlap.
fn check_step(raft: &Raft, index: LogIndex, old: &Configuration, new: &Configuration) {
    if old.is_empty() {
        return;
    }
    let (id, commit) = (raft.id(), raft.commit());
    assert!(
        index <= commit,
        "OneChange: {id} changes the membership before {index} is committed"
    );
    assert!(
        raft.term_at(commit) == Some(raft.term()),
        "OwnTermFirst: {id} changes the membership before committing in its term"
    );
    let met = if new.is_joint() {
        !old.is_joint() && new.outgoing == old.voters
    } else {
        new.voters == old.voters
    };
    assert!(
        met && new.validate().is_ok(),
        "MajoritiesMeet: {id} makes an unsafe change from {old:?} to {new:?}"
    );
}

fn count(
    to: &mut super::coverage::Coverage,
    raft: &Raft,
    index: LogIndex,
    old: &Configuration,
    new: &Configuration,
) {
    if old.is_joint() {
        let own = raft.term_at(index) == Some(raft.term());
        to.hit(if own {
            Event::JointLeft
        } else {
            Event::JointFinished
        });
    } else if new.is_joint() {
        let leaves = |member: &MemberId| !new.voters.contains(member);
        let returns = |member: &MemberId| new.voters.iter().any(|other| other.node == member.node);
        to.hit(Event::JointEntered);
        to.record(
            old.learners.iter().any(|learner| new.is_voter(learner)),
            Event::LearnerPromoted,
        );
        to.record(old.voters.iter().any(leaves), Event::VoterRemoved);
        let replaced = |member: &MemberId| leaves(member) && returns(member);
        to.record(old.voters.iter().any(replaced), Event::WipedReplaced);
        to.record(leaves(&raft.id()), Event::LeaderRemoved);
        to.record(
            old.voters.len() == 1 && new.voters.len() > 1,
            Event::GrewFromOne,
        );
    } else {
        let more = new.learners.difference(&old.learners).next().is_some();
        to.hit(if more {
            Event::LearnerAdded
        } else {
            Event::LearnerRemoved
        });
    }
}
