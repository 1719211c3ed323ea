//! Compares the logs of an offline partition's replicas.
//!
//! Where two logs diverge, the one that was current more recently wins. Another wins only if it
//! extends that log. A later epoch alone proves nothing: its records may never have been committed,
//! while a leader after it has committed older ones at the same offsets.
//!
//! A log with a gap counts as ending there if another has all its records. Otherwise it may win, so
//! that the others copy the records after its gap before one of them takes over.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use dmq_metadata::longest_log::{
    Coverage, Epochs, Gap, LogChoice, LogEnd, Question, candidates, epochs, returned_leader,
};
use dmq_metadata::{
    BrokerId, Departure, FeatureLevel, Image, LeaderEpoch, Partition, PartitionKey, ReplicaGap,
    leaders_minimum_isr,
};

/// The log ends that brokers have reported.
#[derive(Clone, Debug, Default)]
pub struct LogEnds(BTreeMap<(Question, BrokerId), (Epochs, LogEnd)>);

/// What to ask each broker. A broker gets at most one question per partition.
pub type Questions = BTreeMap<BrokerId, Vec<Question>>;

impl LogEnds {
    /// Stores a response. `image` is the state from which the request was built.
    pub fn record(&mut self, image: &Image, broker: BrokerId, question: Question, end: LogEnd) {
        let partition = image.partition(question.key.0, question.key.1);
        if let Some(epochs) = partition.and_then(|it| epochs(image, it, broker)) {
            self.0.insert((question, broker), (epochs, end));
        }
    }

    /// Returns the log end of an available replica, unless it may have changed.
    pub fn get(&self, image: &Image, partition: &Partition, broker: BrokerId) -> Option<LogEnd> {
        self.response(image, partition, broker, None)
    }

    fn response(
        &self,
        image: &Image,
        partition: &Partition,
        broker: BrokerId,
        up_to: Option<LeaderEpoch>,
    ) -> Option<LogEnd> {
        let key = partition.key();
        let (asked_at, end) = self.0.get(&(Question { key, up_to }, broker))?;
        (epochs(image, partition, broker) == Some(*asked_at)).then_some(*end)
    }

    /// Adds the responses of `other`, and forgets those that may have changed.
    pub fn merge(&mut self, image: &Image, other: Self) {
        self.0.extend(other.0);
        self.0.retain(|(question, broker), (asked_at, _)| {
            let partition = image.partition(question.key.0, question.key.1);
            partition.and_then(|it| epochs(image, it, *broker)) == Some(*asked_at)
        });
    }

    /// Forgets the partitions that `is_wanted` rejects.
    pub(super) fn retain(&mut self, is_wanted: impl Fn(&PartitionKey) -> bool) {
        self.0.retain(|(question, _), _| is_wanted(&question.key));
    }

    /// Returns what has to be asked before the candidates can be compared.
    pub fn missing(&self, image: &Image, keys: &[PartitionKey]) -> Questions {
        let mut missing = Questions::new();
        for partition in keys.iter().filter_map(|key| image.partition(key.0, key.1)) {
            for broker in candidates(image, partition) {
                if self.get(image, partition, broker).is_none() {
                    missing
                        .entry(broker)
                        .or_default()
                        .push(partition.key().into());
                }
            }
            for (broker, epoch) in self.undecided(image, partition) {
                let (key, up_to) = (partition.key(), Some(epoch));
                missing
                    .entry(broker)
                    .or_default()
                    .push(Question { key, up_to });
            }
        }
        missing
    }

    /// Returns the candidates whose logs may or may not extend the best one, each with the epoch
    /// whose end would show it.
    pub(super) fn undecided(&self, image: &Image, partition: &Partition) -> Undecided {
        self.compare(image, partition).1
    }

    /// Returns the best leader by what is known, or `None` if there is no candidate.
    pub fn choose(&self, image: &Image, partition: &Partition) -> Option<LogChoice> {
        let known = self.comparable(image, partition);
        let is_unknown = |id: &BrokerId| self.get(image, partition, *id).is_none();
        let unknown: Vec<BrokerId> = candidates(image, partition).filter(is_unknown).collect();
        let with_data = known.iter().filter(|(_, end)| end.offset > 0).count();
        let unknown_leader = returned_leader(image, partition).filter(|id| unknown.contains(id));
        let guess = if with_data == 0 {
            unknown_leader.or(unknown.first().copied())
        } else {
            // If the others could commit records by themselves, these logs may be days behind,
            // whereas the last leader lacks only what it had not flushed.
            let others = partition.replicas.len() - with_data;
            unknown_leader.filter(|_| others >= leaders_minimum_isr(image, partition))
        };
        let (best, undecided) = self.compare(image, partition);
        let is_complete = known.len() == partition.replicas.len() && undecided.is_empty();
        // Of equal logs, the first wins, which keeps leaders balanced.
        let winner = known.iter().find(|(_, end)| Some(*end) == best);
        let (broker, coverage) = match guess {
            Some(broker) => (broker, Coverage::Skipped),
            None if is_complete => (winner?.0, Coverage::Complete),
            None => (winner?.0, Coverage::Partial),
        };
        let (broker_epoch, leader_epoch) = epochs(image, partition, broker)?;
        Some(LogChoice {
            broker,
            broker_epoch,
            leader_epoch,
            coverage,
        })
    }

