//! The quorum bootstrap state machine. Every voter pins (durably commits to) the digest of the
//! initialize request, then the lowest voter appends the voter set as entry 1. The driver executes
//! the steps that this module returns.

use std::collections::BTreeSet;

use dmq_raft::{IoSeq, MemberId};

use crate::reply::nodes_of;
use crate::{
    InitializeRequest, MemberIdentity, PinDigest, PinError, Reply, RequestError, Response,
};

/// The retry interval for an unreachable voter.
const RETRY_TICKS: u64 = 20;

/// This member's bootstrap progress.
#[derive(Debug)]
pub(super) struct Bootstrap {
    identity: MemberIdentity,
    pinned: Option<PinDigest>,
    /// The digest being written to disk. Any other request is already rejected.
    pinning: Option<PinDigest>,
    running: Option<Running>,
    peer_calls: Vec<Call>,
}

/// A peer's call that is waiting for its digest to be pinned.
#[derive(Debug)]
struct Call {
    reply: Reply<()>,
    digest: PinDigest,
    deadline: u64,
}

/// The Raft state that this member already has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PriorState {
    /// No entries, term or vote.
    Empty,
    /// A term, a vote or entries, but no configuration yet.
    Touched,
    Initialized,
}

#[derive(Debug)]
struct Running {
    digest: PinDigest,
    request: InitializeRequest,
    callers: Vec<Reply<()>>,
    stage: Stage,
    deadline: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Stage {
    PinningSelf,
    /// Waiting for the remaining voters to pin.
    PinningOthers {
        missing: BTreeSet<MemberId>,
        retry_at: u64,
    },
    /// Entry 1 is being written.
    Writing(IoSeq),
}

/// An action for the driver to execute.
#[derive(Debug)]
pub(super) enum Step {
    /// Store this digest durably.
    Pin(PinDigest),
    /// Ask this voter to pin.
    Ask(MemberId, PinDigest),
    /// Every voter has pinned this request, so append it as entry 1.
    Initialize(InitializeRequest),
    /// Report success to a client or a peer.
    Done(Reply<()>),
    /// Return an error to a client or a peer.
    Fail(Reply<()>, RequestError),
    /// Entry 1 is durable, so start the first election.
    Campaign,
    /// The data directory has pinned two different requests, so the process must exit.
    Fatal(String),
}

impl Bootstrap {
    pub(super) fn new(identity: MemberIdentity, pinned: Option<PinDigest>) -> Self {
        Self {
            identity,
            pinned,
            pinning: None,
            running: None,
            peer_calls: Vec::new(),
        }
    }

    /// Handles `POST /quorum:initialize`.
    pub(super) fn initialize(
        &mut self,
        request: InitializeRequest,
        reply: Reply<()>,
        prior_state: PriorState,
        deadline: u64,
    ) -> Option<Step> {
        let digest = request.digest();
        if let Err(error) = request.check(&self.identity) {
            return Some(Step::Fail(reply, error));
        }
        match &mut self.running {
            Some(running) if running.digest == digest => {
                running.callers.push(reply);
                None
            }
            Some(_) => {
                let error =
                    RequestError::Conflict("another initialize request is in progress".into());
                Some(Step::Fail(reply, error))
            }
            None if prior_state == PriorState::Initialized => Some(self.repeat(reply, digest)),
            None => {
                if let Err(error) = self.may_bind(digest, prior_state) {
                    return Some(Step::Fail(reply, error));
                }
                let (callers, stage) = (vec![reply], Stage::PinningSelf);
                self.running = Some(Running {
                    digest,
                    request,
                    callers,
                    stage,
                    deadline,
                });
                self.pin(digest)
            }
        }
    }

