//! Default request timeouts, and the error for a read that times out.

use std::time::Duration;

use dmq_metadata::LogIndex;
use dmq_replica::{ReadRequest, RequestError};

/// Extra time allowed for the driver to time out a read before it is considered stuck.
pub(super) const DRIVER_GRACE: Duration = Duration::from_secs(1);
/// Lower bound on the default read timeout.
const READ_MIN: Duration = Duration::from_secs(5);
/// Lower bound on the default write timeout.
const WRITE_MIN: Duration = Duration::from_secs(10);

/// Default timeouts. They scale with the election timeout, so that callers get a definite error
/// from the member, such as a leader change or no quorum, instead of a timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadlines {
    /// The longer of 5 s and three election timeouts. Confirming a linearizable read takes at most
    /// two.
    pub read: Duration,
    /// The longer of 10 s and five election timeouts. Without a controller, a write fails after
    /// three.
    pub write: Duration,
}

impl Deadlines {
    /// Derives the defaults from the election timeout.
    pub fn of_election(timeout: Duration) -> Self {
        Self {
            read: READ_MIN.max(timeout.saturating_mul(3)),
            write: WRITE_MIN.max(timeout.saturating_mul(5)),
        }
    }
}

/// Returns the error for a read that timed out. A linearizable read has no index to wait for until
/// a majority confirms one, so it fails with `NoQuorum`.
pub(super) fn read_timeout_error(request: ReadRequest, applied: LogIndex) -> RequestError {
    if request.linearizable {
        return RequestError::NoQuorum;
    }
    let wanted = request.min_index.unwrap_or_default();
    RequestError::NotApplied { wanted, applied }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_timeouts_scale_with_the_election_timeout() {
        let seconds = |read, write| Deadlines {
            read: Duration::from_secs(read),
            write: Duration::from_secs(write),
        };
        let of = |milliseconds| Deadlines::of_election(Duration::from_millis(milliseconds));
        assert_eq!(of(1_000), seconds(5, 10));
        assert_eq!(of(5_000), seconds(15, 25));
        let ticks = dmq_replica::ticks(crate::config::TICK, Duration::from_secs(15));
        assert_eq!(ticks, 1_500);
    }

    #[test]
    fn unconfirmed_linearizable_read_fails_with_no_quorum() {
        let (wanted, applied) = (LogIndex(7), LogIndex(5));
        let late = |linearizable| {
            let request = ReadRequest {
                linearizable,
                min_index: Some(wanted),
                wait: None,
            };
            read_timeout_error(request, applied)
        };
        assert_eq!(late(true), RequestError::NoQuorum);
        assert_eq!(late(false), RequestError::NotApplied { wanted, applied });
    }
}
