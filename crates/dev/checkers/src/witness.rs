//! The witness check. Every response reports an index, so the log already gives the order of all
//! operations and only needs to be compared with the responses and their timestamps. The check is
//! sound and runs in O(n log n), so it scales to long histories. It verifies that:
//!
//! 1. Replaying the committed log through the state machine produces exactly the responses that
//!    clients received, and each read returns exactly the state at its index.
//! 2. Index order respects real time.
//! 3. A write with an unknown outcome, looked up by its key, is either absent from the log or was
//!    appended after it was sent.
//! 4. No acknowledged command is missing, and the log contains no command that was never requested
//!    or was rejected before being appended.

use std::collections::{BTreeMap, HashMap};

use dmq_metadata::{
    Applied, ClusterId, Command, Envelope, Image, LogIndex, Principal, Reply, advance, apply,
};
use dmq_raft::EntryKind;
use serde_json::Value;

use super::log::CommittedLog;
use super::realtime::{Floor, floors};
use super::responses;
use crate::operation::{Freshness, Operation, Outcome};

/// The maximum number of violations to report. Later ones usually follow from the first.
const VIOLATIONS_MAX: usize = 50;

/// The result of the witness check.
#[derive(Clone, Debug, Default)]
pub struct Verdict {
    /// One message per violation, naming the operations involved.
    pub violations: Vec<String>,
    /// The number of violations omitted from `violations`.
    pub more: usize,
    /// The number of responses checked.
    pub checked: usize,
    /// The number of attempts with an unknown outcome that reached the log, and the number that did
    /// not.
    pub unknown: (usize, usize),
    /// The number of retries that were served from an idempotency record.
    pub repeated: usize,
    /// The state hash after the last entry. Every member must have the same hash at that index.
    pub state_hash: String,
}

/// Checks a history against the log up to the index `commit`.
pub fn check(
    history: &[Operation],
    log: &CommittedLog,
    cluster: &ClusterId,
    commit: u64,
) -> Verdict {
    let mut witness = Witness::new(history, log, commit);
    witness.check_responses_are_valid();
    witness.check_real_time();
    witness.replay(cluster);
    witness.verdict
}

struct Witness<'a> {
    history: &'a [Operation],
    log: &'a CommittedLog,
    commit: u64,
    floors: Vec<Option<Floor>>,
    /// Attempts, by idempotency key.
    attempts: HashMap<&'a str, Vec<usize>>,
    /// Operations whose response reported an index, by that index. Each index has at most one write
    /// and any number of reads.
    decided: BTreeMap<u64, Vec<usize>>,
    /// The indexes of entries that no response reported, by key.
    unclaimed: HashMap<&'a str, Vec<u64>>,
    /// The number of entries that took effect, by key.
    effects: HashMap<&'a str, u64>,
    created: responses::Created,
    verdict: Verdict,
}

impl<'a> Witness<'a> {
    fn new(history: &'a [Operation], log: &'a CommittedLog, commit: u64) -> Self {
        let mut attempts: HashMap<&str, Vec<usize>> = HashMap::new();
        let mut decided: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (at, operation) in history.iter().enumerate() {
            if let Some(key) = &operation.key {
                attempts.entry(key).or_default().push(at);
            }
            if let Some(index) = operation.index() {
                decided.entry(index).or_default().push(at);
            }
        }
        let mut verdict = Verdict::default();
        verdict.violations.extend(log.wrong().iter().cloned());
        Self {
            history,
            log,
            commit,
            floors: floors(history),
            attempts,
            decided,
            unclaimed: HashMap::new(),
            effects: HashMap::new(),
            created: HashMap::new(),
            verdict,
        }
    }

    fn wrong(&mut self, text: String) {
        if self.verdict.violations.len() < VIOLATIONS_MAX {
            self.verdict.violations.push(text);
        } else {
            self.verdict.more += 1;
        }
    }

    fn check_responses_are_valid(&mut self) {
        for operation in self.history {
            if let Outcome::Broken { .. } = operation.outcome {
                self.wrong(format!("response violates the API contract: {operation}"));
            }
        }
    }

