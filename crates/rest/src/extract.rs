//! Request extractors, and the validation that does not depend on metadata.

pub(crate) mod body;
mod decode_error;
pub(crate) mod json;
mod read;
mod shape;
mod strict;

use std::marker::PhantomData;
use std::time::Duration;

use axum::extract::{FromRequest, FromRequestParts, Query, RawPathParams, Request};
use bytes::Bytes;
use dmq_api::rest::deleted_topics::DeleteTopicQuery;
use dmq_api::rest::{header, query};
use dmq_api::status::Code;
use dmq_metadata::{Fingerprint, Idempotency, IdempotencyKey};
use dmq_replica::Ack;
use dmq_runtime::handle::CommandRequest;
use http::header::{CONTENT_TYPE, IF_MATCH};
use http::request::Parts;
use serde::de::DeserializeOwned;

use self::decode_error::DecodeError;
pub(crate) use self::read::{LINEARIZABLE, LOCAL, Read, freshness};
use self::shape::ShapeLimits;
use crate::auth::{Caller, admission};
use crate::error::ApiError;
use crate::routes::summary::on_scan_thread;
use crate::state::App;

/// Maximum `timeoutMs` that a client can request.
const TIMEOUT_MAX_MS: u64 = 60_000;

/// Extracts path parameters.
pub(crate) struct Path<T>(pub(crate) T);

/// Extracts query parameters, rejecting unknown ones.
pub(crate) struct Params<T>(pub(crate) T);

/// Extracts a required JSON body.
pub(crate) struct Json<T>(pub(crate) T);

/// Extracts a JSON body that may list every partition. It stays unparsed while its request waits for
/// other plans, because only the unparsed size counts towards the limit on buffered bodies.
pub(crate) struct Upload<T>(Bytes, PhantomData<T>);

/// Extracts the query, body, headers and caller of a write request.
pub(crate) struct Write<Q, B> {
    pub(crate) query: Q,
    pub(crate) body: B,
    pub(crate) idempotency: Option<Idempotency>,
    pub(crate) if_match: Option<u32>,
    pub(crate) caller: Caller,
}

/// The body type for writes that take no body.
#[derive(Default, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NoBody {}

/// Query parameters common to all writes.
pub(crate) trait WriteParams: DeserializeOwned + Send {
    fn ack(&self) -> Option<query::Ack>;
    fn timeout_ms(&self) -> Option<u64>;
}

impl WriteParams for query::WriteQuery {
    fn ack(&self) -> Option<query::Ack> {
        self.ack
    }

    fn timeout_ms(&self) -> Option<u64> {
        self.timeout_ms
    }
}

impl WriteParams for query::TryWriteQuery {
    fn ack(&self) -> Option<query::Ack> {
        self.ack
    }

    fn timeout_ms(&self) -> Option<u64> {
        self.timeout_ms
    }
}

impl WriteParams for DeleteTopicQuery {
    fn ack(&self) -> Option<query::Ack> {
        self.ack
    }

    fn timeout_ms(&self) -> Option<u64> {
        self.timeout_ms
    }
}

impl<Q: WriteParams, B> Write<Q, B> {
    /// Validates `command` and attaches the caller, idempotency key, ack mode and timeout.
    pub(crate) fn command(
        &self,
        command: dmq_metadata::Command,
    ) -> Result<CommandRequest, ApiError> {
        command.check()?;
        self.check_if_match(&command)?;
        Ok(CommandRequest {
            command,
            principal: self.caller.principal.clone(),
            is_admin: self.caller.is_admin,
            idempotency: self.idempotency.clone(),
            ack: match self.query.ack().unwrap_or_default() {
                query::Ack::Applied => Ack::Applied,
                query::Ack::Projected => Ack::Projected,
            },
            timeout: timeout(self.query.timeout_ms())?,
            evidence: Vec::new(),
        })
    }

    /// Rejects `If-Match` on commands that would ignore it, because the client relies on the
    /// precondition.
    fn check_if_match(&self, command: &dmq_metadata::Command) -> Result<(), ApiError> {
        use dmq_metadata::Command;
        let honoured = matches!(
            command,
            Command::UpdatePartition(_) | Command::UpdateLeader(_)
        );
        let Some(epoch) = self.if_match.filter(|_| !honoured) else {
            return Ok(());
        };
        let rule = "this header is only supported on requests that change a single partition";
        let value = format!("\"{epoch}\"");
        Err(ApiError::of_field(
            Code::InvalidHeader,
            "If-Match",
            &value,
            rule,
        ))
    }
}

