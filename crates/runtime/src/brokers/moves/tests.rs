//! Observes moves from broker 1 to broker 2, once per simulated second.

use dmq_metadata::throttle::{LISTS, Side};
use dmq_metadata::{
    AlterConfigs, Command, ConfigAction, ConfigEdit, ConfigResource, Scope, TopicRef,
};

use super::*;
use crate::brokers::Report;
use crate::brokers::fixture::{Cluster, key};

const MB: u64 = 1_000_000;

struct Test {
    cluster: Cluster,
    now: Instant,
    copies: Copies,
}

impl Test {
    /// Starts with one observation, in which nothing moves.
    fn new() -> Self {
        let mut test = Self {
            cluster: Cluster::new(),
            now: Instant::now(),
            copies: Copies {
                sizes: Snapshot::default(),
                moving: Snapshot::default(),
                moves: Arc::default(),
                now: Instant::now(),
            },
        };
        test.observe(0, 0, 0);
        test
    }

    /// Observes a partition's size on both brokers, and returns the total progress.
    fn observe(&mut self, partition: u32, leader: u64, copied: u64) -> CopyProgress {
        let report = |bytes| Report::new(vec![(key(partition), bytes)], None);
        self.observe_reports(report(leader), report(copied))
    }

    fn throttle(&mut self, side: Side, broker: u32, rate: u64) {
        let topic = ConfigResource::Topic(TopicRef::Id(key(0).0));
        let scope = ConfigResource::Scope(Scope::Broker(Some(BrokerId(broker))));
        for (resource, name, value) in [
            (
                topic,
                LISTS[side as usize],
                format!("0:{broker},1:{broker}"),
            ),
            (scope, side.rate_config(), rate.to_string()),
        ] {
            let edits = vec![ConfigEdit {
                name: name.to_owned(),
                action: ConfigAction::Set,
                value,
            }];
            self.cluster
                .commit(Command::AlterConfigs(AlterConfigs { resource, edits }));
        }
    }

    fn observe_reports(&mut self, leader: Report, target: Report) -> CopyProgress {
        let reports = [(BrokerId(1), leader), (BrokerId(2), target)];
        let sizes: Snapshot = reports.into_iter().collect();
        self.now += Duration::from_secs(1);
        let moves = (self.copies.moves).observe(&self.cluster.image, Some(&sizes), self.now);
        self.copies = Copies {
            moving: sizes.clone(),
            sizes,
            moves: Arc::new(moves),
            now: self.now,
        };
        self.copies.total(&self.cluster.image)
    }
}

#[track_caller]
fn assert_near(found: Option<u64>, expected: u64, percent: u64) {
    let is_near = found.unwrap().abs_diff(expected) <= expected * percent / 100;
    assert!(is_near, "{found:?} is not near {expected}");
}

#[test]
fn time_left_accounts_for_the_growth_of_the_leader() {
    for (growth, remaining_ms) in [(0, Some(40_000)), (5, Some(139_000)), (12, None)] {
        let mut test = Test::new();
        test.cluster.reassign(0, &[2]);
        let first = test.observe(0, 1000 * MB, 10 * MB);
        assert_eq!(
            (first.bytes, first.bytes_per_second),
            (Some(1000 * MB), None)
        );
        let mut total = first;
        for second in 2..=60 {
            let grown = growth * (second - 1) * MB;
            total = test.observe(0, 1000 * MB + grown, second * 10 * MB);
        }
        assert_eq!(total, test.copies.of(test.cluster.partition(0)));
        assert_eq!(total.copied_bytes, Some(600 * MB));
        assert_near(total.bytes_per_second, 10 * MB, 1);
        match remaining_ms {
            Some(expected) => assert_near(total.remaining_ms, expected, 2),
            None => assert_eq!(total.remaining_ms, None),
        }
    }
}

#[test]
fn rate_is_smooth_under_a_bursty_throttle() {
    let mut test = Test::new();
    test.cluster.reassign(0, &[2]);
    for second in 1..100 {
        let total = test.observe(0, 1000 * MB, second / 5 * 10 * MB);
        if second >= 40 {
            assert_near(total.bytes_per_second, 2 * MB, 15);
        }
    }
}

#[test]
fn rate_spans_waves_and_ends_after_a_pause() {
    let mut test = Test::new();
    for partition in 0..3 {
        test.cluster.reassign(partition, &[2]);
        test.observe(partition, 30 * MB, 10 * MB);
        let during = test.observe(partition, 30 * MB, 20 * MB);
        assert_near(during.bytes_per_second, 10 * MB, 1);
        test.cluster.catch_up(partition);
        let between = test.observe(partition, 0, 0);
        assert_eq!((between.bytes, between.bytes_per_second), (Some(0), None));
    }
    for _ in 0..2 {
        test.observe(0, 0, 0);
    }
    assert_eq!(test.copies.moves.total.copied, 0);
}

