//! Ghost state: a global view of the walk that is used to check Raft's safety properties (Raft
//! dissertation, figure 3.2). A violation panics with the property's name, and the walker adds the
//! seed.

use dmq_raft::{EntryId, LogIndex, MemberId, Term};

use super::disk::{ConfigurationAt, Disk};
use super::ids::member_key;
use super::payloads::Slot;

/// The facts gathered from all members during a walk.
#[derive(Debug, Default)]
pub(crate) struct Ghost {
    /// The leader of each term.
    leaders: Vec<Option<MemberId>>,
    /// The votes that were sent, indexed by the voter's `member_key` and then by term. Each value
    /// is the candidate's `member_key` plus 1, or 0 for no vote.
    votes: Vec<Vec<u16>>,
    /// Every entry that any log has ever held, with the term of its predecessor.
    seen: EntryIndex,
    /// The committed entries, starting at index 1. Each holds the entry's term and the term of the
    /// leader that first committed it.
    committed: Vec<(Term, Term)>,
    /// The committed configurations.
    configurations: Vec<ConfigurationAt>,
    /// Pending reads, each with the commit index at the time it started.
    reads: Vec<ReadRequest>,
    last_read: u64,
}

#[derive(Clone, Copy, Debug)]
struct ReadRequest {
    member: MemberId,
    seq: u64,
    floor: LogIndex,
}

/// Entries by index. Entries with the same index form a linked list.
#[derive(Debug, Default)]
struct EntryIndex {
    /// For each index, the position in `facts` of the list's head plus 1, or 0 if the list is
    /// empty.
    heads: Vec<u32>,
    facts: Vec<Fact>,
}

#[derive(Clone, Copy, Debug)]
struct Fact {
    slot: Slot,
    before: Term,
    /// The position of the next fact plus 1, or 0 at the end of the list.
    next: u32,
}

impl EntryIndex {
    /// Returns the fact for this index and the slot's term, recording it first if it is new.
    fn record(&mut self, index: LogIndex, before: Term, slot: Slot) -> Fact {
        let at = by_number(index.0);
        if self.heads.len() <= at {
            self.heads.resize(at + 1, 0);
        }
        let mut next = self.heads[at];
        while let Some(fact) = (next as usize)
            .checked_sub(1)
            .map(|place| self.facts[place])
        {
            if fact.slot.term == slot.term {
                return fact;
            }
            next = fact.next;
        }
        let fact = Fact {
            slot,
            before,
            next: self.heads[at],
        };
        self.facts.push(fact);
        self.heads[at] = u32::try_from(self.facts.len()).unwrap_or(u32::MAX);
        fact
    }
}

