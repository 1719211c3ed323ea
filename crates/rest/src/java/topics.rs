//! Topic endpoints for the Java client. It fails on unknown response fields, so these responses are
//! built separately from the native ones.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::topics::{ConfigValue, CreateTopicRequest};
use dmq_api::status::Code;
use dmq_metadata::{
    BrokerId, Command, DeleteTopic, Image, Partition, Principal, Topic, TopicName, TopicRef,
};
use dmq_replica::{Ack, View};
use dmq_runtime::handle::{CommandRequest, Handle};
use http::HeaderMap;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Java;
use super::error::JavaError;
use super::login::admit;
use crate::error::{ApiError, required};
use crate::extract::{Json, LOCAL, Path};
use crate::http::respond;
use crate::routes::submit::submit;
use crate::routes::topics::{find, to_create};
use crate::routes::{cluster, confirm, convert};
use crate::state::App;

/// Body of `POST /topics`. The client sends null for options that the user omitted.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Create {
    topic_name: Option<String>,
    #[serde(alias = "numPartitions")]
    partition_count: Option<u32>,
    replication_factor: Option<u32>,
    retention_ms: Option<ConfigValue>,
    retention_bytes: Option<ConfigValue>,
    segment_bytes: Option<ConfigValue>,
    compression_type: Option<ConfigValue>,
    min_insync_replicas: Option<ConfigValue>,
}

#[derive(Deserialize)]
pub(super) struct TopicPath {
    topic: String,
}

impl TopicPath {
    /// Parses the topic name. An invalid name cannot exist and is reported as 404, which is the
    /// only status that the client understands here.
    fn named(&self) -> Result<TopicRef, ApiError> {
        let name = TopicName::parse(&self.topic).map(TopicRef::Name);
        name.map_err(|error| ApiError::from(error).recast(Code::NotFound, "topicName"))
    }
}

/// Handles `POST /topics`. If the topic already exists, it is returned even if the request
/// specifies different settings.
pub(super) async fn create(
    State(app): State<App>,
    Extension(java): Extension<Arc<Java>>,
    headers: HeaderMap,
    body: Result<Json<Create>, ApiError>,
) -> Result<Response, JavaError> {
    let user = admit(&java, &headers, &["ADMIN"])?;
    let request = body?.0.native()?;
    let create = to_create(&request, &app.handle.view().image)?;
    let (name, command) = (
        TopicRef::Name(create.name.clone()),
        Command::CreateTopic(create),
    );
    command.check()?;
    confirm::require_leader(&app.handle.status())?;
    let image = &app.handle.view().image;
    if image.topic(&name).is_none() {
        check_online(image, request.replication_factor.unwrap_or_default())?;
    }
    match submit(&app, on_behalf(user, command)).await {
        Err(error) if error.code() != Code::TopicAlreadyExists.as_str() => Err(error.into()),
        _ => topic_response(&app.handle.view(), &name),
    }
}

impl Create {
    fn native(self) -> Result<CreateTopicRequest, ApiError> {
        let settings = [
            ("retentionMs", self.retention_ms),
            ("retentionBytes", self.retention_bytes),
            ("segmentBytes", self.segment_bytes),
            ("compressionType", self.compression_type),
            ("minInsyncReplicas", self.min_insync_replicas),
        ];
        let given = settings
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?)));
        Ok(CreateTopicRequest {
            topic_name: self.topic_name,
            partition_count: Some(required(self.partition_count, "partitionCount")?),
            replication_factor: self.replication_factor,
            configs: Some(given.collect()),
            ..CreateTopicRequest::default()
        })
    }
}

/// Requires enough online brokers for all replicas. Java brokers never report ISR changes, so a
/// replica on a fenced broker would stay out of sync.
fn check_online(image: &Image, replication_factor: u32) -> Result<(), ApiError> {
    let mut brokers = image.active_brokers();
    let online = brokers.len();
    brokers.retain(|id| image.accepts_replicas(*id));
    if replication_factor as usize <= brokers.len() {
        return Ok(());
    }
    let value = replication_factor.to_string();
    let rule = match online - brokers.len() {
        0 => format!("only {online} broker(s) are online"),
        cordoned => format!("{cordoned} of the {online} online broker(s) are cordoned"),
    };
    Err(ApiError::of_field(
        Code::InvalidReplicationFactor,
        "replicationFactor",
        &value,
        &rule,
    ))
}

