//! The state of a walk: the members, their disks and the messages between them. There is no clock.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use dmq_raft::{
    AdminOutcome, Config, Configuration, Effects, EntryId, Input, IoSeq, LogIndex, MemberId,
    Message, MessageBody, Persist, Proposed, Raft, Role, Term,
};

use super::checks::Before;
use super::coverage::{Coverage, Event};
use super::disk::Disk;
use super::ghost::Ghost;
use super::ids::{NODES_MAX, place};
use super::network::{Network, Packet};
use super::payloads::Payloads;

/// A member's disk, its pending writes and, while it is running, its core.
pub(crate) struct Member {
    pub(crate) config: Config,
    pub(crate) raft: Option<Raft>,
    /// The durable state, which survives a crash.
    pub(crate) disk: Disk,
    /// The log as the core sees it: the disk plus all pending writes.
    pub(crate) memory: Disk,
    pub(crate) writes: VecDeque<Persist>,
    /// Messages that are held back until a write completes.
    pub(crate) held: Vec<(IoSeq, u32)>,
    /// A snapshot that is installed once its start point is durable.
    pub(crate) install: Option<(IoSeq, EntryId)>,
    /// The last index that the core has reported as committed.
    pub(crate) committed: LogIndex,
    pub(crate) applied: LogIndex,
    pub(crate) role: Role,
    /// Whether a leadership transfer is in progress.
    pub(crate) transferring: bool,
    /// What the checker has observed about this leader's peers, by node index.
    pub(crate) peers: [Peer; NODES_MAX],
}

/// A leader's peer, tracked independently of the core.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Peer {
    /// Ticks since the leader last heard from the peer, was elected or changed the membership.
    pub(crate) silent_ticks: u32,
    /// The last snapshot offered to the peer.
    pub(crate) offered: Option<(MemberId, LogIndex)>,
}

/// The complete state of a walk.
pub(crate) struct World {
    pub(crate) members: Vec<Member>,
    pub(crate) network: Network,
    pub(crate) ghost: Ghost,
    pub(crate) payloads: Payloads,
    pub(crate) coverage: Coverage,
    /// The configuration to initialise the quorum with, or `None` if it started out initialised.
    pub(crate) first: Option<Configuration>,
    /// The cleared effects of the previous step, kept to reuse their allocations.
    effects: Option<Box<Effects>>,
    /// Counts state changes, to detect whether a choice had any effect.
    pub(crate) moves: u64,
    /// A human-readable trace, recorded only when replaying a failure.
    pub(crate) trace: Option<Vec<String>>,
}

impl Member {
    pub(crate) fn new(config: Config, disk: Disk) -> Self {
        Self {
            config,
            raft: None,
            memory: disk.clone(),
            disk,
            writes: VecDeque::new(),
            held: Vec::new(),
            install: None,
            committed: LogIndex(0),
            applied: LogIndex(0),
            role: Role::Follower,
            transferring: false,
            peers: [Peer::default(); NODES_MAX],
        }
    }

    pub(crate) fn id(&self) -> MemberId {
        self.config.id
    }

    /// Whether the entry is durable and no pending write will remove it.
    pub(crate) fn keeps(&self, id: EntryId) -> bool {
        self.disk.keeps(id) && (self.raft.is_none() || self.memory.keeps(id))
    }

    /// Whether the member has moved past `term`. If so, it may have discarded entries that it
    /// acknowledged in `term` without that term's leader knowing.
    pub(crate) fn is_beyond(&self, term: Term) -> bool {
        self.memory.hard.term.max(self.disk.hard.term) > term
    }

    pub(crate) fn is_installing(&self) -> bool {
        self.install.is_some()
    }

    pub(crate) fn leads(&self) -> bool {
        self.raft.is_some() && self.role == Role::Leader
    }
}

impl World {
    /// Creates a world with no members.
    pub(crate) fn new(first: Option<Configuration>) -> Self {
        Self {
            members: Vec::new(),
            network: Network::default(),
            ghost: Ghost::default(),
            payloads: Payloads::new(),
            coverage: Coverage::default(),
            first,
            effects: None,
            moves: 0,
            trace: None,
        }
    }

    /// Steps one core, then checks and executes its effects.
    pub(crate) fn step(&mut self, at: usize, input: Input) {
        let member = &mut self.members[at];
        let Some(raft) = member.raft.as_mut() else {
            return;
        };
        if let Some(trace) = &mut self.trace {
            trace.push(super::trace::line(raft.id(), &input));
        }
        let before = Before::of(raft, member.role, &input);
        let mut effects = self.effects.take().unwrap_or_default();
        raft.step_into(input, &mut effects);
        assert!(
            raft.term() >= before.term,
            "MonotonicTerm: {}'s term decreased from {}",
            raft.id(),
            before.term
        );
        self.coverage.hit(Event::Stepped);
        self.moves += 1;
        if let Some(AdminOutcome::MembershipChanging { .. }) = effects.admin
            && let Some(expected) = before.expected
        {
            self.check_expectation(at, expected);
        }
        if before.role == Role::Leader {
            self.check_quorum_contact(at, &before, &effects);
            self.check_transfer(at, &effects);
        }
        self.perform(at, &mut effects, &before);
        self.effects = Some(effects);
    }

