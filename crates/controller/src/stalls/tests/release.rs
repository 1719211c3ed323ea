//! Scenarios in which a quarantine or a probation ends.

use std::time::Duration;

use dmq_metadata::{BrokerId, SetQuarantine};

use super::cluster::Fault::{Corrupt, CutFrom, Slow};
use super::cluster::{Cluster, HUNG};
use super::{PROBATION, QUARANTINED, with_quarantine};
use crate::stalls::{Mode, Obstacle, StallDetector, probation};

#[test]
fn repeated_failures_back_off_until_they_are_forgotten() {
    let mut cluster = with_quarantine(3);
    cluster.run(20);
    for (backoff, is_released) in [(15, false), (30, true), (60, true)] {
        cluster.set(1, &[]);
        cluster.run(backoff - 1);
        cluster.expect(1, PROBATION, 3);
        cluster.run(backoff * 2 - 5);
        if is_released {
            cluster.expect(1, None, 10);
        }
        if backoff == 60 {
            cluster.now += Duration::from_hours(1);
            cluster.run(20);
        }
        cluster.set(1, HUNG);
        cluster.expect(1, QUARANTINED, 4);
    }
    assert_eq!(cluster.image.quarantine(BrokerId(1)).unwrap().strikes, 0);
    let longest = probation::backoff(Duration::from_secs(3), u32::MAX);
    assert_eq!(longest, Duration::from_mins(16));
}

#[test]
fn lag_within_the_isr_does_not_prolong_probation() {
    let mut cluster = Cluster::new(3, 120);
    cluster.set(1, HUNG);
    cluster.expect(1, QUARANTINED, 4);
    cluster.set(1, &[]);
    cluster.expect(1, PROBATION, 17);
    cluster.run(5);
    cluster.set(1, &[Slow]);
    cluster.run(20);
    assert_eq!(cluster.obstacles(), [(1, Obstacle::OnlySlow)]);
    cluster.expect(1, None, 15);
}

#[test]
fn broker_that_has_just_left_an_isr_stays_on_probation() {
    let mut cluster = with_quarantine(3);
    cluster.set(1, &[]);
    cluster.expect(1, PROBATION, 17);
    cluster.run(5);
    // Its leader drops it after 30 seconds, and the failover makes its probation end after 31.
    cluster.set(1, &[CutFrom(2)]);
    cluster.run(1);
    cluster.detector = StallDetector::default();
    cluster.run(4);
    // This restarts the scans, so that none is due in between.
    cluster.register(4);
    cluster.run(40);
    assert_eq!(cluster.stage(1), PROBATION);
}

#[test]
fn backoff_is_shorter_while_a_partition_has_one_copy() {
    let mut cluster = with_quarantine(2);
    for backoff in [3, 6, 12, 24, 48, 60, 60] {
        cluster.run(10);
        cluster.set(1, &[]);
        cluster.run(backoff - 1);
        cluster.expect(1, PROBATION, 2);
        cluster.run(10);
        cluster.set(1, HUNG);
        cluster.expect(1, QUARANTINED, 4);
    }
}

#[test]
fn delayed_shutdown_ends_the_quarantine_once_the_broker_is_well() {
    let mut cluster = with_quarantine(3);
    cluster.is_shutdown_delayed = true;
    cluster.run(5);
    cluster.set(1, &[]);
    cluster.expect(1, PROBATION, 1);
}

#[test]
fn quarantine_ends_in_the_step_after_another_failure() {
    let mut cluster = with_quarantine(3);
    cluster.run(1);
    cluster.fence(2);
    cluster.step();
    assert_eq!(cluster.stage(1), PROBATION);
    cluster.run(20);
    assert_eq!(cluster.obstacles(), [(1, Obstacle::Unconfirmed)]);
}

#[test]
fn quarantine_ends_if_other_followers_stay_out_of_sync() {
    let mut cluster = with_quarantine(3);
    cluster.set(2, &[CutFrom(3)]);
    cluster.run(30);
    cluster.expect(1, PROBATION, 12);
    cluster.run(20);
}

#[test]
fn second_quarantine_waits_until_the_first_broker_is_gone() {
    let mut cluster = with_quarantine(6);
    cluster.run(5);
    cluster.set(4, HUNG);
    cluster.run(8);
    assert_eq!(
        cluster.obstacles(),
        [(4, Obstacle::AnotherQuarantined(BrokerId(1)))]
    );
    cluster.fence(1);
    cluster.expect(1, PROBATION, 1);
    cluster.expect(4, QUARANTINED, 1);
}

#[test]
fn other_modes_release_only_automatic_quarantines() {
    for mode in [Mode::Off, Mode::Report] {
        let mut cluster = with_quarantine(6);
        cluster.commit(SetQuarantine::manual(BrokerId(4), ""));
        cluster.mode = mode;
        cluster.expect(1, None, 1);
        cluster.run(20);
        assert_eq!(cluster.last.questions.is_empty(), mode == Mode::Off);
    }
}

#[test]
fn straggler_holds_up_neither_stage_even_if_the_traffic_ends() {
    let mut cluster = Cluster::new(3, 6);
    cluster.set(2, HUNG);
    cluster.expect(2, QUARANTINED, 4);
    cluster.set(2, &[Corrupt(0)]);
    cluster.run(8);
    cluster.busy.clear();
    cluster.expect(2, PROBATION, 10);
    cluster.expect(2, None, 40);
    let lagging = cluster.image.partitions().filter(|it| it.isr.len() < 3);
    assert_eq!(lagging.count(), 1);
    cluster.run(30);
    assert_eq!(cluster.obstacles(), []);
}
