//! The settings of the connections.

use std::time::Duration;

/// A connection is made within this time, or the node counts as gone. What is sent to the address of a pod that
/// was deleted is dropped, not refused: only time tells.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The client probes a silent connection this often.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// The client closes a connection after this many unanswered probes. Without the limit, a request to a lost machine
/// waits for the whole attempt.
const KEEPALIVE_RETRIES: u32 = 2;
/// The client closes a connection when sent data stays unconfirmed for this long.
#[cfg(target_os = "linux")]
const UNCONFIRMED_MAX: Duration = Duration::from_secs(3);
/// Idle connections are closed well before the server closes them: after 75 s, or 30 s for older ones.
const POOL_IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Connections that find out soon when the other end is gone without a word.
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
    let builder = builder.tcp_user_timeout(UNCONFIRMED_MAX);
    builder.build()
}
