//! Decides whether the records that a follower lacks can have been acknowledged.
//!
//! An idempotent producer uses `acks=all`, so none of its records is acknowledged while an in-sync or
//! eligible replica lacks it. Its sequence numbers count those records. Any other record in the gap
//! may have been written with `acks=1`, so each count here must be a lower bound.

use std::cmp::Ordering;

use dmq_kafka::client::producers::{Producer, Producers};
use dmq_metadata::longest_log::LogEnd;

/// Sequence numbers wrap around to 0 after `i32::MAX`.
const SEQUENCES: i64 = 1 << 31;
const NO_SEQUENCE: i32 = -1;

/// What a broker reports about its replica of a partition.
#[derive(Clone, Debug)]
pub struct ReplicaLog {
    pub end: LogEnd,
    /// Must be read after `end`. A follower that copies records in between then explains less of its
    /// gap, never more.
    pub producers: Producers,
}

impl ReplicaLog {
    /// Whether this in-sync or eligible replica has every record that its leader has acknowledged.
    pub(super) fn has_acknowledged_records_of(&self, leader: &Self) -> bool {
        // Only then is one log a prefix of the other. A follower that has yet to truncate can have
        // other records at the same offsets.
        if self.end.epoch != leader.end.epoch {
            return false;
        }
        let Some(gap) = leader.end.offset.checked_sub(self.end.offset) else {
            return false;
        };
        // A producer that the follower does not know may have expired there, or have started at any
        // sequence number, so it explains nothing.
        let counts = leader.producers.iter().filter_map(|(id, latest)| {
            let copied = self.producers.get(id)?;
            Some(records_between(copied, latest))
        });
        gap == 0 || gap == counts.sum::<u64>()
    }
}

/// Returns at least how many offsets a producer has taken between two of its states.
fn records_between(earlier: &Producer, later: &Producer) -> u64 {
    let last_copied = match later.epoch.cmp(&earlier.epoch) {
        Ordering::Less => return 0,
        Ordering::Equal => earlier.last_sequence,
        // Each epoch starts at 0. How far the earlier one got is unknown.
        Ordering::Greater => NO_SEQUENCE,
    };
    let sequences = match later.last_sequence {
        NO_SEQUENCE => 0,
        last => (i64::from(last) - i64::from(last_copied)).rem_euclid(SEQUENCES),
    };
    // The marker that ends a transaction has an offset, but no sequence number.
    let has_marker =
        earlier.transaction_start.is_some() && earlier.transaction_start != later.transaction_start;
    sequences.unsigned_abs() + u64::from(has_marker)
}