/// Validates `timeoutMs`. If it is absent, the member derives a default from the election timeout.
pub(crate) fn timeout(given: Option<u64>) -> Result<Option<Duration>, ApiError> {
    let Some(milliseconds) = given else {
        return Ok(None);
    };
    if (1..=TIMEOUT_MAX_MS).contains(&milliseconds) {
        return Ok(Some(Duration::from_millis(milliseconds)));
    }
    let rule = format!("must be from 1 to {TIMEOUT_MAX_MS}");
    Err(ApiError::invalid("timeoutMs", milliseconds, &rule))
}

impl<T, S> FromRequestParts<S> for Path<T>
where
    T: DeserializeOwned + Send,
    S: Send + Sync,
{
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        match RawPathParams::from_request_parts(parts, state).await {
            Ok(given) => parameters(&Vec::from_iter(&given)).map(Self),
            Err(rejection) => Err(ApiError::new(Code::InvalidParameter, rejection.body_text())),
        }
    }
}

impl<T, S> FromRequestParts<S> for Params<T>
where
    T: DeserializeOwned + Send,
    S: Send + Sync,
{
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, ApiError> {
        params(parts).map(Self)
    }
}

fn params<T: DeserializeOwned>(parts: &Parts) -> Result<T, ApiError> {
    let pairs = query_pairs(parts);
    parameters(&borrowed(&pairs))
}

fn borrowed(pairs: &[(String, String)]) -> Vec<(&str, &str)> {
    let pairs = pairs.iter();
    pairs.map(|(name, text)| (&**name, &**text)).collect()
}

/// Deserialises path or query parameters. `serde_urlencoded` parses numbers and booleans from text,
/// but accepts only a query string.
fn parameters<T: DeserializeOwned>(given: &[(&str, &str)]) -> Result<T, ApiError> {
    let mut encoder = form_urlencoded::Serializer::new(String::new());
    let query = encoder.extend_pairs(given).finish();
    let pairs = serde_urlencoded::Deserializer::new(form_urlencoded::parse(query.as_bytes()));
    serde_path_to_error::deserialize(pairs).map_err(|error| {
        let error = DecodeError::new(error.path(), &error.inner().to_string());
        error.in_parameters(given).into()
    })
}

/// Splits the query string into name-value pairs. Any string can be split, so this never fails.
pub(crate) fn query_pairs(parts: &Parts) -> Vec<(String, String)> {
    Query::try_from_uri(&parts.uri).map_or_else(|_| Vec::new(), |Query(pairs)| pairs)
}

impl<T, S> FromRequest<S> for Json<T>
where
    T: DeserializeOwned,
    S: Send + Sync,
{
    type Rejection = ApiError;

    async fn from_request(request: Request, _state: &S) -> Result<Self, ApiError> {
        let (parts, content) = request.into_parts();
        let bytes = body::read(&parts.headers, content).await?;
        body::require_json(&parts.headers)?;
        json::read(&bytes).map(Self)
    }
}

impl<T: DeserializeOwned + Send + 'static> FromRequest<App> for Upload<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, app: &App) -> Result<Self, ApiError> {
        let (parts, content) = request.into_parts();
        let bytes = body::read_for_route(app, &parts, content).await?;
        body::require_json(&parts.headers)?;
        let counts = app.handle.view().image.counts();
        let limits = ShapeLimits::of_plan(counts.topics, counts.partitions);
        without_blocking(bytes.clone(), move |bytes| json::check(bytes, limits)).await?;
        Ok(Self(bytes, PhantomData))
    }
}

impl<T: DeserializeOwned + Send + 'static> Upload<T> {
    pub(crate) async fn parse(self) -> Result<T, ApiError> {
        without_blocking(self.0, json::parse).await
    }
}

/// Reads a large body on another thread, so that it does not delay broker heartbeats.
async fn without_blocking<T: Send + 'static>(
    bytes: Bytes,
    read: impl FnOnce(&[u8]) -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    if bytes.len() <= body::BODY_BYTES_MAX {
        return read(&bytes);
    }
    on_scan_thread(move || read(&bytes)).await?
}

/// Parses an optional JSON body.
pub(crate) fn optional<T: DeserializeOwned + Default>(
    parts: &Parts,
    bytes: &[u8],
) -> Result<T, ApiError> {
    if bytes.is_empty() {
        return Ok(T::default());
    }
    body::require_json(&parts.headers)?;
    json::read(bytes)
}