fn by_number(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

impl Ghost {
    /// Returns the last entry that any member knows to be committed.
    pub(crate) fn frontier(&self) -> EntryId {
        let (term, _) = self.committed.last().copied().unwrap_or_default();
        EntryId::new(term, LogIndex(self.committed.len() as u64))
    }

    /// Returns the term of the entry committed at `index`.
    pub(crate) fn term_committed(&self, index: LogIndex) -> Option<Term> {
        let at = by_number(index.0).checked_sub(1)?;
        self.committed.get(at).map(|(term, _)| *term)
    }

    /// Records a new leader. Checks Election Safety (at most one leader per term) and Leader
    /// Completeness (its log has every entry committed in an earlier term).
    pub(crate) fn leads(&mut self, member: MemberId, term: Term, log: &Disk) {
        let at = by_number(term.0);
        if self.leaders.len() <= at {
            self.leaders.resize(at + 1, None);
        }
        let known = *self.leaders[at].get_or_insert(member);
        assert!(
            known == member,
            "ElectionSafety: {known} and {member} both lead term {term}"
        );
        let earlier = self
            .committed
            .iter()
            .rposition(|(_, in_term)| *in_term < term);
        let Some((at, entry_term)) = earlier.map(|at| (at, self.committed[at].0)) else {
            return;
        };
        let id = EntryId::new(entry_term, LogIndex(at as u64 + 1));
        let complete = log.start.index >= id.index || log.term_at(id.index) == Some(id.term);
        assert!(
            complete,
            "LeaderCompleteness: {member} leads term {term} without {id}"
        );
    }

    /// Records a vote and checks that the voter has not voted for another candidate in this term.
    pub(crate) fn votes(&mut self, voter: MemberId, term: Term, candidate: MemberId) {
        let (who, at) = (member_key(voter), by_number(term.0));
        if self.votes.len() <= who {
            self.votes.resize_with(who + 1, Vec::new);
        }
        let given = &mut self.votes[who];
        if given.len() <= at {
            given.resize(at + 8, 0);
        }
        let named = u16::try_from(member_key(candidate) + 1).unwrap_or(u16::MAX);
        let known = if given[at] == 0 { named } else { given[at] };
        given[at] = known;
        assert!(
            known == named,
            "VoteOnce: {voter} voted for both {candidate} and another member in term {term}"
        );
    }

    /// Whether `voter` has sent a vote for `candidate` in `term`.
    pub(crate) fn voted(&self, voter: MemberId, term: Term, candidate: MemberId) -> bool {
        let given = self.votes.get(member_key(voter));
        given
            .and_then(|given| given.get(by_number(term.0)))
            .is_some_and(|named| usize::from(*named) == member_key(candidate) + 1)
    }

    /// Checks Log Matching by induction: an entry with a given index and term has the same content
    /// and predecessor in every log.
    pub(crate) fn appended(&mut self, before: EntryId, index: LogIndex, slot: Slot) {
        assert!(
            before.index.next() == index,
            "LogMatching: gap before {index}"
        );
        let known = self.seen.record(index, before.term, slot);
        assert!(
            known.slot == slot && known.before == before.term,
            "LogMatching: {} has conflicting predecessors or contents",
            EntryId::new(slot.term, index)
        );
    }

    /// Checks that a truncation does not remove an entry that was committed in `term` or earlier. A
    /// leader from an older term may still remove it from a log that was not part of the commit
    /// quorum.
    pub(crate) fn truncates(&self, member: MemberId, term: Term, from: LogIndex, log: &Disk) {
        let at = by_number(from.0).checked_sub(1);
        let decided = at.and_then(|at| self.committed.get(at));
        let cut = decided.is_some_and(|(committed, in_term)| {
            *in_term <= term && log.term_at(from) == Some(*committed)
        });
        assert!(
            !cut,
            "CommittedIsKept: {member} truncates committed entry {from} in term {term}"
        );
    }

    /// Records a commit and checks State Machine Safety: no member ever commits a different entry
    /// at the same index. Returns whether the entry is newly committed.
    pub(crate) fn commits(&mut self, member: MemberId, in_term: Term, id: EntryId) -> bool {
        let at = by_number(id.index.0);
        assert!(
            at <= self.committed.len() + 1,
            "{member} commits {id} before its predecessor"
        );
        let Some((term, _)) = self.committed.get(at - 1) else {
            self.committed.push((id.term, in_term));
            return true;
        };
        let safe = *term == id.term;
        assert!(
            safe,
            "StateMachineSafety: {member} commits {id}, but others committed term {term}"
        );
        false
    }

    /// Records a committed configuration. The initial configuration counts as committed from the
    /// start.
    pub(crate) fn decides(&mut self, placed: ConfigurationAt) {
        if placed.0 > self.configuration_index() {
            self.configurations.push(placed);
        }
    }

    /// Returns the committed configuration that is active at `index`, if one is known.
    pub(crate) fn configuration_at(&self, index: LogIndex) -> Option<ConfigurationAt> {
        let until = |placed: &&ConfigurationAt| placed.0 <= index;
        self.configurations.iter().rev().find(until).copied()
    }

    /// Returns the index of the last committed configuration.
    pub(crate) fn configuration_index(&self) -> LogIndex {
        self.configurations
            .last()
            .map_or(LogIndex(0), |(index, _)| *index)
    }

    /// Checks that a snapshot ends at a committed entry.
    pub(crate) fn installs(&self, member: MemberId, last: EntryId) {
        assert!(
            self.term_committed(last.index) == Some(last.term),
            "StateMachineSafety: {member} installs uncommitted snapshot {last}"
        );
    }

    /// Records the start of a read and returns its sequence number.
    pub(crate) fn asks(&mut self, member: MemberId) -> u64 {
        self.last_read += 1;
        let (seq, floor) = (self.last_read, self.frontier().index);
        self.reads.push(ReadRequest { member, seq, floor });
        seq
    }

    /// Records the end of a read and checks that it reflects everything committed before it
    /// started.
    pub(crate) fn reads(&mut self, member: MemberId, seq: u64, index: Option<LogIndex>) {
        let asked = |read: &ReadRequest| read.member == member && read.seq == seq;
        let at = self.reads.iter().position(asked);
        assert!(
            at.is_some(),
            "ReadOnce: {member} responded to read {seq}, which is not pending"
        );
        let floor = at.map_or(LogIndex(0), |at| self.reads.swap_remove(at).floor);
        let stale = index.is_some_and(|index| index < floor);
        assert!(
            !stale,
            "StaleRead: {member} serves read {seq} at {index:?}, but {floor} was committed"
        );
    }

    /// Discards the pending reads of a crashed member.
    pub(crate) fn forget_reads(&mut self, member: MemberId) {
        self.reads.retain(|asked| asked.member != member);
    }

    /// Returns the number of pending reads.
    pub(crate) fn open_reads(&self) -> usize {
        self.reads.len()
    }
}
