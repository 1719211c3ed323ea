//! Encodes an image as a Kafka snapshot, and responds to `FetchSnapshot`.

use std::fmt;

use bytes::Bytes;
use dmq_ids::Term;
use dmq_metadata::Image;
use dmq_metadata::kafka::METADATA_TOPIC;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_snapshot_response::{
    self as response, LeaderIdAndEpoch, NodeEndpoint, PartitionSnapshot, TopicSnapshot,
};
use kafka_protocol::messages::{
    BrokerId, FetchSnapshotRequest, FetchSnapshotResponse, fetch_snapshot_request as request,
};

use crate::api::Responder;
use crate::context::Context;
use crate::epoch;
use crate::log::batch::Writer;
use crate::log::leader::{Leader, size_limit};
use crate::log::{int64, records};
use crate::response::Encoded;

/// Identifies a snapshot. Every node encodes the same bytes for the same ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotId {
    /// The offset of the first record after the snapshot.
    pub end_offset: u64,
    pub epoch: i32,
}

/// An encoded image. Clones share the bytes.
#[derive(Clone)]
pub struct Snapshot {
    id: SnapshotId,
    pub(crate) bytes: Bytes,
}

impl Snapshot {
    /// Encodes an image that serves Kafka. This takes time in proportion to the image's size.
    pub fn encode(image: &Image, term: Term) -> Self {
        let id = SnapshotId {
            end_offset: image.kafka_offset(),
            epoch: epoch::batch(term),
        };
        let mut writer = Writer::new(0, id.epoch, 0);
        records::of_image(image, |record| writer.push(record));
        let (bytes, _) = writer.finish();
        Self { id, bytes }
    }

    pub fn id(&self) -> SnapshotId {
        self.id
    }

    fn has_id(&self, id: &request::SnapshotId) -> bool {
        (int64(self.id.end_offset), self.id.epoch) == (id.end_offset, id.epoch)
    }
}

impl fmt::Debug for Snapshot {
    /// Omits the bytes, which contain sensitive configs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Snapshot {{ {:?}, {} bytes }}",
            self.id,
            self.bytes.len()
        )
    }
}

/// Responds with part of `snapshot`, which is the one that this node last offered.
pub fn read(
    request: &FetchSnapshotRequest,
    context: &Context<'_>,
    snapshot: Option<&Snapshot>,
) -> FetchSnapshotResponse {
    try_read(request, context, snapshot)
        .unwrap_or_else(|error| FetchSnapshotResponse::default().with_error_code(error.code()))
}

/// Encodes the result of [`read`] without copying its part of the snapshot.
pub fn encode(responder: Responder, response: &FetchSnapshotResponse) -> Encoded {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let payload = partitions.map(|it| it.unaligned_records.clone()).collect();
    let body = |chunk: Bytes| {
        let mut response = response.clone();
        let topics = response.topics.iter_mut();
        if let Some(partition) = topics.flat_map(|topic| &mut topic.partitions).next() {
            partition.unaligned_records = chunk;
        }
        response
    };
    responder.encode_sharing(body, payload)
}

fn try_read(
    request: &FetchSnapshotRequest,
    context: &Context<'_>,
    snapshot: Option<&Snapshot>,
) -> Result<FetchSnapshotResponse, ResponseError> {
    let leader = Leader::find(context, request.cluster_id.as_ref(), request.replica_id.0)?;
    let [topic] = &request.topics[..] else {
        return Err(ResponseError::InvalidRequest);
    };
    let [wanted] = &topic.partitions[..] else {
        return Err(ResponseError::InvalidRequest);
    };
    if topic.name.0.as_str() != METADATA_TOPIC || wanted.partition != 0 {
        return Err(ResponseError::UnknownTopicOrPartition);
    }
    let partition = leader
        .admit(wanted.current_leader_epoch)
        .and_then(|()| chunk(wanted, snapshot, size_limit(request.max_bytes)))
        .unwrap_or_else(|error| {
            // A negative ID makes the broker start again. Kafka 4.0 ignores most error codes here,
            // and exits if the ID is valid but not the one that it requested.
            PartitionSnapshot::default()
                .with_error_code(error.code())
                .with_snapshot_id(id(-1, -1))
        });
    let current_leader = LeaderIdAndEpoch::default()
        .with_leader_id(BrokerId(leader.id))
        .with_leader_epoch(leader.epoch);
    let topic = TopicSnapshot::default()
        .with_name(topic.name.clone())
        .with_partitions(vec![partition.with_current_leader(current_leader)]);
    let endpoint = NodeEndpoint::default()
        .with_node_id(BrokerId(leader.id))
        .with_host(leader.host)
        .with_port(leader.port);
    Ok(FetchSnapshotResponse::default()
        .with_topics(vec![topic])
        .with_node_endpoints(vec![endpoint]))
}

fn chunk(
    wanted: &request::PartitionSnapshot,
    snapshot: Option<&Snapshot>,
    bytes_max: usize,
) -> Result<PartitionSnapshot, ResponseError> {
    let snapshot = snapshot.filter(|snapshot| snapshot.has_id(&wanted.snapshot_id));
    let bytes = &snapshot.ok_or(ResponseError::SnapshotNotFound)?.bytes;
    let start = usize::try_from(wanted.position).ok();
    let start = start.filter(|start| *start < bytes.len());
    let start = start.ok_or(ResponseError::PositionOutOfRange)?;
    Ok(PartitionSnapshot::default()
        .with_snapshot_id(id(wanted.snapshot_id.end_offset, wanted.snapshot_id.epoch))
        .with_size(int64(bytes.len()))
        .with_position(wanted.position)
        .with_unaligned_records(bytes.slice(start..bytes.len().min(start + bytes_max))))
}

fn id(end_offset: i64, epoch: i32) -> response::SnapshotId {
    response::SnapshotId::default()
        .with_end_offset(end_offset)
        .with_epoch(epoch)
}
