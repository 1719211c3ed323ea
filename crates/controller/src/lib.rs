//! What the controller decides about brokers, partitions and jobs without being asked. Sessions and
//! fencing are in [`dmq_replica`] instead, because they must be ordered with the log.
//!
//! Observations and time go in, and commands, probes and findings come out. This crate has no I/O
//! or clock, so the server and the simulator run the same code. A time is a `Duration` since an
//! origin that the caller chooses.

pub mod backoff;
pub mod balancer;
pub mod broker_min_isr;
pub mod coordinators;
pub mod crashes;
pub mod elections;
#[cfg(test)]
mod fixtures;
pub mod handshakes;
pub mod heartbeats;
pub mod holds;
pub mod incarnation;
pub mod jobs;
pub mod removals;
pub mod stalls;
pub mod transfers;
pub mod unsupported;

use std::time::Duration;

use dmq_metadata::{Batch, Command, Image, OPERATIONS_MAX, Operation, Term};
use dmq_replica::Status;

/// What a node knows by itself, without asking the brokers.
#[derive(Clone, Copy, Debug)]
pub struct LocalState<'a> {
    pub now: Duration,
    pub image: &'a Image,
    pub status: &'a Status,
}

/// Returns the term in which the node may act as the controller. A leader that has yet to apply the
/// entries of earlier terms would decide from outdated state.
pub fn active_term(status: &Status) -> Option<Term> {
    status.is_caught_up_leader().then_some(status.term)
}

/// Splits operations into entries, so that clients' commands can interleave with them.
fn batches(operations: &[Operation]) -> Vec<Command> {
    let batch = |chunk: &[Operation]| {
        let operations = chunk.to_vec();
        Command::Batch(Batch { operations })
    };
    operations.chunks(OPERATIONS_MAX).map(batch).collect()
}
