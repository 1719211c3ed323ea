//! Routes that scan all partitions: the summary, the replica ranges, and the lists of partitions
//! and reassignments.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::query::ReadQuery;
use dmq_api::rest::replica_ranges::{ReplicaRange, ReplicaRanges, ReplicaRangesQuery};
use dmq_api::rest::summary::{
    self, ListPartitionsQuery, PartitionList, PartitionStatus, Summary, SummaryQuery, TOPICS_MAX,
    TopicOrder, TopicStatus,
};
use dmq_api::status::Code;
use dmq_metadata::{BrokerId, Image, Partition, PartitionState, Rejection, TopicName, min_isr};
use dmq_replica::{ReadRequest, View};
use dmq_runtime::handle::Handle;
use serde::Serialize;
use tokio::sync::Semaphore;
use utoipa_axum::routes;

use super::convert;
use super::topics::page_length;
use crate::error::ApiError;
use crate::extract::Read;
use crate::http::respond;
use crate::openapi::{ReadErrors, StateNotRetained, ValidationFailed};
use crate::state::{App, Routes};

/// Maximum page size of the partition list.
const PARTITIONS_MAX: u32 = 10_000;

/// Allows one scan at a time, so that scans use at most one core however many clients are polling.
static SCAN_PERMIT: Semaphore = Semaphore::const_new(1);

pub(crate) fn routes() -> Vec<Routes> {
    vec![
        routes!(get_summary),
        routes!(list_replica_ranges),
        routes!(list_partitions),
        routes!(list_reassignments),
    ]
}

/// Counts the partitions in each state, and lists the topics, by default the most affected first.
#[utoipa::path(
    get, path = "/summary", tag = "topics", operation_id = "getSummary",
    params(ReadQuery, SummaryQuery),
    responses((status = 200, description = "The summary", body = Summary), ValidationFailed, ReadErrors)
)]
async fn get_summary(
    State(handle): State<Handle>,
    Read { freshness, query }: Read<SummaryQuery>,
) -> Result<Response, ApiError> {
    let limit = page_length(query.limit, TOPICS_MAX)?;
    let view = handle.read(freshness).await?;
    let state_budget = handle.status().state_budget;
    scan(view, move |image| {
        summary(image, &query, limit, state_budget)
    })
    .await
}

/// Lists the topics whose partitions differ in their number of replicas.
#[utoipa::path(
    get, path = "/replica-ranges", tag = "topics", operation_id = "listReplicaRanges",
    params(ReadQuery, ReplicaRangesQuery),
    responses((status = 200, description = "The ranges", body = ReplicaRanges), ValidationFailed, ReadErrors)
)]
async fn list_replica_ranges(
    State(handle): State<Handle>,
    Read { freshness, query }: Read<ReplicaRangesQuery>,
) -> Result<Response, ApiError> {
    let prefix = query.prefix.unwrap_or_default();
    let view = handle.read(freshness).await?;
    scan(view, move |image| replica_ranges(image, &prefix)).await
}

/// Lists partitions across all topics, one page at a time.
#[utoipa::path(
    get, path = "/partitions", tag = "topics", operation_id = "listPartitions",
    params(ReadQuery, ListPartitionsQuery),
    responses((status = 200, description = "A page of partitions", body = PartitionList), StateNotRetained, ReadErrors)
)]
async fn list_partitions(
    State(app): State<App>,
    Read { freshness, query }: Read<ListPartitionsQuery>,
) -> Result<Response, ApiError> {
    list(app, freshness, query, |_| true).await
}

async fn list(
    app: App,
    freshness: ReadRequest,
    query: ListPartitionsQuery,
    is_listed: fn(&Partition) -> bool,
) -> Result<Response, ApiError> {
    let limit = page_length(query.limit, PARTITIONS_MAX)?;
    let after = query.after.as_deref().map(position).transpose()?;
    let only = query.topic.as_deref().map(topic_name).transpose()?;
    let view = app
        .retained_views
        .view(&app.handle, freshness, query.pin, query.at_index)
        .await?;
    scan(view, move |image| {
        page(
            image,
            &query,
            is_listed,
            only.as_ref(),
            after.as_ref(),
            limit,
        )
    })
    .await
}

