//! A Kafka client with one request in flight.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    CreateTopicsRequest, MetadataRequest, MetadataResponse, RequestHeader, ResponseHeader,
    TopicName,
};
use kafka_protocol::protocol::{Decodable, Encodable as _, HeaderVersion, Request, StrBytes};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::load::next_id;

const TIMEOUT_MS: u16 = 30_000;

/// A plaintext connection. It must be dropped after a failed request.
pub(super) struct Connection(TcpStream);

impl Connection {
    pub(super) async fn open(address: SocketAddr) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address).await;
        let stream = stream.with_context(|| format!("failed to connect to {address}"))?;
        stream.set_nodelay(true)?;
        Ok(Self(stream))
    }

    pub(super) async fn send<R: Request>(
        &mut self,
        request: &R,
        version: i16,
    ) -> anyhow::Result<R::Response> {
        let mut frame = vec![0_u8; 4];
        RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_client_id(Some(StrBytes::from_static_str("dmq-bench")))
            .encode(&mut frame, R::header_version(version))?;
        request.encode(&mut frame, version)?;
        let length = i32::try_from(frame.len() - 4)?;
        frame[..4].copy_from_slice(&length.to_be_bytes());
        let what = || format!("no response to API key {}", R::KEY);
        let timeout = Duration::from_millis(TIMEOUT_MS.into());
        let response = tokio::time::timeout(timeout, self.exchange(&frame)).await;
        let mut bytes = response.with_context(what)?.with_context(what)?;
        let header_version = <R::Response as HeaderVersion>::header_version(version);
        ResponseHeader::decode(&mut bytes, header_version)?;
        <R::Response as Decodable>::decode(&mut bytes, version)
    }

    async fn exchange(&mut self, frame: &[u8]) -> anyhow::Result<Bytes> {
        self.0.write_all(frame).await?;
        let mut response = vec![0; usize::try_from(self.0.read_i32().await?)?];
        self.0.read_exact(&mut response).await?;
        Ok(response.into())
    }

    /// Sends `CreateTopics`. An existing topic counts as created, so that callers can retry.
    pub(super) async fn create(&mut self, request: &CreateTopicsRequest) -> anyhow::Result<()> {
        for topic in self.send(request, 7).await?.topics {
            if topic.error_code != ResponseError::TopicAlreadyExists.code() {
                check(topic.error_code).with_context(|| {
                    let message = topic.error_message.as_deref().unwrap_or_default();
                    format!("failed to create {} ({message})", topic.name.0)
                })?;
            }
        }
        Ok(())
    }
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
    Connection::open(address).await?.create(request).await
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
    Connection::open(address).await?.send(&request, 12).await
}
