//! `GET /cluster`, which returns all metadata in the format that brokers poll for.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::brokers::BrokerStatus;
use dmq_api::rest::controller::{
    ClusterBroker, ClusterPartition, ClusterResponse, ClusterTopic, ClusterTopicConfig,
    CompactClusterResponse, ControllerInfo, MetadataNode, ReplicaBroker,
};
use dmq_api::rest::query::{ClusterQuery, ReadQuery};
use dmq_metadata::{Broker, BrokerId, Image, MemberId, Partition, Topic};
use dmq_replica::{ReadRequest, View};
use dmq_runtime::handle::Handle;
use dmq_runtime::status::{PublishedStatus, has_confirmed, last_contact};
use http::HeaderMap;
use serde::Serialize;
use utoipa_axum::routes;

use super::convert;
use crate::error::ApiError;
use crate::extract::Read;
use crate::http::respond;
use crate::http::streaming::{self, ChunkWriter, Disconnected, around, around_text};
use crate::openapi::FullOrCompact;
use crate::state::Routes;

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(get_cluster)]
}

/// A member counts as healthy if it has responded to the controller within this period.
const HEALTHY_WITHIN_MS: u128 = 10_000;

/// Returns all brokers, topics and partitions, and the quorum's members.
///
/// The response is streamed, and is compressed if the request accepts `gzip`. Discard the response
/// if the transfer is interrupted.
#[utoipa::path(
    get, path = "/cluster", tag = "cluster", operation_id = "getCluster",
    params(ReadQuery, ClusterQuery),
    responses(
        (status = 200, description = "The cluster metadata, as a `CompactClusterResponse` if `compact` is set", body = inline(FullOrCompact)),
        (status = 503, description = "This node has not caught up yet, or too many of these requests are in progress. \
             Retry, or try another node"),
        (status = 504, description = "Timed out waiting for `minIndex` to be applied"),
    )
)]
async fn get_cluster(
    State(handle): State<Handle>,
    headers: HeaderMap,
    Read { freshness, query }: Read<ClusterQuery>,
) -> Result<Response, ApiError> {
    document(&handle, &headers, freshness, &query, convert::named_leader).await
}

/// Chooses which broker to report as a partition's leader.
type NameLeader = fn(&Partition) -> Option<BrokerId>;

/// Builds the response for [`get_cluster`]. Also used by the Java compatibility routes.
pub(crate) async fn document(
    handle: &Handle,
    headers: &HeaderMap,
    freshness: ReadRequest,
    query: &ClusterQuery,
    leader: NameLeader,
) -> Result<Response, ApiError> {
    let view = handle.read(freshness).await?;
    let (index, term) = (view.last.index, view.last.term);
    let response = if query.compact == Some(true) {
        streaming::json(headers, |pieces| write_compact(pieces, view))
    } else {
        let skeleton = cluster(&view.image, &handle.status(), convert::now_ms());
        streaming::json(headers, move |pieces| write(pieces, view, skeleton, leader))
    };
    response.map(|response| respond::with_position(response, index, term))
}

/// Writes the full document. `skeleton` provides every field except the brokers and topics.
async fn write(
    mut pieces: ChunkWriter,
    view: Arc<View>,
    skeleton: ClusterResponse,
    leader: NameLeader,
) -> Result<ChunkWriter, Disconnected> {
    let image = &view.image;
    let [head, tail] = around("brokers", &skeleton);
    let [middle, tail] = around_text("topics", &tail);
    pieces.text(&head).await?;
    pieces.list(image.brokers().map(|row| broker(row))).await?;
    pieces.text(&middle).await?;
    for (number, row) in image.topics_by_name(None).enumerate() {
        let partitions = image.partitions_of(row.id);
        let partitions =
            partitions.filter_map(|partition| self::partition(image, row, partition, leader));
        write_topic(&mut pieces, number, &topic(image, row), partitions).await?;
    }
    pieces.text(&tail).await?;
    pieces.text("\n").await?;
    Ok(pieces)
}

async fn write_compact(
    mut pieces: ChunkWriter,
    view: Arc<View>,
) -> Result<ChunkWriter, Disconnected> {
    let image = &view.image;
    let skeleton = CompactClusterResponse {
        version: image.index().0,
        cluster_id: image.cluster_id().to_string(),
        total_partitions: image.counts().live_partitions() as u64,
        brokers: Vec::new(),
        topics: Vec::new(),
    };
    let [head, tail] = around("brokers", &skeleton);
    let [middle, tail] = around_text("topics", &tail);
    pieces.text(&head).await?;
    pieces
        .list(image.brokers().map(|row| convert::broker(row)))
        .await?;
    pieces.text(&middle).await?;
    for (number, row) in image.topics_by_name(None).enumerate() {
        let partitions = image
            .partitions_of(row.id)
            .map(|row| convert::partition(row));
        write_topic(
            &mut pieces,
            number,
            &convert::topic_without_partitions(image, row),
            partitions,
        )
        .await?;
    }
    pieces.text(&tail).await?;
    pieces.text("\n").await?;
    Ok(pieces)
}