/// Lists partitions that are being reassigned.
///
/// Like `GET /partitions?reassigning=true`, but without the moves that have been cancelled.
#[utoipa::path(
    get, path = "/reassignments", tag = "partitions", operation_id = "listReassignments",
    params(ReadQuery, ListPartitionsQuery),
    responses((status = 200, description = "A page of partitions", body = PartitionList), StateNotRetained, ReadErrors)
)]
async fn list_reassignments(
    State(app): State<App>,
    Read {
        freshness,
        mut query,
    }: Read<ListPartitionsQuery>,
) -> Result<Response, ApiError> {
    query.reassigning = Some(true);
    list(app, freshness, query, |partition| {
        !partition.has_cancelled_move()
    })
    .await
}

/// Builds the response on a blocking thread, so that the scan does not delay broker heartbeats.
pub(super) async fn scan<T: Serialize>(
    view: Arc<View>,
    body: impl FnOnce(&Image) -> T + Send + 'static,
) -> Result<Response, ApiError> {
    on_scan_thread(move || respond::viewed(&view, &body(&view.image))).await?
}

pub(crate) async fn on_scan_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    let permit = SCAN_PERMIT.acquire().await;
    let task = tokio::task::spawn_blocking(move || {
        // Hold the permit until the scan finishes, even if the client disconnects.
        let _permit = permit;
        work()
    });
    task.await
        .map_err(|error| ApiError::new(Code::Internal, error.to_string()))
}

fn summary(
    image: &Image,
    query: &SummaryQuery,
    limit: usize,
    state_budget: Option<u64>,
) -> Summary {
    let search = query.search.as_deref().unwrap_or_default();
    let search = search.trim().to_ascii_lowercase();
    let mut summary = Summary::default();
    summary.total_topics = image.counts().live_topics() as u64;
    summary.total_partitions = image.counts().live_partitions() as u64;
    summary.state_bytes = image.state_bytes();
    summary.state_budget_bytes = state_budget;
    let mut matching = Vec::new();
    for topic in image.topics_by_name(None) {
        let counts = image.count_states(image.partitions_of(topic.id));
        summary.offline_partitions += u64::from(counts.offline);
        summary.under_min_isr_partitions += u64::from(counts.under_min_isr);
        summary.under_replicated_partitions += u64::from(counts.under_replicated);
        summary.reassigning_partitions += u64::from(counts.reassigning);
        if topic.name.as_str().to_ascii_lowercase().contains(&search) {
            matching.push((topic, counts));
        }
    }
    // The sort is stable, so ties stay in name order.
    matching.sort_by(|(a, a_counts), (b, b_counts)| {
        let order = match query.sort.unwrap_or_default() {
            TopicOrder::Health => b_counts.cmp(a_counts),
            TopicOrder::Name => a.name.cmp(&b.name),
            TopicOrder::Partitions => a.partition_count.cmp(&b.partition_count),
            TopicOrder::ReplicationFactor => a.replication_factor.cmp(&b.replication_factor),
        };
        if query.descending == Some(true) {
            order.reverse()
        } else {
            order
        }
    });
    summary.matching_topics = matching.len() as u64;
    let rest = matching.iter().skip(query.offset.unwrap_or(0) as usize);
    let topics = rest.take(limit).map(|&(topic, counts)| {
        let mut status = TopicStatus::new(convert::topic_summary(topic));
        status.offline_partitions = counts.offline;
        status.under_replicated_partitions = counts.under_replicated;
        status.under_min_isr_partitions = counts.under_min_isr;
        status.reassigning_partitions = counts.reassigning;
        status
    });
    summary.topics = topics.collect();
    summary
}

fn replica_ranges(image: &Image, prefix: &str) -> ReplicaRanges {
    let mut ranges = ReplicaRanges::default();
    let lowered = min_isr::lowered(image);
    for topic in image.topics_with_prefix(prefix, None) {
        let counts = image.partitions_of(topic.id).flat_map(|row| {
            let adding = row.reassignment.as_ref().map_or(0, |it| it.adding().len());
            [
                row.replicas.len().saturating_sub(adding),
                row.target().len(),
            ]
        });
        if let Some(range) = ReplicaRange::of_counts(counts) {
            ranges.topics.insert(topic.name.to_string(), range);
            let minimum = lowered
                .get(&topic.id)
                .map(|it| (topic.name.to_string(), *it));
            ranges.configured_min_isr.extend(minimum);
        }
    }
    ranges
}

