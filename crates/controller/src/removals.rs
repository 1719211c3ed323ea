//! Drops the replicas that a move no longer needs, once a replica that stays is known to be alive.
//!
//! The ISR does not show that, because a broker that has lost power and the end of its log stays in
//! it until it is fenced. The evidence is a heartbeat whose metadata offset proves that it was sent
//! after the replica had become dispensable, so no clock is involved.

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_metadata::{
    BrokerId, Command, Confirmation, DropReplicas, FeatureLevel, OPERATIONS_MAX, PartitionEpoch,
    PartitionKey, reassignment,
};

use crate::LocalState;

/// The time between steps.
pub const TICK: Duration = Duration::from_millis(200);

/// Brokers that have sent a heartbeat, each with the end of the metadata that it had applied.
pub type Heartbeats = BTreeMap<BrokerId, u64>;

/// The memory of the active controller during one term.
#[derive(Clone, Debug, Default)]
pub struct Removals {
    /// For each partition that can drop a replica, its epoch and the metadata's end when that was
    /// first seen.
    due: BTreeMap<PartitionKey, (PartitionEpoch, u64)>,
}

impl Removals {
    /// `heartbeats` has only those since the last step, so that a command that fails is not repeated
    /// on old evidence.
    pub fn step(&mut self, local: LocalState<'_>, heartbeats: &Heartbeats) -> Vec<Command> {
        let LocalState { image, status, .. } = local;
        let before = std::mem::take(&mut self.due);
        if image.feature_level() < FeatureLevel::CONFIRMED_REMOVALS || status.is_leadership_frozen {
            return Vec::new();
        }
        let mut confirmations = Vec::new();
        for row in image.moving_partitions() {
            let Some(after) = reassignment::after_removal(image, row) else {
                continue;
            };
            let seen = before.get(&row.key());
            let seen = seen.filter(|(epoch, _)| *epoch == row.partition_epoch);
            let since = seen.map_or(image.kafka_offset(), |(_, offset)| *offset);
            self.due.insert(row.key(), (row.partition_epoch, since));
            // An offset beyond the log's end belongs to another history.
            let fresh = since..=image.kafka_offset();
            let is_fresh = |id: &BrokerId| heartbeats.get(id).is_some_and(|it| fresh.contains(it));
            let witness = after.isr.iter().copied().find(is_fresh);
            confirmations.extend(witness.map(|broker_id| Confirmation {
                topic_id: row.topic_id,
                partition_id: row.partition_id,
                partition_epoch: row.partition_epoch,
                broker_id,
            }));
        }
        let command = |chunk: &[Confirmation]| {
            let confirmations = chunk.to_vec();
            Command::DropReplicas(DropReplicas { confirmations })
        };
        confirmations.chunks(OPERATIONS_MAX).map(command).collect()
    }
}

#[cfg(test)]
mod tests;
