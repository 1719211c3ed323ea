//! One controller under comparison, and a copy of its metadata that is kept as a broker would.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use anyhow::{Context as _, ensure};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::fetch_snapshot_request::{
    PartitionSnapshot, SnapshotId, TopicSnapshot,
};
use kafka_protocol::messages::{
    BrokerId, DescribeQuorumRequest, FetchRequest, FetchSnapshotRequest, TopicName,
    describe_quorum_request,
};
use kafka_protocol::protocol::{Request, StrBytes};
use kafka_protocol::records::{RecordBatchDecoder, RecordSet};
use uuid::Uuid;

use super::caller::Caller;
use super::records;
use super::state::State;
use crate::kafka::Connection;
use crate::wait::wait_until;

/// The field under which error codes are recorded.
pub(super) const ERROR: &str = "error";
const METADATA_TOPIC: &str = "__cluster_metadata";
/// The node ID under which the log is fetched.
const OBSERVER: BrokerId = BrokerId(500);
const BYTES_MAX: i32 = 8 << 20;

/// A normalised response, without messages, IDs, epochs or any order that has no meaning.
#[derive(Debug)]
pub(super) struct Observed {
    pub(super) request: &'static str,
    /// What is special about the request.
    pub(super) case: &'static str,
    /// The value for each item and field. The item of a top-level field is empty.
    pub(super) facts: BTreeMap<(String, &'static str), String>,
}

impl Observed {
    pub(super) fn new(request: &'static str, case: &'static str) -> Self {
        Self {
            request,
            case,
            facts: BTreeMap::new(),
        }
    }

    pub(super) fn error(&mut self, item: &str, code: i16) {
        let error = ResponseError::try_from_code(code);
        let name = error.map_or_else(|| "None".to_owned(), |error| format!("{error:?}"));
        self.facts.insert((item.to_owned(), ERROR), name);
    }

    pub(super) fn field(&mut self, item: &str, field: &'static str, value: &dyn Debug) {
        self.facts
            .insert((item.to_owned(), field), format!("{value:?}"));
    }

    pub(super) fn succeeded(&self) -> bool {
        let mut facts = self.facts.iter();
        facts.all(|((_, field), value)| *field != ERROR || value == "None")
    }

    pub(super) fn is_denied(&self) -> bool {
        let mut facts = self.facts.iter();
        facts.any(|((_, field), value)| *field == ERROR && value.ends_with("AuthorizationFailed"))
    }
}

pub(super) struct Side {
    /// Acts as a super user. Requests that are sent on it directly stay out of the report.
    pub(super) connection: Connection,
    /// If set, [`Self::send`] forwards requests for this client.
    pub(super) caller: Option<Caller>,
    pub(super) state: State,
    /// The end of the fetched log.
    pub(super) offset: i64,
    last_epoch: i32,
    /// The brokers whose process has exited. They send no further heartbeats.
    pub(super) stopped: BTreeSet<i32>,
    /// The requests of the current step, for the report.
    pub(super) sent: Vec<String>,
}

impl Side {
    pub(super) async fn new(connection: Connection) -> anyhow::Result<Self> {
        let mut side = Self {
            connection,
            caller: None,
            state: State::default(),
            offset: 0,
            last_epoch: 0,
            stopped: BTreeSet::new(),
            sent: Vec::new(),
        };
        wait_until(
            "the controller has written its initial records",
            async || {
                side.catch_up().await?;
                Ok((!side.state.configs.is_empty()).then_some(()))
            },
        )
        .await?;
        Ok(side)
    }

    /// Returns the last two requests of the current step.
    pub(super) fn sent(&self) -> String {
        self.sent[self.sent.len().saturating_sub(2)..].concat()
    }

    /// Sends a request, and then reads its effects from the log.
    pub(super) async fn send<R: Request + Debug>(
        &mut self,
        request: &R,
        version: i16,
    ) -> anyhow::Result<R::Response> {
        let shown = format!("{request:?}").replace(", unknown_tagged_fields: {}", "");
        self.sent.push(format!("  sent v{version}: {shown:.500}\n"));
        let response = match &self.caller {
            Some(caller) => {
                caller
                    .forward(&mut self.connection, request, version)
                    .await?
            }
            None => self.connection.send(request, version).await?,
        };
        self.catch_up().await?;
        Ok(response)
    }

    async fn catch_up(&mut self) -> anyhow::Result<()> {
        let request = describe_quorum();
        let (epoch, end) = wait_until("the controller leads", async || {
            let response = self.connection.send(&request, 2).await?;
            let quorum = response
                .topics
                .first()
                .and_then(|topic| topic.partitions.first());
            let quorum = quorum.filter(|quorum| quorum.error_code == 0);
            Ok(quorum.map(|quorum| (quorum.leader_epoch, quorum.high_watermark)))
        })
        .await?;
        wait_until("the log is fetched up to the high watermark", async || {
            if self.offset < end {
                self.fetch(epoch).await?;
            }
            Ok((self.offset >= end).then_some(()))
        })
        .await
    }

    async fn fetch(&mut self, epoch: i32) -> anyhow::Result<()> {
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
        let mut response = self.connection.send(&request, 17).await?;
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
        if data.snapshot_id.end_offset >= 0 {
            let id = SnapshotId::default()
                .with_end_offset(data.snapshot_id.end_offset)
                .with_epoch(data.snapshot_id.epoch);
            return self.load_snapshot(epoch, id).await;
        }
        self.replay(RecordBatchDecoder::decode_all(
            &mut data.records.unwrap_or_default(),
        )?)
    }

    async fn load_snapshot(&mut self, epoch: i32, id: SnapshotId) -> anyhow::Result<()> {
        let position = (id.end_offset, id.epoch);
        let partition = PartitionSnapshot::default()
            .with_current_leader_epoch(epoch)
            .with_snapshot_id(id);
        let topic = TopicSnapshot::default()
            .with_name(topic_name(METADATA_TOPIC))
            .with_partitions(vec![partition]);
        let request = FetchSnapshotRequest::default()
            .with_replica_id(OBSERVER)
            .with_max_bytes(BYTES_MAX)
            .with_topics(vec![topic]);
        let mut response = self.connection.send(&request, 1).await?;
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
        self.state = State::default();
        self.replay(RecordBatchDecoder::decode_all(&mut data.unaligned_records)?)?;
        (self.offset, self.last_epoch) = position;
        Ok(())
    }

    fn replay(&mut self, batches: Vec<RecordSet>) -> anyhow::Result<()> {
        for record in batches.into_iter().flat_map(|batch| batch.records) {
            if let (false, Some(value)) = (record.control, &record.value) {
                records::replay(&mut self.state, value)
                    .with_context(|| format!("failed to replay offset {}", record.offset))?;
            }
            (self.offset, self.last_epoch) = (record.offset + 1, record.partition_leader_epoch);
        }
        Ok(())
    }
}

pub(super) fn describe_quorum() -> DescribeQuorumRequest {
    let topic = describe_quorum_request::TopicData::default()
        .with_topic_name(topic_name(METADATA_TOPIC))
        .with_partitions(vec![describe_quorum_request::PartitionData::default()]);
    DescribeQuorumRequest::default().with_topics(vec![topic])
}

pub(super) fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

pub(super) fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}

pub(super) fn broker_ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}