    /// Checks that each operation is ordered after all operations that completed before it started.
    /// Only local reads may be stale.
    fn check_real_time(&mut self) {
        for (at, operation) in self.history.iter().enumerate() {
            let (Some(index), Some(floor)) = (operation.index(), self.floors[at]) else {
                continue;
            };
            let least = match operation.call.freshness() {
                None => floor.index + 1,
                Some(Freshness::Linearizable) => floor.index,
                Some(Freshness::Local(min_index)) => min_index,
            };
            if index < least {
                let before = &self.history[floor.shown_by];
                self.wrong(format!(
                    "index {index} is too low: {operation}\n  started after {before}"
                ));
            }
        }
    }

    fn replay(&mut self, cluster: &ClusterId) {
        let mut image = Image::new(cluster.clone());
        self.check_reads(&image, 0, 0);
        for index in 1..=self.commit {
            let Some(entry) = self.log.get(index) else {
                return self.wrong(format!(
                    "entry {index} is missing from all logs, but the commit index is {}",
                    self.commit
                ));
            };
            if let Err(text) = self.step(&mut image, index) {
                return self.wrong(format!("entry {}: {text}", entry.id()));
            }
            self.check_reads(&image, index, entry.term.0);
        }
        self.check_beyond_the_log();
        self.check_keys();
        self.verdict.state_hash = image.state_hash().to_string();
    }

    /// Applies one entry and compares its outcome with the response that reported its index.
    fn step(&mut self, image: &mut Image, index: u64) -> Result<(), String> {
        let Some(entry) = self.log.get(index) else {
            return Ok(());
        };
        if entry.kind != EntryKind::Command {
            self.check_write_at(index, None);
            return advance(image, LogIndex(index)).map_err(|error| error.to_string());
        }
        let envelope = Envelope::decode(&entry.payload).map_err(|error| error.to_string())?;
        let applied = apply(image, LogIndex(index), &envelope);
        let applied = applied.map_err(|error| error.to_string())?;
        if let Ok(Reply::TopicCreated(topic)) = &applied.outcome {
            self.created.entry(topic.topic_id.0).or_insert(index);
        }
        self.attribute(index, &envelope, &applied);
        self.check_write_at(index, Some((&envelope, &applied)));
        Ok(())
    }

    /// Matches a command to the client request that caused it. Only the controller's own commands
    /// may lack one. They include events, which it records in the name of an admin.
    fn attribute(&mut self, index: u64, envelope: &Envelope, applied: &Applied) {
        let key = envelope
            .idempotency
            .as_ref()
            .map(|idempotency| idempotency.key.as_str());
        let known = key.and_then(|key| self.attempts.get_key_value(key));
        let Some((key, attempts)) = known.map(|(key, attempts)| (*key, attempts[0])) else {
            let is_event = matches!(envelope.command, Command::RecordEvent(_));
            if envelope.principal != Principal::controller() && !is_event {
                self.wrong(format!(
                    "no client requested the command at {index}: {envelope:?}"
                ));
            }
            return;
        };
        let call = &self.history[attempts].call;
        if !call.matches_command(&envelope.command) {
            self.wrong(format!(
                "entry {index} is {:?}, but the request was {call:?}",
                envelope.command
            ));
        }
        if applied.duplicate_of.is_some() {
            self.verdict.repeated += 1;
        } else if applied.outcome.is_ok() {
            *self.effects.entry(key).or_default() += 1;
        }
        let claims = |at: &usize| {
            let operation = &self.history[*at];
            operation.call.is_write() && operation.key.as_deref() == Some(key)
        };
        if !self
            .decided
            .get(&index)
            .is_some_and(|at| at.iter().any(claims))
        {
            self.unclaimed.entry(key).or_default().push(index);
        }
    }

