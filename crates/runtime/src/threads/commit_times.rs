//! Measures the commit latency of each batch of entries.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use dmq_raft::{LogIndex, Persist};

/// Maximum number of uncommitted batches to track. Even without a quorum there are few, because
/// proposals are bounded.
const WAITING_MAX: usize = 4_096;

/// The time at which each uncommitted batch was submitted to the log.
#[derive(Debug, Default)]
pub(super) struct CommitTimes {
    waiting: VecDeque<(LogIndex, Instant)>,
}

impl CommitTimes {
    /// Records that a batch was submitted to the log.
    pub(super) fn submitted(&mut self, persist: &Persist, now: Instant) {
        if let Some(from) = persist.truncate_from {
            self.waiting.retain(|(last, _)| *last < from);
        }
        if let Some(last) = persist.entries.last()
            && self.waiting.len() < WAITING_MAX
        {
            self.waiting.push_back((last.index, now));
        }
    }

    /// Removes the batches that end at or before `up_to`, and returns their latencies.
    pub(super) fn committed(
        &mut self,
        up_to: LogIndex,
        now: Instant,
    ) -> impl Iterator<Item = Duration> {
        let count = self
            .waiting
            .iter()
            .take_while(|(last, _)| *last <= up_to)
            .count();
        self.waiting
            .drain(..count)
            .map(move |(_, since)| now.saturating_duration_since(since))
    }
}

#[cfg(test)]
mod tests {
    use dmq_raft::{Entry, EntryKind, IoSeq, Term};

    use super::*;

    fn group(truncate_from: Option<u64>, last: u64) -> Persist {
        Persist {
            io: IoSeq(1),
            hard_state: None,
            start: None,
            truncate_from: truncate_from.map(LogIndex),
            entries: vec![Entry {
                index: LogIndex(last),
                term: Term(1),
                kind: EntryKind::Noop,
                payload: bytes::Bytes::new(),
            }],
        }
    }

    #[test]
    fn commit_latency_is_recorded_once_per_batch_unless_it_is_truncated() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut times = CommitTimes::default();
        times.submitted(&group(None, 3), at(0));
        times.submitted(&group(None, 9), at(1));
        times.submitted(&group(Some(5), 5), at(2));
        let taken: Vec<_> = times.committed(LogIndex(4), at(10)).collect();
        assert_eq!(taken, [Duration::from_millis(10)]);
        let taken: Vec<_> = times.committed(LogIndex(9), at(10)).collect();
        assert_eq!(taken, [Duration::from_millis(8)]);
        assert_eq!(times.committed(LogIndex(99), at(11)).count(), 0);
    }
}
