//! Decides when to ask a leader for the [`Ceiling`] of a replica that is out of sync.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dmq_metadata::ceilings::{Ceiling, is_absent};
use dmq_metadata::longest_log::{LogEnd, applies};
use dmq_metadata::{
    BrokerId, FeatureLevel, Image, LeaderEpoch, Partition, ReplicaCeiling, ReplicaKey,
};

use super::Questions;
use crate::heartbeats::{Heartbeats, SeenRow};

/// Lets the new leaders take over, and a broker that is shutting down stop fetching.
const ABSENT_DELAY: Duration = Duration::from_secs(2);
/// A replica that runs may be about to catch up, and is then worth waiting for.
const RUNNING_DELAY: Duration = Duration::from_mins(1);
const BACKOFF_MAX: Duration = Duration::from_mins(5);
const SCAN_INTERVAL: Duration = Duration::from_millis(500);
/// Each partition adds this to the interval, which bounds the share of a core that scans take.
const SCAN_INTERVAL_PER_PARTITION: Duration = Duration::from_micros(5);

/// The replicas that have no ceiling from their current leader.
#[derive(Clone, Debug, Default)]
pub(super) struct Ceilings {
    timers: BTreeMap<ReplicaKey, Timer>,
    next_scan: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Timer {
    /// The timer starts over if either of these changes.
    is_absent: bool,
    leader_epoch: LeaderEpoch,
    seen: SeenRow,
    /// `None` once the leader has confirmed the stored ceiling.
    due_at: Option<Duration>,
    backoff: Duration,
    is_asked: bool,
}

impl Ceilings {
    /// Returns how long the next scan is overdue.
    pub(super) fn delay(&self, now: Duration) -> Duration {
        now.saturating_sub(self.next_scan)
    }

    /// Returns the questions for the leaders that are due, and have read the partition's latest row.
    /// Until then, a leader may count the replica as in sync, and acknowledge more records with it.
    pub(super) fn ask(
        &mut self,
        image: &Image,
        heartbeats: &Heartbeats,
        now: Duration,
    ) -> Questions {
        if image.feature_level() < FeatureLevel::CEILINGS || now < self.next_scan {
            return Questions::new();
        }
        let partitions = u32::try_from(image.counts().partitions).unwrap_or(u32::MAX);
        self.next_scan = now + SCAN_INTERVAL + SCAN_INTERVAL_PER_PARTITION * partitions;
        let before = std::mem::take(&mut self.timers);
        let mut due = BTreeSet::new();
        for (partition, leader, broker) in unmeasured(image) {
            let replica = (partition.key(), broker);
            let new = Timer::start(image, partition, broker, now);
            let mut timer = before
                .get(&replica)
                .copied()
                .filter(|old| old.continues_as(new));
            let timer = timer.get_or_insert(new);
            timer.seen = SeenRow::observe(Some(timer.seen), image, partition);
            let is_informed = timer.seen.is_read_by(image, heartbeats, leader);
            if timer.fire(now, is_informed) {
                due.insert((leader, partition.key()));
            }
            self.timers.insert(replica, *timer);
        }
        let mut questions = Questions::new();
        for (leader, key) in due {
            questions.entry(leader).or_default().push(key.into());
        }
        questions
    }

    /// Returns the ceilings to store, now that the partition's leader has reported its log's end.
    ///
    /// A stored one is replaced only if this leader does not reach it, as after an unclean election.
    /// The older a ceiling is, the likelier the records below it have been flushed.
    pub(super) fn record(
        &mut self,
        image: &Image,
        partition: &Partition,
        end: LogEnd,
    ) -> Vec<ReplicaCeiling> {
        let ceiling = Ceiling {
            leader_epoch: partition.leader_epoch,
            end_offset: end.offset,
            last_epoch: end.epoch,
        };
        let mut replicas = Vec::new();
        for &broker_id in &partition.replicas {
            let timer = self.timers.get_mut(&(partition.key(), broker_id));
            let Some(timer) = timer.filter(|timer| timer.is_asked) else {
                continue;
            };
            let stored = image.ceiling(partition, broker_id);
            if stored.is_some_and(|stored| stored.is_reached_by(end)) {
                timer.due_at = None;
                continue;
            }
            replicas.push(ReplicaCeiling {
                topic_id: partition.topic_id,
                partition_id: partition.partition_id,
                partition_epoch: partition.partition_epoch,
                broker_id,
                ceiling,
            });
        }
        replicas
    }
}

impl Timer {
    fn start(image: &Image, partition: &Partition, broker: BrokerId, now: Duration) -> Self {
        let is_absent = is_absent(image, partition, broker);
        let delay = if is_absent {
            ABSENT_DELAY
        } else {
            RUNNING_DELAY
        };
        Self {
            is_absent,
            leader_epoch: partition.leader_epoch,
            seen: SeenRow::observe(None, image, partition),
            due_at: Some(now + delay),
            backoff: ABSENT_DELAY,
            is_asked: false,
        }
    }

    fn continues_as(self, new: Self) -> bool {
        (self.is_absent, self.leader_epoch) == (new.is_absent, new.leader_epoch)
    }

    /// Returns whether the leader is to be asked now, and schedules the retry.
    fn fire(&mut self, now: Duration, is_informed: bool) -> bool {
        self.is_asked = is_informed && self.due_at.is_some_and(|due_at| now >= due_at);
        if self.is_asked {
            self.backoff = (self.backoff * 2).min(BACKOFF_MAX);
            self.due_at = Some(now + self.backoff);
        }
        self.is_asked
    }
}

/// Iterates over the replicas that are out of sync and have no ceiling from their current leader,
/// each after its partition and that leader.
fn unmeasured(image: &Image) -> impl Iterator<Item = (&Partition, BrokerId, BrokerId)> {
    let degraded = image
        .partitions()
        .filter(|partition| partition.isr.len() < partition.replicas.len())
        .filter(|partition| applies(image, partition))
        .filter_map(|partition| Some((&**partition, partition.leader?)));
    degraded.flat_map(move |(partition, leader)| {
        let is_unmeasured = move |broker: &BrokerId| {
            let stored = image.ceiling(partition, *broker);
            !partition.is_in_sync(*broker)
                && stored.is_none_or(|stored| stored.leader_epoch != partition.leader_epoch)
        };
        let replicas = partition.replicas.iter().copied().filter(is_unmeasured);
        replicas.map(move |broker| (partition, leader, broker))
    })
}
