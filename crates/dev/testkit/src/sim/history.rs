//! Records what members and clients observed, and checks the safety properties. A violation ends
//! the run.
//!
//! This is a witness check. Raft produces a single log and every write and read reports an index,
//! so each result can be compared with the sequence of applied entries that all members share.

use std::collections::BTreeMap;

use bytes::Bytes;
use dmq_metadata::{Change, Envelope, IdempotencyKey, Outcome, RequestId, StateHash};
use dmq_raft::{Configuration, Entry, EntryKind, LogIndex, Term};
use dmq_replica::{AppliedEntry, ChangeSet, CommittedWrite, View};

/// A description of a violated property.
pub(super) type Violation = String;

/// Everything observed so far in a run.
#[derive(Debug, Default)]
pub(super) struct History {
    /// The applied entries, which all members must agree on.
    applied: BTreeMap<LogIndex, AppliedRecord>,
    /// Client commands, by the index and term at which they were appended.
    appended: BTreeMap<(LogIndex, Term), Command>,
    /// All commands, including the controller's own, until they are replayed.
    payloads: BTreeMap<(LogIndex, Term), Bytes>,
    /// The log positions at which each attempt was appended.
    places: BTreeMap<RequestId, Vec<(LogIndex, Term)>>,
    /// The outcome that the client received for each attempt.
    attempts: BTreeMap<RequestId, AttemptOutcome>,
    /// The index at which each idempotency key changed the state.
    effects: BTreeMap<IdempotencyKey, LogIndex>,
    /// The leader of each term.
    leaders: BTreeMap<Term, usize>,
    /// Every configuration that was ever appended to a log, by index and term.
    pub(super) configurations: BTreeMap<(LogIndex, Term), Configuration>,
    /// The highest index that any client has observed.
    observed: LogIndex,
    /// The number of acknowledged writes.
    pub(super) acknowledged: u64,
}

#[derive(Clone, Debug)]
struct AppliedRecord {
    term: Term,
    hash: StateHash,
    outcome: Option<Outcome>,
}

#[derive(Clone, Debug)]
struct Command {
    request_id: RequestId,
    key: Option<IdempotencyKey>,
}

/// What a client knows about an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AttemptOutcome {
    /// Acknowledged at this index.
    Done(LogIndex),
    /// Rejected with the guarantee that it will never take effect.
    Never,
}

impl History {
    /// Records entries that a member wrote to its log.
    pub(super) fn appended(&mut self, entries: &[Entry]) {
        for entry in entries
            .iter()
            .filter(|entry| entry.kind == EntryKind::Command)
        {
            let place = (entry.index, entry.term);
            self.payloads.insert(place, entry.payload.clone());
            if !self.appended.contains_key(&place)
                && let Some(command) = decode(&entry.payload)
            {
                self.places
                    .entry(command.request_id)
                    .or_default()
                    .push(place);
                self.appended.insert(place, command);
            }
        }
    }

    /// Records applied entries and checks that they match what other members applied at the same
    /// indexes.
    pub(super) fn applied(
        &mut self,
        node: usize,
        sets: &[ChangeSet],
        entries: &[AppliedEntry],
    ) -> Result<(), Violation> {
        for (set, entry) in sets.iter().zip(entries) {
            self.applied_one(node, set, entry)?;
        }
        Ok(())
    }

    fn applied_one(
        &mut self,
        node: usize,
        set: &ChangeSet,
        entry: &AppliedEntry,
    ) -> Result<(), Violation> {
        let (index, term) = (set.id.index, set.id.term);
        if let Some(known) = self.applied.get(&index) {
            if (known.term, known.hash) != (term, set.state_hash) || known.outcome != entry.outcome
            {
                return Err(format!(
                    "state machine safety: node {node} applied {index}@{term} with hash {}, \
                     expected {known:?}",
                    set.state_hash
                ));
            }
            return Ok(());
        }
        let (hash, outcome) = (set.state_hash, entry.outcome.clone());
        self.applied.insert(
            index,
            AppliedRecord {
                term,
                hash,
                outcome,
            },
        );
        let Some(command) = self.appended.get(&(index, term)).cloned() else {
            return Ok(());
        };
        if self.attempts.get(&command.request_id) == Some(&AttemptOutcome::Never) {
            return Err(format!(
                "an attempt that was reported as failed was committed at {index}"
            ));
        }
        self.check_effect(index, set, command.key)
    }

    fn check_effect(
        &mut self,
        index: LogIndex,
        set: &ChangeSet,
        key: Option<IdempotencyKey>,
    ) -> Result<(), Violation> {
        let is_effect = |row: &Change| !matches!(row, Change::PutDedup(_) | Change::DeleteDedup(_));
        let Some(key) = key.filter(|_| set.changes.rows.iter().any(is_effect)) else {
            return Ok(());
        };
        match self.effects.insert(key.clone(), index) {
            Some(first) => Err(format!(
                "key {key} took effect at {first} and again at {index}"
            )),
            None => Ok(()),
        }
    }