    /// Checks that at most one write reported this index, and that its response matches the state
    /// machine's outcome.
    fn check_write_at(&mut self, index: u64, entry: Option<(&Envelope, &Applied)>) {
        let term = self.log.get(index).map_or(0, |entry| entry.term.0);
        let here = self.decided.get(&index).cloned().unwrap_or_default();
        let writes = here
            .into_iter()
            .filter(|at| self.history[*at].call.is_write());
        for (nth, at) in writes.enumerate() {
            let operation = &self.history[at];
            self.verdict.checked += 1;
            let difference = match entry {
                _ if nth > 0 => Some("is the second write acknowledged with this index".to_owned()),
                None => Some("refers to an entry that is not a command".to_owned()),
                Some((envelope, applied)) => {
                    let key = envelope
                        .idempotency
                        .as_ref()
                        .map(|known| known.key.as_str());
                    if key == operation.key.as_deref() {
                        responses::difference(operation, term, &applied.outcome, &self.created)
                    } else {
                        Some(format!("refers to another request's entry: {envelope:?}"))
                    }
                }
            };
            if let Some(text) = difference {
                self.wrong(format!("{operation}\n  {text}"));
            }
        }
    }

    /// Checks that every read that reported `index` matches `image`.
    fn check_reads(&mut self, image: &Image, index: u64, term: u64) {
        let here = self.decided.get(&index).cloned().unwrap_or_default();
        for at in here
            .into_iter()
            .filter(|at| !self.history[*at].call.is_write())
        {
            let operation = &self.history[at];
            self.verdict.checked += 1;
            let expected = responses::view(image, &operation.call);
            let right = match (&operation.outcome, &expected) {
                (
                    Outcome::Done {
                        term: named, body, ..
                    },
                    Ok(expected),
                ) => {
                    let body: Value = serde_json::from_str(body).unwrap_or_default();
                    *named == term && body == *expected
                }
                (
                    Outcome::Rejected {
                        code,
                        at: Some((_, named)),
                        ..
                    },
                    Err(expected),
                ) => *named == term && code == expected,
                _ => false,
            };
            if !right {
                self.wrong(format!(
                    "{operation}\n  should return {expected:?} in term {term}"
                ));
            }
        }
    }

    /// Checks that no response reported an index beyond the end of the log.
    fn check_beyond_the_log(&mut self) {
        let beyond: Vec<usize> = self
            .decided
            .range(self.commit + 1..)
            .flat_map(|(_, at)| at.clone())
            .collect();
        for at in beyond {
            let operation = &self.history[at];
            self.wrong(format!(
                "lost write: the log ends at {}: {operation}",
                self.commit
            ));
        }
    }

    /// Checks that each key took effect at most once, and that every entry that no response
    /// reported belongs to an earlier attempt with an unknown outcome.
    fn check_keys(&mut self) {
        let attempts = std::mem::take(&mut self.attempts);
        for (key, attempts) in &attempts {
            let effects = self.effects.get(key).copied().unwrap_or(0);
            if effects > 1 {
                let first = &self.history[attempts[0]];
                self.wrong(format!("took effect {effects} times: {first}"));
            }
            self.match_unknown(key, attempts);
        }
    }

    fn match_unknown(&mut self, key: &str, attempts: &[usize]) {
        let mut entries = self.unclaimed.remove(key).unwrap_or_default();
        entries.sort_unstable();
        let unknown = attempts.iter().filter(|at| self.history[**at].is_unknown());
        let floor_of = |at: usize| self.floors[at].map_or(0, |floor| floor.index);
        let mut floors: Vec<(u64, usize)> = unknown.map(|at| (floor_of(*at), *at)).collect();
        floors.sort_unstable();
        self.verdict.unknown.0 += entries.len();
        self.verdict.unknown.1 += floors.len().saturating_sub(entries.len());
        for (nth, index) in entries.into_iter().enumerate() {
            let operation = &self.history[attempts[0]];
            match floors.get(nth) {
                None => self.wrong(format!(
                    "entry {index} belongs to a request that was rejected or never sent: \
                     {operation}"
                )),
                Some((floor, _)) if *floor >= index => {
                    self.wrong(format!(
                        "entry {index} precedes {floor}, which completed before the request was \
                         sent: {operation}"
                    ));
                }
                Some(_) => {}
            }
        }
    }
}
