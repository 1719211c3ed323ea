//! TCP connections to the Kubernetes API and to object stores, with timeouts and keepalive.

use std::time::Duration;

use hyper_util::client::legacy::connect::HttpConnector;

/// Limit for a new connection. The next request then tries another machine of the API server.
const CONNECT: Duration = Duration::from_secs(3);
/// Interval of keepalive packets on a quiet connection, such as that of a watch.
const KEEPALIVE: Duration = Duration::from_secs(3);
/// The connection is closed after this many packets without an answer, because the other machine is gone.
const KEEPALIVE_RETRIES: u32 = 3;
/// Limit for sent data without a confirmation. By default the system waits for a quarter of an hour.
#[cfg(target_os = "linux")]
const UNCONFIRMED: Duration = Duration::from_secs(10);

pub(crate) fn connector() -> HttpConnector {
    let mut connector = HttpConnector::new();
    // TLS uses this connector too, so it must accept https.
    connector.enforce_http(false);
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(CONNECT));
    connector.set_keepalive(Some(KEEPALIVE));
    connector.set_keepalive_interval(Some(KEEPALIVE));
    connector.set_keepalive_retries(Some(KEEPALIVE_RETRIES));
    #[cfg(target_os = "linux")]
    connector.set_tcp_user_timeout(Some(UNCONFIRMED));
    connector
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// By these the system learns that the machine of the API server died.
    #[tokio::test]
    async fn a_connection_asks_for_signs_of_life() {
        use rustix::net::sockopt::{
            socket_keepalive, tcp_keepidle, tcp_keepintvl, tcp_user_timeout,
        };
        use tower::ServiceExt as _;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let connection = connector().oneshot(url.parse().unwrap()).await.unwrap();
        let socket = connection.into_inner();
        assert!(socket_keepalive(&socket).unwrap());
        assert_eq!(tcp_keepidle(&socket).unwrap(), KEEPALIVE);
        assert_eq!(tcp_keepintvl(&socket).unwrap(), KEEPALIVE);
        let unconfirmed = u128::from(tcp_user_timeout(&socket).unwrap());
        assert_eq!(unconfirmed, UNCONFIRMED.as_millis());
    }
}