#[test]
fn moves_to_a_silent_broker_do_not_inherit_a_rate() {
    let mut test = Test::new();
    test.cluster.reassign(0, &[2]);
    test.observe(0, 30 * MB, 10 * MB);
    test.observe(0, 30 * MB, 20 * MB);
    test.cluster.catch_up(0);
    test.cluster.reassign(1, &[3]);
    assert_eq!(test.observe(1, 30 * MB, 0).bytes_per_second, None);
}

#[test]
fn cancelled_move_copies_nothing_more() {
    let mut test = Test::new();
    test.cluster.reassign(0, &[2]);
    test.observe(0, 1000 * MB, 0);
    test.cluster.reassign(0, &[]);
    test.cluster.reassign(1, &[2]);
    assert_eq!(test.observe(1, MB, 0).bytes_per_second, Some(0));
}

#[test]
fn new_controller_keeps_the_age_but_not_what_was_copied_before() {
    let mut test = Test::new();
    test.cluster.reassign(0, &[2]);
    let started = test.now;
    test.copies.moves = Arc::new(Moves::default().observe(&test.cluster.image, None, started));
    test.observe(0, 1000 * MB, 500 * MB);
    test.observe(0, 1000 * MB, 501 * MB);
    assert_near(test.observe(0, 1000 * MB, 502 * MB).bytes_per_second, MB, 1);
    let age = |test: &Test| test.copies.age(test.cluster.partition(0)).as_secs();
    assert_eq!(age(&test), 3);
    test.cluster.reassign(0, &[3]);
    assert_eq!(age(&test), 0);
}

#[test]
fn copy_on_a_broker_without_a_report_is_unknown() {
    let mut test = Test::new();
    test.cluster.reassign(0, &[2, 3]);
    let asked = [1, 2, 3].map(|id| (BrokerId(id), vec![key(0)]));
    assert_eq!(wanted(&test.cluster.image), asked.into());
    test.observe(0, 10 * MB, MB);
    let total = test.observe(0, 10 * MB, 2 * MB);
    assert_eq!((total.bytes, total.remaining_ms), (Some(20 * MB), None));
    let own = test.copies.of(test.cluster.partition(0));
    assert_eq!((own.copied_bytes, own.bytes_per_second), (None, None));
}

#[test]
fn copy_is_unknown_once_its_sample_has_expired() {
    let mut test = Test::new();
    test.cluster.reassign(0, &[2]);
    test.observe(0, 10 * MB, MB);
    test.observe(0, 10 * MB, 2 * MB);
    test.copies.moving = Snapshot::default();
    let own = test.copies.of(test.cluster.partition(0));
    assert_eq!((own.bytes, own.copied_bytes), (Some(10 * MB), None));
    assert_eq!(test.copies.total(&test.cluster.image).remaining_ms, None);
}

#[test]
fn sum_has_the_rate_of_its_own_moves_and_never_ends_before_one() {
    let mut test = Test::new();
    test.cluster.reassign(0, &[2]);
    test.cluster.reassign(1, &[2]);
    for second in 1..=10 {
        let report = |slow, fast| Report::new(vec![(key(0), slow), (key(1), fast)], None);
        test.observe_reports(
            report(100 * MB, 100 * MB),
            report(second * MB, second * 9 * MB),
        );
    }
    let (image, slow) = (&test.cluster.image, test.cluster.partition(0));
    let (row, total) = (test.copies.of(slow), test.copies.total(image));
    assert_near(row.remaining_ms, 90_000, 1);
    assert_near(total.bytes_per_second, 10 * MB, 1);
    assert_eq!(total.remaining_ms, row.remaining_ms);

    let job = test.copies.sum(image, &[slow], 5 * MB, Some(60 * MB));
    assert_eq!(
        (job.bytes, job.copied_bytes),
        (Some(165 * MB), Some(15 * MB))
    );
    assert_near(job.remaining_ms, 150_000, 1);
}

#[test]
fn throttle_below_the_sustained_writes_of_its_copies_is_a_shortfall() {
    // Two partitions are throttled, and the leader sends each to two brokers.
    for (side, broker, needed) in [(Side::Follower, 2, 2 * MB), (Side::Leader, 1, 4 * MB)] {
        let mut test = Test::new();
        (0..3).for_each(|number| test.cluster.reassign(number, &[2, 3]));
        test.throttle(side, broker, needed * 9 / 10);
        for second in 1..=60 {
            // Retention keeps the logs from growing in the long run.
            let report = |bytes| Report::new((0..3).map(|it| (key(it), bytes)).collect(), None);
            test.observe_reports(report((100 + second % 10) * MB), report(0));
            assert!(second > 20 || test.copies.shortfalls(&test.cluster.image).is_empty());
        }
        let found = test.copies.shortfalls(&test.cluster.image);
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].partitions, [key(0), key(1)]);
        assert_near(Some(found[0].needed), needed, 1);
        test.throttle(side, broker, needed * 11 / 10);
        assert_eq!(test.copies.shortfalls(&test.cluster.image), []);
    }
}
