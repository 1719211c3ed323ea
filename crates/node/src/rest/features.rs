//! Feature level and state hash.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::features::{FeaturesResponse, SetFeaturesRequest, StateHashResponse};
use dmq_api::rest::query::{ReadQuery, StateHashQuery, TryWriteQuery};
use dmq_metadata::{Command, FeatureLevel, LogIndex, Reply};
use utoipa_axum::routes;

use super::error::{ApiError, required};
use super::extract::{Params, Write, timeout};
use super::openapi::{IdempotencyKey, NotAdmitted, NotCurrent, NotDone};
use super::respond;
use super::router::Routes;
use super::submit::{submit, try_out};
use super::topics::freshness;
use crate::handle::Handle;

/// The routes of this file.
pub(super) fn routes() -> Vec<Routes> {
    vec![routes!(get_features, set_features), routes!(get_state_hash)]
}

const FEATURES: &str = "/features";

/// The feature level in force, and those that this node supports.
#[utoipa::path(
    get, path = FEATURES, tag = "cluster", operation_id = "getFeatures",
    params(ReadQuery),
    responses(
        (status = 200, description = "The levels", body = FeaturesResponse),
        NotCurrent,
    )
)]
pub(super) async fn get_features(
    State(handle): State<Handle>,
    Params(query): Params<ReadQuery>,
) -> Result<Response, ApiError> {
    let view = handle.read(freshness(&query)?).await?;
    respond::viewed(&view, &features(view.image.feature_level()))
}

fn features(level: FeatureLevel) -> FeaturesResponse {
    FeaturesResponse {
        feature_level: level.0,
        supported_min: FeatureLevel::MIN.0,
        supported_max: FeatureLevel::MAX.0,
    }
}

/// Raises the feature level.
#[utoipa::path(
    put, path = FEATURES, tag = "cluster", operation_id = "setFeatures",
    request_body = SetFeaturesRequest, security(("adminToken" = [])),
    params(TryWriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The levels", body = FeaturesResponse),
        NotAdmitted,
        (status = 409, description = "The level cannot be set"),
        (status = 422, description = "The level is not supported"),
        NotDone,
    )
)]
pub(super) async fn set_features(
    State(handle): State<Handle>,
    write: Write<TryWriteQuery, SetFeaturesRequest>,
) -> Result<Response, ApiError> {
    let level = required(write.body.feature_level, "featureLevel")?;
    let request = write.command(Command::SetFeatureLevel(FeatureLevel(level)))?;
    let shown = |reply: &Reply| match reply {
        Reply::FeatureLevelSet(level) => Some(features(*level)),
        _ => None,
    };
    if write.query.validate_only == Some(true) {
        return try_out(&handle, request, shown).await;
    }
    submit(&handle, request).await?.answer(shown)
}

/// The hash of the state at an index: equal on all nodes.
#[utoipa::path(
    get, path = "/state-hash", tag = "cluster", operation_id = "getStateHash",
    params(StateHashQuery),
    responses(
        (status = 200, description = "The hash", body = StateHashResponse),
        (status = 410, description = "The hash at that index is not kept"),
        (status = 503, description = "This node does not know the present state yet: ask another one, or try again"),
        (status = 504, description = "The index was not applied in time"),
    )
)]
pub(super) async fn get_state_hash(
    State(handle): State<Handle>,
    Params(query): Params<StateHashQuery>,
) -> Result<Response, ApiError> {
    let timeout = timeout(query.timeout_ms)?;
    let hash = handle
        .state_hash(query.index.map(LogIndex), timeout)
        .await?;
    respond::json(&StateHashResponse {
        index: hash.index.0,
        state_hash: hash.hash.to_string(),
        feature_level: hash.level.0,
        node_id: handle.status().node().0,
    })
}
