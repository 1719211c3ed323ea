//! Framed streams and gRPC on one port, with nodes of this version and of the first release.

use std::future::pending;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use dmq_api::peer::raft_server::{Raft, RaftServer};
use dmq_api::peer::{self as proto, raft_client::RaftClient};
use dmq_metadata::{ClusterId, Incarnation};
use dmq_raft::{Entry, EntryId, EntryKind, LogIndex, Message, MessageBody, NodeId, Term};
use dmq_replica::{DriverInput, PeerMessage};
use futures::{FutureExt, StreamExt, stream};
use proptest::collection::vec;
use proptest::prelude::*;
use prost::Message as _;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Server};
use tonic::{Request, Response, Status, Streaming};

use super::framed::{FrameReader, FramedStream, PREAMBLE, put};
use super::inbound::tests::{addressee, member, service};
use super::journal::LinkError;
use super::outbound::connect;
use super::reach::{Way, dial, within};
use super::server::{SILENT_MAX, identify};
use super::{
    LinkContext, MESSAGE_BYTES_MAX, PeerBook, PeerLink, PeerTls, RaftService, message_to_proto,
    serve,
};
use crate::config::NodeAddress;
use crate::queue::{Receiver, bounded};

/// What is waited for comes in milliseconds.
const PATIENCE: Duration = Duration::from_secs(20);

/// Waits for something that a task or a socket brings.
pub(super) async fn wait_for<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let begin = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(begin.elapsed() < PATIENCE, "waited in vain for {what}");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// Node 1 on a port of its own.
pub(super) struct Callee {
    pub(super) address: SocketAddr,
    inbox: Receiver<DriverInput>,
    server: JoinSet<()>,
    _root: tempfile::TempDir,
}

impl Callee {
    /// `run` serves the port.
    pub(super) async fn start<S>(run: impl FnOnce(TcpListener, RaftService) -> S) -> Self
    where
        S: Future<Output = Result<(), tonic::transport::Error>> + Send + 'static,
    {
        let root = tempfile::tempdir().unwrap();
        let (service, _, inbox) = service(&root.path().join("node-1"));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let running = run(listener, service);
        let mut server = JoinSet::new();
        server.spawn(async move { running.await.unwrap() });
        Self {
            address,
            inbox,
            server,
            _root: root,
        }
    }

    async fn new() -> Self {
        Self::start(|listener, service| {
            let here = Handle::current();
            serve(
                listener.into(),
                service,
                PeerTls::default(),
                here,
                pending(),
            )
        })
        .await
    }

    fn way(&self) -> Way {
        Way {
            node: NodeId(1),
            at: self.address.to_string(),
            tls: PeerTls::default(),
        }
    }

    /// The next `count` messages.
    pub(super) async fn heard(&self, count: usize) -> Vec<MessageBody> {
        let mut heard = Vec::new();
        wait_for("messages", || {
            let mut taken = Vec::new();
            self.inbox.drain_until(&mut taken, Some(Instant::now()));
            heard.extend(taken.into_iter().filter_map(|input| match input {
                DriverInput::Peer(message) => Some(message.body),
                _ => None,
            }));
            (heard.len() >= count).then_some(())
        })
        .await;
        assert_eq!(heard.len(), count);
        heard
    }
}

pub(super) fn heartbeat(round: u64) -> MessageBody {
    let commit = LogIndex(0);
    MessageBody::Heartbeat { round, commit }
}

/// A snapshot.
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

/// What node 2 says to node 1.
fn message(body: MessageBody) -> Message {
    Message {
        from: member(2),
        to: member(1),
        term: Term(1),
        body,
    }
}

pub(super) fn frame(body: MessageBody) -> proto::PeerFrame {
    proto::PeerFrame {
        messages: vec![message_to_proto(message(body))],
        ..proto::PeerFrame::default()
    }
}

/// The first frame of node 2's streams to node 1.
pub(super) fn first() -> proto::PeerFrame {
    proto::PeerFrame {
        address: Some(addressee(2).address(member(1))),
        ..proto::PeerFrame::default()
    }
}

/// Node 2's link to `address`, and its driver's end.
fn link(address: SocketAddr) -> (PeerLink, Receiver<DriverInput>) {
    let (driver, inbox) = bounded(64);
    let node = NodeAddress {
        id: NodeId(1),
        host: address.ip().to_string(),
        port: address.port(),
    };
    let context = LinkContext {
        own: Arc::new(addressee(2)),
        book: PeerBook::new(&[node]),
        driver,
        filler: Arc::new(|message, _| Some(message)),
        tls: PeerTls::default(),
    };
    (connect(NodeId(1), context), inbox)
}

async fn connected(link: &PeerLink) {
    wait_for("the connection", || link.connection()).await;
}

