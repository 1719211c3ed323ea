//! Follows the change stream, and detects a stream from a different log history.

use std::time::Duration;

use bytes::BytesMut;
use serde::{Deserialize, Serialize};

use super::ClientError;
use crate::problem::Problem;
use crate::rest::changes::ChangeEvent;
use crate::status::Code;

/// A node sends a progress event every 10 s, unless it is behind the client.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// The position of a metadata mirror in the change stream. Store it with the mirror. An index alone
/// is ambiguous, because a different or restored cluster may have the same index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChangePosition {
    /// The cluster ID.
    pub cluster_id: String,
    /// The incarnation of the log.
    pub incarnation: String,
    /// The mirror contains all changes up to this index.
    pub index: u64,
}

/// A stream of the changes after a [`ChangePosition`], read from one node.
#[derive(Debug)]
pub struct ChangeStream {
    response: reqwest::Response,
    position: ChangePosition,
    unread: BytesMut,
    /// Length of the prefix of `unread` that is known to contain no newline.
    searched: usize,
}

impl ChangePosition {
    /// Returns the position of a mirror that was loaded from `snapshot`.
    pub fn of(snapshot: &ChangeEvent) -> Self {
        Self {
            cluster_id: snapshot.cluster_id.clone(),
            incarnation: snapshot.incarnation.clone(),
            index: snapshot.index,
        }
    }

    /// Advances past `event`. Fails if the event is from a different log history or carries an
    /// error.
    fn advance(&mut self, event: &ChangeEvent) -> Result<(), Box<Problem>> {
        let (ours, theirs) = (&self.cluster_id, &event.cluster_id);
        if ours != theirs {
            let detail = format!(
                "cannot follow changes: the node belongs to cluster {theirs}, but the mirror \
                 belongs to cluster {ours}; check the node's address"
            );
            return Err(Box::new(Problem::new(Code::InconsistentClusterId, detail)));
        }
        let (ours, theirs) = (&self.incarnation, &event.incarnation);
        if ours != theirs {
            let detail = format!(
                "cannot follow changes: the node has incarnation {theirs}, but the mirror has \
                 incarnation {ours}; read a new snapshot"
            );
            return Err(Box::new(Problem::new(Code::Compacted, detail)));
        }
        if let Some(problem) = &event.error {
            return Err(Box::new(problem.clone()));
        }
        self.index = event.index;
        Ok(())
    }
}

impl ChangeStream {
    pub(super) fn new(response: reqwest::Response, position: ChangePosition) -> Self {
        Self {
            response,
            position,
            unread: BytesMut::new(),
            searched: 0,
        }
    }

    /// Returns the position to resume from, on any node, once all returned events are applied.
    pub fn position(&self) -> &ChangePosition {
        &self.position
    }

    /// Returns the next `changes` or `progress` event, or `None` if the node closed the stream.
    ///
    /// # Errors
    /// `COMPACTED` means that the mirror needs a new snapshot. `INCONSISTENT_CLUSTER_ID` means that
    /// the node belongs to a different cluster. After any other error, resume from
    /// [`Self::position`].
    pub async fn next(&mut self) -> Result<Option<ChangeEvent>, ClientError> {
        loop {
            let mut fresh = self.unread.iter().skip(self.searched);
            if let Some(offset) = fresh.position(|byte| *byte == b'\n') {
                let end = std::mem::take(&mut self.searched) + offset;
                let line = self.unread.split_to(end + 1);
                let event: ChangeEvent =
                    serde_json::from_slice(&line).map_err(ClientError::Decode)?;
                self.position
                    .advance(&event)
                    .map_err(ClientError::Refused)?;
                return Ok(Some(event));
            }
            self.searched = self.unread.len();
            let chunk = tokio::time::timeout(READ_TIMEOUT, self.response.chunk()).await;
            match chunk.map_err(|_| ClientError::Silent(READ_TIMEOUT))? {
                Ok(Some(bytes)) => self.unread.extend_from_slice(&bytes),
                Ok(None) => return Ok(None),
                Err(error) => return Err(ClientError::Transport(error)),
            }
        }
    }
}
