//! Plans for clusters whose sizes are known.

use dmq_ids::Rng;

use super::cases::skewed;
use super::{MB, Model};
use crate::{Goal, Plan, SkipReason};

fn megabytes(plan: &Plan) -> Vec<u64> {
    plan.brokers.iter().map(|it| it.after.bytes / MB).collect()
}

fn counts(plan: &Plan) -> Vec<u64> {
    plan.brokers.iter().map(|it| it.after.replicas).collect()
}

fn copied(plan: &Plan) -> u64 {
    plan.moves.iter().map(|step| step.bytes.unwrap()).sum()
}

fn mean(plan: &Plan) -> u64 {
    plan.brokers.iter().map(|it| it.after.bytes).sum::<u64>() / plan.brokers.len() as u64
}

fn is_in_band(plan: &Plan) -> bool {
    (plan.brokers.iter()).all(|it| it.after.bytes.abs_diff(mean(plan)) <= mean(plan) / 10)
}

/// Returns a healthy cluster whose topics differ widely in size. Some of its brokers may be new,
/// and every fourth topic is confined to a few brokers.
fn draw(seed: u64, racks: &str, topics: u32) -> Model {
    let rng = &mut Rng::new(seed);
    let count = 4 + rng.scaled(9);
    let names: String = racks.chars().cycle().take(count as usize).collect();
    let (mut model, old) = (Model::new(&names), (count - rng.scaled(3)).max(3));
    for topic in 0..=rng.scaled(topics) {
        let (factor, typical) = (1 + rng.scaled(3), skewed(rng) * 10);
        let (start, span) = (rng.scaled(old), if rng.once_in(4) { 1 } else { old });
        for partition in 0..[1, 3, 6, 12, 24, 50][rng.below(6)] {
            let replicas = (0..factor).map(|offset| (start + partition % span + offset) % old);
            model = model.with(topic, 1, &replicas.collect::<Vec<_>>());
            let bytes = rng.between(typical / 2, typical * 2) << (2 * u32::from(rng.once_in(10)));
            model.rows.last_mut().unwrap().bytes = Some(bytes);
        }
    }
    model
}

/// Runs `check` on rackless clusters in which no partition exceeds a twentieth of a broker's mean.
fn for_fine_grained(check: impl Fn(u64, &Model, &Plan)) {
    let mut checked = 0;
    for seed in 0..200 {
        let mut model = draw(seed, "-", 60);
        let limit = mean(&model.plan(&Goal::Demote(vec![99])).unwrap()) / 40;
        for row in &mut model.rows {
            row.bytes = row.bytes.min(Some(limit));
        }
        let plan = model.plan(&Goal::Rebalance).unwrap();
        if limit <= mean(&plan) / 20 && mean(&plan) > 10 * MB {
            checked += 1;
            check(seed, &model, &plan);
        }
    }
    assert!(checked > 100, "only {checked} clusters were checked");
}

#[test]
fn rebalance_evens_out_bytes_and_counts() {
    let model = Model::new("----")
        .with_sizes(0, &[38, 38], &[0, 1])
        .with_sizes(0, &[38], &[0, 2])
        .with_sizes(0, &[38], &[1, 2])
        .with_sizes(1, &[1], &[0, 1])
        .with_sizes(2, &[1], &[2, 3])
        .with_sizes(3, &[0; 6], &[3]);
    let plan = model.plan(&Goal::Rebalance).unwrap();
    let before = plan.brokers.iter().map(|it| it.before.bytes / MB);
    assert!(before.eq([115, 115, 77, 1]));
    assert_eq!((megabytes(&plan), copied(&plan)), (vec![77; 4], 76 * MB));
    assert!(counts(&plan).iter().all(|count| (4..=5).contains(count)));
}

#[test]
fn rebalance_evens_out_counts_with_the_smallest_partitions() {
    let model = Model::new("--").with_sizes(0, &[100], &[0]);
    let model = model.with_sizes(1, &[40, 30, 27, 1, 1, 1, 0], &[1]);
    let plan = model.without_topics().plan(&Goal::Rebalance).unwrap();
    assert_eq!((counts(&plan), copied(&plan)), (vec![4, 4], 2 * MB));
}

#[test]
fn counts_and_large_topics_give_way_to_a_huge_partition() {
    let mut model = Model::new("----").with_sizes(0, &[600], &[0]);
    for id in 0..4 {
        model = model.with_sizes(1, &[50; 17], &[id]);
    }
    let plan = model.plan(&Goal::Rebalance).unwrap();
    assert!(is_in_band(&plan), "{:?}", megabytes(&plan));
    assert_eq!(copied(&plan), 8 * 50 * MB);
    assert_eq!(model.apply(&plan).plan(&Goal::Rebalance).unwrap().moves, []);
    assert_eq!(model.naming(1).plan(&Goal::Rebalance).unwrap().moves, []);
}

