//! Tests the forecast and the guard against a model of Kafka's placement.

use std::time::Duration;

use dmq_ids::Rng;
use dmq_metadata::BrokerId;

use super::kafka::{CAPACITY, Kafka, ids, key};
use crate::disks::{DiskWait, Forecast, overflowing};
use crate::sizes::Snapshot;

/// Asks whether a partition may move to broker 2.
fn admit(kafka: &Kafka, sizes: &Snapshot, number: u32, accepts: bool) -> Result<(), DiskWait> {
    Forecast::new(&kafka.image, sizes).admit(kafka.partition(number), &ids(&[2]), 85, accepts)
}

/// Two waves start on one report, and some moves of the first have ended before the second.
#[test]
fn admitted_moves_fit_wherever_kafka_puts_them() {
    let (mut started, mut held) = (0, 0);
    for seed in 0..500 {
        let mut rng = Rng::new(seed);
        let sources: Vec<u64> = (0..10).map(|_| rng.between(0, 250)).collect();
        let mut disks = vec![(1, sources.clone())];
        for _ in 0..rng.between(1, 4) {
            disks.push((2, (0..rng.below(5)).map(|_| rng.between(0, 200)).collect()));
        }
        let mut kafka = Kafka::new(&disks);
        for disk in kafka.disks.iter_mut().skip(2) {
            disk.is_cordoned = rng.once_in(5);
        }
        let sizes = kafka.sizes();
        let residents = kafka.disks[1..]
            .iter()
            .flat_map(|it| &it.logs)
            .map(|it| it.0);
        let mut events: Vec<u32> = residents.filter(|_| rng.once_in(3)).collect();
        for number in &events {
            kafka.reassign(*number, &[3]);
            if rng.once_in(2) {
                kafka.set_isr(*number, &[2, 3]);
            }
        }
        for wave in [0..5, 5..10] {
            let image = kafka.image.clone();
            let mut forecast = Forecast::new(&image, &sizes);
            for number in wave {
                if forecast
                    .admit(kafka.partition(number), &ids(&[2]), 85, false)
                    .is_err()
                {
                    held += 1;
                    continue;
                }
                started += 1;
                events.push(number);
                kafka.reassign(number, &[2]);
                if rng.once_in(2) {
                    kafka.set_isr(number, &[1, 2]);
                }
            }
        }
        events.sort_by_cached_key(|_| rng.next_u64());
        for number in events {
            if let Some(bytes) = sources.get(number as usize) {
                let at = kafka.create(2, (number, *bytes), &mut rng);
                assert!(kafka.disks[at].used() * 100 <= CAPACITY * 85, "seed {seed}");
                continue;
            }
            // A deleted log stops counting at once, but keeps its space.
            for disk in &mut kafka.disks {
                let deleted = disk.logs.extract_if(.., |it| it.0 == number);
                disk.other_bytes += deleted.map(|it| it.1).sum::<u64>();
            }
        }
    }
    assert!(started > 1_000 && held > 500, "{started} {held}");
}

#[test]
fn full_directory_matters_only_if_kafka_can_pick_it() {
    for (logs, is_cordoned, fits) in [(0, false, true), (1, false, false), (5, true, true)] {
        let mut kafka = Kafka::new(&[(1, vec![200]), (2, vec![620]), (2, vec![1; logs])]);
        kafka.disks[1].is_cordoned = is_cordoned;
        assert_eq!(admit(&kafka, &kafka.sizes(), 0, true).is_ok(), fits);
    }
}

#[test]
fn copy_counts_once_whether_or_not_it_has_ended_since_the_report() {
    let mut kafka = Kafka::new(&[(1, vec![400, 365, 366]), (2, vec![])]);
    kafka.reassign(0, &[2]);
    kafka.disks[1].logs.push((0, 100));
    let sizes = kafka.sizes();
    let fits = |kafka: &Kafka| [1, 2].map(|it| admit(kafka, &sizes, it, false).is_ok());
    assert_eq!(fits(&kafka), [true, false]);
    kafka.set_isr(0, &[1, 2]);
    assert_eq!(fits(&kafka), [true, false]);
}

#[test]
fn partition_that_has_just_moved_counts_in_full() {
    for copied in [Some(100), None] {
        let mut kafka = Kafka::new(&[(1, vec![800]), (2, vec![]), (3, vec![])]);
        kafka.reassign(0, &[3]);
        kafka.disks[2].logs.extend(copied.map(|it| (0, it)));
        let sizes = kafka.sizes();
        kafka.set_isr(0, &[1, 3]);
        assert_eq!(
            sizes.partition_bytes(kafka.partition(0)),
            copied.and(Some(800))
        );
        assert!(admit(&kafka, &sizes, 0, true).is_err());
    }
}

#[test]
fn automatic_connection_holds_a_move_only_for_a_disk_that_is_known_to_be_full() {
    let kafka = Kafka::new(&[(1, vec![400]), (2, vec![620])]);
    let mut sizes = kafka.sizes();
    sizes.is_collected = false;
    assert!(matches!(
        admit(&kafka, &sizes, 0, false),
        Err(DiskWait::Full { .. })
    ));
    sizes.reports.remove(&BrokerId(2));
    assert_eq!(admit(&kafka, &sizes, 0, false), Ok(()));
}

