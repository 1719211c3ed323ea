//! Forwards requests to the REST API of another node and relays the responses.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use dmq_api::rest::header::FORWARDED_BY;
use dmq_metadata::NodeId;
use dmq_replica::RequestError;
use dmq_runtime::tls::HttpTls;
use http::header::{self, HeaderName};
use http::request::Parts;
use http::uri::{Authority, Scheme};
use http::{HeaderMap, HeaderValue, Uri, Version};
use http_body_util::Full;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::connector::Connector;
use crate::error::ApiError;

/// If connecting takes longer than this, the next address is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// An idle connection is probed at this interval and closed after two unanswered probes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const KEEPALIVE_RETRIES: u32 = 2;
/// The connection is closed if sent data remains unacknowledged for this long. Only Linux has this
/// socket option.
#[cfg(target_os = "linux")]
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(3);
/// Well below the other node's idle timeout.
const POOL_IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum total size of the request bodies buffered for forwarding.
const BUFFERED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Hop-by-hop headers (RFC 9110, 7.6.1), plus `Expect`, which this node has already handled.
const HOP_BY_HOP: [HeaderName; 9] = [
    header::CONNECTION,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
    header::PROXY_AUTHORIZATION,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
    header::EXPECT,
];

/// Settings for forwarding requests to other nodes.
#[derive(Clone)]
pub struct Forwarding {
    /// Returns the REST URLs of a node, in order of preference.
    pub addresses: Arc<dyn Fn(NodeId) -> Vec<String> + Send + Sync>,
    /// The port that forwards requests to the controller, if enabled.
    pub controller_port: Option<u16>,
    /// How long a request on the controller port waits for a controller to be elected.
    pub election: Duration,
}

/// A fully buffered request, which can be sent more than once.
#[derive(Clone)]
pub(crate) struct BufferedRequest {
    pub(crate) parts: Parts,
    pub(crate) body: Bytes,
}

impl BufferedRequest {
    /// Rebuilds the request for a local handler.
    pub(crate) fn request(&self) -> Request {
        Request::from_parts(self.parts.clone(), Body::from(self.body.clone()))
    }
}

/// Marks a request whose body an outer layer has already reserved space for.
#[derive(Clone)]
struct Held;

/// The outcome of forwarding a request.
pub(crate) enum ForwardOutcome {
    /// The other node responded. The body may still be streaming.
    Answered(Response),
    /// The request was definitely not sent.
    Not(String),
    /// The request was at least partly sent, but no response arrived.
    Unanswered(String),
}

/// Forwards requests to other nodes over pooled connections.
pub(crate) struct Forwarder {
    forwarding: Forwarding,
    http: Client<Connector, Full<Bytes>>,
    held: Semaphore,
}

impl Forwarder {
    pub(crate) fn new(forwarding: Forwarding, tls: HttpTls) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
        connector.set_nodelay(true);
        connector.set_keepalive(Some(KEEPALIVE_INTERVAL));
        connector.set_keepalive_interval(Some(KEEPALIVE_INTERVAL));
        connector.set_keepalive_retries(Some(KEEPALIVE_RETRIES));
        #[cfg(target_os = "linux")]
        connector.set_tcp_user_timeout(Some(TCP_USER_TIMEOUT));
        let http = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(POOL_IDLE_TIMEOUT)
            .build(Connector {
                tcp: connector,
                tls,
            });
        Self {
            forwarding,
            http,
            held: Semaphore::new(BUFFERED_BYTES_MAX),
        }
    }

    pub(crate) fn controller_port(&self) -> Option<u16> {
        self.forwarding.controller_port
    }

    /// Returns how long a request may wait for a controller to be elected.
    pub(crate) fn election(&self) -> Duration {
        self.forwarding.election
    }

    /// Reserves buffer space for `body`, or fails if the node is overloaded.
    pub(super) fn hold(
        &self,
        parts: &mut Parts,
        body: &Bytes,
    ) -> Result<SemaphorePermit<'_>, ApiError> {
        // One plan of any size fits, and leaves room for ordinary requests.
        let bytes = body.len().min(BUFFERED_BYTES_MAX / 4 * 3);
        let is_held = parts.extensions.insert(Held).is_some();
        let bytes = u32::try_from(if is_held { 0 } else { bytes }).unwrap_or(u32::MAX);
        let full = |_| ApiError::from(RequestError::Overloaded);
        self.held.try_acquire_many(bytes).map_err(full)
    }

    /// Forwards a request from node `by` to node `to`, and returns once the response headers
    /// arrive.
    pub(crate) async fn send(
        &self,
        by: NodeId,
        to: NodeId,
        request: &BufferedRequest,
    ) -> ForwardOutcome {
        let mut reason = format!("the address of node {to} is unknown");
        for address in (self.forwarding.addresses)(to) {
            let Some(request) = outgoing_request(request, &address, by) else {
                reason = format!("{address} is not a valid REST URL");
                continue;
            };
            match self.http.request(request).await {
                Ok(response) => {
                    let mut response = response.map(Body::new);
                    drop_hop_by_hop(response.headers_mut());
                    return ForwardOutcome::Answered(response);
                }
                Err(error) if error.is_connect() => {
                    let address = address.trim_start_matches("http://");
                    let cause = std::error::Error::source(&error).unwrap_or(&error);
                    reason = format!("failed to connect to node {to} at {address}: {cause}");
                }
                Err(error) => {
                    tracing::debug!(%error, address, "no response to a forwarded request");
                    return ForwardOutcome::Unanswered(format!(
                        "no response from node {to} at {address}"
                    ));
                }
            }
        }
        ForwardOutcome::Not(reason)
    }
}

