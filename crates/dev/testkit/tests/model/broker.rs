//! A Kafka broker's replica. It follows `Partition.scala` in Kafka, and knows only what the broker
//! would know.

use crate::basics::{BROKERS, Id, Log, Report, Set};
use crate::epochs::Epoch;
use crate::quorum::Row;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Broker {
    pub(crate) is_down: bool,
    pub(crate) log: Log,
    /// The log from before a crash, if its end offset has survived although its records have not.
    pub(crate) claimed: Option<Log>,
    /// The latest leader epoch that it has read. It follows no leader of an earlier one.
    pub(crate) epoch: Epoch,
    /// `None` unless it believes that it leads in `epoch`.
    pub(crate) leadership: Option<Leadership>,
    /// The ISR change that it has sent, which can arrive even after a crash.
    pub(crate) request: Option<IsrChange>,
    /// Whether the partition's row has changed since this leader read it.
    pub(crate) is_stale: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Leadership {
    pub(crate) replicas: Set,
    pub(crate) isr: Set,
    /// The end of the log at the start of the epoch.
    start: u8,
    pub(crate) high_watermark: u8,
    /// What each follower has confirmed, but no less than the high watermark.
    confirmed: [u8; BROKERS],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct IsrChange {
    pub(crate) isr: Set,
    /// The members that have registered again since they fetched.
    pub(crate) restarted: Set,
}

impl Broker {
    /// Applies the current row. That ends the wait for an ISR change, which is then outdated.
    pub(crate) fn read(&mut self, own: Id, row: Row) {
        if self.leadership.is_some() && !self.is_stale {
            return;
        }
        let continued = self.leadership.filter(|_| self.epoch == row.leader_epoch);
        self.follow(row.leader_epoch);
        if row.leader == Some(own) {
            self.claimed = None;
            self.leadership = Some(Leadership {
                replicas: row.replicas,
                isr: row.isr,
                ..continued.unwrap_or(Leadership {
                    replicas: row.replicas,
                    isr: row.isr,
                    start: self.log.end(),
                    high_watermark: 0,
                    confirmed: [0; BROKERS],
                })
            });
        } else if !row.replicas.has(own) {
            (self.log, self.claimed) = (Log::default(), None);
        }
    }

    fn follow(&mut self, epoch: Epoch) {
        *self = Self {
            log: self.log,
            claimed: self.claimed,
            epoch,
            ..Self::default()
        };
    }

    /// `finds_gaps` is whether the controller looks for them.
    pub(crate) fn report(&self, finds_gaps: bool) -> Report {
        let claimed = self.claimed.unwrap_or(self.log);
        let found = if finds_gaps { self.log } else { claimed }.end();
        Report { claimed, found }
    }

    pub(crate) fn crash(&mut self, lost: u8, leaves_gap: bool) {
        self.is_down = true;
        self.claimed = self.claimed.or(leaves_gap.then_some(self.log));
        self.log = self.log.prefix(self.log.end() - lost);
        self.leadership = None;
    }

    /// Whether this broker can read the metadata in which `leader` leads, and then fetch from it.
    pub(crate) fn can_follow(&self, own: Id, leader: &Self) -> bool {
        let is_follower = leader.leadership.is_some_and(|it| it.replicas.has(own));
        !self.is_down && is_follower && self.epoch <= leader.epoch
    }

    /// Truncates what the leader lacks, or else copies the next record and confirms the log's end.
    pub(crate) fn fetch(&mut self, own: Id, leader: &mut Self) {
        self.follow(leader.epoch);
        self.claimed = None;
        let shared = self.log.shared(leader.log);
        if shared < self.log.end() {
            self.log = self.log.prefix(shared);
            return;
        }
        self.log = leader.log.prefix(shared + 1);
        if let Some(leadership) = &mut leader.leadership {
            leadership.confirmed[usize::from(own)] = self.log.end();
        }
    }

    /// Asks to add a follower that has reached both the high watermark and the current epoch.
    pub(crate) fn expand_isr(&mut self, id: Id, follower: &Self) -> Option<()> {
        let leadership = self.leadership.as_mut()?;
        let end = follower.log.end();
        let has_caught_up = follower.claimed.is_none()
            && follower.log.shared(self.log) == end
            && end >= leadership.high_watermark.max(leadership.start);
        if self.request.is_some() || leadership.isr.has(id) || !has_caught_up {
            return None;
        }
        leadership.confirmed[usize::from(id)] = end;
        self.request = Some(IsrChange::to(leadership.isr | Set::only(id)));
        Some(())
    }

    /// Asks to remove a follower that lags.
    pub(crate) fn shrink_isr(&mut self, id: Id) -> Option<()> {
        let leadership = self.leadership.filter(|it| it.isr.has(id))?;
        if self.request.is_some() || leadership.confirmed[usize::from(id)] == self.log.end() {
            return None;
        }
        self.request = Some(IsrChange::to(leadership.isr - Set::only(id)));
        Some(())
    }

    /// Advances the high watermark, unless the ISR is below its minimum. It waits for the members of
    /// both the committed and the requested ISR. Returns the records that this acknowledges.
    pub(crate) fn advance(&mut self, own: Id, min_isr: u32) -> Option<Log> {
        let leadership = self.leadership.as_mut()?;
        let before = leadership.high_watermark;
        let requested = self.request.map_or_default(|it| it.isr);
        let awaited = (leadership.isr | requested) - Set::only(own);
        if leadership.isr.len() >= min_isr.min(leadership.replicas.len()) {
            let ends = awaited
                .iter()
                .map(|id| leadership.confirmed[usize::from(id)]);
            leadership.high_watermark = ends.fold(self.log.end(), u8::min).max(before);
        }
        // States that differ only in the other values behave alike.
        for (id, confirmed) in (0..).zip(&mut leadership.confirmed) {
            let known = if awaited.has(id) { *confirmed } else { 0 };
            *confirmed = known.max(leadership.high_watermark);
        }
        let after = leadership.high_watermark;
        (after > before).then(|| self.log.prefix(after))
    }
}

impl IsrChange {
    fn to(isr: Set) -> Self {
        let restarted = Set::default();
        Self { isr, restarted }
    }
}
