//! Adds up the bytes of a whole plan. The controller knows only the moves that are in progress.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use dmq_api::rest::planning::Plan;
use dmq_api::rest::progress::{CopyProgress, Progress};
use dmq_api::rest::sizes::ByteSize;

use super::replicas::{Key, copies, key};
use crate::output::period;

/// The period over which the rate is averaged.
const WINDOW: Duration = Duration::from_mins(2);
/// Brokers report their sizes in steps, so the controller's rate is better over a shorter period.
/// A longer one also covers the time that a run spends between its moves.
const WINDOW_MIN: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct Meter {
    lacks_sizes: bool,
    pending: BTreeMap<Key, u64>,
    pending_bytes: u64,
    running: BTreeMap<Key, Transfer>,
    completed_bytes: u64,
    samples: VecDeque<Sample>,
}

#[derive(Clone, Copy, Default)]
struct Transfer {
    bytes: Option<u64>,
    copied: u64,
}

#[derive(Clone, Copy)]
struct Sample {
    at: Duration,
    copied: u64,
    left: u64,
}

impl Meter {
    /// Replaces the moves that have not started.
    pub(super) fn plan(&mut self, plan: &Plan) {
        let copying = plan.moves.iter().filter(|it| copies(&it.step));
        self.pending = copying
            .filter_map(|it| Some((key(&it.step), it.bytes?)))
            .collect();
        self.pending_bytes = self.pending.values().sum();
        self.lacks_sizes = plan.bytes.is_none();
        self.samples.clear();
    }

    pub(super) fn lacks_sizes(&self) -> bool {
        self.lacks_sizes
    }

    pub(crate) fn start(&mut self, key: &Key) {
        if !self.running.contains_key(key) {
            let bytes = self.take_pending(key);
            self.running
                .insert(key.clone(), Transfer { bytes, copied: 0 });
        }
    }

    pub(crate) fn complete(&mut self, key: &Key) {
        let bytes = match self.running.remove(key) {
            Some(transfer) => transfer.bytes,
            None => self.take_pending(key),
        };
        self.completed_bytes += bytes.unwrap_or(0);
    }

    /// Forgets the moves that will never complete.
    pub(super) fn abandon(&mut self, is_abandoned: impl Fn(&Key) -> bool) {
        self.pending.retain(|key, _| !is_abandoned(key));
        self.pending_bytes = self.pending.values().sum();
        self.running.retain(|key, _| !is_abandoned(key));
        self.samples.clear();
    }

    /// Returns the progress of the whole plan at the time `now`, unless a size is unknown.
    pub(super) fn read(&mut self, progress: &Progress, now: Duration) -> Option<CopyProgress> {
        let running = self.observe(progress);
        let (bytes, copied) = (running.bytes?, running.copied_bytes?);
        let last = Sample {
            at: now,
            copied: self.completed_bytes + copied,
            left: self.pending_bytes + bytes.saturating_sub(copied),
        };
        let is_old = |sample: &Sample| sample.at + WINDOW < now;
        while self.samples.front().is_some_and(is_old) {
            self.samples.pop_front();
        }
        let first = self.samples.front().copied().unwrap_or(last);
        self.samples.push_back(last);
        let period = now.saturating_sub(first.at);
        let over_period = |bytes: u64| scale(bytes, 1000, period.as_millis());
        let (rate, gain) = if period >= WINDOW_MIN {
            // The partitions grow, so the gap closes more slowly than the brokers copy.
            let gain = over_period(first.left.saturating_sub(last.left));
            (over_period(last.copied.saturating_sub(first.copied)), gain)
        } else {
            (running.bytes_per_second, running.bytes_per_second)
        };
        let mut whole = CopyProgress::default();
        whole.bytes = Some(last.copied + last.left);
        whole.copied_bytes = Some(last.copied);
        whole.bytes_per_second = rate;
        whole.remaining_ms = gain.and_then(|gain| scale(last.left, 1000, gain.into()));
        Some(whole).filter(|_| !self.lacks_sizes)
    }

    /// Updates the running moves, and returns their sum.
    fn observe(&mut self, progress: &Progress) -> CopyProgress {
        let (mut sum, mut is_alone) = (CopyProgress::default(), true);
        for row in &progress.moves {
            let key = Key::new(&row.topic_name, row.partition_id);
            let Some(transfer) = self.running.get_mut(&key) else {
                is_alone = false;
                continue;
            };
            transfer.bytes = row.copy.bytes.or(transfer.bytes);
            transfer.copied = row.copy.copied_bytes.unwrap_or(transfer.copied);
            if let Some(rate) = row.copy.bytes_per_second {
                *sum.bytes_per_second.get_or_insert(0) += rate;
            }
        }
        let is_truncated = (progress.moves.len() as u64) < progress.moving_partitions;
        if is_truncated && self.running.len() as u64 >= progress.moving_partitions {
            return progress.copy;
        }
        if is_alone && self.completed_bytes > 0 {
            // Unlike the rates of the rows, this includes the moves that have just completed. Until
            // one of this run has, those are an earlier run's.
            sum.bytes_per_second = progress.copy.bytes_per_second;
        }
        sum.bytes = self.running.values().map(|it| it.bytes).sum();
        sum.copied_bytes = Some(self.running.values().map(|it| it.copied).sum());
        sum
    }

    fn take_pending(&mut self, key: &Key) -> Option<u64> {
        let bytes = self.pending.remove(key)?;
        self.pending_bytes -= bytes;
        Some(bytes)
    }
}

