//! How the node, `dmqctl` and the operator assess member health.

use std::ops::{Add, Div};

/// Maximum lag, in log entries, at which a voter counts as caught up. A smaller backlog is
/// replicated almost instantly.
pub const LAG_MAX: u64 = 1_000;
/// A member counts as down if the controller has not heard from it for longer than this.
pub const CONTACT_MAX_MS: u64 = 2_000;

/// Highest disk usage that is not a problem. Matches the alerts about almost full disks.
pub const DISK_PERCENT_MAX: u64 = 85;

/// The health of a member, as the controller sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// Responsive and caught up.
    Up,
    /// Responsive, but not caught up.
    Behind,
    /// Not responding.
    Down,
}

impl MemberState {
    /// Judges a member by the time since it last responded, and by its lag.
    pub const fn of(last_contact_ms: Option<u64>, lag: Option<u64>) -> Self {
        match (last_contact_ms, lag) {
            (Some(..=CONTACT_MAX_MS), Some(..=LAG_MAX)) => Self::Up,
            (Some(..=CONTACT_MAX_MS), _) => Self::Behind,
            _ => Self::Down,
        }
    }

    /// Returns the name used by the REST API and `dmqctl`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Up => "Up",
            Self::Behind => "Behind",
            Self::Down => "Down",
        }
    }
}

/// Returns the percentage of a file system that a node cannot use.
pub fn disk_percent_used(size_bytes: u64, available_bytes: u64) -> u64 {
    100_u64.saturating_sub(available_bytes / (size_bytes / 100).max(1))
}

/// Returns how many more of `voters` can fail when `up` of them are up.
pub fn failures_tolerated(voters: usize, up: usize) -> usize {
    up.saturating_sub(majority(voters))
}

/// Returns the size of a majority of `voters`.
pub fn majority<N: From<u8> + Add<Output = N> + Div<Output = N>>(voters: N) -> N {
    voters / N::from(2) + N::from(1)
}

#[cfg(test)]
mod tests {
    use super::majority;

    #[test]
    fn majority_is_more_than_half_of_the_voters() {
        assert_eq!([1, 2, 3, 4, 5, 7].map(majority::<i32>), [1, 2, 2, 3, 3, 4]);
    }
}
