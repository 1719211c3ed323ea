//! Where a replica's log ends, and which logs an unclean election has compared.

use super::ids::LeaderEpoch;
use super::wire::wire_choice;

/// Where a replica's log ends. Two logs with the same end have the same records, apart from gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEnd {
    /// The epoch of the last record, or `None` if the log has no records.
    pub epoch: Option<LeaderEpoch>,
    pub offset: u64,
    /// Where a power cut has taken records from before the end, if that is known.
    pub gap: Option<Gap>,
}

/// The start of a range of offsets that a log counts, but has no records for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Gap {
    /// The epoch of the record before it, or `None` if there is none.
    pub epoch: Option<LeaderEpoch>,
    pub offset: u64,
    /// The offset after the log's last record. It equals `offset` if no record follows the gap.
    pub records_end: u64,
}

impl LogEnd {
    /// Returns the end of a log without a known gap.
    pub const fn new(epoch: Option<LeaderEpoch>, offset: u64) -> Self {
        Self {
            epoch,
            offset,
            gap: None,
        }
    }

    /// Returns the end of the records up to which the log is complete.
    #[must_use]
    pub fn before_gap(self) -> Self {
        self.gap
            .map_or(self, |gap| Self::new(gap.epoch, gap.offset))
    }
}

/// Which logs a choice is based on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Coverage {
    /// Those of all replicas.
    Complete,
    /// Those of the replicas that responded.
    Partial,
    /// The winner's log is unknown.
    Skipped,
}

wire_choice! { "coverage": Coverage { Complete = 0, Partial = 1, Skipped = 2 } }
