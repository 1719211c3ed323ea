//! The query of a read: the parameters that all reads share, and the route's own.

use axum::extract::FromRequestParts;
use dmq_api::problem::Problem;
use dmq_api::rest::query::{Consistency, ReadQuery};
use dmq_api::status::Code;
use dmq_metadata::LogIndex;
use dmq_replica::ReadRequest;
use http::request::Parts;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use utoipa::IntoParams;
use utoipa::openapi::path::ParameterIn;

use super::{borrowed, parameters, query_pairs, timeout};
use crate::error::ApiError;

/// The fields of [`ReadQuery`].
const SHARED: [&str; 3] = ["consistency", "minIndex", "timeoutMs"];

/// Extracts the query of a read, rejecting unknown parameters. `#[serde(flatten)]` cannot combine
/// the two types, because it accepts unknown fields and parses no numbers from text.
pub(crate) struct Read<Q = NoParams> {
    pub(crate) freshness: ReadRequest,
    pub(crate) query: Q,
}

/// The query of a read that has only the shared parameters.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(crate) struct NoParams {}

impl<Q, S> FromRequestParts<S> for Read<Q>
where
    Q: DeserializeOwned + IntoParams + Send,
    S: Send + Sync,
{
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, ApiError> {
        let pairs = query_pairs(parts);
        let (shared, own): (Vec<_>, Vec<_>) = borrowed(&pairs)
            .into_iter()
            .partition(|(name, _)| SHARED.contains(name));
        let query = parameters(&own);
        Ok(Self {
            query: query.map_err(|error| unknown_parameter::<Q>(&own).unwrap_or(error))?,
            freshness: freshness(&parameters(&shared)?)?,
        })
    }
}

/// Reports a parameter that `Q` lacks. Its own error would not list the shared parameters.
fn unknown_parameter<Q: IntoParams>(given: &[(&str, &str)]) -> Option<ApiError> {
    let own = Q::into_params(|| Some(ParameterIn::Query));
    let own = own.iter().map(|parameter| parameter.name.as_str());
    let known: Vec<&str> = SHARED.into_iter().chain(own).collect();
    let (name, _) = given.iter().find(|(name, _)| !known.contains(name))?;
    let detail = format!("{name} is unknown: expected one of {}", known.join(", "));
    let problem = Problem::new(Code::InvalidParameter, detail);
    Some(problem.with_field(*name).into())
}

/// Builds a read request from the shared parameters, applying defaults.
pub(crate) fn freshness(query: &ReadQuery) -> Result<ReadRequest, ApiError> {
    Ok(ReadRequest {
        linearizable: query.consistency == Some(Consistency::Linearizable),
        min_index: query.min_index.map(LogIndex),
        wait: timeout(query.timeout_ms)?,
    })
}

/// A read of the node's own state, with the default timeout.
pub(crate) const LOCAL: ReadRequest = ReadRequest {
    linearizable: false,
    min_index: None,
    wait: None,
};

/// A read that includes every acknowledged write, with the default timeout.
pub(crate) const LINEARIZABLE: ReadRequest = ReadRequest {
    linearizable: true,
    ..LOCAL
};
