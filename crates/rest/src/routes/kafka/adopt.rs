//! The route that keeps the brokers' replicas across a restore.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::kafka::{AdoptReplicasRequest, AdoptReplicasResponse};
use dmq_api::rest::query::TryWriteQuery;
use dmq_metadata::{
    AdoptReplicas, AdoptedPartition, BrokerId, Command, PartitionId, Reply, TopicId,
};
use utoipa_axum::routes;

use crate::error::ApiError;
use crate::extract::Write;
use crate::openapi::{AuthErrors, IdempotencyKey, WriteErrors};
use crate::routes::submit::submit_or_dry_run;
use crate::state::{App, Routes};

pub(super) fn routes() -> Routes {
    routes!(adopt_replicas)
}

/// Gives restored partitions the replicas that they have in a held broker's copy of the metadata.
///
/// Call it before confirming the recovery. It skips a partition that does not exist, or that has an
/// ISR member which already follows this quorum.
#[utoipa::path(
    post, path = "/kafka:adopt-replicas", tag = "cluster", operation_id = "adoptKafkaReplicas",
    security(("adminToken" = [])),
    request_body = AdoptReplicasRequest,
    params(TryWriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The replicas were adopted", body = AdoptReplicasResponse),
        AuthErrors,
        (status = 422, description = "The copy is invalid or outdated, or nothing was lost"),
        WriteErrors,
    )
)]
async fn adopt_replicas(
    State(app): State<App>,
    write: Write<TryWriteQuery, AdoptReplicasRequest>,
) -> Result<Response, ApiError> {
    let brokers = |ids: &[u32]| ids.iter().copied().map(BrokerId).collect::<Vec<_>>();
    let partitions = write.body.partitions.iter().map(|it| AdoptedPartition {
        topic_id: TopicId(it.topic_id),
        partition_id: PartitionId(it.partition_id),
        replicas: brokers(&it.replicas),
        complete: brokers(&it.complete_replicas),
        leader: BrokerId(it.leader_id),
    });
    let command = Command::AdoptReplicas(AdoptReplicas {
        offset: write.body.offset,
        accepts_older: write.body.accept_older_copy == Some(true),
        partitions: partitions.collect(),
        stale_brokers: brokers(write.body.stale_brokers.as_deref().unwrap_or_default()),
    });
    let show = |reply: &Reply| {
        let Reply::KafkaUpdated(changed) = reply else {
            return None;
        };
        let mut response = AdoptReplicasResponse::default();
        response.changed = *changed;
        Some(response)
    };
    submit_or_dry_run(&app, &write, command, show).await
}
