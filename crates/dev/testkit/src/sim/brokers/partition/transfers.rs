//! What a safe quarantine asks a partition's replicas, and what it must not lose.

use dmq_controller::transfers::ReplicaLog;
use dmq_kafka::client::producers::{Producer, Producers};
use dmq_metadata::{BrokerId, Command, Partition};

use super::SimPartition;
use crate::sim::history::Violation;

impl SimPartition {
    /// Checks that a safe quarantine discards no `acks=1` record, unless a crash has already lost it.
    pub(super) fn check_transfer(
        &self,
        command: &Command,
        new: &Partition,
    ) -> Result<(), Violation> {
        let Command::TransferLeaders(request) = command else {
            return Ok(());
        };
        let successor = new.leader.and_then(|id| self.replicas.get(&id));
        let Some((old, successor)) = self.replicas.get(&request.broker_id).zip(successor) else {
            return Ok(());
        };
        if is_idempotent(new) || successor.has_crashed || successor.log.contains(&old.log) {
            return Ok(());
        }
        Err(format!("{command:?} discarded acks=1 records: {self:?}"))
    }

    /// Returns a log's end and producers, if its broker has the row's leader epoch.
    pub(in crate::sim::brokers) fn report(
        &self,
        id: BrokerId,
        row: &Partition,
    ) -> Option<ReplicaLog> {
        let log = self.log(id, row.leader_epoch)?;
        let mut producers = Producers::new();
        if is_idempotent(row) && log.end() > 0 {
            let producer = Producer {
                epoch: 0,
                last_sequence: i32::try_from(log.end() - 1).ok()?,
                transaction_start: None,
            };
            producers.insert(0, producer);
        }
        let end = log.log_end(None);
        Some(ReplicaLog { end, producers })
    }
}

/// Whether one idempotent producer writes all of a partition's records. In the other partitions, any
/// record may have been acknowledged by the leader alone.
fn is_idempotent(row: &Partition) -> bool {
    row.partition_id.0.is_multiple_of(2)
}
