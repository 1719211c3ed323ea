//! A snapshot file on its way from a node.

use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;

use super::ClientError;
use crate::rest::header;

/// A node has this long to take a snapshot and to check it, before the file begins to come.
pub(super) const BEGINS_WITHIN: Duration = Duration::from_mins(3);
/// A node that sends nothing for so long is given up.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A snapshot file, piece by piece.
#[derive(Debug)]
pub struct SnapshotDownload {
    response: reqwest::Response,
}

/// What a node says of a snapshot file before it sends it.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct SnapshotHead {
    /// Length in bytes.
    pub bytes: u64,
    /// SHA-256, 64 hex digits.
    pub sha256: String,
    /// Index of the last write in it.
    pub index: u64,
    /// Term of that write.
    pub term: u64,
    /// The cluster.
    pub cluster_id: String,
}

impl SnapshotHead {
    fn read(headers: &HeaderMap) -> Option<Self> {
        let text = |name: &str| headers.get(name)?.to_str().ok();
        Some(Self {
            bytes: text(http::header::CONTENT_LENGTH.as_str())?.parse().ok()?,
            sha256: text(header::METADATA_SHA256)?.to_owned(),
            index: text(header::METADATA_INDEX)?.parse().ok()?,
            term: text(header::METADATA_TERM)?.parse().ok()?,
            cluster_id: text(header::METADATA_CLUSTER_ID)?.to_owned(),
        })
    }
}

impl SnapshotDownload {
    pub(super) fn new(response: reqwest::Response) -> Self {
        Self { response }
    }

    /// What the node says of the file; `None` if it does not say everything.
    pub fn head(&self) -> Option<SnapshotHead> {
        SnapshotHead::read(self.response.headers())
    }

    /// The next piece; `None` behind the last one. A file that breaks off is an error.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        let piece = tokio::time::timeout(SILENCE_MAX, self.response.chunk()).await;
        piece
            .map_err(|_| ClientError::Silent(SILENCE_MAX))?
            .map_err(ClientError::Transport)
    }
}
