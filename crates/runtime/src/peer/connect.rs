//! Connects to a peer. Every attempt resolves the host name again, and falls back to the IP address
//! that the peer last connected from.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::time::Duration;

use dmq_raft::NodeId;
use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint};
use tower::{ServiceExt, service_fn};

use super::connection_log::LinkError;
use super::proto::raft_client::RaftClient;
use super::socket::Socket;
use super::tls::PeerTls;
use super::{CONNECT_TIMEOUT, KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT, MESSAGE_BYTES_MAX};

/// Head start that the configured address gets before the fallback is tried as well.
const FALLBACK_DELAY: Duration = Duration::from_millis(100);

/// A peer to connect to.
#[derive(Clone)]
pub(super) struct Target {
    /// The node that the certificate must name, if TLS is used.
    pub(super) node: NodeId,
    /// In `host:port` form.
    pub(super) address: String,
    pub(super) tls: PeerTls,
}

/// Opens a `Raft` client on a channel of its own.
pub(super) async fn dial(target: &Target) -> Result<RaftClient<Channel>, LinkError> {
    open_channel(target).await.map(raft_client)
}

pub(super) fn raft_client(channel: Channel) -> RaftClient<Channel> {
    RaftClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

/// Opens a gRPC channel. DNS results, including failed lookups, are not cached between attempts.
pub(super) async fn open_channel(target: &Target) -> Result<Channel, LinkError> {
    let endpoint = Endpoint::from_shared(format!("http://{}", target.address))
        .map_err(|error| LinkError::Connect(error.to_string()))?
        .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true);
    let target = target.clone();
    let connector = service_fn(move |_: Uri| {
        let target = target.clone();
        async move { connect(&target).await.map(TokioIo::new) }
    });
    endpoint
        .connect_with_connector(connector)
        .await
        .map_err(|error| cannot_connect(&error))
}

/// Opens a TLS connection, or a plaintext one if both sides allow it.
async fn connect(target: &Target) -> Result<Socket, LinkError> {
    let socket = connect_tcp(&target.address).await?;
    match target.tls.call(socket, target.node).await? {
        Some(socket) => Ok(socket),
        None => connect_tcp(&target.address).await.map(Socket::plain),
    }
}

async fn connect_tcp(authority: &str) -> Result<TcpStream, LinkError> {
    let address = Uri::try_from(format!("http://{authority}"))
        .map_err(|error| LinkError::Connect(error.to_string()))?;
    let mut connector = HttpConnector::new();
    connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
    connector.set_nodelay(true);
    match connector.oneshot(address).await {
        Ok(socket) => Ok(socket.into_inner()),
        Err(error) => Err(cannot_connect(&error)),
    }
}

/// Combines the peer's source IP with the port of its configured address. Returns `None` if the
/// source is unknown, a loopback address or the same as the configured address.
pub(super) fn fallback(authority: &str, source: Option<IpAddr>) -> Option<String> {
    let source = source.filter(|source| !source.is_loopback())?;
    let port = authority.rsplit_once(':')?.1.parse().ok()?;
    let address = SocketAddr::new(source, port).to_string();
    (address != authority).then_some(address)
}

/// Returns the first successful result. `second` starts once `first` has failed or exceeded
/// [`FALLBACK_DELAY`]. If both fail, returns the error from `first`, because that is the one a user
/// can act on.
pub(super) async fn first_of<T, E>(
    first: impl Future<Output = Result<T, E>>,
    second: Option<impl Future<Output = Result<T, E>>>,
) -> Result<T, E> {
    let Some(second) = second else {
        return first.await;
    };
    let (mut first, mut second) = (pin!(first), pin!(second));
    match tokio::time::timeout(FALLBACK_DELAY, &mut first).await {
        Ok(Ok(found)) => return Ok(found),
        Ok(Err(error)) => return second.await.map_err(|_| error),
        Err(_) => {}
    }
    tokio::select! {
        result = &mut first => match result {
            Ok(found) => Ok(found),
            Err(error) => second.await.map_err(|_| error),
        },
        result = &mut second => match result {
            Ok(found) => Ok(found),
            Err(_) => first.await,
        },
    }
}

/// Returns the root cause of a gRPC error. Details such as a rejected TLS certificate are otherwise
/// hidden behind "transport error".
fn root_cause(status: &tonic::Status) -> String {
    let mut cause = status.source();
    let mut text = status.message().to_owned();
    while let Some(error) = cause {
        text = error.to_string();
        cause = error.source();
    }
    text
}

/// Classifies a connect error by its root cause, to distinguish a refused connection from an
/// unreachable host.
fn cannot_connect(error: &(dyn Error + 'static)) -> LinkError {
    if let Some(known) = error.downcast_ref::<LinkError>() {
        return known.clone();
    }
    if let Some(cause) = error.source() {
        return cannot_connect(cause);
    }
    let reason = error.to_string();
    match error.downcast_ref::<io::Error>() {
        Some(error) if error.kind() == ErrorKind::ConnectionRefused => LinkError::Closed(reason),
        _ => LinkError::Connect(reason),
    }
}

/// Awaits a gRPC call for up to [`CONNECT_TIMEOUT`].
pub(super) async fn within<T>(
    call: impl Future<Output = Result<T, tonic::Status>>,
) -> Result<T, LinkError> {
    match tokio::time::timeout(CONNECT_TIMEOUT, call).await {
        Err(_) => Err(LinkError::Timeout(CONNECT_TIMEOUT)),
        Ok(Ok(response)) => Ok(response),
        Ok(Err(status)) if status.code() == tonic::Code::FailedPrecondition => {
            Err(LinkError::Rejected(status.message().to_owned()))
        }
        Ok(Err(status)) => Err(LinkError::Broken(root_cause(&status))),
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    type Outcome = Result<u32, &'static str>;

    #[test]
    fn fallback_address_is_used_only_if_it_differs_and_is_not_loopback() {
        let source = |text: &str| Some(text.parse().unwrap());
        let fallback = |authority: &str, text: &str| fallback(authority, source(text));
        assert_eq!(
            fallback("meta-0.meta:9093", "10.1.2.3").as_deref(),
            Some("10.1.2.3:9093")
        );
        assert_eq!(
            fallback("meta-0.meta:9093", "fd00::3").as_deref(),
            Some("[fd00::3]:9093")
        );
        assert_eq!(fallback("10.1.2.3:9093", "10.1.2.3"), None);
        assert_eq!(fallback("localhost:9093", "127.0.0.1"), None);
        assert_eq!(super::fallback("meta-0.meta:9093", None), None);
    }

    #[tokio::test]
    async fn fallback_is_used_when_the_first_attempt_is_slow_or_fails() {
        let ok = |n: u32| ready(Outcome::Ok(n));
        let failed = |e: &'static str| ready(Outcome::Err(e));
        assert_eq!(first_of(ok(1), Some(pending())).await, Ok(1));
        assert_eq!(first_of(failed("no"), Some(ok(2))).await, Ok(2));
        assert_eq!(first_of(pending(), Some(ok(2))).await, Ok(2));
        assert_eq!(
            first_of(failed("no"), None::<std::future::Ready<Outcome>>).await,
            Err("no")
        );
        assert_eq!(
            first_of(failed("no"), Some(failed("neither"))).await,
            Err("no")
        );
        let slow = async {
            tokio::time::sleep(FALLBACK_DELAY * 2).await;
            Outcome::Ok(1)
        };
        assert_eq!(first_of(slow, Some(failed("neither"))).await, Ok(1));
    }
}
