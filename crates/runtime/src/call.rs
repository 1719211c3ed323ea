//! Request-response calls to the driver, and the bounds of its queue.

use dmq_replica::{DriverInput, Reply, RequestError};
use tokio::sync::oneshot;

use crate::queue::Sender;

/// Maximum number of requests queued for the driver, for brokers and for other clients. Each takes
/// about 2 microseconds, so a full queue adds about 30 ms of latency; beyond that, it is better to
/// reject requests with `OVERLOADED`.
pub const DRIVER_QUEUE_MAX: usize = 16_384;
/// Maximum number of peer messages queued for the driver. The limit is separate so that heartbeats,
/// votes and appends get through under any client load. Raft flow control keeps each peer to a few
/// dozen messages in flight.
pub const PEER_QUEUE_MAX: usize = 4_096;

/// Sends the request created by `build` to the driver and waits for the response.
///
/// Fails with `OVERLOADED` if the queue is full or closed. If the driver exits without responding,
/// fails with `STOPPING`, or with an unknown outcome if the request may have taken effect.
pub async fn call<T: Send + 'static>(
    driver: &Sender<DriverInput>,
    build: impl FnOnce(Reply<T>) -> DriverInput,
) -> Result<T, RequestError> {
    let (sender, response) = oneshot::channel();
    // The send fails only if the caller has stopped waiting.
    let input = build(Reply::new(move |result| drop(sender.send(result))));
    let gone = shutdown_error(&input);
    let pushed = driver.push_quietly(input);
    if let Some(wake_up) = pushed.map_err(|_| RequestError::Overloaded)? {
        // Yield so that other pending requests join this batch. Otherwise this request would get
        // its own group commit, and an fsync on every node.
        tokio::task::yield_now().await;
        drop(wake_up);
    }
    response.await.unwrap_or(Err(gone))
}

/// Returns the error to report if the driver exits without responding to `input`.
const fn shutdown_error(input: &DriverInput) -> RequestError {
    match input {
        DriverInput::Propose(..)
        | DriverInput::Initialize(..)
        | DriverInput::Transfer(..)
        | DriverInput::ChangeMembership(..) => RequestError::OutcomeUnknown,
        _ => RequestError::Stopping,
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use dmq_raft::{LogIndex, MembershipChange, NodeId};
    use dmq_replica::{MembershipRequest, TransferRequest};

    use super::*;

    async fn error_on_exit<T: Debug + Send + 'static>(
        build: impl FnOnce(Reply<T>) -> DriverInput,
    ) -> RequestError {
        let (driver, queue) = crate::queue::bounded(8);
        let ends = async {
            let mut taken = Vec::new();
            queue.drain_until(&mut taken, Some(std::time::Instant::now()));
            assert_eq!(taken.len(), 1, "the request should be queued");
        };
        let (response, ()) = tokio::join!(biased; call(&driver, build), ends);
        response.unwrap_err()
    }

    #[tokio::test]
    async fn only_writes_have_an_unknown_outcome_when_the_driver_exits() {
        let transfer = |reply| DriverInput::Transfer(TransferRequest::default(), reply);
        assert_eq!(error_on_exit(transfer).await, RequestError::OutcomeUnknown);
        let change = MembershipRequest {
            change: MembershipChange::RemoveLearner(NodeId(4)),
            expected: LogIndex(1),
            actor: None,
        };
        let change = |reply| DriverInput::ChangeMembership(change, reply);
        assert_eq!(error_on_exit(change).await, RequestError::OutcomeUnknown);
        let snapshot = error_on_exit(DriverInput::TakeSnapshot).await;
        assert_eq!(snapshot, RequestError::Stopping);
    }
}
