//! A plaintext or TLS connection to a peer, with details of the remote end.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use dmq_raft::NodeId;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;
use tonic::transport::server::Connected;

use crate::net::connection_limit::{Activity, Slot};

#[derive(Debug)]
pub(super) struct Socket {
    wire: Wire,
    end: RemoteEnd,
    /// Released when the connection is dropped.
    slot: Option<Slot>,
}

#[derive(Debug)]
enum Wire {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

/// Details of the remote end of a connection.
#[derive(Clone, Debug, Default)]
pub(super) struct RemoteEnd {
    pub(super) address: Option<SocketAddr>,
    /// The nodes named in its certificate, or `None` for a plaintext connection.
    pub(super) nodes: Option<Arc<[NodeId]>>,
    /// Set if it uses plaintext although TLS is required. All its calls are rejected.
    pub(super) is_denied: bool,
    /// Controls whether an inbound connection can be evicted.
    pub(super) activity: Option<Arc<Activity>>,
}

impl Socket {
    pub(super) fn plain(socket: TcpStream) -> Self {
        let end = RemoteEnd {
            address: socket.peer_addr().ok(),
            nodes: None,
            is_denied: false,
            activity: None,
        };
        Self {
            wire: Wire::Plain(socket),
            end,
            slot: None,
        }
    }

    /// Wraps a TLS stream whose peer certificate names `nodes`.
    pub(super) fn tls(stream: TlsStream<TcpStream>, nodes: Vec<NodeId>) -> Self {
        let end = RemoteEnd {
            address: stream.get_ref().0.peer_addr().ok(),
            nodes: Some(nodes.into()),
            is_denied: false,
            activity: None,
        };
        Self {
            wire: Wire::Tls(Box::new(stream)),
            end,
            slot: None,
        }
    }

    /// Attaches a slot, which is held until the connection is dropped.
    pub(super) fn with_slot(mut self, slot: Slot) -> Self {
        self.end.activity = Some(Arc::clone(slot.activity()));
        self.slot = Some(slot);
        self
    }

    /// Marks a plaintext connection as denied, because TLS is required.
    pub(super) fn mark_denied(mut self) -> Self {
        self.end.is_denied = true;
        self
    }

    pub(super) fn end(&self) -> &RemoteEnd {
        &self.end
    }

    /// Fails once the connection is evicted, which makes the gRPC server drop it.
    fn check_slot(&self, context: &Context<'_>) -> io::Result<()> {
        match &self.slot {
            Some(slot) if slot.poll_evicted(context).is_ready() => {
                Err(io::ErrorKind::ConnectionAborted.into())
            }
            _ => Ok(()),
        }
    }
}

impl Connected for Socket {
    type ConnectInfo = RemoteEnd;

    fn connect_info(&self) -> RemoteEnd {
        self.end.clone()
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check_slot(context)?;
        match &mut self.wire {
            Wire::Plain(socket) => Pin::new(socket).poll_read(context, buffer),
            Wire::Tls(stream) => Pin::new(stream).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check_slot(context)?;
        match &mut self.wire {
            Wire::Plain(socket) => Pin::new(socket).poll_write(context, bytes),
            Wire::Tls(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check_slot(context)?;
        match &mut self.wire {
            Wire::Plain(socket) => Pin::new(socket).poll_write_vectored(context, parts),
            Wire::Tls(stream) => Pin::new(stream).poll_write_vectored(context, parts),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match &self.wire {
            Wire::Plain(socket) => socket.is_write_vectored(),
            Wire::Tls(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check_slot(context)?;
        match &mut self.wire {
            Wire::Plain(socket) => Pin::new(socket).poll_flush(context),
            Wire::Tls(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check_slot(context)?;
        match &mut self.wire {
            Wire::Plain(socket) => Pin::new(socket).poll_shutdown(context),
            Wire::Tls(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}