/// Handles `GET /topics`.
pub(super) async fn list(
    State(handle): State<Handle>,
    Extension(java): Extension<Arc<Java>>,
    headers: HeaderMap,
) -> Result<Response, JavaError> {
    let view = admitted_view(&handle, &java, &headers).await?;
    let names: Vec<&str> = view
        .image
        .topics_by_name(None)
        .map(|topic| topic.name.as_str())
        .collect();
    Ok(respond::viewed(&view, &names)?)
}

/// Handles `GET /topics/{topic}`.
pub(super) async fn describe(
    State(handle): State<Handle>,
    Extension(java): Extension<Arc<Java>>,
    headers: HeaderMap,
    Path(path): Path<TopicPath>,
) -> Result<Response, JavaError> {
    let view = admitted_view(&handle, &java, &headers).await?;
    topic_response(&view, &path.named()?)
}

/// Handles `DELETE /topics/{topic}`.
pub(super) async fn delete(
    State(app): State<App>,
    Extension(java): Extension<Arc<Java>>,
    headers: HeaderMap,
    Path(path): Path<TopicPath>,
) -> Result<Response, JavaError> {
    let user = admit(&java, &headers, &["ADMIN"])?;
    let topic = path.named()?;
    let done = submit(
        &app,
        on_behalf(user, Command::DeleteTopic(DeleteTopic::new(topic))),
    )
    .await?;
    Ok(respond::deleted(&done))
}

/// Authenticates a user with any role and returns the node's local state.
pub(super) async fn admitted_view(
    handle: &Handle,
    java: &Java,
    headers: &HeaderMap,
) -> Result<Arc<View>, ApiError> {
    admit(java, headers, &[])?;
    Ok(handle.read(LOCAL).await?)
}

/// Builds a write for `principal` with the same defaults as the native endpoints.
pub(super) fn on_behalf(principal: Principal, command: Command) -> CommandRequest {
    CommandRequest {
        command,
        principal,
        is_admin: false,
        idempotency: None,
        ack: Ack::Projected,
        timeout: None,
        evidence: Vec::new(),
    }
}

fn topic_response(view: &View, topic: &TopicRef) -> Result<Response, JavaError> {
    Ok(respond::viewed(
        view,
        &to_json(&view.image, find(&view.image, topic)?),
    )?)
}

fn to_json(image: &Image, topic: &Topic) -> Value {
    let config = cluster::config(image, topic);
    let partitions = image
        .partitions_of(topic.id)
        .map(|row| partition(image, topic, row));
    json!({
        "topicName": topic.name.as_str(), "partitionCount": topic.partition_count,
        "replicationFactor": topic.replication_factor, "createdAt": topic.created_at.0,
        "partitions": partitions.collect::<Value>(),
        "config": {
            "retentionMs": config.retention_ms, "retentionBytes": config.retention_bytes,
            "segmentBytes": config.segment_bytes, "compressionType": config.compression_type,
            "minInsyncReplicas": config.min_insync_replicas,
        },
    })
}

/// Renders a partition. Unregistered brokers are omitted because they have no address.
fn partition(image: &Image, topic: &Topic, row: &Partition) -> Value {
    let node = |id: &BrokerId| image.broker(*id).map(|_| cluster::replica(image, *id));
    let nodes = |ids: &[BrokerId]| ids.iter().filter_map(node).collect::<Vec<_>>();
    json!({
        "topicName": topic.name.as_str(), "partitionId": row.partition_id.0,
        "leader": convert::named_leader(row).as_ref().and_then(node),
        "replicas": nodes(&row.replicas), "isr": nodes(&row.isr), "startOffset": 0, "endOffset": 0,
    })
}

#[cfg(test)]
mod tests {
    use dmq_metadata::SetCordon;

    use super::*;
    use crate::java::fixtures::Cluster;

    #[test]
    fn cordoned_brokers_do_not_count_towards_the_replication_factor() {
        let mut cluster = Cluster::new(100);
        cluster.commit(Command::SetCordon(SetCordon {
            broker_id: BrokerId(1),
            cordoned: true,
        }));
        assert!(check_online(&cluster.image, 2).is_ok());
        let error = check_online(&cluster.image, 3).unwrap_err();
        let cause = "1 of the 3 online broker(s) are cordoned";
        assert!(error.problem().detail.ends_with(cause), "{error:?}");
    }
}
