//! Invariants that are checked after particular steps, such as the core's view of its log, the
//! validity of its election and the durability of its commits.

use dmq_raft::{Effects, Input, LogIndex, MemberId, MessageBody, Raft, Role, Term};

use super::ids::place;
use super::rules::decides;
use super::world::World;

/// What the checks need to know about a step's input, and about the member before the step.
pub(crate) struct Before {
    pub(crate) term: Term,
    pub(crate) role: Role,
    /// The expected index, if the input is a membership change.
    pub(crate) expected: Option<LogIndex>,
    /// The sender, if the input is a message from the member's current term.
    heard: Option<MemberId>,
    /// Whether the input is a vote request for a later term, outside a leadership transfer.
    is_campaign: bool,
    is_tick: bool,
}

impl Before {
    #[inline]
    pub(crate) fn of(raft: &Raft, role: Role, input: &Input) -> Self {
        let term = raft.term();
        let (message, expected) = match input {
            Input::Message(message) => (Some(message), None),
            Input::ChangeMembership { expected, .. } => (None, Some(*expected)),
            _ => (None, None),
        };
        Self {
            term,
            role,
            expected,
            heard: message.filter(|it| it.term == term).map(|it| it.from),
            is_campaign: message.is_some_and(|it| {
                it.term > term && matches!(it.body, MessageBody::Vote { transfer, .. } if !transfer)
            }),
            is_tick: matches!(input, Input::Tick),
        }
    }
}

impl World {
    /// Checks that the core's view of its log and configuration matches the actual log.
    pub(crate) fn check_view(&self, at: usize) {
        let member = &self.members[at];
        if let Some(raft) = &member.raft {
            let same = raft.last() == member.memory.last() && raft.start() == member.memory.start;
            assert!(
                same,
                "ViewOfLog: {}'s view does not match its log",
                raft.id()
            );
            let (index, active) = raft.configuration();
            let (placed, number) = member.memory.active();
            assert!(
                *index == placed && active == self.payloads.configuration(number),
                "ConfigurationOfLog: {} uses configuration {index}, but its log has {placed}",
                raft.id()
            );
        }
    }

    /// Checks that a new leader has votes from a quorum of the configuration in its log, and that
    /// its own vote is durable.
    pub(crate) fn check_election(&self, at: usize) {
        let member = &self.members[at];
        let (id, hard) = (member.id(), member.disk.hard);
        let Some(term) = member.raft.as_ref().map(Raft::term) else {
            return;
        };
        let own = hard.term == term && hard.vote == Some(id);
        let configuration = self.payloads.configuration(member.memory.active().1);
        let elected = decides(configuration, |voter| {
            if *voter == id {
                own
            } else {
                self.ghost.voted(*voter, term, id)
            }
        });
        assert!(
            own && elected,
            "ElectedByQuorum: {id} leads term {term} without a quorum of its configuration"
        );
    }

    /// Checks that the latest committed entry is durable on a quorum of the leader's configuration.
    /// Members that have lost their directory count as holding it, because they can never vote
    /// again.
    pub(crate) fn check_durable(&self, at: usize) {
        let frontier = self.ghost.frontier();
        let configuration = self
            .payloads
            .configuration(self.members[at].memory.active().1);
        let keeps = |voter: &MemberId| match self.find(*voter) {
            Some(alive) => self.members[alive].keeps(frontier),
            None => true,
        };
        assert!(
            decides(configuration, keeps),
            "CommittedOnQuorum: {frontier} is not on a quorum of disks"
        );
    }

    /// Checks that a leader's uncommitted entries stay within the size limit.
    pub(crate) fn check_admission(&self, at: usize) {
        let member = &self.members[at];
        let (id, limit) = (member.id(), member.config.uncommitted_bytes_max);
        let Some(raft) = &member.raft else { return };
        let bytes = member.memory.bytes_after(raft.commit(), &self.payloads);
        assert!(
            bytes <= limit,
            "Admission: {id} accepted {bytes} uncommitted bytes, the limit is {limit}"
        );
    }

    /// Checks that a leader steps down if it has not heard from a majority within the timeout, and
    /// that an ordinary vote request does not depose it. Called after every step of a member that
    /// was leader before the step.
    pub(crate) fn check_quorum_contact(&mut self, at: usize, before: &Before, effects: &Effects) {
        let member = &mut self.members[at];
        if effects.configuration.is_some() {
            for peer in &mut member.peers {
                peer.silent_ticks = 0;
            }
        }
        if let Some(from) = before.heard {
            member.peers[place(from)].silent_ticks = 0;
        }
        if before.is_campaign {
            let term = member.raft.as_ref().map(Raft::term);
            assert!(
                term == Some(before.term),
                "Sticky: {} stepped down because of an ordinary vote request",
                member.config.id
            );
        }
        if !before.is_tick {
            return;
        }
        for peer in &mut member.peers {
            peer.silent_ticks += 1;
        }
        let limit = member.config.check_quorum_ticks + 1;
        let (id, peers) = (member.config.id, &member.peers);
        let Some(raft) = member
            .raft
            .as_ref()
            .filter(|raft| raft.role() == Role::Leader)
        else {
            return;
        };
        let hears = |voter: &MemberId| *voter == id || peers[place(*voter)].silent_ticks < limit;
        assert!(
            decides(&raft.configuration().1, hears),
            "CheckQuorum: {id} is still leader without hearing from a majority"
        );
    }

    /// Checks that the core would not purge entries that are unapplied, are not yet durable, or
    /// follow a snapshot that is being sent to a peer.
    pub(crate) fn check_purgeable(&self, at: usize) {
        let member = &self.members[at];
        let Some(raft) = &member.raft else { return };
        let here = member.applied.min(member.disk.reach());
        assert!(
            raft.purgeable() <= here.max(raft.start().index),
            "PurgeWaits: {} would purge up to {}, but only {here} is applied and durable",
            raft.id(),
            raft.purgeable()
        );
        let offered = member.peers.iter().filter_map(|peer| peer.offered);
        for (peer, last) in offered {
            assert!(
                !raft.is_sending_snapshot(&peer) || raft.purgeable() <= last,
                "PurgeWaits: {} would purge beyond snapshot {last}, which is being sent to {peer}",
                raft.id()
            );
        }
    }

    /// Checks that `TimeoutNow` is only sent to a member that has durably stored the leader's whole
    /// log.
    pub(crate) fn check_transfer(&self, at: usize, effects: &Effects) {
        let member = &self.members[at];
        let Some(raft) = member.raft.as_ref().filter(|_| member.transferring) else {
            return;
        };
        let signals = effects.send.iter().map(|outgoing| &outgoing.message);
        for message in signals.filter(|message| message.body == MessageBody::TimeoutNow) {
            let has_all = self.find(message.to).is_none_or(|target| {
                let target = &self.members[target];
                let disk = &target.disk;
                target.is_beyond(raft.term())
                    || (disk.reach() >= raft.last().index && disk.keeps(raft.last()))
            });
            assert!(
                has_all,
                "TransferWaits: {} transfers leadership to {}, which is missing {}",
                raft.id(),
                message.to,
                raft.last()
            );
        }
    }
}
