//! Test support: a broker that follows the log in memory, and fails on every response that would
//! stop or corrupt a real one.

mod replay;

use bytes::Bytes;
use dmq_ids::Term;
use dmq_metadata::kafka::{BATCH_RECORDS, METADATA_TOPIC};
use dmq_metadata::{Image, TopicId};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::fetch_snapshot_request::{
    PartitionSnapshot, SnapshotId, TopicSnapshot,
};
use kafka_protocol::messages::{
    BrokerId, FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use self::replay::{State, decode};
use crate::auth::Access;
use crate::log::{MetadataLog, int64};
use crate::snapshot::{self, Snapshot};
use crate::{Context, Quorum, epoch, fetch};

/// What a node keeps for its brokers.
#[derive(Debug)]
pub struct FakeListener {
    pub log: MetadataLog,
    pub(crate) snapshot: Option<Snapshot>,
}

impl FakeListener {
    pub fn new(image: &Image, term: Term, rows_max: usize) -> Self {
        Self {
            log: MetadataLog::new(image, term, rows_max),
            snapshot: None,
        }
    }

    pub fn image(&self) -> &Image {
        self.log.image()
    }

    /// Returns the name and the content of the file in which a broker would keep a snapshot.
    pub fn checkpoint(&self) -> (String, Vec<u8>) {
        let snapshot = Snapshot::encode(self.log.image(), self.log.term());
        let (offset, epoch) = (snapshot.id().end_offset, snapshot.id().epoch);
        (
            format!("{offset:020}-{epoch:010}.checkpoint"),
            snapshot.bytes.to_vec(),
        )
    }

    /// Returns the kept batches from `offset`, each with its first offset.
    pub fn batches(&self, offset: u64) -> Result<Vec<(u64, Bytes)>, String> {
        let mut all = Vec::new();
        for entry in self.log.entries_from(offset) {
            let offsets = entry.offsets().clone();
            let batches = entry.batches_from(offsets.start);
            let batches = batches.ok_or_else(|| format!("the records do not fill {offsets:?}"))?;
            all.extend(offsets.step_by(BATCH_RECORDS).zip(batches.iter().cloned()));
        }
        Ok(all)
    }

    pub(crate) fn plan(&self, request: &FetchRequest, quorum: &Quorum) -> fetch::Plan {
        fetch::plan(request, 18, &self.context(quorum), &self.log)
    }

    pub(crate) fn respond(&mut self, plan: &fetch::Plan) -> FetchResponse {
        if let Some(snapshot) = plan.snapshot(self.snapshot.as_ref()) {
            self.snapshot = Some(snapshot);
        }
        plan.response(self.snapshot.as_ref())
    }

    pub(crate) fn read(
        &self,
        request: &FetchSnapshotRequest,
        quorum: &Quorum,
    ) -> FetchSnapshotResponse {
        snapshot::read(request, &self.context(quorum), self.snapshot.as_ref())
    }

    fn context<'a>(&'a self, quorum: &'a Quorum) -> Context<'a> {
        Context {
            image: self.log.image(),
            quorum,
            access: Access::unrestricted(),
            meter: None,
            new_topic_id: &TopicId::default,
            tokens: None,
        }
    }
}

/// The Raft client and the metadata image of a broker.
#[derive(Clone, Debug, Default)]
pub struct FakeBroker {
    pub id: i32,
    /// The ID of the directory that has the broker's metadata log.
    pub directory: Uuid,
    /// The size limit in the broker's requests.
    pub max_bytes: i32,
    /// The number of records that the broker has appended to its log.
    pub records: u64,
    /// The number of snapshots that the broker has installed.
    pub snapshots: u64,
    /// Whether the last fetch was held.
    pub is_held: bool,
    /// Whether the last fetch got nothing, because the broker must restart.
    pub is_stale: bool,
    epoch: i32,
    leader: Option<i32>,
    end_offset: i64,
    last_epoch: i32,
    high_watermark: i64,
    download: Option<(SnapshotId, Vec<u8>)>,
    state: State,
}

impl FakeBroker {
    /// Creates a broker with an empty log.
    pub fn new(id: i32) -> Self {
        Self {
            id,
            max_bytes: i32::MAX,
            ..Self::default()
        }
    }

    /// Sends one request to a node, and handles the response.
    ///
    /// # Errors
    /// Describes a response that a real broker would not survive.
    pub fn poll(&mut self, node: &mut FakeListener, quorum: &Quorum) -> Result<(), String> {
        self.poll_with(node, quorum, |_| {})
    }

    /// Like [`Self::poll`], but the plan for a fetch passes through `review`, as it does in a node.
    pub fn poll_with(
        &mut self,
        node: &mut FakeListener,
        quorum: &Quorum,
        review: impl FnOnce(&mut fetch::Plan),
    ) -> Result<(), String> {
        let is_leader = self.leader == Some(node.log.image().kafka_id(quorum.own));
        if let Some(request) = self.snapshot_request().filter(|_| is_leader) {
            return self.handle_chunk(&node.read(&request, quorum));
        }
        let mut plan = node.plan(&self.fetch_request(), quorum);
        review(&mut plan);
        (self.is_held, self.is_stale) = (plan.is_held(), plan.is_stale());
        self.handle_fetch(&node.respond(&plan))
    }

    /// Starts a new process, which keeps the log.
    pub fn restart(&mut self) {
        (self.high_watermark, self.download) = (-1, None);
    }

    pub fn end_offset(&self) -> u64 {
        self.end_offset.unsigned_abs()
    }

    /// Whether the broker has been offered a snapshot, and has not installed it yet.
    pub fn is_downloading(&self) -> bool {
        self.download.is_some()
    }

    /// Whether the broker knows of a later term than the node does.
    pub fn is_ahead_of(&self, quorum: &Quorum) -> bool {
        epoch::leader(quorum.term).is_some_and(|epoch| self.epoch > epoch)
    }

    /// Whether the broker's log reaches the end of the node's log.
    pub fn has_caught_up_with(&self, node: &FakeListener) -> bool {
        self.end_offset >= int64(node.log.end_offset())
    }

    /// Checks that the broker has the state of the node's snapshot, if both are at the same offset.
    pub fn check_state(&self, node: &FakeListener) -> Result<(), String> {
        let offset = self.end_offset;
        if offset == 0 || offset != int64(node.log.end_offset()) {
            return Ok(());
        }
        let snapshot = Snapshot::encode(node.log.image(), node.log.term());
        let is_same = State::of_snapshot(snapshot.bytes)? == self.state;
        let problem = format!("the log and the snapshot differ at offset {offset}");
        require(is_same, &problem)
    }

    pub(crate) fn fetch_request(&self) -> FetchRequest {
        let partition = FetchPartition::default()
            .with_current_leader_epoch(self.epoch)
            .with_replica_directory_id(self.directory)
            .with_fetch_offset(self.end_offset)
            .with_last_fetched_epoch(self.last_epoch)
            .with_high_watermark(self.high_watermark);
        let topic = FetchTopic::default()
            .with_topic_id(fetch::TOPIC_ID)
            .with_partitions(vec![partition]);
        FetchRequest::default()
            .with_replica_state(ReplicaState::default().with_replica_id(BrokerId(self.id)))
            .with_max_wait_ms(500)
            .with_max_bytes(self.max_bytes)
            .with_topics(vec![topic])
    }

    pub(crate) fn snapshot_request(&self) -> Option<FetchSnapshotRequest> {
        let (id, bytes) = self.download.as_ref()?;
        let partition = PartitionSnapshot::default()
            .with_current_leader_epoch(self.epoch)
            .with_snapshot_id(id.clone())
            .with_position(int64(bytes.len()));
        let topic = TopicSnapshot::default()
            .with_name(TopicName(StrBytes::from_static_str(METADATA_TOPIC)))
            .with_partitions(vec![partition]);
        let request = FetchSnapshotRequest::default()
            .with_replica_id(BrokerId(self.id))
            .with_max_bytes(self.max_bytes);
        Some(request.with_topics(vec![topic]))
    }

    fn handle_fetch(&mut self, response: &FetchResponse) -> Result<(), String> {
        if response.error_code != 0 {
            return Ok(());
        }
        let partition = &response.responses[0].partitions[0];
        let (error, leader) = (partition.error_code, &partition.current_leader);
        let mut endpoints = response.node_endpoints.iter();
        let has_address = endpoints.any(|it| it.node_id == leader.leader_id);
        if !self.follow(error, leader.leader_id.0, leader.leader_epoch, has_address)? {
            return Ok(());
        }
        require(error == 0, "unexpected error for the partition")?;
        require(partition.diverging_epoch.epoch < 0, "the log diverged")?;
        if partition.snapshot_id.end_offset >= 0 {
            let id = SnapshotId::default()
                .with_end_offset(partition.snapshot_id.end_offset)
                .with_epoch(partition.snapshot_id.epoch);
            self.download = Some((id, Vec::new()));
            return Ok(());
        }
        for record in decode(partition.records.clone().unwrap_or_default())? {
            let epoch = record.partition_leader_epoch;
            require(record.offset == self.end_offset, "the offsets have a gap")?;
            require(epoch >= self.last_epoch, "the batch epoch fell")?;
            require(epoch <= self.epoch, "a batch is from a future epoch")?;
            self.state.replay(&record)?;
            (self.end_offset, self.last_epoch) = (record.offset + 1, epoch);
            self.records += 1;
        }
        if partition.high_watermark < 0 {
            return Ok(());
        }
        self.raise_high_watermark(partition.high_watermark.min(self.end_offset))
    }

    fn handle_chunk(&mut self, response: &FetchSnapshotResponse) -> Result<(), String> {
        if response.error_code != 0 {
            return Ok(());
        }
        let chunk = &response.topics[0].partitions[0];
        let (error, leader) = (chunk.error_code, &chunk.current_leader);
        let mut endpoints = response.node_endpoints.iter();
        let has_address = endpoints.any(|it| it.node_id == leader.leader_id);
        if !self.follow(error, leader.leader_id.0, leader.leader_epoch, has_address)? {
            return Ok(());
        }
        let (id, mut bytes) = self.download.take().ok_or("no snapshot was requested")?;
        let sent = (chunk.snapshot_id.end_offset, chunk.snapshot_id.epoch);
        if sent.0 < 0 {
            return Ok(());
        }
        let expected = ((id.end_offset, id.epoch), int64(bytes.len()));
        require((sent, chunk.position) == expected, "wrong snapshot chunk")?;
        bytes.extend_from_slice(&chunk.unaligned_records);
        if int64(bytes.len()) != chunk.size {
            self.download = Some((id, bytes));
            return Ok(());
        }
        let is_beyond = (id.epoch, id.end_offset) > (self.last_epoch, self.end_offset);
        require(is_beyond, "the snapshot is not beyond the log")?;
        self.state = State::of_snapshot(bytes.into())?;
        (self.end_offset, self.last_epoch) = sent;
        self.snapshots += 1;
        self.raise_high_watermark(self.end_offset)
    }

    /// Adopts the leader in a response, and returns whether the rest of the response applies.
    fn follow(
        &mut self,
        error: i16,
        leader: i32,
        epoch: i32,
        has_address: bool,
    ) -> Result<bool, String> {
        let is = |expected: ResponseError| error == expected.code();
        require(!is(ResponseError::InvalidRequest), "invalid request")?;
        require(leader != self.id, "the leader has the broker's ID")?;
        require(has_address, "the leader has no address")?;
        if epoch < self.epoch {
            // A node that is behind may say so, but must not serve the broker.
            return require(is(ResponseError::UnknownLeaderEpoch), "the epoch fell")
                .map(|()| false);
        }
        if epoch > self.epoch {
            (self.epoch, self.leader, self.download) = (epoch, Some(leader), None);
            return Ok(false);
        }
        let known = *self.leader.get_or_insert(leader);
        require(known == leader, "an epoch has two leaders")?;
        Ok(!is(ResponseError::NotLeaderOrFollower))
    }

    fn raise_high_watermark(&mut self, new: i64) -> Result<(), String> {
        let old = std::mem::replace(&mut self.high_watermark, new);
        if new < old {
            return Err(format!("the high watermark fell from {old} to {new}"));
        }
        Ok(())
    }
}

fn require(condition: bool, problem: &str) -> Result<(), String> {
    condition.then_some(()).ok_or_else(|| problem.to_owned())
}
