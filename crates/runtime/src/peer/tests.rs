//! Tests links and the peer server over real gRPC connections: delivery, connection loss and bad
//! input.

use std::convert::Infallible;
use std::future::pending;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use dmq_metadata::{ClusterId, Incarnation};
use dmq_raft::{Entry, EntryId, EntryKind, LogIndex, Message, MessageBody, NodeId, Term};
use dmq_replica::{DriverInput, PeerMessage};
use futures::{StreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use prost::Message as _;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{self, Handle, Runtime};
use tokio::task::JoinSet;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};
use tower::ServiceExt;

use super::connect::{Target, dial, within};
use super::connection_log::LinkError;
use super::inbound::tests::{local_peer, member, service};
use super::outbound::connect;
use super::proto::{self, raft_client::RaftClient};
use super::server::{ConnectionLimits, identify, serve_within};
use super::{AddressBook, LinkContext, MESSAGE_BYTES_MAX, PeerLink, PeerTls, message_to_proto};
use crate::config::NodeAddress;
use crate::queue::{Receiver, bounded};

/// Generous upper bound; the awaited events normally take milliseconds.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Each connection limit of [`Callee::small`].
pub(super) const LIMIT: usize = 4;

/// Polls until the closure returns a value, and panics on timeout.
async fn wait_for<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let begin = Instant::now();
    loop {
        if let Some(found) = poll() {
            return found;
        }
        assert!(begin.elapsed() < TIMEOUT, "timed out waiting for {what}");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// The peer server of node 1, listening on an ephemeral port.
pub(super) struct Callee {
    pub(super) address: SocketAddr,
    inbox: Receiver<DriverInput>,
    /// Owns the listener and every connection, as a process would.
    runtime: Option<Runtime>,
    _root: tempfile::TempDir,
}

impl Callee {
    pub(super) fn start(tls: PeerTls) -> Self {
        Self::within(ConnectionLimits::DEFAULT, tls)
    }

    pub(super) fn small(tls: PeerTls) -> Self {
        let limits = ConnectionLimits {
            pending: LIMIT,
            denied: LIMIT,
            grpc: LIMIT,
        };
        Self::within(limits, tls)
    }

    fn within(limits: ConnectionLimits, tls: PeerTls) -> Self {
        let root = tempfile::tempdir().unwrap();
        let (service, _, inbox) = service(&root.path().join("node-1"));
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        let mut builder = runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build().unwrap();
        runtime.spawn(async move {
            let listener = TcpListener::from_std(listener).unwrap().into();
            let serving =
                serve_within(limits, listener, service, tls, Handle::current(), pending());
            serving.await.unwrap();
        });
        Self {
            address,
            inbox,
            runtime: Some(runtime),
            _root: root,
        }
    }

    fn plain() -> Self {
        Self::start(PeerTls::default())
    }

    /// Closes the listener and all connections abruptly, like `kill -9`.
    fn kill(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }

    fn target(&self) -> Target {
        Target {
            node: NodeId(1),
            address: self.address.to_string(),
            tls: PeerTls::default(),
        }
    }

    /// Waits for exactly `count` messages and returns them.
    pub(super) async fn received(&self, count: usize) -> Vec<MessageBody> {
        let mut received = Vec::new();
        wait_for("messages", || {
            let mut taken = Vec::new();
            self.inbox.drain_until(&mut taken, Some(Instant::now()));
            received.extend(taken.into_iter().filter_map(|input| match input {
                DriverInput::Peer(message) => Some(message.body),
                _ => None,
            }));
            (received.len() >= count).then_some(())
        })
        .await;
        assert_eq!(received.len(), count);
        received
    }
}

impl Drop for Callee {
    fn drop(&mut self) {
        self.kill();
    }
}

pub(super) fn heartbeat(round: u64) -> MessageBody {
    let commit = LogIndex(0);
    MessageBody::Heartbeat { round, commit }
}

/// Builds an InstallSnapshot message.
fn offer() -> MessageBody {
    MessageBody::InstallSnapshot {
        seq: 1,
        last: EntryId::new(Term(1), LogIndex(4)),
        configuration: (LogIndex(1), dmq_raft::Configuration::of_voters([member(2)])),
    }
}

fn append(seq: u64) -> MessageBody {
    let prev = EntryId::new(Term(1), LogIndex(seq));
    let entry = Entry {
        index: prev.index.next(),
        term: Term(1),
        kind: EntryKind::Command,
        payload: Bytes::from(vec![seq.to_le_bytes()[0]; 9_000]),
    };
    MessageBody::Append {
        seq,
        prev,
        last: entry.id(),
        entries: vec![entry],
        commit: LogIndex(0),
    }
}

/// Builds a message from node 2 to node 1.
fn message(body: MessageBody) -> Message {
    Message {
        from: member(2),
        to: member(1),
        term: Term(1),
        body,
    }
}

pub(super) fn batch(body: MessageBody) -> proto::PeerFrame {
    proto::PeerFrame {
        messages: vec![message_to_proto(message(body))],
        ..proto::PeerFrame::default()
    }
}

/// Builds the opening batch of a stream from node 2 to node 1.
pub(super) fn first() -> proto::PeerFrame {
    proto::PeerFrame {
        address: Some(local_peer(2).address(member(1))),
        ..proto::PeerFrame::default()
    }
}

/// Starts node 2's link to `address` and returns it with the driver's inbox.
fn link(address: SocketAddr) -> (PeerLink, Receiver<DriverInput>) {
    let (driver, inbox) = bounded(64);
    let node = NodeAddress {
        id: NodeId(1),
        host: address.ip().to_string(),
        port: address.port(),
    };
    let context = LinkContext {
        own: Arc::new(local_peer(2)),
        book: AddressBook::new(&[node]),
        driver,
        filler: Arc::new(|message, _| Some(message)),
        tls: PeerTls::default(),
    };
    (connect(NodeId(1), context), inbox)
}

async fn connected(link: &PeerLink) {
    wait_for("the connection", || link.connection()).await;
}

#[tokio::test]
async fn link_delivers_the_messages_of_each_queue_in_order() {
    let callee = Callee::plain();
    let (link, _) = link(callee.address);
    connected(&link).await;
    let sent: Vec<_> = (0..100).flat_map(|n| [heartbeat(n), append(n)]).collect();
    for body in &sent {
        let sent = PeerMessage::Raft(message(body.clone()));
        assert!(link.outbox.push(sent));
    }
    let is_append = |body: &MessageBody| matches!(body, MessageBody::Append { .. });
    let (appends, control): (Vec<_>, Vec<_>) = sent.into_iter().partition(is_append);
    let received = callee.received(200).await;
    let (received_appends, received_control): (Vec<_>, Vec<_>) =
        received.into_iter().partition(is_append);
    assert_eq!(received_control, control);
    assert_eq!(received_appends, appends);
}

/// Starts a TCP proxy in front of `target`. Each open connection holds a clone of the returned
/// `Arc`. Dropping the `JoinSet` closes all connections.
async fn proxy(target: SocketAddr) -> (SocketAddr, Arc<()>, JoinSet<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let open = Arc::new(());
    let counter = Arc::downgrade(&open);
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        let mut connections = JoinSet::new();
        loop {
            let (mut near, _) = listener.accept().await.unwrap();
            let counted = counter.upgrade();
            connections.spawn(async move {
                let mut far = TcpStream::connect(target).await.unwrap();
                drop(copy_bidirectional(&mut near, &mut far).await);
                drop(counted);
            });
        }
    });
    (address, open, tasks)
}