    /// Checks that an installed snapshot matches the history.
    pub(super) fn installed(&self, node: usize, view: &View) -> Result<(), Violation> {
        let (index, hash) = (view.last.index, view.image.state_hash());
        match self.applied.get(&index) {
            Some(known) if (known.term, known.hash) == (view.last.term, hash) => Ok(()),
            known => Err(format!(
                "node {node} installed {index} with {hash}, expected {known:?}"
            )),
        }
    }

    /// Returns the state hash at `index`.
    pub(super) fn hash_at(&self, index: LogIndex) -> Option<StateHash> {
        if index == LogIndex(0) {
            return Some(dmq_store::Checkpoint::before_first().state_hash);
        }
        self.applied.get(&index).map(|applied| applied.hash)
    }

    /// Returns the term of the entry that was applied at `index`.
    pub(super) fn term_at(&self, index: LogIndex) -> Option<Term> {
        self.applied.get(&index).map(|applied| applied.term)
    }

    /// Removes and returns the command that was applied at `index`, if that entry has one.
    pub(super) fn take_command(&mut self, index: LogIndex) -> Result<Option<Envelope>, Violation> {
        let term = self.term_at(index);
        let payload = term.and_then(|it| self.payloads.remove(&(index, it)));
        let envelope = payload.map(|it| Envelope::decode(&it));
        envelope.transpose().map_err(|it| it.to_string())
    }

    /// Records an acknowledged write and checks it against the applied entry.
    pub(super) fn acknowledged(
        &mut self,
        id: RequestId,
        write: &CommittedWrite,
    ) -> Result<(), Violation> {
        let (index, term) = (write.id.index, write.id.term);
        self.acknowledged += 1;
        self.observed = self.observed.max(index);
        self.attempts.insert(id, AttemptOutcome::Done(index));
        let place = self
            .appended
            .get(&(index, term))
            .map(|command| command.request_id);
        if place != Some(id) {
            return Err(format!(
                "attempt {id} was acknowledged at {index}@{term}, which holds {place:?}"
            ));
        }
        match self.applied.get(&index) {
            Some(known) if known.term == term && known.outcome.as_ref() == Some(&write.outcome) => {
                Ok(())
            }
            known => Err(format!(
                "acknowledged {index}@{term} is {known:?}, not {write:?}"
            )),
        }
    }

    /// Records that an attempt was reported as failed, and checks that it was not committed.
    pub(super) fn reported_failed(&mut self, id: RequestId) -> Result<(), Violation> {
        self.attempts.insert(id, AttemptOutcome::Never);
        let places = self.places.get(&id).map_or(&[][..], |places| places);
        let committed = places.iter().find(|(index, term)| {
            self.applied
                .get(index)
                .is_some_and(|applied| applied.term == *term)
        });
        match committed {
            Some((index, _)) => Err(format!(
                "attempt {id} was reported as failed, but is committed at {index}"
            )),
            None => Ok(()),
        }
    }

    /// Returns the lowest index that a linearizable read starting now may return.
    pub(super) fn observed(&self) -> LogIndex {
        self.observed
    }

    /// Checks that a read served from `view` is not stale.
    pub(super) fn read(
        &mut self,
        began_at: LogIndex,
        confirmed: LogIndex,
        view: &View,
    ) -> Result<(), Violation> {
        let seen = view.last.index;
        if confirmed < began_at || seen < confirmed {
            return Err(format!(
                "stale read: started after {began_at} was observed, confirmed at {confirmed}, \
                 served at {seen}"
            ));
        }
        self.observed = self.observed.max(seen);
        Ok(())
    }

    /// Records the leader of a term and checks election safety.
    pub(super) fn leads(&mut self, node: usize, term: Term) -> Result<(), Violation> {
        match self.leaders.insert(term, node) {
            Some(other) if other != node => Err(format!(
                "election safety: nodes {other} and {node} both lead term {term}"
            )),
            _ => Ok(()),
        }
    }

    /// Returns the number of terms that had a leader.
    pub(super) fn terms_led(&self) -> usize {
        self.leaders.len()
    }

    /// Returns the highest index that any member has applied.
    pub(super) fn last(&self) -> LogIndex {
        self.applied
            .last_key_value()
            .map_or(LogIndex(0), |(index, _)| *index)
    }
}

fn decode(payload: &Bytes) -> Option<Command> {
    let envelope = Envelope::decode(payload).ok()?;
    let key = envelope.idempotency.map(|given| given.key);
    // Commands that the controller issues itself have no request ID.
    (envelope.request_id != RequestId::default()).then_some(Command {
        request_id: envelope.request_id,
        key,
    })
}
