//! The HTTP accept loop, with connection and request limits and graceful shutdown.

use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use dmq_api::status::Code;
use dmq_runtime::handle::Handle;
use dmq_runtime::net::connection_limit::{Activity, InFlight, Slots};
use dmq_runtime::net::listener::Listener;
use dmq_runtime::net::rejection_log::RejectionLog;
use dmq_runtime::tls::HttpTls;
use futures::FutureExt;
use http::header::CONNECTION;
use http::{HeaderValue, Request};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tower::ServiceExt;

use super::write_timeout::WriteTimeout;
use crate::Surface;
use crate::auth::PeerAddr;
use crate::error::ApiError;
use crate::state::App;

/// Maximum concurrent connections. Beyond this, a new connection evicts an existing one. At 16 KiB
/// each, they use at most 256 MiB.
const CONNECTIONS_MAX: usize = 16_384;
/// The connection limit never drops below this, however low the open file limit is.
const CONNECTIONS_MIN: usize = 16;
/// Maximum concurrent connections on the management port, which only serves probes and scrapers.
const MANAGEMENT_CONNECTIONS_MAX: usize = 64;
/// File descriptors reserved for the log, snapshots, the database, peers and the management port.
/// The process exits if the log cannot open its next segment.
const RESERVED_FILES: u64 = 256;
const URI_BYTES_MAX: usize = 8 * 1024;
/// Maximum combined size of all header names and values.
const HEADER_BYTES_MAX: usize = 16 * 1024;
const HEADERS_MAX: usize = 64;
/// Hyper's limit on the request head. It exceeds the limits above so that their errors apply
/// first, because hyper's responses have no body.
const HEAD_BUFFER_BYTES_MAX: usize = 64 * 1024;
/// How long in-flight requests have to complete during shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// The reason logged when a connection is evicted.
const EVICTED: &str = "the port is at its connection limit, and this connection was the least \
    recently active; look for a client that leaks connections";

/// Returns the connection limit for `surface`, given the process's open file limit.
///
/// If `shared` is set, the REST port and the controller port split the file descriptors. Each
/// connection to the controller port may need a second one for forwarding.
pub(crate) fn connections_max(surface: Surface, open_files: u64, shared: bool) -> usize {
    let left = open_files.saturating_sub(RESERVED_FILES);
    let part = match surface {
        Surface::Management => return MANAGEMENT_CONNECTIONS_MAX,
        Surface::Controller => left / 4,
        Surface::Full | Surface::Api if shared => left / 2,
        Surface::Full | Surface::Api => left,
    };
    usize::try_from(part)
        .unwrap_or(usize::MAX)
        .clamp(CONNECTIONS_MIN, CONNECTIONS_MAX)
}

/// State shared by all connections of a listener.
#[derive(Clone)]
pub(crate) struct Shared {
    pub(crate) router: Router,
    pub(crate) surface: Surface,
    pub(crate) app: App,
    /// Timeout for idle connections and for reading request headers. Hyper uses one timer for both,
    /// which runs from the end of one request to the last header of the next. At the connection
    /// limit, idle and slow clients are evicted sooner.
    pub(crate) idle_timeout: Duration,
    pub(crate) tls: HttpTls,
    /// Logs rejected connections.
    pub(crate) rejections: Arc<RejectionLog>,
    /// Number of open connections.
    pub(crate) open: Arc<AtomicUsize>,
}

/// Serves up to `limit` concurrent connections until `stop` becomes true or its sender is dropped,
/// then drains in-flight requests.
pub(crate) async fn serve(
    listener: Listener,
    shared: Shared,
    limit: usize,
    mut stop: watch::Receiver<bool>,
) {
    let mut slots = Slots::new(limit);
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = slots.accept(&listener, &mut connections) => accepted,
            () = wait_for_stop(&mut stop) => break,
        };
        let (stream, peer, slot) = accepted;
        let (shared, stop) = (shared.clone(), stop.clone());
        connections.spawn(async move {
            let _counted = ConnectionGuard::new(Arc::clone(&shared.open));
            let (activity, rejections) =
                (Arc::clone(slot.activity()), Arc::clone(&shared.rejections));
            tokio::select! {
                () = connection(stream, peer, activity, shared, stop) => {}
                () = poll_fn(|context| slot.poll_evicted(context)) => {
                    rejections.record(peer.ip(), &io::Error::other(EVICTED));
                }
            }
        });
    }
    drop(listener);
    let drained = async { while connections.join_next().await.is_some() {} };
    if tokio::time::timeout(DRAIN_TIMEOUT, drained).await.is_err() {
        tracing::warn!(
            left = connections.len(),
            "timed out draining requests; closing the remaining connections"
        );
    }
}

/// Waits until `stop` is true or its sender is dropped.
pub(crate) async fn wait_for_stop(stop: &mut watch::Receiver<bool>) {
    // A dropped sender also means shutdown.
    let _ = stop.wait_for(|stop| *stop).await;
}

/// Counts a connection as open until dropped.
struct ConnectionGuard(Arc<AtomicUsize>);

