//! How the controller chooses the leader of a partition that has no in-sync or eligible replica.
//!
//! `apply` leaves such a partition offline, because a broker opens its port only once it is
//! unfenced. The controller collects [`LogEnds`], and proposes a [`LogChoice`] when the [`Elector`]
//! finds it due, or on request. The partition's row is enough for a new controller to start over
//! safely. What a node saw before the outage is only in its memory, and can only shorten the wait.

mod ceilings;
mod outages;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use self::ceilings::Ceilings;
use self::outages::Outages;
use crate::command::{Election, Operation};
use crate::directories::is_available;
use crate::ids::{BrokerEpoch, BrokerId, LeaderEpoch, TopicId};
use crate::image::Image;
use crate::partition::{Partition, PartitionKey};
use crate::wire::{wire_choice, wire_struct};
use crate::{balance, eligibility};

/// How long online replicas have to respond when availability comes first.
pub const SHORT_WAIT: Duration = Duration::from_secs(5);
/// How long a topic that allows unclean elections waits for the other brokers after an outage.
const OUTAGE_WAIT: Duration = Duration::from_mins(1);
/// How many timeouts a partition waits in total for brokers that are starting. A broker with a hung
/// disk would otherwise keep it offline forever.
const STARTUP_TIMEOUTS: u32 = 12;

/// Where a replica's log ends. A later epoch is greater at any offset, because its leader had every
/// committed record of the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEnd {
    /// The epoch of the last record, or `None` if the log has no records.
    pub epoch: Option<LeaderEpoch>,
    pub offset: u64,
}

/// Which logs a choice is based on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// Those of all replicas.
    Complete,
    /// Those of the replicas that responded.
    Partial,
    /// The winner's log is unknown.
    Skipped,
}

/// The winner of a comparison, with the epochs for which it holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogChoice {
    pub broker: BrokerId,
    pub broker_epoch: BrokerEpoch,
    pub leader_epoch: LeaderEpoch,
    pub coverage: Coverage,
}

wire_struct! { LogChoice = LogChoice { broker, broker_epoch, leader_epoch, coverage } }
wire_choice! { "coverage": Coverage { Complete = 0, Partial = 1, Skipped = 2 } }

impl LogChoice {
    pub(crate) fn is_current(&self, image: &Image, partition: &Partition) -> bool {
        partition.is_replica(self.broker)
            && epochs(image, partition, self.broker) == Some((self.broker_epoch, self.leader_epoch))
    }
}

/// A log changes only under a leader or in a restart, so its end is valid while these are the same.
type Epochs = (BrokerEpoch, LeaderEpoch);

/// Returns `None` unless the replica is available.
fn epochs(image: &Image, partition: &Partition, broker: BrokerId) -> Option<Epochs> {
    let epochs = (image.broker(broker)?.epoch, partition.leader_epoch);
    is_available(image, partition, broker).then_some(epochs)
}

/// Whether an unclean election of the partition needs a comparison.
pub fn applies(image: &Image, partition: &Partition) -> bool {
    let mut brokers = partition.replicas.iter().filter_map(|id| image.broker(*id));
    image.compares_logs() && partition.replicas.len() > 1 && brokers.all(|it| it.kafka.is_some())
}

/// Iterates over the replicas that could be elected now, in assignment order, except that those on
/// probation or in quarantine come last.
pub fn candidates(image: &Image, partition: &Partition) -> impl Iterator<Item = BrokerId> {
    let mut replicas = partition.replicas.clone();
    replicas.retain(|id| is_available(image, partition, *id));
    replicas.sort_by_key(|id| image.stage(*id));
    replicas.into_iter()
}

/// Returns the absent replicas that an offline partition is waiting for.
pub fn awaited(image: &Image, partition: &Partition) -> Vec<BrokerId> {
    let is_awaited = |id: BrokerId| {
        if partition.has_clean_replica() {
            partition.has_committed_records(id)
        } else {
            applies(image, partition) || partition.last_known_leader() == Some(id)
        }
    };
    let mut replicas = partition.replicas.clone();
    replicas.retain(|id| is_awaited(*id) && !is_available(image, partition, *id));
    replicas
}

/// Returns the last known leader, if it would be elected now without a comparison.
fn returned_leader(image: &Image, partition: &Partition) -> Option<BrokerId> {
    let leader = partition.last_known_leader();
    candidates(image, partition).find(|id| Some(*id) == leader && !partition.has_clean_replica())
}

/// The log ends that brokers have reported.
#[derive(Debug, Default)]
pub struct LogEnds(BTreeMap<(PartitionKey, BrokerId), (Epochs, LogEnd)>);

/// The partitions to ask each broker about.
pub type Questions = BTreeMap<BrokerId, Vec<PartitionKey>>;

impl LogEnds {
    /// Stores a response. `image` is the state from which the request was built.
    pub fn record(&mut self, image: &Image, broker: BrokerId, key: PartitionKey, end: LogEnd) {
        let partition = image.partition(key.0, key.1);
        if let Some(epochs) = partition.and_then(|it| epochs(image, it, broker)) {
            self.0.insert((key, broker), (epochs, end));
        }
    }