/// Sends control messages and appends over a link, and checks that all arrive in order.
async fn talk(link: &PeerLink, callee: &Callee) {
    connected(link).await;
    let said: Vec<_> = (0..100).flat_map(|n| [heartbeat(n), append(n)]).collect();
    for body in &said {
        let said = PeerMessage::Raft(message(body.clone()));
        assert!(link.outbox.push(said));
    }
    let is_append = |body: &MessageBody| matches!(body, MessageBody::Append { .. });
    let (appends, control): (Vec<_>, Vec<_>) = said.into_iter().partition(is_append);
    let heard = callee.heard(200).await;
    let (heard_appends, heard_control): (Vec<_>, Vec<_>) = heard.into_iter().partition(is_append);
    assert_eq!(heard_control, control);
    assert_eq!(heard_appends, appends);
}

/// Passes connections on to `target`; those of HTTP/2 only until the sender says so. Dropping the set cuts all.
async fn tap(target: SocketAddr) -> (SocketAddr, watch::Sender<bool>, JoinSet<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (cut_http, http_cut) = watch::channel(false);
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        let mut connections = JoinSet::new();
        loop {
            let (mut near, _) = listener.accept().await.unwrap();
            let mut http_cut = http_cut.clone();
            connections.spawn(async move {
                let mut first = [0];
                drop(near.peek(&mut first).await);
                let mut far = TcpStream::connect(target).await.unwrap();
                tokio::select! {
                    _ = copy_bidirectional(&mut near, &mut far) => {}
                    Ok(_) = http_cut.wait_for(|cut| *cut), if first == *b"P" => {}
                }
            });
        }
    });
    (address, cut_http, tasks)
}

#[tokio::test]
async fn messages_travel_in_order_and_without_http() {
    let callee = Callee::new().await;
    let (address, cut_http, _tap) = tap(callee.address).await;
    let (link, _) = link(address);
    connected(&link).await;
    cut_http.send_replace(true);
    talk(&link, &callee).await;
}

/// Waits for the next report on the connection to node 1. Returns whether its process is said to be gone.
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
async fn a_stream_that_breaks_is_reported() {
    let mut callee = Callee::new().await;
    let (address, _, tap) = tap(callee.address).await;
    let (cut, cut_inbox) = link(address);
    connected(&cut).await;
    drop(tap);
    assert!(!report(&cut_inbox).await);

    let (stopped, stopped_inbox) = link(callee.address);
    connected(&stopped).await;
    callee.server.shutdown().await;
    assert!(!report(&stopped_inbox).await);
}

#[tokio::test]
async fn a_peer_is_gone_when_its_port_is_closed_and_not_when_a_stream_ends() {
    let mut callee = Callee::new().await;
    let (link, inbox) = link(callee.address);
    for _ in 0..3 {
        connected(&link).await;
        // Node 1 takes no snapshot without its file, and ends the stream.
        link.outbox.push(PeerMessage::Raft(message(offer())));
        assert!(!report(&inbox).await, "it lives");
    }
    connected(&link).await;
    callee.server.shutdown().await;
    assert!(!report(&inbox).await, "the connection comes first");
    assert!(report(&inbox).await);
}

#[tokio::test]
async fn each_refused_connection_repeats_that_the_peer_is_gone() {
    let mut callee = Callee::new().await;
    let (link, inbox) = link(callee.address);
    connected(&link).await;
    callee.server.shutdown().await;
    while !report(&inbox).await {}
    assert!(report(&inbox).await);
}

/// A node whose port takes gRPC alone: one of the first release, or one behind a proxy that refuses all else. The latter
/// says that it takes framed streams.
#[derive(Clone)]
struct GrpcOnly {
    service: RaftService,
    says_framed: bool,
}

#[tonic::async_trait]
impl Raft for GrpcOnly {
    type ControlStream = <RaftService as Raft>::ControlStream;
    type AppendStream = <RaftService as Raft>::AppendStream;
    type InstallSnapshotStream = <RaftService as Raft>::InstallSnapshotStream;

    async fn hello(
        &self,
        request: Request<proto::HelloRequest>,
    ) -> Result<Response<proto::HelloReply>, Status> {
        let mut reply = self.service.hello(request).await?;
        assert!(reply.get_ref().framed_streams);
        reply.get_mut().framed_streams = self.says_framed;
        Ok(reply)
    }

    async fn pin(
        &self,
        request: Request<proto::PinRequest>,
    ) -> Result<Response<proto::PinReply>, Status> {
        self.service.pin(request).await
    }

    async fn control(
        &self,
        request: Request<Streaming<proto::PeerFrame>>,
    ) -> Result<Response<Self::ControlStream>, Status> {
        self.service.control(request).await
    }

