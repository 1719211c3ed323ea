//! Decides how long an offline partition waits for the logs of its replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dmq_metadata::longest_log::{
    Coverage, LogChoice, applies, awaits_eligible, candidates, epochs, has_fallback,
};
use dmq_metadata::{
    BrokerId, Image, LeaderEpoch, Operation, Partition, PartitionKey, ReplicaGap, TopicId, balance,
};

use super::{LogEnds, Questions};

/// How long online replicas have to respond when availability comes first.
pub const SHORT_WAIT: Duration = Duration::from_secs(5);

/// Decides when the automatic elections of one controller are due.
#[derive(Clone, Debug, Default)]
pub(super) struct Elector {
    pub(super) ends: LogEnds,
    /// Empty once the connection has worked, because waiting is then worthwhile.
    pub(super) failures: ConnectionFailures,
    /// See [`super::Found::busy`].
    pub(super) busy: BTreeSet<BrokerId>,
    /// `None` before the first observation.
    waits: Option<BTreeMap<PartitionKey, Wait>>,
}

/// What suggests that the controller will never learn the log ends.
#[derive(Clone, Debug, Default)]
pub(super) struct ConnectionFailures {
    /// The topics for which a broker denied the latest request.
    pub(super) denied: BTreeSet<TopicId>,
    /// The online brokers that the controller has failed to reach for several seconds.
    pub(super) unreachable: BTreeSet<BrokerId>,
}

#[derive(Clone, Copy, Debug)]
struct Wait {
    leader_epoch: LeaderEpoch,
    /// Since when the partition would have a leader without the comparison.
    since: Option<Duration>,
    /// Whether all replicas may have been down while the topic allowed unclean elections. The first
    /// to return is then an arbitrary one.
    follows_outage: bool,
}

impl Elector {
    /// Notes which partitions are waiting, and returns what to ask the brokers.
    pub(super) fn observe(&mut self, image: &Image, now: Duration) -> Questions {
        let (mut waits, before) = (BTreeMap::new(), self.waits.take());
        for partition in image
            .offline_partitions()
            .filter(|it| is_automatic(image, it))
        {
            let old = before.as_ref().and_then(|it| it.get(&partition.key()));
            let old = old.filter(|it| it.leader_epoch == partition.leader_epoch);
            let has_candidate = candidates(image, partition).next().is_some();
            let since = old.and_then(|it| it.since).unwrap_or(now);
            let wait = Wait {
                leader_epoch: partition.leader_epoch,
                since: has_fallback(image, partition).then_some(since),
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
        self.ends.missing(image, &keys)
    }

    /// Returns the online brokers whose responses the waiting partitions still need.
    pub(super) fn unanswered(&self, image: &Image) -> BTreeSet<BrokerId> {
        let keys: Vec<PartitionKey> = self.waits.iter().flatten().map(|(key, _)| *key).collect();
        self.ends.missing(image, &keys).into_keys().collect()
    }

    /// Returns the gaps to record, and the elections that have all their log ends or need not wait for
    /// them any longer. `timeout` applies only to topics that allow unclean elections.
    pub(super) fn due(
        &self,
        image: &Image,
        now: Duration,
        timeout: Duration,
    ) -> (Vec<ReplicaGap>, Vec<Operation>) {
        let (mut gaps, mut elections) = (Vec::new(), Vec::new());
        for (key, wait) in self.waits.iter().flatten() {
            let partition = image.partition(key.0, key.1).filter(|partition| {
                partition.leader_epoch == wait.leader_epoch && is_automatic(image, partition)
            });
            let Some(partition) = partition else {
                continue;
            };
            let is_over = |choice: &LogChoice| {
                let waited = wait.since.map(|since| now.saturating_sub(since));
                let limit = self.limit(image, partition, wait, *choice, timeout);
                has_fallback(image, partition) && limit.is_some() && waited >= limit
            };
            let choice = self.ends.choose(image, partition);
            let choice =
                choice.filter(|choice| choice.coverage == Coverage::Complete || is_over(choice));
            let winner = choice.map(|choice| choice.broker);
            gaps.extend(self.ends.new_gaps(image, partition, winner));
            if choice.is_some() {
                elections.push(balance::unclean_election(partition, choice));
            }
        }
        (gaps, elections)
    }

    /// Returns how long the missing log ends are worth waiting for, or `None` if there is no limit.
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
        let undecided = self.ends.undecided(image, partition);
        let has_nothing_to_add = |id: BrokerId| {
            let bound = image.ceiling(partition, id).zip(end(choice.broker));
            bound.is_some_and(|(ceiling, best)| ceiling.is_reached_by(best))
        };
        let is_missing = |id: BrokerId| match epochs(image, partition, id) {
            Some(_) => end(id).is_none() || undecided.contains_key(&id),
            None => image.broker(id).is_some() && !is_failover && !has_nothing_to_add(id),
        };
        // All brokers have the same ACLs, so the absent ones would deny the request too.
        let is_denied = self.failures.denied.contains(&partition.topic_id)
            && partition.replicas.iter().all(|id| end(*id).is_none());
        // Whatever keeps the controller from the online brokers would keep it from the others.
        let is_cut_off = candidates(image, partition)
            .all(|id| self.failures.unreachable.contains(&id) && end(id).is_none());
        let mut missing = partition.replicas.clone();
        missing.retain(|id| is_missing(*id));
        let is_busy = missing.iter().any(|id| self.busy.contains(id));
        if is_cut_off || missing.is_empty() {
            Some(Duration::ZERO)
        } else if missing.into_iter().all(has_nothing_to_add) {
            // These are online and may have copied more, but whatever kept them out of sync may also
            // keep them from responding.
            Some(SHORT_WAIT)
        } else if is_failover || is_denied {
            Some(SHORT_WAIT.min(timeout))
        } else {
            (allows_unclean && !is_busy).then_some(timeout)
        }
    }
}

/// Whether the offline partition gets an unclean election without a request.
fn is_automatic(image: &Image, partition: &Partition) -> bool {
    applies(image, partition)
        && (!awaits_eligible(image, partition) || image.allows_unclean(partition.topic_id))
}
