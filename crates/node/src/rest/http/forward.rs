//! Takes a request to the REST interface of another node, as it came, and brings its answer back.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use dmq_api::rest::header::FORWARDED_BY;
use dmq_metadata::NodeId;
use dmq_replica::RequestError;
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
use super::tls::HttpTls;
use crate::rest::error::ApiError;

/// A connection is made within this time, or the next address is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A silent connection is probed this often, and closed after two probes without an answer.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const KEEPALIVE_RETRIES: u32 = 2;
/// A connection is closed if sent data is not confirmed within this time.
const UNCONFIRMED_MAX: Duration = Duration::from_secs(3);
/// Idle connections are closed well before the other node closes them.
const POOL_IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Bytes of bodies that are held for another node to take, all together.
const HELD_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Headers that speak of one connection only (RFC 9110, 7.6.1), and `Expect`, which was answered here.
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

/// The way of a node to the REST interfaces of the others.
#[derive(Clone)]
pub struct Forwarding {
    /// Where the REST interface of a node is reached, the best way first.
    pub addresses: Arc<dyn Fn(NodeId) -> Vec<String> + Send + Sync>,
    /// The port at which requests are passed on to the controller, if there is one.
    pub controller_port: Option<u16>,
    /// How long a request waits there for a controller.
    pub election: Duration,
}

/// A request that was read to its end, so that it can be sent again.
#[derive(Clone)]
pub(in crate::rest) struct Whole {
    pub(in crate::rest) parts: Parts,
    pub(in crate::rest) body: Bytes,
}

impl Whole {
    /// The request for a handler of this node.
    pub(in crate::rest) fn request(&self) -> Request {
        Request::from_parts(self.parts.clone(), Body::from(self.body.clone()))
    }
}

/// What became of a request to another node.
pub(in crate::rest) enum Sent {
    /// The other node answered; its answer may still be on its way.
    Answered(Response),
    /// It was certainly not sent, for this reason.
    Not(String),
    /// It was sent, at least in part, and no answer came, for this reason.
    Unanswered(String),
}

/// Sends requests to other nodes over connections that are kept.
pub(in crate::rest) struct Forwarder {
    forwarding: Forwarding,
    http: Client<Connector, Full<Bytes>>,
    held: Semaphore,
}

impl Forwarder {
    pub(in crate::rest) fn new(forwarding: Forwarding, tls: HttpTls) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
        connector.set_nodelay(true);
        connector.set_keepalive(Some(KEEPALIVE_INTERVAL));
        connector.set_keepalive_interval(Some(KEEPALIVE_INTERVAL));
        connector.set_keepalive_retries(Some(KEEPALIVE_RETRIES));
        connector.set_tcp_user_timeout(Some(UNCONFIRMED_MAX));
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
            held: Semaphore::new(HELD_BYTES_MAX),
        }
    }

    /// The port at which this node passes requests on to the controller.
    pub(in crate::rest) fn controller_port(&self) -> Option<u16> {
        self.forwarding.controller_port
    }

    /// How long a request waits for a controller.
    pub(in crate::rest) fn election(&self) -> Duration {
        self.forwarding.election
    }

    /// Room for a body that is held until another node has taken it.
    pub(super) fn hold(&self, body: &Bytes) -> Result<SemaphorePermit<'_>, ApiError> {
        let bytes = u32::try_from(body.len()).unwrap_or(u32::MAX);
        let full = |_| ApiError::from(RequestError::Overloaded);
        self.held.try_acquire_many(bytes).map_err(full)
    }

    /// Sends a request to node `to` on behalf of node `by`, and answers with the head of its answer.
    pub(in crate::rest) async fn send(&self, by: NodeId, to: NodeId, request: &Whole) -> Sent {
        let mut reason = format!("the address of node {to} is not known");
        for address in (self.forwarding.addresses)(to) {
            let Some(request) = addressed(request, &address, by) else {
                reason = format!("{address} is no address of a REST port");
                continue;
            };
            match self.http.request(request).await {
                Ok(answer) => {
                    let mut answer = answer.map(Body::new);
                    drop_hop_by_hop(answer.headers_mut());
                    return Sent::Answered(answer);
                }
                Err(error) if error.is_connect() => {
                    let address = address.trim_start_matches("http://");
                    let cause = std::error::Error::source(&error).unwrap_or(&error);
                    reason = format!("node {to} cannot be reached at {address}: {cause}");
                }
                Err(error) => {
                    tracing::debug!(%error, address, "no answer to a request that was passed on");
                    return Sent::Unanswered(format!("node {to} at {address} did not answer"));
                }
            }
        }
        Sent::Not(reason)
    }
}

/// The request as it goes to `http://host:port`; `None` if that is something else. The connector decides about TLS.
fn addressed(request: &Whole, address: &str, by: NodeId) -> Option<http::Request<Full<Bytes>>> {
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

    fn whole(headers: &[(&str, &str)]) -> Whole {
        let mut request = http::Request::builder().method("PUT").uri("/a%20b?c=d&c=e");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let (parts, ()) = request.body(()).unwrap().into_parts();
        Whole {
            parts,
            body: Bytes::from_static(b"body"),
        }
    }

    #[test]
    fn a_request_goes_on_as_it_came_but_for_what_speaks_of_its_connection() {
        let request = whole(&[
            ("host", "meta"),
            ("authorization", "Bearer t"),
            ("connection", "keep-alive, X-Mine"),
            ("x-mine", "1"),
            ("transfer-encoding", "chunked"),
            ("expect", "100-continue"),
            (FORWARDED_BY, "9"),
        ]);
        let sent = addressed(&request, "http://meta-0.meta:8080", NodeId(2)).unwrap();
        assert_eq!(sent.method(), "PUT");
        assert_eq!(sent.uri(), "http://meta-0.meta:8080/a%20b?c=d&c=e");
        let mut headers: Vec<(&str, &[u8])> = sent
            .headers()
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_bytes()))
            .collect();
        headers.sort_unstable();
        let expected: [(&str, &[u8]); 3] = [
            ("authorization", b"Bearer t"),
            ("host", b"meta"),
            (FORWARDED_BY, b"2"),
        ];
        assert_eq!(headers, expected);
    }

    #[test]
    fn only_plain_http_is_an_address() {
        for address in ["https://meta.example", "meta:8080", "", "http://"] {
            assert!(
                addressed(&whole(&[]), address, NodeId(2)).is_none(),
                "{address}"
            );
        }
    }
}
