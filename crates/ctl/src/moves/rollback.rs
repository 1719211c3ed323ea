//! Decides whether the existing file of `--save-rollback` undoes a plan.
//!
//! The file is never overwritten, because a resumed run knows only the remaining moves. Its format
//! is Kafka's and has no room to name the run that wrote it, so the cluster's state must tell.

use std::collections::BTreeMap;
use std::path::{self, Path};

use dmq_api::rest::controller::CompactClusterResponse;
use dmq_api::rest::plans::{Assignment, Goal, Plan, PlanSpec};
use dmq_api::rest::topics::{PartitionResponse, TopicResponse};

use super::file;
use super::replicas::{is_same_set, target, without};
use crate::connect::{Connection, Freshness};
use crate::output::counted;

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Undoes,
    /// An interrupted run of this goal wrote it, and the new plan moves this many other partitions.
    Lacks(usize),
    /// It does not undo this many of the moves.
    Unrelated(usize),
}

/// Adds a warning or a check to the plan, unless the file at `path` undoes it.
pub(super) async fn review(
    connection: &Connection,
    path: &Path,
    spec: &PlanSpec,
    plan: &mut Plan,
) -> anyhow::Result<()> {
    // Reading a device, or the name `-`, could wait for input.
    let saved = if path.is_file() {
        file::read(&path::absolute(path)?, true).unwrap_or_default()
    } else {
        Vec::new()
    };
    let cluster = connection.read_at("/cluster?compact=true", Freshness::Latest);
    let (CompactClusterResponse { topics, .. }, path) = (cluster.await?, path.display());
    match judge(&saved, plan, spec, &topics) {
        Verdict::Undoes => {}
        Verdict::Lacks(count) => plan.warnings.push(format!(
            "{path} does not undo the moves of {} that the first plan left alone",
            counted(count, "partition")
        )),
        Verdict::Unrelated(count) => {
            let check = format!(
                "{path} exists already and does not undo {}, which would have no rollback plan; \
                 give --save-rollback a new file",
                counted(count, "move")
            );
            plan.warnings.push(check.clone());
            plan.checks.push(check);
        }
    }
    Ok(())
}

fn judge(saved: &[Assignment], plan: &Plan, spec: &PlanSpec, topics: &[TopicResponse]) -> Verdict {
    let topics: BTreeMap<&str, &TopicResponse> =
        (topics.iter().map(|it| (it.topic_name.as_str(), it))).collect();
    let partition = |topic: &str, number: u32| topics.get(topic)?.partitions.get(number as usize);
    let originals: BTreeMap<(&str, u32), &[u32]> = (saved.iter())
        .map(|it| ((it.topic.as_str(), it.partition), it.replicas.as_slice()))
        .collect();
    let started_from = |replicas: &[u32], it: &PartitionResponse| {
        let is_moving = !it.adding_replicas.is_empty() || !it.removing_replicas.is_empty();
        is_moving && is_same_set(replicas, &without(&it.replicas, &it.adding_replicas))
    };
    let (mut missing, mut different) = (0, 0);
    for step in &plan.moves {
        let current = partition(&step.topic_name, step.partition_id);
        match originals.get(&(step.topic_name.as_str(), step.partition_id)) {
            Some(replicas) if *replicas == step.from => {}
            Some(replicas) if current.is_some_and(|it| started_from(replicas, it)) => {}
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
    let has_moved =
        |it: &Assignment| Some(target(partition(&it.topic, it.partition)?) != it.replicas);
    let is_covered = |it: &Assignment| {
        let has_any = |ids: &Vec<u32>| ids.iter().any(|id| it.replicas.contains(id));
        spec.selects(&it.topic) && spec.brokers.as_ref().is_none_or(has_any)
    };
    let is_resumed = spec.goal != Goal::Assignments
        && missing + different < plan.moves.len()
        && saved.iter().all(is_covered)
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

    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;
    use crate::moves::tests::{seeded, step, topic};

    /// Judges a file that has the partitions `saved` on broker 1. The plan moves `planned` from
    /// their current replicas.
    fn judged(spec: &PlanSpec, saved: &[u32], state: &[Value], planned: &[u32]) -> Verdict {
        let topic = topic(state);
        let saved = saved
            .iter()
            .map(|it| Assignment::new("t1".to_owned(), *it, vec![1]));
        let mut plan = Plan::default();
        for &number in planned {
            let from = target(&topic.partitions[number as usize]);
            plan.moves.push(step(1, number, &from, &[9]));
        }
        judge(&saved.collect::<Vec<_>>(), &plan, spec, &[topic])
    }

    fn on(broker: u32) -> Value {
        json!({"replicas": [broker]})
    }

    fn moving() -> Value {
        json!({"replicas": [2, 1], "addingReplicas": [2], "removingReplicas": [1]})
    }

    #[test]
    fn rollback_of_another_move_is_unrelated() {
        let [all, mut file, mut drain] = <[PlanSpec; 3]>::default();
        (file.goal, drain.brokers) = (Goal::Assignments, Some(vec![3]));
        let state = [on(2), moving(), on(1), on(1), on(3)];
        for (spec, saved, planned, expected) in [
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
            let verdict = judged(spec, saved, &state, planned);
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
            let spec = PlanSpec::default();
            prop_assert_eq!(judged(&spec, &saved, &state, &planned), expected);
        }
    }
}
