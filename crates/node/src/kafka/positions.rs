//! How far each broker has fetched from this leader, and which brokers are held.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use dmq_metadata::DirectoryId;

/// How long a broker that has stopped fetching is still listed, as in Kafka.
const LISTED_FOR: Duration = Duration::from_mins(5);
/// How long a broker from another history stays held after its last fetch. No confirmation releases
/// it, so stopping it must.
const FOREIGN_HELD_FOR: Duration = Duration::from_secs(10);
/// How long running brokers take to find a new leader. Their fetch timeout is 2 s by default.
const DISCOVERY_TIME: Duration = Duration::from_secs(5);
/// Bounds the memory that a client can use by inventing broker IDs.
const BROKERS_MAX: usize = 10_000;

/// How the leader classified a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FetchState {
    CaughtUp,
    Behind,
    /// Held, because a recovery or restore has lost its offset.
    Lost,
    /// Held, because its log is from another history.
    Foreign,
}

/// A broker's last fetch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fetched {
    pub(super) directory: DirectoryId,
    pub(super) offset: u64,
    pub(super) state: FetchState,
    pub(super) at: Instant,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub(super) last: Fetched,
    pub(super) caught_up_at: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct Positions {
    brokers: BTreeMap<u32, Position>,
    /// When this node was last seen not to be the active controller, or when the listener started.
    cleared_at: Option<Instant>,
}

impl Positions {
    pub(super) fn record(&mut self, broker: u32, last: Fetched) {
        let before = self.brokers.get(&broker);
        if before.is_none() && self.brokers.len() >= BROKERS_MAX {
            return;
        }
        let caught_up_at = match last.state {
            FetchState::CaughtUp => Some(last.at),
            _ => before.and_then(|before| before.caught_up_at),
        };
        self.brokers.insert(broker, Position { last, caught_up_at });
    }

    /// Returns the ID and offset of each held broker. One with a lost offset stays held while it is
    /// stopped, because its data is still at risk.
    pub(super) fn held(&self, is_lost: impl Fn(u64) -> bool, now: Instant) -> Vec<(u32, u64)> {
        let held = self.iter().filter(|(_, position)| {
            let last = &position.last;
            match last.state {
                FetchState::CaughtUp | FetchState::Behind => false,
                FetchState::Lost => is_lost(last.offset),
                FetchState::Foreign => now.duration_since(last.at) < FOREIGN_HELD_FOR,
            }
        });
        held.map(|(id, position)| (id, position.last.offset))
            .collect()
    }

    /// Whether the broker's log was found to be from another history, and has not changed since.
    pub(super) fn is_foreign(&self, broker: u32, offset: u64) -> bool {
        let last = self.brokers.get(&broker).map(|position| position.last);
        last.is_some_and(|last| last.state == FetchState::Foreign && last.offset == offset)
    }

    /// Whether every running broker has had time to fetch from this leader.
    pub(super) fn is_complete(&self, now: Instant) -> bool {
        self.cleared_at
            .is_some_and(|at| now.duration_since(at) >= DISCOVERY_TIME)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u32, &Position)> {
        self.brokers.iter().map(|(id, position)| (*id, position))
    }

    /// Forgets the brokers that stopped fetching long ago, unless they must not be served.
    pub(super) fn expire(&mut self, is_lost: impl Fn(u64) -> bool, now: Instant) {
        self.brokers.retain(|_, Position { last, .. }| {
            now.duration_since(last.at) < LISTED_FOR
                || last.state == FetchState::Foreign
                || (last.state == FetchState::Lost && is_lost(last.offset))
        });
    }

    pub(super) fn clear(&mut self, now: Instant) {
        self.brokers.clear();
        self.cleared_at = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fetched(state: FetchState, at: Instant) -> Fetched {
        Fetched {
            directory: DirectoryId::from_u128(100),
            offset: 7,
            state,
            at,
        }
    }

    #[test]
    fn broker_with_a_lost_offset_stays_held_until_the_recovery_is_confirmed() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        positions.record(1, fetched(FetchState::Lost, start));
        positions.record(2, fetched(FetchState::Behind, start));
        let later = start + LISTED_FOR;
        positions.expire(|_| true, later);
        assert_eq!(positions.held(|_| true, later), [(1, 7)]);
        assert_eq!(positions.iter().count(), 1);
        assert_eq!(positions.held(|_| false, later), []);
        positions.expire(|_| false, later);
        assert_eq!(positions.iter().count(), 0);
    }

    #[test]
    fn broker_from_another_history_is_held_only_while_it_fetches() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        positions.record(1, fetched(FetchState::Foreign, start));
        assert_eq!(positions.held(|_| false, start), [(1, 7)]);
        assert_eq!(positions.held(|_| false, start + FOREIGN_HELD_FOR), []);
    }

    #[test]
    fn broker_from_another_history_is_remembered_until_its_log_changes() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        positions.record(1, fetched(FetchState::Foreign, start));
        positions.record(2, fetched(FetchState::Lost, start));
        assert!(!positions.is_foreign(2, 7));
        positions.expire(|_| false, start + LISTED_FOR);
        assert!(positions.is_foreign(1, 7));
        assert!(!positions.is_foreign(1, 0));
    }

    #[test]
    fn positions_are_incomplete_until_brokers_have_had_time_to_find_the_leader() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        assert!(!positions.is_complete(start));
        positions.clear(start);
        assert!(!positions.is_complete(start + DISCOVERY_TIME / 2));
        assert!(positions.is_complete(start + DISCOVERY_TIME));
    }

    #[test]
    fn held_broker_is_released_when_it_starts_afresh() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        positions.record(1, fetched(FetchState::Lost, start));
        positions.record(1, fetched(FetchState::Behind, start));
        assert_eq!(positions.held(|_| true, start), []);
    }

    #[test]
    fn broker_that_falls_behind_keeps_the_time_when_it_was_caught_up() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        positions.record(1, fetched(FetchState::CaughtUp, start));
        positions.record(1, fetched(FetchState::Behind, start + LISTED_FOR));
        let (_, position) = positions.iter().next().unwrap();
        assert_eq!(position.caught_up_at, Some(start));
    }
}
