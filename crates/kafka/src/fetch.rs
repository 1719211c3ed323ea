//! Responds to `Fetch`, with which brokers follow the metadata log.
//!
//! A node calls [`plan`] while it holds its lock on the log, and does the rest without that lock:
//!
//! 1. If [`Plan::wait`] returns a time, it plans again whenever the log or the leader changes,
//!    until a plan does not wait or that time is up.
//! 2. If [`Plan::needs_snapshot`], it passes the snapshot that it keeps to [`Plan::snapshot`], and
//!    keeps the result for `FetchSnapshot`.
//! 3. It sends what [`Plan::encode`] returns.

mod request;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dmq_ids::Term;
use dmq_metadata::kafka::{BATCH_RECORDS, METADATA_TOPIC};
use dmq_metadata::{DirectoryId, Image};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::fetch_response::{
    FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData, SnapshotId,
};
use kafka_protocol::messages::{BrokerId, FetchRequest, FetchResponse, TopicName};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use self::request::{partition_of, replica_of, wait_of};
use crate::api::Responder;
use crate::context::Context;
use crate::epoch;
use crate::log::leader::{Leader, size_limit};
use crate::log::{Entry, MetadataLog, batches, int64};
use crate::response::Encoded;
use crate::snapshot::Snapshot;

/// The ID of `__cluster_metadata`.
pub(crate) const TOPIC_ID: Uuid = Uuid::from_u128(1);
/// The error for a client that may not read the log or a snapshot. A broker logs it and retries,
/// whereas `CLUSTER_AUTHORIZATION_FAILED` would end its process.
pub const DENIED: ResponseError = ResponseError::TopicAuthorizationFailed;
/// The longest that a fetch waits, whatever it requests.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// The most entries in a response. This bounds the work of [`plan`], and what a slow reader holds.
const ENTRIES_MAX: usize = 512;

/// How to respond to a fetch.
#[derive(Debug)]
pub struct Plan {
    /// The `node.id` of the broker, or -1 for a client that has none.
    pub replica: i32,
    /// The end of the broker's log. It is 0 if the request was rejected as a whole.
    pub offset: u64,
    /// The directory of that log, unless the request names no partition.
    directory: Option<DirectoryId>,
    wait: Option<Duration>,
    responds_immediately: bool,
    outcome: Result<(Leader, Content), ResponseError>,
}

/// What a response says about the partition.
#[derive(Debug)]
enum Content {
    /// An error that points the broker to the leader.
    Redirect(ResponseError),
    /// Nothing, because the broker has records that the quorum has lost.
    Lost,
    /// Nothing, not even the leader, because the broker has followed a wiped quorum or another
    /// restore of the same file. That had the same epochs, and a broker exits if it sees two leaders
    /// in one.
    Foreign,
    /// Nothing, until the image records that the broker has been checked.
    Unchecked,
    /// Nothing, not even the leader, because this node cannot tell yet whether it is behind the
    /// broker or the broker is foreign.
    Undecided,
    /// Nothing, because the broker needs a snapshot, but would keep a replica that it has lost.
    Stale,
    Snapshot {
        /// The lowest end offset of a snapshot that the broker can continue from.
        end_min: u64,
        image: Box<Image>,
        term: Term,
    },
    Records {
        entries: Vec<Arc<Entry>>,
        high_watermark: u64,
        bytes_max: usize,
    },
}

/// Decides how to respond, without encoding anything.
pub fn plan(
    request: &FetchRequest,
    version: i16,
    context: &Context<'_>,
    log: &MetadataLog,
) -> Plan {
    let (replica, wait) = (replica_of(request, version), wait_of(request));
    let checked = Leader::find(context, request.cluster_id.as_ref(), replica)
        .and_then(|leader| Ok((leader, partition_of(request, version)?)));
    let (leader, (partition, offset)) = match checked {
        Ok(checked) => checked,
        Err(error) => return rejected(request, version, error),
    };
    let (image, is_caught_up) = (context.image, context.quorum.is_caught_up);
    let broker = u32::try_from(replica).ok().map(dmq_metadata::BrokerId);
    let directory = DirectoryId(partition.replica_directory_id);
    let is_unchecked = broker
        .is_some_and(|broker| image.is_unchecked(broker) || image.has_never_served(directory));
    let is_suspect = broker.is_some_and(|broker| image.is_foreign_log(broker, directory, offset))
        || offset > log.end_offset().max(image.kafka_offset());
    // Only a caught-up leader has the image that settles it.
    let suspect = if is_caught_up {
        Content::Foreign
    } else {
        Content::Undecided
    };
    let content = match leader.admit(partition.current_leader_epoch) {
        // This incarnation has never served the broker.
        _ if is_unchecked && image.is_current_offset(offset) => suspect,
        Err(ResponseError::NotLeaderOrFollower) if is_suspect => Content::Undecided,
        // Another history can have had more elections too. A broker stays with a node that reports
        // an unknown epoch, so a follower that did so would hide the broker from the leader.
        Ok(()) | Err(ResponseError::UnknownLeaderEpoch) if is_suspect => suspect,
        Ok(()) => match content(request, partition, offset, context, log) {
            Content::Snapshot { .. } if is_unchecked => Content::Unchecked,
            Content::Snapshot { .. }
                if broker.is_some_and(|broker| misreads_snapshot(image, broker, partition)) =>
            {
                Content::Stale
            }
            content => content,
        },
        Err(error) => Content::Redirect(error),
    };
    let responds_immediately = match &content {
        Content::Redirect(_) | Content::Snapshot { .. } => true,
        // A follower sends the broker on to the next node.
        Content::Undecided => !leader.is_local,
        Content::Lost | Content::Foreign | Content::Unchecked | Content::Stale => false,
        // Before version 18, the request's high watermark is the highest possible one.
        Content::Records { entries, .. } => {
            !entries.is_empty() || partition.high_watermark < partition.fetch_offset
        }
    };
    Plan {
        replica,
        offset,
        directory: Some(directory),
        wait,
        responds_immediately,
        outcome: Ok((leader, content)),
    }
}

