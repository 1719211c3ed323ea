//! `GET /reassignments/progress`: how far the moves have come, and what they leave behind.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::jobs::JobWait;
use dmq_api::rest::progress::{CordonedBroker, MoveProgress, Progress, Wait, WaitReason};
use dmq_api::rest::query::ReadQuery;
use dmq_metadata::moves::MoveJob;
use dmq_metadata::reassignment::{awaited_brokers, waits};
use dmq_metadata::{BrokerId, Image, Partition};
use dmq_runtime::brokers::{Copies, Snapshot};
use serde::Deserialize;
use utoipa_axum::routes;

use super::load::{broker_throttles, topic_throttles};
use super::sizes::millis;
use super::summary::scan;
use crate::error::ApiError;
use crate::extract::Read;
use crate::openapi::{ReadErrors, ValidationFailed};
use crate::state::{App, Routes};

pub(super) const MOVES_MAX: usize = 1_000;
const JAVA_REMEDY: &str = "A Java broker never catches up by itself. Copy the leader's files to it, \
    and then run `partitions rejoin`.";

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(get_progress)]
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ProgressQuery {
    /// List every move, instead of the first 1000.
    all: Option<bool>,
}

/// Reports the progress of the reassignments, with the cordons and throttles that accompany them.
#[utoipa::path(
    get, path = "/reassignments/progress", tag = "partitions", operation_id = "getProgress",
    params(ReadQuery, ProgressQuery),
    responses((status = 200, description = "The progress, with bytes if sizes are known", body = Progress), ValidationFailed, ReadErrors)
)]
async fn get_progress(
    State(app): State<App>,
    Read { freshness, query }: Read<ProgressQuery>,
) -> Result<Response, ApiError> {
    let view = app.handle.read(freshness).await?;
    let copies = app.brokers.copies(&view.image).await;
    let all = query.all == Some(true);
    scan(view, move |image| progress(image, &copies, all)).await
}

fn progress(image: &Image, copies: &Copies, all: bool) -> Progress {
    let mut progress = Progress::default();
    progress.unknown_reason = copies.sizes.unknown_reason().map(str::to_owned);
    progress.copy = copies.total(image);
    let mut moving: Vec<&Partition> = image.moving_partitions().map(|it| &**it).collect();
    progress.moving_partitions = moving.len() as u64;
    moving.sort_by_cached_key(|partition| {
        let is_stuck = awaited_brokers(image, partition).next().is_some();
        let name = image.topic_by_id(partition.topic_id).map(|it| &it.name);
        (Reverse((is_stuck, copies.age(partition))), name)
    });
    progress.waiting_for = group_waits(image, copies, &moving);
    let first = moving
        .into_iter()
        .take(if all { usize::MAX } else { MOVES_MAX });
    progress.moves = first
        .map(|it| describe(image, copies, it, image.jobs().running(it.key())))
        .collect();
    let cordoned = image.cordoned_brokers().into_iter();
    progress.cordoned_brokers = (cordoned.filter(|id| image.has_live_replicas_on(*id)))
        .map(|id| remaining(image, &copies.sizes, id))
        .collect();
    progress.throttles = broker_throttles(image);
    progress.throttled_topics = topic_throttles(image).len() as u64;
    progress
}

pub(super) fn describe(
    image: &Image,
    copies: &Copies,
    partition: &Partition,
    job: Option<&MoveJob>,
) -> MoveProgress {
    let numbers = |ids: Vec<BrokerId>| ids.into_iter().map(|id| id.0).collect();
    let topic = image.topic_by_id(partition.topic_id);
    let adding = partition.reassignment.as_ref().map(|it| it.adding());
    let mut row = MoveProgress::default();
    row.topic_name = topic.map_or_default(|it| it.name.to_string());
    row.partition_id = partition.partition_id.0;
    row.adding_replicas = numbers(adding.unwrap_or_default());
    row.removing_replicas = numbers(partition.removing());
    row.down_brokers = awaited_brokers(image, partition).map(|id| id.0).collect();
    row.age_ms = millis(copies.age(partition));
    row.copy = copies.of(partition);
    row.target_replicas = numbers(partition.target().to_vec());
    row.waiting_for = waits(image, partition)
        .into_iter()
        .map(Wait::from)
        .collect();
    let texts: Vec<String> = row.waiting_for.iter().map(Wait::to_string).collect();
    (row.waiting, row.job_id) = (texts.join(", "), job.map(|it| it.id.0));
    row
}

/// Returns what the moves wait for, with one row for each reason and broker.
pub(super) fn group_waits(image: &Image, copies: &Copies, moving: &[&Partition]) -> Vec<JobWait> {
    let mut groups = BTreeMap::new();
    for partition in moving {
        let topic = image.topic_by_id(partition.topic_id);
        let name = (
            topic.map_or("", |it| it.name.as_str()),
            partition.partition_id,
        );
        for wait in waits(image, partition) {
            let group = groups.entry(Wait::from(wait)).or_insert((name, 0_u64));
            *group = (name.min(group.0), group.1 + 1);
        }
    }
    let rows = groups
        .into_iter()
        .map(|(wait, ((topic, partition), count))| {
            let (id, mut row) = (wait.broker_id, JobWait::default());
            (row.reason, row.broker_id) = (wait.reason, Some(id));
            row.message = match count - 1 {
                0 => format!("{topic}:{partition} waits for {wait}"),
                more => format!("{topic}:{partition} and {more} more wait for {wait}"),
            };
            // Kafka brokers always register with an incarnation ID.
            let is_java = image
                .broker(BrokerId(id))
                .is_some_and(|it| it.incarnation.is_none());
            row.remedy = match wait.reason {
                WaitReason::Fenced | WaitReason::NotRegistered => Some(format!(
                    "Start broker {id}, or revert the moves that wait for it with `reassignments \
                 cancel --broker {id}`."
                )),
                WaitReason::Quarantined => Some(format!(
                    "Repair and release broker {id}, or revert the moves that wait for it with \
                     `reassignments cancel --broker {id}`."
                )),
                WaitReason::CatchingUp | WaitReason::OutOfSync if is_java => {
                    Some(JAVA_REMEDY.to_owned())
                }
                _ => None,
            };
            row
        });
    let keys: BTreeSet<_> = moving.iter().map(|it| it.key()).collect();
    let mut shortfalls = copies.shortfalls(image);
    shortfalls.retain(|it| it.partitions.iter().any(|key| keys.contains(key)));
    let starved = shortfalls.iter().map(|it| it.describe(image));
    starved.chain(rows).collect()
}

/// Sums partitions instead of using the broker's own total, which is older and is unknown while
/// the broker is down.
fn remaining(image: &Image, sizes: &Snapshot, id: BrokerId) -> CordonedBroker {
    let mut broker = CordonedBroker::default();
    (broker.id, broker.bytes) = (id.0, Some(0));
    for partition in image.live_partitions_on(id) {
        broker.replicas += 1;
        broker.leaving_replicas += u64::from(!partition.target().contains(&id));
        let both = broker.bytes.zip(sizes.partition_bytes(partition));
        broker.bytes = both.map(|(sum, bytes)| sum.saturating_add(bytes));
    }
    broker
}
