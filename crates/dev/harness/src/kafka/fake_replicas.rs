//! A fake broker that can crash and return, and that reports where its logs end.

use anyhow::{Context as _, ensure};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use kafka_protocol::messages::fetch_response::{
    EpochEndOffset, FetchableTopicResponse, PartitionData,
};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BrokerHeartbeatRequest, BrokerId,
    DescribeLogDirsRequest, DescribeLogDirsResponse, FetchRequest, FetchResponse,
    ListOffsetsRequest, ListOffsetsResponse, RequestHeader, ResponseHeader,
};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, HeaderVersion, Request};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use uuid::Uuid;

use super::{Connection, FakeBroker};

const LATEST: i64 = -1;

/// All its logs have the same length and epoch 0. It sends no heartbeats, so it needs long sessions.
#[derive(Debug)]
pub struct FakeReplicas {
    id: i32,
    epoch: i64,
    /// The port that it registers. Another broker's port has the effect of a stale DNS record.
    pub port: u16,
    /// Kafka's ID of the security protocol that it registers. It serves only plaintext, which is 0.
    pub security_protocol: i16,
    directory: Uuid,
    _server: JoinSet<()>,
}

impl FakeReplicas {
    /// Opens the listener `PLAINTEXT`, without registering.
    pub async fn listen(id: i32, log_end: i64) -> anyhow::Result<Self> {
        Self::open(id, log_end, false).await
    }

    /// Like [`Self::listen`], for a broker that reports a full disk, and is slow to do so.
    pub async fn listen_with_full_disk(id: i32) -> anyhow::Result<Self> {
        Self::open(id, 0, true).await
    }

    async fn open(id: i32, log_end: i64, is_full: bool) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (port, mut server) = (listener.local_addr()?.port(), JoinSet::new());
        server.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, id, log_end, is_full));
            }
        });
        Ok(Self {
            id,
            epoch: -1,
            port,
            security_protocol: 0,
            directory: Uuid::new_v4(),
            _server: server,
        })
    }

    /// Registers with the controller's Kafka port as after a crash, and stays fenced.
    pub async fn register(&mut self, controller: u16) -> anyhow::Result<()> {
        let mut request = FakeBroker::registration(self.id, 27).with_log_dirs(vec![self.directory]);
        request.listeners[0].port = self.port;
        request.listeners[0].security_protocol = self.security_protocol;
        let mut broker = FakeBroker::connect(controller, self.id).await?;
        let response = broker.connection.send(&request, 4).await?;
        ensure!(response.error_code == 0, "{response:?}");
        self.epoch = response.broker_epoch;
        Ok(())
    }

    pub async fn unfence(&self, controller: u16) -> anyhow::Result<()> {
        let mut broker = FakeBroker::connect(controller, self.id).await?;
        broker.epoch = self.epoch;
        ensure!(
            !broker.heartbeat().await?,
            "broker {} is still fenced",
            self.id
        );
        Ok(())
    }

    /// Keeps its session without fetching the metadata log, like a broker whose disk hangs.
    pub async fn heartbeat(&self, controller: u16) -> anyhow::Result<()> {
        let mut broker = FakeBroker::connect_only(controller, self.id).await?;
        broker.epoch = self.epoch;
        broker.heartbeat().await.map(drop)
    }

    pub async fn fence(&self, controller: u16) -> anyhow::Result<()> {
        let request = BrokerHeartbeatRequest::default()
            .with_broker_id(BrokerId(self.id))
            .with_broker_epoch(self.epoch)
            .with_want_fence(true);
        let response = Connection::open(controller)
            .await?
            .send(&request, 1)
            .await?;
        ensure!(
            response.error_code == 0 && response.is_fenced,
            "{response:?}"
        );
        Ok(())
    }
}

