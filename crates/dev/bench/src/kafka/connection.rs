//! The Kafka requests that several rows send, over the harness's connection.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context as _;
use dmq_harness::kafka::Connection;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{CreateTopicsRequest, MetadataRequest, MetadataResponse, TopicName};
use kafka_protocol::protocol::StrBytes;

use crate::load::next_id;

const TIMEOUT_MS: u16 = 30_000;

/// Opens a connection, which must be dropped after a failed request.
pub(super) async fn connect(address: SocketAddr) -> anyhow::Result<Connection> {
    Connection::open_at(address, Duration::from_millis(TIMEOUT_MS.into())).await
}

/// Sends `CreateTopics`. An existing topic counts as created, so that callers can retry.
pub(super) async fn create(
    connection: &mut Connection,
    request: &CreateTopicsRequest,
) -> anyhow::Result<()> {
    for topic in connection.send(request, 7).await?.topics {
        if topic.error_code != ResponseError::TopicAlreadyExists.code() {
            check(topic.error_code).with_context(|| {
                let message = topic.error_message.as_deref().unwrap_or_default();
                format!("failed to create {} ({message})", topic.name.0)
            })?;
        }
    }
    Ok(())
}

/// Fails if a response has an error code.
pub(super) fn check(code: i16) -> Result<(), ResponseError> {
    ResponseError::try_from_code(code).map_or(Ok(()), Err)
}

pub(super) fn topic_name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}

pub(super) fn topic(name: &str, partitions: i32, replication_factor: i16) -> CreatableTopic {
    CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(partitions)
        .with_replication_factor(replication_factor)
}

pub(super) fn create_request(topics: Vec<CreatableTopic>) -> CreateTopicsRequest {
    CreateTopicsRequest::default()
        .with_topics(topics)
        .with_timeout_ms(TIMEOUT_MS.into())
}

/// Returns a request for a new topic with a single replica, which is the least work for brokers.
pub(super) fn small_topic() -> CreateTopicsRequest {
    create_request(vec![topic(&format!("small-{}", next_id()), 1, 1)])
}

/// Sends `CreateTopics` on a new connection.
pub(super) async fn create_once(
    address: SocketAddr,
    request: &CreateTopicsRequest,
) -> anyhow::Result<()> {
    create(&mut connect(address).await?, request).await
}

/// Returns a broker's view of one topic, or of all.
pub(super) async fn metadata(
    address: SocketAddr,
    topic: Option<&str>,
) -> anyhow::Result<MetadataResponse> {
    let named = |name| vec![MetadataRequestTopic::default().with_name(Some(topic_name(name)))];
    let request = MetadataRequest::default()
        .with_topics(topic.map(named))
        .with_allow_auto_topic_creation(false);
    connect(address).await?.send(&request, 12).await
}
