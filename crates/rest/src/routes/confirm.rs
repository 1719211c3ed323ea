//! Confirms a node's status with a majority, so that an operator can safely act on it.

use std::sync::Arc;

use dmq_replica::{ReadRequest, RequestError};
use dmq_runtime::handle::{Handle, HandleError};
use dmq_runtime::status::PublishedStatus;

/// Performs `read` and returns the status afterwards. For a linearizable read, a majority has
/// confirmed the controller since the call started. The term must be the same before and after the
/// read, which rules out a leader change in between.
pub(crate) async fn status(
    handle: &Handle,
    read: ReadRequest,
) -> Result<Arc<PublishedStatus>, HandleError> {
    let before = handle.status().term;
    let linearizable = read.linearizable;
    match handle.read(read).await {
        // A local read can still succeed, because the status reports how far the node has applied.
        Err(HandleError::NotReady | HandleError::OutOfService(_)) if !linearizable => {}
        read => drop(read?),
    }
    let after = handle.status();
    if linearizable && (after.term != before || after.leader.is_none()) {
        return Err(RequestError::LeaderChanged.into());
    }
    Ok(after)
}

/// Returns the status if this node is the controller and a majority confirms it in the current
/// term. Without that check, a deposed controller could report voters as healthy that no longer
/// follow it.
pub(crate) async fn confirmed_leader(handle: &Handle) -> Result<Arc<PublishedStatus>, HandleError> {
    require_leader(&handle.status())?;
    let read = ReadRequest {
        linearizable: true,
        min_index: None,
        wait: None,
    };
    let confirmed = status(handle, read).await?;
    require_leader(&confirmed)?;
    Ok(confirmed)
}

/// Fails with `NotController` unless this node considers itself the controller.
pub(crate) fn require_leader(status: &PublishedStatus) -> Result<(), HandleError> {
    if status.is_leader() {
        return Ok(());
    }
    Err(HandleError::NotController {
        leader: status.leader_node(),
        url: status.leader_url.clone(),
    })
}
