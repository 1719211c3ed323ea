//! Decides which brokers get no metadata, because they have read records that the quorum does not
//! have. See `docs/development/kafka-listener.md`.
//!
//! [`dmq_kafka::fetch::plan`] judges one fetch by the image. [`Positions`] remembers the fetches of
//! a term, and derives the holds that the driver enforces and that the log stores.

mod fetches;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dmq_kafka::Quorum;
use dmq_kafka::fetch::Plan;
use dmq_metadata::kafka::{HOLDS_MAX, Hold, HoldCause};
use dmq_metadata::{BrokerId, DirectoryId, Image, Term, UpdateKafkaHolds};
use dmq_replica::HeldBroker;

use self::fetches::FOREIGN_HELD_FOR;
pub use self::fetches::{FetchState, LastFetch, Position};
use crate::heartbeats::Heartbeats;
use crate::stalls::Contacts;

/// How long a broker that has stopped fetching is still listed, as in Kafka.
const LISTED_FOR: Duration = Duration::from_mins(5);
/// Bounds the memory that a client can use by inventing broker IDs. A registered broker is always
/// recorded.
const BROKERS_MAX: usize = 1_000;

/// What [`Positions::review`] made of a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Review {
    /// The fetch shows nothing about the broker's log, for example because it was redirected.
    Ignored,
    Recorded,
    /// The process has just become held, which the driver must learn at once.
    NewlyHeld,
}

/// The last heartbeat that renewed a broker's session.
#[derive(Clone, Copy, Debug, Default)]
struct LastHeartbeat {
    at: Duration,
    /// The end of the metadata that the broker has applied, once it has reported one.
    applied: Option<u64>,
}

/// How far each broker has fetched from this leader.
#[derive(Debug, Default)]
pub struct Positions {
    /// The term in which the fetches were classified.
    term: Term,
    brokers: BTreeMap<u32, Position>,
    /// The held processes that use the ID of a broker, but are known not to be that broker.
    duplicates: BTreeMap<u32, LastFetch>,
    heartbeats: BTreeMap<BrokerId, LastHeartbeat>,
    /// When this node was last seen not to be the active controller, or when the listener started.
    cleared_at: Option<Duration>,
    /// The held processes that the driver knows of.
    reported: Vec<HeldBroker>,
}

impl Positions {
    /// Records a fetch that was planned from `image` in `term`. Holds it if an earlier one showed
    /// that its log is from another history.
    pub fn review(&mut self, plan: &mut Plan, image: &Image, term: Term, now: Duration) -> Review {
        let Some((id, directory)) = plan.sender().filter(|_| self.enter(term, now)) else {
            return Review::Ignored;
        };
        if self.is_foreign(id.0, directory, plan.offset) {
            plan.hold();
        }
        let Some(state) = FetchState::of(plan, image) else {
            return Review::Ignored;
        };
        let fetch = LastFetch {
            directory,
            offset: plan.offset,
            state,
            at: now,
        };
        // The broker got its replicas while it followed this quorum from another directory, so this
        // log has nothing newer about them that a freeze would protect.
        let is_duplicate = state == FetchState::Foreign
            && image.has_never_served(directory)
            && !image.is_unchecked(id)
            && image.has_replicas_on(id);
        let has_changed = if is_duplicate {
            self.record_duplicate(id.0, fetch)
        } else {
            let registered = image.broker(id).map(|broker| {
                let registration = broker.kafka.as_ref();
                registration.map_or(&[][..], |kafka| &kafka.directories)
            });
            self.record(id.0, fetch, registered)
        };
        if has_changed && plan.is_held() {
            Review::NewlyHeld
        } else {
            Review::Recorded
        }
    }

    /// Forgets what is out of date. Every node calls this periodically.
    pub fn prune(&mut self, quorum: &Quorum, image: &Image, now: Duration) {
        self.enter(quorum.term, now);
        if quorum.is_caught_up {
            self.expire(|offset| image.is_lost_offset(offset), now);
        } else {
            self.clear(now);
        }
    }

    /// Returns the held processes for the driver, unless they are the same as in the last report.
    pub fn report(&mut self, image: &Image, now: Duration) -> Option<Vec<HeldBroker>> {
        let has_replicas = |id| image.broker(id).is_some() && image.has_replicas_on(id);
        let held = self.held(|offset| image.is_lost_offset(offset), has_replicas, now);
        (held != self.reported).then(|| {
            self.reported.clone_from(&held);
            held
        })
    }

    /// Returns the command that stores what the fetches have revealed, so that it outlives this
    /// leader. It stays due until `image` has it.
    pub fn due(&mut self, image: &Image, term: Term, now: Duration) -> Option<UpdateKafkaHolds> {
        if !self.enter(term, now) {
            return None;
        }
        let holds = self.revise(image.holds(), |offset| image.is_lost_offset(offset), now);
        let unchecked = image.unchecked_brokers().iter().copied();
        let checked = unchecked.filter(|id| self.served_offset(id.0).is_some());
        let checked: Vec<_> = checked.take(HOLDS_MAX).collect();
        let admitted = self
            .brokers
            .values()
            .filter(|broker| broker.last.is_served());
        let directories = admitted.map(|broker| broker.last.directory);
        let served = directories.filter(|directory| image.has_never_served(*directory));
        let served: Vec<_> = served.take(HOLDS_MAX).collect();
        let is_due = holds != image.holds() || !checked.is_empty() || !served.is_empty();
        is_due.then_some(UpdateKafkaHolds {
            holds,
            checked,
            served,
        })
    }

