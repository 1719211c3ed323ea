//! Follows the reassignments from one observation to the next, for their ages and rates.

mod shortfall;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use dmq_api::rest::progress::CopyProgress;
use dmq_metadata::{BrokerId, Image, Partition, PartitionKey};

use self::shortfall::Writes;
use super::Snapshot;

/// How long an observation keeps most of its weight. Kafka's throttle averages over 11 seconds,
/// and sends in bursts within them.
const SMOOTHING_MS: i128 = 20_000;
/// A rate needs more than one observation.
const MEASURED_MS_MIN: i128 = 1_500;
/// The total rate survives the pause between two waves of moves, but not one between two commands.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The moves and the sizes that describe them.
pub struct Copies {
    /// The sizes of all partitions, which may be older than those of the moves.
    pub sizes: Snapshot,
    pub(super) moving: Snapshot,
    pub(super) moves: Arc<Moves>,
    /// All ages refer to this instant, so that they can be compared.
    pub(super) now: Instant,
}

/// The reassignments at the last observation.
#[derive(Default)]
pub(super) struct Moves {
    observed_at: Option<Instant>,
    /// Whether sizes could be collected then. If not, a new move's start may have been missed.
    was_collecting: bool,
    /// When a partition was last seen moving.
    busy_at: Option<Instant>,
    total: Meter,
    running: HashMap<PartitionKey, Move>,
}

#[derive(Clone)]
struct Move {
    adding: Vec<BrokerId>,
    since: Instant,
    last: Last,
    meter: Meter,
    writes: Writes,
}

/// What the next sample of a move is compared with.
#[derive(Clone, Copy)]
enum Last {
    /// The move was already running when this node first got sizes.
    Unknown,
    Start,
    Sample(Sample),
}

/// The final size of the new replicas, and how much of it they have.
#[derive(Clone, Copy)]
struct Sample {
    bytes: u64,
    copied: u64,
}

/// Sums in which older observations weigh less. Their ratios are the smoothed rates.
#[derive(Clone, Copy, Default)]
struct Meter {
    copied: i128,
    /// By how much the gap to the leader shrank, which is less than `copied` while the leader grows.
    gained: i128,
    ms: i128,
}

impl Copies {
    /// Returns how long this node has seen the move.
    pub fn age(&self, partition: &Partition) -> Duration {
        let known = self.moves.find(partition);
        known.map_or(Duration::ZERO, |it| self.now - it.since)
    }

    pub fn of(&self, partition: &Partition) -> CopyProgress {
        let meter = self.moves.find(partition).map(|it| it.meter);
        let (bytes, copied) = self.measure(partition);
        let sample = bytes.zip(copied);
        let meter = meter.filter(|_| sample.is_some()).unwrap_or_default();
        meter.progress(bytes, copied)
    }

    /// Sums all moves.
    pub fn total(&self, image: &Image) -> CopyProgress {
        let all: Vec<&Partition> = image.moving_partitions().map(|it| &**it).collect();
        self.sum(image, &all, 0, Some(0))
    }

