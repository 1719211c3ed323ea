//! Routes that describe a partition, update its ISR and elect its leader.

use axum::extract::State;
use axum::response::Response;
use dmq_api::problem::Problem;
use dmq_api::rest::query::{ReadQuery, WriteQuery};
use dmq_api::rest::topics::{
    ElectLeaderRequest, ElectionType, PartitionResponse, RecoveryState, UpdatePartitionRequest,
};
use dmq_api::status::Code;
use dmq_metadata::{
    BrokerEpoch, BrokerId, Command, Election, IsrMember, LeaderEpoch, LeaderRecovery,
    PartitionEpoch, PartitionId, Rejection, RejectionCode, TopicRef, UpdateLeader, UpdatePartition,
};
use dmq_runtime::handle::Handle;
use serde::Deserialize;
use utoipa_axum::routes;

use super::convert;
use super::submit::submit;
use super::topics::{find, topic_ref};
use crate::error::{ApiError, required};
use crate::extract::{Path, Read, Write};
use crate::http::respond::{self, unexpected_reply};
use crate::openapi::{IdempotencyKey, IfMatch, ReadErrors, ValidationFailed, WriteErrors};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![
        routes!(get_partition, update_partition),
        routes!(elect_leader),
    ]
}

const PARTITION: &str = "/topics/{topic}/partitions/{partition}";

#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct PartitionPath {
    /// Topic name, or `id:` followed by the topic's UUID
    topic: String,
    /// Partition number
    partition: u32,
}

/// Returns a partition. The `ETag` is its partition epoch.
#[utoipa::path(
    get, path = PARTITION, tag = "partitions", operation_id = "getPartition",
    params(PartitionPath, ReadQuery),
    responses(
        (status = 200, description = "The partition", body = PartitionResponse),
        (status = 404, description = "No such topic or partition"),
        ReadErrors,
    )
)]
pub(super) async fn get_partition(
    State(handle): State<Handle>,
    Path(path): Path<PartitionPath>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    let reference = topic_ref(&path.topic)?;
    let view = handle.read(freshness).await?;
    let found = find(&view.image, &reference).and_then(|topic| {
        let partition = view.image.partition(topic.id, PartitionId(path.partition));
        partition.ok_or_else(|| unknown_partition(path.partition))
    });
    let partition = found.map_err(|error| error.not_found_in(&view, &handle))?;
    let response = respond::viewed(&view, &convert::partition(partition))?;
    Ok(respond::with_etag(response, partition.partition_epoch.0))
}

fn unknown_partition(number: u32) -> ApiError {
    let (code, rule) = (RejectionCode::UnknownTopicOrPartition, "no such partition");
    ApiError::from(Rejection::new(code, "partition", number, rule))
}

/// Updates a partition's in-sync replicas on behalf of its leader (Kafka's `AlterPartition`).
///
/// Identify the topic as `id:` followed by its UUID. A delayed request that uses the name could
/// modify a recreated topic with the same name.
#[utoipa::path(
    patch, path = PARTITION, tag = "partitions", operation_id = "updatePartition",
    request_body = UpdatePartitionRequest,
    params(PartitionPath, WriteQuery, IfMatch, IdempotencyKey),
    responses(
        (status = 200, description = "The updated partition", body = PartitionResponse),
        (status = 404, description = "No such topic or partition"),
        (status = 409, description = "An epoch is stale"),
        (status = 412, description = "`If-Match` does not match the partition epoch"),
        ValidationFailed,
        WriteErrors,
    )
)]
pub(super) async fn update_partition(
    State(app): State<App>,
    Path(path): Path<PartitionPath>,
    write: Write<WriteQuery, UpdatePartitionRequest>,
) -> Result<Response, ApiError> {
    let update = to_update(topic_ref(&path.topic)?, path.partition, &write)?;
    write.caller.check_broker(update.broker_id.0)?;
    change(&app, &write, Command::UpdatePartition(update)).await
}

/// Submits a single-partition command and responds with the updated partition.
async fn change<B>(
    app: &App,
    write: &Write<WriteQuery, B>,
    command: Command,
) -> Result<Response, ApiError> {
    let request = write.command(command)?;
    let done = submit(app, request)
        .await
        .map_err(|error| conditional(error, write.if_match))?;
    let partition = done.reply.partition().ok_or_else(unexpected_reply)?;
    let response = respond::committed(&done, &convert::partition(partition))?;
    Ok(respond::with_etag(response, partition.partition_epoch.0))
}

