//! Consumer group endpoints for the Java client, which fails on unknown response fields.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::response::Response;
use dmq_api::status::Code;
use dmq_metadata::{
    AppId, BrokerId, Command, DeleteGroup, FindOrCreateGroup, Group, Image, Principal, Reply,
    TopicName,
};
use dmq_runtime::handle::Handle;
use http::HeaderMap;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Java;
use super::error::JavaError;
use super::login::admit;
use super::topics::{admitted_view, on_behalf};
use crate::error::ApiError;
use crate::extract::{Json, Params, Path};
use crate::http::respond;
use crate::routes::submit::submit;
use crate::state::App;

/// Body of `find-or-create`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Find {
    topic: String,
    app_id: String,
}

#[derive(Deserialize)]
pub(super) struct GroupPath {
    group: String,
}

/// Query parameters that identify the broker deleting a group.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DeleteQuery {
    broker_id: u32,
}

/// Handles `POST /consumer-groups/find-or-create`.
pub(super) async fn find_or_create(
    State(app): State<App>,
    Extension(java): Extension<Arc<Java>>,
    headers: HeaderMap,
    body: Result<Json<Find>, ApiError>,
) -> Result<Response, JavaError> {
    let user = admit(&java, &headers, &["CONSUMER", "ADMIN"])?;
    let Json(find) = body?;
    let command = Command::FindOrCreateGroup(FindOrCreateGroup {
        topic: TopicName::parse(&find.topic)?,
        app: AppId::parse(&find.app_id)?,
    });
    let done = submit(&app, on_behalf(user, command)).await;
    let done =
        done.map_err(|error| recast(error, Code::EligibleLeadersNotAvailable, Code::Unavailable))?;
    Ok(done.respond(|reply| match reply {
        Reply::GroupFound(group) => Some(to_json(&app.handle.view().image, group)),
        _ => None,
    })?)
}

/// Handles `GET /consumer-groups`.
pub(super) async fn list(
    State(handle): State<Handle>,
    Extension(java): Extension<Arc<Java>>,
    headers: HeaderMap,
) -> Result<Response, JavaError> {
    let view = admitted_view(&handle, &java, &headers).await?;
    let groups: Vec<Value> = view
        .image
        .groups()
        .map(|group| to_json(&view.image, group))
        .collect();
    Ok(respond::viewed(&view, &groups)?)
}

/// Handles `GET /consumer-groups/{group}`.
pub(super) async fn describe(
    State(handle): State<Handle>,
    Extension(java): Extension<Arc<Java>>,
    headers: HeaderMap,
    Path(path): Path<GroupPath>,
) -> Result<Response, JavaError> {
    let view = admitted_view(&handle, &java, &headers).await?;
    let group = view.image.group(&path.group);
    let group = group.ok_or_else(|| {
        ApiError::of_field(Code::NotFound, "groupId", &path.group, "no such group")
    })?;
    Ok(respond::viewed(&view, &to_json(&view.image, group))?)
}

/// Handles `DELETE /consumer-groups/{group}?brokerId=N`.
pub(super) async fn delete(
    State(app): State<App>,
    Path(path): Path<GroupPath>,
    Params(deleter): Params<DeleteQuery>,
) -> Result<Response, JavaError> {
    remove(&app, path.group, Some(BrokerId(deleter.broker_id))).await
}

/// Handles `DELETE /api/v1/consumer-groups/{group}`, which brokers call to clean up empty groups.
pub(super) async fn delete_empty(
    State(app): State<App>,
    Path(path): Path<GroupPath>,
) -> Result<Response, JavaError> {
    remove(&app, path.group, None).await
}

/// Deletes a group. The endpoint is unauthenticated, so nothing is written to the log for an
/// unknown group.
async fn remove(app: &App, id: String, leader: Option<BrokerId>) -> Result<Response, JavaError> {
    crate::routes::confirm::confirmed_leader(&app.handle).await?;
    if app.handle.view().image.group(&id).is_some() {
        let command = Command::DeleteGroup(DeleteGroup { id, leader });
        let done = submit(app, on_behalf(Principal::anonymous(), command)).await;
        done.map_err(|error| recast(error, Code::InvalidRequest, Code::Forbidden))?;
    }
    Ok(Response::default())
}

fn recast(error: ApiError, from: Code, to: Code) -> ApiError {
    if error.code() == from.as_str() {
        error.recast(to, "groupId")
    } else {
        error
    }
}

fn to_json(image: &Image, group: &Group) -> Value {
    json!({
        "groupId": group.id(), "topic": group.topic.as_str(), "appId": group.app.as_str(),
        "groupLeaderBrokerId": group.leader.0,
        "groupLeaderUrl": image.broker(group.leader).map(|broker| broker.address()),
        "createdAt": group.created_at.0, "lastModifiedAt": group.modified_at.0,
    })
}
