//! `GET /reassignments/progress`: how far the moves have come, and what they leave behind.

use std::cmp::Reverse;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::progress::{CordonedBroker, MoveProgress, Progress};
use dmq_api::rest::query::ReadQuery;
use dmq_metadata::reassignment::awaited_brokers;
use dmq_metadata::{BrokerId, Image, Partition};
use dmq_runtime::sizes::{Copies, Snapshot};
use utoipa_axum::routes;

use super::load::{broker_throttles, topic_throttles};
use super::sizes::millis;
use super::summary::scan;
use crate::error::ApiError;
use crate::extract::{Params, freshness};
use crate::openapi::{ReadErrors, ValidationFailed};
use crate::state::{App, Routes};

const MOVES_MAX: usize = 1_000;

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(get_progress)]
}

/// Reports the progress of the reassignments, with the cordons and throttles that accompany them.
#[utoipa::path(
    get, path = "/reassignments/progress", tag = "partitions", operation_id = "getProgress",
    params(ReadQuery),
    responses((status = 200, description = "The progress, with bytes if sizes are known", body = Progress), ValidationFailed, ReadErrors)
)]
async fn get_progress(
    State(app): State<App>,
    Params(query): Params<ReadQuery>,
) -> Result<Response, ApiError> {
    let view = app.handle.read(freshness(&query)?).await?;
    let copies = app.sizes.copies(&view.image).await;
    scan(view, move |image| progress(image, &copies)).await
}

fn progress(image: &Image, copies: &Copies) -> Progress {
    let mut progress = Progress::default();
    progress.unknown_reason = copies.sizes.unknown_reason().map(str::to_owned);
    progress.copy = copies.total(image);
    let mut moving: Vec<_> = image.moving_partitions().collect();
    progress.moving_partitions = moving.len() as u64;
    moving.sort_by_cached_key(|partition| {
        let is_stuck = awaited_brokers(image, partition).next().is_some();
        let name = image.topic_by_id(partition.topic_id).map(|it| &it.name);
        (Reverse((is_stuck, copies.age(partition))), name)
    });
    let first = moving.into_iter().take(MOVES_MAX);
    progress.moves = first.map(|it| describe(image, copies, it)).collect();
    let cordoned = image.cordoned_brokers().into_iter();
    progress.cordoned_brokers = (cordoned.filter(|id| image.has_replicas_on(*id)))
        .map(|id| remaining(image, &copies.sizes, id))
        .collect();
    progress.throttles = broker_throttles(image);
    progress.throttled_topics = topic_throttles(image).len() as u64;
    progress
}

fn describe(image: &Image, copies: &Copies, partition: &Partition) -> MoveProgress {
    let numbers = |ids: Vec<BrokerId>| ids.into_iter().map(|id| id.0).collect();
    let topic = image.topic_by_id(partition.topic_id);
    let adding = partition.reassignment.as_ref().map(|it| it.adding());
    let mut row = MoveProgress::default();
    row.topic_name = topic.map(|it| it.name.to_string()).unwrap_or_default();
    row.partition_id = partition.partition_id.0;
    row.adding_replicas = numbers(adding.unwrap_or_default());
    row.removing_replicas = numbers(partition.removing());
    row.down_brokers = awaited_brokers(image, partition).map(|id| id.0).collect();
    row.age_ms = millis(copies.age(partition));
    row.copy = copies.of(partition);
    row
}

/// Sums partitions instead of using the broker's own total, which is older and is unknown while
/// the broker is down.
fn remaining(image: &Image, sizes: &Snapshot, id: BrokerId) -> CordonedBroker {
    let mut broker = CordonedBroker::default();
    (broker.id, broker.bytes) = (id.0, Some(0));
    for partition in image.partitions_on_any(&[id]) {
        broker.replicas += 1;
        broker.leaving_replicas += u64::from(!partition.target().contains(&id));
        let both = broker.bytes.zip(sizes.partition_bytes(partition));
        broker.bytes = both.map(|(sum, bytes)| sum.saturating_add(bytes));
    }
    broker
}