    /// Forgets what an earlier term found, and returns whether `term` is the latest. A deposed
    /// leader takes the brokers that follow its successor for foreign ones. It cannot store that,
    /// and must not do so after it is elected again.
    fn enter(&mut self, term: Term, now: Duration) -> bool {
        if term > self.term {
            self.clear(now);
            self.term = term;
        }
        term == self.term
    }

    /// `registered` has the log directories of the broker's registration, if it has one. Returns
    /// whether the state of the process has changed.
    fn record(&mut self, broker: u32, last: LastFetch, registered: Option<&[DirectoryId]>) -> bool {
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
    fn record_duplicate(&mut self, broker: u32, last: LastFetch) -> bool {
        self.duplicates.insert(broker, last).is_none()
    }

    pub fn record_heartbeat(&mut self, broker: BrokerId, now: Duration) {
        self.heartbeats.entry(broker).or_default().at = now;
    }

    /// Adds an offset to the heartbeat that was just recorded.
    pub fn record_applied(&mut self, broker: BrokerId, end: u64) {
        if let Some(last) = self.heartbeats.get_mut(&broker) {
            last.applied = Some(end);
        }
    }

    pub fn applied_offset(&self, broker: BrokerId) -> Option<u64> {
        self.heartbeats.get(&broker)?.applied
    }

    /// Returns the brokers whose last heartbeat arrived at `since` or later.
    pub fn heartbeats_since(&self, since: Duration) -> Heartbeats {
        let recent = self.heartbeats.iter().filter(|(_, last)| last.at >= since);
        recent
            .filter_map(|(id, last)| Some((*id, last.applied?)))
            .collect()
    }

    /// A broker that has sent this leader no heartbeat counts from the start of the leadership.
    pub fn heartbeat_age(&self, broker: BrokerId, now: Duration) -> Duration {
        let last = self.heartbeats.get(&broker).map(|last| last.at);
        last.or(self.cleared_at)
            .map_or(Duration::ZERO, |at| now.saturating_sub(at))
    }

    /// Returns the end of the broker's log, unless it is unknown or the broker is held.
    pub fn served_offset(&self, broker: u32) -> Option<u64> {
        let last = self.brokers.get(&broker)?.last;
        last.is_served().then_some(last.offset)
    }

    /// Returns the brokers that get no metadata until they restart.
    pub fn stale_brokers(&self, image: &Image) -> BTreeSet<BrokerId> {
        let ids = self.brokers.keys().copied().map(BrokerId);
        ids.filter(|id| self.is_stale(image, *id)).collect()
    }

    /// Whether a broker that has applied the metadata up to `end` has a session that it must lose.
    /// Once it is fenced, it stays so, because it does not catch up. `end` comes from a heartbeat, so
    /// the fetches of another process with the broker's ID cannot fence it.
    pub fn must_fence(&self, image: &Image, broker: BrokerId, end: u64) -> bool {
        self.is_stale(image, broker)
            && image.has_removal_after(broker, end)
            && image.broker(broker).is_some_and(|broker| !broker.fenced)
    }

    fn is_stale(&self, image: &Image, broker: BrokerId) -> bool {
        self.brokers.get(&broker.0).is_some_and(|position| {
            let LastFetch { state, offset, .. } = position.last;
            state == FetchState::Stale && image.has_removal_after(broker, offset)
        })
    }

    pub fn contacts(&self, term: Term, now: Duration) -> Contacts {
        let heartbeats = self.heartbeats.iter().filter(|_| term == self.term);
        let ages = heartbeats.map(|(id, last)| (*id, now.saturating_sub(last.at)));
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
        let ids = self
            .brokers
            .keys()
            .chain(self.heartbeats.keys().map(|id| &id.0));
        ids.filter(|_| term == self.term)
            .filter_map(|id| Some((BrokerId(*id), offset(id)?)))
            .collect()
    }

    /// Returns the held processes in order of ID. A held broker hides its duplicate.
    fn held(
        &self,
        is_lost: impl Fn(u64) -> bool,
        has_replicas: impl Fn(BrokerId) -> bool,
        now: Duration,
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
    fn revise(&self, stored: &[Hold], is_lost: impl Fn(u64) -> bool, now: Duration) -> Vec<Hold> {
        let is_new_leader =
            (self.cleared_at).is_none_or(|at| now.saturating_sub(at) < FOREIGN_HELD_FOR);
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
                    | FetchState::Snapshot
                    | FetchState::Stale => return None,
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
    fn is_foreign(&self, broker: u32, directory: DirectoryId, offset: u64) -> bool {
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
    fn expire(&mut self, is_lost: impl Fn(u64) -> bool, now: Duration) {
        let is_recent = |at: &Duration| now.saturating_sub(*at) < LISTED_FOR;
        self.duplicates.retain(|_, last| is_recent(&last.at));
        self.brokers.retain(|id, Position { last, .. }| {
            is_recent(&last.at)
                || self
                    .heartbeats
                    .get(&BrokerId(*id))
                    .is_some_and(|heartbeat| is_recent(&heartbeat.at))
                || last.state == FetchState::Foreign
                || last.is_held(&is_lost, now)
                || self.duplicates.contains_key(id)
        });
    }

    pub fn clear(&mut self, now: Duration) {
        *self = Self {
            term: self.term,
            cleared_at: Some(now),
            reported: std::mem::take(&mut self.reported),
            ..Self::default()
        };
    }
}

#[cfg(test)]
mod tests;
