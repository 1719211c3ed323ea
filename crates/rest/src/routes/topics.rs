//! Routes that create, list, describe, expand and delete topics.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::response::Response;
use dmq_api::problem::Problem;
use dmq_api::rest::deleted_topics::{DeleteTopicQuery, DeletionPreview};
use dmq_api::rest::query::{ListTopicsQuery, ReadQuery, TryWriteQuery};
use dmq_api::rest::topics::{
    CreatePartitionsRequest, CreateTopicRequest, TopicList, TopicResponse, TopicSummary,
};
use dmq_api::status::Code;
use dmq_metadata::{
    BrokerId, Command, CreatePartitions, CreateTopic, DeleteTopic, Image, MIN_INSYNC_REPLICAS,
    Rejection, RejectionCode, Reply, Scope, Topic, TopicConfigs, TopicId, TopicLayout, TopicName,
    TopicRef,
};
use dmq_runtime::handle::Handle;
use serde::Deserialize;
use utoipa_axum::routes;
use uuid::Uuid;

use super::convert;
use super::submit::{dry_run, submit, submit_or_dry_run};
use crate::error::{ApiError, required};
use crate::extract::{NoBody, Path, Read, Write};
use crate::http::respond;
use crate::openapi::{IdempotencyKey, ReadErrors, StateNotRetained, ValidationFailed, WriteErrors};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![
        routes!(create_topic, list_topics),
        routes!(get_topic, delete_topic),
        routes!(create_partitions),
    ]
}

/// Maximum page size of the topic list.
const LIMIT_MAX: u32 = 1_000;
/// Default page size.
const LIMIT_DEFAULT: u32 = 100;

const TOPICS: &str = "/topics";
const TOPIC: &str = "/topics/{topic}";

#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Path)]
pub(crate) struct TopicPath {
    /// Topic name, or `id:` followed by the topic's UUID
    pub(super) topic: String,
}

/// Creates a topic and its partitions.
#[utoipa::path(
    post, path = TOPICS, tag = "topics", operation_id = "createTopic",
    request_body = CreateTopicRequest,
    params(TryWriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "Created", body = TopicResponse),
        (status = 409, description = "The topic already exists"),
        ValidationFailed,
        WriteErrors,
    )
)]
pub(super) async fn create_topic(
    State(app): State<App>,
    write: Write<TryWriteQuery, CreateTopicRequest>,
) -> Result<Response, ApiError> {
    let create = to_create(&write.body, &app.handle.view().image)?;
    let own_min = create
        .configs
        .own(MIN_INSYNC_REPLICAS)
        .and_then(|value| value.parse().ok());
    let request = write.command(Command::CreateTopic(create))?;
    if write.query.validate_only == Some(true) {
        let configs = requested_configs(&write.body);
        let min_insync = own_min.unwrap_or_else(|| default_min_insync(&app.handle.view().image));
        return dry_run(&app, request, |reply| {
            dry_run_body(reply, configs, min_insync)
        })
        .await;
    }
    let done = submit(&app, request).await?;
    let view = app.handle.view();
    done.respond(|reply| created_body(reply, Some(&view.image)))
}

/// Builds the response for a created topic from `image`. Falls back to the fields in `reply` if
/// there is no image or the topic has already been deleted.
fn created_body(reply: &Reply, image: Option<&Image>) -> Option<TopicResponse> {
    let Reply::TopicCreated(topic) = reply else {
        return None;
    };
    let row = image.and_then(|image| Some((image, image.topic_by_id(topic.topic_id)?)));
    let shown = row.map(|(image, row)| convert::topic(image, row));
    Some(shown.unwrap_or_else(|| TopicResponse {
        topic_name: topic.name.to_string(),
        topic_id: topic.topic_id.0,
        num_partitions: topic.partition_count,
        replication_factor: topic.replication_factor,
        created_at: convert::now_ms(),
        created_index: 0,
        min_insync_replicas: image.map_or(1, default_min_insync),
        configs: BTreeMap::default(),
        partitions: Vec::new(),
    }))
}

/// Builds the response for a dry run. It includes the configs, but has no topic id or creation
/// index.
fn dry_run_body(
    reply: &Reply,
    configs: BTreeMap<String, String>,
    min_insync_replicas: u32,
) -> Option<TopicResponse> {
    Some(TopicResponse {
        topic_id: Uuid::nil(),
        min_insync_replicas,
        configs,
        ..created_body(reply, None)?
    })
}

fn default_min_insync(image: &Image) -> u32 {
    let value = image.setting(&Scope::Broker(None), MIN_INSYNC_REPLICAS);
    value.and_then(|value| value.parse().ok()).unwrap_or(1)
}

fn requested_configs(body: &CreateTopicRequest) -> BTreeMap<String, String> {
    let given = body.configs.iter().flatten();
    given
        .map(|(name, value)| (name.clone(), value.to_string()))
        .collect()
}

