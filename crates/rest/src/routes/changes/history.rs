//! Identifies the log history of a response, and checks that a reader's position exists in it.

use std::time::Duration;

use axum::response::Response;
use dmq_api::problem::Problem;
use dmq_api::rest::changes::{ChangeEvent, EventKind};
use dmq_api::rest::header;
use dmq_api::status::Code;
use dmq_metadata::LogIndex;
use dmq_raft::EntryId;
use dmq_replica::{ReadRequest, RequestError};
use dmq_runtime::handle::{Handle, HandleError};
use http::HeaderValue;

/// How long a `follow` stream waits for the controller to confirm its position.
pub(super) const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

/// Identifies a log. Indexes from different histories are not comparable.
#[derive(Clone, Debug)]
pub(super) struct History {
    pub(super) cluster_id: String,
    pub(super) incarnation: String,
}

/// The result of looking up an index that this node had not yet applied when it was requested.
pub(super) enum Position {
    /// The node has since applied the index, and is now at this entry.
    Applied(EntryId),
    /// The controller has not committed the index, so it must come from a different history.
    BeyondLog(Problem),
    /// The node is still behind, or cannot reach the controller.
    Pending(HandleError),
}

impl History {
    pub(super) fn of(handle: &Handle) -> Self {
        let status = handle.status();
        Self {
            cluster_id: status.identity.cluster_id.clone(),
            incarnation: status.identity.incarnation.to_string(),
        }
    }

    /// Creates an event with no rows.
    pub(super) fn event(&self, kind: EventKind, index: LogIndex) -> ChangeEvent {
        ChangeEvent {
            kind,
            index: index.0,
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation.clone(),
            controller_id: None,
            error: None,
            changes: Vec::new(),
        }
    }

    /// Adds the cluster id and incarnation headers to a response.
    pub(super) fn stamp(&self, mut response: Response) -> Response {
        for (name, text) in [
            (header::METADATA_CLUSTER_ID, &self.cluster_id),
            (header::METADATA_INCARNATION, &self.incarnation),
        ] {
            if let Ok(value) = HeaderValue::from_str(text) {
                response.headers_mut().insert(name, value);
            }
        }
        response
    }
}

/// Compares `index` with the controller's commit index. Only a linearizable read can distinguish a
/// lagging node from an invalid index, because it covers every entry that any node had applied when
/// the read started.
pub(super) async fn locate(handle: &Handle, index: LogIndex, wait: Option<Duration>) -> Position {
    let read = ReadRequest {
        linearizable: true,
        min_index: None,
        wait,
    };
    let committed = match handle.read(read).await {
        Ok(view) if index <= view.last.index => return Position::Applied(view.last),
        Ok(view) => view.last.index,
        // The controller has confirmed `wanted`, but this node has not applied it yet.
        Err(HandleError::Refused(RequestError::NotApplied { wanted, .. })) if wanted < index => {
            wanted
        }
        Err(error) => return Position::Pending(error),
    };
    let detail = format!(
        "cannot resume after index {index}: the controller's log ends at index {committed}; \
         reload with GET /snapshot, then follow from the snapshot's index + 1"
    );
    Position::BeyondLog(Problem::new(Code::Compacted, detail))
}
