//! Decides how long an offline partition waits for the logs of its replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use dmq_metadata::longest_log::{
    Coverage, LogChoice, LogEnd, Question, applies, candidates, epochs, has_fallback,
};
use dmq_metadata::{
    BrokerId, Image, LeaderEpoch, Operation, Partition, PartitionKey, TopicId, balance,
};

use super::ceilings::Ceilings;
use super::outages::Outages;
use super::{LogEnds, Questions};

/// How long online replicas have to respond when availability comes first.
pub const SHORT_WAIT: Duration = Duration::from_secs(5);
/// How long a topic that allows unclean elections waits for the other brokers after an outage.
const OUTAGE_WAIT: Duration = Duration::from_mins(1);
/// How many timeouts a partition waits in total for brokers that are starting. A broker with a hung
/// disk would otherwise keep it offline forever.
const STARTUP_TIMEOUTS: u32 = 12;

/// Decides when the automatic elections of one controller are due.
#[derive(Clone, Debug, Default)]
pub(super) struct Elector {
    pub(super) ends: LogEnds,
    /// The topics for which a broker denied the latest request.
    pub(super) denied: BTreeSet<TopicId>,
    /// The online brokers that the controller has given up asking.
    pub(super) unreachable: BTreeSet<BrokerId>,
    /// The brokers that are alive, but cannot respond until they have recovered their logs.
    pub(super) starting: BTreeSet<BrokerId>,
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
    /// Starts all waits over, so that time during which brokers could not return does not count
    /// against them.
    pub(super) fn restart(&mut self) {
        *self = Self {
            ceilings: mem::take(&mut self.ceilings),
            outages: mem::take(&mut self.outages),
            ..Self::default()
        };
    }

    /// Prepares a node that may not elect to take over, and returns what to ask the brokers.
    pub(super) fn stand_by(&mut self, image: &Image, now: Duration) -> Questions {
        self.restart();
        self.outages.observe(image);
        self.ceilings.ask(image, now)
    }

    /// Notes which partitions are waiting, and returns what to ask the brokers.
    pub(super) fn observe(&mut self, image: &Image, now: Duration) -> Questions {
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
        self.ends.retain(|key| waits.contains_key(key));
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
    pub(super) fn record(
        &mut self,
        image: &Image,
        broker: BrokerId,
        question: Question,
        end: LogEnd,
    ) {
        match image.partition(question.key.0, question.key.1) {
            Some(row) if row.leader == Some(broker) => self.ceilings.record(row, end),
            _ => self.ends.record(image, broker, question, end),
        }
    }

    /// Returns the elections that have all their log ends, or have waited long enough for them.
    pub(super) fn due(&self, image: &Image, now: Duration, timeout: Duration) -> Vec<Operation> {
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
            is_due.then(|| balance::unclean_election(image, partition, Some(choice)))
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
        let undecided = self.ends.undecided(image, partition);
        let is_missing = |id: &BrokerId| {
            image.broker(*id).is_some()
                && (!is_failover || epochs(image, partition, *id).is_some())
                && (end(*id).is_none() || undecided.contains_key(id))
                && !self.unreachable.contains(id)
                && !best.is_some_and(|it| self.ceilings.is_covered(image, partition, *id, it))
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