fn page(
    image: &Image,
    query: &ListPartitionsQuery,
    is_listed: fn(&Partition) -> bool,
    only: Option<&TopicName>,
    after: Option<&(TopicName, u32)>,
    limit: usize,
) -> PartitionList {
    let resumed =
        after.and_then(|(name, number)| Some((image.topic_by_name(name)?, Some(*number))));
    let later = image
        .topics_by_name(after.map(|(name, _)| name))
        .map(|topic| (topic, None));
    let topics = resumed.into_iter().chain(later);
    let topics = topics
        .filter(|(topic, _)| !topic.is_deleted() && only.is_none_or(|name| *name == topic.name));
    // A client that moves replicas polls this list, so skip the topics that cannot match.
    let other_states = [query.offline, query.under_min_isr, query.under_replicated];
    let wants_only_moves = query.reassigning == Some(true) && !other_states.contains(&Some(true));
    let moving: Option<BTreeSet<_>> =
        wants_only_moves.then(|| image.moving_partitions().map(|row| row.topic_id).collect());
    let topics =
        topics.filter(|(topic, _)| moving.as_ref().is_none_or(|ids| ids.contains(&topic.id)));
    let mut matching = topics.flat_map(|(topic, last)| {
        let min_insync = image.min_insync_replicas(topic.id);
        image
            .partitions_of(topic.id)
            .filter(move |row| Some(row.partition_id.0) > last && is_wanted(row, min_insync, query))
            .filter(move |row| is_listed(row))
            .map(move |row| partition_status(&topic.name, row, min_insync))
    });
    let mut page = PartitionList::default();
    page.partitions = matching.by_ref().take(limit).collect();
    let last = matching.next().and(page.partitions.last());
    page.next = last.map(|last| format!("{}:{}", last.topic_name, last.partition.partition_id));
    page
}

/// Whether the partition is on the selected broker and in one of the selected states. Selecting
/// none selects all.
fn is_wanted(partition: &Partition, min_insync: u32, query: &ListPartitionsQuery) -> bool {
    let filters = [
        (query.offline, PartitionState::Offline),
        (query.under_min_isr, PartitionState::UnderMinIsr),
        (query.under_replicated, PartitionState::UnderReplicated),
        (query.reassigning, PartitionState::Reassigning),
    ];
    let selected = || filters.iter().filter(|(is_on, _)| *is_on == Some(true));
    let is_in_state = selected().next().is_none()
        || selected().any(|(_, state)| partition.is_in_state(*state, min_insync));
    let broker = query.broker.map(BrokerId);
    is_in_state && broker.is_none_or(|broker| partition.is_replica(broker))
}

fn partition_status(topic: &TopicName, partition: &Partition, min_insync: u32) -> PartitionStatus {
    let state = match partition.state(min_insync) {
        PartitionState::Offline => summary::PartitionState::Offline,
        PartitionState::UnderMinIsr => summary::PartitionState::UnderMinIsr,
        PartitionState::UnderReplicated => summary::PartitionState::UnderReplicated,
        PartitionState::Reassigning => summary::PartitionState::Reassigning,
        PartitionState::InSync => summary::PartitionState::InSync,
    };
    let minimum = partition.effective_min_isr(min_insync);
    PartitionStatus::new(
        topic.to_string(),
        convert::partition(partition),
        state,
        minimum,
    )
}

pub(super) fn topic_name(text: &str) -> Result<TopicName, ApiError> {
    TopicName::parse(text).map_err(|rejection| {
        ApiError::from(Rejection {
            field: Some("topic".to_owned()),
            ..rejection
        })
    })
}

fn position(text: &str) -> Result<(TopicName, u32), ApiError> {
    let parts = text.split_once(':');
    let parsed =
        parts.and_then(|(name, number)| Some((TopicName::parse(name).ok()?, number.parse().ok()?)));
    parsed.ok_or_else(|| {
        ApiError::invalid(
            "after",
            text,
            "expected a topic and partition, such as orders:3",
        )
    })
}
