//! Chooses a bounded set of partitions to watch, and what to ask the brokers about them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dmq_metadata::{BrokerId, Partition, PartitionKey};

use super::links::Links;
use super::watch::Watch;
use super::{Mark, Observations, Question};

/// How many partitions each broker adds to the sample.
pub(super) const SHARE: usize = 16;
/// How many partitions the main suspect adds.
pub(super) const FOCUS_MAX: usize = 1_024;
/// How many of a broker's partitions one rotation considers.
const SCAN_MAX: usize = 4 * SHARE;
/// How often idle partitions are read. They are replaced after two readings.
const ROTATION: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Sample {
    watches: BTreeMap<PartitionKey, Watch>,
    shares: BTreeMap<BrokerId, Share>,
    pub(super) focus: Option<Focus>,
    rotated_at: Option<Duration>,
    /// Each link's last progress, which must outlive the watch that saw it.
    progress: Links,
}

#[derive(Debug, Default)]
struct Share {
    keys: Vec<PartitionKey>,
    cursor: Option<PartitionKey>,
}

/// A wider sample of one broker. A fetcher writes its partitions in turn, so a slow one can look
/// stuck in a few of them.
#[derive(Debug)]
pub(super) struct Focus {
    pub(super) broker: BrokerId,
    pub(super) since: Duration,
    /// Whether all of the broker's replicated partitions are watched.
    pub(super) is_complete: bool,
    suspected_at: Duration,
    keys: BTreeSet<PartitionKey>,
}

fn is_replicating(row: &Partition) -> bool {
    row.leader.is_some() && row.replicas.len() > 1
}

impl Sample {
    pub(super) fn observe(&mut self, seen: &Observations<'_>) -> Links {
        self.watches.retain(|&(topic, partition), watch| {
            let row = seen.image.partition(topic, partition);
            let Some(row) = row.filter(|row| is_replicating(row)) else {
                return false;
            };
            if row.leader_epoch == watch.row.leader_epoch {
                watch.row = Arc::clone(row);
            } else {
                *watch = Watch::new(row, seen.now);
            }
            true
        });
        for reading in seen.readings {
            for (key, epoch, offset) in &reading.offsets {
                let watch = self.watches.get_mut(key);
                if let Some(watch) = watch.filter(|it| it.row.leader_epoch == *epoch) {
                    watch.record(reading, *offset);
                }
            }
        }
        let leaders = self
            .watches
            .values()
            .filter_map(|it| it.row.leader)
            .collect();
        let mut links = std::mem::take(&mut self.progress);
        for watch in self.watches.values_mut() {
            watch.report(seen, &leaders, &mut links);
        }
        self.progress = links.progress(seen);
        links
    }

    pub(super) fn ask(&mut self, seen: &Observations<'_>, links: &Links) -> Vec<Question> {
        self.refocus(seen, links);
        let is_rotation = !seen.is_within(self.rotated_at, ROTATION);
        if is_rotation {
            self.rotate(seen);
        }
        let mut asked: BTreeMap<(BrokerId, Mark), Vec<_>> = BTreeMap::new();
        for (key, watch) in &self.watches {
            let is_in_focus = self.focus.as_ref().is_some_and(|it| it.keys.contains(key));
            if is_rotation || is_in_focus || watch.is_busy {
                let row = &watch.row;
                let ends = row.replicas.iter().map(|id| (*id, Mark::LogEnd));
                let leader = row.leader.filter(|_| watch.needs_watermark);
                for request in ends.chain(leader.map(|id| (id, Mark::HighWatermark))) {
                    asked
                        .entry(request)
                        .or_default()
                        .push((*key, row.leader_epoch));
                }
            }
        }
        asked.retain(|(broker, _), _| seen.image.is_running(*broker));
        let question = |((broker, mark), partitions)| Question {
            broker,
            mark,
            partitions,
        };
        asked.into_iter().map(question).collect()
    }

    /// Focuses on the broker with the most stalled links, well before a verdict is due.
    fn refocus(&mut self, seen: &Observations<'_>, links: &Links) {
        let mut counts: BTreeMap<BrokerId, usize> = BTreeMap::new();
        let stalled = links.stalled(seen, seen.timeouts.suspicion);
        for broker in stalled.flat_map(|(ends, _)| ends) {
            *counts.entry(broker).or_default() += 1;
        }
        let current = self.focus.as_ref().map(|it| it.broker);
        let suspect = (counts.into_iter()).max_by_key(|(id, count)| (*count, Some(*id) == current));
        let Some((broker, _)) = suspect else {
            self.focus
                .take_if(|it| seen.age(it.suspected_at) >= seen.timeouts.settling);
            return;
        };
        if let Some(focus) = self.focus.as_mut().filter(|it| it.broker == broker) {
            focus.suspected_at = seen.now;
            return;
        }
        let mut rows = seen.image.partitions_on(broker, None);
        let mut keys = BTreeSet::new();
        for row in rows
            .by_ref()
            .take(FOCUS_MAX)
            .filter(|row| is_replicating(row))
        {
            keys.insert(row.key());
            self.watches
                .entry(row.key())
                .or_insert_with(|| Watch::new(row, seen.now));
        }
        self.focus = Some(Focus {
            broker,
            since: seen.now,
            is_complete: rows.next().is_none(),
            suspected_at: seen.now,
            keys,
        });
    }

    /// Replaces each broker's idle partitions with its next ones that no other share has.
    fn rotate(&mut self, seen: &Observations<'_>) {
        let Self {
            watches,
            shares,
            focus,
            rotated_at,
            ..
        } = self;
        *rotated_at = Some(seen.now);
        shares.retain(|id, share| {
            share
                .keys
                .retain(|key| watches.get(key).is_some_and(|it| it.row.is_replica(*id)));
            seen.image.is_running(*id)
        });
        let mut taken: BTreeSet<_> = shares.values().flat_map(|it| &it.keys).copied().collect();
        for broker in seen.image.brokers().filter(|it| it.is_running()) {
            let share = shares.entry(broker.id).or_default();
            let rest = seen.image.partitions_on(broker.id, share.cursor);
            let rows = rest.chain(seen.image.partitions_on(broker.id, None));
            let is_idle = |it: &Watch| !it.is_busy && seen.age(it.started_at) >= ROTATION * 2;
            let (mut idle, mut keys): (Vec<PartitionKey>, Vec<PartitionKey>) = share
                .keys
                .iter()
                .copied()
                .partition(|key| watches.get(key).is_some_and(is_idle));
            for row in rows.take(SCAN_MAX) {
                if keys.len() == SHARE {
                    break;
                }
                share.cursor = Some(row.key());
                if is_replicating(row) && taken.insert(row.key()) {
                    keys.push(row.key());
                    watches
                        .entry(row.key())
                        .or_insert_with(|| Watch::new(row, seen.now));
                }
            }
            idle.truncate(SHARE - keys.len());
            share.keys = [keys, idle].concat();
        }
        let focused = focus.iter().flat_map(|it| &it.keys);
        let kept: BTreeSet<_> = shares
            .values()
            .flat_map(|it| &it.keys)
            .chain(focused)
            .collect();
        watches.retain(|key, _| kept.contains(key));
    }
}
