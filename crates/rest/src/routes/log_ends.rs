//! The log ends that unclean elections compare, and what the verdict on the brokers says about those
//! elections.

use std::collections::BTreeSet;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::broker_health::FindingKind::{Elections, UncleanElection};
use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem};
use dmq_api::rest::log_ends::{LogEndList, ReplicaLogEnd};
use dmq_api::rest::query::Consistency;
use dmq_kafka::client::{ClientError, advice};
use dmq_metadata::longest_log::{self, LogEnds, candidates};
use dmq_metadata::{BrokerId, FeatureLevel, Image, Partition, PartitionKey, TopicId};
use dmq_runtime::brokers::BrokerClient;
use dmq_runtime::controller::longest_log::log_ends;
use serde::Deserialize;
use utoipa_axum::routes;

use super::summary::on_scan_thread;
use super::topics::{find, topic_ref};
use crate::error::ApiError;
use crate::extract::{Params, read_request};
use crate::http::respond;
use crate::openapi::{ReadErrors, ValidationFailed};
use crate::state::{App, Routes};

const PARTITIONS_MAX: usize = 1_000;
const NAMED_BROKERS_MAX: usize = 10;
const PREVIEW: &str = "partitions elect --unclean --all --dry-run";
const HELP: &str = "partitions elect --help";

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
    /// Read consistency. Default: `local`.
    #[param(inline)]
    consistency: Option<Consistency>,
    /// Wait until this node has applied this index.
    min_index: Option<u64>,
    /// Timeout in milliseconds. Range: 1 to 60000. Default: 5000.
    timeout_ms: Option<u64>,
}

