//! Reads that wait for leadership confirmation, for the image to reach an index, or both.

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_raft::{Input, LogIndex, ReadOutcome};

use super::Driver;
use super::membership::PendingChange;
use crate::{
    Heartbeat, HeartbeatOutcome, ReadRequest, Reply, RequestError, Response, Settings, ticks,
};

#[derive(Debug)]
pub(super) struct Reads {
    tick: Duration,
    /// The timeout for confirming leadership.
    confirm_ticks: u64,
    /// The timeout for the image to reach the required index.
    apply_ticks: u64,
    /// The linearizable reads that arrived in this turn.
    arrived: Vec<Read>,
    /// Outstanding ReadIndex rounds, by sequence number.
    rounds: BTreeMap<u64, Round>,
    last_round: u64,
    /// Reads that are only waiting for the image.
    by_index: BTreeMap<(LogIndex, u64), Read>,
    /// A sequence number that keeps reads for the same index in arrival order.
    last_read: u64,
}

#[derive(Debug)]
struct Round {
    purpose: Purpose,
    /// The tick at which the confirmation times out.
    until: u64,
}

/// What to do once leadership is confirmed.
#[derive(Debug)]
enum Purpose {
    /// Let these reads, all from one turn, wait for the image.
    Reads(Vec<Read>),
    /// Pass this membership change to the core.
    Change(PendingChange),
}

/// A caller waiting for the image to reach an index.
#[derive(Debug)]
struct Read {
    reader: Reader,
    min_index: Option<LogIndex>,
    /// The tick at which the read times out.
    until: u64,
}

/// The originator of a read.
#[derive(Debug)]
pub(super) enum Reader {
    Client(Reply<LogIndex>),
    /// The controller, which will check this heartbeat again.
    Heartbeat(Heartbeat, Reply<HeartbeatOutcome>),
    /// The controller, which will send this response approving a broker's shutdown.
    Shutdown(HeartbeatOutcome, Reply<HeartbeatOutcome>),
}

impl Reader {
    fn reject(self, error: RequestError) -> Response {
        match self {
            Self::Client(reply) => reply.with(Err(error)),
            Self::Heartbeat(_, reply) | Self::Shutdown(_, reply) => reply.with(Err(error)),
        }
    }
}

impl Purpose {
    fn reject(self, error: &RequestError) -> Vec<Response> {
        let reject = |read: Read| read.reader.reject(error.clone());
        match self {
            Self::Reads(reads) => reads.into_iter().map(reject).collect(),
            Self::Change(pending) => vec![pending.reply.with(Err(error.clone()))],
        }
    }
}

