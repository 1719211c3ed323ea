//! Logs the state of a peer link, reporting each distinct failure only once.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use dmq_raft::NodeId;

use super::HandshakeError;

/// A connection that lasts this long is considered stable and resets the deduplication.
const STABLE_AFTER: Duration = Duration::from_secs(1);
/// Maximum number of distinct messages to log before the next stable connection.
const REASONS_MAX: usize = 16;

/// Why a connection to a peer failed or ended.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum LinkError {
    #[error("no address for this peer in `dmq.kraft.cluster.nodes`")]
    NoAddress,
    #[error("failed to connect: {0}")]
    Connect(String),
    /// The connection was refused: the host is up, but nothing is listening on the port.
    #[error("failed to connect: {0}")]
    Closed(String),
    #[error("no response within {0:?}")]
    Timeout(Duration),
    #[error("TLS handshake failed: {0}")]
    Tls(String),
    #[error("rejected by the peer: {0}")]
    Rejected(String),
    #[error("unexpected peer identity: {0}")]
    Identity(#[from] HandshakeError),
    #[error("connection lost: {0}")]
    Broken(String),
    #[error("the peer's address changed")]
    Moved,
}

/// Tracks what has been logged for a link since its last stable connection. Links retry several
/// times a second, so this keeps a long outage or a flapping peer down to a few log lines.
#[derive(Debug, Default)]
pub(super) struct ConnectionLog {
    logged: BTreeSet<String>,
    connected: Option<Instant>,
}

impl ConnectionLog {
    /// Records a successful connection.
    pub(super) fn connected(&mut self, peer: NodeId, address: &str) {
        self.connected = Some(Instant::now());
        if self.should_log(format!("connected to {address}")) {
            tracing::info!(peer = peer.0, address, "connected to peer");
        }
    }

    /// Records a lost connection or a failed attempt. Returns whether the connection had been
    /// stable.
    pub(super) fn failed(&mut self, peer: NodeId, error: &LinkError) -> bool {
        let connected = self.connected.take();
        let was_stable = connected.is_some_and(|at| at.elapsed() >= STABLE_AFTER);
        if was_stable {
            self.logged.clear();
        }
        let reason = error.to_string();
        if self.should_log(reason.clone()) {
            Self::log_failure(peer, error, &reason);
        }
        was_stable
    }

    fn log_failure(peer: NodeId, error: &LinkError, reason: &str) {
        match error {
            LinkError::Rejected(_) | LinkError::Identity(_) | LinkError::Tls(_) => {
                tracing::warn!(peer = peer.0, reason, "peer handshake failed");
            }
            _ => tracing::info!(peer = peer.0, reason, "no connection to peer"),
        }
    }

    fn should_log(&mut self, text: String) -> bool {
        self.logged.len() < REASONS_MAX && self.logged.insert(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_is_logged_once_until_the_connection_is_stable() {
        let mut log = ConnectionLog::default();
        let refused = LinkError::Connect("Connection refused".to_owned());
        assert!(!log.failed(NodeId(2), &refused));
        assert!(!log.should_log(refused.to_string()));
        log.connected(NodeId(2), "a:1");
        log.failed(NodeId(2), &refused);
        assert!(
            !log.should_log("connected to a:1".to_owned()),
            "a short-lived connection must not reset the log"
        );
        log.connected = Instant::now().checked_sub(STABLE_AFTER);
        assert!(
            log.failed(NodeId(2), &LinkError::Moved),
            "the connection was stable"
        );
        assert!(log.should_log(refused.to_string()));
    }

    #[test]
    fn number_of_distinct_failure_reasons_logged_is_limited() {
        let mut log = ConnectionLog::default();
        let logged_count = (0..1_000).filter(|n| log.should_log(n.to_string())).count();
        assert_eq!(logged_count, REASONS_MAX);
    }
}
