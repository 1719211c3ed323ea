//! How long requests wait that name no time, and what a read is told that waited in vain.

use std::time::Duration;

use dmq_metadata::LogIndex;
use dmq_replica::{ReadRequest, RequestError};

/// The driver ends a read's wait; after so much longer it counts as stuck.
pub(super) const DRIVER_GRACE: Duration = Duration::from_secs(1);
/// The shortest default wait of a read.
const READ_MIN: Duration = Duration::from_secs(5);
/// The shortest default wait of a write.
const WRITE_MIN: Duration = Duration::from_secs(10);

/// Default waits. They follow from the election timeout, so that whoever names no time gets the member's
/// definite answer (a lost leader, a missing majority) and not the end of the wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadlines {
    /// Of reads: 5 s or three election timeouts; a round for a linearizable one takes at most two.
    pub read: Duration,
    /// Of writes: 10 s or five election timeouts; one without a controller is given up after three.
    pub write: Duration,
}

impl Deadlines {
    /// The waits that go with an election timeout.
    pub fn of_election(timeout: Duration) -> Self {
        Self {
            read: READ_MIN.max(timeout.saturating_mul(3)),
            write: WRITE_MIN.max(timeout.saturating_mul(5)),
        }
    }
}

/// Without a confirmed index a linearizable read has no index to wait for: what is missing is a majority.
pub(super) fn late_read(request: ReadRequest, applied: LogIndex) -> RequestError {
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
    fn default_waits_outlast_what_the_driver_needs_for_a_definite_answer() {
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
    fn a_linearizable_read_that_was_not_confirmed_lacks_a_majority() {
        let (wanted, applied) = (LogIndex(7), LogIndex(5));
        let late = |linearizable| {
            let request = ReadRequest {
                linearizable,
                min_index: Some(wanted),
                wait: None,
            };
            late_read(request, applied)
        };
        assert_eq!(late(true), RequestError::NoQuorum);
        assert_eq!(late(false), RequestError::NotApplied { wanted, applied });
    }
}
