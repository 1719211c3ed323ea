//! Broker routes for registration, listing, heartbeats and producer ids.

use std::collections::BTreeSet;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::brokers::{
    BrokerFeaturesBody, BrokerResponse, HeartbeatRequest, HeartbeatResponse, ListenerBody,
    PlainHeartbeatResponse, ProducerIdsRequest, ProducerIdsResponse, RegisterBrokerRequest,
};
use dmq_api::rest::query::{Ack, ReadQuery, UnregisterBrokerQuery, WriteQuery};
use dmq_api::status::Code;
use dmq_metadata::{
    AllocateProducerIds, BrokerEpoch, BrokerFeatures, BrokerId, BrokerIncarnation, ClusterId,
    Command, FeatureLevel, FlagName, Host, Image, Listener, ListenerName, LogIndex,
    PRODUCER_ID_BLOCK, Rack, RegisterBroker, Rejection, RejectionCode, Reply, SecurityProtocol,
    UnregisterBroker,
};
use dmq_raft::EntryId;
use dmq_replica::{Heartbeat, HeartbeatOutcome};
use dmq_runtime::handle::Handle;
use serde::Deserialize;
use utoipa_axum::routes;

use super::convert;
use super::submit::{linearizable, submit};
use crate::auth::Caller;
use crate::error::{ApiError, required};
use crate::extract::{Json, NoBody, Path, Read, Write, WriteParams};
use crate::http::respond;
use crate::openapi::{IdempotencyKey, ReadErrors, ValidationFailed, WriteErrors};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![
        routes!(register_broker, list_brokers),
        routes!(get_broker, unregister_broker),
        routes!(heartbeat),
        routes!(plain_heartbeat),
        routes!(allocate_producer_ids),
    ]
}

const BROKERS: &str = "/brokers";
const BROKER: &str = "/brokers/{id}";

#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Path)]
pub(crate) struct BrokerPath {
    /// Broker id
    pub(crate) id: u32,
}

/// Registers a broker.
///
/// The same broker incarnation can safely register again.
#[utoipa::path(
    post, path = BROKERS, tag = "brokers", operation_id = "registerBroker",
    request_body = RegisterBrokerRequest,
    params(WriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The registered broker", body = BrokerResponse),
        (status = 409, description = "Another incarnation of this broker is still alive, or the broker belongs to a \
             different cluster"),
        ValidationFailed,
        WriteErrors,
    )
)]
pub(crate) async fn register_broker(
    State(app): State<App>,
    write: Write<WriteQuery, RegisterBrokerRequest>,
) -> Result<Response, ApiError> {
    let register = to_register(&write.body)?;
    write.caller.check_broker(register.broker_id.0)?;
    check_broker_id(&app.handle.view().image, register.broker_id)?;
    let command = Command::RegisterBroker(register);
    let done = submit(&app, write.command(command)?).await?;
    done.respond(|reply| match reply {
        Reply::BrokerRegistered(broker) => Some(convert::broker(broker)),
        _ => None,
    })
}

/// Rejects ids above `i32::MAX` unless they are already registered. Earlier releases accepted such
/// ids, and those brokers must still be able to re-register.
pub(super) fn check_broker_id(image: &Image, id: BrokerId) -> Result<(), ApiError> {
    if i32::try_from(id.0).is_ok() || image.broker(id).is_some() {
        return Ok(());
    }
    Err(ApiError::invalid(
        "id",
        id,
        "must be between 0 and 2147483647",
    ))
}

pub(crate) fn to_register(body: &RegisterBrokerRequest) -> Result<RegisterBroker, ApiError> {
    let host = required(body.host.as_deref(), "host")?;
    let listeners = body.listeners.iter().flatten().map(to_listener);
    let mut listeners: Vec<Listener> = listeners.collect::<Result<_, _>>()?;
    listeners.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(RegisterBroker {
        broker_id: BrokerId(required(body.id, "id")?),
        cluster_id: body
            .cluster_id
            .as_deref()
            .map(ClusterId::parse)
            .transpose()?,
        incarnation: body.incarnation_id.map(BrokerIncarnation),
        host: Host::parse(host)?,
        port: required(body.port, "port")?,
        rack: body.rack.as_deref().map(Rack::parse).transpose()?,
        listeners,
        features: body.features.as_ref().map(to_features).transpose()?,
        previous_epoch: body.previous_broker_epoch.map(BrokerEpoch),
        live_from_epoch: None,
        kafka: None,
    })
}