/// Writes one element of the topic list. `alone` is the topic without its partitions, which are
/// streamed because there can be very many.
async fn write_topic<T: Serialize + Sync + Send>(
    pieces: &mut ChunkWriter,
    number: usize,
    alone: &(impl Serialize + Sync),
    partitions: impl Iterator<Item = T> + Send,
) -> Result<(), Disconnected> {
    let [head, tail] = around("partitions", alone);
    pieces.text(if number == 0 { "" } else { "," }).await?;
    pieces.text(&head).await?;
    pieces.list(partitions).await?;
    pieces.text(&tail).await
}

/// Builds the cluster document with empty broker and topic lists.
fn cluster(image: &Image, status: &PublishedStatus, now: i64) -> ClusterResponse {
    let controller_id = status.leader_node().map(|leader| leader.0);
    ClusterResponse {
        version: image.index().0,
        cluster_id: image.cluster_id().to_string(),
        brokers: Vec::new(),
        topics: Vec::new(),
        timestamp: now,
        controller_leader_id: controller_id,
        total_partitions: image.counts().live_partitions() as u64,
        controller_info: ControllerInfo {
            controller_id,
            controller_url: status.leader_url.clone(),
            controller_term: status.term.0,
            timestamp: now,
        },
        active_metadata_nodes: status
            .members()
            .map(|member| node(status, member, now))
            .collect(),
    }
}

fn broker(broker: &Broker) -> ClusterBroker {
    ClusterBroker {
        broker: convert::broker(broker),
        alive: !broker.appears_fenced(),
    }
}

/// Converts a topic, leaving its partition list empty.
fn topic(image: &Image, topic: &Topic) -> ClusterTopic {
    ClusterTopic {
        topic_name: topic.name.to_string(),
        partition_count: topic.partition_count,
        replication_factor: topic.replication_factor,
        created_at: topic.created_at.0,
        partitions: Vec::new(),
        config: config(image, topic),
    }
}

fn partition(
    image: &Image,
    topic: &Topic,
    partition: &Partition,
    leader: NameLeader,
) -> Option<ClusterPartition> {
    let leader = leader(partition)?;
    let replicas = |ids: &[BrokerId]| ids.iter().map(|&id| replica(image, id)).collect();
    Some(ClusterPartition {
        topic_name: topic.name.to_string(),
        partition_id: partition.partition_id.0,
        leader: replica(image, leader),
        leader_epoch: partition.leader_epoch.0,
        replicas: replicas(&partition.replicas),
        isr: replicas(&partition.isr),
        start_offset: 0,
        end_offset: 0,
    })
}

pub(crate) fn replica(image: &Image, id: BrokerId) -> ReplicaBroker {
    let broker = image.broker(id);
    let online = image.is_active(id);
    ReplicaBroker {
        broker_id: id.0,
        host: broker.map(|broker| broker.host.to_string()),
        port: broker.map(|broker| broker.port),
        status: if online {
            BrokerStatus::Online
        } else {
            BrokerStatus::Offline
        },
        address: broker.map(|broker| broker.address()),
    }
}

/// Converts a topic's config. Values were validated when they were set; a number that still fails
/// to parse is reported as -1 (unlimited), the safest fallback.
pub(crate) fn config(image: &Image, topic: &Topic) -> ClusterTopicConfig {
    let text = |name| image.topic_setting(topic, name).unwrap_or_default();
    let number = |name| text(name).parse().unwrap_or(-1);
    ClusterTopicConfig {
        retention_ms: number("retention.ms"),
        retention_bytes: number("retention.bytes"),
        segment_bytes: number("segment.bytes"),
        compression_type: text("compression.type").to_owned(),
        min_insync_replicas: i64::from(image.min_insync_replicas(topic.id)),
    }
}

fn node(status: &PublishedStatus, member: MemberId, now: i64) -> MetadataNode {
    let is_self = member.node == status.node();
    let progress = status.progress(member);
    let since_contact = if is_self {
        Some(0)
    } else {
        let confirmed = progress.filter(|progress| has_confirmed(*progress));
        let contact = confirmed.and_then(last_contact);
        contact.map(|contact| contact.as_millis())
    };
    let is_known = is_self || progress.is_some();
    let contact = status.contacts.get(&member);
    MetadataNode {
        id: member.node.0,
        url: if is_self {
            Some(status.url.clone())
        } else {
            contact.and_then(|contact| contact.url.clone())
        },
        is_leader: status.leader_node() == Some(member.node),
        healthy: is_known
            .then(|| since_contact.is_some_and(|since_contact| since_contact <= HEALTHY_WITHIN_MS)),
        last_seen: since_contact
            .and_then(|since_contact| now.checked_sub(i64::try_from(since_contact).ok()?)),
    }
}
