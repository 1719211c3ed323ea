//! How far each broker has fetched from this leader, and which brokers are held.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use dmq_controller::stalls::Contacts;
use dmq_metadata::kafka::{HOLDS_MAX, Hold, HoldCause};
use dmq_metadata::{BrokerId, DirectoryId};
use dmq_raft::Term;
use dmq_replica::HeldBroker;

/// How long a broker that has stopped fetching is still listed, as in Kafka.
const LISTED_FOR: Duration = Duration::from_mins(5);
/// How long a broker from another history stays held after its last fetch. No confirmation releases
/// it, so stopping it must.
const FOREIGN_HELD_FOR: Duration = Duration::from_secs(10);
/// Bounds the memory that a client can use by inventing broker IDs. A registered broker is always
/// recorded.
const BROKERS_MAX: usize = 1_000;

/// How the leader classified a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchState {
    CaughtUp,
    Behind,
    /// Sent to a snapshot. It does not fetch again until it has loaded that.
    Snapshot,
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
    pub at: Instant,
}

#[derive(Clone, Copy, Debug)]
pub struct Position {
    pub last: LastFetch,
    pub caught_up_at: Option<Instant>,
}

#[derive(Debug, Default)]
pub struct Positions {
    /// The term in which the fetches were classified.
    term: Term,
    brokers: BTreeMap<u32, Position>,
    /// The held processes that use the ID of a broker, but are known not to be that broker.
    duplicates: BTreeMap<u32, LastFetch>,
    /// When each broker's session was last renewed by a heartbeat.
    heartbeats: BTreeMap<u32, Instant>,
    /// When this node was last seen not to be the active controller, or when the listener started.
    cleared_at: Option<Instant>,
    /// The held processes that the driver knows of.
    pub reported: Vec<HeldBroker>,
}

impl LastFetch {
    pub fn is_served(&self) -> bool {
        !matches!(self.state, FetchState::Lost | FetchState::Foreign)
    }

    /// A broker with a lost offset stays held while it is stopped, because its data is still at
    /// risk.
    fn is_held(&self, is_lost: impl Fn(u64) -> bool, now: Instant) -> bool {
        match self.state {
            FetchState::CaughtUp | FetchState::Behind | FetchState::Snapshot => false,
            FetchState::Lost => is_lost(self.offset),
            FetchState::Foreign => now.duration_since(self.at) < FOREIGN_HELD_FOR,
        }
    }
}

impl Positions {
    /// Forgets what an earlier term found, and returns whether `term` is the latest. A deposed
    /// leader takes the brokers that follow its successor for foreign ones. It cannot store that,
    /// and must not do so after it is elected again.
    pub fn enter(&mut self, term: Term, now: Instant) -> bool {
        if term > self.term {
            self.clear(now);
            self.term = term;
        }
        term == self.term
    }

    /// `registered` has the log directories of the broker's registration, if it has one. Returns
    /// whether the state of the process has changed.
    pub fn record(
        &mut self,
        broker: u32,
        last: LastFetch,
        registered: Option<&[DirectoryId]>,
    ) -> bool {
        let before = self.brokers.get(&broker);
        if before.is_none() && registered.is_none() && self.brokers.len() >= BROKERS_MAX {
            return false;
        }
        // A separate metadata directory is not registered, so an unknown directory proves nothing
        // until the broker has fetched from a known one.
        let is_registered =
            |it: &LastFetch| registered.is_some_and(|all| all.contains(&it.directory));
        if !last.is_served()
            && !is_registered(&last)
            && before.is_some_and(|before| is_registered(&before.last))
        {
            return self.record_duplicate(broker, last);
        }
        if (self.duplicates.get(&broker)).is_some_and(|it| it.directory == last.directory) {
            self.duplicates.remove(&broker);
        }
        let caught_up_at = match last.state {
            FetchState::CaughtUp => Some(last.at),
            _ => before.and_then(|before| before.caught_up_at),
        };
        let before = self.brokers.insert(broker, Position { last, caught_up_at });
        before.is_none_or(|before| before.last.state != last.state)
    }

    /// Records a held process that must not pause the cluster, and returns whether it is new.
    pub fn record_duplicate(&mut self, broker: u32, last: LastFetch) -> bool {
        self.duplicates.insert(broker, last).is_none()
    }

    pub fn record_heartbeat(&mut self, broker: u32, now: Instant) {
        self.heartbeats.insert(broker, now);
    }

