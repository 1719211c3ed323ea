//! Tests that the largest response is never fully buffered, however slowly the client reads it.
#![allow(clippy::unwrap_used, clippy::panic, reason = "test code")]

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use dmq_log::SnapshotInfo;
use dmq_metadata::{Image, Incarnation, LogIndex, Term};
use dmq_raft::EntryId;
use dmq_replica::{
    CommittedWrite, Heartbeat, HeartbeatOutcome, InitializeRequest, MemberIdentity, Membership,
    MembershipRequest, ReadRequest, RequestError, StateHashAt, Status, TransferOutcome,
    TransferRequest, View,
};
use dmq_rest::{Forwarding, Rest, Settings, Surface};
use dmq_runtime::change_buffer::ChangeLog;
use dmq_runtime::controller::jobs::JobRunner;
use dmq_runtime::handle::{CommandRequest, Handle, HandleError, Member, SnapshotFile};
use dmq_runtime::metrics::Metrics;
use dmq_runtime::peer::AddressBook;
use dmq_runtime::peer::StatusView;
use dmq_runtime::status::PublishedStatus;
use peak_alloc::PeakAlloc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

const TOPICS: u32 = 10;
const PARTITIONS: u32 = 10_000;
const MIB: usize = 1024 * 1024;

/// A read-only member that serves a fixed image.
struct ReadOnlyMember(Arc<View>, ChangeLog);

fn unsupported<T>() -> Result<T, HandleError> {
    Err(RequestError::Stopping.into())
}

#[async_trait]
impl Member for ReadOnlyMember {
    async fn read(&self, _: ReadRequest) -> Result<Arc<View>, HandleError> {
        Ok(self.view())
    }
    fn view(&self) -> Arc<View> {
        Arc::clone(&self.0)
    }
    fn changes(&self) -> &ChangeLog {
        &self.1
    }
    async fn propose(&self, _: CommandRequest) -> Result<CommittedWrite, HandleError> {
        unsupported()
    }
    async fn initialize(&self, _: InitializeRequest) -> Result<(), HandleError> {
        unsupported()
    }
    async fn transfer(&self, _: TransferRequest) -> Result<TransferOutcome, HandleError> {
        unsupported()
    }
    async fn change_membership(&self, _: MembershipRequest) -> Result<Membership, HandleError> {
        unsupported()
    }
    async fn heartbeat(&self, _: Heartbeat) -> Result<HeartbeatOutcome, HandleError> {
        unsupported()
    }
    async fn take_snapshot(&self) -> Result<SnapshotInfo, HandleError> {
        unsupported()
    }
    async fn snapshots(&self) -> Result<Vec<SnapshotInfo>, HandleError> {
        unsupported()
    }
    async fn snapshot_file(&self, _: bool) -> Result<SnapshotFile, HandleError> {
        unsupported()
    }
    async fn state_hash(
        &self,
        _: Option<LogIndex>,
        _: Option<Duration>,
    ) -> Result<StateHashAt, HandleError> {
        unsupported()
    }
    async fn liveness(&self) -> Result<(), String> {
        Ok(())
    }
}

