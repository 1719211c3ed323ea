//! Decides which moves start next. A wave is topped up as its moves complete, so one large
//! partition does not hold back the others.

use std::collections::BTreeMap;

use dmq_api::rest::plans::PlannedMove;

use super::replicas::{Key, added, copies, key};

/// The most items in one request, and the most running moves that a transaction checks.
pub(super) const BATCH_MAX: usize = 500;
/// The most moves that start in one transaction, which can have 1000 conditions and operations. The
/// controller adds a condition and up to three operations for each topic that it keeps writable.
const START_MAX: usize = 250;

/// Limits on the moves that copy data at the same time. Other moves cost nothing, so they do not
/// count towards them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) total: usize,
    pub(super) per_broker: usize,
}

#[derive(Default)]
struct Usage {
    total: usize,
    by_broker: BTreeMap<u32, usize>,
}

/// Returns the positions in `pending` of the moves to start, in ascending order.
///
/// Moves to a broker that is down have limits of their own, so that they hold up no other move.
pub(super) fn select(
    pending: &[PlannedMove],
    running: &BTreeMap<Key, PlannedMove>,
    limits: Limits,
    is_down: impl Fn(u32) -> bool,
) -> Vec<usize> {
    let is_stuck = |step: &PlannedMove| added(step).any(&is_down);
    let (mut active, mut stuck) = (Usage::default(), Usage::default());
    for step in running.values() {
        let usage = if is_stuck(step) {
            &mut stuck
        } else {
            &mut active
        };
        usage.add(step);
    }
    let mut wave = Vec::new();
    for (position, step) in pending.iter().enumerate() {
        // Most polls find the wave full, and must not visit a million pending moves.
        if wave.len() == START_MAX || active.total >= limits.total {
            break;
        }
        let usage = if is_stuck(step) {
            &mut stuck
        } else {
            &mut active
        };
        if usage.has_room(step, limits) && !running.contains_key(&key(step)) {
            usage.add(step);
            wave.push(position);
        }
    }
    wave
}

/// Removes the moves at the ascending `positions`. The others keep their order, because a plan
/// lists its repairs first.
pub(super) fn remove(pending: &mut Vec<PlannedMove>, positions: &[usize]) {
    let (mut positions, mut at) = (positions.iter().copied().peekable(), 0);
    pending.retain(|_| {
        let stays = positions.next_if_eq(&at).is_none();
        at += 1;
        stays
    });
}

impl Usage {
    fn has_room(&self, step: &PlannedMove, limits: Limits) -> bool {
        let is_free = |id: u32| {
            self.by_broker
                .get(&id)
                .is_none_or(|used| *used < limits.per_broker)
        };
        !copies(step) || (self.total < limits.total && busy(step).all(is_free))
    }

    fn add(&mut self, step: &PlannedMove) {
        if copies(step) {
            self.total += 1;
            for id in busy(step) {
                *self.by_broker.entry(id).or_default() += 1;
            }
        }
    }
}

/// Returns the brokers that a copy loads: the new replicas, and the leader that they fetch from,
/// which is usually the first replica.
fn busy(step: &PlannedMove) -> impl Iterator<Item = u32> {
    added(step).chain(step.from.first().copied())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::subsequence;

    use super::*;
    use crate::moves::tests::{seeded, step};

    const LIMITS: Limits = Limits {
        total: 3,
        per_broker: 1,
    };

    #[test]
    fn wave_skips_moves_whose_broker_is_busy() {
        let running = step(1, 0, &[1], &[2]);
        let pending = [
            step(1, 1, &[3], &[2]),
            step(1, 2, &[1], &[4]),
            step(1, 0, &[2], &[5]),
            step(1, 3, &[3], &[4]),
            step(1, 4, &[5], &[6]),
            step(1, 5, &[7], &[8]),
        ];
        let running = BTreeMap::from([(key(&running), running)]);
        assert_eq!(select(&pending, &running, LIMITS, |_| false), [3, 4]);
    }

    #[test]
    fn wave_is_not_held_up_by_moves_to_a_broker_that_is_down() {
        let running = step(1, 0, &[1], &[2]);
        let running = BTreeMap::from([(key(&running), running)]);
        let pending = [
            step(1, 1, &[3], &[4]),
            step(1, 2, &[1], &[5]),
            step(1, 3, &[6], &[7]),
        ];
        let limits = Limits { total: 1, ..LIMITS };
        assert!(select(&pending, &running, limits, |_| false).is_empty());
        assert_eq!(
            select(&pending, &running, limits, |id| id == 2 || id == 4),
            [1]
        );
    }

    #[test]
    fn wave_takes_a_large_batch_of_moves_that_copy_nothing() {
        let reorder = |number| step(1, number, &[1, 2], &[2, 1]);
        let pending: Vec<_> = (0..600).map(reorder).collect();
        assert_eq!(
            select(&pending, &BTreeMap::new(), LIMITS, |_| false).len(),
            START_MAX
        );
    }

    #[test]
    fn wave_looks_no_further_once_it_is_full() {
        let copy = |number| step(1, number, &[number], &[number + 10]);
        let pending = [copy(0), copy(1), copy(2), step(1, 3, &[1, 2], &[2, 1])];
        assert_eq!(
            select(&pending, &BTreeMap::new(), LIMITS, |_| false),
            [0, 1, 2]
        );
    }

    #[test]
    fn pending_moves_keep_their_order() {
        let mut pending: Vec<_> = (0..5).map(|number| step(1, number, &[1], &[2])).collect();
        remove(&mut pending, &[0, 2]);
        assert!(pending.iter().map(|it| it.partition_id).eq([1, 3, 4]));
    }

    fn replicas() -> impl Strategy<Value = Vec<u32>> {
        subsequence(vec![1_u32, 2, 3, 4, 5, 6], 1..4).prop_shuffle()
    }

    proptest! {
        #![proptest_config(seeded())]

        #[test]
        fn waves_stay_within_the_limits_and_start_every_move_once(
            lists in prop::collection::vec((replicas(), replicas()), 0..30),
            (total, per_broker) in (1..6_usize, 1..4_usize),
            order in any::<usize>(),
        ) {
            let moves = (0..).zip(&lists).map(|(number, (from, to))| step(1, number, from, to));
            let mut pending: Vec<_> = moves.collect();
            let (mut running, limits) = (BTreeMap::new(), Limits { total, per_broker });
            for _ in &lists {
                for position in select(&pending, &running, limits, |_| false).into_iter().rev() {
                    let started = pending.swap_remove(position);
                    prop_assert!(running.insert(key(&started), started).is_none());
                }
                let copying: Vec<_> = running.values().filter(|it| copies(it)).collect();
                prop_assert!(copying.len() <= total);
                for id in 1..=6 {
                    let is_hit = |it: &PlannedMove| {
                        it.from[0] == id || (it.to.contains(&id) && !it.from.contains(&id))
                    };
                    prop_assert!(copying.iter().filter(|it| is_hit(it)).count() <= per_broker);
                }
                prop_assert!(!running.is_empty());
                let done = running.keys().nth(order % running.len()).cloned().unwrap();
                running.remove(&done);
            }
            prop_assert!(pending.is_empty() && running.is_empty());
        }
    }
}