#[tokio::test]
async fn link_closes_its_connections_when_dropped() {
    let callee = Callee::plain();
    let (address, open, _proxy) = proxy(callee.address).await;
    let (link, _) = link(address);
    connected(&link).await;
    let connections = || Arc::strong_count(&open) - 1;
    assert_eq!(connections(), 2, "expected one connection per lane");
    drop(link);
    wait_for("closed connections", || (connections() == 0).then_some(())).await;
}

/// Waits for the next report about node 1. Returns `true` for `Gone` and `false` for `Unreachable`.
async fn report(inbox: &Receiver<DriverInput>) -> bool {
    let is_gone = |input| match input {
        DriverInput::Unreachable(peer) if peer == member(1) => Some(false),
        DriverInput::Gone(peer) if peer == member(1) => Some(true),
        _ => None,
    };
    wait_for("the report", || {
        let mut taken = Vec::new();
        inbox.drain_some_until(&mut taken, 1, Some(Instant::now()));
        taken.into_iter().find_map(is_gone)
    })
    .await
}

#[tokio::test]
async fn broken_stream_is_reported_as_unreachable() {
    let mut callee = Callee::plain();
    let (address, _, proxy) = proxy(callee.address).await;
    let (cut, cut_inbox) = link(address);
    connected(&cut).await;
    drop(proxy);
    assert!(!report(&cut_inbox).await);

    let (stopped, stopped_inbox) = link(callee.address);
    connected(&stopped).await;
    callee.kill();
    assert!(!report(&stopped_inbox).await);
}

