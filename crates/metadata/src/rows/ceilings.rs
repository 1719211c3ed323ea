//! The stored bound on the log of a replica that is out of sync.

use super::changes::Change;
use super::ids::LeaderEpoch;
use super::kafka::replica_rows::CEILINGS;
use super::log_ends::LogEnd;
use super::partition::ReplicaKey;
use super::wire::wire_struct;

/// Where a leader's log ended while a replica was out of sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ceiling {
    pub leader_epoch: LeaderEpoch,
    pub end_offset: u64,
    /// The epoch of the last record, or `None` if the log had no records.
    pub last_epoch: Option<LeaderEpoch>,
}

wire_struct! { Ceiling = Ceiling { leader_epoch, end_offset, last_epoch } }

impl Ceiling {
    /// Whether a log that ends at `end` has every acknowledged record that this leader had. One that
    /// ends in an epoch between its last record and its leadership may have diverged from it.
    pub fn is_reached_by(self, end: LogEnd) -> bool {
        let end = end.before_gap();
        // A log whose records have all expired has no epoch.
        let epochs = end.epoch.zip(self.last_epoch);
        end.offset >= self.end_offset
            && epochs.is_none_or(|(own, last)| own == last || own >= self.leader_epoch)
    }

    /// Parses `LEADER_EPOCH END_OFFSET [LAST_EPOCH]`.
    pub(crate) fn parse(value: &str) -> Option<Self> {
        let mut words = value.split(' ');
        let ceiling = Self {
            leader_epoch: LeaderEpoch(words.next()?.parse().ok()?),
            end_offset: words.next()?.parse().ok()?,
            last_epoch: words
                .next()
                .map(str::parse)
                .transpose()
                .ok()?
                .map(LeaderEpoch),
        };
        words.next().is_none().then_some(ceiling)
    }

    pub(crate) fn put(self, replica: ReplicaKey) -> Change {
        let last_epoch = self.last_epoch.map_or_default(|epoch| format!(" {epoch}"));
        let value = format!("{} {}{last_epoch}", self.leader_epoch, self.end_offset);
        CEILINGS.put(replica, value)
    }
}
