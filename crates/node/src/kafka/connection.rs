//! One connection: TLS, SASL, frames and timeouts. Requests are handled one at a time, because
//! Kafka's clients expect responses in order.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dmq_kafka::auth::Client;
use dmq_kafka::sasl::{Session, Step};
use dmq_kafka::{Body, Request};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsAcceptor;

use super::login::{Authentication, Login, principal_of};
use super::server::wait_for_stop;
use super::service::Service;
use crate::net::rejection_log::RejectionLog;
use crate::net::slots::{Activity, InFlight};
use crate::net::tls::HANDSHAKE;

/// The default of Kafka's `connections.max.idle.ms`.
const IDLE_TIMEOUT: Duration = Duration::from_mins(10);
/// The time for the TLS handshake, for reading a request that has started, and for writing a
/// response.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(30);
/// The time from the end of the TLS handshake to the end of the SASL exchange.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The largest request of a client that is not authenticated.
const LOGIN_REQUEST_BYTES_MAX: usize = 16 << 10;
/// Longer requests need a permit, so that memory does not grow with the number of connections.
const SMALL_REQUEST_BYTES: usize = 64 << 10;
const LARGE_REQUESTS_MAX: usize = 4;

/// A plaintext or TLS connection.
trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// State shared by all connections.
pub(super) struct Port {
    service: Service,
    authentication: Authentication,
    large_requests: Semaphore,
    pub(super) rejections: RejectionLog,
}

impl Port {
    pub(super) fn new(service: Service, authentication: Authentication) -> Self {
        Self {
            service,
            authentication,
            large_requests: Semaphore::new(LARGE_REQUESTS_MAX),
            rejections: RejectionLog::new("the Kafka listener"),
        }
    }

    /// Serves a connection until it fails or the node stops.
    pub(super) async fn serve(
        &self,
        socket: TcpStream,
        address: IpAddr,
        activity: &Arc<Activity>,
        mut stop: watch::Receiver<bool>,
    ) -> io::Result<()> {
        socket.set_nodelay(true)?;
        let (stream, certificate) = tokio::select! {
            secured = timeout(TRANSFER_TIMEOUT, self.secure(socket)) => secured??,
            () = wait_for_stop(&mut stop) => return Ok(()),
        };
        let (mut stream, address) = (BufReader::new(stream), address.to_canonical());
        let mut session = Session::new(&self.authentication.mechanisms, certificate);
        let login = Login {
            gate: &self.authentication.gate,
            kafka: &self.service.kafka,
            address,
        };
        let login_deadline = Instant::now() + LOGIN_TIMEOUT;
        loop {
            let deadline = (!session.is_authenticated()).then_some(login_deadline);
            let (frame, permit) = tokio::select! {
                read = self.read(&mut stream, deadline) => read?,
                () = wait_for_stop(&mut stop) => return Ok(()),
            };
            let request = Request::decode(frame).map_err(io::Error::other)?;
            let step = session.step(&request, &login).map_err(io::Error::other)?;
            // Until it has authenticated, a connection does not count as active, so it is among the
            // first to be evicted.
            let _in_flight = session.is_authenticated().then(|| {
                activity.protect();
                InFlight::new(Arc::clone(activity))
            });
            let response = match step {
                Step::Serve => {
                    let principal = session.principal().to_owned();
                    let client = Client { principal, address };
                    // A fetch may wait for seconds and changes nothing, so it does not delay a
                    // shutdown.
                    let is_fetch = matches!(request.body, Body::Fetch(_));
                    tokio::select! {
                        response = self.service.respond(request, &client) => {
                            response.map_err(io::Error::other)?
                        }
                        () = wait_for_stop(&mut stop), if is_fetch => return Ok(()),
                    }
                }
                Step::Respond(response) => response,
                Step::Close { response, reason } => {
                    if let Some(response) = response {
                        send(&mut stream, &response, deadline).await;
                    }
                    return Err(io::Error::other(reason));
                }
            };
            drop(permit);
            // A broker that gave up on its request is not worth a warning.
            if !send(&mut stream, &response, deadline).await {
                return Ok(());
            }
        }
    }

    /// Reads the next request. Only a client that is not authenticated has a `login_deadline`.
    async fn read(
        &self,
        stream: &mut (impl AsyncRead + Unpin),
        login_deadline: Option<Instant>,
    ) -> io::Result<(Bytes, Option<SemaphorePermit<'_>>)> {
        match login_deadline {
            Some(deadline) => Ok((read_login_frame(stream, deadline).await?, None)),
            None => read_frame(stream, &self.large_requests).await,
        }
    }

    /// Detects the protocol from the first byte. No valid length starts like TLS or HTTP. Returns
    /// the stream, and the principal of the client's certificate if there is one.
    async fn secure(&self, socket: TcpStream) -> io::Result<(Box<dyn Stream>, Option<String>)> {
        let mut first = [0];
        if socket.peek(&mut first).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        match (&self.authentication.tls, first[0] == HANDSHAKE) {
            (Some(tls), true) => {
                let handshake = TlsAcceptor::from(tls.server_config()).accept(socket);
                let stream = Box::pin(handshake).await?;
                let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
                let principal = chain.first().map(principal_of).transpose()?;
                Ok((Box::new(stream), principal))
            }
            (None, true) => Err(io::Error::other(
                "the client uses TLS, but `tls.kafka.mode` is `disabled`",
            )),
            (_, false) if first[0].is_ascii_uppercase() => Err(io::Error::other(
                "the client uses HTTP; send REST requests to `server.port` instead",
            )),
            (Some(tls), false) if tls.config.is_required => Err(io::Error::other(
                "the client uses plaintext, but `tls.kafka.mode` is `required`; map the controller \
                 listener to SSL or SASL_SSL in the broker's `listener.security.protocol.map`",
            )),
            (_, false) => Ok((Box::new(socket), None)),
        }
    }
}

/// Returns whether the response was sent in time.
async fn send(
    stream: &mut (impl AsyncWrite + Unpin),
    response: &[u8],
    login_deadline: Option<Instant>,
) -> bool {
    let deadline = login_deadline.unwrap_or_else(|| Instant::now() + TRANSFER_TIMEOUT);
    let sent = async {
        stream.write_all(response).await?;
        stream.flush().await
    };
    matches!(timeout_at(deadline, sent).await, Ok(Ok(())))
}

/// Reads a request of a client that is not authenticated.
async fn read_login_frame(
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
    async fn unauthenticated_client_has_a_small_limit_and_a_deadline() {
        let read = async |length: usize, deadline: Instant| {
            let bytes = framed(length);
            read_login_frame(&mut &bytes[..], deadline).await
        };
        let later = Instant::now() + IDLE_TIMEOUT;
        assert!(read(LOGIN_REQUEST_BYTES_MAX, later).await.is_ok());
        let error = read(LOGIN_REQUEST_BYTES_MAX + 1, later).await.unwrap_err();
        assert!(error.to_string().contains("before authentication"));
        let late = read(1, Instant::now()).await.unwrap_err();
        assert_eq!(late.kind(), io::ErrorKind::TimedOut);

        let (_silent, mut stream) = tokio::io::duplex(8);
        let soon = Instant::now() + Duration::from_millis(10);
        let stalled = read_login_frame(&mut stream, soon).await.unwrap_err();
        assert_eq!(stalled.kind(), io::ErrorKind::TimedOut);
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