/// Builds the outgoing request, or returns `None` if `address` is not `http://host:port`. The
/// connector decides whether to use TLS.
fn outgoing_request(
    request: &BufferedRequest,
    address: &str,
    by: NodeId,
) -> Option<http::Request<Full<Bytes>>> {
    let address: Uri = address.parse().ok()?;
    if address.scheme() != Some(&Scheme::HTTP) {
        return None;
    }
    let authority: Authority = address.into_parts().authority?;
    let mut uri = request.parts.uri.clone().into_parts();
    uri.scheme = Some(Scheme::HTTP);
    uri.authority = Some(authority);
    let mut sent = http::Request::new(Full::new(request.body.clone()));
    *sent.method_mut() = request.parts.method.clone();
    *sent.uri_mut() = Uri::from_parts(uri).ok()?;
    *sent.version_mut() = Version::HTTP_11;
    *sent.headers_mut() = request.parts.headers.clone();
    drop_hop_by_hop(sent.headers_mut());
    // This node has checked both, and the other may not know the host that the client named.
    sent.headers_mut().remove(header::HOST);
    sent.headers_mut().remove(header::ORIGIN);
    sent.headers_mut().insert(FORWARDED_BY, by.0.into());
    Some(sent)
}

fn drop_hop_by_hop(headers: &mut HeaderMap) {
    let named: Vec<HeaderName> = headers
        .get_all(header::CONNECTION)
        .iter()
        .filter_map(|value: &HeaderValue| value.to_str().ok())
        .flat_map(|names| names.split(','))
        .filter_map(|name| name.trim().parse().ok())
        .collect();
    for name in named.iter().chain(&HOP_BY_HOP) {
        headers.remove(name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn buffered(headers: &[(&str, &str)]) -> BufferedRequest {
        let mut request = http::Request::builder().method("PUT").uri("/a%20b?c=d&c=e");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let (parts, ()) = request.body(()).unwrap().into_parts();
        BufferedRequest {
            parts,
            body: Bytes::from_static(b"body"),
        }
    }

    #[test]
    fn forwarding_preserves_the_request_except_headers_for_this_node() {
        let request = buffered(&[
            ("host", "meta"),
            ("origin", "http://meta"),
            ("authorization", "Bearer t"),
            ("connection", "keep-alive, X-Mine"),
            ("x-mine", "1"),
            ("transfer-encoding", "chunked"),
            ("expect", "100-continue"),
            (FORWARDED_BY, "9"),
        ]);
        let sent = outgoing_request(&request, "http://meta-0.meta:8080", NodeId(2)).unwrap();
        assert_eq!(sent.method(), "PUT");
        assert_eq!(sent.uri(), "http://meta-0.meta:8080/a%20b?c=d&c=e");
        let mut headers: Vec<(&str, &[u8])> = sent
            .headers()
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_bytes()))
            .collect();
        headers.sort_unstable();
        let expected: [(&str, &[u8]); 2] = [("authorization", b"Bearer t"), (FORWARDED_BY, b"2")];
        assert_eq!(headers, expected);
    }

    #[test]
    fn one_huge_body_fits_however_many_layers_hold_it() {
        let forwarding = Forwarding {
            addresses: Arc::new(|_| Vec::new()),
            controller_port: None,
            election: Duration::ZERO,
        };
        let forwarder = Forwarder::new(forwarding, dmq_runtime::tls::NodeTls::default().server);
        let (mut parts, body) = (
            buffered(&[]).parts,
            Bytes::from(vec![0; BUFFERED_BYTES_MAX + 1]),
        );
        let _outer = forwarder.hold(&mut parts, &body).unwrap();
        assert!(forwarder.hold(&mut parts, &body).is_ok());
        assert!(forwarder.hold(&mut buffered(&[]).parts, &body).is_err());
    }

    #[test]
    fn address_must_be_an_http_url() {
        for address in ["https://meta.example", "meta:8080", "", "http://"] {
            assert!(
                outgoing_request(&buffered(&[]), address, NodeId(2)).is_none(),
                "{address}"
            );
        }
    }
}
