//! Drops the replicas that a move no longer needs, once a replica that stays is known to be alive.
//!
//! The ISR does not show that, because a broker that has lost power and the end of its log stays in
//! it until it is fenced. The evidence is a heartbeat whose metadata offset proves that it was sent
//! after the replica had become dispensable, so no clock is involved.

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_metadata::{
    BrokerId, Command, Confirmation, DropReplicas, OPERATIONS_MAX, PartitionKey, reassignment,
};

use crate::LocalState;
use crate::heartbeats::{Heartbeats, SeenRow};

/// The time between steps.
pub const TICK: Duration = Duration::from_millis(200);

/// The memory of the active controller during one term.
#[derive(Clone, Debug, Default)]
pub struct Removals {
    /// The partitions that can drop a replica.
    due: BTreeMap<PartitionKey, SeenRow>,
}

impl Removals {
    /// `heartbeats` has only those since the last step, so that a command that fails is not repeated
    /// on old evidence.
    pub fn step(&mut self, local: LocalState<'_>, heartbeats: &Heartbeats) -> Vec<Command> {
        let LocalState { image, status, .. } = local;
        let before = std::mem::take(&mut self.due);
        if status.is_leadership_frozen {
            return Vec::new();
        }
        let mut confirmations = Vec::new();
        for row in image.moving_partitions() {
            let Some(after) = reassignment::after_removal(image, row) else {
                continue;
            };
            let seen = SeenRow::observe(before.get(&row.key()).copied(), image, row);
            self.due.insert(row.key(), seen);
            let is_fresh = |id: &BrokerId| seen.is_read_by(image, heartbeats, *id);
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
