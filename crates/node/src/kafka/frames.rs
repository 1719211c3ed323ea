//! Reads and writes frames, with their timeouts.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use dmq_kafka::{HEADER_BYTES, Header, Response};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufWriter};
use tokio::time::{Instant, timeout, timeout_at};

/// The default of Kafka's `connections.max.idle.ms`.
const IDLE_TIMEOUT: Duration = Duration::from_mins(10);
/// The time for the TLS handshake, for reading a request that has started, and for writing a
/// response.
pub(super) const TRANSFER_TIMEOUT: Duration = Duration::from_secs(30);
/// The largest request of a client that is not authenticated.
const LOGIN_REQUEST_BYTES_MAX: usize = 16 << 10;
/// Small parts of a response are combined into writes of this size.
const WRITE_BYTES: usize = 8 << 10;

/// The start of a request, which decides how the rest is read.
pub(super) struct Head {
    pub(super) prefix: [u8; 4],
    pub(super) header: Header,
    bytes: [u8; HEADER_BYTES],
}

impl Head {
    /// Waits for the next request.
    pub(super) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let (mut prefix, mut bytes) = ([0; 4], [0; HEADER_BYTES]);
        timeout(IDLE_TIMEOUT, stream.read_exact(&mut prefix)).await??;
        let length = u32::from_be_bytes(prefix) as usize;
        let start = &mut bytes[..length.min(HEADER_BYTES)];
        timeout(TRANSFER_TIMEOUT, stream.read_exact(start)).await??;
        let header = Header::read(start).map_err(io::Error::other)?;
        Ok(Self {
            prefix,
            header,
            bytes,
        })
    }

    /// Reads the rest of the request, and returns it without its length prefix.
    pub(super) async fn complete(
        &self,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> io::Result<Bytes> {
        let length = dmq_kafka::request_length(self.prefix).map_err(io::Error::other)?;
        let mut frame = vec![0; length];
        let (start, rest) = frame.split_at_mut(HEADER_BYTES);
        start.copy_from_slice(&self.bytes);
        timeout(TRANSFER_TIMEOUT, stream.read_exact(rest)).await??;
        Ok(frame.into())
    }

    /// Reads the rest of the request without keeping it.
    pub(super) async fn discard(&self, stream: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
        let left = u64::from(u32::from_be_bytes(self.prefix)) - HEADER_BYTES as u64;
        let (mut rest, mut sink) = (stream.take(left), tokio::io::sink());
        if timeout(TRANSFER_TIMEOUT, tokio::io::copy(&mut rest, &mut sink)).await?? < left {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(())
    }
}

/// Reads a request of a client that is not authenticated.
pub(super) async fn read_login(
    stream: &mut (impl AsyncRead + Unpin),
    deadline: Instant,
) -> io::Result<Bytes> {
    // A timeout does not fire while input is ready, so a client could outlast it by sending more.
    if Instant::now() >= deadline {
        return Err(io::ErrorKind::TimedOut.into());
    }
    let mut prefix = [0; 4];
    timeout_at(deadline, stream.read_exact(&mut prefix)).await??;
    let length = dmq_kafka::request_length(prefix).map_err(io::Error::other)?;
    if length > LOGIN_REQUEST_BYTES_MAX {
        return Err(io::Error::other(format!(
            "the request is {length} bytes long; the limit before authentication is \
             {LOGIN_REQUEST_BYTES_MAX}"
        )));
    }
    let mut frame = vec![0; length];
    timeout_at(deadline, stream.read_exact(&mut frame)).await??;
    Ok(frame.into())
}

/// Returns whether the response was sent in time.
pub(super) async fn send(
    stream: &mut (impl AsyncWrite + Unpin),
    response: &Response,
    login_deadline: Option<Instant>,
) -> bool {
    let deadline = login_deadline.unwrap_or_else(|| Instant::now() + TRANSFER_TIMEOUT);
    let sent = async {
        let mut stream = BufWriter::with_capacity(response.size().min(WRITE_BYTES), stream);
        for part in &response.parts {
            stream.write_all(part).await?;
        }
        stream.flush().await
    };
    matches!(timeout_at(deadline, sent).await, Ok(Ok(())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn framed(length: usize) -> Vec<u8> {
        let prefix = u32::try_from(length).unwrap().to_be_bytes();
        [&prefix[..], &vec![7; length][..]].concat()
    }

    async fn read(stream: &mut &[u8]) -> io::Result<Bytes> {
        Head::read(stream).await?.complete(stream).await
    }

    #[tokio::test]
    async fn frames_are_split_at_their_lengths() {
        let bytes = [framed(20), framed(9), framed(10)].concat();
        let mut stream = &bytes[..bytes.len() - 1];
        let head = Head::read(&mut stream).await.unwrap();
        head.discard(&mut stream).await.unwrap();
        assert_eq!(read(&mut stream).await.unwrap()[..], [7; 9]);
        let truncated = read(&mut stream).await.unwrap_err();
        assert_eq!(truncated.kind(), io::ErrorKind::UnexpectedEof);
    }

    #[tokio::test]
    async fn frame_of_an_invalid_length_is_rejected_before_it_is_read() {
        let error = read(&mut &b"GET / HTTP/1.1"[..]).await.unwrap_err();
        assert!(error.to_string().contains("the limit is"), "{error}");
        let error = read(&mut &framed(7)[..]).await.unwrap_err();
        assert!(error.to_string().contains("truncated"), "{error}");
    }

    #[tokio::test]
    async fn unauthenticated_client_has_a_small_limit_and_a_deadline() {
        let read = async |length: usize, deadline: Instant| {
            let bytes = framed(length);
            read_login(&mut &bytes[..], deadline).await
        };
        let later = Instant::now() + IDLE_TIMEOUT;
        assert!(read(LOGIN_REQUEST_BYTES_MAX, later).await.is_ok());
        let error = read(LOGIN_REQUEST_BYTES_MAX + 1, later).await.unwrap_err();
        assert!(error.to_string().contains("before authentication"));
        let late = read(1, Instant::now()).await.unwrap_err();
        assert_eq!(late.kind(), io::ErrorKind::TimedOut);

        let (_silent, mut stream) = tokio::io::duplex(8);
        let soon = Instant::now() + Duration::from_millis(10);
        let stalled = read_login(&mut stream, soon).await.unwrap_err();
        assert_eq!(stalled.kind(), io::ErrorKind::TimedOut);
    }
}
