//! Compares the logs of an offline partition's replicas.

use std::collections::BTreeMap;

use dmq_metadata::longest_log::{
    Coverage, Epochs, LogChoice, LogEnd, Question, candidates, epochs, returned_leader,
};
use dmq_metadata::{BrokerId, Image, Partition, PartitionKey, minimum_isr};

/// The log ends that brokers have reported.
#[derive(Debug, Default)]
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
        let (asked_at, end) = self.0.get(&(partition.key().into(), broker))?;
        (epochs(image, partition, broker) == Some(*asked_at)).then_some(*end)
    }

    /// Forgets the partitions that `is_wanted` rejects.
    pub(super) fn retain(&mut self, is_wanted: impl Fn(&PartitionKey) -> bool) {
        self.0.retain(|(question, _), _| is_wanted(&question.key));
    }

    /// Returns the candidates whose log ends are not known.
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
            unknown_leader.filter(|_| others >= minimum_isr(image, partition))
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
