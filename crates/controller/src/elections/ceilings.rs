//! Bounds the logs of fenced brokers, so that an election does not wait for a replica that has
//! nothing to add.
//!
//! A replica that has left has no record that it acknowledged beyond where its leader's log ended
//! afterwards. Unlike the time since it left, that holds however much a crash takes from the leader.
//! What it copies while it is fenced does not count, which the guarantees except.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dmq_metadata::log_dirs::ReplicaIndex;
use dmq_metadata::longest_log::{LogEnd, applies};
use dmq_metadata::{Broker, BrokerId, Image, LeaderEpoch, Partition, PartitionKey};

use super::Questions;

/// Lets the new leaders take over, and a broker that is shutting down stop fetching.
const FIRST_DELAY: Duration = Duration::from_secs(2);
/// Retries continue, because partitions can be created on a broker that is down.
const BACKOFF_MAX: Duration = Duration::from_mins(5);

#[derive(Clone, Debug, Default)]
pub(super) struct Ceilings(BTreeMap<BrokerId, Absence>);

#[derive(Clone, Debug)]
struct Absence {
    /// Any change replaces this row, so a return between two observations is noticed too.
    broker: Arc<Broker>,
    /// The replicas at the start of the absence.
    replicas: ReplicaIndex,
    ends: BTreeMap<PartitionKey, Ceiling>,
    asked_at: Duration,
    backoff: Duration,
}

/// Where a leader's log ended.
#[derive(Clone, Copy, Debug)]
struct Ceiling {
    end: LogEnd,
    leader_epoch: LeaderEpoch,
}

impl Ceiling {
    /// Whether a log that ends at `end` has every acknowledged record that this leader had. One that
    /// ends in an epoch between its last record and its leadership may have diverged from it.
    fn is_reached_by(self, end: LogEnd) -> bool {
        // A log whose records have all expired has no epoch.
        let epochs = end.epoch.zip(self.end.epoch);
        end.offset >= self.end.offset
            && epochs.is_none_or(|(own, last)| own == last || own >= self.leader_epoch)
    }
}

impl Absence {
    /// Whether a move has added the replica during the absence, so that it cannot have any records.
    /// The same is not true of a replica that was adopted after a restore.
    fn is_empty_in(&self, partition: &Partition) -> bool {
        let id = self.broker.id;
        !partition.original().contains(&id) && !self.replicas.contains(id, partition.key())
    }

    fn is_current(&self, image: &Image) -> bool {
        let row = image.broker(self.broker.id);
        row.is_some_and(|row| Arc::ptr_eq(row, &self.broker))
    }
}

impl Ceilings {
    /// Returns the questions for the leaders that are due.
    pub(super) fn ask(&mut self, image: &Image, now: Duration) -> Questions {
        let mut questions = Questions::new();
        self.0.retain(|_, absence| absence.is_current(image));
        for broker in image.brokers().filter(|it| it.fenced && it.kafka.is_some()) {
            let absence = self.0.entry(broker.id).or_insert_with(|| Absence {
                broker: Arc::clone(broker),
                replicas: image.replica_index(),
                ends: BTreeMap::new(),
                asked_at: now,
                backoff: FIRST_DELAY,
            });
            if now < absence.asked_at + absence.backoff {
                continue;
            }
            absence.asked_at = now;
            absence.backoff = (absence.backoff * 2).min(BACKOFF_MAX);
            for row in image.partitions_on(broker.id, None) {
                if let Some(leader) = row.leader
                    && !absence.is_empty_in(row)
                    && !absence.ends.contains_key(&row.key())
                    && applies(image, row)
                {
                    questions.entry(leader).or_default().push(row.key().into());
                }
            }
        }
        for keys in questions.values_mut() {
            keys.sort_unstable();
            keys.dedup();
        }
        questions
    }

    /// Stores where the log of the partition's leader ends.
    pub(super) fn record(&mut self, partition: &Partition, end: LogEnd) {
        let leader_epoch = partition.leader_epoch;
        for id in &partition.replicas {
            if let Some(absence) = self.0.get_mut(id) {
                absence
                    .ends
                    .entry(partition.key())
                    .or_insert(Ceiling { end, leader_epoch });
            }
        }
    }

    /// Whether a log that ends at `end` is known to have all that the absent replica has.
    pub(super) fn is_covered(
        &self,
        image: &Image,
        partition: &Partition,
        absent: BrokerId,
        end: LogEnd,
    ) -> bool {
        let absence = self.0.get(&absent).filter(|it| it.is_current(image));
        absence.is_some_and(|absence| {
            let ceiling = absence.ends.get(&partition.key());
            absence.is_empty_in(partition)
                || ceiling.is_some_and(|ceiling| ceiling.is_reached_by(end))
        })
    }
}