/// Serves `image` and returns the address. The returned senders must outlive the server.
async fn served(
    image: Image,
) -> (
    String,
    watch::Sender<Arc<PublishedStatus>>,
    watch::Sender<bool>,
) {
    let identity = MemberIdentity {
        cluster_id: image.cluster_id().to_string(),
        incarnation: Incarnation::FIRST,
        member: dmq_raft::MemberId {
            node: dmq_raft::NodeId(1),
            directory: dmq_raft::DirectoryId::from_u128(1),
        },
    };
    let mut view = StatusView::new(String::new(), AddressBook::new(&[]));
    let status = watch::Sender::new(Arc::new(view.update(Status::new(identity))));
    let changes = ChangeLog::new(image.index(), 1);
    let member = ReadOnlyMember(
        Arc::new(View {
            last: EntryId::new(Term(1), image.index()),
            configuration: (LogIndex(0), Arc::default()),
            image,
        }),
        changes,
    );
    let handle = Handle::new(Arc::new(member), status.subscribe());
    let settings = Settings {
        admin_token_file: None,
        accounts: dmq_runtime::accounts::Accounts::default(),
        sites: dmq_rest::auth::Sites::default(),
        reloads: dmq_runtime::config::Reloads::default(),
        rate_limit: dmq_runtime::accounts::RateLimit::new(20),
        kafka: None,
        tls: dmq_runtime::tls::NodeTls::default(),
        idle_timeout: Duration::from_mins(1),
        directory: "no such folder".into(),
        has_page: true,
        open_files: u64::MAX,
        brokers: dmq_runtime::brokers::BrokerClient::default(),
        java: None,
        forwarding: Forwarding {
            addresses: Arc::new(|_| Vec::new()),
            controller_port: None,
            election: Duration::ZERO,
        },
    };
    let jobs = Arc::new(JobRunner::new(handle.clone(), settings.brokers.clone()));
    let rest = Rest::new(
        handle,
        Arc::default(),
        jobs,
        Arc::new(Metrics::new()),
        settings,
    );
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let stop = watch::Sender::new(false);
    let stopped = stop.subscribe();
    tokio::spawn(async move { rest.serve(listener, Surface::Full, stopped).await });
    (address, status, stop)
}

/// Requests the cluster document and reads only the status line.
async fn start_request(address: &str, query: &str, headers: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!(
        "GET /api/v1/metadata/cluster{query} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{headers}\r\n"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut first = [0; 15];
    stream.read_exact(&mut first).await.unwrap();
    assert_eq!(&first, b"HTTP/1.1 200 OK");
    stream
}

/// Reads the rest of a response, asserts that it is complete, and returns the number of bytes read.
async fn drain_response(mut stream: TcpStream) -> usize {
    let (mut buffer, mut total, mut end) = (vec![0; 64 * 1024], 0, Vec::new());
    loop {
        let count = stream.read(&mut buffer).await.unwrap();
        if count == 0 {
            assert!(
                end.ends_with(b"\r\n0\r\n\r\n"),
                "the response was truncated"
            );
            return total;
        }
        total += count;
        end.extend_from_slice(&buffer[..count]);
        end.drain(..end.len().saturating_sub(16));
    }
}

#[tokio::test]
async fn large_cluster_response_is_streamed_with_bounded_memory() {
    let mut cluster = dmq_metadata::fixtures::Cluster::with_brokers(3);
    for topic in 0..TOPICS {
        cluster.expect(dmq_metadata::fixtures::create(
            &format!("topic-{topic}"),
            PARTITIONS,
            3,
        ));
    }
    let (address, _status, _stop) = served(cluster.image).await;
    // The first request waits for the router and the OpenAPI document, which must not count.
    drop(start_request(&address, "", "").await);
    let before = MEMORY.current_usage();
    MEMORY.reset_peak_usage();

    // These clients stall while the others read their responses.
    let slow = [
        start_request(&address, "", "").await,
        start_request(&address, "?compact=true", "").await,
        start_request(&address, "", "accept-encoding: gzip\r\n").await,
    ];
    let whole = drain_response(start_request(&address, "", "").await).await;
    let compact = drain_response(start_request(&address, "?compact=true", "").await).await;
    let compressed =
        drain_response(start_request(&address, "", "accept-encoding: gzip\r\n").await).await;

    let peak = MEMORY.peak_usage() - before;
    assert!(
        whole > 50 * MIB,
        "the response is too small for this test: {whole} bytes"
    );
    assert!(compact < whole / 3, "{compact} of {whole} bytes");
    assert!(compressed < whole / 10, "{compressed} of {whole} bytes");
    assert!(
        peak < 16 * MIB,
        "used {peak} bytes for responses of {whole} bytes"
    );
    drop(slow);
}