    async fn append(
        &self,
        request: Request<Streaming<proto::PeerFrame>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        self.service.append(request).await
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<proto::SnapshotPart>>,
    ) -> Result<Response<Self::InstallSnapshotStream>, Status> {
        self.service.install_snapshot(request).await
    }
}

#[tokio::test]
async fn a_peer_without_framed_streams_gets_messages_by_grpc() {
    for says_framed in [false, true] {
        let callee = Callee::start(|listener, service| {
            let service = RaftServer::new(GrpcOnly {
                service,
                says_framed,
            });
            Server::builder()
                .add_service(service)
                .serve_with_incoming(TcpIncoming::from(listener))
        })
        .await;
        let (link, _) = link(callee.address);
        talk(&link, &callee).await;
    }
}

/// Opens a stream as the first release does.
pub(super) async fn by_grpc(
    client: &mut RaftClient<Channel>,
    frames: Vec<proto::PeerFrame>,
) -> Result<Streaming<proto::StreamReply>, LinkError> {
    let frames = stream::iter(frames).chain(stream::pending());
    let replies = within(client.control(frames)).await?;
    Ok(replies.into_inner())
}

#[tokio::test]
async fn a_caller_of_the_first_release_is_heard_beside_others() {
    let callee = Callee::new().await;
    let mut client = dial(&callee.way()).await.unwrap();
    let _framed = FramedStream::open(&callee.way(), &first()).await.unwrap();
    let frames = vec![first(), frame(heartbeat(1)), frame(heartbeat(2))];
    let _replies = by_grpc(&mut client, frames).await.unwrap();
    assert_eq!(callee.heard(2).await, [heartbeat(1), heartbeat(2)]);
}

#[tokio::test]
async fn a_refusal_has_the_same_words_by_both_ways() {
    let callee = Callee::new().await;
    let mut client = dial(&callee.way()).await.unwrap();
    let mut other_cluster = addressee(2);
    other_cluster.identity.cluster = ClusterId::parse("other").unwrap();
    let mut other_incarnation = addressee(2);
    other_incarnation.identity.incarnation = Incarnation {
        number: 2,
        nonce: 5,
    };
    let mut other_directory = member(1);
    other_directory.directory = member(7).directory;
    let cases = [
        (other_cluster.address(member(1)), "cluster `dmq`"),
        (other_incarnation.address(member(1)), "incarnation 1"),
        (addressee(2).address(other_directory), "is addressed to"),
        (addressee(2).address(member(3)), "addressed to node 3"),
        (addressee(1).address(member(1)), "two nodes have one id"),
    ];
    for (address, words) in cases {
        let first = proto::PeerFrame {
            address: Some(address),
            ..frame(heartbeat(1))
        };
        let framed = FramedStream::open(&callee.way(), &first).await.unwrap_err();
        let grpc = by_grpc(&mut client, vec![first]).await.unwrap_err();
        assert!(matches!(framed, LinkError::Refused(_)), "{framed}");
        assert_eq!(framed.to_string(), grpc.to_string());
        assert!(framed.to_string().contains(words), "{framed}");
    }
    callee.heard(0).await;
}

fn framed(messages: &[proto::PeerFrame]) -> Vec<u8> {
    let mut bytes = PREAMBLE.to_vec();
    for message in messages {
        put(message, &mut bytes);
    }
    bytes
}

/// Sends bytes, then nothing more; returns why the callee ended each stream, after what it accepted.
async fn reasons(callee: &Callee, bytes: &[u8]) -> Vec<String> {
    let mut socket = TcpStream::connect(callee.address).await.unwrap();
    socket.write_all(bytes).await.unwrap();
    let (mut replies, mut reasons) = (FrameReader::default(), Vec::new());
    while let Ok(reply) = replies.wait::<proto::StreamReply>(&mut socket).await {
        reasons.push(reply.refused);
    }
    reasons
}

#[tokio::test]
async fn a_bad_frame_ends_the_stream_and_the_caller_is_told_why() {
    let callee = Callee::new().await;
    let good = framed(&[first(), frame(heartbeat(1))]);
    let mut snapshot = Vec::new();
    put(&frame(offer()), &mut snapshot);
    let too_long = u32::try_from(MESSAGE_BYTES_MAX + 1).unwrap().to_be_bytes();
    let bad: [(&[u8], &str); 3] = [
        (&too_long, "a message of 8388609 bytes"),
        (&[0, 0, 0, 2, 0xff, 0xff], "Protobuf"),
        (&snapshot, "with its file"),
    ];
    for (bad, why) in bad {
        let mut after = Vec::new();
        put(&frame(heartbeat(2)), &mut after);
        let bytes = [&good, bad, &after].concat();
        let told = reasons(&callee, &bytes).await;
        assert!(told.len() == 2 && told[0].is_empty(), "{told:?}");
        assert!(told[1].contains(why), "{told:?}");
        assert_eq!(callee.heard(1).await, [heartbeat(1)], "{why}");
    }
}