/// Describes as much of a copy as is known, as in `1.00 GB of 3.00 GB, 50.0 MB/s, 40s left`.
pub(crate) fn describe(copy: &CopyProgress) -> Option<String> {
    let (copied, bytes) = (
        ByteSize::new(copy.copied_bytes?),
        ByteSize::new(copy.bytes?),
    );
    let mut parts = vec![format!("{copied} of {bytes}")];
    parts.extend(copy.bytes_per_second.map(per_second));
    parts.extend(copy.remaining_ms.map(|it| format!("{} left", period(it))));
    Some(parts.join(", "))
}

pub(super) fn per_second(rate: u64) -> String {
    format!("{}/s", ByteSize::new(rate))
}

fn scale(value: u64, factor: u128, divisor: u128) -> Option<u64> {
    let scaled = (u128::from(value) * factor).checked_div(divisor)?;
    scaled.try_into().ok()
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::planning::Move;
    use dmq_api::rest::progress::MoveProgress;
    use proptest::prelude::*;

    use super::*;
    use crate::moves::tests::{seeded, step};

    fn planned(sizes: &[u64]) -> Meter {
        let mut plan = Plan::default();
        let moves = (0..).zip(sizes);
        plan.moves =
            (moves.map(|(id, it)| Move::new(step(1, id, &[1], &[2]), Some(*it)))).collect();
        plan.bytes = Some(sizes.iter().sum());
        let mut meter = Meter::default();
        meter.plan(&plan);
        meter
    }

    /// Reports `(partition, bytes, copied)` for moves that each copy 10 bytes per second.
    fn reported(rows: &[(u32, u64, u64)]) -> Progress {
        let mut progress = Progress::default();
        for &(partition_id, bytes, copied) in rows {
            let mut row = MoveProgress::default();
            (row.topic_name, row.partition_id) = ("t1".to_owned(), partition_id);
            (row.copy.bytes, row.copy.copied_bytes) = (Some(bytes), Some(copied));
            row.copy.bytes_per_second = Some(10);
            progress.moves.push(row);
            progress.moving_partitions += 1;
            *progress.copy.bytes_per_second.get_or_insert(0) += 10;
        }
        progress
    }

    fn text(meter: &mut Meter, progress: &Progress, seconds: u64) -> Option<String> {
        describe(&meter.read(progress, Duration::from_secs(seconds))?)
    }

    #[test]
    fn meter_counts_the_whole_plan_and_no_move_of_another_run() {
        let mut meter = planned(&[100, 200, 300]);
        meter.complete(&Key::new("t1", 0));
        meter.start(&Key::new("t1", 1));
        let first = text(&mut meter, &reported(&[(1, 200, 50), (9, 900, 9)]), 0);
        assert_eq!(first.unwrap(), "150 B of 600 B, 10 B/s, 45s left");
        meter.complete(&Key::new("t1", 1));
        let later = text(&mut meter, &reported(&[]), 30);
        assert_eq!(later.unwrap(), "300 B of 600 B, 5 B/s, 60s left");
        meter.abandon(|key| key.partition == 2);
        assert_eq!(
            text(&mut meter, &reported(&[]), 31).unwrap(),
            "300 B of 300 B"
        );
    }

    #[test]
    fn meter_does_not_start_with_the_rate_of_an_earlier_run() {
        let mut meter = planned(&[100]);
        meter.start(&Key::new("t1", 0));
        let mut progress = reported(&[(0, 100, 0)]);
        progress.copy.bytes_per_second = Some(5_000_000);
        let first = text(&mut meter, &progress, 0);
        assert_eq!(first.unwrap(), "0 B of 100 B, 10 B/s, 10s left");
    }

    #[test]
    fn meter_has_no_time_left_while_a_partition_outgrows_its_copy() {
        let mut meter = planned(&[100]);
        meter.start(&Key::new("t1", 0));
        text(&mut meter, &reported(&[(0, 100, 0)]), 0);
        let later = text(&mut meter, &reported(&[(0, 800, 600)]), 60);
        assert_eq!(later.unwrap(), "600 B of 800 B, 10 B/s");
    }

    #[test]
    fn meter_reports_nothing_while_a_size_is_unknown() {
        let mut meter = planned(&[100]);
        meter.start(&Key::new("t1", 7));
        assert_eq!(text(&mut meter, &reported(&[]), 0), None);
        assert!(text(&mut meter, &reported(&[(7, 50, 0)]), 1).is_some());
        meter.plan(&Plan::default());
        assert_eq!(text(&mut meter, &reported(&[(7, 50, 0)]), 2), None);
    }

    #[test]
    fn meter_uses_the_total_if_the_controller_lists_only_some_moves() {
        let mut meter = Meter::default();
        (0..3).for_each(|number| meter.start(&Key::new("t1", number)));
        let mut progress = reported(&[(0, 100, 0)]);
        progress.moving_partitions = 3;
        (progress.copy.bytes, progress.copy.copied_bytes) = (Some(700), Some(70));
        assert_eq!(
            text(&mut meter, &progress, 0).unwrap(),
            "70 B of 700 B, 10 B/s, 63s left"
        );
    }

    proptest! {
        #![proptest_config(seeded())]

        #[test]
        fn meter_rises_to_the_size_of_the_plan(sizes in prop::collection::vec(0..1_u64 << 40, 1..9)) {
            let (mut meter, mut copied) = (planned(&sizes), 0);
            for (number, &bytes) in (0..).zip(&sizes) {
                meter.start(&Key::new("t1", number));
                let now = Duration::from_secs(u64::from(number) * 50);
                let read = meter.read(&reported(&[(number, bytes, bytes / 2)]), now).unwrap();
                prop_assert_eq!(read.bytes, Some(sizes.iter().sum::<u64>()));
                prop_assert_eq!(read.copied_bytes, Some(copied + bytes / 2));
                meter.complete(&Key::new("t1", number));
                copied += bytes;
            }
        }
    }
}
