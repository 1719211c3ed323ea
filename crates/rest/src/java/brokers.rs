//! The endpoints that Java brokers call without a token. Brokers ignore unknown fields, so most
//! responses use the native format.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::brokers::{PlainHeartbeatResponse, RegisterBrokerRequest};
use dmq_api::rest::query::{ClusterQuery, ControllerQuery, WriteQuery};
use dmq_api::status::Code;
use dmq_metadata::BrokerId;
use dmq_raft::{EntryId, Role};
use dmq_runtime::handle::{Handle, HandleError};
use http::HeaderMap;
use serde_json::json;

use super::files::StorageService;
use super::{Java, updates};
use crate::error::ApiError;
use crate::extract::{LOCAL, Params, Path, Write};
use crate::http::respond;
use crate::routes::brokers::{BrokerPath, register_broker};
use crate::routes::{cluster, confirm, controller, convert};
use crate::state::App;

/// Handles `GET /controller`. Returns an error if the controller's URL is unknown, because the Java
/// client would treat null as an address.
pub(super) async fn get_controller(State(handle): State<Handle>) -> Result<Response, ApiError> {
    if handle.status().leader_url.is_none() {
        return Err(HandleError::NotController {
            leader: None,
            url: None,
        }
        .into());
    }
    controller::get_controller(State(handle), Params(ControllerQuery::default())).await
}

/// Handles `GET /cluster`.
pub(super) async fn get_cluster(
    State(handle): State<Handle>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    cluster::document(
        &handle,
        &headers,
        LOCAL,
        &ClusterQuery::default(),
        updates::leader,
    )
    .await
}

/// Handles `POST /brokers`.
pub(super) async fn register(
    State(app): State<App>,
    Extension(java): Extension<Arc<Java>>,
    write: Write<WriteQuery, RegisterBrokerRequest>,
) -> Result<Response, ApiError> {
    let body = &write.body;
    let has_java_fields_only = body.incarnation_id.is_none()
        && body.listeners.is_none()
        && body.features.is_none()
        && body.previous_broker_epoch.is_none();
    check_listed(&app, &java, |listed| {
        has_java_fields_only
            && (Some(listed.id), Some(&listed.host), Some(listed.port))
                == (body.id, body.host.as_ref(), body.port)
    })?;
    if has_java_fields_only {
        return java.sessions.register(&app, write).await;
    }
    register_broker(State(app), write).await
}

/// Handles `POST /heartbeat/{id}`. A broker reloads all its metadata if its version stays below the
/// one in the response, so a broker that acknowledges pushes gets the version of its last push.
pub(super) async fn heartbeat(
    State(app): State<App>,
    Extension(java): Extension<Arc<Java>>,
    Path(path): Path<BrokerPath>,
) -> Result<Response, ApiError> {
    check_listed(&app, &java, |listed| listed.id == path.id)?;
    let id = BrokerId(path.id);
    let response = java.sessions.heartbeat(&app.handle, id, None).await?;
    let EntryId { index, term } = response.applied;
    let version = java.sessions.contacts().version(id);
    let body = PlainHeartbeatResponse {
        success: true,
        metadata_version: version.unwrap_or(index).0,
        message: "Heartbeat received".to_owned(),
        timestamp: convert::now_ms(),
    };
    Ok(respond::with_position(respond::json(&body)?, index, term))
}

/// When accounts are enabled, allows only the brokers listed in `services.json` to call without
/// one.
fn check_listed(
    app: &App,
    java: &Java,
    is_caller: impl Fn(&StorageService) -> bool,
) -> Result<(), ApiError> {
    if !app.gate.has_accounts() || java.services().brokers.iter().any(is_caller) {
        return Ok(());
    }
    let detail = "a broker without an account must be listed in services.json with the same id, \
                  host and port, and may only register with id, host, port and rack";
    Err(ApiError::new(Code::Forbidden, detail))
}

/// Handles `GET /api/v1/raft/status`.
pub(super) async fn raft_status(State(handle): State<Handle>) -> Result<Response, ApiError> {
    let status = handle.status();
    let state = match status.role {
        Role::Leader => "LEADER",
        Role::Candidate | Role::PreCandidate => "CANDIDATE",
        Role::Follower | Role::Learner | Role::Uninitialized => "FOLLOWER",
    };
    respond::json(&json!({
        "nodeId": status.node().0, "currentTerm": status.term.0, "state": state, "leader": status.is_leader(),
        "leaderId": status.leader_node().map(|leader| leader.0),
        "commitIndex": status.commit.0, "lastApplied": status.applied.index.0,
    }))
}

/// Handles `GET /api/v1/controller/status`. A broker deletes an empty group only if the response
/// contains the word `LEADER`.
pub(super) async fn controller_status(State(handle): State<Handle>) -> Result<Response, ApiError> {
    confirm::require_leader(&handle.status())?;
    raft_status(State(handle)).await
}
