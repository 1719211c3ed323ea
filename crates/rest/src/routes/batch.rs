//! Batch routes for topics, ISR updates, elections and reassignments. Each batch is one log entry.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::batch::{
    AlterPartitionsRequest, BatchResponse, CancelReassignmentsRequest, ElectionsRequest, IsrItem,
    ReassignRequest, TopicsBatchRequest,
};
use dmq_api::rest::query::TryWriteQuery;
use dmq_metadata::{Batch, Command, Outcome, Reply};
use utoipa_axum::routes;

use super::operation::{self, Item};
use super::submit::submit_or_dry_run;
use crate::error::ApiError;
use crate::extract::Write;
use crate::openapi::{IdempotencyKey, WriteErrors};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![
        routes!(batch_topics),
        routes!(alter_partitions),
        routes!(elect_leaders),
        routes!(reassign, cancel_reassignments),
    ]
}

const REASSIGNMENTS: &str = "/reassignments";

/// Creates, deletes, expands or reconfigures multiple topics.
#[utoipa::path(
    post, path = "/topics:batch", tag = "topics", operation_id = "batchTopics",
    request_body = TopicsBatchRequest,
    params(TryWriteQuery, IdempotencyKey),
    responses((status = 200, description = "One result per item", body = BatchResponse), WriteErrors)
)]
async fn batch_topics(
    State(app): State<App>,
    write: Write<TryWriteQuery, TopicsBatchRequest>,
) -> Result<Response, ApiError> {
    run(&app, &write, "operations", &write.body.operations, |body| {
        operation::any(body, &app.handle.view().image)
    })
    .await
}

/// Updates the in-sync replicas of multiple partitions on behalf of their leader.
#[utoipa::path(
    post, path = "/partitions:alter", tag = "partitions", operation_id = "alterPartitions",
    request_body = AlterPartitionsRequest,
    params(TryWriteQuery, IdempotencyKey),
    responses((status = 200, description = "One result per item", body = BatchResponse), WriteErrors)
)]
async fn alter_partitions(
    State(app): State<App>,
    write: Write<TryWriteQuery, AlterPartitionsRequest>,
) -> Result<Response, ApiError> {
    write.caller.check_broker(write.body.broker_id)?;
    let report = |item: &IsrItem| operation::report_isr(&write.body, item);
    run(&app, &write, "partitions", &write.body.partitions, report).await
}

/// Elects leaders for multiple partitions.
#[utoipa::path(
    post, path = "/elections", tag = "partitions", operation_id = "electLeaders",
    request_body = ElectionsRequest,
    params(TryWriteQuery, IdempotencyKey),
    responses((status = 200, description = "One result per item", body = BatchResponse), WriteErrors)
)]
async fn elect_leaders(
    State(app): State<App>,
    write: Write<TryWriteQuery, ElectionsRequest>,
) -> Result<Response, ApiError> {
    run(
        &app,
        &write,
        "partitions",
        &write.body.partitions,
        operation::elect,
    )
    .await
}

/// Reassigns partitions to other brokers.
///
/// A reassignment completes once its new replicas are in sync.
#[utoipa::path(
    put, path = REASSIGNMENTS, tag = "partitions", operation_id = "reassignPartitions",
    request_body = ReassignRequest,
    params(TryWriteQuery, IdempotencyKey),
    responses((status = 200, description = "One result per item", body = BatchResponse), WriteErrors)
)]
async fn reassign(
    State(app): State<App>,
    write: Write<TryWriteQuery, ReassignRequest>,
) -> Result<Response, ApiError> {
    run(
        &app,
        &write,
        "partitions",
        &write.body.partitions,
        operation::reassign,
    )
    .await
}

/// Cancels ongoing reassignments and restores the original replicas.
#[utoipa::path(
    delete, path = REASSIGNMENTS, tag = "partitions", operation_id = "cancelReassignments",
    request_body = CancelReassignmentsRequest,
    params(TryWriteQuery, IdempotencyKey),
    responses((status = 200, description = "One result per item", body = BatchResponse), WriteErrors)
)]
async fn cancel_reassignments(
    State(app): State<App>,
    write: Write<TryWriteQuery, CancelReassignmentsRequest>,
) -> Result<Response, ApiError> {
    run(
        &app,
        &write,
        "partitions",
        &write.body.partitions,
        operation::cancel,
    )
    .await
}

/// Runs a batch. Items that fail validation are reported in the response but not written to the
/// log.
async fn run<B: Sync, T: Sync>(
    app: &App,
    write: &Write<TryWriteQuery, B>,
    field: &str,
    given: &[T],
    item: impl Fn(&T) -> Item,
) -> Result<Response, ApiError> {
    operation::check_length(field, given.len(), 1)?;
    let items: Vec<Item> = given.iter().map(item).collect();
    let operations = items
        .iter()
        .filter_map(|item| item.operation.as_ref().ok())
        .cloned()
        .collect();
    let is_dry_run = write.query.validate_only == Some(true);
    let show = |reply: &Reply| match reply {
        Reply::BatchDone(done) => response(&items, &done.outcomes, is_dry_run),
        _ => None,
    };
    submit_or_dry_run(app, write, Command::Batch(Batch { operations }), show).await
}

fn response(items: &[Item], outcomes: &[Outcome], is_dry_run: bool) -> Option<BatchResponse> {
    let mut outcomes = outcomes.iter();
    let result = |item: &Item| match &item.operation {
        Ok(_) => Some(operation::result(&item.topic, outcomes.next()?, is_dry_run)),
        Err(error) => Some(operation::failure(&item.topic, error)),
    };
    let results: Vec<_> = items.iter().map(result).collect::<Option<_>>()?;
    let failed = results
        .iter()
        .map(|result| u32::from(result.error.is_some()))
        .sum();
    Some(BatchResponse { failed, results })
}
