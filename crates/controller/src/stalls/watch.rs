//! Follows the log ends of one partition during one leader epoch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dmq_metadata::{BrokerId, Image, Partition, quarantine, throttle};

use super::links::{Link, Links};
use super::{Mark, Observations, Reading, TICK};

/// A follower is unresponsive if its last reading is this much older than its leader's, which means
/// that it has missed two.
const UNRESPONSIVE_AFTER: Duration = Duration::from_millis(750);
/// How long a partition stays in the sample after its last write.
const BUSY_FOR: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(super) struct Watch {
    pub(super) row: Arc<Partition>,
    pub(super) started_at: Duration,
    /// Whether the partition has traffic, or a follower that is behind.
    pub(super) is_busy: bool,
    /// The high watermark stands in for the log end of an unresponsive ISR member.
    pub(super) needs_watermark: bool,
    watermark: Option<Position>,
    ends: BTreeMap<BrokerId, Position>,
    backlogs: BTreeMap<BrokerId, Backlog>,
}

#[derive(Clone, Copy, Debug)]
struct Position {
    offset: u64,
    read_at: Duration,
    moved_at: Option<Duration>,
}

/// Records that a follower has yet to copy.
#[derive(Clone, Copy, Debug)]
struct Backlog {
    /// The leader's log end at `since`.
    end: u64,
    since: Duration,
    /// Whether the follower was out of sync then, or either broker has been slow to respond since.
    is_doubtful: bool,
    /// Whether the follower is out of sync, and its link has worked without this partition.
    is_straggler: bool,
}

impl Watch {
    pub(super) fn new(row: &Arc<Partition>, now: Duration) -> Self {
        Self {
            row: Arc::clone(row),
            started_at: now,
            is_busy: false,
            needs_watermark: false,
            watermark: None,
            ends: BTreeMap::new(),
            backlogs: BTreeMap::new(),
        }
    }

    pub(super) fn record(&mut self, reading: &Reading, offset: u64) {
        let first = Position {
            offset,
            read_at: reading.at,
            moved_at: None,
        };
        let position = match reading.mark {
            Mark::LogEnd => self.ends.entry(reading.broker).or_insert(first),
            Mark::HighWatermark => self.watermark.get_or_insert(first),
        };
        // A truncation is progress too.
        if position.offset != offset {
            position.moved_at = Some(reading.at);
        }
        (position.offset, position.read_at) = (offset, reading.at);
    }

    /// Adds what this partition shows about the links from its leader to its followers.
    /// `leaders` has the leaders of all watched partitions.
    pub(super) fn report(
        &mut self,
        seen: &Observations<'_>,
        leaders: &BTreeSet<BrokerId>,
        links: &mut Links,
    ) {
        let row = Arc::clone(&self.row);
        let Some(leader) = row.leader else { return };
        let head = self.ends.get(&leader).copied();
        self.is_busy = seen.is_within(head.and_then(|it| it.moved_at), BUSY_FOR);
        self.needs_watermark = false;
        for &follower in row.replicas.iter().filter(|id| **id != leader) {
            if !seen.image.is_running(follower) {
                self.ends.remove(&follower);
                self.backlogs.remove(&follower);
                continue;
            }
            let link = links.entry(leader, follower);
            if !row.is_in_sync(follower) {
                self.report_dropped(seen, follower, link);
            }
            if let Some(head) = head {
                self.report_progress(seen, follower, leaders.contains(&follower), head, link);
            }
        }
        self.is_busy |= !self.backlogs.is_empty();
        if !self.needs_watermark {
            self.watermark = None;
        }
    }

    fn report_dropped(&mut self, seen: &Observations<'_>, follower: BrokerId, link: &mut Link) {
        let (image, row) = (seen.image, &self.row);
        if image.is_active(follower) && row.reassignment.is_none() && !self.is_throttled(image) {
            let mut eligible = row.eligible_replicas().iter();
            link.has_lonely_leader |= row.isr.len() == 1
                && eligible.any(|id| image.is_active(*id))
                && !quarantine::is_exempt(image, row);
            link.has_dropped_follower |= row.isr.len() > 1;
            // A replica can stay out of sync for days, and must not crowd out the traffic.
            self.is_busy |= seen.age(self.started_at) < BUSY_FOR;
        }
    }