#[test]
fn topics_spread_within_a_rack_whose_brokers_cannot_reach_the_band() {
    let model = Model::new("aab").with_sizes(0, &[50; 8], &[0, 2]);
    let model = model.with_sizes(1, &[50; 8], &[1, 2]);
    let after = model.apply(&model.plan(&Goal::Rebalance).unwrap());
    assert_eq!(after.spread(0).0, [4, 4, 8]);
}

#[test]
fn rebalance_ignores_small_differences() {
    for (left, right) in [(109, 91), (1, 0)] {
        let model = Model::new("--").with_sizes(0, &[left; 20], &[0]);
        let mut model = model.with_sizes(1, &[right; 20], &[1]).without_topics();
        (model.rows.iter_mut()).for_each(|row| row.bytes = row.bytes.map(|bytes| bytes / 20));
        assert_eq!(model.plan(&Goal::Rebalance).unwrap().moves, []);
    }
}

#[test]
fn drain_and_factor_changes_choose_by_bytes() {
    let model = Model::new("---").with_sizes(0, &[90, 10], &[0]);
    let model = (model.with_sizes(1, &[100], &[1])).with_sizes(2, &[20], &[2]);
    let drain = model.plan(&Goal::Drain(vec![0])).unwrap();
    assert_eq!(megabytes(&drain), [0, 110, 110]);
    let grown = model.naming(0).plan(&Goal::ReplicationFactor(2)).unwrap();
    assert_eq!(megabytes(&grown), [100, 110, 110]);

    let model = Model::new("---").with_sizes(0, &[90, 10], &[0, 1, 2]);
    let model = (model.with_sizes(1, &[100], &[1])).with_sizes(2, &[20], &[2]);
    let shrunk = model.naming(0).plan(&Goal::ReplicationFactor(2)).unwrap();
    assert_eq!(megabytes(&shrunk), [100, 110, 110]);
}

#[test]
fn drain_skips_what_fits_nowhere_and_gives_a_full_disk_nothing() {
    let mut model = Model::new("aaab").with_sizes(0, &[90, 40, 0], &[0, 3]);
    model.brokers[1].headroom = Some(-1);
    model.brokers[2].headroom = Some(50_000_000);
    let plan = model.plan(&Goal::Drain(vec![0])).unwrap();
    assert_eq!(megabytes(&plan), [90, 0, 40, 130]);
    assert_eq!(counts(&plan), [1, 0, 2, 3]);
    let skipped = plan.skipped.iter().map(|row| (row.partition, row.reason));
    assert!(skipped.eq([(0, SkipReason::NoRoom)]));
}

#[test]
fn drain_leaves_room_for_a_partition_that_has_only_one_target() {
    let model = Model::new("----").with_sizes(0, &[100], &[0, 3]);
    let mut model = model.with_sizes(1, &[90], &[0, 2]);
    for (broker, room) in model.brokers.iter_mut().zip([0, 100, 100, 0]) {
        broker.headroom = Some(room * 1_000_000);
    }
    let plan = model.plan(&Goal::Drain(vec![0])).unwrap();
    assert_eq!(megabytes(&plan), [0, 90, 190, 100]);
}

#[test]
fn rebalance_reports_a_disk_that_holds_it_back() {
    let mut model = Model::new("---").with_sizes(0, &[10; 30], &[0]);
    model.brokers[2].headroom = Some(35_000_000);
    let plan = model.plan(&Goal::Rebalance).unwrap();
    assert_eq!((megabytes(&plan)[2], plan.full_broker), (30, Some(2)));
    let second = model.apply(&plan).plan(&Goal::Rebalance).unwrap();
    assert_eq!((second.moves, second.full_broker), (vec![], Some(2)));
}

#[test]
fn many_unknown_sizes_leave_the_bytes_alone() {
    for (unknown, evens_bytes) in [(1, true), (2, false)] {
        let model = Model::new("--").with_sizes(0, &[50; 10], &[0]);
        let mut model = model.with_sizes(1, &[1; 10], &[1]).without_topics();
        (model.rows[10..10 + unknown].iter_mut()).for_each(|row| row.bytes = None);
        let plan = model.plan(&Goal::Rebalance).unwrap();
        assert_eq!(plan.evens_bytes, evens_bytes);
        assert_eq!(plan.moves.is_empty(), !evens_bytes);
    }
}

#[test]
fn absurd_sizes_do_not_overflow() {
    let mut model = Model::new("---").with(0, 9, &[0, 1]);
    (model.rows.iter_mut()).for_each(|row| row.bytes = Some(u64::MAX));
    assert_eq!(counts(&model.plan(&Goal::Rebalance).unwrap()), [6; 3]);
}

