//! Tracks appended writes until their outcome is known.

use std::collections::BTreeMap;

use dmq_raft::{EntryId, LogIndex, Term};

use super::Driver;
use crate::{Ack, AppliedEntry, CommittedWrite, Reply, RequestError};

/// A write whose entry is in the log.
#[derive(Debug)]
pub(super) struct WaitingWrite {
    /// `None` for the controller's own commands.
    pub(super) reply: Option<Reply<CommittedWrite>>,
    pub(super) ack: Ack,
    pub(super) weight: usize,
}

/// A write and its outcome. [`RequestError::LeaderChanged`] means that an entry of another term
/// replaced it, so it will never be applied. [`RequestError::OutcomeUnknown`] means that it timed
/// out or is covered by an installed snapshot.
pub(super) type DecidedWrite = (WaitingWrite, Result<CommittedWrite, RequestError>);

#[derive(Debug, Default)]
pub(super) struct Writes {
    by_entry: BTreeMap<(LogIndex, Term), WaitingWrite>,
    /// Set while writes from a term in which this member lost leadership are pending.
    orphans: Option<Orphans>,
}

#[derive(Clone, Copy, Debug)]
struct Orphans {
    /// The tick at which leadership was first lost.
    since: u64,
    /// The latest term in which leadership was lost.
    newest: Term,
}

impl Writes {
    pub(super) fn insert(&mut self, id: EntryId, waiting: WaitingWrite) {
        self.by_entry.insert((id.index, id.term), waiting);
    }

    pub(super) fn len(&self) -> usize {
        self.by_entry.len()
    }

    /// Records that leadership of `term` was lost. The outcome of its writes depends on a later
    /// leader.
    pub(super) fn orphan(&mut self, now: u64, term: Term) {
        if !self.by_entry.is_empty() {
            let since = self.orphans.map_or(now, |orphans| orphans.since);
            self.orphans = Some(Orphans {
                since,
                newest: term,
            });
        }
    }

    /// Removes and returns the writes whose outcome these applied entries determine.
    ///
    /// A write has failed if an entry of another term was applied at its index, or if an entry of a
    /// later term was applied *below* its index, because terms in a log never decrease. A
    /// truncation alone proves nothing: another member may still have the entry and become leader
    /// (Raft dissertation, figure 3.7).
    pub(super) fn decide(&mut self, entries: Vec<AppliedEntry>) -> Vec<DecidedWrite> {
        let mut decided = Vec::new();
        let mut last_term = Term(0);
        for entry in entries {
            last_term = entry.id.term;
            if self.by_entry.is_empty() {
                return decided;
            }
            self.decide_up_to(entry, &mut decided);
        }
        self.drop_older_than(last_term, &mut decided);
        decided
    }

    fn decide_up_to(&mut self, mut entry: AppliedEntry, decided: &mut Vec<DecidedWrite>) {
        while let Some(first) = self.by_entry.first_entry() {
            let (index, term) = *first.key();
            if index > entry.id.index {
                return;
            }
            let waiting = first.remove();
            let own = EntryId::new(term, index) == entry.id;
            let result = match entry.outcome.take() {
                Some(outcome) if own => Ok(CommittedWrite {
                    id: entry.id,
                    outcome,
                    projected: LogIndex(0),
                }),
                outcome => {
                    entry.outcome = outcome;
                    Err(RequestError::LeaderChanged)
                }
            };
            decided.push((waiting, result));
        }
    }

    /// Fails the orphaned writes once an entry of a later term has been applied.
    fn drop_older_than(&mut self, term: Term, decided: &mut Vec<DecidedWrite>) {
        if self.orphans.is_none_or(|orphans| term <= orphans.newest) {
            return;
        }
        let old = self.by_entry.extract_if(.., |(_, of), _| *of < term);
        decided.extend(old.map(|(_, waiting)| (waiting, Err(RequestError::LeaderChanged))));
        self.orphans = None;
    }

    /// Handles an installed snapshot. The outcomes of the writes that it covers are unknown.
    pub(super) fn forget_up_to(&mut self, last: EntryId) -> Vec<DecidedWrite> {
        let kept = self.by_entry.split_off(&(last.index.next(), Term(0)));
        let lost = std::mem::replace(&mut self.by_entry, kept);
        let mut decided: Vec<_> = lost.into_values().map(unknown).collect();
        self.drop_older_than(last.term, &mut decided);
        decided
    }

    /// Times out orphaned writes after `limit` ticks. Writes from the term that this member
    /// currently leads are kept.
    pub(super) fn give_up(
        &mut self,
        now: u64,
        limit: u64,
        leads_in: Option<Term>,
    ) -> Vec<DecidedWrite> {
        if self
            .orphans
            .is_none_or(|orphans| now < orphans.since + limit)
        {
            return Vec::new();
        }
        self.orphans = None;
        let lost = self
            .by_entry
            .extract_if(.., |(_, term), _| Some(*term) != leads_in);
        lost.map(|(_, waiting)| unknown(waiting)).collect()
    }

