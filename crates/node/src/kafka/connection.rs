//! One connection: TLS, frames and timeouts. Requests are handled one at a time, because Kafka's
//! clients expect responses in order.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dmq_kafka::{Body, Request};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use super::server::wait_for_stop;
use super::service::Service;
use crate::net::rejection_log::RejectionLog;
use crate::net::slots::{Activity, InFlight};
use crate::net::tls::{HANDSHAKE, PortTls};

/// The default of Kafka's `connections.max.idle.ms`.
const IDLE_TIMEOUT: Duration = Duration::from_mins(10);
/// The time for the TLS handshake, for reading a request that has started, and for writing a
/// response.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(30);
/// Longer requests need a permit, so that memory does not grow with the number of connections.
const SMALL_REQUEST_BYTES: usize = 64 << 10;
const LARGE_REQUESTS_MAX: usize = 4;

/// A plaintext or TLS connection.
trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// State shared by all connections.
pub(super) struct Port {
    service: Service,
    tls: Option<Arc<PortTls>>,
    large_requests: Semaphore,
    pub(super) rejections: RejectionLog,
}

impl Port {
    pub(super) fn new(service: Service, tls: Option<Arc<PortTls>>) -> Self {
        Self {
            service,
            tls,
            large_requests: Semaphore::new(LARGE_REQUESTS_MAX),
            rejections: RejectionLog::new("the Kafka listener"),
        }
    }

    /// Serves a connection until it fails or the node stops.
    pub(super) async fn serve(
        &self,
        socket: TcpStream,
        activity: &Arc<Activity>,
        mut stop: watch::Receiver<bool>,
    ) -> io::Result<()> {
        socket.set_nodelay(true)?;
        let mut stream = tokio::select! {
            stream = timeout(TRANSFER_TIMEOUT, self.secure(socket)) => BufReader::new(stream??),
            () = wait_for_stop(&mut stop) => return Ok(()),
        };
        loop {
            let (frame, permit) = tokio::select! {
                read = read_frame(&mut stream, &self.large_requests) => read?,
                () = wait_for_stop(&mut stop) => return Ok(()),
            };
            let request = Request::decode(frame).map_err(io::Error::other)?;
            let _in_flight = InFlight::new(Arc::clone(activity));
            activity.protect();
            // A fetch may wait for seconds and changes nothing, so it does not delay a shutdown.
            let is_fetch = matches!(request.body, Body::Fetch(_));
            let response = tokio::select! {
                response = self.service.respond(request) => response.map_err(io::Error::other)?,
                () = wait_for_stop(&mut stop), if is_fetch => return Ok(()),
            };
            drop(permit);
            let sent = async {
                stream.write_all(&response).await?;
                stream.flush().await
            };
            // A broker that gave up on its request is not worth a warning.
            if !matches!(timeout(TRANSFER_TIMEOUT, sent).await, Ok(Ok(()))) {
                return Ok(());
            }
        }
    }

    /// Detects the protocol from the first byte. No valid length starts like TLS or HTTP.
    async fn secure(&self, socket: TcpStream) -> io::Result<Box<dyn Stream>> {
        let mut first = [0];
        if socket.peek(&mut first).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        match (&self.tls, first[0] == HANDSHAKE) {
            (Some(tls), true) => {
                let handshake = TlsAcceptor::from(tls.server_config()).accept(socket);
                Ok(Box::new(Box::pin(handshake).await?))
            }
            (None, true) => Err(io::Error::other(
                "the client uses TLS, but `tls.kafka.mode` is `disabled`",
            )),
            (_, false) if first[0].is_ascii_uppercase() => Err(io::Error::other(
                "the client uses HTTP; send REST requests to `server.port` instead",
            )),
            (Some(tls), false) if tls.config.is_required => Err(io::Error::other(
                "the client uses plaintext, but `tls.kafka.mode` is `required`; map the controller \
                 listener to SSL in the broker's `listener.security.protocol.map`",
            )),
            (_, false) => Ok(Box::new(socket)),
        }
    }
}

/// Reads a request without its length prefix. A large request comes with its permit.
async fn read_frame<'a>(
    stream: &mut (impl AsyncRead + Unpin),
    large_requests: &'a Semaphore,
) -> io::Result<(Bytes, Option<SemaphorePermit<'a>>)> {
    let mut prefix = [0; 4];
    timeout(IDLE_TIMEOUT, stream.read_exact(&mut prefix)).await??;
    let length = dmq_kafka::request_length(prefix).map_err(io::Error::other)?;
    let permit = if length > SMALL_REQUEST_BYTES {
        Some(large_requests.acquire().await.map_err(io::Error::other)?)
    } else {
        None
    };
    let mut frame = vec![0; length];
    timeout(TRANSFER_TIMEOUT, stream.read_exact(&mut frame)).await??;
    Ok((frame.into(), permit))
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn framed(length: usize) -> Vec<u8> {
        let prefix = u32::try_from(length).unwrap().to_be_bytes();
        [&prefix[..], &vec![7; length][..]].concat()
    }

    #[tokio::test]
    async fn frames_are_split_at_their_lengths() {
        let (permits, bytes) = (Semaphore::new(0), [framed(2), framed(3)].concat());
        let mut stream = &bytes[..bytes.len() - 1];
        let (first, _) = read_frame(&mut stream, &permits).await.unwrap();
        assert_eq!(first[..], [7, 7]);
        let truncated = read_frame(&mut stream, &permits).await.unwrap_err();
        assert_eq!(truncated.kind(), io::ErrorKind::UnexpectedEof);
    }

    #[tokio::test]
    async fn oversized_frame_is_rejected_before_it_is_read() {
        let (permits, mut stream) = (Semaphore::new(1), &b"GET / HTTP/1.1"[..]);
        let error = read_frame(&mut stream, &permits).await.unwrap_err();
        assert!(error.to_string().contains("the limit is"), "{error}");
    }

    #[tokio::test]
    async fn large_frame_waits_for_a_permit() {
        let (permits, bytes) = (Semaphore::new(1), framed(SMALL_REQUEST_BYTES + 1));
        let (mut first, mut second) = (&bytes[..], &bytes[..]);
        let (_, permit) = read_frame(&mut first, &permits).await.unwrap();
        let mut waiting = Box::pin(read_frame(&mut second, &permits));
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(permit);
        assert_eq!(waiting.await.unwrap().0.len(), SMALL_REQUEST_BYTES + 1);
    }
}
