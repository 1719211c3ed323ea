//! Routes for the feature level, feature flags and state hash.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::features::{FeaturesResponse, SetFeaturesRequest, StateHashResponse};
use dmq_api::rest::query::{ReadQuery, StateHashQuery, TryWriteQuery};
use dmq_metadata::{Command, FeatureLevel, FlagName, Image, LogIndex, MemberId, Reply, SetFlags};
use dmq_replica::{RequestError, Status};
use dmq_runtime::handle::Handle;
use utoipa_axum::routes;

use super::submit::submit_or_dry_run;
use crate::error::{ApiError, required};
use crate::extract::{Params, Read, Write, timeout};
use crate::http::respond;
use crate::openapi::{AuthErrors, IdempotencyKey, ReadErrors, WriteErrors};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(get_features, set_features), routes!(get_state_hash)]
}

const FEATURES: &str = "/features";

/// Returns the current feature level and flags, and the levels that this node supports.
#[utoipa::path(
    get, path = FEATURES, tag = "cluster", operation_id = "getFeatures",
    params(ReadQuery),
    responses(
        (status = 200, description = "The feature level and flags", body = FeaturesResponse),
        ReadErrors,
    )
)]
pub(super) async fn get_features(
    State(handle): State<Handle>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    let view = handle.read(freshness).await?;
    respond::viewed(&view, &features(&view.image))
}

fn features(image: &Image) -> FeaturesResponse {
    FeaturesResponse {
        feature_level: image.feature_level().0,
        flags: image.flags().map(str::to_owned).collect(),
        supported_min: FeatureLevel::MIN.0,
        supported_max: FeatureLevel::MAX.0,
    }
}

/// Raises the feature level, or enables and disables feature flags.
#[utoipa::path(
    put, path = FEATURES, tag = "cluster", operation_id = "setFeatures",
    request_body = SetFeaturesRequest, security(("adminToken" = [])),
    params(TryWriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The updated feature level and flags", body = FeaturesResponse),
        AuthErrors,
        (status = 409, description = "The level is lower than the current one, or a broker does not support the change"),
        (status = 422, description = "The level is not supported"),
        WriteErrors,
    )
)]
pub(super) async fn set_features(
    State(app): State<App>,
    write: Write<TryWriteQuery, SetFeaturesRequest>,
) -> Result<Response, ApiError> {
    match (write.body.feature_level, &write.body.flags) {
        (Some(level), Some(_)) => {
            let rule = "cannot set featureLevel and flags in the same request";
            Err(ApiError::invalid("featureLevel", level, rule))
        }
        (None, Some(flags)) => set_flags(&app, &write, to_flags(flags)?).await,
        (level, None) => {
            set_level(&app, &write, FeatureLevel(required(level, "featureLevel")?)).await
        }
    }
}

type SetFeatures = Write<TryWriteQuery, SetFeaturesRequest>;

async fn set_level(
    app: &App,
    write: &SetFeatures,
    level: FeatureLevel,
) -> Result<Response, ApiError> {
    let show = |reply: &Reply| match reply {
        Reply::FeatureLevelSet(level) => Some(FeaturesResponse {
            feature_level: level.0,
            ..features(&app.handle.view().image)
        }),
        _ => None,
    };
    let response = submit_or_dry_run(app, write, Command::SetFeatureLevel(level), show).await?;
    if write.query.validate_only == Some(true) {
        check_voters(&app.handle.status(), level)?;
    }
    Ok(response)
}

/// Checks that every voter supports `level`. The driver does this for real requests, but dry runs
/// bypass the driver.
fn check_voters(status: &Status, level: FeatureLevel) -> Result<(), RequestError> {
    let lacks = |voter: &&MemberId| match status.rows.iter().find(|row| row.member == **voter) {
        Some(row) => row.features.1 < level,
        None => status.is_leader() && **voter != status.identity.member,
    };
    match status.configuration.1.all_voters().find(lacks) {
        Some(voter) if level > status.feature_level => Err(RequestError::Unavailable(format!(
            "not every voter supports feature level {level} yet; waiting for node {}",
            voter.node
        ))),
        _ => Ok(()),
    }
}

async fn set_flags(app: &App, write: &SetFeatures, set: SetFlags) -> Result<Response, ApiError> {
    let command = Command::SetFlags(set.clone());
    let show = |_: &Reply| {
        let mut shown = features(&app.handle.view().image);
        let mut flags = BTreeSet::from_iter(std::mem::take(&mut shown.flags));
        flags.extend(set.on.iter().map(ToString::to_string));
        flags.retain(|flag| set.off.iter().all(|off| off.as_str() != flag));
        shown.flags.extend(flags);
        Some(shown)
    };
    submit_or_dry_run(app, write, command, show).await
}

fn to_flags(flags: &BTreeMap<String, bool>) -> Result<SetFlags, ApiError> {
    let mut set = SetFlags::default();
    for (name, is_on) in flags {
        let list = if *is_on { &mut set.on } else { &mut set.off };
        list.push(FlagName::parse(name)?);
    }
    Ok(set)
}

/// Returns the state hash at a log index.
///
/// All nodes must report the same hash for the same index.
#[utoipa::path(
    get, path = "/state-hash", tag = "cluster", operation_id = "getStateHash",
    params(StateHashQuery),
    responses(
        (status = 200, description = "The state hash", body = StateHashResponse),
        (status = 410, description = "The hash for that index is no longer retained"),
        (status = 503, description = "This node has not caught up yet. Retry, or try another node"),
        (status = 504, description = "Timed out waiting for the index to be applied"),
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