fn to_listener(body: &ListenerBody) -> Result<Listener, Rejection> {
    let protocol = body.security_protocol.as_deref().unwrap_or("PLAINTEXT");
    Ok(Listener {
        name: ListenerName::parse(&body.name)?,
        host: Host::parse(&body.host).map_err(|rejection| rejection.within("listeners"))?,
        port: body.port,
        security_protocol: SecurityProtocol::parse(protocol)?,
    })
}

fn to_features(body: &BrokerFeaturesBody) -> Result<BrokerFeatures, Rejection> {
    let flags = body
        .flags
        .iter()
        .flatten()
        .map(|flag| FlagName::parse(flag));
    let flags: Result<BTreeSet<FlagName>, _> = flags.collect();
    // Responses cannot represent a level above `i32::MAX`, so treat it as unlimited.
    let level_max = body.supported_max.filter(|max| i32::try_from(*max).is_ok());
    Ok(BrokerFeatures {
        level_min: FeatureLevel(body.supported_min.unwrap_or(0)),
        level_max: FeatureLevel(level_max.unwrap_or(u32::MAX)),
        flags: Vec::from_iter(flags.map_err(|rejection| rejection.within("features"))?),
    })
}

/// Allocates a block of producer ids to a broker, for use by idempotent producers.
#[utoipa::path(
    post, path = "/producer-ids", tag = "brokers", operation_id = "allocateProducerIds",
    request_body = ProducerIdsRequest,
    params(WriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The allocated block", body = ProducerIdsResponse),
        (status = 404, description = "The broker is not registered"),
        (status = 409, description = "The broker epoch is stale"),
        WriteErrors,
    )
)]
async fn allocate_producer_ids(
    State(app): State<App>,
    write: Write<WriteQuery, ProducerIdsRequest>,
) -> Result<Response, ApiError> {
    write.caller.check_broker(write.body.broker_id)?;
    let command = Command::AllocateProducerIds(AllocateProducerIds {
        broker_id: BrokerId(write.body.broker_id),
        epoch: BrokerEpoch(write.body.broker_epoch),
    });
    let done = submit(&app, write.command(command)?).await?;
    done.respond(|reply| match reply {
        Reply::ProducerIdsAllocated(first) => Some(ProducerIdsResponse {
            producer_id_start: *first,
            producer_id_len: PRODUCER_ID_BLOCK,
        }),
        _ => None,
    })
}

/// Lists all registered brokers, ordered by id.
#[utoipa::path(
    get, path = BROKERS, tag = "brokers", operation_id = "listBrokers",
    params(ReadQuery),
    responses(
        (status = 200, description = "The brokers", body = [BrokerResponse]),
        ReadErrors,
    )
)]
pub(crate) async fn list_brokers(
    State(handle): State<Handle>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    let view = handle.read(freshness).await?;
    let brokers: Vec<BrokerResponse> = view
        .image
        .brokers()
        .map(|broker| convert::broker(broker))
        .collect();
    respond::viewed(&view, &brokers)
}

/// Returns a broker.
#[utoipa::path(
    get, path = BROKER, tag = "brokers", operation_id = "getBroker",
    params(BrokerPath, ReadQuery),
    responses(
        (status = 200, description = "The broker", body = BrokerResponse),
        (status = 404, description = "No such broker"),
        ReadErrors,
    )
)]
pub(super) async fn get_broker(
    State(handle): State<Handle>,
    Path(path): Path<BrokerPath>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    let view = handle.read(freshness).await?;
    match view.image.broker(BrokerId(path.id)) {
        Some(broker) => respond::viewed(&view, &convert::broker(broker)),
        None => Err(unknown_broker(path.id).not_found_in(&view, &handle)),
    }
}

fn unknown_broker(id: u32) -> ApiError {
    let (code, rule) = (RejectionCode::BrokerIdNotRegistered, "no such broker");
    ApiError::from(Rejection::new(code, "id", id, rule))
}