    /// Sums some moves with the bytes of the `completed` and `pending` ones of their plan. A copy on
    /// a broker that has not reported counts as empty, and leaves the time unknown. There is a rate
    /// only while some copy is being measured.
    pub fn sum(
        &self,
        image: &Image,
        moving: &[&Partition],
        completed: u64,
        pending: Option<u64>,
    ) -> CopyProgress {
        if self.sizes.unknown_reason().is_some() {
            return CopyProgress::default();
        }
        let (mut bytes, mut copied) = (pending.map(|it| it.saturating_add(completed)), completed);
        let (mut meter, mut longest, mut is_complete) = (Meter::default(), 0, true);
        for partition in moving {
            let row = self.of(partition);
            bytes = bytes.zip(row.bytes).map(|(sum, it)| sum.saturating_add(it));
            copied = copied.saturating_add(row.copied_bytes.unwrap_or(0));
            longest = row.remaining_ms.unwrap_or(0).max(longest);
            is_complete &= row.copied_bytes.is_some();
            if row.copied_bytes.is_some() && moving.len() == image.counts().moving_partitions {
                // Unlike the rates of the rows, this includes the moves that have just completed.
                meter = self.moves.total;
            } else if let Some(it) = row.bytes_per_second.and(self.moves.find(partition)) {
                meter.copied += it.meter.copied * SMOOTHING_MS / it.meter.ms;
                meter.gained += it.meter.gained * SMOOTHING_MS / it.meter.ms;
                meter.ms = SMOOTHING_MS;
            }
        }
        let mut progress = meter.progress(bytes, bytes.and(Some(copied)));
        let remaining = progress.remaining_ms.filter(|_| is_complete);
        progress.remaining_ms = remaining.map(|it| it.max(longest));
        progress
    }

    /// Without a recent sample, the size comes from the last round, and the copy is unknown.
    fn measure(&self, partition: &Partition) -> (Option<u64>, Option<u64>) {
        match measure(&self.moving, partition) {
            (None, _) => (measure(&self.sizes, partition).0, None),
            known => known,
        }
    }
}

impl Moves {
    /// Returns the next observation. `sizes` is `None` unless this node collects them.
    pub(super) fn observe(&self, image: &Image, sizes: Option<&Snapshot>, now: Instant) -> Self {
        let elapsed = self.observed_at.map_or(Duration::ZERO, |at| now - at);
        let elapsed = elapsed.as_millis().cast_signed();
        let (mut moves, mut total) = (HashMap::new(), Meter::default());
        for partition in image.moving_partitions() {
            let mut it = self.find(partition).cloned().unwrap_or_else(|| Move {
                adding: adding(partition),
                since: now,
                last: if self.was_collecting {
                    Last::Start
                } else {
                    Last::Unknown
                },
                meter: Meter::default(),
                writes: Writes::default(),
            });
            if let Some(sizes) = sizes {
                total.add(it.advance(measure(sizes, partition), elapsed));
                it.writes.advance(sizes, partition, elapsed);
            } else {
                (it.last, it.meter) = (Last::Unknown, Meter::default());
                it.writes = Writes::default();
            }
            moves.insert(partition.key(), it);
        }
        for (key, it) in self
            .running
            .iter()
            .filter(|(key, _)| !moves.contains_key(*key))
        {
            total.add(it.last_step(image, *key));
        }
        let busy_at = if moves.is_empty() {
            self.busy_at.filter(|at| now - *at <= PAUSE_MAX)
        } else {
            Some(now)
        };
        let is_measuring = self.was_collecting && sizes.is_some() && busy_at.is_some();
        Self {
            observed_at: Some(now),
            was_collecting: sizes.is_some(),
            busy_at,
            total: if is_measuring {
                self.total.then(total, elapsed)
            } else {
                Meter::default()
            },
            running: moves,
        }
    }

    pub(super) fn count(&self) -> usize {
        self.running.len()
    }

    /// A move that got other new replicas is a new move.
    fn find(&self, partition: &Partition) -> Option<&Move> {
        let known = self.running.get(&partition.key());
        known.filter(|it| it.adding == adding(partition))
    }
}

/// Returns the moving partitions to ask each broker for: those that it leads or gets.
pub(super) fn wanted(image: &Image) -> BTreeMap<BrokerId, Vec<PartitionKey>> {
    let mut wanted = BTreeMap::<BrokerId, Vec<PartitionKey>>::new();
    for partition in image.moving_partitions() {
        let mut brokers = adding(partition);
        brokers.retain(|id| Some(*id) != partition.leader);
        for broker in brokers.into_iter().chain(partition.leader) {
            wanted.entry(broker).or_default().push(partition.key());
        }
    }
    wanted
}