    /// Returns the log end of an available replica, unless it may have changed.
    pub fn get(&self, image: &Image, partition: &Partition, broker: BrokerId) -> Option<LogEnd> {
        let (asked_at, end) = self.0.get(&(partition.key(), broker))?;
        (epochs(image, partition, broker) == Some(*asked_at)).then_some(*end)
    }

    /// Returns the candidates whose log ends are not known.
    pub fn missing(&self, image: &Image, keys: &[PartitionKey]) -> Questions {
        let mut missing = Questions::new();
        for partition in keys.iter().filter_map(|key| image.partition(key.0, key.1)) {
            for broker in candidates(image, partition) {
                if self.get(image, partition, broker).is_none() {
                    missing.entry(broker).or_default().push(partition.key());
                }
            }
        }
        missing
    }

    /// Returns the best leader by what is known, or `None` if there is no candidate.
    pub fn choose(&self, image: &Image, partition: &Partition) -> Option<LogChoice> {
        let (mut known, mut unknown) = (Vec::new(), Vec::new());
        for id in candidates(image, partition) {
            match self.get(image, partition, id) {
                Some(end) => known.push((id, end)),
                None => unknown.push(id),
            }
        }
        let with_data = known.iter().filter(|(_, end)| end.offset > 0).count();
        let unknown_leader = returned_leader(image, partition).filter(|id| unknown.contains(id));
        let guess = if with_data == 0 {
            unknown_leader.or(unknown.first().copied())
        } else {
            // If the others could commit records by themselves, these logs may be days behind,
            // whereas the last leader lacks only what it had not flushed.
            let others = partition.replicas.len() - with_data;
            unknown_leader.filter(|_| others >= eligibility::minimum_isr(image, partition))
        };
        let (broker, coverage) = match guess {
            Some(broker) => (broker, Coverage::Skipped),
            None if known.len() < partition.replicas.len() => (longest(&known)?, Coverage::Partial),
            None => (longest(&known)?, Coverage::Complete),
        };
        let (broker_epoch, leader_epoch) = epochs(image, partition, broker)?;
        Some(LogChoice {
            broker,
            broker_epoch,
            leader_epoch,
            coverage,
        })
    }
}

/// Of equal logs, the first wins, which keeps leaders balanced.
fn longest(logs: &[(BrokerId, LogEnd)]) -> Option<BrokerId> {
    let best = logs.iter().rev().max_by_key(|(_, end)| *end)?;
    // A log whose records have all expired has no epoch. Electing a shorter one would reuse offsets.
    let expired = logs.iter().rev();
    let expired = expired.filter(|(_, end)| end.epoch.is_none() && end.offset > best.1.offset);
    Some(expired.max_by_key(|(_, end)| end.offset).unwrap_or(best).0)
}

/// Decides when the automatic elections of one controller are due. The caller chooses the origin of
/// `now`.
#[derive(Debug, Default)]
pub struct Elector {
    pub ends: LogEnds,
    /// The topics for which a broker denied the latest request.
    pub denied: BTreeSet<TopicId>,
    /// The online brokers that the controller has given up asking.
    pub unreachable: BTreeSet<BrokerId>,
    /// The brokers that are alive, but cannot respond until they have recovered their logs.
    pub starting: BTreeSet<BrokerId>,
    ceilings: Ceilings,
    outages: Outages,
    /// `None` before the first observation.
    waits: Option<BTreeMap<PartitionKey, Wait>>,
}

#[derive(Clone, Copy, Debug)]
struct Wait {
    leader_epoch: LeaderEpoch,
    /// Since when the partition would have a leader without the comparison.
    since: Option<Duration>,
    /// When the broker of a replica was last seen starting.
    starting_at: Option<Duration>,
    /// Whether all replicas may have been down while the topic allowed unclean elections. The first
    /// to return is then an arbitrary one.
    follows_outage: bool,
}

impl Wait {
    /// Extends the timeout so that it runs only from the end of the replicas' log recovery.
    fn extended(&self, timeout: Duration) -> Duration {
        let times = self.starting_at.zip(self.since);
        let startup = times.map_or(Duration::ZERO, |(at, since)| at.saturating_sub(since));
        (startup + timeout).min(timeout * STARTUP_TIMEOUTS)
    }
}

impl Elector {
    /// Prepares a node that may not elect to take over, and returns what to ask the brokers. All waits
    /// start over, so that time during which brokers could not return does not count against them.
    pub fn stand_by(&mut self, image: &Image, now: Duration) -> Questions {
        *self = Self {
            ceilings: mem::take(&mut self.ceilings),
            outages: mem::take(&mut self.outages),
            ..Self::default()
        };
        self.outages.observe(image);
        self.ceilings.ask(image, now)
    }

