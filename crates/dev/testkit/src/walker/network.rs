//! The network of a walk. Delivers messages and checks that votes and acknowledgements are durable
//! before they are sent.

use std::ops::RangeInclusive;

use dmq_raft::{
    AppendResult, EntryId, Input, LogIndex, MemberId, Message, MessageBody, Outgoing, Role, Term,
};

use super::coverage::Event;
use super::disk::{ConfigurationAt, SnapshotFile};
use super::ids::{NODES_MAX, place, with_unknown_directory};
use super::world::World;

/// An in-flight message. If `fill` is set, it is an append whose entries have not been read yet.
#[derive(Clone, Debug)]
pub(crate) struct Packet {
    pub(crate) message: Message,
    pub(crate) fill: Option<RangeInclusive<LogIndex>>,
}

impl Packet {
    /// Addresses the message to an unknown directory, or removes the last entry of an append. The
    /// receiver must ignore the message in both cases.
    pub(crate) fn corrupt(&mut self, address: bool) {
        match &mut self.message.body {
            MessageBody::Append { entries, .. } if !address && !entries.is_empty() => {
                entries.pop();
            }
            _ => self.message.to = with_unknown_directory(self.message.to),
        }
    }
}

/// What a message claims to be durable on its sender's disk.
#[derive(Clone, Copy)]
struct Promise {
    from: MemberId,
    to: MemberId,
    term: Term,
    what: Promised,
}

#[derive(Clone, Copy)]
enum Promised {
    Vote(MemberId),
    Entries(LogIndex),
}

impl Promise {
    fn of(packet: &Packet) -> Option<Self> {
        let Message {
            from,
            to,
            term,
            ref body,
        } = packet.message;
        let what = match body {
            MessageBody::VoteReply { granted: true } => Promised::Vote(to),
            MessageBody::Vote { .. } => Promised::Vote(from),
            MessageBody::AppendReply {
                result: AppendResult::Matched(matched),
                ..
            }
            | MessageBody::InstallSnapshotReply { matched, .. } => Promised::Entries(*matched),
            _ => return None,
        };
        Some(Self {
            from,
            to,
            term,
            what,
        })
    }
}

/// The in-flight messages. Each one stays in its slot until it is removed, and only slot numbers
/// are reordered.
#[derive(Debug, Default)]
pub(crate) struct Network {
    /// Whether an append's entries are read from the log on delivery rather than when it is
    /// created.
    pub(crate) late_fill: bool,
    /// Whether messages on each link are delivered in order.
    pub(crate) ordered: bool,
    /// The directed links that are cut, as bit `from * NODES_MAX + to`.
    cut: u64,
    places: Vec<Option<Packet>>,
    free: Vec<u32>,
    /// The slots of messages that were sent but not yet delivered, oldest first.
    pub(crate) queue: Vec<u32>,
    /// Copies of a few messages that were delivered or dropped earlier, kept for redelivery.
    late: Vec<Packet>,
}

/// The number of old messages kept for redelivery.
const LATE_MAX: usize = 8;

impl Network {
    /// Whether the link from `from` to `to` is cut.
    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cut >> (from * NODES_MAX + to) & 1 == 1
    }

    pub(crate) fn cut(&mut self, from: usize, to: usize) {
        self.cut |= 1 << (from * NODES_MAX + to);
    }

    /// Restores all links.
    pub(crate) fn heal(&mut self) {
        self.cut = 0;
    }

    pub(crate) fn keep(&mut self, packet: Packet) -> u32 {
        if let Some(at) = self.free.pop() {
            self.places[at as usize] = Some(packet);
            return at;
        }
        self.places.push(Some(packet));
        u32::try_from(self.places.len() - 1).unwrap_or(u32::MAX)
    }

    pub(crate) fn take(&mut self, at: u32) -> Option<Packet> {
        self.free.push(at);
        self.places[at as usize].take()
    }

    /// Returns the message at position `at` in the queue.
    pub(crate) fn look(&self, at: usize) -> Option<&Packet> {
        let number = self.queue.get(at)?;
        self.places[*number as usize].as_ref()
    }

    pub(crate) fn get(&self, number: u32) -> Option<&Packet> {
        self.places[number as usize].as_ref()
    }

    /// Returns every message that may still be delivered.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Packet> {
        self.places.iter().flatten()
    }

    /// Removes and returns the message at position `at` in the queue.
    pub(crate) fn pull(&mut self, at: usize) -> Option<Packet> {
        let number = self.queue.remove(at);
        self.take(number)
    }

    /// Saves a copy for [`Self::late`], replacing an older copy if the buffer is full.
    pub(crate) fn remember(&mut self, packet: &Packet, at: usize) {
        if packet.fill.is_none() {
            if self.late.len() < LATE_MAX {
                self.late.push(packet.clone());
            } else {
                self.late[at % LATE_MAX] = packet.clone();
            }
        }
    }

    /// Returns a copy of an old message.
    pub(crate) fn late(&self, roll: usize) -> Option<Packet> {
        let at = roll.checked_rem(self.late.len())?;
        self.late.get(at).cloned()
    }

    /// Drops the queued messages for which `keep` returns `false`.
    pub(crate) fn retain(&mut self, keep: impl Fn(&Packet) -> bool) {
        let mut queue = std::mem::take(&mut self.queue);
        queue.retain(|number| {
            let stays = self.get(*number).is_some_and(&keep);
            if !stays {
                self.take(*number);
            }
            stays
        });
        self.queue = queue;
    }
}