#[test]
fn start_needs_recent_reports_unless_that_was_accepted() {
    let kafka = Kafka::new(&[(1, vec![1]), (2, vec![])]);
    let [mut old, mut no_target, mut no_source] = [(); 3].map(|()| kafka.sizes());
    old.now += Duration::from_secs(11);
    no_target.reports.remove(&BrokerId(2));
    no_source.reports.remove(&BrokerId(1));
    for (sizes, wait) in [
        (old, Some(DiskWait::UnknownSpace(BrokerId(2)))),
        (no_target, Some(DiskWait::UnknownSpace(BrokerId(2)))),
        (no_source, Some(DiskWait::UnknownSize)),
        (Snapshot::default(), None),
    ] {
        assert_eq!(admit(&kafka, &sizes, 0, false).err(), wait);
        assert_eq!(admit(&kafka, &sizes, 0, true), Ok(()));
    }
}

#[test]
fn guard_reverts_only_what_does_not_fit_on_a_disk_that_is_filling() {
    for (before, after, expected) in [
        (0, 250, vec![]),
        (400, 400, vec![]),
        (390, 400, vec![1]),
        (390, 500, vec![1, 0]),
        (880, 880, vec![1, 0, 2]),
    ] {
        let mut kafka = Kafka::new(&[(1, vec![100, 200, 300]), (2, vec![])]);
        (0..3).for_each(|number| kafka.reassign(number, &[2]));
        kafka.disks[1].other_bytes = before;
        let earlier = kafka.sizes();
        kafka.disks[1].other_bytes = after;
        let sizes = kafka.sizes_after(&earlier);
        let found = overflowing(&kafka.image, &sizes, |it| it != key(2));
        let found: Vec<u32> = found.iter().map(|it| it.partition.1.0).collect();
        assert_eq!(found, expected, "{before} to {after}");
        // The space is not free yet, which must not cost the other copies.
        for number in found {
            kafka.reassign(number, &[]);
        }
        assert!(overflowing(&kafka.image, &sizes, |_| true).is_empty());
    }
}

#[test]
fn guard_reverts_a_copy_that_has_outgrown_its_reported_source() {
    let mut kafka = Kafka::new(&[(1, vec![100]), (2, vec![])]);
    kafka.reassign(0, &[2]);
    kafka.disks[1].logs.push((0, 880));
    assert_eq!(overflowing(&kafka.image, &kafka.sizes(), |_| true).len(), 1);
}

/// Ten copies share a throttle, and a reverted one keeps its space for a minute. The producer alone
/// would fill 86% of the disk.
#[test]
fn guard_leaves_a_producer_room_until_reverted_copies_are_deleted() {
    for (rate, throttle) in [(8, 4), (12, 4), (6, 3), (4, 2)] {
        let mut kafka = Kafka::new(&[(1, vec![37; 10]), (2, vec![360])]);
        for number in 0..10 {
            kafka.reassign(number, &[2]);
            kafka.disks[1].logs.push((number, 0));
        }
        let (mut sizes, mut reverted) = (kafka.sizes(), Vec::<(u64, u64)>::new());
        for second in 0..200 {
            let logs = &mut kafka.disks[1].logs;
            logs[0].1 = (logs[0].1 + rate).min(774);
            if let Some(copy) = logs[1..].iter_mut().min_by_key(|it| it.1) {
                copy.1 = (copy.1 + throttle).min(37);
            }
            reverted.retain(|it| second <= it.0 + 60);
            kafka.disks[1].other_bytes = reverted.iter().map(|it| it.1).sum();
            assert!(kafka.disks[1].used() < CAPACITY, "{rate} B/s, {second} s");
            sizes = kafka.sizes_after(&sizes);
            for overflow in overflowing(&kafka.image, &sizes, |_| true) {
                let number = overflow.partition.1.0;
                kafka.reassign(number, &[]);
                let deleted = kafka.disks[1].logs.extract_if(.., |it| it.0 == number);
                reverted.extend(deleted.map(|it| (second, it.1)));
            }
        }
    }
}

#[test]
fn guard_mistakes_neither_copies_nor_a_burst_for_a_producer() {
    let mut kafka = Kafka::new(&[(1, vec![20; 10]), (1, vec![400]), (2, vec![])]);
    kafka.reassign(10, &[2]);
    kafka.disks[2].logs.push((10, 0));
    let mut sizes = kafka.sizes();
    for second in 0..20 {
        kafka.disks[2].logs[0].1 += 15;
        if second < 10 {
            kafka.reassign(second, &[2]);
            kafka.set_isr(second, &[1, 2]);
            kafka.disks[2].logs.push((second, 20));
        } else if second < 12 {
            kafka.disks[2].other_bytes += 80;
        }
        sizes = kafka.sizes_after(&sizes);
        assert!(overflowing(&kafka.image, &sizes, |_| true).is_empty());
    }
}

#[test]
fn guard_never_drops_a_complete_replica() {
    for (in_sync, reverts) in [(2, 0), (3, 1)] {
        let mut kafka = Kafka::new(&[(1, vec![100]), (2, vec![880])]);
        kafka.reassign(0, &[2, 3]);
        kafka.set_isr(0, &[1, in_sync]);
        assert_eq!(
            overflowing(&kafka.image, &kafka.sizes(), |_| true).len(),
            reverts
        );
    }
}