/// Closes the connection on a request for sizes, unless the disk is full.
async fn serve(mut stream: TcpStream, id: i32, log_end: i64, is_full: bool) -> anyhow::Result<()> {
    stream.set_nodelay(true)?;
    loop {
        let mut frame = vec![0; usize::try_from(stream.read_u32().await?)?];
        stream.read_exact(&mut frame).await?;
        let key = i16::from_be_bytes(*frame.first_chunk().context("empty request")?);
        let response = match key {
            ApiVersionsRequest::KEY => respond(&frame, |request| versions(&request, id))?,
            ListOffsetsRequest::KEY => {
                respond(&frame, |it: ListOffsetsRequest| offsets(it, log_end))?
            }
            FetchRequest::KEY => respond(&frame, |it: FetchRequest| fetch(it, log_end))?,
            DescribeLogDirsRequest::KEY if is_full => {
                tokio::time::sleep(std::time::Duration::from_millis(300)).await;
                let disk = DescribeLogDirsResult::default()
                    .with_total_bytes(1 << 30)
                    .with_usable_bytes(0);
                respond(&frame, |_: DescribeLogDirsRequest| {
                    DescribeLogDirsResponse::default().with_results(vec![disk])
                })?
            }
            _ => return Ok(()),
        };
        stream.write_all(&response).await?;
    }
}

fn respond<R: Request>(
    mut frame: &[u8],
    handle: impl FnOnce(R) -> R::Response,
) -> anyhow::Result<Vec<u8>> {
    let version = i16::from_be_bytes(frame.get(2..4).context("no version")?.try_into()?);
    let header = RequestHeader::decode(&mut frame, R::header_version(version))?;
    let mut bytes = Vec::<u8>::new();
    let header_version = <R::Response as HeaderVersion>::header_version(version);
    ResponseHeader::default()
        .with_correlation_id(header.correlation_id)
        .encode(&mut bytes, header_version)?;
    handle(R::decode(&mut frame, version)?).encode(&mut bytes, version)?;
    let length = i32::try_from(bytes.len())?.to_be_bytes();
    Ok([length.as_slice(), &bytes].concat())
}

/// A request that names another broker fails.
fn versions(request: &ApiVersionsRequest, id: i32) -> ApiVersionsResponse {
    let error = if request.cluster_id.is_none() || request.node_id == id {
        0
    } else {
        ResponseError::RebootstrapRequired.code()
    };
    let sizes = ApiVersion::default().with_api_key(DescribeLogDirsRequest::KEY);
    ApiVersionsResponse::default()
        .with_error_code(error)
        .with_api_keys(vec![sizes.with_max_version(4)])
}

fn offsets(request: ListOffsetsRequest, log_end: i64) -> ListOffsetsResponse {
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| {
            ListOffsetsPartitionResponse::default()
                .with_partition_index(asked.partition_index)
                .with_offset(if asked.timestamp == LATEST {
                    log_end
                } else {
                    0
                })
        });
        ListOffsetsTopicResponse::default()
            .with_partitions(partitions.collect())
            .with_name(topic.name)
    });
    ListOffsetsResponse::default().with_topics(topics.collect())
}

fn fetch(request: FetchRequest, log_end: i64) -> FetchResponse {
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| {
            let partition = PartitionData::default().with_partition_index(asked.partition);
            if asked.fetch_offset < log_end {
                return partition.with_records(Some(batch_header(log_end).into()));
            }
            if asked.last_fetched_epoch > 0 {
                return partition.with_error_code(ResponseError::OffsetOutOfRange.code());
            }
            let end = EpochEndOffset::default().with_epoch(0);
            partition.with_diverging_epoch(end.with_end_offset(log_end))
        });
        FetchableTopicResponse::default()
            .with_partitions(partitions.collect())
            .with_topic(topic.topic)
    });
    FetchResponse::default().with_responses(topics.collect())
}

/// Returns the start of a batch that covers the whole log, up to its last offset delta.
fn batch_header(log_end: i64) -> Vec<u8> {
    let last = i32::try_from(log_end - 1).unwrap_or(i32::MAX);
    [&[0; 16][..], &[2], &[0; 6], &last.to_be_bytes()].concat()
}
