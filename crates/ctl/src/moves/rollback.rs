//! Decides whether the existing file of `--save-rollback` undoes a plan.
//!
//! The file is never overwritten, because a resumed run knows only the remaining moves. Its format
//! is Kafka's and has no room to name the run that wrote it, so the cluster's state must tell.

use std::collections::BTreeMap;

use dmq_api::rest::planning::Plan;
use dmq_api::rest::topics::{PartitionResponse, TopicResponse};

use super::file::Assignment;
use super::replicas::{Key, is_moving, is_same_set, key, sources, target};
use super::source::Source;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Undoes,
    /// An interrupted run of this goal wrote it, and the new plan moves this many other partitions.
    Lacks(usize),
    /// It does not undo this many of the moves.
    Unrelated(usize),
}

pub(super) fn judge(
    saved: &[Assignment],
    plan: &Plan,
    source: &Source,
    topics: &[TopicResponse],
) -> Verdict {
    let topics: BTreeMap<&str, &TopicResponse> =
        (topics.iter().map(|it| (it.topic_name.as_str(), it))).collect();
    let partition = |key: &Key| {
        let topic = topics.get(key.topic.as_str())?;
        topic.partitions.get(key.partition as usize)
    };
    let originals: BTreeMap<&Key, &[u32]> =
        (saved.iter().map(|it| (&it.key, it.replicas.as_slice()))).collect();
    let (mut missing, mut different) = (0, 0);
    for step in plan.moves.iter().map(|it| &it.step) {
        let key = key(step);
        let started_from = |replicas: &[u32], it: &PartitionResponse| {
            is_moving(it) && is_same_set(replicas, &sources(it))
        };
        match originals.get(&key) {
            Some(replicas) if *replicas == step.from => {}
            Some(replicas) if partition(&key).is_some_and(|it| started_from(replicas, it)) => {}
            Some(_) => different += 1,
            None => missing += 1,
        }
    }
    if missing + different == 0 {
        return Verdict::Undoes;
    }
    // A goal is planned again, and may then choose other partitions. An interrupted run leaves some
    // of its partitions moved and others not, unlike a run that completed or never started. A
    // file that undoes none of the moves is no use to this plan, whichever run wrote it.
    let has_moved = |it: &Assignment| Some(target(partition(&it.key)?) != it.replicas);
    let is_resumed = source.spec().is_some()
        && missing + different < plan.moves.len()
        && saved.iter().all(|it| source.covers(&it.key, &it.replicas))
        && [true, false]
            .iter()
            .all(|state| saved.iter().any(|it| has_moved(it) == Some(*state)));
    match (is_resumed, missing) {
        (true, 0) => Verdict::Undoes,
        (true, _) => Verdict::Lacks(missing),
        (false, _) => Verdict::Unrelated(missing + different),
    }
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::planning::{Move, PlanSpec};
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;
    use crate::moves::tests::{seeded, step, topic};

    /// Judges a file that has the partitions `saved` on broker 1. The plan moves `planned` from
    /// their current replicas.
    fn judged(source: &Source, saved: &[u32], state: &[Value], planned: &[u32]) -> Verdict {
        let topic = topic(state);
        let saved = saved.iter().map(|number| Assignment {
            key: Key::new("t1", *number),
            replicas: vec![1],
        });
        let mut plan = Plan::default();
        for &number in planned {
            let from = target(&topic.partitions[number as usize]);
            plan.moves
                .push(Move::new(step(1, number, &from, &[9]), None));
        }
        judge(&saved.collect::<Vec<_>>(), &plan, source, &[topic])
    }

    fn on(broker: u32) -> Value {
        json!({"replicas": [broker]})
    }

    fn moving() -> Value {
        json!({"replicas": [2, 1], "addingReplicas": [2], "removingReplicas": [1]})
    }

    #[test]
    fn rollback_of_another_move_is_unrelated() {
        let (all, file) = (Source::Goal(PlanSpec::default()), Source::File([].into()));
        let mut drain = PlanSpec::default();
        drain.brokers = Some(vec![3]);
        let drain = Source::Goal(drain);
        let state = [on(2), moving(), on(1), on(1), on(3)];
        for (source, saved, planned, expected) in [
            (&all, &[][..], &[2][..], Verdict::Unrelated(1)),
            // A completed move of other partitions, and then of the same one.
            (&all, &[0], &[2, 3], Verdict::Unrelated(2)),
            (&all, &[0], &[0], Verdict::Unrelated(1)),
            // A move that is in progress, and one that never started.
            (&all, &[1], &[2], Verdict::Unrelated(1)),
            (&all, &[2], &[2, 3], Verdict::Unrelated(1)),
            // An interrupted run.
            (&drain, &[0, 2], &[4], Verdict::Unrelated(1)),
            (&file, &[0, 2], &[2, 3], Verdict::Unrelated(1)),
            (&all, &[0, 2], &[3, 4], Verdict::Unrelated(2)),
            (&all, &[0, 2], &[2, 3], Verdict::Lacks(1)),
            (&file, &[1, 2], &[1, 2], Verdict::Undoes),
        ] {
            let verdict = judged(source, saved, &state, planned);
            assert_eq!(verdict, expected, "{saved:?} {planned:?}");
        }
    }

    proptest! {
        #![proptest_config(seeded())]

        #[test]
        fn rollback_of_an_interrupted_goal_fits_any_next_plan_that_overlaps_it(
            (completed, running, pending) in (0..3_usize, 1..3_usize, 1..3_usize),
            chosen in prop::collection::vec(any::<bool>(), 9),
        ) {
            let mut state = [vec![on(2); completed], vec![moving(); running]].concat();
            state.resize(9, on(1));
            let saved: Vec<u32> = (0..).take(completed + running + pending).collect();
            let is_chosen = |it: &u32| chosen[*it as usize] || saved.last() == Some(it);
            let planned: Vec<u32> = (0..9).filter(is_chosen).collect();
            let expected = match planned.iter().filter(|it| !saved.contains(it)).count() {
                0 => Verdict::Undoes,
                count => Verdict::Lacks(count),
            };
            let source = Source::Goal(PlanSpec::default());
            prop_assert_eq!(judged(&source, &saved, &state, &planned), expected);
        }
    }
}
