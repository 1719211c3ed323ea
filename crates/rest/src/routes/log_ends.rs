//! The log ends that unclean elections compare.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::log_ends::{LogEndList, ReplicaLogEnd};
use dmq_api::rest::query::ReadQuery;
use dmq_health::why_logs_are_not_compared;
use dmq_metadata::longest_log::{self, candidates};
use dmq_metadata::{BrokerId, Image, Partition, PartitionKey, TopicId};
use dmq_runtime::brokers::BrokerClient;
use dmq_runtime::controller::longest_log::{Comparison, compare_logs};
use serde::Deserialize;
use utoipa_axum::routes;

use super::broker_health::connection_state;
use super::summary::on_scan_thread;
use super::topics::{find, topic_ref};
use crate::error::ApiError;
use crate::extract::Read;
use crate::http::respond;
use crate::openapi::{ReadErrors, ValidationFailed};
use crate::state::{App, Routes};

const PARTITIONS_MAX: usize = 1_000;

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(get_log_ends)]
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct LogEndsQuery {
    /// Only the partitions of this topic, given by name or as `id:` followed by its UUID.
    topic: Option<String>,
    /// Only the partitions with this number.
    partition: Option<u32>,
}

/// Asks the replicas of offline partitions where their logs end.
#[utoipa::path(
    get, path = "/log-ends", tag = "partitions", operation_id = "getLogEnds",
    params(ReadQuery, LogEndsQuery),
    responses(
        (status = 200, description = "The log ends, even if they are unknown", body = LogEndList),
        (status = 404, description = "No such topic"),
        ValidationFailed,
        ReadErrors,
    )
)]
async fn get_log_ends(
    State(app): State<App>,
    Read { freshness, query }: Read<LogEndsQuery>,
) -> Result<Response, ApiError> {
    let topic = query.topic.as_deref().map(topic_ref).transpose()?;
    let view = app.handle.read(freshness).await?;
    let topic = topic.map(|topic| find(&view.image, &topic).map(|it| it.id));
    let (topic, number) = (topic.transpose()?, query.partition);
    let (mut keys, view) =
        on_scan_thread(move || (select(&view.image, topic, number), view)).await?;
    let (image, mut body) = (&view.image, LogEndList::default());
    let connection = connection_state(&app.brokers, image);
    body.unknown_reason = why_logs_are_not_compared(image, connection).map(|it| it.message);
    body.omitted_partitions = keys.len().saturating_sub(PARTITIONS_MAX) as u64;
    keys.truncate(PARTITIONS_MAX);
    let comparison = compare_logs(&app.handle, &app.brokers, image, &keys).await?;
    for partition in keys.iter().filter_map(|key| image.partition(key.0, key.1)) {
        body.replicas
            .extend(replicas(image, &app.brokers, &comparison, partition));
    }
    respond::viewed(&view, &body)
}

fn select(image: &Image, topic: Option<TopicId>, number: Option<u32>) -> Vec<PartitionKey> {
    image
        .offline_partitions()
        .filter(|row| topic.is_none_or(|id| id == row.topic_id))
        .filter(|row| number.is_none_or(|number| number == row.partition_id.0))
        .filter(|row| longest_log::applies(image, row))
        .map(|row| (row.topic_id, row.partition_id))
        .collect()
}

fn replicas(
    image: &Image,
    brokers: &BrokerClient,
    comparison: &Comparison,
    partition: &Partition,
) -> Vec<ReplicaLogEnd> {
    let topic = image.topic_by_id(partition.topic_id);
    let chosen = comparison.choose(image, partition).map(|it| it.broker);
    let replica = |id: BrokerId| {
        let end = comparison.ends.get(image, partition, id);
        let mut replica = ReplicaLogEnd::default();
        replica.topic_name = topic.map_or_default(|it| it.name.to_string());
        replica.partition_id = partition.partition_id.0;
        replica.broker_id = id.0;
        replica.last_epoch = end.and_then(|end| end.epoch).map(|epoch| epoch.0);
        replica.end_offset = end.map(|end| end.offset);
        replica.gap_offset = end.and_then(|end| end.gap).map(|gap| gap.offset);
        replica.error = end
            .is_none()
            .then(|| why_unknown(image, brokers, partition, id));
        replica.is_chosen = chosen == Some(id);
        replica
    };
    partition.replicas.iter().copied().map(replica).collect()
}

fn why_unknown(
    image: &Image,
    brokers: &BrokerClient,
    partition: &Partition,
    id: BrokerId,
) -> String {
    let Some(broker) = image.broker(id).filter(|it| it.is_running()) else {
        return "the broker is not online".to_owned();
    };
    if broker.is_quarantined() {
        return "the broker is quarantined".to_owned();
    }
    if !candidates(image, partition).any(|it| it == id) {
        return "the log directory is offline".to_owned();
    }
    let error = brokers.log_end_error(broker);
    error.unwrap_or_else(|| "the broker has not loaded the partition yet".to_owned())
}