pub(crate) fn to_create(body: &CreateTopicRequest, image: &Image) -> Result<CreateTopic, ApiError> {
    let name = required(body.topic_name.as_deref(), "topicName")?;
    let create = CreateTopic {
        topic_id: dmq_runtime::ids::new_topic_id(),
        name: TopicName::parse(name)?,
        layout: layout(body)?,
        configs: configs(body, image)?,
    };
    // Kafka brokers use the lower of `min.insync.replicas` and the replica count.
    if !image.serves_kafka() {
        check_min_insync(&create)?;
    }
    Ok(create)
}

/// Rejects a topic on which no `acks=all` write could ever succeed. The state machine has to allow
/// such topics, because logs written by earlier versions may contain them.
fn check_min_insync(create: &CreateTopic) -> Result<(), Rejection> {
    let replicas = match &create.layout {
        TopicLayout::Automatic {
            replication_factor, ..
        } => *replication_factor as usize,
        TopicLayout::Assigned(partitions) => partitions.iter().map(Vec::len).min().unwrap_or(0),
    };
    // A topic without replicas is rejected later, with a more specific error.
    if replicas == 0 {
        return Ok(());
    }
    create.configs.check_min_insync(replicas)
}

/// Converts per-partition replica assignments to broker ids.
pub(super) fn assigned(assignments: &[Vec<u32>]) -> Vec<Vec<BrokerId>> {
    let brokers = |brokers: &Vec<u32>| brokers.iter().copied().map(BrokerId).collect();
    assignments.iter().map(brokers).collect()
}

fn layout(body: &CreateTopicRequest) -> Result<TopicLayout, ApiError> {
    let partitions = partition_count(body)?;
    match (&body.assignments, partitions, body.replication_factor) {
        (Some(assignments), None, None) => Ok(TopicLayout::Assigned(assigned(assignments))),
        (Some(_), _, _) => {
            let text = "assignments cannot be combined with numPartitions or replicationFactor";
            Err(ApiError::from(
                Problem::new(Code::InvalidRequest, text).with_field("assignments"),
            ))
        }
        (None, None, _) => Err(ApiError::missing("numPartitions")),
        (None, _, None) => Err(ApiError::missing("replicationFactor")),
        (None, Some(partitions), Some(replication_factor)) => Ok(TopicLayout::Automatic {
            partitions,
            replication_factor,
        }),
    }
}

fn partition_count(body: &CreateTopicRequest) -> Result<Option<u32>, ApiError> {
    match (body.num_partitions, body.partition_count) {
        (Some(one), Some(other)) if one != other => {
            let rule = format!(
                "numPartitions is '{one}', and the two must be equal because they are aliases"
            );
            Err(ApiError::invalid("partitionCount", other, &rule))
        }
        (one, other) => Ok(one.or(other)),
    }
}

fn configs(body: &CreateTopicRequest, image: &Image) -> Result<TopicConfigs, ApiError> {
    let given = body.configs.iter().flatten();
    let texts: Vec<(&str, String)> = given
        .map(|(name, value)| (name.as_str(), value.to_string()))
        .collect();
    let pairs = texts.iter().map(|(name, value)| (*name, value.as_str()));
    Ok(TopicConfigs::parse_for(image, pairs)?)
}

/// Lists topics in name order, one page at a time.
#[utoipa::path(
    get, path = TOPICS, tag = "topics", operation_id = "listTopics",
    params(ReadQuery, ListTopicsQuery),
    responses(
        (status = 200, description = "A page of topics", body = TopicList),
        StateNotRetained,
        ValidationFailed,
        ReadErrors,
    )
)]
pub(super) async fn list_topics(
    State(app): State<App>,
    Read { freshness, query }: Read<ListTopicsQuery>,
) -> Result<Response, ApiError> {
    let (after, limit) = page_bounds(&query)?;
    let view = app
        .retained_views
        .view(&app.handle, freshness, query.pin, query.at_index)
        .await?;
    let prefix = query.prefix.as_deref().unwrap_or_default();
    respond::viewed(&view, &page(&view.image, after.as_ref(), prefix, limit))
}

/// Returns the name that a page follows, and its length.
pub(super) fn page_bounds(query: &ListTopicsQuery) -> Result<(Option<TopicName>, usize), ApiError> {
    let limit = page_length(query.limit, LIMIT_MAX)?;
    let after = query.after.as_deref().map(TopicName::parse);
    Ok((after.transpose().map_err(with_after_field)?, limit))
}

pub(super) fn page_length(given: Option<u32>, max: u32) -> Result<usize, ApiError> {
    match given.unwrap_or(LIMIT_DEFAULT) {
        limit if (1..=max).contains(&limit) => Ok(limit as usize),
        limit => {
            let rule = format!("must be in the range 1 to {max}");
            Err(ApiError::invalid("limit", limit, &rule))
        }
    }
}

fn with_after_field(rejection: Rejection) -> Rejection {
    Rejection {
        field: Some("after".to_owned()),
        ..rejection
    }
}

