//! Response callbacks and request errors.

use std::fmt;

use dmq_metadata::Rejection;
use dmq_raft::{LogIndex, MemberId, NodeId, Term};

use crate::Membership;

/// A one-shot callback for the result of a request. The runtime creates it; the driver calls it
/// once, or drops it on exit.
pub struct Reply<T>(Box<dyn FnOnce(Result<T, RequestError>) + Send>);

/// A result bound to its callback. The runtime decides when to deliver it.
pub struct Response(Box<dyn FnOnce() + Send>);

impl<T: Send + 'static> Reply<T> {
    pub fn new(take: impl FnOnce(Result<T, RequestError>) + Send + 'static) -> Self {
        Self(Box::new(take))
    }

    pub(crate) fn with(self, result: Result<T, RequestError>) -> Response {
        Response(Box::new(move || (self.0)(result)))
    }
}

impl Response {
    /// Delivers the result to the caller.
    pub fn deliver(self) {
        (self.0)();
    }
}

impl<T> fmt::Debug for Reply<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Reply")
    }
}

impl fmt::Debug for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Response")
    }
}

/// Why a request failed. Clients use [`RequestError::retriable`] and
/// [`RequestError::outcome_unknown`] to decide whether to retry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    #[error("this node is not the controller")]
    NotController {
        /// The current controller, if known.
        leader: Option<NodeId>,
    },
    /// The node has no configuration yet.
    #[error("the quorum is not initialised")]
    Uninitialized,
    /// An entry from another controller replaced the command, so it will never be applied.
    #[error("the leader changed before the command was committed; it will not take effect")]
    LeaderChanged,
    /// Leadership was lost after the command was appended, and its outcome was not determined in
    /// time.
    #[error("timed out waiting for the command to commit; it may still take effect")]
    OutcomeUnknown,
    /// A majority did not confirm the leader in time.
    #[error("failed to reach a majority of the voters")]
    NoQuorum,
    #[error("the controller has too many requests in flight")]
    Overloaded,
    #[error("no space left for the metadata log")]
    NoSpace,
    /// The command exceeds the maximum entry size.
    #[error("the command is {size_bytes} bytes, which exceeds the limit of {limit_bytes} bytes")]
    TooLarge {
        size_bytes: usize,
        limit_bytes: usize,
    },
    /// Leadership is being transferred, and the next controller is not known yet.
    #[error("a leadership transfer is in progress")]
    Transferring,
    #[error(
        "partition leadership and broker registrations are frozen, because a Kafka broker is held, \
         or a recovery is unconfirmed and the new controller is still waiting for brokers; retry, \
         or run `dmqctl kafka status`"
    )]
    BrokersHeld,
    #[error("this node is shutting down")]
    Stopping,
    #[error("timed out waiting for index {wanted}; this node has applied up to {applied}")]
    NotApplied { wanted: LogIndex, applied: LogIndex },
    /// The request is invalid for the current metadata, as confirmed by the controller.
    #[error("{}", .0.message)]
    Rejected(Rejection),
    /// `expectedTerm` does not match the controller's term.
    #[error("expectedTerm does not match the current term, {actual}")]
    StaleTerm { actual: Term },
    /// The expected membership index is not the index of the latest committed configuration.
    #[error("expectedMembershipIndex does not match the committed membership index, {actual}")]
    StaleMembership { actual: LogIndex },
    /// Another membership change is in progress. Holds its target members and the index of the
    /// current configuration.
    #[error("a change to voters {} is already in progress", nodes_of(&.0.configuration.voters))]
    MembershipChanging(Membership),
    /// A new voter is not a caught-up observer, its version is too old, or the new voters have no
    /// working majority (409).
    #[error("{0}")]
    NotCaughtUp(String),
    /// The member does not exist (404).
    #[error("{0}")]
    UnknownMember(String),
    /// An administrative request timed out but may still take effect.
    #[error("{0}; the outcome is unknown")]
    Undecided(String),
    /// The request conflicts with the current state (409).
    #[error("{0}")]
    Conflict(String),
    /// The request is invalid regardless of the current state (422).
    #[error("{0}")]
    Invalid(String),
    /// The request cannot be served right now (503).
    #[error("{0}")]
    Unavailable(String),
}

impl RequestError {
    /// Whether the request is safe to retry.
    pub const fn retriable(&self) -> bool {
        match self {
            Self::NotController { .. }
            | Self::Uninitialized
            | Self::LeaderChanged
            | Self::NoQuorum
            | Self::Overloaded
            | Self::NoSpace
            | Self::Transferring
            | Self::BrokersHeld
            | Self::Stopping
            | Self::NotApplied { .. }
            | Self::Unavailable(_) => true,
            Self::OutcomeUnknown
            | Self::Undecided(_)
            | Self::StaleTerm { .. }
            | Self::StaleMembership { .. }
            | Self::MembershipChanging(_)
            | Self::NotCaughtUp(_)
            | Self::UnknownMember(_)
            | Self::TooLarge { .. }
            | Self::Rejected(_)
            | Self::Conflict(_)
            | Self::Invalid(_) => false,
        }
    }

    /// Whether the command may have taken effect, or still might.
    pub const fn outcome_unknown(&self) -> bool {
        matches!(self, Self::OutcomeUnknown | Self::Undecided(_))
    }
}

/// Formats the members' node ids for a message, such as `1, 2, 3`.
pub(crate) fn nodes_of<'a>(members: impl IntoIterator<Item = &'a MemberId>) -> String {
    let nodes = members.into_iter().map(|member| member.node.to_string());
    nodes.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::{Arc, Mutex};

    use super::*;

    type Responses<T> = Vec<(u64, Result<T, RequestError>)>;

    /// Collects the responses sent to numbered callers.
    pub(crate) struct Callers<T>(Arc<Mutex<Responses<T>>>);

    impl<T: Send + 'static> Callers<T> {
        pub(crate) fn new() -> Self {
            Self(Arc::default())
        }

        pub(crate) fn reply(&self, number: u64) -> Reply<T> {
            let responses = Arc::clone(&self.0);
            Reply::new(move |result| responses.lock().unwrap().push((number, result)))
        }

        /// Returns the responses received since the last call.
        pub(crate) fn take(&self) -> Responses<T> {
            std::mem::take(&mut self.0.lock().unwrap())
        }
    }
}