#[tokio::test]
async fn peer_is_reported_down_when_its_port_closes_but_not_when_a_stream_ends() {
    let mut callee = Callee::plain();
    let (link, inbox) = link(callee.address);
    for _ in 0..3 {
        connected(&link).await;
        // Node 1 rejects an InstallSnapshot without its file and closes the stream.
        link.outbox.push(PeerMessage::Raft(message(offer())));
        assert!(!report(&inbox).await, "the peer is still running");
    }
    connected(&link).await;
    callee.kill();
    assert!(
        !report(&inbox).await,
        "the lost connection is reported first"
    );
    assert!(report(&inbox).await);
}

#[tokio::test]
async fn peer_is_reported_down_on_every_refused_connection() {
    let mut callee = Callee::plain();
    let (link, inbox) = link(callee.address);
    connected(&link).await;
    callee.kill();
    while !report(&inbox).await {}
    assert!(report(&inbox).await);
}

/// Opens a control stream and waits for the server to accept or reject the first batch.
pub(super) async fn open_stream(
    client: &mut RaftClient<Channel>,
    first: proto::PeerFrame,
) -> Result<(), LinkError> {
    let batches = stream::iter([first]).chain(stream::pending());
    within(client.control(batches)).await.map(drop)
}

#[tokio::test]
async fn misaddressed_stream_is_rejected_with_the_reason() {
    let callee = Callee::plain();
    let mut client = dial(&callee.target()).await.unwrap();
    let mut other_cluster = local_peer(2);
    other_cluster.identity.cluster = ClusterId::parse("other").unwrap();
    let mut other_incarnation = local_peer(2);
    other_incarnation.identity.incarnation = Incarnation {
        number: 2,
        nonce: 5,
    };
    let mut other_directory = member(1);
    other_directory.directory = member(7).directory;
    let cases = [
        (
            other_cluster.address(member(1)),
            "cluster ID mismatch: expected `dmq`",
        ),
        (
            other_incarnation.address(member(1)),
            "incarnation mismatch: expected 1",
        ),
        (
            local_peer(2).address(other_directory),
            "directory ID mismatch",
        ),
        (local_peer(2).address(member(3)), "call for node 3"),
        (local_peer(1).address(member(1)), "duplicate node ID"),
    ];
    for (address, words) in cases {
        let first = proto::PeerFrame {
            address: Some(address),
            ..batch(heartbeat(1))
        };
        let error = open_stream(&mut client, first).await.unwrap_err();
        assert!(matches!(error, LinkError::Rejected(_)), "{error}");
        assert!(error.to_string().contains(words), "{error}");
    }
    callee.received(0).await;
}

/// Returns a gRPC message prefix: the compression flag (off) and the length.
fn prefix(length: usize) -> Vec<u8> {
    [&[0][..], &u32::try_from(length).unwrap().to_be_bytes()].concat()
}

