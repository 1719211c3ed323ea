//! A replica's log. A record is identified by its offset and the epoch in which it was written.

use dmq_metadata::LeaderEpoch;
use dmq_metadata::longest_log::LogEnd;

/// Each epoch that has records, with the offset at which they end.
#[derive(Clone, Debug, Default)]
pub(super) struct Log(Vec<(LeaderEpoch, u64)>);

impl Log {
    pub(super) fn end(&self) -> u64 {
        self.0.last().map_or(0, |(_, end)| *end)
    }

    pub(super) fn log_end(&self, up_to: Option<LeaderEpoch>) -> LogEnd {
        let is_asked = |(epoch, _): &&(LeaderEpoch, u64)| up_to.is_none_or(|last| *epoch <= last);
        let last = self.0.iter().rfind(is_asked);
        LogEnd::new(
            last.map(|(epoch, _)| *epoch),
            last.map_or(0, |(_, end)| *end),
        )
    }

    pub(super) fn append(&mut self, epoch: LeaderEpoch, records: u64) {
        let end = self.end() + records;
        if records > 0 {
            self.0.pop_if(|(last, _)| *last == epoch);
            self.0.push((epoch, end));
        }
    }

    /// Returns the records before `offset`.
    pub(super) fn prefix(&self, offset: u64) -> Self {
        let mut prefix = Self::default();
        for &(epoch, end) in &self.0 {
            prefix.append(epoch, end.min(offset) - prefix.end());
        }
        prefix
    }

    /// Returns the number of records that both logs start with.
    pub(super) fn shared(&self, other: &Self) -> u64 {
        let mut shared = 0;
        for (own, other) in self.0.iter().zip(&other.0) {
            if own.0 == other.0 {
                shared = own.1.min(other.1);
            }
            if own != other {
                break;
            }
        }
        shared
    }

    pub(super) fn contains(&self, other: &Self) -> bool {
        self.shared(other) == other.end()
    }
}
