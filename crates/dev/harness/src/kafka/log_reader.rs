//! Fetches the metadata log from a controller, as a broker does.

use anyhow::{Context as _, ensure};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::fetch_snapshot_request::{
    PartitionSnapshot, SnapshotId, TopicSnapshot,
};
use kafka_protocol::messages::{
    BrokerId, DescribeQuorumRequest, FetchRequest, FetchSnapshotRequest, TopicName,
    describe_quorum_request, fetch_response,
};
use kafka_protocol::records::{Record, RecordBatchDecoder, RecordSet};
use uuid::Uuid;

use super::Connection;
use crate::wait::wait_until;

const METADATA_TOPIC: &str = "__cluster_metadata";
/// The node ID under which the log is fetched.
const OBSERVER: BrokerId = BrokerId(500);
const BYTES_MAX: i32 = 8 << 20;

/// A position in the log. The default is that of a new broker.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogReader {
    /// The end of the fetched log.
    pub offset: i64,
    pub last_epoch: i32,
}

#[derive(Debug, Default)]
pub struct FetchedRecords {
    /// The records of a snapshot, which replaces everything that was fetched before.
    pub snapshot: Option<Vec<Record>>,
    /// The records after the snapshot, or after the reader's previous position.
    pub records: Vec<Record>,
}

impl LogReader {
    /// Fetches at least up to the current high watermark.
    pub async fn catch_up(
        &mut self,
        connection: &mut Connection,
    ) -> anyhow::Result<FetchedRecords> {
        let request = describe_quorum();
        let (epoch, end) = wait_until("the controller leads", async || {
            let response = connection.send(&request, 2).await?;
            let quorum = response
                .topics
                .first()
                .and_then(|topic| topic.partitions.first());
            let quorum = quorum.filter(|quorum| quorum.error_code == 0);
            Ok(quorum.map(|quorum| (quorum.leader_epoch, quorum.high_watermark)))
        })
        .await?;
        let mut fetched = FetchedRecords::default();
        wait_until("the log is fetched up to the high watermark", async || {
            if self.offset < end {
                self.fetch(connection, epoch, &mut fetched).await?;
            }
            Ok((self.offset >= end).then_some(()))
        })
        .await?;
        Ok(fetched)
    }

    async fn fetch(
        &mut self,
        connection: &mut Connection,
        epoch: i32,
        fetched: &mut FetchedRecords,
    ) -> anyhow::Result<()> {
        let partition = FetchPartition::default()
            .with_current_leader_epoch(epoch)
            .with_fetch_offset(self.offset)
            .with_last_fetched_epoch(self.last_epoch)
            .with_partition_max_bytes(BYTES_MAX);
        let topic = FetchTopic::default()
            .with_topic_id(Uuid::from_u128(1))
            .with_partitions(vec![partition]);
        let request = FetchRequest::default()
            .with_replica_state(ReplicaState::default().with_replica_id(OBSERVER))
            .with_max_bytes(BYTES_MAX)
            .with_topics(vec![topic]);
        let mut response = connection.send(&request, 17).await?;
        let code = response.error_code;
        let data = response
            .responses
            .pop()
            .and_then(|mut topic| topic.partitions.pop());
        let data = data.with_context(|| format!("Fetch failed with error {code}"))?;
        ensure!(
            data.error_code == 0,
            "Fetch failed with error {}",
            data.error_code
        );
        let id = data.snapshot_id;
        if id.end_offset >= 0 {
            fetched.snapshot = Some(fetch_snapshot(connection, epoch, &id).await?);
            fetched.records.clear();
            (self.offset, self.last_epoch) = (id.end_offset, id.epoch);
        }
        let batches = RecordBatchDecoder::decode_all(&mut data.records.unwrap_or_default())?;
        for record in records(batches) {
            (self.offset, self.last_epoch) = (record.offset + 1, record.partition_leader_epoch);
            fetched.records.push(record);
        }
        Ok(())
    }
}

async fn fetch_snapshot(
    connection: &mut Connection,
    epoch: i32,
    id: &fetch_response::SnapshotId,
) -> anyhow::Result<Vec<Record>> {
    let id = SnapshotId::default()
        .with_end_offset(id.end_offset)
        .with_epoch(id.epoch);
    let partition = PartitionSnapshot::default()
        .with_current_leader_epoch(epoch)
        .with_snapshot_id(id);
    let topic = TopicSnapshot::default()
        .with_name(TopicName(METADATA_TOPIC.into()))
        .with_partitions(vec![partition]);
    let request = FetchSnapshotRequest::default()
        .with_replica_id(OBSERVER)
        .with_max_bytes(BYTES_MAX)
        .with_topics(vec![topic]);
    let mut response = connection.send(&request, 1).await?;
    let code = response.error_code;
    let data = response
        .topics
        .pop()
        .and_then(|mut topic| topic.partitions.pop());
    let mut data = data.with_context(|| format!("FetchSnapshot failed with error {code}"))?;
    ensure!(
        data.error_code == 0,
        "FetchSnapshot failed with error {}",
        data.error_code
    );
    let length = i64::try_from(data.unaligned_records.len())?;
    ensure!(
        length == data.size,
        "the snapshot does not fit in one response"
    );
    let batches = RecordBatchDecoder::decode_all(&mut data.unaligned_records)?;
    Ok(records(batches).collect())
}

fn records(batches: Vec<RecordSet>) -> impl Iterator<Item = Record> {
    batches.into_iter().flat_map(|batch| batch.records)
}

pub(super) fn describe_quorum() -> DescribeQuorumRequest {
    let topic = describe_quorum_request::TopicData::default()
        .with_topic_name(TopicName(METADATA_TOPIC.into()))
        .with_partitions(vec![describe_quorum_request::PartitionData::default()]);
    DescribeQuorumRequest::default().with_topics(vec![topic])
}
