//! Routes that list, take and download snapshots.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::header;
use dmq_api::rest::query::SnapshotQuery;
use dmq_api::rest::quorum::{SnapshotList, SnapshotResponse};
use dmq_api::status::Code;
use dmq_runtime::handle::{Handle, SnapshotFile};
use futures::StreamExt;
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_TYPE};
use http::{HeaderName, HeaderValue};
use utoipa_axum::routes;

use super::convert;
use crate::error::ApiError;
use crate::extract::{LINEARIZABLE, Params};
use crate::http::respond;
use crate::http::streaming::{self, Disconnected};
use crate::openapi::{AuthErrors, FileContent};
use crate::state::Routes;

pub(crate) fn routes() -> Vec<Routes> {
    vec![
        routes!(list_snapshots, take_snapshot),
        routes!(get_latest_snapshot),
    ]
}

const SNAPSHOTS: &str = "/quorum/snapshots";

/// Lists this node's durable snapshots, newest first.
#[utoipa::path(
    get, path = SNAPSHOTS, tag = "quorum", operation_id = "listSnapshots",
    responses((status = 200, description = "The snapshots", body = SnapshotList))
)]
pub(super) async fn list_snapshots(State(handle): State<Handle>) -> Result<Response, ApiError> {
    let snapshots = handle.snapshots().await?;
    respond::json(&SnapshotList {
        snapshots: snapshots.iter().map(convert::snapshot).collect(),
    })
}

/// Takes a snapshot of this node's state, and responds once it is durable.
#[utoipa::path(
    post, path = SNAPSHOTS, tag = "quorum", operation_id = "takeSnapshot",
    security(("adminToken" = [])),
    responses(
        (status = 200, description = "The snapshot", body = SnapshotResponse),
        AuthErrors,
        (status = 503, description = "The node cannot take a snapshot right now"),
    )
)]
pub(super) async fn take_snapshot(State(handle): State<Handle>) -> Result<Response, ApiError> {
    let taken = handle.take_snapshot().await?;
    let response = respond::json(&convert::snapshot(&taken))?;
    let last = taken.meta.last;
    Ok(respond::with_position(response, last.index, last.term))
}

/// Downloads this node's latest snapshot, for use as a backup.
///
/// If the node has no snapshot yet, it takes one first.
#[utoipa::path(
    get, path = "/quorum/snapshots/latest", tag = "quorum", operation_id = "getLatestSnapshot",
    params(SnapshotQuery),
    security(("adminToken" = [])),
    responses(
        (status = 200, description = "The snapshot file", body = inline(FileContent), content_type = "application/octet-stream", headers(
            ("x-metadata-index" = u64, description = "Index of the last entry in the snapshot"),
            ("x-metadata-term" = u64, description = "Term of the last entry in the snapshot"),
            ("x-metadata-cluster-id" = String, description = "Cluster id"),
            ("x-metadata-incarnation" = String, description = "Cluster incarnation, which identifies the log history"),
            ("x-metadata-feature-level" = u32, description = "Feature level of the snapshot"),
            ("x-metadata-sha256" = String, description = "SHA-256 checksum of the file, as 64 hex digits"),
        )),
        AuthErrors,
        (status = 503, description = "The node cannot provide a snapshot right now"),
    )
)]
pub(super) async fn get_latest_snapshot(
    State(handle): State<Handle>,
    Params(query): Params<SnapshotQuery>,
) -> Result<Response, ApiError> {
    let fresh = query.fresh == Some(true);
    if fresh {
        handle.read(LINEARIZABLE).await?;
    }
    let file = handle.snapshot_file(fresh).await?;
    let headers = headers(&file)?;
    let mut content = file.content;
    let mut response = streaming::file(async move |mut pieces| {
        while let Some(chunk) = content.next().await {
            let chunk = chunk.map_err(|error| {
                tracing::error!(
                    error,
                    "failed to read the snapshot file; aborting the download"
                );
                Disconnected
            })?;
            pieces.bytes(chunk).await?;
        }
        Ok(pieces)
    })?;
    response.headers_mut().extend(headers);
    let last = file.info.meta.last;
    Ok(respond::with_position(response, last.index, last.term))
}

/// Builds the headers that describe the file. `Content-Length` lets clients detect a truncated
/// download.
fn headers(file: &SnapshotFile) -> Result<Vec<(HeaderName, HeaderValue)>, ApiError> {
    let meta = &file.info.meta;
    let name = format!("{}-{}.snap", meta.cluster_id, meta.last.index);
    let texts = [
        (CONTENT_TYPE, "application/octet-stream".to_owned()),
        (CACHE_CONTROL, "no-store".to_owned()),
        (CONTENT_LENGTH, file.info.file_bytes.to_string()),
        (
            CONTENT_DISPOSITION,
            format!("attachment; filename=\"{name}\""),
        ),
        (
            HeaderName::from_static(header::METADATA_CLUSTER_ID),
            meta.cluster_id.clone(),
        ),
        (
            HeaderName::from_static(header::METADATA_INCARNATION),
            meta.incarnation.to_string(),
        ),
        (
            HeaderName::from_static(header::METADATA_FEATURE_LEVEL),
            meta.feature_level.to_string(),
        ),
        (
            HeaderName::from_static(header::METADATA_SHA256),
            file.sha256.clone(),
        ),
    ];
    let value = |(name, text): (HeaderName, String)| Ok((name, HeaderValue::try_from(text)?));
    let values: Result<_, http::header::InvalidHeaderValue> =
        texts.into_iter().map(value).collect();
    values.map_err(|error| ApiError::new(Code::Internal, error.to_string()))
}