impl ConnectionGuard {
    fn new(open: Arc<AtomicUsize>) -> Self {
        open.fetch_add(1, Ordering::Relaxed);
        Self(open)
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

async fn connection(
    stream: TcpStream,
    peer: SocketAddr,
    activity: Arc<Activity>,
    shared: Shared,
    mut stop: watch::Receiver<bool>,
) {
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, %peer, "failed to set TCP_NODELAY");
    }
    let (close_policy, idle_timeout) = (Arc::new(ClosePolicy::new(&shared)), shared.idle_timeout);
    let accepted = tokio::select! {
        accepted = super::tls::accept(&shared.tls, stream, idle_timeout) => accepted,
        () = wait_for_stop(&mut stop) => return,
    };
    let (stream, certificate) = match accepted {
        Ok(accepted) => accepted,
        Err(error) => return shared.rejections.record(peer.ip(), &error),
    };
    // Only complete request heads and written bytes count as activity, so a client cannot avoid
    // eviction by sending slowly.
    let wire = WriteTimeout::new(stream, idle_timeout, Arc::clone(&activity));
    let service = service_fn(move |mut request: Request<Incoming>| {
        let in_flight = InFlight::new(Arc::clone(&activity));
        request.extensions_mut().insert(Arc::clone(&activity));
        if let Some(certificate) = &certificate {
            request.extensions_mut().insert(certificate.clone());
        }
        let (close_policy, handling) = (
            Arc::clone(&close_policy),
            respond(shared.router.clone(), shared.app.clone(), peer, request),
        );
        async move {
            let response = handling.await;
            response.map(|response| hold_until_sent(in_flight, close_policy.mark(response)))
        }
    });
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(idle_timeout)
        .max_buf_size(HEAD_BUFFER_BYTES_MAX)
        .writev(false);
    let mut serving = pin!(builder.serve_connection(TokioIo::new(wire), service));
    let ended = tokio::select! {
        ended = serving.as_mut() => ended,
        () = wait_for_stop(&mut stop) => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, %peer, "connection closed with an error");
    }
}

/// Keeps a request counted as in flight until its response body is dropped, which covers the whole
/// of a streamed response.
fn hold_until_sent(in_flight: InFlight, response: Response) -> Response {
    response.map(|body| {
        Body::new(body.map_err(move |error| {
            let _ = &in_flight;
            error
        }))
    })
}

/// Adds `Connection: close` to the next response once the node is shutting down or has lost
/// leadership, so that the client reconnects to another node.
struct ClosePolicy {
    handle: Handle,
    surface: Surface,
    led: AtomicBool,
}

impl ClosePolicy {
    fn new(shared: &Shared) -> Self {
        Self {
            handle: shared.app.handle.clone(),
            surface: shared.surface,
            led: AtomicBool::new(shared.app.handle.status().is_leader()),
        }
    }

    fn mark(&self, mut answer: Response) -> Response {
        let status = self.handle.status();
        let led = self.led.fetch_or(status.is_leader(), Ordering::Relaxed);
        let lost = led && !status.is_leader() && self.surface != Surface::Controller;
        if lost || status.stopping {
            let close = HeaderValue::from_static("close");
            answer.headers_mut().insert(CONNECTION, close);
        }
        answer
    }
}

/// Handles one request. A panic in a handler fails only that request, not the connection or the
/// process.
async fn respond(
    router: Router,
    app: App,
    peer: SocketAddr,
    mut request: Request<Incoming>,
) -> Result<Response, Infallible> {
    if let Err(error) = within_limits(&request) {
        // Do not accept further requests on a connection that exceeded the limits.
        let close = HeaderValue::from_static("close");
        return Ok(error.with_header("connection", close).into_response());
    }
    if let Err(error) = app.gate.check_site(&request, peer) {
        return Ok(ApiError::from(error).into_response());
    }
    request.extensions_mut().insert(PeerAddr(peer));
    let (method, uri) = (request.method().clone(), request.uri().clone());
    let handling = AssertUnwindSafe(router.oneshot(request.map(Body::new)));
    match handling.catch_unwind().await {
        Ok(Ok(response)) => Ok(response),
        Ok(Err(never)) => match never {},
        Err(_) => {
            tracing::error!(%method, %uri, "request handler panicked");
            let detail =
                "internal error while handling the request; see the server log for details";
            Ok(ApiError::new(Code::Internal, detail).into_response())
        }
    }
}

fn within_limits<B>(request: &Request<B>) -> Result<(), ApiError> {
    let uri = request.uri();
    let uri_length = uri
        .path_and_query()
        .map_or(0, |target| target.as_str().len());
    if uri_length > URI_BYTES_MAX {
        let detail = format!("the URI is {uri_length} bytes long; the limit is {URI_BYTES_MAX}");
        return Err(ApiError::new(Code::UriTooLong, detail));
    }
    let headers = request.headers();
    let bytes: usize = headers
        .iter()
        .map(|(name, value)| name.as_str().len() + value.len())
        .sum();
    if headers.len() > HEADERS_MAX || bytes > HEADER_BYTES_MAX {
        let detail = format!(
            "the request has {} headers totalling {bytes} bytes; the limit is {HEADERS_MAX} \
             headers and {HEADER_BYTES_MAX} bytes",
            headers.len(),
        );
        return Err(ApiError::new(Code::HeadersTooLarge, detail));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_limit_reserves_file_descriptors_for_the_log() {
        let alone = |surface, files| connections_max(surface, files, false);
        assert_eq!(alone(Surface::Full, 1_024), 768);
        assert_eq!(alone(Surface::Api, 1 << 20), CONNECTIONS_MAX);
        assert_eq!(alone(Surface::Api, u64::MAX), CONNECTIONS_MAX);
        assert_eq!(alone(Surface::Full, 64), CONNECTIONS_MIN);
        let shared = |surface| connections_max(surface, 1_024, true);
        let all = shared(Surface::Api) + 2 * shared(Surface::Controller);
        assert_eq!(all, 768);
        let management = alone(Surface::Management, 1 << 20);
        assert!((management as u64) < RESERVED_FILES);
    }
}