    /// Checks that this member may pin the digest. A member only ever pins one request, and only
    /// while it is empty.
    fn may_bind(&self, digest: PinDigest, prior_state: PriorState) -> Result<(), RequestError> {
        let text = match (self.pinned.or(self.pinning), prior_state) {
            (Some(bound), _) if bound == digest => return Ok(()),
            (None, PriorState::Empty) => return Ok(()),
            (Some(_), _) => "this node has already accepted a different initialize request",
            (None, PriorState::Touched) => {
                "this node is not empty: it has already taken part in an election"
            }
            (None, PriorState::Initialized) => "this node is not empty: it is already initialised",
        };
        Err(RequestError::Conflict(text.into()))
    }

    /// Stores the digest only once, even with concurrent callers.
    fn pin(&mut self, digest: PinDigest) -> Option<Step> {
        let is_new = self.pinning.replace(digest).is_none();
        is_new.then_some(Step::Pin(digest))
    }

    /// Handles a request to an initialised member. Repeating the original request succeeds.
    fn repeat(&self, reply: Reply<()>, digest: PinDigest) -> Step {
        if self.pinned == Some(digest) {
            return Step::Done(reply);
        }
        let text = "this node is already initialised with a different voter set";
        Step::Fail(reply, RequestError::Conflict(text.into()))
    }

    /// Handles a peer's request to pin a digest.
    pub(super) fn pin_request(
        &mut self,
        digest: PinDigest,
        reply: Reply<()>,
        prior_state: PriorState,
        deadline: u64,
    ) -> Option<Step> {
        if let Err(error) = self.may_bind(digest, prior_state) {
            return Some(Step::Fail(reply, error));
        }
        if self.pinned == Some(digest) {
            return Some(Step::Done(reply));
        }
        self.peer_calls.push(Call {
            reply,
            digest,
            deadline,
        });
        self.pin(digest)
    }

    /// Handles the result of storing a digest in the data directory.
    pub(super) fn pin_stored(
        &mut self,
        digest: PinDigest,
        result: &Result<(), PinError>,
        now: u64,
    ) -> Vec<Step> {
        self.pinning.take_if(|pinning| *pinning == digest);
        if result.is_ok() && *self.pinned.get_or_insert(digest) != digest {
            let text = "the data directory has recorded two conflicting initialize requests";
            return vec![Step::Fatal(text.into())];
        }
        let result = result.as_ref().map_err(pin_failure);
        let waiting = self.peer_calls.extract_if(.., |call| call.digest == digest);
        let mut steps: Vec<Step> = waiting
            .map(|call| match &result {
                Ok(()) => Step::Done(call.reply),
                Err(error) => Step::Fail(call.reply, error.clone()),
            })
            .collect();
        let mine = self
            .running
            .as_ref()
            .is_some_and(|running| running.digest == digest && running.stage == Stage::PinningSelf);
        if mine {
            steps.extend(match &result {
                Ok(()) => self.ask_others(now),
                Err(error) => self.fail(error),
            });
        }
        steps
    }

    fn ask_others(&mut self, now: u64) -> Vec<Step> {
        let Some(running) = &mut self.running else {
            return Vec::new();
        };
        let mut missing = running.request.voters.clone();
        missing.remove(&self.identity.member);
        let digest = running.digest;
        let mut steps: Vec<Step> = missing
            .iter()
            .map(|voter| Step::Ask(*voter, digest))
            .collect();
        if missing.is_empty() {
            steps.push(Step::Initialize(running.request.clone()));
        }
        running.stage = Stage::PinningOthers {
            missing,
            retry_at: now + RETRY_TICKS,
        };
        steps
    }

    /// Handles a voter's response to a pin request.
    pub(super) fn pin_reply(&mut self, from: MemberId, result: Result<(), PinError>) -> Vec<Step> {
        let Some(running) = &mut self.running else {
            return Vec::new();
        };
        let Stage::PinningOthers { missing, .. } = &mut running.stage else {
            return Vec::new();
        };
        match result {
            Ok(()) if missing.remove(&from) && missing.is_empty() => {
                vec![Step::Initialize(running.request.clone())]
            }
            Ok(()) | Err(PinError::Unreachable(_)) => Vec::new(),
            Err(PinError::Refused(reason)) => {
                let text = format!("node {} rejected the request: {reason}", from.node);
                self.fail(&RequestError::Conflict(text))
            }
        }
    }