/// Permanently unregisters a broker.
///
/// Its partitions fail over to their other replicas. A live broker that has replicas needs `force`.
#[utoipa::path(
    delete, path = BROKER, tag = "brokers", operation_id = "unregisterBroker",
    params(BrokerPath, UnregisterBrokerQuery, IdempotencyKey),
    responses(
        (status = 204, description = "Unregistered"),
        (status = 404, description = "No such broker"),
        (status = 409, description = "The broker is not fenced and has replicas, and `force` is not set"),
        (status = 422, description = "The cluster's feature level is below 3"),
        WriteErrors,
    )
)]
pub(super) async fn unregister_broker(
    State(app): State<App>,
    Path(path): Path<BrokerPath>,
    write: Write<UnregisterBrokerQuery, NoBody>,
) -> Result<Response, ApiError> {
    let NoBody {} = write.body;
    let broker_id = BrokerId(path.id);
    let request = write.command(Command::UnregisterBroker(UnregisterBroker { broker_id }))?;
    // The command itself has no such rule, because Kafka's `UnregisterBroker` has none.
    if write.query.force != Some(true) && is_in_use(&app.handle.view().image, broker_id) {
        // This node may not have applied the end of a drain yet.
        let view = app.handle.read(linearizable(&request)).await?;
        if is_in_use(&view.image, broker_id) {
            let rule = format!(
                "broker {broker_id} is live and has replicas; move them, or purge their \
                 deleted topics, and stop the broker first, or pass force=true"
            );
            let error = ApiError::of_field(Code::Conflict, "force", "false", &rule);
            return Err(error.at(view.last.index, view.last.term));
        }
    }
    Ok(respond::deleted(&submit(&app, request).await?))
}

fn is_in_use(image: &Image, id: BrokerId) -> bool {
    let is_needed = || image.deleted_topics_needing(&[id]).next().is_some();
    image.broker(id).is_some_and(|broker| !broker.fenced)
        && (image.has_live_replicas_on(id) || is_needed())
}

impl WriteParams for UnregisterBrokerQuery {
    fn ack(&self) -> Option<Ack> {
        self.ack
    }

    fn timeout_ms(&self) -> Option<u64> {
        self.timeout_ms
    }
}

/// Accepts a heartbeat. The response describes the broker after the heartbeat has taken effect.
#[utoipa::path(
    post, path = "/brokers/{id}/heartbeat", tag = "brokers", operation_id = "heartbeat",
    request_body = HeartbeatRequest,
    params(BrokerPath),
    responses(
        (status = 200, description = "The broker's state, and whether it should shut down", body = HeartbeatResponse),
        (status = 404, description = "The broker is not registered"),
        (status = 409, description = "The broker epoch is stale"),
        (status = 503, description = "Unavailable. Retry, or send the heartbeat to the controller"),
    )
)]
pub(crate) async fn heartbeat(
    State(handle): State<Handle>,
    caller: Caller,
    Path(path): Path<BrokerPath>,
    Json(body): Json<HeartbeatRequest>,
) -> Result<Response, ApiError> {
    caller.check_broker(path.id)?;
    let epoch = required(body.broker_epoch, "brokerEpoch")?;
    let heartbeat = Heartbeat {
        broker_id: BrokerId(path.id),
        epoch: Some(BrokerEpoch(epoch)),
        metadata_index: body.current_metadata_index.map(LogIndex),
        want_fence: body.want_fence.unwrap_or(false),
        want_shut_down: body.want_shut_down.unwrap_or(false),
        awaits_replica: false,
    };
    let answer = handle.heartbeat(heartbeat).await?;
    let body = HeartbeatResponse {
        is_caught_up: answer.caught_up,
        is_fenced: answer.fenced,
        should_shut_down: answer.should_shut_down,
    };
    with_position(&answer, &body)
}

/// Accepts a heartbeat without a request body. The content type is ignored.
#[utoipa::path(
    post, path = "/heartbeat/{id}", tag = "brokers", operation_id = "plainHeartbeat",
    params(BrokerPath),
    responses(
        (status = 200, description = "The heartbeat was received", body = PlainHeartbeatResponse),
        (status = 404, description = "The broker is not registered"),
        (status = 503, description = "Unavailable. Retry, or send the heartbeat to the controller"),
    )
)]
async fn plain_heartbeat(
    State(handle): State<Handle>,
    caller: Caller,
    Path(path): Path<BrokerPath>,
) -> Result<Response, ApiError> {
    caller.check_broker(path.id)?;
    let heartbeat = Heartbeat {
        broker_id: BrokerId(path.id),
        epoch: None,
        metadata_index: None,
        want_fence: false,
        want_shut_down: false,
        awaits_replica: false,
    };
    let answer = handle.heartbeat(heartbeat).await?;
    let body = PlainHeartbeatResponse {
        success: true,
        metadata_version: answer.applied.index.0,
        message: "Heartbeat received".to_owned(),
        timestamp: convert::now_ms(),
    };
    with_position(&answer, &body)
}

fn with_position<T: serde::Serialize>(
    answer: &HeartbeatOutcome,
    body: &T,
) -> Result<Response, ApiError> {
    let EntryId { index, term } = answer.applied;
    respond::json(body).map(|response| respond::with_position(response, index, term))
}