impl Reads {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            tick: settings.tick,
            confirm_ticks: settings.read_ticks,
            apply_ticks: settings.min_index_ticks,
            arrived: Vec::new(),
            rounds: BTreeMap::new(),
            last_round: 0,
            by_index: BTreeMap::new(),
            last_read: 0,
        }
    }

    /// Adds a linearizable read to this turn's round. Any other read just waits for its index.
    fn arrive(&mut self, request: ReadRequest, reader: Reader, now: u64) {
        let confirm = if request.linearizable {
            self.confirm_ticks
        } else {
            0
        };
        let default = confirm + self.apply_ticks;
        let wait = request.wait.map_or(default, |wait| ticks(self.tick, wait));
        let read = Read {
            reader,
            min_index: request.min_index,
            until: now.saturating_add(wait),
        };
        if request.linearizable {
            self.arrived.push(read);
        } else {
            self.wait_for(read, LogIndex(0));
        }
    }

    /// Starts a round if linearizable reads arrived in this turn, and returns its sequence number.
    fn start_round(&mut self, now: u64) -> Option<u64> {
        let reads = std::mem::take(&mut self.arrived);
        (!reads.is_empty()).then(|| self.start(Purpose::Reads(reads), now))
    }

    /// Starts a round for a membership change and returns its sequence number.
    pub(super) fn start_change(&mut self, pending: PendingChange, now: u64) -> u64 {
        self.start(Purpose::Change(pending), now)
    }

    fn start(&mut self, purpose: Purpose, now: u64) -> u64 {
        let until = now + self.confirm_ticks;
        self.last_round += 1;
        self.rounds
            .insert(self.last_round, Round { purpose, until });
        self.last_round
    }

    /// Completes a round with its read index. Returns the membership change that was waiting for
    /// it, if any.
    fn confirmed(&mut self, round: u64, index: LogIndex) -> Option<PendingChange> {
        match self.rounds.remove(&round)?.purpose {
            Purpose::Change(pending) => Some(pending),
            Purpose::Reads(reads) => {
                for read in reads {
                    self.wait_for(read, index);
                }
                None
            }
        }
    }

    /// Fails a round that the core rejected.
    fn rejected(&mut self, round: u64, error: &RequestError) -> Vec<Response> {
        let round = self.rounds.remove(&round);
        round.map_or_else(Vec::new, |round| round.purpose.reject(error))
    }

    fn wait_for(&mut self, read: Read, confirmed: LogIndex) {
        let index = read
            .min_index
            .map_or(confirmed, |wanted| wanted.max(confirmed));
        self.last_read += 1;
        self.by_index.insert((index, self.last_read), read);
    }

    /// Pops the next read that the image can serve, along with the index it waited for.
    fn pop_ready(&mut self, applied: LogIndex) -> Option<(LogIndex, Read)> {
        let first = self.by_index.first_entry()?;
        let index = first.key().0;
        let is_ready = index <= applied;
        is_ready.then(|| (index, first.remove()))
    }

    /// Fails all rounds and reads that have timed out.
    fn expire(&mut self, now: u64, applied: LogIndex) -> Vec<Response> {
        let unconfirmed = RequestError::NoQuorum;
        let ended = self.rounds.extract_if(.., |_, round| round.until <= now);
        let ended = ended.flat_map(|(_, round)| round.purpose.reject(&unconfirmed));
        let mut responses: Vec<_> = ended.collect();
        for round in self.rounds.values_mut() {
            if let Purpose::Reads(reads) = &mut round.purpose {
                let ended = reads.extract_if(.., |read| read.until <= now);
                responses.extend(ended.map(|read| read.reader.reject(unconfirmed.clone())));
            }
        }
        let ended = self.by_index.extract_if(.., |_, read| read.until <= now);
        responses.extend(ended.map(|((wanted, _), read)| {
            let unapplied = RequestError::NotApplied { wanted, applied };
            read.reader.reject(unapplied)
        }));
        responses
    }

    /// Fails all pending reads when the process exits.
    pub(super) fn drain(&mut self) -> Vec<Response> {
        let by_index = std::mem::take(&mut self.by_index).into_values();
        let reads = self.arrived.drain(..).chain(by_index).collect();
        let rounds = std::mem::take(&mut self.rounds).into_values();
        let purposes = rounds.map(|round| round.purpose);
        let purposes = purposes.chain([Purpose::Reads(reads)]);
        purposes
            .flat_map(|purpose| purpose.reject(&RequestError::Stopping))
            .collect()
    }

    /// Returns the number of waiting callers.
    pub(super) fn len(&self) -> usize {
        let in_round = |round: &Round| match &round.purpose {
            Purpose::Reads(reads) => reads.len(),
            Purpose::Change(_) => 1,
        };
        let rounds: usize = self.rounds.values().map(in_round).sum();
        rounds + self.arrived.len() + self.by_index.len()
    }
}

impl Driver {
    /// Serves the reader once a majority has confirmed the leader.
    pub(super) fn confirm_controller(&mut self, reader: Reader) {
        let request = ReadRequest {
            linearizable: true,
            min_index: None,
            wait: None,
        };
        self.wait_to_read(request, reader);
    }

    pub(super) fn wait_to_read(&mut self, request: ReadRequest, reader: Reader) {
        if self.requests.reads.len() >= self.settings.waiters_max {
            let rejected = reader.reject(RequestError::Overloaded);
            self.out.turn.responses.push(rejected);
        } else {
            self.requests.reads.arrive(request, reader, self.now);
        }
    }

    /// Starts a single ReadIndex round for all linearizable reads of this turn.
    pub(super) fn start_reads(&mut self) {
        if let Some(seq) = self.requests.reads.start_round(self.now) {
            self.step(Input::ReadIndex { seq });
        }
    }

    /// Handles the result of a ReadIndex round.
    pub(super) fn round_decided(&mut self, outcome: ReadOutcome) {
        match outcome.result {
            Ok(index) => {
                let change = self.requests.reads.confirmed(outcome.seq, index);
                self.requests.changes.confirmed(change);
            }
            Err(rejection) => {
                let error = self.rejection(rejection);
                let rejected = self.requests.reads.rejected(outcome.seq, &error);
                self.out.turn.responses.extend(rejected);
            }
        }
    }

    pub(super) fn serve_reads(&mut self) {
        let applied = self.image.applied().index;
        while let Some((index, read)) = self.requests.reads.pop_ready(applied) {
            match read.reader {
                Reader::Client(reply) => self.out.respond_with_status(reply, index),
                Reader::Heartbeat(heartbeat, reply) => self.recheck_heartbeat(heartbeat, reply),
                Reader::Shutdown(answer, reply) => self.approve_shutdown(answer, reply),
            }
        }
    }