/// Whether the broker is running, and has yet to learn that it has lost a replica.
///
/// A process that knows no high watermark has acted on no metadata. Before version 18, a fetch does
/// not show that, so a restarted broker waits until its registration has cleared the removal.
fn misreads_snapshot(image: &Image, id: dmq_metadata::BrokerId, asked: &FetchPartition) -> bool {
    let offset = asked.fetch_offset.unsigned_abs();
    asked.high_watermark >= 0 && image.has_removal_after(id, offset)
}

/// Plans the response to a client that may not read the log.
pub fn denied(request: &FetchRequest, version: i16) -> Plan {
    rejected(request, version, DENIED)
}

fn rejected(request: &FetchRequest, version: i16, error: ResponseError) -> Plan {
    let partition = request
        .topics
        .iter()
        .find_map(|topic| topic.partitions.first());
    Plan {
        replica: replica_of(request, version),
        offset: 0,
        directory: partition.map(|partition| DirectoryId(partition.replica_directory_id)),
        wait: wait_of(request),
        // A misconfigured broker would otherwise log the error 50 times per second.
        responds_immediately: error == ResponseError::BrokerNotAvailable,
        outcome: Err(error),
    }
}

/// Decides what the leader sends to a broker that is in its epoch.
fn content(
    request: &FetchRequest,
    partition: &FetchPartition,
    offset: u64,
    context: &Context<'_>,
    log: &MetadataLog,
) -> Content {
    let (start, end) = (log.start_offset(), log.end_offset());
    let (last_epoch, epoch) = (
        partition.last_fetched_epoch,
        epoch::batch(context.quorum.term),
    );
    let has_wrong_epoch =
        last_epoch > epoch || (context.image.is_current_offset(offset) && last_epoch != epoch);
    if context.image.is_lost_offset(offset) {
        return Content::Lost;
    }
    if has_wrong_epoch {
        return Content::Foreign;
    }
    if offset > end || end == 0 {
        return Content::Undecided;
    }
    if offset < start {
        return Content::Snapshot {
            end_min: start,
            image: Box::new(log.image().clone()),
            term: log.term(),
        };
    }
    let entries: Vec<_> = log
        .entries_from(offset)
        .take(ENTRIES_MAX)
        .cloned()
        .collect();
    // Brokers append whole batches, so a log that ends within one did not come from us.
    if entries
        .first()
        .is_some_and(|entry| !entry.starts_batch(offset))
    {
        return Content::Foreign;
    }
    Content::Records {
        entries,
        high_watermark: end,
        bytes_max: size_limit(request.max_bytes),
    }
}

impl Plan {
    /// Returns the broker and the directory of its metadata log, if a broker sent the request.
    pub fn sender(&self) -> Option<(dmq_metadata::BrokerId, DirectoryId)> {
        let broker = u32::try_from(self.replica).ok();
        broker.map(dmq_metadata::BrokerId).zip(self.directory)
    }

    /// Returns how long to wait for something to send, or `None` to respond now.
    pub fn wait(&self) -> Option<Duration> {
        self.wait.filter(|_| !self.responds_immediately)
    }

    /// Holds a broker that would be served. Once our log has grown past a broker from another
    /// history, its request looks valid. Until the hold is stored, only the caller knows better.
    pub fn hold(&mut self) {
        if self.is_served()
            && let Ok((_, content)) = &mut self.outcome
        {
            *content = Content::Foreign;
            self.responds_immediately = false;
        }
    }

    /// Whether the broker has records that the quorum does not have, and therefore gets nothing.
    pub fn is_held(&self) -> bool {
        matches!(self.content(), Some(Content::Lost | Content::Foreign))
    }

    /// Whether the broker gets nothing until it restarts, because it would misread a snapshot.
    pub fn is_stale(&self) -> bool {
        matches!(self.content(), Some(Content::Stale))
    }

    /// Whether the broker can follow this node. An unchecked one must be recorded as checked first,
    /// and a stale one must restart.
    pub fn is_served(&self) -> bool {
        self.needs_snapshot()
            || matches!(
                self.content(),
                Some(Content::Records { .. } | Content::Unchecked | Content::Stale)
            )
    }

