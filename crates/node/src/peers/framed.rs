//! Streams of messages on plain TCP: a preamble, then messages, each behind its length. The runtime of gRPC costs a node
//! more than the messages themselves.

use std::convert::Infallible;
use std::future::pending;
use std::io;

use bytes::{Buf, BytesMut};
use dmq_api::peer as proto;
use prost::Message;
use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, WriteHalf};
use tokio::net::TcpStream;

use super::journal::LinkError;
use super::lane::Frames;
use super::reach::{Way, connect};
use super::secure::Protocol;
use super::socket::Socket;
use super::{CONNECT_TIMEOUT, KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT, MESSAGE_BYTES_MAX};

/// Names the protocol and its version. The first byte tells it from HTTP/2, which begins with a `P`.
pub(super) const PREAMBLE: [u8; 8] = *b"dmqpeer1";
/// Bytes of the length before a message.
const LENGTH_BYTES: usize = 4;
/// Size of a read buffer. An entry keeps the whole buffer in memory, so a new buffer is made only ...
const BUFFER_BYTES: usize = 64 << 10;
/// ... when less than this is left of the old one.
const READ_BYTES_MIN: usize = 8 << 10;
/// A silent connection is probed so often, once a second, before it is given up.
const KEEPALIVE_PROBES: u32 = 5;

/// A stream that the peer has accepted.
#[derive(Debug)]
pub(super) struct FramedStream {
    socket: Socket,
    replies: FrameReader,
}

impl FramedStream {
    /// Opens a stream; `first` names both sides.
    pub(super) async fn open(way: &Way, first: &proto::PeerFrame) -> Result<Self, LinkError> {
        let mut stream = Self {
            socket: connect(way, Protocol::Framed).await?,
            replies: FrameReader::default(),
        };
        match tokio::time::timeout(CONNECT_TIMEOUT, stream.greet(first)).await {
            Err(_) => Err(LinkError::Silent(CONNECT_TIMEOUT)),
            Ok(Err(error)) => Err(LinkError::Broken(error.to_string())),
            Ok(Ok(reply)) if reply.refused.is_empty() => Ok(stream),
            Ok(Ok(reply)) => Err(LinkError::Refused(reply.refused)),
        }
    }

    async fn greet(&mut self, first: &proto::PeerFrame) -> io::Result<proto::StreamReply> {
        prepare(self.socket.tcp())?;
        let mut greeting = PREAMBLE.to_vec();
        put(first, &mut greeting);
        self.socket.write_all(&greeting).await?;
        self.socket.flush().await?;
        self.replies.wait(&mut self.socket).await
    }

    /// Sends the frames of a lane until the stream ends; returns why it did.
    pub(super) async fn carry(self, frames: Frames) -> LinkError {
        let Self {
            socket,
            mut replies,
        } = self;
        let (mut read, write) = tokio::io::split(socket);
        let end = tokio::select! {
            biased;
            end = replies.wait::<proto::StreamReply>(&mut read) => end,
            never = send(frames, write) => match never {},
        };
        LinkError::Broken(end.map_or_else(|error| error.to_string(), |reply| reply.refused))
    }
}

/// Sends each frame by one call of the system. When that fails, the stream ends for its reader too, and only the reader can
/// learn the peer's reason.
async fn send(mut frames: Frames, mut socket: WriteHalf<Socket>) -> Infallible {
    let mut buffer = Vec::new();
    while let Some(frame) = frames.next().await {
        buffer.clear();
        put(&frame, &mut buffer);
        let written = socket.write_all(&buffer).await;
        // TLS may keep the end of what was written.
        if written.is_err() || socket.flush().await.is_err() {
            break;
        }
    }
    pending().await
}

/// Appends a message behind its length.
pub(super) fn put(message: &impl Message, buffer: &mut Vec<u8>) {
    let start = buffer.len() + LENGTH_BYTES;
    buffer.resize(start, 0);
    message.encode(buffer).expect("a vector grows");
    // A receiver refuses messages that are far shorter than that.
    let length = u32::try_from(buffer.len() - start).unwrap_or(u32::MAX);
    buffer[start - LENGTH_BYTES..start].copy_from_slice(&length.to_be_bytes());
}

/// Small frames leave at once, and a peer that is gone without a word is noticed as soon as by the keepalive of HTTP/2.
pub(super) fn prepare(socket: &TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    sockopt::set_socket_keepalive(socket, true)?;
    sockopt::set_tcp_keepidle(socket, KEEPALIVE_INTERVAL)?;
    sockopt::set_tcp_keepintvl(socket, KEEPALIVE_TIMEOUT / KEEPALIVE_PROBES)?;
    sockopt::set_tcp_keepcnt(socket, KEEPALIVE_PROBES)?;
    // While data is on its way, the system sends no probes: it waits until the data is confirmed. Only Linux has a limit for that.
    #[cfg(target_os = "linux")]
    {
        let unconfirmed = (KEEPALIVE_INTERVAL + KEEPALIVE_TIMEOUT).as_millis();
        let unconfirmed = u32::try_from(unconfirmed).unwrap_or(u32::MAX);
        sockopt::set_tcp_user_timeout(socket, unconfirmed)?;
    }
    Ok(())
}

/// Splits what comes from a socket into messages, whose bytes stay where they were read.
#[derive(Debug)]
pub(super) struct FrameReader(BytesMut);

impl Default for FrameReader {
    fn default() -> Self {
        Self(BytesMut::with_capacity(BUFFER_BYTES))
    }
}

impl FrameReader {
    /// Reads what is there, as soon as there is something. May be dropped at any time without a loss.
    ///
    /// # Errors
    /// At the end of the stream too.
    pub(super) async fn read(&mut self, socket: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
        self.0.reserve(READ_BYTES_MIN);
        let end = io::ErrorKind::UnexpectedEof;
        match socket.read_buf(&mut self.0).await {
            Ok(1..) => Ok(()),
            // TLS has an error for a peer that ends without a word.
            Err(error) if error.kind() != end => Err(error),
            _ => Err(io::Error::new(end, "closed by the peer")),
        }
    }

    /// The next message, if all of it was read.
    pub(super) fn next<M: Message + Default>(&mut self) -> io::Result<Option<M>> {
        let Some(length) = self.0.first_chunk::<LENGTH_BYTES>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*length) as usize;
        if length > MESSAGE_BYTES_MAX {
            let reason = format!("a message of {length} bytes: more than {MESSAGE_BYTES_MAX}");
            return Err(invalid(reason));
        }
        if self.0.len() < LENGTH_BYTES + length {
            return Ok(None);
        }
        self.0.advance(LENGTH_BYTES);
        let message = M::decode(self.0.split_to(length).freeze());
        message.map(Some).map_err(invalid)
    }

    /// The next message, as soon as it is there.
    pub(super) async fn wait<M: Message + Default>(
        &mut self,
        socket: &mut (impl AsyncRead + Unpin),
    ) -> io::Result<M> {
        loop {
            if let Some(message) = self.next()? {
                return Ok(message);
            }
            self.read(socket).await?;
        }
    }

    /// The first message of a caller, behind the preamble.
    pub(super) async fn first(&mut self, socket: &mut Socket) -> io::Result<proto::PeerFrame> {
        let mut preamble = PREAMBLE;
        socket.read_exact(&mut preamble).await?;
        if preamble != PREAMBLE {
            return Err(invalid("another protocol, or another version of it"));
        }
        self.wait(socket).await
    }
}

fn invalid(reason: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}
