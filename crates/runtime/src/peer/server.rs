//! The peer gRPC server and its connection limits.

use std::collections::VecDeque;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use futures::stream::unfold;
use tokio::net::TcpStream;
use tokio::runtime;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Server;
use tonic::{Request, Status};

use super::proto::membership_server::MembershipServer;
use super::proto::raft_server::RaftServer;
use super::socket::{RemoteEnd, Socket};
use super::tls::PeerTls;
use super::{
    HandshakeError, KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT, MESSAGE_BYTES_MAX, RaftService,
    STREAMS_MAX,
};
use crate::net::connection_limit::Slots;
use crate::net::listener::{ACCEPT_BACKOFF, Listener};
use crate::net::rejection_log::RejectionLog;
use crate::net::tls::HANDSHAKE;

/// Maximum size of request headers. Peers send only a few short ones.
const HEADER_BYTES_MAX: u32 = 16 << 10;
/// HTTP/2 flow control window per stream, large enough to send a 1 MiB batch without extra round
/// trips.
const STREAM_WINDOW_BYTES: u32 = 8 << 20;
/// HTTP/2 flow control window per connection.
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// Maximum number of connections waiting for their first byte or TLS handshake. Peers send
/// immediately, so the oldest is closed when the limit is reached.
const PENDING_MAX: usize = 128;
/// Maximum number of plaintext connections while TLS is required. They are served only to return an
/// error.
const DENIED_MAX: usize = 16;
/// Maximum number of gRPC connections; each peer needs a few. Connections that have not made a call
/// can be evicted.
const GRPC_MAX: usize = 256;

/// The port's connection limits. Tests lower them, to reach them with few open files.
#[derive(Clone, Copy)]
pub(super) struct ConnectionLimits {
    pub(super) pending: usize,
    pub(super) denied: usize,
    pub(super) grpc: usize,
}

impl ConnectionLimits {
    pub(super) const DEFAULT: Self = Self {
        pending: PENDING_MAX,
        denied: DENIED_MAX,
        grpc: GRPC_MAX,
    };
}

/// Serves peers until `stop` resolves. TLS handshakes are CPU-intensive, so they run on the
/// `handshakes` runtime, where they cannot delay Raft messages.
pub async fn serve(
    listener: Listener,
    service: RaftService,
    tls: PeerTls,
    handshakes: runtime::Handle,
    stop: impl Future<Output = ()>,
) -> Result<(), tonic::transport::Error> {
    let limits = ConnectionLimits::DEFAULT;
    serve_within(limits, listener, service, tls, handshakes, stop).await
}

pub(super) async fn serve_within(
    limits: ConnectionLimits,
    listener: Listener,
    service: RaftService,
    tls: PeerTls,
    handshakes: runtime::Handle,
    stop: impl Future<Output = ()>,
) -> Result<(), tonic::transport::Error> {
    let acceptor = Acceptor {
        listener,
        tls,
        handshakes,
        pending: JoinSet::new(),
        order: VecDeque::new(),
        pending_max: limits.pending,
        denied: Slots::new(limits.denied),
        grpc: Slots::new(limits.grpc),
        rejections: RejectionLog::new("the peer port"),
    };
    let membership = MembershipServer::new(service.clone());
    let raft = RaftServer::new(service)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .max_concurrent_streams(STREAMS_MAX)
        .http2_max_header_list_size(HEADER_BYTES_MAX)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .add_service(InterceptedService::new(raft, check_access))
        .add_service(InterceptedService::new(membership, check_access))
        .serve_with_incoming_shutdown(unfold(acceptor, Acceptor::next), stop)
        .await
}

/// Rejects calls on denied connections before reading the message. Any other call exempts its
/// connection from eviction, because peers can be idle for a long time.
fn check_access(request: Request<()>) -> Result<Request<()>, Status> {
    match request.extensions().get::<RemoteEnd>() {
        Some(end) if !end.is_denied => {
            if let Some(activity) = &end.activity {
                activity.exempt();
            }
            Ok(request)
        }
        _ => Err(Status::failed_precondition(
            HandshakeError::PlainText.to_string(),
        )),
    }
}

