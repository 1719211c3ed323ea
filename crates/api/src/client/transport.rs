//! TCP and connection pool settings for the client.

use std::time::Duration;

/// Packets to a deleted pod are dropped rather than refused, so only a timeout reveals that the
/// node is gone.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval between TCP keepalive probes on an idle connection.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// Number of unanswered probes after which the connection is closed. Without this limit, a request
/// to a dead host would wait for the full attempt timeout.
const KEEPALIVE_RETRIES: u32 = 2;
/// The connection is closed if sent data remains unacknowledged for this long.
#[cfg(target_os = "linux")]
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(3);
/// Well below the server's idle timeout, which is 75 s.
const POOL_IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Builds an HTTP client that quickly detects dead peers.
pub(super) fn transport(builder: reqwest::ClientBuilder) -> reqwest::Result<reqwest::Client> {
    let builder = builder
        .connect_timeout(CONNECT_TIMEOUT)
        .pool_idle_timeout(POOL_IDLE_TIMEOUT)
        .tcp_nodelay(true)
        .tcp_keepalive(KEEPALIVE_INTERVAL)
        .tcp_keepalive_interval(KEEPALIVE_INTERVAL)
        .tcp_keepalive_retries(KEEPALIVE_RETRIES)
        .redirect(reqwest::redirect::Policy::none());
    #[cfg(target_os = "linux")]
    let builder = builder.tcp_user_timeout(TCP_USER_TIMEOUT);
    builder.build()
}
