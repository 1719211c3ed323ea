//! The operations that make up a history. Each records a client's request, its timing and the
//! response.

mod call;

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

pub use self::call::{Call, EXTRA_BROKER, Freshness, PAGE, REPLICAS};

/// Nanoseconds since the start of a run. Only comparable between clients in the same process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Moment(pub u64);

/// The monotonic clock of a run.
#[derive(Clone, Copy, Debug)]
pub struct Clock(Instant);

impl Clock {
    pub fn start() -> Self {
        Self(Instant::now())
    }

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

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The request succeeded.
    Done {
        /// `X-Metadata-Index`: the index of a write's entry, or of the state that a read observed.
        index: u64,
        /// `X-Metadata-Term`.
        term: u64,
        /// The response body. Identical bodies share one allocation.
        body: Arc<str>,
    },
    /// The request definitely did not take effect.
    Rejected {
        /// The error code in the problem document, or [`UNREACHABLE`].
        code: Arc<str>,
        /// The error message.
        detail: Arc<str>,
        /// The index and term of the rejected entry, or of the state that was read. `None` if the
        /// request never reached the log.
        at: Option<(u64, u64)>,
    },
    /// The request may or may not have taken effect, and still might.
    Unknown,
    /// The response violates the API contract. Counts as both an unknown outcome and a violation.
    Broken {
        /// The response as received.
        text: Arc<str>,
    },
}

/// The client-side error code for a request that was never sent because the connection failed.
pub const UNREACHABLE: &str = "UNREACHABLE";

/// One attempt at a call, and its outcome. Retries are separate operations with the same key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The client's ID. A client has at most one operation in flight.
    pub client: u32,
    /// The node that the request was sent to.
    pub node: u32,
    pub call: Call,
    /// The `Idempotency-Key`. Of all attempts with the same key, at most one takes effect.
    pub key: Option<Arc<str>>,
    /// Taken just before the request was sent.
    pub invoked: Moment,
    /// Taken just after the response arrived. `None` for an unknown outcome, which may take effect
    /// at any later time.
    pub returned: Option<Moment>,
    pub outcome: Outcome,
}

impl Operation {
    /// Returns the index reported in the response, if any.
    pub const fn index(&self) -> Option<u64> {
        match &self.outcome {
            Outcome::Done { index, .. }
            | Outcome::Rejected {
                at: Some((index, _)),
                ..
            } => Some(*index),
            Outcome::Rejected { at: None, .. } | Outcome::Unknown | Outcome::Broken { .. } => None,
        }
    }

    /// Whether the write may have taken effect, or may still do so, without the client knowing.
    pub const fn is_unknown(&self) -> bool {
        matches!(self.outcome, Outcome::Unknown | Outcome::Broken { .. })
    }

    /// Whether the response came from applying the write or reading the state.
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
            Outcome::Rejected {
                code,
                at: Some((index, term)),
                ..
            } => {
                write!(f, " -> rejected at {index}/{term}: {code}")
            }
            Outcome::Rejected { code, at: None, .. } => write!(f, " -> rejected: {code}"),
            Outcome::Unknown => f.write_str(" -> unknown"),
            Outcome::Broken { text } => write!(f, " -> invalid response: {text}"),
        }
    }
}