/// Encodes the batches as a gRPC request body.
fn encode(batches: &[proto::PeerFrame]) -> Vec<u8> {
    let encode = |batch: &proto::PeerFrame| [prefix(batch.encoded_len()), batch.encode_to_vec()];
    batches.iter().flat_map(encode).flatten().collect()
}

/// Sends the chunks as the entire body of a control stream and returns its final status.
async fn send_body(callee: &Callee, chunks: Vec<Vec<u8>>) -> Status {
    send_to(callee, "Control", chunks).await
}

async fn send_to(callee: &Callee, method: &str, chunks: Vec<Vec<u8>>) -> Status {
    let endpoint = Endpoint::from_shared(format!("http://{}", callee.address)).unwrap();
    let data = |chunk| Ok::<_, Infallible>(hyper::body::Frame::data(Bytes::from(chunk)));
    let body = StreamBody::new(stream::iter(chunks).map(data));
    let request = http::Request::post(format!("/raft.v1.Raft/{method}"))
        .header("content-type", "application/grpc")
        .body(tonic::body::Body::new(body))
        .unwrap();
    let channel = endpoint.connect().await.unwrap();
    let (head, body) = channel.oneshot(request).await.unwrap().into_parts();
    if let Some(status) = Status::from_header_map(&head.headers) {
        return status;
    }
    let body = body.collect().await.unwrap();
    Status::from_header_map(body.trailers().unwrap()).unwrap()
}

#[tokio::test]
async fn bad_batch_ends_the_stream_with_the_reason() {
    let callee = Callee::plain();
    let bad = [
        (prefix(MESSAGE_BYTES_MAX + 1), "8388609 bytes"),
        ([prefix(2), vec![0xff, 0xff]].concat(), "Protobuf"),
        (encode(&[batch(offer())]), "with its file"),
    ];
    for (bad, reason) in bad {
        let before = encode(&[first(), batch(heartbeat(1))]);
        let after = encode(&[batch(heartbeat(2))]);
        let status = send_body(&callee, vec![before, bad, after]).await;
        assert!(status.message().contains(reason), "{status}");
        assert_eq!(callee.received(1).await, [heartbeat(1)], "{reason}");
    }
}

/// Encodes `content` as a field of nested messages. The outermost tag comes first.
fn nested(tags: &[u32], content: Vec<u8>) -> Vec<u8> {
    tags.iter().rfold(content, |inner, tag| {
        let mut outer = Vec::new();
        prost::encoding::bytes::encode(*tag, &inner, &mut outer);
        outer
    })
}

#[tokio::test]
async fn flood_of_empty_items_is_rejected_with_or_without_a_valid_address() {
    let callee = Callee::plain();
    let flood = |tag| nested(&[tag], Vec::new()).repeat(MESSAGE_BYTES_MAX / 2 - 100);
    let address = first().encode_to_vec();
    let configuration_entry = [vec![3 << 3, 3], nested(&[4], flood(2))].concat();
    let append = [nested(&[2], Vec::new()), nested(&[3], configuration_entry)].concat();
    let header = [address.clone(), nested(&[4, 10, 4], flood(2))].concat();
    let items = "65536 list items";
    for (method, bytes, reason) in [
        ("Control", flood(3), items),
        ("Control", [address.clone(), flood(3)].concat(), items),
        ("Append", [address.clone(), flood(2)].concat(), items),
        (
            "Append",
            [address, nested(&[2, 6], append)].concat(),
            "256 KiB",
        ),
        ("InstallSnapshot", nested(&[1, 4, 6], flood(3)), items),
        ("InstallSnapshot", nested(&[1], header), "256 KiB"),
        ("Hello", nested(&[1], flood(3)), "cluster ID mismatch"),
    ] {
        let status = send_to(&callee, method, vec![prefix(bytes.len()), bytes]).await;
        assert!(status.message().contains(reason), "{method}: {status}");
    }
    callee.received(0).await;
}