    /// Returns the replicas that lack records which another has, or will once `winner` leads, and that
    /// are not known to yet.
    pub fn new_gaps(
        &self,
        image: &Image,
        partition: &Partition,
        winner: Option<BrokerId>,
    ) -> Vec<ReplicaGap> {
        if image.feature_level() < FeatureLevel::GAPS {
            return Vec::new();
        }
        let (logs, complete_to) = self.known(image, partition);
        let has_gap = |end: &LogEnd| end.gap.is_some_and(|gap| gap.offset < complete_to);
        // A shorter log would skip the winner's gap when it catches up.
        let is_inherited = logs
            .iter()
            .any(|(id, end)| Some(*id) == winner && has_gap(end));
        let gap = |&(broker_id, end): &(BrokerId, LogEnd)| {
            let offset = end.before_gap().offset;
            let lacks_records = has_gap(&end) || (is_inherited && offset < complete_to);
            (lacks_records && !image.has_gap(partition, broker_id)).then_some(ReplicaGap {
                topic_id: partition.topic_id,
                partition_id: partition.partition_id,
                broker_id,
                offset,
            })
        };
        logs.iter().filter_map(gap).collect()
    }

    /// Returns the known logs of the candidates, and the furthest that any reaches without a gap.
    fn known(&self, image: &Image, partition: &Partition) -> (Vec<(BrokerId, LogEnd)>, u64) {
        let known = |id| Some((id, self.get(image, partition, id)?));
        let logs: Vec<_> = candidates(image, partition).filter_map(known).collect();
        let complete_to = logs.iter().map(|(_, end)| end.before_gap().offset).max();
        (logs, complete_to.unwrap_or_default())
    }

    /// Returns the known logs of the candidates, each with the end that counts.
    fn comparable(&self, image: &Image, partition: &Partition) -> Vec<(BrokerId, LogEnd)> {
        let (mut logs, complete_to) = self.known(image, partition);
        let is_surpassed = |gap: Gap| gap.offset < complete_to && gap.records_end <= complete_to;
        for (_, end) in &mut logs {
            *end = if end.gap.is_some_and(is_surpassed) {
                end.before_gap()
            } else {
                LogEnd::new(end.epoch, end.offset)
            };
        }
        logs
    }

    /// Returns the end of the best log that is known, and the logs that might still beat it.
    fn compare(&self, image: &Image, partition: &Partition) -> (Option<LogEnd>, Undecided) {
        let mut logs = self.comparable(image, partition);
        let latest = logs.iter().filter_map(|(_, end)| end.epoch).max();
        let departures = known_departures(partition, latest.unwrap_or_default());
        logs.sort_by_key(|(id, end)| Reverse(recency(departures, *id, *end)));
        let (mut best, mut undecided) = (None, Undecided::new());
        for (id, end) in logs {
            let mut end_up_to = |epoch| {
                let response = self.response(image, partition, id, Some(epoch));
                undecided.extend(response.is_none().then_some((id, epoch)));
                response
            };
            if best.is_none_or(|best| extends(end, best, &mut end_up_to)) {
                best = Some(end);
            }
        }
        (best, undecided)
    }
}

type Undecided = BTreeMap<BrokerId, LeaderEpoch>;

/// Returns no departures if the quorum was restored or recovered after the `latest` record. The ISR
/// that the replicas have left was then that of a backup, which may be long out of date.
fn known_departures(partition: &Partition, latest: LeaderEpoch) -> &[Departure] {
    if latest.generation() < partition.leader_epoch.generation() {
        return &[];
    }
    &partition.departures
}

/// Orders logs by the latest leader that they are known to have agreed with. A replica had every
/// committed record when it left the ISR, and one with a record of an epoch follows that epoch's
/// leader. Within an epoch the record counts for more, because a member need not have fetched.
fn recency(departures: &[Departure], broker: BrokerId, end: LogEnd) -> impl Ord + use<> {
    let mut departures = departures.iter().zip(0..);
    let departure = departures.find(|(departure, _)| departure.broker == broker);
    let in_sync = departure.map(|(departure, order)| (Some(departure.leader_epoch), order));
    in_sync.max(Some((end.epoch, usize::MAX)))
}

/// Whether a log is known to have all records of the `best` one, and more. `end_up_to` returns where
/// it ends without the records of later epochs.
fn extends(
    end: LogEnd,
    best: LogEnd,
    end_up_to: impl FnOnce(LeaderEpoch) -> Option<LogEnd>,
) -> bool {
    // A log has no epoch if it is empty, or if its records were committed and have all expired.
    let Some((epoch, last)) = end.epoch.zip(best.epoch) else {
        return (end.offset, end.epoch) > (best.offset, best.epoch);
    };
    end.offset > best.offset
        && (epoch == last || (epoch > last && end_up_to(last).is_some_and(|part| part >= best)))
}