#[test]
fn band_is_reached_whenever_partitions_are_small_enough() {
    for_fine_grained(|seed, _, plan| {
        assert!(is_in_band(plan), "seed {seed}: {:?}", megabytes(plan));
    });
}

#[test]
fn rebalance_copies_little_more_than_it_must() {
    let (mut total, mut total_needed) = (0, 0);
    for_each_bound(|seed, plan, needed| {
        let slack = mean(plan) * plan.brokers.len() as u64 / 50;
        assert!(copied(plan) <= needed * 3 / 2 + slack, "seed {seed}");
        (total, total_needed) = (total + copied(plan), total_needed + needed);
    });
    assert!(total <= total_needed * 6 / 5, "{total} for {total_needed}");
}

/// Runs `check` with a lower bound on the bytes that bring every broker within 5 % of the mean and
/// even out the counts. There are no topics, because spreading them takes additional copies.
fn for_each_bound(mut check: impl FnMut(u64, &Plan, u64)) {
    for seed in 0..200 {
        let model = draw(seed, "-", 60).without_topics();
        let plan = model.plan(&Goal::Rebalance).unwrap();
        let (mean, loads) = (mean(&plan), plan.brokers.iter().map(|it| it.before));
        if model.rows.iter().any(|row| row.bytes > Some(mean / 5)) {
            continue;
        }
        let share = (counts(&plan).iter().sum::<u64>()).div_ceil(plan.brokers.len() as u64);
        let outgoing = plan.brokers.iter().map(|it| {
            let rows = model
                .rows
                .iter()
                .filter(|row| row.replicas.contains(&it.id));
            let mut sizes: Vec<u64> = rows.filter_map(|row| row.bytes).collect();
            sizes.sort_unstable();
            sizes.truncate(usize::try_from(it.before.replicas.saturating_sub(share)).unwrap());
            (it.before.bytes.saturating_sub(mean * 105 / 100)).max(sizes.iter().sum())
        });
        let incoming = loads.map(|load| (mean * 95 / 100).saturating_sub(load.bytes));
        check(seed, &plan, outgoing.sum::<u64>().max(incoming.sum()));
    }
}

#[test]
fn second_plan_is_empty_while_partitions_grow() {
    for seed in 0..300 {
        let racks = ["-", "abc", "aab"][usize::try_from(seed % 3).unwrap()];
        let model = draw(seed, racks, if seed % 2 == 0 { 6 } else { 40 });
        let mut after = model.apply(&model.plan(&Goal::Rebalance).unwrap());
        // Everything grows by a fifth, and each partition by up to another percent.
        let rng = &mut Rng::new(seed);
        if mean(&after.plan(&Goal::Demote(vec![99])).unwrap()) < 10 * MB {
            continue;
        }
        for row in &mut after.rows {
            row.bytes = row.bytes.map(|it| it * rng.between(1_200, 1_212) / 1_000);
        }
        let second = after.plan(&Goal::Rebalance).unwrap();
        assert_eq!(second.moves, [], "seed {seed}");
    }
}

#[test]
fn large_topics_and_their_leaders_are_spread() {
    for seed in 0..200 {
        let mut model = draw(seed, "-", 20);
        model.rows.iter_mut().for_each(|row| row.bytes = None);
        let after = model.apply(&model.plan(&Goal::Rebalance).unwrap());
        let brokers = model.brokers.len();
        for topic in 0..20 {
            let (replicas, leaders) = after.spread(topic);
            let (total, partitions) = (replicas.iter().sum::<usize>(), leaders.iter().sum());
            if partitions < brokers {
                continue;
            }
            let is_fair =
                |held: &usize| (held * brokers).abs_diff(total) <= (total / 10).max(brokers - 1);
            assert!(replicas.iter().all(is_fair), "seed {seed}: {replicas:?}");
            // With one or two replicas, a broker can lead little else than what it holds.
            let is_even = |led: &usize| (led * brokers).abs_diff(partitions) < brokers;
            let has_choice = total == 3 * partitions;
            assert!(
                !has_choice || leaders.iter().all(is_even),
                "seed {seed}: {leaders:?}"
            );
        }
    }
}

#[test]
fn named_topic_is_spread_exactly_whatever_the_sizes() {
    for seed in 0..300 {
        let model = draw(seed, "-", 10).naming(0);
        let after = model.apply(&model.plan(&Goal::Rebalance).unwrap());
        let (replicas, _) = after.spread(0);
        let range = replicas.iter().max().unwrap() - replicas.iter().min().unwrap();
        assert!(range <= 1, "seed {seed}: {replicas:?}");
    }
}
