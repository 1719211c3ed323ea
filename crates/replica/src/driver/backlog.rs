//! Tracks how long committed entries wait for the applier. A member that is far behind expires no
//! broker sessions and lets other members campaign first.

use dmq_raft::LogIndex;

use super::Driver;

/// The age of the committed entries that this member has not applied yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Backlog {
    /// The lag, in ticks, at which the image counts as far behind: one election timeout.
    limit: u64,
    /// The commit index at tick `since`.
    mark: LogIndex,
    since: u64,
    /// The last tick at which a leader was known.
    led: u64,
    holds_back: bool,
}

impl Backlog {
    pub(super) fn new(limit: u64) -> Self {
        Self {
            limit,
            mark: LogIndex(0),
            since: 0,
            led: 0,
            holds_back: false,
        }
    }

    /// Must be called on every tick.
    fn observe(&mut self, now: u64, applied: LogIndex, commit: LogIndex) {
        if applied >= self.mark {
            (self.mark, self.since) = (commit, now);
        }
    }

    /// Whether an entry that was committed `limit` ticks ago is still not applied.
    pub(super) fn is_long(&self, now: u64) -> bool {
        now >= self.since + self.limit
    }

    /// Whether this member should sit out one election timeout, so that the others campaign first.
    fn others_first(&mut self, now: u64, has_leader: bool) -> bool {
        if has_leader {
            self.led = now;
        }
        now < self.led + self.limit && self.is_long(now)
    }
}

impl Driver {
    /// Checks the applier's progress once per tick. A member that is far behind could not serve
    /// requests for a while if it were elected, so it skips its first chance to campaign.
    pub(super) fn tick_backlog(&mut self) {
        let (now, applied) = (self.now, self.image.applied().index);
        let has_leader = self.core.leader().is_some();
        let backlog = &mut self.image.backlog;
        backlog.observe(now, applied, self.core.raft.commit());
        let holds_back = backlog.others_first(now, has_leader) && !self.core.is_only_voter();
        if std::mem::replace(&mut backlog.holds_back, holds_back) != holds_back {
            self.reports.record_holding_back(holds_back);
            self.update_campaigning();
        }
    }

    /// Allows campaigning only if this member can persist its vote, is not holding back and has not
    /// been superseded.
    pub(super) fn update_campaigning(&mut self) {
        let may = !self.log.disk.is_blocked() && !self.image.backlog.holds_back;
        let is_superseded = self.superseded().is_some();
        self.core.raft.set_may_campaign(may && !is_superseded);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backlog_is_measured_from_the_oldest_unapplied_entry() {
        let mut backlog = Backlog::new(10);
        backlog.observe(10, LogIndex(5), LogIndex(5));
        backlog.observe(11, LogIndex(5), LogIndex(7));
        assert!(!backlog.is_long(20) && backlog.is_long(21));
        backlog.observe(21, LogIndex(6), LogIndex(90));
        assert!(backlog.is_long(21), "entry 7 is still not applied");
        backlog.observe(22, LogIndex(7), LogIndex(90));
        assert!(
            !backlog.is_long(31),
            "the remaining entries were committed later"
        );
    }
}
