//! Logs rejected connections, at most once a minute per client address.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Minimum interval between log lines for the same address.
const INTERVAL: Duration = Duration::from_mins(1);
/// Maximum number of distinct addresses logged per interval.
const ADDRESSES_MAX: usize = 64;

/// Tracks when each address was last logged for one port.
#[derive(Debug)]
pub struct RejectionLog {
    port: &'static str,
    logged: Mutex<BTreeMap<IpAddr, Instant>>,
}

impl RejectionLog {
    /// Creates a log for one port. `port` is its name as it appears in messages.
    pub fn new(port: &'static str) -> Self {
        Self {
            port,
            logged: Mutex::default(),
        }
    }

    /// Logs why a connection was rejected, subject to the rate limit.
    pub fn record(&self, caller: IpAddr, reason: &io::Error) {
        // A client that disconnects or sends nothing may just be a health probe.
        let may_be_probe = matches!(
            reason.kind(),
            ErrorKind::TimedOut | ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset
        );
        if !may_be_probe && self.is_due(caller, Instant::now()) {
            let reason = dmq_api::certificates::describe(reason);
            tracing::warn!(%caller, %reason, "rejected a connection to {}", self.port);
        }
    }

    fn is_due(&self, caller: IpAddr, now: Instant) -> bool {
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        logged.retain(|_, at| now.duration_since(*at) < INTERVAL);
        let is_due = logged.len() < ADDRESSES_MAX && !logged.contains_key(&caller);
        if is_due {
            logged.insert(caller, now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejection_log_is_rate_limited_per_address() {
        let (rejections, now) = (RejectionLog::new("a port"), Instant::now());
        let logged =
            (0..1_000_u32).filter(|n| rejections.is_due(IpAddr::V4((n % 100).into()), now));
        assert_eq!(logged.count(), ADDRESSES_MAX);
        assert!(
            rejections.is_due(IpAddr::V4(1.into()), now + INTERVAL),
            "the limit should reset after a minute"
        );
    }
}