impl World {
    pub(crate) fn post(&mut self, at: usize, outgoing: Outgoing) {
        let Outgoing {
            message,
            fill,
            after,
        } = outgoing;
        let mut packet = Packet { message, fill };
        if !self.network.late_fill {
            self.fill(&mut packet);
        }
        let number = self.network.keep(packet);
        match after {
            Some(io) => self.members[at].held.push((io, number)),
            None => self.leave(number),
        }
    }

    /// Releases a message to the network, after checking that whatever it promises is durable.
    pub(crate) fn leave(&mut self, number: u32) {
        if let Some(promise) = self.network.get(number).and_then(Promise::of) {
            self.check_promise(promise);
        }
        self.network.queue.push(number);
    }

    fn check_promise(&mut self, promise: Promise) {
        let Promise { from, to, term, .. } = promise;
        let member = &self.members[place(from)];
        if member.id() != from {
            return;
        }
        let hard = member.disk.hard;
        match promise.what {
            Promised::Vote(candidate) => {
                let kept = hard.term > term || (hard.term == term && hard.vote == Some(candidate));
                assert!(
                    kept,
                    "VoteIsDurable: {from} sent an unpersisted vote for {candidate} in term {term}"
                );
                self.ghost.votes(from, term, candidate);
            }
            Promised::Entries(matched) => {
                let kept = member.disk.reach() >= matched
                    && self
                        .leaders_term_at(to, term, matched)
                        .is_none_or(|held| member.disk.keeps(EntryId::new(held, matched)));
                assert!(
                    hard.term > term || kept,
                    "AckIsDurable: {from} acknowledged unpersisted index {matched} in term {term}"
                );
            }
        }
    }

    /// Returns the term of the leader's entry at `index`, if it still leads `term` and still has
    /// that entry.
    fn leaders_term_at(&self, leader: MemberId, term: Term, index: LogIndex) -> Option<Term> {
        let leading = &self.members[place(leader)];
        let raft = leading.raft.as_ref().filter(|raft| raft.id() == leader)?;
        let leads = raft.term() == term && raft.role() == Role::Leader;
        leading.memory.term_at(index).filter(|_| leads)
    }

    /// Reads an append's entries from the sender's current log. Returns `false` if they are no
    /// longer the entries that the core meant to send.
    fn fill(&self, packet: &mut Packet) -> bool {
        let Some(range) = packet.fill.take() else {
            return true;
        };
        let from = packet.message.from;
        let sender = Some(&self.members[place(from)]).filter(|sender| sender.id() == from);
        let found = sender.and_then(|sender| {
            let (first, last) = (*range.start(), *range.end());
            sender.memory.range(first, last, &self.payloads)
        });
        let MessageBody::Append { entries, last, .. } = &mut packet.message.body else {
            return false;
        };
        *entries = found.unwrap_or_default();
        entries.last().is_some_and(|entry| entry.id() == *last)
    }

    /// Delivers a message, unless the link is cut, the receiver is down or the entries are no
    /// longer available.
    pub(crate) fn deliver(&mut self, mut packet: Packet) {
        let (from, to) = (packet.message.from, packet.message.to);
        let (sender, receiver) = (place(from), place(to));
        if !self.fill(&mut packet) {
            self.coverage.hit(Event::FillRefused);
            if self.members[sender].id() == from {
                self.step(sender, Input::Unreachable { peer: to });
            }
            return;
        }
        let cut = self.network.is_cut(sender, receiver);
        self.record(cut, Event::Blocked);
        self.moves += 1;
        if cut || self.members[receiver].raft.is_none() {
            self.lost(&packet.message);
            return;
        }
        if let MessageBody::InstallSnapshot {
            last,
            configuration: (index, configuration),
            ..
        } = &packet.message.body
            && self.members[receiver].id() == to
        {
            let number = self.payloads.intern(configuration);
            self.receive_file(receiver, *last, (*index, number));
        }
        self.step(receiver, Input::Message(packet.message));
    }

    /// Handles a lost message. The sender of a snapshot is notified, as it would be by a broken
    /// stream.
    pub(crate) fn lost(&mut self, message: &Message) {
        if matches!(message.body, MessageBody::InstallSnapshot { .. }) {
            let sender = place(message.from);
            if self.members[sender].id() == message.from {
                self.coverage.hit(Event::SnapshotFailed);
                self.step(sender, Input::SnapshotFailed { to: message.to });
            }
        }
    }

    /// Stores a received snapshot file, which must be durable before the core is notified.
    fn receive_file(&mut self, at: usize, last: EntryId, configuration: ConfigurationAt) {
        let member = &mut self.members[at];
        let newer = member
            .disk
            .snapshot
            .is_none_or(|file| file.last.index < last.index);
        let ahead = last.index > member.committed;
        if newer && ahead {
            member.disk.snapshot = Some(SnapshotFile {
                last,
                configuration,
            });
        }
        let held = member.memory.term_at(last.index) == Some(last.term);
        self.record(ahead && held, Event::SnapshotHeld);
        self.record(!ahead, Event::SnapshotRefused);
    }
}
