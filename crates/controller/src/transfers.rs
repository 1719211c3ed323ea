//! Moves the partitions that a safe quarantine has left to their sick leader, where the logs prove
//! that no acknowledged record is discarded. See `docs/development/quarantine.md`.
//!
//! A partition's logs are compared twice. The first comparison spares it a pause that cannot succeed.
//! Only the second is proof, because the leader's log cannot grow during the pause.

mod gap;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dmq_metadata::kept_leaders::{self, successors};
use dmq_metadata::{
    BrokerId, Image, OPERATIONS_MAX, Partition, PartitionKey, Transfer, TransferLeaders,
};

pub use self::gap::ReplicaLog;
use crate::stalls::Timeouts;

/// The time between steps. Clients wait during a pause, so it is short.
pub const TICK: Duration = Duration::from_millis(100);
/// How often each partition is tried. An `acks=1` record stays in the gap for as long as the fault
/// lasts, and each attempt can block a request handler of a broker whose disk hangs.
const PASSES_MAX: u32 = 3;

/// The logs that brokers have reported, each in the leader epoch of its [`Survey`].
pub type Logs = BTreeMap<(PartitionKey, BrokerId), ReplicaLog>;

/// Asks for the logs of some of a quarantined broker's partitions. All are paused, or none is.
#[derive(Debug)]
pub struct Survey {
    pub broker: BrokerId,
    /// Each partition, with the replicas that could take it over.
    partitions: Vec<(Arc<Partition>, Vec<BrokerId>)>,
    /// A log that is unknown by then proves nothing.
    pub deadline: Duration,
}

/// The memory of the active controller during one term.
#[derive(Debug, Default)]
pub struct LeaderTransfer {
    case: Option<Case>,
}

/// The progress in one quarantine.
#[derive(Debug)]
struct Case {
    broker: BrokerId,
    /// A broker that has not applied the metadata log up to here would not notice a pause either.
    awaited_offset: u64,
    passes: u32,
    next_pass_at: Duration,
    /// The partitions that the current pass has yet to try.
    untried: Vec<PartitionKey>,
    pause_deadline: Option<Duration>,
}

impl LeaderTransfer {
    /// Returns the survey that is due. The caller commits its conclusion before the next step.
    /// `applied` returns the end of the metadata that a broker has applied, by its last heartbeat.
    pub fn step(
        &mut self,
        now: Duration,
        image: &Image,
        timeouts: Timeouts,
        applied: impl Fn(BrokerId) -> Option<u64>,
    ) -> Option<Survey> {
        let earlier = self.case.take();
        let (broker, _) = image
            .quarantines()
            .find(|(id, stored)| stored.keeps_leaders && image.is_quarantined(*id))?;
        let case = earlier.filter(|case| case.broker == broker);
        let case = self.case.insert(case.unwrap_or_else(|| Case {
            broker,
            awaited_offset: image.kafka_offset(),
            passes: 0,
            next_pass_at: now,
            untried: Vec::new(),
            pause_deadline: None,
        }));
        // An earlier controller may have paused these.
        let paused = kept_leaders::paused(image, broker);
        if !paused.is_empty() {
            let deadline = *case.pause_deadline.get_or_insert(now + timeouts.stall);
            return Some(Survey::new(image, broker, paused, deadline));
        }
        case.pause_deadline = None;
        if applied(broker) < Some(case.awaited_offset) {
            return None;
        }
        let batch = case.next_batch(now, image, timeouts);
        (!batch.is_empty()).then(|| Survey::new(image, broker, batch, now + timeouts.stall))
    }
}

impl Case {
    fn next_batch<'a>(
        &mut self,
        now: Duration,
        image: &'a Image,
        timeouts: Timeouts,
    ) -> Vec<&'a Arc<Partition>> {
        let broker = self.broker;
        let can_move = |row: &&Arc<Partition>| !successors(image, row, broker).is_empty();
        if self.untried.is_empty() {
            if self.passes == PASSES_MAX || now < self.next_pass_at {
                return Vec::new();
            }
            self.passes += 1;
            let movable = image.partitions_on(broker, None).filter(can_move);
            self.untried = movable.map(|row| row.key()).collect();
        }
        self.next_pass_at = now + timeouts.suspicion * self.passes;
        let first = self.untried.len().saturating_sub(OPERATIONS_MAX);
        let keys = self.untried.drain(first..);
        let rows = keys.filter_map(|(topic, id)| image.partition(topic, id));
        rows.filter(can_move).collect()
    }
}

impl Survey {
    fn new(
        image: &Image,
        broker: BrokerId,
        rows: Vec<&Arc<Partition>>,
        deadline: Duration,
    ) -> Self {
        let rows = rows.into_iter().take(OPERATIONS_MAX);
        let partitions = rows.map(|row| (Arc::clone(row), successors(image, row, broker)));
        Self {
            broker,
            partitions: partitions.collect(),
            deadline,
        }
    }

    /// Returns the partitions to ask each broker about.
    pub fn questions(&self) -> BTreeMap<BrokerId, Vec<&Partition>> {
        let mut questions = BTreeMap::<_, Vec<&Partition>>::new();
        for (row, successors) in &self.partitions {
            for replica in successors.iter().chain([&self.broker]) {
                questions.entry(*replica).or_default().push(row);
            }
        }
        questions
    }

    /// Returns the request that the logs justify, if any.
    pub fn conclude(&self, now: Duration, logs: &Logs) -> Option<TransferLeaders> {
        let transfers = self.partitions.iter().filter_map(|(row, successors)| {
            let log_of = |replica: BrokerId| logs.get(&(row.key(), replica));
            let is_complete = |replica: &BrokerId| {
                let pair = log_of(*replica).zip(log_of(self.broker));
                pair.is_some_and(|(own, leader)| own.has_acknowledged_records_of(leader))
            };
            let successor = successors.iter().copied().find(is_complete);
            if row.leader.is_some() {
                return successor.map(|_| Transfer::new(row, None));
            }
            // A broker reports no log until it has applied the pause.
            let mut replicas = successors.iter().chain([&self.broker]);
            let is_final = now >= self.deadline || replicas.all(|id| log_of(*id).is_some());
            let leader = successor.or(is_final.then_some(self.broker))?;
            Some(Transfer::new(row, Some(leader)))
        });
        let transfers: Vec<Transfer> = transfers.collect();
        (!transfers.is_empty()).then_some(TransferLeaders {
            broker_id: self.broker,
            transfers,
        })
    }
}