fn page(image: &Image, after: Option<&TopicName>, prefix: &str, limit: usize) -> TopicList {
    let mut matching = image.topics_with_prefix(prefix, after);
    let topics: Vec<_> = matching
        .by_ref()
        .take(limit)
        .map(|topic| convert::topic_summary(topic))
        .collect();
    let more = matching.next().is_some();
    let next = topics
        .last()
        .filter(|_| more)
        .map(|topic| topic.topic_name.clone());
    TopicList {
        topics,
        next,
        total: image.counts().live_topics() as u64,
    }
}

/// Returns a topic and its partitions.
#[utoipa::path(
    get, path = TOPIC, tag = "topics", operation_id = "getTopic",
    params(TopicPath, ReadQuery),
    responses(
        (status = 200, description = "The topic", body = TopicResponse),
        (status = 404, description = "No such topic"),
        ReadErrors,
    )
)]
pub(super) async fn get_topic(
    State(handle): State<Handle>,
    Path(path): Path<TopicPath>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    let reference = topic_ref(&path.topic)?;
    let view = handle.read(freshness).await?;
    let topic =
        find(&view.image, &reference).map_err(|error| error.not_found_in(&view, &handle))?;
    respond::viewed(&view, &convert::topic(&view.image, topic))
}

/// Adds partitions to a topic.
#[utoipa::path(
    post, path = "/topics/{topic}/partitions", tag = "partitions", operation_id = "createPartitions",
    request_body = CreatePartitionsRequest,
    params(TopicPath, TryWriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The topic, with the replication factor of the new partitions", body = TopicSummary),
        (status = 404, description = "No such topic"),
        WriteErrors,
    )
)]
async fn create_partitions(
    State(app): State<App>,
    Path(path): Path<TopicPath>,
    write: Write<TryWriteQuery, CreatePartitionsRequest>,
) -> Result<Response, ApiError> {
    let command = Command::CreatePartitions(CreatePartitions {
        topic: topic_ref(&path.topic)?,
        count: write.body.count,
        assigned: write.body.assignments.as_deref().map(assigned),
    });
    let show = |reply: &Reply| match reply {
        Reply::PartitionsCreated(topic) => Some(convert::created_topic(topic)),
        _ => None,
    };
    submit_or_dry_run(&app, &write, command, show).await
}

/// Deletes a topic and its partitions, at once or with a delay.
#[utoipa::path(
    delete, path = TOPIC, tag = "topics", operation_id = "deleteTopic",
    params(TopicPath, DeleteTopicQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The result of a dry run", body = DeletionPreview),
        (status = 204, description = "Deleted"),
        (status = 404, description = "No such topic"),
        WriteErrors,
    )
)]
pub(super) async fn delete_topic(
    State(app): State<App>,
    Path(path): Path<TopicPath>,
    write: Write<DeleteTopicQuery, NoBody>,
) -> Result<Response, ApiError> {
    let NoBody {} = write.body;
    let request = write.command(Command::DeleteTopic(DeleteTopic {
        topic: topic_ref(&path.topic)?,
        delay_ms: write.query.delay_ms.unwrap_or(0),
    }))?;
    if write.query.validate_only == Some(true) {
        let show = |reply: &Reply| {
            let Reply::TopicDeleted(deleted) = reply else {
                return None;
            };
            let mut preview = DeletionPreview::default();
            preview.delay_ms = deleted.delay_ms;
            Some(preview)
        };
        return dry_run(&app, request, show).await;
    }
    let done = submit(&app, request).await?;
    Ok(respond::deleted(&done))
}

/// Parses a topic reference, which is either a name or `id:` followed by a UUID.
pub(super) fn topic_ref(text: &str) -> Result<TopicRef, ApiError> {
    let Some(id) = text.strip_prefix("id:") else {
        return Ok(TopicRef::Name(TopicName::parse(text)?));
    };
    let id = Uuid::try_parse(id).map_err(|_| {
        let rule = "expected a UUID after 'id:'";
        ApiError::of_field(Code::InvalidParameter, "topic", text, rule)
    })?;
    Ok(TopicRef::Id(TopicId(id)))
}

/// Looks up a topic, or returns a 404 error.
pub(crate) fn find<'a>(image: &'a Image, topic: &TopicRef) -> Result<&'a Topic, ApiError> {
    image.live_topic(topic).map(AsRef::as_ref).ok_or_else(|| {
        let deleted = image.topic(topic).map(|topic| topic.explain_deletion());
        let rule = deleted.as_deref().unwrap_or("no such topic");
        ApiError::from(match topic {
            TopicRef::Name(name) => {
                Rejection::new(RejectionCode::UnknownTopicOrPartition, "topic", name, rule)
            }
            TopicRef::Id(id) => Rejection::new(RejectionCode::UnknownTopicId, "topic", id, rule),
        })
    })
}