    /// Records that entry 1 is being written.
    pub(super) fn writing(&mut self, io: IoSeq) {
        if let Some(running) = &mut self.running {
            running.stage = Stage::Writing(io);
        }
    }

    /// Completes the bootstrap once the write of entry 1 is durable.
    pub(super) fn persisted(&mut self, io: IoSeq) -> Vec<Step> {
        let is_over =
            |running: &mut Running| matches!(running.stage, Stage::Writing(own) if own <= io);
        let Some(running) = self.running.take_if(is_over) else {
            return Vec::new();
        };
        let done = running.callers.into_iter().map(Step::Done);
        std::iter::once(Step::Campaign).chain(done).collect()
    }

    /// Retries the voters that have not responded, until the deadline.
    pub(super) fn tick(&mut self, now: u64) -> Vec<Step> {
        let late = self.peer_calls.extract_if(.., |call| now >= call.deadline);
        let mut steps: Vec<Step> = late
            .map(|call| Step::Fail(call.reply, slow_disk()))
            .collect();
        steps.extend(match &self.running {
            Some(running) if now >= running.deadline => self.expire(),
            Some(_) => self.retry_missing(now),
            None => Vec::new(),
        });
        steps
    }

    fn retry_missing(&mut self, now: u64) -> Vec<Step> {
        let Some(running) = &mut self.running else {
            return Vec::new();
        };
        let digest = running.digest;
        match &mut running.stage {
            Stage::PinningOthers { missing, retry_at } if now >= *retry_at => {
                *retry_at = now + RETRY_TICKS;
                let ask = |voter: &MemberId| Step::Ask(*voter, digest);
                missing.iter().map(ask).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Times out the callers. If entry 1 is already being written, the bootstrap continues without
    /// them: the write either becomes durable or terminates the process.
    fn expire(&mut self) -> Vec<Step> {
        let Some(running) = &mut self.running else {
            return Vec::new();
        };
        let error = match &running.stage {
            Stage::Writing(_) => {
                let callers = std::mem::take(&mut running.callers);
                let unknown = |reply| Step::Fail(reply, RequestError::OutcomeUnknown);
                return callers.into_iter().map(unknown).collect();
            }
            Stage::PinningSelf => slow_disk(),
            Stage::PinningOthers { missing, .. } => {
                let text = format!("no response from node {}; try again", nodes_of(missing));
                RequestError::Unavailable(text)
            }
        };
        self.fail(&error)
    }

    /// Fails all pending requests when the process exits.
    pub(super) fn drain(&mut self) -> Vec<Response> {
        let calls = self.peer_calls.drain(..);
        let calls = calls.map(|call| call.reply.with(Err(RequestError::Stopping)));
        let mut responses: Vec<_> = calls.collect();
        if let Some(running) = self.running.take() {
            let error = match running.stage {
                Stage::Writing(_) => RequestError::OutcomeUnknown,
                _ => RequestError::Stopping,
            };
            let callers = running.callers.into_iter();
            responses.extend(callers.map(|reply| reply.with(Err(error.clone()))));
        }
        responses
    }

    /// Aborts the bootstrap. The pins remain, so the same request can be retried.
    pub(super) fn fail(&mut self, error: &RequestError) -> Vec<Step> {
        let callers = self.running.take().map(|running| running.callers);
        let callers = callers.into_iter().flatten();
        callers
            .map(|reply| Step::Fail(reply, error.clone()))
            .collect()
    }
}

/// Maps a disk failure to a retriable error, and a conflicting pin to a permanent one.
fn pin_failure(error: &PinError) -> RequestError {
    match error {
        PinError::Refused(reason) => RequestError::Conflict(reason.clone()),
        PinError::Unreachable(reason) => RequestError::Unavailable(reason.clone()),
    }
}

fn slow_disk() -> RequestError {
    RequestError::Unavailable("timed out writing the initialize request to disk; try again".into())
}