#[tokio::test]
async fn a_stream_that_begins_badly_is_refused() {
    let callee = Callee::new().await;
    let told = reasons(&callee, b"dmqpeer2").await;
    assert!(told[0].contains("another version"), "{told:?}");
    let told = reasons(&callee, &framed(&[frame(heartbeat(1))])).await;
    assert_eq!(told, ["field `address` is missing"]);
    callee.heard(0).await;
}

#[tokio::test]
async fn a_frame_in_many_packets_is_read_and_one_that_is_cut_off_is_not() {
    let callee = Callee::new().await;
    let mut socket = TcpStream::connect(callee.address).await.unwrap();
    socket.set_nodelay(true).unwrap();
    let bytes = framed(&[first(), frame(heartbeat(1)), frame(heartbeat(2))]);
    for byte in &bytes[..bytes.len() - 1] {
        socket.write_all(&[*byte]).await.unwrap();
        tokio::task::yield_now().await;
    }
    assert_eq!(callee.heard(1).await, [heartbeat(1)]);
    socket.shutdown().await.unwrap();
    let mut replies = Vec::new();
    socket.read_to_end(&mut replies).await.unwrap();
    callee.heard(0).await;
}

#[tokio::test]
async fn callers_that_say_nothing_hold_up_nobody_and_are_given_up() {
    let callee = Callee::new().await;
    let mut silent = Vec::new();
    for _ in 1..SILENT_MAX {
        silent.push(TcpStream::connect(callee.address).await.unwrap());
    }
    FramedStream::open(&callee.way(), &first()).await.unwrap();
    let mut client = dial(&callee.way()).await.unwrap();
    client.hello(addressee(2).hello(NodeId(1))).await.unwrap();
    // Two more are one too many: the oldest gives way before the patience with it ends.
    for _ in 0..2 {
        silent.push(TcpStream::connect(callee.address).await.unwrap());
    }
    let turned_away = silent[0].read(&mut [0]).await;
    assert_eq!(turned_away.unwrap_or(0), 0);
    let patient = silent[1].try_read(&mut [0]).unwrap_err();
    assert_eq!(patient.kind(), ErrorKind::WouldBlock);

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let _caller = TcpStream::connect(listener.local_addr().unwrap()).await;
    let (socket, _) = listener.accept().await.unwrap();
    let heard = identify(
        socket,
        Duration::from_millis(1),
        PeerTls::default(),
        Handle::current(),
    )
    .await;
    assert_eq!(heard.unwrap_err().kind(), ErrorKind::TimedOut);
}

#[tokio::test]
async fn messages_lie_where_they_were_read() {
    let mut reader = FrameReader::default();
    let mut bytes = Vec::new();
    put(
        &proto::Entry {
            payload: vec![7; 500].into(),
            ..proto::Entry::default()
        },
        &mut bytes,
    );
    let mut read = Vec::new();
    for _ in 0..100 {
        reader.read(&mut bytes.as_slice()).await.unwrap();
        read.push(reader.next::<proto::Entry>().unwrap().unwrap().payload);
    }
    let places = read.iter().map(|payload| payload.as_ptr().addr());
    let apart: Vec<_> = places
        .clone()
        .skip(1)
        .zip(places)
        .map(|(next, one)| next - one)
        .collect();
    assert_eq!(apart, [bytes.len(); 99], "one buffer, no copies");
}

proptest! {
    #[test]
    fn frames_survive_any_cut(
        lengths in vec(prop_oneof![9 => 0..300_usize, 1 => 0..200_000_usize], 0..20),
        cuts in vec(prop_oneof![1..10_usize, 1..100_000_usize], 1..20),
    ) {
        let sent: Vec<_> = lengths.iter().enumerate().map(|(number, length)| proto::Entry {
            index: number as u64,
            payload: vec![number.to_le_bytes()[0]; *length].into(),
            ..proto::Entry::default()
        }).collect();
        let mut bytes = Vec::new();
        for message in &sent {
            put(message, &mut bytes);
        }
        prop_assert_eq!(
            bytes.len(),
            sent.iter().map(|message| 4 + message.encoded_len()).sum::<usize>()
        );
        let (mut reader, mut read) = (FrameReader::default(), Vec::new());
        let mut rest = bytes.as_slice();
        for cut in cuts.iter().cycle() {
            let mut packet;
            (packet, rest) = rest.split_at(rest.len().min(*cut));
            if packet.is_empty() {
                break;
            }
            while !packet.is_empty() {
                reader.read(&mut packet).now_or_never().unwrap().unwrap();
                while let Some(message) = reader.next::<proto::Entry>().unwrap() {
                    read.push(message);
                }
            }
        }
        prop_assert_eq!(read, sent);
    }
}
