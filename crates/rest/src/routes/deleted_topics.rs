//! Routes that list, undelete and purge the topics whose deletion is delayed.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::deleted_topics::{DeletedTopic, DeletedTopicList};
use dmq_api::rest::query::{ListTopicsQuery, TryWriteQuery, WriteQuery};
use dmq_api::rest::topics::TopicSummary;
use dmq_metadata::{Command, Image, LogTime, PurgeTopic, Reply, Topic, UndeleteTopic};
use utoipa_axum::routes;

use super::convert;
use super::submit::{submit, submit_or_dry_run};
use super::summary::scan;
use super::topics::{TopicPath, page_bounds, topic_ref};
use crate::error::ApiError;
use crate::extract::{NoBody, Path, Read, Write};
use crate::http::respond;
use crate::openapi::{AuthErrors, IdempotencyKey, ReadErrors, StateNotRetained, WriteErrors};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(list), routes!(undelete), routes!(purge)]
}

/// Lists the deleted topics that can still be undeleted.
#[utoipa::path(
    get, path = "/deleted-topics", tag = "topics", operation_id = "listDeletedTopics",
    params(dmq_api::rest::query::ReadQuery, ListTopicsQuery),
    responses(
        (status = 200, description = "A page of deleted topics", body = DeletedTopicList),
        StateNotRetained, ReadErrors,
    )
)]
async fn list(
    State(app): State<App>,
    Read { freshness, query }: Read<ListTopicsQuery>,
) -> Result<Response, ApiError> {
    let (after, limit) = page_bounds(&query)?;
    let views = &app.retained_views;
    let view = views.view(&app.handle, freshness, query.pin, query.at_index);
    let (view, now) = (view.await?, app.handle.status().log_time);
    let page = move |image: &Image| {
        let (mut page, now) = (DeletedTopicList::default(), now.max(image.log_time()));
        let named = image.named_topics(query.prefix.as_deref().unwrap_or_default(), after.as_ref());
        let total = image.counts().deleted_topics;
        let mut deleted = named.filter_map(|topic| row(image, topic, now)).take(total);
        page.topics = deleted.by_ref().take(limit).collect();
        let last = deleted.next().and(page.topics.last());
        page.next = last.map(|topic| topic.topic_name.clone());
        page.total = total as u64;
        page
    };
    scan(view, page).await
}

fn row(image: &Image, topic: &Topic, now: LogTime) -> Option<DeletedTopic> {
    let deletion = topic.deletion.filter(|_| topic.is_deleted())?;
    let mut row = DeletedTopic::default();
    row.topic_name = topic.name.to_string();
    row.topic_id = topic.id.0;
    row.num_partitions = topic.partition_count;
    row.replication_factor = topic.replication_factor;
    row.copies = u32::try_from(image.fewest_copies(topic.id)).unwrap_or(u32::MAX);
    row.purge_in_ms = deletion.left_ms(now);
    Some(row)
}

/// Brings a deleted topic back, with its records, configs and consumer offsets.
#[utoipa::path(
    post, path = "/deleted-topics/{topic}/undelete", tag = "topics", operation_id = "undeleteTopic",
    params(TopicPath, TryWriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The topic", body = TopicSummary),
        (status = 404, description = "No such topic. It may have been purged"),
        WriteErrors,
    )
)]
async fn undelete(
    State(app): State<App>,
    Path(path): Path<TopicPath>,
    write: Write<TryWriteQuery, NoBody>,
) -> Result<Response, ApiError> {
    let topic = topic_ref(&path.topic)?;
    let show = |reply: &Reply| match reply {
        Reply::TopicCreated(topic) => Some(convert::created_topic(topic)),
        _ => None,
    };
    let command = Command::UndeleteTopic(UndeleteTopic { topic });
    submit_or_dry_run(&app, &write, command, show).await
}

/// Removes a deleted topic for good, which frees its name and its disk space.
#[utoipa::path(
    delete, path = "/deleted-topics/{topic}", tag = "topics", operation_id = "purgeTopic",
    security(("adminToken" = [])),
    params(TopicPath, WriteQuery, IdempotencyKey),
    responses(
        (status = 204, description = "Purged"),
        (status = 404, description = "No such topic"),
        AuthErrors, WriteErrors,
    )
)]
async fn purge(
    State(app): State<App>,
    Path(path): Path<TopicPath>,
    write: Write<WriteQuery, NoBody>,
) -> Result<Response, ApiError> {
    let topic = topic_ref(&path.topic)?;
    let request = write.command(Command::PurgeTopic(PurgeTopic { topic }))?;
    Ok(respond::deleted(&submit(&app, request).await?))
}
