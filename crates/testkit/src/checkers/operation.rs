//! Operations: what a client asked, when, and what it was answered. A history is all of them.

mod call;

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

pub use self::call::{Call, EXTRA_BROKER, Freshness, PAGE, REPLICAS};

/// A moment of a run, in nanoseconds since its clock began. Only clients in one process share a clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Moment(pub u64);

/// The monotonic clock of a run.
#[derive(Clone, Copy, Debug)]
pub struct Clock(Instant);

impl Clock {
    /// A clock that begins now.
    pub fn start() -> Self {
        Self(Instant::now())
    }

    /// The present moment.
    pub fn now(&self) -> Moment {
        Moment(u64::try_from(self.0.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}.{:06}s",
            self.0 / 1_000_000_000,
            self.0 / 1_000 % 1_000_000
        )
    }
}

/// What became of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A success.
    Done {
        /// `X-Metadata-Index`: the entry of a write, the state of a read.
        index: u64,
        /// `X-Metadata-Term`.
        term: u64,
        /// The body; equal bodies share one text.
        body: Arc<str>,
    },
    /// Definitely not done.
    Refused {
        /// Code of the problem document, or [`UNREACHABLE`].
        code: Arc<str>,
        /// What it says.
        detail: Arc<str>,
        /// Index and term at which that was decided: in the log, or on the state that was read. `None`: no command came
        /// into the log.
        at: Option<(u64, u64)>,
    },
    /// Whether it was done, or will be, nobody said.
    Unknown,
    /// An answer that the interface does not allow. It counts as unknown, and as a violation.
    Broken {
        /// What came.
        text: Arc<str>,
    },
}

/// Code of a refusal of which the server knows nothing: there was no connection, so nothing was sent.
pub const UNREACHABLE: &str = "UNREACHABLE";

/// One attempt of a client: a call, and what came of it. A call is attempted again with the same key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// Number of the client, which has one operation at a time.
    pub client: u32,
    /// The node that was asked.
    pub node: u32,
    /// What was asked.
    pub call: Call,
    /// `Idempotency-Key`. Attempts with the same key take effect at most once, all together.
    pub key: Option<Arc<str>>,
    /// When it was sent, or a little before.
    pub invoked: Moment,
    /// When the answer was there, or a little after; none for an unknown outcome, which may come true at any time.
    pub returned: Option<Moment>,
    /// What became of it.
    pub outcome: Outcome,
}

impl Operation {
    /// Index that the answer named.
    pub const fn index(&self) -> Option<u64> {
        match &self.outcome {
            Outcome::Done { index, .. }
            | Outcome::Refused {
                at: Some((index, _)),
                ..
            } => Some(*index),
            Outcome::Refused { at: None, .. } | Outcome::Unknown | Outcome::Broken { .. } => None,
        }
    }

    /// Whether the write may have taken effect, now or later, without anybody having been told.
    pub const fn is_unknown(&self) -> bool {
        matches!(self.outcome, Outcome::Unknown | Outcome::Broken { .. })
    }

    /// Whether the answer says what the state machine, or a state, made of the call.
    pub const fn is_decided(&self) -> bool {
        self.index().is_some()
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{} ", self.invoked)?;
        match self.returned {
            Some(returned) => write!(f, "{returned}]")?,
            None => write!(f, "...]")?,
        }
        write!(
            f,
            " client {} at node {}: {:?}",
            self.client, self.node, self.call
        )?;
        if let Some(key) = &self.key {
            write!(f, " key {key}")?;
        }
        match &self.outcome {
            Outcome::Done { index, term, body } => write!(f, " -> done at {index}/{term} {body}"),
            Outcome::Refused {
                code,
                at: Some((index, term)),
                ..
            } => {
                write!(f, " -> refused at {index}/{term}: {code}")
            }
            Outcome::Refused { code, at: None, .. } => write!(f, " -> refused: {code}"),
            Outcome::Unknown => f.write_str(" -> unknown"),
            Outcome::Broken { text } => write!(f, " -> broken: {text}"),
        }
    }
}