    /// Fails all writes with an unknown outcome.
    pub(super) fn drain(&mut self) -> Vec<DecidedWrite> {
        let all = std::mem::take(&mut self.by_entry);
        all.into_values().map(unknown).collect()
    }
}

fn unknown(waiting: WaitingWrite) -> DecidedWrite {
    (waiting, Err(RequestError::OutcomeUnknown))
}

impl Driver {
    pub(super) fn writes_decided(&mut self, decided: Vec<DecidedWrite>) {
        for (WaitingWrite { reply, ack, weight }, result) in decided {
            self.requests.admin.finish(weight);
            let Some(reply) = reply else { continue };
            match result {
                Ok(write) => self.write_applied(reply, ack, write),
                Err(error) => {
                    let counters = &mut self.out.counters;
                    if error.outcome_unknown() {
                        counters.outcome_unknown += 1;
                    } else {
                        counters.leader_changed += 1;
                    }
                    self.out.fail(reply, error);
                }
            }
        }
    }

    /// Times out the writes from terms in which leadership was lost.
    pub(super) fn expire_writes(&mut self) {
        let leads_in = self.core.leads().then_some(self.core.term());
        let limit = self.settings.undecided_ticks;
        let decided = self.requests.writes.give_up(self.now, limit, leads_in);
        self.writes_decided(decided);
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::{FeatureLevel, Reply as Done};

    use super::*;
    use crate::reply::tests::Callers;

    fn at(term: u64, index: u64) -> EntryId {
        EntryId::new(Term(term), LogIndex(index))
    }

    /// Creates writes whose caller numbers equal their indexes.
    fn writes(callers: &Callers<CommittedWrite>, ids: &[(u64, u64)]) -> Writes {
        let mut writes = Writes::default();
        for (term, index) in ids {
            let waiting = WaitingWrite {
                reply: Some(callers.reply(*index)),
                ack: Ack::Applied,
                weight: 0,
            };
            writes.insert(at(*term, *index), waiting);
        }
        writes
    }

    /// Returns each caller's outcome: `a` for applied, `r` for replaced or `u` for unknown.
    fn outcomes(callers: &Callers<CommittedWrite>, decided: Vec<DecidedWrite>) -> Vec<(u64, char)> {
        for (waiting, result) in decided {
            waiting.reply.unwrap().with(result).deliver();
        }
        let letter = |result| match result {
            Ok(_) => 'a',
            Err(RequestError::LeaderChanged) => 'r',
            Err(_) => 'u',
        };
        let responses = callers.take().into_iter();
        responses.map(|(index, it)| (index, letter(it))).collect()
    }

    fn applied(ids: &[(u64, u64)]) -> Vec<AppliedEntry> {
        ids.iter()
            .map(|(term, index)| AppliedEntry {
                id: at(*term, *index),
                outcome: Some(Ok(Done::FeatureLevelSet(FeatureLevel(1)))),
            })
            .collect()
    }

    #[test]
    fn write_succeeds_if_committed_in_its_term_and_fails_if_overwritten() {
        let callers = Callers::new();
        let mut writes = writes(&callers, &[(2, 5), (2, 6), (2, 9)]);
        writes.orphan(0, Term(2));
        assert_eq!(
            outcomes(&callers, writes.decide(applied(&[(2, 5)]))),
            vec![(5, 'a')]
        );
        let decided = outcomes(&callers, writes.decide(applied(&[(3, 6)])));
        assert_eq!(
            decided,
            vec![(6, 'r'), (9, 'r')],
            "entry 9 follows a committed entry of term 3"
        );
        assert_eq!(writes.len(), 0);
    }

    #[test]
    fn only_writes_from_an_earlier_term_time_out() {
        let callers = Callers::new();
        let mut writes = writes(&callers, &[(2, 5), (4, 6)]);
        writes.orphan(10, Term(2));
        assert!(writes.give_up(19, 10, Some(Term(4))).is_empty());
        assert_eq!(
            outcomes(&callers, writes.give_up(20, 10, Some(Term(4)))),
            vec![(5, 'u')]
        );
        assert_eq!(writes.len(), 1);
    }

    #[test]
    fn write_covered_by_a_snapshot_has_an_unknown_outcome() {
        let callers = Callers::new();
        let mut writes = writes(&callers, &[(2, 5), (2, 8), (3, 9)]);
        writes.orphan(0, Term(2));
        let decided = outcomes(&callers, writes.forget_up_to(at(3, 6)));
        assert_eq!(decided, vec![(5, 'u'), (8, 'r')]);
        assert_eq!(writes.len(), 1);
    }
}