    /// A broker that has sent this leader no heartbeat counts from the start of the leadership.
    pub fn heartbeat_age(&self, broker: u32, now: Instant) -> Duration {
        let last = self.heartbeats.get(&broker).copied().or(self.cleared_at);
        last.map_or(Duration::ZERO, |at| now.duration_since(at))
    }

    /// Returns the end of the broker's log, unless it is unknown or the broker is held.
    pub fn served_offset(&self, broker: u32) -> Option<u64> {
        let last = self.brokers.get(&broker)?.last;
        last.is_served().then_some(last.offset)
    }

    pub(super) fn contacts(&self, term: Term, now: Instant) -> Contacts {
        let heartbeats = self.heartbeats.iter().filter(|_| term == self.term);
        let ages = heartbeats.map(|(id, at)| (BrokerId(*id), now.duration_since(*at)));
        Contacts {
            fetched: self.following(term),
            heartbeat_ages: ages.collect(),
        }
    }

    /// Returns the offsets of the brokers that were last sent records, and so should fetch again.
    /// One that has found this leader, but sends it only heartbeats, is at 0.
    fn following(&self, term: Term) -> BTreeMap<BrokerId, u64> {
        let offset = |id: &u32| match self.brokers.get(id).map(|it| it.last) {
            Some(last) => matches!(last.state, FetchState::CaughtUp | FetchState::Behind)
                .then_some(last.offset),
            None => (!self.duplicates.contains_key(id)).then_some(0),
        };
        let ids = self.brokers.keys().chain(self.heartbeats.keys());
        ids.filter(|_| term == self.term)
            .filter_map(|id| Some((BrokerId(*id), offset(id)?)))
            .collect()
    }

    /// Returns the held processes in order of ID. A held broker hides its duplicate.
    pub fn held(
        &self,
        is_lost: impl Fn(u64) -> bool,
        has_replicas: impl Fn(BrokerId) -> bool,
        now: Instant,
    ) -> Vec<HeldBroker> {
        let duplicates = self.duplicates.iter().map(|(id, last)| (*id, (last, true)));
        let brokers = self.iter().map(|(id, it)| (id, (&it.last, false)));
        let held = duplicates
            .chain(brokers)
            .filter(|(_, (last, _))| last.is_held(&is_lost, now));
        let describe = |(id, (last, is_duplicate)): (u32, (&LastFetch, bool))| HeldBroker {
            id: BrokerId(id),
            offset: last.offset,
            has_replicas: has_replicas(BrokerId(id)),
            is_duplicate,
        };
        held.collect::<BTreeMap<_, _>>()
            .into_iter()
            .map(describe)
            .collect()
    }

    /// Returns the holds to store: the `stored` ones, as revised by the fetches from this leader.
    pub fn revise(
        &self,
        stored: &[Hold],
        is_lost: impl Fn(u64) -> bool,
        now: Instant,
    ) -> Vec<Hold> {
        let is_new_leader =
            (self.cleared_at).is_none_or(|at| now.duration_since(at) < FOREIGN_HELD_FOR);
        let revised = stored.iter().filter_map(|hold| {
            let last = self.brokers.get(&hold.broker.0).map(|it| it.last);
            let cause = match hold.cause {
                _ if last.is_some_and(|last| last.directory == hold.directory) => return None,
                HoldCause::Lost if last.is_some() || !is_lost(hold.offset) => return None,
                HoldCause::Foreign if last.is_some() || !is_new_leader => HoldCause::Dormant,
                cause => cause,
            };
            Some(Hold { cause, ..*hold })
        });
        let duplicates = self.duplicates.iter().map(|(id, last)| (*id, last, true));
        let brokers = self.iter().map(|(id, it)| (id, &it.last, false));
        let found = duplicates
            .chain(brokers)
            .filter_map(|(id, last, is_duplicate)| {
                let is_active = !is_duplicate && last.is_held(&is_lost, now);
                let cause = match last.state {
                    FetchState::Lost if is_active => HoldCause::Lost,
                    FetchState::Foreign if is_active => HoldCause::Foreign,
                    FetchState::Foreign => HoldCause::Dormant,
                    FetchState::Lost
                    | FetchState::CaughtUp
                    | FetchState::Behind
                    | FetchState::Snapshot => return None,
                };
                Some(Hold {
                    broker: BrokerId(id),
                    directory: last.directory,
                    offset: last.offset,
                    cause,
                })
            });
        let keyed = (revised.chain(found)).map(|hold| ((hold.broker, hold.directory), hold));
        let mut holds: Vec<Hold> = keyed.collect::<BTreeMap<_, _>>().into_values().collect();
        holds.sort_by_key(|hold| hold.cause);
        holds.truncate(HOLDS_MAX);
        holds
    }

