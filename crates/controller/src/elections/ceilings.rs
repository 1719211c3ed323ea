//! Bounds the logs of fenced brokers, so that an election does not wait for a replica that has
//! nothing to add.
//!
//! A replica that has left has no acknowledged record beyond where its leader's log ended afterwards.
//! Unlike the time since it left, that holds however much a crash takes from the leader. It
//! does not hold for a broker that keeps copying while it is fenced, which the guarantees except.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dmq_metadata::longest_log::{LogEnd, applies};
use dmq_metadata::{Broker, BrokerId, Image, Partition, PartitionKey};

use super::Questions;

/// Lets the new leaders take over, and a broker that is shutting down stop fetching.
const FIRST_DELAY: Duration = Duration::from_secs(2);
/// Retries continue, because partitions can be created on a broker that is down.
const BACKOFF_MAX: Duration = Duration::from_mins(5);

#[derive(Debug, Default)]
pub(super) struct Ceilings(BTreeMap<BrokerId, Absence>);

#[derive(Debug)]
struct Absence {
    /// Any change replaces this row, so a return between two observations is noticed too.
    broker: Arc<Broker>,
    ends: BTreeMap<PartitionKey, LogEnd>,
    asked_at: Duration,
    backoff: Duration,
}

impl Absence {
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
        for id in &partition.replicas {
            if let Some(absence) = self.0.get_mut(id) {
                absence.ends.entry(partition.key()).or_insert(end);
            }
        }
    }

    /// Whether a log that ends at `end` is known to have all that the absent replica has.
    pub(super) fn is_covered(
        &self,
        image: &Image,
        key: PartitionKey,
        absent: BrokerId,
        end: LogEnd,
    ) -> bool {
        let absence = self.0.get(&absent).filter(|it| it.is_current(image));
        absence
            .and_then(|it| it.ends.get(&key))
            .is_some_and(|ceiling| {
                // A log whose records have all expired has no epoch.
                end.offset >= ceiling.offset && (end.epoch.is_none() || end.epoch >= ceiling.epoch)
            })
    }
}
