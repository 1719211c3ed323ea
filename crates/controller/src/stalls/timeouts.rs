//! The detector's durations. All follow the broker session timeout, because a longer session declares
//! longer pauses normal.

use std::time::Duration;

#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// How long a broker may make no progress.
    pub(crate) stall: Duration,
    /// When a stall gets a wider sample, so that this is complete by the time of the verdict.
    pub(crate) suspicion: Duration,
    /// The longest gap between two events that a healthy process produces on every tick.
    pub(super) gap: Duration,
    /// The longest gap in the metadata log, whose entries also wait for the disks of a majority.
    pub(super) commit_gap: Duration,
    /// How long a busy broker takes to replicate again after a start, a pause or an election.
    pub(super) settling: Duration,
    /// How long evidence must last if overload could explain it too.
    pub(super) confirmation: Duration,
    /// When a stalled link is reported for both ends, because a verdict on either is overdue.
    pub(super) ambiguity: Duration,
    /// How long trouble is likely to recur. It is also the length of a first quarantine.
    pub(super) recurrence: Duration,
    /// How long a broker may take to find a new controller and to load its snapshot.
    pub(super) first_fetch: Duration,
}

impl Timeouts {
    pub fn new(session_timeout: Duration) -> Self {
        let stall = (session_timeout / 3).max(Duration::from_secs(3));
        Self {
            stall,
            suspicion: stall / 3,
            gap: stall / 2,
            commit_gap: stall * 2 / 3,
            settling: stall * 2,
            confirmation: stall * 3,
            ambiguity: stall * 4,
            recurrence: stall * 5,
            first_fetch: stall * 10,
        }
    }
}