    fn perform(&mut self, at: usize, effects: &mut Effects, before: &Before) {
        if let Some(write) = effects.persist.take() {
            self.write(at, write, before);
        }
        if let Some(install) = &effects.install {
            self.ghost.installs(self.members[at].id(), install.last);
            self.members[at].install = Some((install.after, install.last));
            self.members[at].committed = install.last.index;
        }
        if effects.role.is_some() {
            self.change_role(at);
        }
        if let Some(range) = &effects.committed {
            self.commit(at, range, before);
        }
        if let Some(trace) = &mut self.trace {
            trace.extend(effects.send.iter().map(super::trace::sent));
        }
        for outgoing in effects.send.drain(..) {
            self.post(at, outgoing);
        }
        for offer in effects.send_snapshots.drain(..) {
            self.offer(offer.message);
        }
        let (id, leads) = (self.members[at].id(), self.members[at].leads());
        for read in effects.reads.drain(..) {
            let index = read.result.ok();
            self.ghost.reads(id, read.seq, index);
            self.coverage.hit(match index {
                Some(_) if leads => Event::ReadServed,
                Some(_) => Event::ReadForwarded,
                None => Event::ReadRefused,
            });
        }
        if let Some(Proposed::Appended { .. }) = effects.proposed.take() {
            let is_transferring = self.members[at].transferring;
            assert!(
                !is_transferring,
                "TransferHolds: {id} accepted a proposal during a leadership transfer"
            );
            self.check_admission(at);
        }
        self.members[at].transferring = match effects.admin {
            Some(AdminOutcome::TransferStarted(_)) => true,
            Some(AdminOutcome::TransferDone | AdminOutcome::TransferAborted) => false,
            _ => leads && self.members[at].transferring,
        };
        (effects.committed, effects.install, effects.role) = (None, None, None);
        (effects.configuration, effects.admin) = (None, None);
    }

    /// Sends a snapshot as a single message. It can be lost, but never arrives partially.
    fn offer(&mut self, message: Message) {
        self.coverage.hit(Event::SnapshotOffered);
        if let MessageBody::InstallSnapshot {
            last,
            configuration,
            ..
        } = &message.body
        {
            self.ghost.installs(message.from, *last);
            self.check_snapshot(last.index, configuration);
            let (from, to) = (place(message.from), message.to);
            self.members[from].peers[place(to)].offered = Some((to, last.index));
        }
        let number = self.network.keep(Packet {
            message,
            fill: None,
        });
        self.network.queue.push(number);
    }

    fn write(&mut self, at: usize, write: Persist, before: &Before) {
        let member = &mut self.members[at];
        let busy = !member.writes.is_empty();
        if let Some(from) = write.truncate_from {
            let id = member.config.id;
            let term = member.raft.as_ref().map_or_default(Raft::term);
            self.ghost.truncates(id, term, from, &member.memory);
            let led = member.role == Role::Leader && term == before.term;
            assert!(
                !led,
                "LeaderAppendOnly: {id} truncates from {from} in its own term"
            );
            self.coverage.hit(Event::Truncated);
            if busy {
                self.coverage.hit(Event::TruncatedUnsynced);
            }
        }
        let active = member.memory.active();
        member.memory.take(&write, &mut self.payloads);
        if let Some(first) = write.entries.first() {
            let index = first.index.previous();
            let term = member.memory.term_at(index).unwrap_or_default();
            let mut last = EntryId::new(term, index);
            for entry in &write.entries {
                let slot = self.payloads.slot(entry);
                self.ghost.appended(last, entry.index, slot);
                last = entry.id();
            }
        }
        self.check_view(at);
        self.check_change(at, &write, active);
        self.members[at].writes.push_back(write);
    }

    fn commit(&mut self, at: usize, range: &RangeInclusive<LogIndex>, before: &Before) {
        let member = &mut self.members[at];
        assert!(
            *range.start() == member.committed.next(),
            "commit ranges must be contiguous"
        );
        let Some(raft) = &member.raft else { return };
        // A leader that commits its own removal has already stepped down by the end of the step.
        let leads = member.role == Role::Leader || before.role == Role::Leader;
        let id = member.config.id;
        let (term, durable) = (raft.term(), raft.durable());
        let mut fresh = false;
        for index in range.start().0..=range.end().0 {
            let index = LogIndex(index);
            let found = member.memory.term_at(index).unwrap_or_default();
            if leads && found < term {
                self.coverage.hit(Event::OldTermCommitted);
            }
            if self.ghost.commits(id, term, EntryId::new(found, index)) {
                fresh = true;
                let placed = member.memory.configuration_at(index);
                if placed.0 == index {
                    self.ghost.decides(placed);
                }
            }
        }
        member.committed = *range.end();
        assert!(
            !fresh || leads,
            "LeaderCommitsFirst: {id} commits {} before any leader did",
            range.end()
        );
        self.record(*range.end() > durable, Event::CommitBeyondOwnDisk);
        if fresh {
            self.check_durable(at);
        }
        self.check_removed_leader(at);
    }

    fn change_role(&mut self, at: usize) {
        let member = &mut self.members[at];
        let Some(raft) = &member.raft else {
            return;
        };
        let role = raft.role();
        if role == member.role {
            return;
        }
        let (id, term) = (raft.id(), raft.term());
        let before = std::mem::replace(&mut member.role, role);
        if role == Role::Leader && before != Role::Leader {
            member.peers = [Peer::default(); NODES_MAX];
            self.ghost.leads(id, term, &member.memory);
            let rival = self.members.iter().filter(|member| member.leads()).count() > 1;
            self.coverage.hit(Event::Elected);
            self.record(rival, Event::Reelected);
            self.check_election(at);
            self.record_election(at);
        }
    }

    /// Returns a member's index, or `None` if its directory has been wiped.
    pub(crate) fn find(&self, id: MemberId) -> Option<usize> {
        let at = place(id);
        (self.members.get(at)?.id() == id).then_some(at)
    }

    #[inline]
    pub(crate) fn record(&mut self, happened: bool, event: Event) {
        if happened {
            self.coverage.hit(event);
        }
    }
}