    /// Whether the response offers a snapshot.
    pub fn needs_snapshot(&self) -> bool {
        matches!(self.content(), Some(Content::Snapshot { .. }))
    }

    /// Whether [`Self::encode`] may take too long for an async task.
    pub fn is_large(&self) -> bool {
        let Some(Content::Records { entries, .. }) = self.content() else {
            return false;
        };
        let records: usize = entries.iter().map(|entry| entry.record_count()).sum();
        records > BATCH_RECORDS
    }

    /// Returns the snapshot to offer, or `None` if none is needed. That is `kept` if the log still
    /// continues from it, so that brokers share one snapshot. Otherwise this encodes the image.
    pub fn snapshot(&self, kept: Option<&Snapshot>) -> Option<Snapshot> {
        let Content::Snapshot { image, term, .. } = self.content()? else {
            return None;
        };
        let kept = kept.filter(|kept| self.can_offer(kept)).cloned();
        Some(kept.unwrap_or_else(|| Snapshot::encode(image, *term)))
    }

    /// Whether the snapshot is beyond the broker's log, and our log continues from it.
    pub fn can_offer(&self, snapshot: &Snapshot) -> bool {
        let id = snapshot.id();
        matches!(self.content(), Some(Content::Snapshot { end_min, term, .. })
            if id.end_offset >= *end_min && id.epoch == epoch::batch(*term))
    }

    /// Builds the response, encoding the entries that no broker has fetched before. All responses
    /// share those bytes. `snapshot` is the result of [`Self::snapshot`].
    pub fn encode(&self, responder: Responder, snapshot: Option<&Snapshot>) -> Encoded {
        let (response, batches) = self.parts(snapshot);
        responder.encode_sharing(|records| with_records(&response, records), batches)
    }

    /// Returns what [`Self::encode`] encodes.
    #[cfg(any(test, feature = "fake-broker"))]
    pub(crate) fn response(&self, snapshot: Option<&Snapshot>) -> FetchResponse {
        let (response, batches) = self.parts(snapshot);
        let records = match &batches[..] {
            [only] => only.clone(),
            all => all.concat::<u8>().into(),
        };
        with_records(&response, records)
    }

    /// Returns the response without its records, and their batches.
    fn parts(&self, snapshot: Option<&Snapshot>) -> (FetchResponse, Vec<Bytes>) {
        let failed = |error: ResponseError| FetchResponse::default().with_error_code(error.code());
        self.try_parts(snapshot)
            .unwrap_or_else(|error| (failed(error), Vec::new()))
    }

    fn content(&self) -> Option<&Content> {
        self.outcome.as_ref().ok().map(|(_, content)| content)
    }

    fn try_parts(
        &self,
        snapshot: Option<&Snapshot>,
    ) -> Result<(FetchResponse, Vec<Bytes>), ResponseError> {
        let (leader, content) = self.outcome.as_ref().map_err(|error| *error)?;
        let current_leader = LeaderIdAndEpoch::default()
            .with_leader_id(BrokerId(leader.id))
            .with_leader_epoch(leader.epoch);
        // A broker ignores a negative high watermark, but exits at one that is too low.
        let mut partition = PartitionData::default()
            .with_high_watermark(-1)
            .with_current_leader(current_leader);
        let mut records = Vec::new();
        match content {
            Content::Redirect(error) => partition.error_code = error.code(),
            Content::Lost | Content::Unchecked | Content::Stale => {}
            Content::Foreign | Content::Undecided => return Err(ResponseError::BrokerNotAvailable),
            Content::Snapshot { .. } => {
                let snapshot = snapshot.filter(|snapshot| self.can_offer(snapshot));
                let id = snapshot.ok_or(ResponseError::BrokerNotAvailable)?.id();
                partition.snapshot_id = SnapshotId::default()
                    .with_end_offset(int64(id.end_offset))
                    .with_epoch(id.epoch);
            }
            Content::Records {
                entries,
                high_watermark,
                bytes_max,
            } => {
                let batches = batches(entries, self.offset, *bytes_max);
                records = batches.ok_or(ResponseError::UnknownServerError)?;
                partition.high_watermark = int64(*high_watermark);
            }
        }
        let topic = FetchableTopicResponse::default()
            .with_topic(TopicName(StrBytes::from_static_str(METADATA_TOPIC)))
            .with_topic_id(TOPIC_ID)
            .with_partitions(vec![partition]);
        let endpoint = NodeEndpoint::default()
            .with_node_id(BrokerId(leader.id))
            .with_host(leader.host.clone())
            .with_port(leader.port.into());
        let response = FetchResponse::default()
            .with_responses(vec![topic])
            .with_node_endpoints(vec![endpoint]);
        Ok((response, records))
    }
}

fn with_records(response: &FetchResponse, records: Bytes) -> FetchResponse {
    let mut response = response.clone();
    let topics = response.responses.iter_mut();
    if let Some(partition) = topics.flat_map(|topic| &mut topic.partitions).next() {
        partition.records = Some(records);
    }
    response
}