/// Asks the replicas of offline partitions where their logs end.
#[utoipa::path(
    get, path = "/log-ends", tag = "partitions", operation_id = "getLogEnds",
    params(LogEndsQuery),
    responses(
        (status = 200, description = "The log ends, even if they are unknown", body = LogEndList),
        (status = 404, description = "No such topic"),
        ValidationFailed,
        ReadErrors,
    )
)]
async fn get_log_ends(
    State(app): State<App>,
    Params(query): Params<LogEndsQuery>,
) -> Result<Response, ApiError> {
    let topic = query.topic.as_deref().map(topic_ref).transpose()?;
    let freshness = read_request(query.consistency, query.min_index, query.timeout_ms)?;
    let view = app.handle.read(freshness).await?;
    let topic = topic.map(|topic| find(&view.image, &topic).map(|it| it.id));
    let (topic, number) = (topic.transpose()?, query.partition);
    let (mut keys, view) =
        on_scan_thread(move || (select(&view.image, topic, number), view)).await?;
    let (image, mut body) = (&view.image, LogEndList::default());
    body.unknown_reason = why_off(image, &app.brokers);
    body.omitted_partitions = keys.len().saturating_sub(PARTITIONS_MAX) as u64;
    keys.truncate(PARTITIONS_MAX);
    let ends = log_ends(&app.handle, &app.brokers, image, &keys).await?;
    for partition in keys.iter().filter_map(|key| image.partition(key.0, key.1)) {
        body.replicas
            .extend(replicas(image, &app.brokers, &ends, partition));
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
    ends: &LogEnds,
    partition: &Partition,
) -> Vec<ReplicaLogEnd> {
    let topic = image.topic_by_id(partition.topic_id);
    let chosen = ends.choose(image, partition).map(|choice| choice.broker);
    let replica = |id: BrokerId| {
        let (end, mut replica) = (ends.get(image, partition, id), ReplicaLogEnd::default());
        replica.topic_name = topic.map(|it| it.name.to_string()).unwrap_or_default();
        replica.partition_id = partition.partition_id.0;
        replica.broker_id = id.0;
        replica.last_epoch = end.and_then(|end| end.epoch).map(|epoch| epoch.0);
        replica.end_offset = end.map(|end| end.offset);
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

fn why_off(image: &Image, brokers: &BrokerClient) -> Option<String> {
    if !image.serves_kafka() || image.compares_logs() {
        return None;
    }
    let reason = if image.feature_level() < FeatureLevel::LONGEST_LOG {
        "that requires feature level 8"
    } else if !brokers.is_enabled() {
        "`kafka.brokers.connect` is false"
    } else if image.brokers().all(|it| it.kafka.is_none()) {
        "no Kafka broker is registered"
    } else if brokers.lacks_listener(image) {
        let steps = advice::setup_steps(image).join("; ");
        return Some(format!(
            "the controller needs credentials to connect to the brokers: {steps}"
        ));
    } else {
        "the controller has not enabled that yet"
    };
    Some(reason.to_owned())
}

fn failing(image: &Image, brokers: &BrokerClient) -> Option<String> {
    let failing = image
        .brokers()
        .filter_map(|it| Some((it.id, brokers.log_end_error(it)?)));
    let (ids, errors): (BTreeSet<BrokerId>, Vec<String>) = failing.unzip();
    let error = errors.first()?;
    let origin = if brokers.is_automatic() {
        ". The controller chose the listener itself: `kafka.brokers.listener` names one and enables \
         the TLS and SASL keys, and `kafka.brokers.connect: false` turns the connection off"
    } else {
        ""
    };
    Some(format!(
        "failed to get log ends from {}, which unclean elections need: {error}{origin}",
        named(&ids)
    ))
}

fn unconfirmed(image: &Image, brokers: &BrokerClient) -> Option<String> {
    let unchecked = image.brokers().filter(|it| brokers.is_unconfirmed(it));
    let ids: BTreeSet<BrokerId> = unchecked.map(|it| it.id).collect();
    (!ids.is_empty()).then(|| {
        format!(
            "a stale address of {} could make an unclean election choose the wrong log: {}",
            named(&ids),
            ClientError::IdentityDenied
        )
    })
}

/// Adds the choice that waiting partitions pose, what prevents a comparison, and recent elections.
pub(super) fn assess(health: &mut BrokerHealth, image: &Image, app: &App) {
    let brokers = &app.brokers;
    if !image.serves_kafka() {
        return;
    }
    let status = app.handle.status();
    health
        .problems
        .extend(waiting(image, &status.starting_brokers));
    let kafka_brokers = image.brokers().filter(|it| it.kafka.is_some()).count();
    if let Some(reason) = why_off(image, brokers).filter(|_| kafka_brokers > 1) {
        let message = format!(
            "unclean elections do not compare the replicas' logs, so a power cut can lose records \
             that a replica still has: {reason}"
        );
        health.warnings.push(Elections.finding(message, HELP));
    }
    let warnings = [failing(image, brokers), unconfirmed(image, brokers)];
    health.warnings.extend(
        warnings
            .into_iter()
            .flatten()
            .map(|it| Elections.finding(it, HELP)),
    );
    let now = status.log_time.max(image.log_time());
    if let Some(recent) = image.recent_unclean_elections(now) {
        let (counts, topic) = (recent.counts, &recent.latest_topic);
        let message =
            format!("recent unclean leader elections: {counts}; the latest was in topic {topic}");
        let command = match image.topic_by_name(topic) {
            Some(_) => format!("partitions list --topic {topic}"),
            None => "partitions list".to_owned(),
        };
        health
            .warnings
            .push(UncleanElection.finding(message, command));
    }
}

/// Covers the offline partitions that could have a leader now.
fn waiting(image: &Image, starting: &[BrokerId]) -> Option<BrokerProblem> {
    let (mut brokers, mut count, mut may_time_out) = (BTreeSet::new(), 0_usize, false);
    for partition in image.offline_partitions() {
        if candidates(image, partition).next().is_some() {
            let awaited = longest_log::awaited(image, partition);
            count += usize::from(!awaited.is_empty());
            may_time_out |= !awaited.is_empty() && longest_log::has_fallback(image, partition);
            brokers.extend(awaited);
        }
    }
    let alternative = if image.compares_logs() && may_time_out {
        "the longest remaining log, as the controller may do by itself after a timeout if that log \
         has records"
    } else if image.compares_logs() {
        "the longest remaining log"
    } else {
        "a remaining replica"
    };
    let remedy = if brokers.iter().all(|id| starting.contains(id)) {
        "let the absent replicas finish starting"
    } else {
        "bring the absent replicas back"
    };
    let message = format!(
        "partitions that wait for {}: {count}; {remedy} to keep their records, or elect \
         {alternative}",
        named(&brokers)
    );
    (count > 0).then(|| Elections.finding(message, PREVIEW))
}

pub(super) fn named(brokers: &BTreeSet<BrokerId>) -> String {
    let ids = brokers.iter().take(NAMED_BROKERS_MAX);
    let ids = ids.map(ToString::to_string).collect::<Vec<_>>().join(", ");
    match brokers.len() {
        1 => format!("broker {ids}"),
        count if count <= NAMED_BROKERS_MAX => format!("brokers {ids}"),
        count => format!("brokers {ids} and {} more", count - NAMED_BROKERS_MAX),
    }
}