impl<Q, B, S> FromRequest<S> for Write<Q, B>
where
    Q: WriteParams,
    B: RequestBody,
    S: Send + Sync,
{
    type Rejection = ApiError;

    async fn from_request(request: Request, _state: &S) -> Result<Self, ApiError> {
        let (parts, content) = request.into_parts();
        let bytes = body::read(&parts.headers, content).await?;
        Ok(Self {
            query: params(&parts)?,
            idempotency: idempotency(&parts, &bytes)?,
            caller: admission::of(&parts),
            if_match: if_match(&parts)?,
            body: B::read(&parts, &bytes)?,
        })
    }
}

/// A type that can be parsed from the body of a write.
pub(crate) trait RequestBody: Sized {
    fn read(parts: &Parts, bytes: &[u8]) -> Result<Self, ApiError>;
}

impl RequestBody for NoBody {
    /// Accepts an empty body or an empty object.
    fn read(parts: &Parts, bytes: &[u8]) -> Result<Self, ApiError> {
        if bytes.is_empty() {
            return Ok(Self {});
        }
        if parts.headers.contains_key(CONTENT_TYPE) {
            body::require_json(&parts.headers)?;
        }
        json::read(bytes)
    }
}

impl RequestBody for dmq_api::rest::quarantine::QuarantineRequest {
    fn read(parts: &Parts, bytes: &[u8]) -> Result<Self, ApiError> {
        optional(parts, bytes)
    }
}

/// Implements `RequestBody` for required JSON bodies.
macro_rules! json_bodies {
    ($($body:ty),*) => {$(
        impl RequestBody for $body {
            fn read(parts: &Parts, bytes: &[u8]) -> Result<Self, ApiError> {
                body::require_json(&parts.headers)?;
                json::read(bytes)
            }
        }
    )*};
}

json_bodies! {
    dmq_api::rest::topics::CreateTopicRequest,
    dmq_api::rest::topics::UpdatePartitionRequest,
    dmq_api::rest::topics::ElectLeaderRequest,
    dmq_api::rest::brokers::RegisterBrokerRequest,
    dmq_api::rest::topics::CreatePartitionsRequest,
    dmq_api::rest::brokers::ProducerIdsRequest,
    dmq_api::rest::batch::TopicsBatchRequest,
    dmq_api::rest::batch::AlterPartitionsRequest,
    dmq_api::rest::batch::ElectionsRequest,
    dmq_api::rest::batch::ReassignRequest,
    dmq_api::rest::batch::CancelReassignmentsRequest,
    dmq_api::rest::configs::AlterConfigsRequest,
    dmq_api::rest::kafka::AdoptReplicasRequest,
    dmq_api::rest::kafka::AlterAclsRequest,
    dmq_api::rest::kafka::AlterQuotasRequest,
    dmq_api::rest::scram::AlterScramRequest,
    dmq_api::rest::policies::AlterTopicPoliciesRequest,
    dmq_api::rest::transaction::TransactionRequest,
    dmq_api::rest::features::SetFeaturesRequest
}

/// Reads the `Idempotency-Key` and fingerprints the method, path, `If-Match` header and body.
fn idempotency(parts: &Parts, body: &[u8]) -> Result<Option<Idempotency>, ApiError> {
    let Some(value) = parts.headers.get(header::IDEMPOTENCY_KEY) else {
        return Ok(None);
    };
    let key = IdempotencyKey::parse(value.to_str().unwrap_or_default())?;
    let method = parts.method.as_str().as_bytes();
    let if_match = parts
        .headers
        .get(IF_MATCH)
        .map_or(&b""[..], |value| value.as_bytes());
    let path = parts.uri.path().as_bytes();
    let fingerprint = Fingerprint::of(&[method, path, if_match, body]);
    Ok(Some(Idempotency { key, fingerprint }))
}

/// Parses `If-Match: "<partition epoch>"`. `*` is treated as no precondition.
fn if_match(parts: &Parts) -> Result<Option<u32>, ApiError> {
    let Some(value) = parts.headers.get(IF_MATCH) else {
        return Ok(None);
    };
    let text = value.to_str().unwrap_or_default();
    if text == "*" {
        return Ok(None);
    }
    let epoch = text
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'));
    let epoch = epoch.and_then(|epoch| epoch.parse().ok()).ok_or_else(|| {
        let rule = "expected one quoted partition epoch, such as \"7\", or *";
        ApiError::of_field(Code::InvalidHeader, "If-Match", text, rule)
    })?;
    Ok(Some(epoch))
}
