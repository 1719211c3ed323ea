//! Follows the metadata log as a broker does, but reads only the headers of the batches.

use std::net::SocketAddr;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use bytes::Buf as _;
use dmq_harness::kafka::Connection;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::{BrokerId, FetchRequest};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use super::CLUSTER_ID;
use super::connection::{check, connect};
use super::supervised::STEP_TIMEOUT;

const METADATA_TOPIC: Uuid = Uuid::from_u128(1);
/// The limits of a real broker's fetch.
const WAIT_MS: i32 = 500;
const BYTES_MAX: i32 = 8 << 20;
/// The size of a batch's base offset and length, which the length does not include.
const BATCH_PREFIX: usize = 12;
/// The size of a batch header up to and including its last offset delta.
const BATCH_HEADER: usize = 27;

/// What a broker knows about the log. The default is that of a new broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    /// The offset after the last record that was received.
    pub(super) end_offset: i64,
    last_epoch: i32,
    leader_epoch: i32,
    high_watermark: i64,
}

impl Position {
    /// Moves past the complete batches. KRaft may cut off the last one.
    fn advance(&mut self, mut records: &[u8]) {
        while let Some(mut header) = records.get(..BATCH_HEADER) {
            let (base_offset, length) = (header.get_i64(), header.get_i32());
            let size = usize::try_from(length).map(|length| BATCH_PREFIX + length);
            let Some(rest) = size.ok().and_then(|size| records.get(size..)) else {
                return;
            };
            self.last_epoch = header.get_i32();
            // Skip the magic byte, the CRC and the attributes.
            header.advance(7);
            self.end_offset = base_offset + i64::from(header.get_i32()) + 1;
            records = rest;
        }
    }
}

/// The connection with which a simulated broker fetches from the leader.
pub(super) struct Observer {
    id: i32,
    connection: Connection,
    position: Position,
}

impl Observer {
    pub(super) async fn open(
        address: SocketAddr,
        id: i32,
        position: Position,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            id,
            connection: connect(address).await?,
            position,
        })
    }

    /// Fetches everything that is committed, and returns the new position.
    pub(super) async fn catch_up(mut self) -> anyhow::Result<Position> {
        let started = Instant::now();
        while !self.fetch(0).await? || self.position.end_offset < self.position.high_watermark {
            self.check_time(started)?;
        }
        Ok(self.position)
    }

    /// Fetches until it has the records before `offset` and knows that they are committed, which is
    /// when a broker may apply them. Returns that time.
    pub(super) async fn follow(mut self, offset: i64) -> anyhow::Result<Instant> {
        let started = Instant::now();
        while self.position.end_offset.min(self.position.high_watermark) < offset {
            self.check_time(started)?;
            self.fetch(WAIT_MS).await?;
        }
        Ok(Instant::now())
    }

    fn check_time(&self, started: Instant) -> anyhow::Result<()> {
        let (id, position) = (self.id, self.position);
        ensure!(
            started.elapsed() < STEP_TIMEOUT,
            "timed out fetching the metadata log: broker {id} is at {position:?}"
        );
        Ok(())
    }

    /// Returns whether the response had the leader's current high watermark.
    async fn fetch(&mut self, wait_ms: i32) -> anyhow::Result<bool> {
        let request = self.request(wait_ms);
        let response = self.connection.send(&request, 18).await?;
        check(response.error_code).context("failed to fetch")?;
        let topic = response.responses.first();
        let partition = topic.and_then(|topic| topic.partitions.first());
        let partition = partition.context("the fetch response has no partition")?;
        let position = &mut self.position;
        if partition.error_code == ResponseError::FencedLeaderEpoch.code() {
            position.leader_epoch = partition.current_leader.leader_epoch;
            return Ok(false);
        }
        check(partition.error_code).context("failed to fetch")?;
        // The content does not matter here, so a snapshot is skipped rather than downloaded.
        if partition.snapshot_id.end_offset >= 0 {
            position.end_offset = partition.snapshot_id.end_offset;
            position.last_epoch = partition.snapshot_id.epoch;
            return Ok(false);
        }
        position.advance(partition.records.as_deref().unwrap_or_default());
        position.high_watermark = position.high_watermark.max(partition.high_watermark);
        Ok(partition.high_watermark >= 0)
    }

    fn request(&self, wait_ms: i32) -> FetchRequest {
        let partition = FetchPartition::default()
            .with_current_leader_epoch(self.position.leader_epoch)
            .with_fetch_offset(self.position.end_offset)
            .with_last_fetched_epoch(self.position.last_epoch)
            .with_high_watermark(self.position.high_watermark)
            .with_partition_max_bytes(BYTES_MAX);
        let topic = FetchTopic::default()
            .with_topic_id(METADATA_TOPIC)
            .with_partitions(vec![partition]);
        FetchRequest::default()
            .with_cluster_id(Some(StrBytes::from_static_str(CLUSTER_ID)))
            .with_replica_state(ReplicaState::default().with_replica_id(BrokerId(self.id)))
            .with_max_wait_ms(wait_ms)
            .with_max_bytes(BYTES_MAX)
            .with_topics(vec![topic])
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use kafka_protocol::indexmap::IndexMap;
    use kafka_protocol::records::{
        Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
    };

    use super::*;

    fn batch(offsets: Range<i32>, epoch: i32) -> Vec<u8> {
        let record = |offset: i32| Record {
            transactional: false,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: epoch,
            producer_id: -1,
            producer_epoch: -1,
            timestamp_type: TimestampType::Creation,
            offset: offset.into(),
            sequence: offset,
            timestamp: 0,
            key: None,
            value: None,
            headers: IndexMap::new(),
        };
        let records: Vec<Record> = offsets.map(record).collect();
        let options = RecordEncodeOptions {
            version: 2,
            compression: Compression::None,
        };
        let mut bytes = Vec::<u8>::new();
        RecordBatchEncoder::encode(&mut bytes, &records, &options).unwrap();
        bytes
    }

    #[test]
    fn position_advances_past_complete_batches_only() {
        let first = batch(5..8, 2);
        let both = [first.clone(), batch(8..20, 3)].concat();
        for length in 0..=both.len() {
            let mut position = Position::default();
            position.advance(&both[..length]);
            let expected = if length == both.len() {
                (20, 3)
            } else if length >= first.len() {
                (8, 2)
            } else {
                (0, 0)
            };
            assert_eq!((position.end_offset, position.last_epoch), expected);
        }
    }
}
