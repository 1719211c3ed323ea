//! Errors returned by the member handle.

use dmq_metadata::{LogIndex, NodeId};
use dmq_replica::RequestError;

use crate::status::PublishedStatus;

/// An error from the member, or from the node that runs it.
#[derive(Clone, Debug, thiserror::Error)]
pub enum HandleError {
    /// The member rejected the request.
    #[error(transparent)]
    Refused(#[from] RequestError),
    /// The request had no effect and should be sent to the controller.
    #[error("this node is not the controller")]
    NotController {
        leader: Option<NodeId>,
        /// The controller's REST URL, if known.
        url: Option<String>,
    },
    /// The image is behind the known commit index, so it may be missing committed changes.
    #[error("this node is still catching up; retry or use another node")]
    NotReady,
    /// The node no longer follows the quorum's log, for the given reason.
    #[error("{0}")]
    OutOfService(String),
    /// The requested index has been compacted or was never retained.
    #[error("index {wanted} is no longer available; {detail}")]
    Compacted {
        wanted: LogIndex,
        /// Describes what is still retained.
        detail: String,
    },
    /// A bug or a disk failure. The message is logged and returned to the caller.
    #[error("{0}")]
    Internal(String),
}

impl PublishedStatus {
    /// Fails with the reason if this node is out of service.
    pub fn check_in_service(&self) -> Result<(), HandleError> {
        match self.out_of_service() {
            Some(reason) => Err(HandleError::OutOfService(reason.to_owned())),
            None => Ok(()),
        }
    }
}