#[tokio::test]
async fn backlog_of_the_smallest_entries_fits_the_limit_on_list_items() {
    let callee = Callee::plain();
    let (link, _inbox) = link(callee.address);
    connected(&link).await;
    let noop = |index| Entry {
        index: LogIndex(index),
        term: Term(1),
        kind: EntryKind::Noop,
        payload: Bytes::new(),
    };
    let body = MessageBody::Append {
        seq: 1,
        prev: noop(1).id(),
        last: noop(1025).id(),
        entries: (2..=1025).map(noop).collect(),
        commit: LogIndex(0),
    };
    // The link runs on this thread, so it finds all of them queued.
    for _ in 0..70 {
        link.outbox.push(PeerMessage::Raft(message(body.clone())));
    }
    assert!(callee.received(70).await.iter().all(|it| *it == body));
}

#[tokio::test]
async fn join_times_out_if_no_node_confirms_a_controller() {
    let callee = Callee::plain();
    let peers = [NodeAddress {
        id: NodeId(1),
        host: callee.address.ip().to_string(),
        port: callee.address.port(),
    }];
    let (own, tls) = (local_peer(2), PeerTls::default());
    let cluster = &own.identity.cluster;
    let asked = super::join::incarnation(cluster, NodeId(2), &peers, &tls, Duration::ZERO, || {});
    let error = asked.await.unwrap_err();
    assert!(error.contains("no node confirmed"), "{error}");
}

#[tokio::test]
async fn stream_without_an_address_is_rejected() {
    let callee = Callee::plain();
    let status = send_body(&callee, vec![encode(&[batch(heartbeat(1))])]).await;
    assert_eq!(status.message(), "field `address` is missing");
    let status = send_body(&callee, Vec::new()).await;
    assert_eq!(status.message(), "empty stream");
    callee.received(0).await;
}

#[tokio::test]
async fn fragmented_batch_is_delivered_but_truncated_batch_is_dropped() {
    let callee = Callee::plain();
    let mut bytes = encode(&[first(), batch(heartbeat(1)), batch(heartbeat(2))]);
    bytes.pop();
    send_body(&callee, bytes.chunks(3).map(Vec::from).collect()).await;
    assert_eq!(callee.received(1).await, [heartbeat(1)]);
}

/// Release 9d81c96 opens a framed TCP stream if the previous process on this port advertised
/// support for it just before exiting. It falls back to gRPC as soon as that connection is closed.
#[tokio::test]
async fn connection_using_the_legacy_tcp_protocol_is_closed() {
    let callee = Callee::plain();
    let mut socket = TcpStream::connect(callee.address).await.unwrap();
    // The framed protocol has no compression flag before the length.
    let greeting = [b"dmqpeer1", &encode(&[first()])[1..]].concat();
    socket.write_all(&greeting).await.unwrap();
    let mut response = Vec::new();
    let closed = tokio::time::timeout(TIMEOUT, socket.read_to_end(&mut response));
    drop(
        closed
            .await
            .expect("the server should close the connection"),
    );
    callee.received(0).await;
}

#[tokio::test]
async fn idle_connections_do_not_block_peers_and_are_closed() {
    let callee = Callee::small(PeerTls::default());
    let mut idle = Vec::new();
    for _ in 1..LIMIT {
        idle.push(TcpStream::connect(callee.address).await.unwrap());
    }
    let mut client = dial(&callee.target()).await.unwrap();
    client.hello(local_peer(2).hello(NodeId(1))).await.unwrap();
    // Two more connections exceed the limit by one, so the oldest is closed before its timeout.
    for _ in 0..2 {
        idle.push(TcpStream::connect(callee.address).await.unwrap());
    }
    let evicted = idle[0].read(&mut [0]).await;
    assert_eq!(evicted.unwrap_or(0), 0);
    let still_open = idle[1].try_read(&mut [0]).unwrap_err();
    assert_eq!(still_open.kind(), ErrorKind::WouldBlock);

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let _caller = TcpStream::connect(listener.local_addr().unwrap()).await;
    let (socket, _) = listener.accept().await.unwrap();
    let received = identify(
        socket,
        Duration::from_millis(1),
        PeerTls::default(),
        Handle::current(),
    )
    .await;
    assert_eq!(received.unwrap_err().kind(), ErrorKind::TimedOut);
}
