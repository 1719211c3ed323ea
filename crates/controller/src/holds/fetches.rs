//! What a single fetch shows about a broker's metadata log.

use std::time::Duration;

use dmq_kafka::fetch::Plan;
use dmq_metadata::{DirectoryId, Image};

/// How long a broker from another history stays held after its last fetch. No confirmation releases
/// it, so stopping it must.
pub(super) const FOREIGN_HELD_FOR: Duration = Duration::from_secs(10);

/// How the leader classified a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchState {
    CaughtUp,
    Behind,
    /// Sent to a snapshot. It does not fetch again until it has loaded that.
    Snapshot,
    /// Needs a snapshot, but would misread it. It gets nothing until it restarts.
    Stale,
    /// Held, because a recovery or restore has lost its offset.
    Lost,
    /// Held, because its log is from another history.
    Foreign,
}

/// A broker's last fetch.
#[derive(Clone, Copy, Debug)]
pub struct LastFetch {
    pub directory: DirectoryId,
    pub offset: u64,
    pub state: FetchState,
    pub at: Duration,
}

#[derive(Clone, Copy, Debug)]
pub struct Position {
    pub last: LastFetch,
    pub caught_up_at: Option<Duration>,
}

impl FetchState {
    pub(super) fn of(plan: &Plan, image: &Image) -> Option<Self> {
        Some(if plan.is_held() {
            if image.is_lost_offset(plan.offset) {
                Self::Lost
            } else {
                Self::Foreign
            }
        } else if !plan.is_served() {
            return None;
        } else if plan.is_stale() {
            Self::Stale
        } else if plan.needs_snapshot() {
            Self::Snapshot
        } else if plan.offset == image.kafka_offset() {
            Self::CaughtUp
        } else {
            Self::Behind
        })
    }
}

impl LastFetch {
    pub(super) fn is_served(&self) -> bool {
        !matches!(self.state, FetchState::Lost | FetchState::Foreign)
    }

    /// A broker with a lost offset stays held while it is stopped, because its data is still at
    /// risk.
    pub(super) fn is_held(&self, is_lost: impl Fn(u64) -> bool, now: Duration) -> bool {
        match self.state {
            FetchState::CaughtUp
            | FetchState::Behind
            | FetchState::Snapshot
            | FetchState::Stale => false,
            FetchState::Lost => is_lost(self.offset),
            FetchState::Foreign => now.saturating_sub(self.at) < FOREIGN_HELD_FOR,
        }
    }
}