impl Move {
    /// Takes a measurement, and returns what has changed since the last one.
    fn advance(&mut self, measured: (Option<u64>, Option<u64>), elapsed: i128) -> Meter {
        let before = self.last;
        let mut step = Meter::default();
        if let (Some(bytes), Some(copied)) = measured {
            let now = Sample { bytes, copied };
            self.last = Last::Sample(now);
            step = match before {
                Last::Unknown => step,
                Last::Start => Sample { bytes, copied: 0 }.until(now),
                Last::Sample(before) => before.until(now),
            };
        }
        if !matches!(before, Last::Unknown) {
            self.meter = self.meter.then(step, elapsed);
        }
        step
    }

    /// Returns what a move that has ended copied after its last sample: the rest, unless it was
    /// cancelled.
    fn last_step(&self, image: &Image, (topic, id): PartitionKey) -> Meter {
        let has_all = |it: &Arc<Partition>| self.adding.iter().all(|id| it.is_replica(*id));
        match self.last {
            Last::Sample(last) if image.partition(topic, id).is_some_and(has_all) => {
                let copied = last.bytes;
                last.until(Sample { copied, ..last })
            }
            _ => Meter::default(),
        }
    }
}

impl Sample {
    fn until(self, later: Self) -> Meter {
        let gap = |it: Self| i128::from(it.bytes - it.copied);
        Meter {
            // Retention shrinks a replica, which is not a negative copy.
            copied: later.copied.saturating_sub(self.copied).into(),
            gained: gap(self) - gap(later),
            ms: 0,
        }
    }
}

impl Meter {
    fn add(&mut self, step: Self) {
        self.copied += step.copied;
        self.gained += step.gained;
    }

    fn then(self, step: Self, elapsed: i128) -> Self {
        let fade = |sum: i128| sum * SMOOTHING_MS / (SMOOTHING_MS + elapsed);
        Self {
            copied: fade(self.copied) + step.copied,
            gained: fade(self.gained) + step.gained,
            ms: fade(self.ms) + elapsed,
        }
    }

    fn progress(self, bytes: Option<u64>, copied: Option<u64>) -> CopyProgress {
        let mut progress = CopyProgress::default();
        (progress.bytes, progress.copied_bytes) = (bytes, copied);
        if self.ms >= MEASURED_MS_MIN {
            progress.bytes_per_second = u64::try_from(self.copied * 1000 / self.ms).ok();
            let gap = bytes
                .zip(copied)
                .map(|(all, done)| all.saturating_sub(done));
            // Below a byte per second, the copy has stalled.
            let is_gaining = self.gained * 1000 >= self.ms;
            let remaining = gap.filter(|_| is_gaining).map(i128::from);
            progress.remaining_ms =
                remaining.and_then(|gap| u64::try_from(gap * self.ms / self.gained).ok());
        }
        progress
    }
}

fn adding(partition: &Partition) -> Vec<BrokerId> {
    let reassignment = partition.reassignment.as_ref();
    reassignment.map_or_else(Vec::new, |it| it.adding())
}

/// Returns the final size of a move's new replicas, and how much of it they have.
fn measure(sizes: &Snapshot, partition: &Partition) -> (Option<u64>, Option<u64>) {
    // New replicas copy the leader's log, which compaction can make differ from the others.
    let on_leader = (partition.leader).and_then(|id| sizes.replica_bytes(id, partition.key()));
    let Some(size) = on_leader.or_else(|| sizes.partition_bytes(partition)) else {
        return (None, None);
    };
    let adding = adding(partition);
    let copied = adding.iter().try_fold(0_u64, |sum, id| {
        let copied = if partition.is_in_sync(*id) {
            size
        } else {
            let report = sizes.broker(*id)?;
            report.replica_bytes(partition.key()).unwrap_or(0).min(size)
        };
        Some(sum.saturating_add(copied))
    });
    (Some(size.saturating_mul(adding.len() as u64)), copied)
}

#[cfg(test)]
mod tests;