    /// Whether the log was found to be from another history, and has not changed since.
    pub fn is_foreign(&self, broker: u32, directory: DirectoryId, offset: u64) -> bool {
        let own = self.brokers.get(&broker).map(|position| &position.last);
        let mut all = own.into_iter().chain(self.duplicates.get(&broker));
        all.any(|last| {
            last.state == FetchState::Foreign
                && (last.directory, last.offset) == (directory, offset)
        })
    }

    pub fn iter(&self) -> impl Iterator<Item = (u32, &Position)> {
        self.brokers.iter().map(|(id, position)| (*id, position))
    }

    /// Forgets the brokers that stopped fetching long ago, unless they still send heartbeats, must
    /// not be served or must be told from a duplicate.
    pub fn expire(&mut self, is_lost: impl Fn(u64) -> bool, now: Instant) {
        let is_recent = |at: &Instant| now.duration_since(*at) < LISTED_FOR;
        self.duplicates.retain(|_, last| is_recent(&last.at));
        self.brokers.retain(|id, Position { last, .. }| {
            is_recent(&last.at)
                || self.heartbeats.get(id).is_some_and(is_recent)
                || last.state == FetchState::Foreign
                || last.is_held(&is_lost, now)
                || self.duplicates.contains_key(id)
        });
    }

    pub fn clear(&mut self, now: Instant) {
        *self = Self {
            term: self.term,
            cleared_at: Some(now),
            reported: std::mem::take(&mut self.reported),
            ..Self::default()
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DIRECTORY: DirectoryId = DirectoryId::from_u128(100);

    fn fetched(state: FetchState, at: Instant) -> LastFetch {
        LastFetch {
            directory: DIRECTORY,
            offset: 7,
            state,
            at,
        }
    }

    fn held(positions: &Positions, is_lost: bool, now: Instant) -> Vec<(u32, u64)> {
        let held = positions.held(|_| is_lost, |_| true, now);
        held.iter().map(|it| (it.id.0, it.offset)).collect()
    }

    #[test]
    fn broker_with_a_lost_offset_stays_held_until_the_recovery_is_confirmed() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        positions.record(1, fetched(FetchState::Lost, start), None);
        positions.record(2, fetched(FetchState::Behind, start), None);
        let later = start + LISTED_FOR;
        positions.expire(|_| true, later);
        assert_eq!(held(&positions, true, later), [(1, 7)]);
        assert_eq!(positions.iter().count(), 1);
        assert_eq!(held(&positions, false, later), []);
        positions.expire(|_| false, later);
        assert_eq!(positions.iter().count(), 0);
    }

    #[test]
    fn stuck_fetch_is_remembered_while_the_broker_sends_heartbeats() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        positions.enter(Term(3), start);
        let states = [FetchState::Behind, FetchState::Snapshot, FetchState::Lost];
        for (id, state) in (1..).zip(states) {
            positions.record(id, fetched(state, start), None);
            positions.record_heartbeat(id, start + LISTED_FOR);
        }
        positions.record_heartbeat(4, start);
        positions.expire(|_| true, start + LISTED_FOR);
        assert_eq!(
            positions.following(Term(3)),
            BTreeMap::from([(BrokerId(1), 7), (BrokerId(4), 0)])
        );
        assert!(positions.following(Term(4)).is_empty());
    }

    #[test]
    fn verdict_of_a_deposed_leader_ends_with_its_term() {
        let (mut positions, now) = (Positions::default(), Instant::now());
        assert!(positions.enter(Term(3), now));
        positions.record(1, fetched(FetchState::Foreign, now), None);
        assert!(positions.enter(Term(3), now) && positions.is_foreign(1, DIRECTORY, 7));
        assert!(positions.enter(Term(5), now) && !positions.is_foreign(1, DIRECTORY, 7));
        assert_eq!(positions.revise(&[], |_| false, now), []);
        assert!(!positions.enter(Term(3), now));
    }

