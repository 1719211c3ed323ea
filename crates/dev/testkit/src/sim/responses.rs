//! Routes members' responses back to the simulated callers.

use dmq_raft::{LogIndex, Term};
use dmq_replica::{
    CommittedWrite, HeartbeatOutcome, Membership, Reply, RequestError, TransferOutcome,
};

use super::world::World;

/// Identifies a client request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(pub(super) u64);

/// A successful response to a client.
#[derive(Clone, Debug)]
pub(super) enum ClientResponse {
    /// The command was committed and applied.
    Committed(CommittedWrite),
    /// The client may read at this index.
    Read(LogIndex),
    /// The heartbeat was accepted.
    Heartbeat(HeartbeatOutcome),
}

/// A response, tagged with the caller that is waiting for it.
#[derive(Debug)]
pub(super) enum RoutedResponse {
    Client(Ticket, Result<ClientResponse, RequestError>),
    /// For the administrator who initialises the quorum.
    Initialize(Result<(), RequestError>),
    /// For the administrator who changes the membership.
    Members(Result<Membership, RequestError>),
    /// For the administrator who transfers leadership.
    Transfer(Result<TransferOutcome, RequestError>),
    /// For the job runner of a term.
    Job(Term, Result<(), RequestError>),
    /// For the node that requested a pin.
    Pin(usize, Result<(), RequestError>),
}

impl World {
    /// Creates a reply handle that tags the result with `caller` and queues it.
    pub(super) fn reply<T: Send + 'static>(
        &self,
        caller: impl FnOnce(Result<T, RequestError>) -> RoutedResponse + Send + 'static,
    ) -> Reply<T> {
        let responses = self.requests.responses.0.clone();
        Reply::new(move |result| drop(responses.send(caller(result))))
    }

    /// Creates a reply handle for the client request identified by `ticket`.
    pub(super) fn reply_to_client<T: Send + 'static>(
        &self,
        ticket: Ticket,
        name: fn(T) -> ClientResponse,
    ) -> Reply<T> {
        self.reply(move |result| RoutedResponse::Client(ticket, result.map(name)))
    }
}