/// Accepts and admits inbound connections.
struct Acceptor {
    listener: Listener,
    tls: PeerTls,
    handshakes: runtime::Handle,
    /// Connections waiting for their first byte or TLS handshake. `order` lists them oldest first.
    pending: JoinSet<(IpAddr, io::Result<Socket>)>,
    order: VecDeque<AbortHandle>,
    pending_max: usize,
    /// Slots for plaintext connections while TLS is required.
    denied: Slots,
    /// Slots for gRPC connections.
    grpc: Slots,
    rejections: RejectionLog,
}

impl Acceptor {
    /// Returns the next connection for the gRPC server.
    async fn next(mut self) -> Option<(io::Result<Socket>, Self)> {
        loop {
            tokio::select! {
                // Aborted tasks hold their sockets until they are joined, so cap the total too.
                accepted = self.listener.accept(), if self.pending.len() < 2 * self.pending_max => match accepted {
                    Ok((socket, peer)) => self.spawn_identify(socket, peer.ip()),
                    Err(error) => {
                        tracing::warn!(%error, "failed to accept a peer connection");
                        tokio::time::sleep(ACCEPT_BACKOFF).await;
                    }
                },
                Some(identified) = self.pending.join_next() => match identified {
                    Ok((peer, Ok(socket))) => if let Some(socket) = self.admit(peer, socket).await {
                        return Some((Ok(socket), self));
                    },
                    Ok((peer, Err(error))) => self.rejections.record(peer, &error),
                    // Aborted to make room for a newer connection.
                    Err(_) => {}
                },
            }
        }
    }

    /// Spawns a task that identifies a new connection, aborting the oldest such task if there are
    /// too many.
    fn spawn_identify(&mut self, socket: TcpStream, peer: IpAddr) {
        self.order.retain(|waiting| !waiting.is_finished());
        if self.order.len() >= self.pending_max
            && let Some(oldest) = self.order.pop_front()
        {
            oldest.abort();
        }
        let (tls, handshakes) = (self.tls.clone(), self.handshakes.clone());
        let waiting = self.pending.spawn(async move {
            let caller = identify(socket, KEEPALIVE_TIMEOUT, tls, handshakes).await;
            (peer, caller)
        });
        self.order.push_back(waiting);
    }

    /// Acquires a slot for the connection. Closes it and returns `None` if none is available.
    async fn admit(&mut self, peer: IpAddr, socket: Socket) -> Option<Socket> {
        let slot = if socket.end().is_denied {
            let reason = "the client uses plaintext, but `tls.peers.mode` is `required`";
            self.rejections.record(peer, &io::Error::other(reason));
            // Waiting for an eviction would delay legitimate peers queued behind this client.
            self.denied.try_acquire()
        } else {
            self.grpc.acquire().await
        };
        Some(socket.with_slot(slot?))
    }
}

/// Distinguishes TLS from plaintext by the first byte, and completes the TLS handshake.
///
/// # Errors
/// Fails if the client disconnects, takes longer than `limit`, or has no valid certificate.
pub(super) async fn identify(
    socket: TcpStream,
    limit: Duration,
    tls: PeerTls,
    handshakes: runtime::Handle,
) -> io::Result<Socket> {
    // Best effort: HTTP/2 still works without `TCP_NODELAY`, only more slowly.
    drop(socket.set_nodelay(true));
    let identified = async {
        let mut first = [0];
        if socket.peek(&mut first).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        match first[0] {
            HANDSHAKE if tls.is_enabled() => {
                // Use a `JoinSet` so that the task is aborted if this future is dropped.
                let mut set = JoinSet::new();
                set.spawn_on(async move { tls.accept(socket).await }, &handshakes);
                set.join_next().await.ok_or(io::ErrorKind::Interrupted)??
            }
            HANDSHAKE => Err(io::Error::other(
                "the client uses TLS, but `tls.peers.mode` is `disabled`",
            )),
            _ if tls.is_required() => Ok(Socket::plain(socket).mark_denied()),
            _ => Ok(Socket::plain(socket)),
        }
    };
    timeout(limit, identified).await?
}