    pub(super) fn expire_reads(&mut self) {
        let applied = self.image.applied().index;
        let late = self.requests.reads.expire(self.now, applied);
        self.out.turn.responses.extend(late);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reply::tests::Callers;

    fn reads() -> Reads {
        Reads::new(&Settings {
            read_ticks: 8,
            min_index_ticks: 20,
            ..Settings::for_test()
        })
    }

    /// Returns the index and caller number of the next read that can be served.
    fn ready(reads: &mut Reads, callers: &Callers<LogIndex>, applied: u64) -> Option<(u64, u64)> {
        let (index, read) = reads.pop_ready(LogIndex(applied))?;
        read.reader.reject(RequestError::Stopping).deliver();
        Some((index.0, callers.take()[0].0))
    }

    /// Returns the callers that have timed out, with their errors.
    fn late(
        reads: &mut Reads,
        callers: &Callers<LogIndex>,
        now: u64,
        applied: u64,
    ) -> Vec<(u64, RequestError)> {
        let responses = reads.expire(now, LogIndex(applied));
        responses.into_iter().for_each(Response::deliver);
        let responses = callers.take().into_iter();
        responses
            .map(|(it, error)| (it, error.unwrap_err()))
            .collect()
    }

    fn read(linearizable: bool, min_index: Option<u64>) -> ReadRequest {
        ReadRequest {
            linearizable,
            min_index: min_index.map(LogIndex),
            wait: None,
        }
    }

    /// Builds a read that times out after `wait` ticks.
    fn read_within(wait: u32, linearizable: bool, min_index: Option<u64>) -> ReadRequest {
        ReadRequest {
            wait: Some(Settings::for_test().tick * wait),
            ..read(linearizable, min_index)
        }
    }

    /// Submits the requests from callers numbered 1, 2 and so on.
    fn arrive(reads: &mut Reads, requests: &[ReadRequest]) -> Callers<LogIndex> {
        let callers = Callers::new();
        for (number, request) in (1..).zip(requests) {
            reads.arrive(*request, Reader::Client(callers.reply(number)), 0);
        }
        callers
    }

    #[test]
    fn read_honours_its_own_timeout() {
        let mut reads = reads();
        let requests = [
            read_within(90, false, Some(50)),
            read_within(3, true, None),
            read_within(90, true, Some(60)),
        ];
        let callers = arrive(&mut reads, &requests);
        assert_eq!(reads.start_round(0), Some(1));
        let over = vec![(2, RequestError::NoQuorum)];
        assert_eq!(late(&mut reads, &callers, 3, 5), over);
        reads.confirmed(1, LogIndex(5));
        assert_eq!(ready(&mut reads, &callers, 49), None);
        assert!(reads.expire(89, LogIndex(49)).is_empty());
        assert_eq!(reads.expire(90, LogIndex(49)).len(), 2);
        assert_eq!(reads.len(), 0);
    }

    #[test]
    fn reads_share_a_leadership_check_but_wait_for_their_own_index() {
        let mut reads = reads();
        let requests = [read(true, None), read(true, Some(9)), read(false, Some(4))];
        let callers = arrive(&mut reads, &requests);
        assert_eq!(reads.start_round(0), Some(1));
        assert_eq!(reads.start_round(0), None);
        reads.confirmed(1, LogIndex(6));
        assert_eq!(ready(&mut reads, &callers, 5), Some((4, 3)));
        assert_eq!(ready(&mut reads, &callers, 5), None);
        assert_eq!(ready(&mut reads, &callers, 6), Some((6, 1)));
        assert_eq!(ready(&mut reads, &callers, 9), Some((9, 2)));
        assert_eq!(reads.len(), 0);
    }

    #[test]
    fn unconfirmed_and_unapplied_reads_time_out() {
        let mut reads = reads();
        let callers = arrive(&mut reads, &[read(true, None), read(false, Some(50))]);
        assert_eq!(reads.start_round(0), Some(1));
        assert!(reads.expire(7, LogIndex(3)).is_empty());
        let over = vec![(1, RequestError::NoQuorum)];
        assert_eq!(late(&mut reads, &callers, 8, 3), over);
        reads.confirmed(1, LogIndex(3));
        assert_eq!(
            ready(&mut reads, &callers, 49),
            None,
            "a late confirmation is ignored"
        );
        let (wanted, applied) = (LogIndex(50), LogIndex(49));
        let over = vec![(2, RequestError::NotApplied { wanted, applied })];
        assert_eq!(late(&mut reads, &callers, 20, 49), over);
    }
}