    /// Notes which partitions are waiting, and returns what to ask the brokers.
    pub fn observe(&mut self, image: &Image, now: Duration) -> Questions {
        self.outages.observe(image);
        let (mut waits, before) = (BTreeMap::new(), self.waits.take());
        for partition in image
            .offline_partitions()
            .filter(|it| is_automatic(image, it))
        {
            let old = before.as_ref().and_then(|it| it.get(&partition.key()));
            let old = old.filter(|it| it.leader_epoch == partition.leader_epoch);
            let has_candidate = candidates(image, partition).next().is_some();
            let since = old.and_then(|it| it.since).unwrap_or(now);
            let is_starting = partition
                .replicas
                .iter()
                .any(|id| self.starting.contains(id));
            let wait = Wait {
                leader_epoch: partition.leader_epoch,
                since: has_fallback(image, partition).then_some(since),
                starting_at: is_starting
                    .then_some(now)
                    .or(old.and_then(|it| it.starting_at)),
                follows_outage: image.allows_unclean(partition.topic_id)
                    && (before.is_none()
                        || !has_candidate
                        || old.is_some_and(|it| it.follows_outage)),
            };
            waits.insert(partition.key(), wait);
        }
        self.ends.0.retain(|(key, _), _| waits.contains_key(key));
        let keys: Vec<PartitionKey> = waits.keys().copied().collect();
        self.waits = Some(waits);
        let mut questions = self.ends.missing(image, &keys);
        // A leader that hangs would delay the elections of its round.
        if questions.is_empty() {
            questions = self.ceilings.ask(image, now);
        }
        questions
    }

    /// Stores a response. `image` is the state that was last observed.
    pub fn record(&mut self, image: &Image, broker: BrokerId, key: PartitionKey, end: LogEnd) {
        match image.partition(key.0, key.1) {
            Some(row) if row.leader == Some(broker) => self.ceilings.record(row, end),
            _ => self.ends.record(image, broker, key, end),
        }
    }

    /// Returns the elections that have all their log ends, or have waited long enough for them.
    pub fn due(&self, image: &Image, now: Duration, timeout: Duration) -> Vec<Operation> {
        let election = |(key, wait): (&PartitionKey, &Wait)| {
            let partition = image.partition(key.0, key.1)?;
            if partition.leader_epoch != wait.leader_epoch || !is_automatic(image, partition) {
                return None;
            }
            let choice = self.ends.choose(image, partition)?;
            let is_due = choice.coverage == Coverage::Complete
                || (has_fallback(image, partition)
                    && now.saturating_sub(wait.since?)
                        >= self.limit(image, partition, wait, choice, timeout)?);
            is_due.then(|| balance::election(partition, Election::LongestLog(choice)))
        };
        self.waits.iter().flatten().filter_map(election).collect()
    }

    /// Returns how long the missing log ends are worth waiting for, or `None` if not even the
    /// timeout ends the wait.
    fn limit(
        &self,
        image: &Image,
        partition: &Partition,
        wait: &Wait,
        choice: LogChoice,
        timeout: Duration,
    ) -> Option<Duration> {
        let allows_unclean = image.allows_unclean(partition.topic_id);
        // Such a topic fails over without waiting for its old leader.
        let is_failover = allows_unclean && !wait.follows_outage;
        let end = |id: BrokerId| self.ends.get(image, partition, id);
        let best = end(choice.broker);
        let is_missing = |id: &BrokerId| {
            image.broker(*id).is_some()
                && (!is_failover || is_available(image, partition, *id))
                && end(*id).is_none()
                && !self.unreachable.contains(id)
                && !best.is_some_and(|it| self.ceilings.is_covered(image, partition.key(), *id, it))
        };
        // All brokers have the same ACLs, so the absent ones would deny the request too.
        let is_denied = self.denied.contains(&partition.topic_id)
            && partition.replicas.iter().all(|id| end(*id).is_none());
        // Whatever keeps the controller from the online brokers would keep it from the others.
        let is_cut_off = candidates(image, partition)
            .all(|id| self.unreachable.contains(&id) && end(id).is_none());
        if is_cut_off || !partition.replicas.iter().any(is_missing) {
            Some(Duration::ZERO)
        } else if is_failover || is_denied {
            Some(SHORT_WAIT.min(timeout))
        } else if allows_unclean {
            Some(OUTAGE_WAIT.min(timeout))
        } else {
            // A log on a new disk is empty whatever the partition had, and would erase all others.
            // Of two replicas, it gets the role of last leader only if the other is empty too.
            let is_pair = partition.replicas.len() == 2 && partition.reassignment.is_none();
            let is_trusted = is_pair || self.outages.has_original_log(partition);
            (is_trusted || best.is_none_or(|it| it.offset > 0)).then(|| wait.extended(timeout))
        }
    }
}

/// Whether the offline partition gets an unclean election without a request.
fn is_automatic(image: &Image, partition: &Partition) -> bool {
    applies(image, partition)
        && (!partition.has_clean_replica() || image.allows_unclean(partition.topic_id))
}

/// Whether the offline partition would have a leader without the comparison.
pub fn has_fallback(image: &Image, partition: &Partition) -> bool {
    returned_leader(image, partition).is_some()
        || (candidates(image, partition).next().is_some()
            && image.allows_unclean(partition.topic_id))
}