    #[test]
    fn broker_from_another_history_is_held_only_while_it_fetches() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        positions.record(1, fetched(FetchState::Foreign, start), None);
        assert_eq!(held(&positions, false, start), [(1, 7)]);
        assert_eq!(held(&positions, false, start + FOREIGN_HELD_FOR), []);
    }

    #[test]
    fn broker_from_another_history_is_remembered_until_its_log_changes() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        positions.record(1, fetched(FetchState::Foreign, start), None);
        positions.record(2, fetched(FetchState::Lost, start), None);
        assert!(!positions.is_foreign(2, DIRECTORY, 7));
        positions.expire(|_| false, start + LISTED_FOR);
        assert!(positions.is_foreign(1, DIRECTORY, 7));
        assert!(!positions.is_foreign(1, DIRECTORY, 0));
    }

    #[test]
    fn process_with_a_brokers_id_is_a_duplicate_only_once_the_broker_has_fetched() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        let own = fetched(FetchState::CaughtUp, start);
        let other = |at| LastFetch {
            directory: DirectoryId::from_u128(101),
            ..fetched(FetchState::Foreign, at)
        };
        let (registered, later) = (Some(&[own.directory][..]), start + LISTED_FOR);
        positions.record(1, other(start), registered);
        assert!(!positions.held(|_| false, |_| true, start)[0].is_duplicate);
        positions.record(1, own, registered);
        for at in [later, later + LISTED_FOR] {
            positions.record(1, other(at), registered);
            positions.expire(|_| false, at);
            assert!(positions.held(|_| false, |_| true, at)[0].is_duplicate);
            assert_eq!(held(&positions, false, at), [(1, 7)]);
            assert!(positions.is_foreign(1, other(at).directory, 7));
            assert!(!positions.is_foreign(1, own.directory, 7));
        }
    }

    #[test]
    fn stored_holds_pass_to_the_next_leader_and_end_with_their_cause() {
        use HoldCause::{Dormant, Foreign, Lost};
        let causes =
            |holds: &[Hold]| -> Vec<_> { holds.iter().map(|it| (it.broker.0, it.cause)).collect() };
        let (mut old, mut new, start) =
            (Positions::default(), Positions::default(), Instant::now());
        old.record(1, fetched(FetchState::Lost, start), None);
        old.record(2, fetched(FetchState::Foreign, start), None);
        old.record(3, fetched(FetchState::CaughtUp, start), None);
        let stored = old.revise(&[], |_| true, start);
        assert_eq!(causes(&stored), [(1, Lost), (2, Foreign)]);

        new.clear(start);
        assert_eq!(new.revise(&stored, |_| true, start), stored);
        let later = new.revise(&stored, |_| true, start + FOREIGN_HELD_FOR);
        assert_eq!(causes(&later), [(1, Lost), (2, Dormant)]);
        assert_eq!(
            causes(&new.revise(&later, |_| false, start)),
            [(2, Dormant)]
        );

        // Broker 1 returns on another disk, and broker 2 without its metadata log.
        let wiped = LastFetch {
            directory: DirectoryId::from_u128(101),
            ..fetched(FetchState::Behind, start)
        };
        new.record(1, wiped, None);
        new.record(2, fetched(FetchState::Behind, start), None);
        assert_eq!(new.revise(&stored, |_| true, start), []);
    }

    #[test]
    fn invented_ids_do_not_hide_a_registered_broker() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        for id in 1..5_000 {
            positions.record(id, fetched(FetchState::Behind, start), None);
        }
        positions.record(0, fetched(FetchState::Lost, start), Some(&[]));
        assert_eq!(positions.iter().count(), BROKERS_MAX + 1);
        assert_eq!(held(&positions, true, start), [(0, 7)]);
    }

    #[test]
    fn held_broker_is_released_when_it_starts_afresh() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        positions.record(1, fetched(FetchState::Lost, start), None);
        positions.record(1, fetched(FetchState::Behind, start), None);
        assert_eq!(held(&positions, true, start), []);
    }

    #[test]
    fn broker_that_falls_behind_keeps_the_time_when_it_was_caught_up() {
        let (mut positions, start) = (Positions::default(), Instant::now());
        positions.record(1, fetched(FetchState::CaughtUp, start), None);
        positions.record(1, fetched(FetchState::Behind, start + LISTED_FOR), None);
        let (_, position) = positions.iter().next().unwrap();
        assert_eq!(position.caught_up_at, Some(start));
    }
}