    fn report_progress(
        &mut self,
        seen: &Observations<'_>,
        follower: BrokerId,
        leads_others: bool,
        head: Position,
        link: &mut Link,
    ) {
        let timeouts = seen.timeouts;
        let is_in_sync = self.row.is_in_sync(follower);
        let own = self.ends.get(&follower).copied();
        let heard_at = own.map_or(self.started_at, |it| it.read_at);
        let is_unresponsive = heard_at + UNRESPONSIVE_AFTER < head.read_at;
        self.needs_watermark |= is_unresponsive && is_in_sync;
        let position = if is_unresponsive {
            self.watermark.filter(|_| is_in_sync)
        } else {
            own
        };
        let moved_at = (own.and_then(|it| it.moved_at)).max(position.and_then(|it| it.moved_at));
        link.moved_at = link.moved_at.max(moved_at);
        let Some(position) = position.filter(|it| seen.age(it.read_at) < timeouts.stall) else {
            return;
        };
        let backlog = self.backlogs.remove(&follower);
        if position.offset >= head.offset
            || (is_unresponsive && !self.waits_only_for(seen.image, follower, position.offset))
            // Kafka exempts an ISR member from throttles only after its first fetch in an epoch.
            || ((!is_in_sync || moved_at.is_none()) && self.is_throttled(seen.image))
        {
            return;
        }
        // A replica that is catching up blocks no writes. But a stall does not end just because the
        // leader has dropped the follower, or because the follower is quarantined.
        let matters = self.row.has_committed_records(follower) || !seen.image.is_active(follower);
        // It may have been dropped before this watch, and still block the partitions that it leads.
        let may_matter = leads_others && moved_at.is_none();
        let new = Backlog {
            end: head.offset,
            since: head.read_at.max(position.read_at),
            is_doubtful: !matters,
            is_straggler: false,
        };
        let backlog = backlog.filter(|it| position.offset < it.end);
        let backlog = backlog.filter(|it| matters || moved_at <= Some(it.since));
        let Some(mut backlog) = backlog.or((matters || may_matter).then_some(new)) else {
            return;
        };
        backlog.is_doubtful |= heard_at.abs_diff(head.read_at) > timeouts.gap;
        // A corrupt batch stops one partition for good, which says nothing about either broker.
        let stalled_since = moved_at.unwrap_or_default().max(backlog.since);
        backlog.is_straggler |= !is_in_sync && link.moved_at > Some(stalled_since + timeouts.stall);
        self.backlogs.insert(follower, backlog);
        if backlog.is_straggler {
            return;
        }
        // The epoch may be new, and a busy broker takes seconds to start fetching in one.
        let since = match moved_at {
            Some(_) => backlog.since,
            None => backlog.since.max(self.started_at + timeouts.settling),
        };
        // A reading is current until the next one is due.
        let confirmed_at = seen.now.min(position.read_at + TICK);
        link.lag = link.lag.max(confirmed_at.saturating_sub(since));
        link.matters |= matters;
        link.is_doubtful |= backlog.is_doubtful;
    }

    /// Whether only `follower` can be holding the high watermark back.
    fn waits_only_for(&self, image: &Image, follower: BrokerId, watermark: u64) -> bool {
        let row = &self.row;
        let minimum = row.effective_min_isr(image.min_insync_replicas(row.topic_id));
        let mut others = row.isr.iter().filter(|id| **id != follower);
        row.isr.len() >= minimum as usize
            && others.all(|id| self.ends.get(id).is_some_and(|it| it.offset > watermark))
    }

    fn is_throttled(&self, image: &Image) -> bool {
        let topic = image.topic_by_id(self.row.topic_id);
        topic.is_some_and(|topic| throttle::has_lists(topic))
    }
}