fn to_update(
    topic: TopicRef,
    partition: u32,
    write: &Write<WriteQuery, UpdatePartitionRequest>,
) -> Result<UpdatePartition, ApiError> {
    let body = &write.body;
    Ok(UpdatePartition {
        topic,
        partition_id: PartitionId(partition),
        broker_id: BrokerId(required(body.broker_id, "brokerId")?),
        broker_epoch: BrokerEpoch(required(body.broker_epoch, "brokerEpoch")?),
        leader_epoch: LeaderEpoch(required(body.leader_epoch, "leaderEpoch")?),
        partition_epoch: PartitionEpoch(partition_epoch(body.partition_epoch, write.if_match)?),
        new_isr: isr(
            required(body.isr.as_ref(), "isr")?,
            body.isr_epochs.as_deref(),
        )?,
        recovery: recovery(body.leader_recovery_state),
    })
}

pub(super) fn recovery(state: Option<RecoveryState>) -> LeaderRecovery {
    match state.unwrap_or_default() {
        RecoveryState::Recovered => LeaderRecovery::Recovered,
        RecoveryState::Recovering => LeaderRecovery::Recovering,
    }
}

/// Reads the partition epoch from the body or from `If-Match`. If both are given, they must match.
fn partition_epoch(in_body: Option<u32>, if_match: Option<u32>) -> Result<u32, ApiError> {
    match (in_body, if_match) {
        (Some(body), Some(header)) if body != header => {
            let rule = format!("must match the If-Match header, which is '{header}'");
            Err(ApiError::invalid("partitionEpoch", body, &rule))
        }
        (body, header) => required(header.or(body), "partitionEpoch"),
    }
}

pub(super) fn isr(brokers: &[u32], epochs: Option<&[u64]>) -> Result<Vec<IsrMember>, ApiError> {
    let Some(epochs) = epochs else {
        return Ok(brokers.iter().map(|&id| member(id, None)).collect());
    };
    if epochs.len() != brokers.len() {
        let rule = "the list must have as many entries as isr";
        return Err(ApiError::invalid("isrEpochs", epochs.len(), rule));
    }
    Ok(brokers
        .iter()
        .zip(epochs)
        .map(|(&id, &epoch)| member(id, Some(epoch)))
        .collect())
}

fn member(id: u32, epoch: Option<u64>) -> IsrMember {
    IsrMember {
        broker_id: BrokerId(id),
        broker_epoch: epoch.map(BrokerEpoch),
    }
}

/// Elects a leader for one partition.
#[utoipa::path(
    post, path = "/topics/{topic}/partitions/{partition}/leader", tag = "partitions", operation_id = "electLeader",
    request_body = ElectLeaderRequest,
    params(PartitionPath, WriteQuery, IfMatch, IdempotencyKey),
    responses(
        (status = 200, description = "The updated partition", body = PartitionResponse),
        (status = 404, description = "No such topic or partition"),
        (status = 409, description = "The broker is already the leader or is not eligible, or an epoch is stale"),
        (status = 412, description = "`If-Match` does not match the partition epoch"),
        ValidationFailed,
        WriteErrors,
    )
)]
pub(super) async fn elect_leader(
    State(app): State<App>,
    Path(path): Path<PartitionPath>,
    write: Write<WriteQuery, ElectLeaderRequest>,
) -> Result<Response, ApiError> {
    let command = Command::UpdateLeader(UpdateLeader {
        topic: topic_ref(&path.topic)?,
        partition_id: PartitionId(path.partition),
        election: election(write.body.kind, write.body.broker_id)?,
        leader_epoch: write.body.leader_epoch.map(LeaderEpoch),
        partition_epoch: write.if_match.map(PartitionEpoch),
    });
    change(&app, &write, command).await
}

pub(super) fn election(
    kind: Option<ElectionType>,
    broker: Option<u32>,
) -> Result<Election, ApiError> {
    match (kind, broker) {
        (Some(ElectionType::Preferred), None) => Ok(Election::Preferred),
        (Some(ElectionType::Unclean), None) => Ok(Election::Unclean),
        (None, Some(broker)) => Ok(Election::Designated(BrokerId(broker))),
        (None, None) | (Some(_), Some(_)) => {
            let text = "specify exactly one of type and brokerId";
            Err(ApiError::from(
                Problem::new(Code::InvalidRequest, text).with_field("type"),
            ))
        }
    }
}

/// Turns a partition epoch mismatch into a 412 if the epoch came from `If-Match`.
fn conditional(error: ApiError, if_match: Option<u32>) -> ApiError {
    let about_epoch = matches!(error.code(), "INVALID_UPDATE_VERSION" | "NEWER_STATE_KNOWN")
        && error.field() == Some("partitionEpoch");
    if if_match.is_some() && about_epoch {
        return error.recast(Code::PreconditionFailed, "If-Match");
    }
    error
}
