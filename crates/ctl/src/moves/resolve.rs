//! Turns the assignments of a plan file into moves, given the state of the cluster.

pub(super) mod sizes;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use dmq_api::rest::controller::CompactClusterResponse;
use dmq_api::rest::planning::{Move, Plan};
use dmq_api::rest::plans::{Load, PlannedLoad, PlannedMove};
use dmq_api::rest::topics::TopicResponse;

use super::file::Assignment;
use super::replicas::{copies, key, target};
use crate::output::{counted, listed};

/// Skips the partitions that already have their replicas or are moving to them, so that executing a
/// file again resumes it.
pub(super) fn plan(
    assignments: &[Assignment],
    cluster: &CompactClusterResponse,
) -> anyhow::Result<Plan> {
    let topics: BTreeMap<&str, &TopicResponse> = (cluster.topics.iter())
        .map(|topic| (topic.topic_name.as_str(), topic))
        .collect();
    let racks: BTreeMap<u32, Option<String>> = (cluster.brokers.iter())
        .map(|broker| (broker.id, broker.rack.clone()))
        .collect();
    let (mut moves, mut problems) = (Vec::<PlannedMove>::new(), Vec::new());
    for assignment in assignments {
        let topic = topics.get(assignment.key.topic.as_str()).copied();
        match to_move(assignment, topic, |id| racks.contains_key(&id)) {
            Ok(step) => moves.extend(step),
            Err(problem) => problems.push(format!("{}: {problem}", assignment.key)),
        }
    }
    ensure!(
        problems.is_empty(),
        "the plan does not fit this cluster, so nothing was changed:\n{}",
        listed(problems)
    );
    let mut before: BTreeMap<u32, Load> = racks.keys().map(|id| (*id, Load::default())).collect();
    for partition in cluster.topics.iter().flat_map(|topic| &topic.partitions) {
        count(&mut before, &target(partition), 1);
    }
    let mut after = before.clone();
    for step in &moves {
        count(&mut after, &step.from, -1);
        count(&mut after, &step.to, 1);
    }
    let brokers = after.into_iter().map(|(id, after)| PlannedLoad {
        id,
        rack: racks.get(&id).cloned().flatten(),
        before: before.get(&id).copied().unwrap_or_default(),
        after,
    });
    let mut plan = Plan::default();
    plan.brokers = brokers.map(Into::into).collect();
    plan.warnings = min_isr_warnings(&moves, &topics);
    plan.checks = redundancy_checks(&moves, &racks);
    plan.moves = moves.into_iter().map(|it| Move::new(it, None)).collect();
    Ok(plan)
}

/// Names the moves after which a partition survives fewer failures.
fn redundancy_checks(moves: &[PlannedMove], racks: &BTreeMap<u32, Option<String>>) -> Vec<String> {
    // A broker without a rack could be in any of them, so it does not add to the spread.
    let spread = |replicas: &[u32]| {
        let known = replicas.iter().filter_map(|id| racks.get(id)?.as_deref());
        known.collect::<BTreeSet<_>>().len().max(1)
    };
    let (mut fewer_replicas, mut fewer_racks) = (Vec::new(), Vec::new());
    for step in moves {
        let (from, to) = (&step.from, &step.to);
        if to.len() < from.len() {
            fewer_replicas.push((step, from.len(), to.len()));
        }
        if spread(to) < spread(from).min(to.len()) {
            fewer_racks.push((step, spread(from), spread(to)));
        }
    }
    let describe = |(effect, found): (&str, Vec<(&PlannedMove, usize, usize)>)| {
        let (worst, from, to) = found.iter().min_by_key(|(_, _, to)| *to)?;
        let (count, key) = (counted(found.len(), "partition"), key(worst));
        Some(format!(
            "{count} will {effect}; {key} goes from {from} to {to}"
        ))
    };
    let effects = [
        ("have fewer replicas", fewer_replicas),
        ("span fewer racks", fewer_racks),
    ];
    effects.into_iter().filter_map(describe).collect()
}

/// Names the topics whose `min.insync.replicas` the moves will lower.
fn min_isr_warnings(moves: &[PlannedMove], topics: &BTreeMap<&str, &TopicResponse>) -> Vec<String> {
    let is_short = |step: &&PlannedMove| {
        let topic = topics.get(step.topic_name.as_str());
        copies(step) && topic.is_some_and(|it| step.from.len() < it.min_insync_replicas as usize)
    };
    let short = moves.iter().filter(is_short);
    let names: BTreeSet<&str> = short.map(|step| step.topic_name.as_str()).collect();
    let warning = |name| {
        format!(
            "a partition of {name} would reject writes with acks=all while being copied, because \
             min.insync.replicas exceeds its number of replicas; a quorum of version 0.3 or later \
             therefore lowers it for the whole topic until the copy ends, unless the move is \
             skipped, but on an older one you must lower it yourself first"
        )
    };
    names.into_iter().map(warning).collect()
}

fn to_move(
    assignment: &Assignment,
    topic: Option<&TopicResponse>,
    is_registered: impl Fn(u32) -> bool,
) -> anyhow::Result<Option<PlannedMove>> {
    let topic = topic.context("the topic does not exist")?;
    let partition = topic.partitions.get(assignment.key.partition as usize);
    let last = topic.num_partitions.saturating_sub(1);
    let partition = partition.with_context(|| format!("the topic's last partition is {last}"))?;
    let from = target(partition);
    if from == assignment.replicas {
        return Ok(None);
    }
    for &id in &assignment.replicas {
        ensure!(is_registered(id), "broker {id} is not registered");
    }
    Ok(Some(PlannedMove {
        topic_name: topic.topic_name.clone(),
        topic_id: topic.topic_id,
        partition_id: partition.partition_id,
        from,
        to: assignment.replicas.clone(),
    }))
}

fn count(loads: &mut BTreeMap<u32, Load>, replicas: &[u32], change: i64) {
    for (position, id) in replicas.iter().enumerate() {
        let load = loads.entry(*id).or_default();
        load.replicas = load.replicas.saturating_add_signed(change);
        if position == 0 {
            load.leaders = load.leaders.saturating_add_signed(change);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::moves::replicas::{Key, steps};
    use crate::moves::tests::{broker, step, topic};

    /// Partition 0 of `t1` is on brokers 1 and 2, and partition 1 is moving from 1 to 3.
    pub(super) fn cluster() -> CompactClusterResponse {
        let moving = json!({"replicas": [3, 2, 1], "addingReplicas": [3], "removingReplicas": [1]});
        let cluster = json!({
            "version": 1, "clusterId": "c", "totalPartitions": 2,
            "topics": [topic(&[json!({}), moving])],
            "brokers": [broker(1, false), broker(2, false), broker(3, false)],
        });
        serde_json::from_value(cluster).unwrap()
    }

    pub(super) fn resolved(entries: &[(&str, u32, &[u32])]) -> anyhow::Result<Plan> {
        let assignments = entries.iter().map(|(topic, number, replicas)| Assignment {
            key: Key::new(topic, *number),
            replicas: replicas.to_vec(),
        });
        plan(&assignments.collect::<Vec<_>>(), &cluster())
    }

    #[test]
    fn checks_name_the_loss_of_replicas_and_of_racks() {
        let racks = [Some("a"), Some("b"), Some("c"), Some("a"), None, None];
        let racks = (1..).zip(racks.map(|it| it.map(str::to_owned))).collect();
        let replicas = "1 partition will have fewer replicas; t1:0 goes from 3 to";
        let spread = "1 partition will span fewer racks; t1:0 goes from";
        for (from, to, expected) in [
            (&[1, 2, 3][..], &[1][..], format!("{replicas} 1")),
            (&[1, 2, 3], &[1, 4], format!("{replicas} 2|{spread} 3 to 1")),
            (&[1, 2], &[1, 4], format!("{spread} 2 to 1")),
            (&[1, 2], &[1, 5], format!("{spread} 2 to 1")),
            (&[1, 2], &[4, 3], String::new()),
            (&[1, 2], &[1, 2, 4], String::new()),
            (&[1, 4], &[5, 6], String::new()),
        ] {
            let checks = redundancy_checks(&[step(1, 0, from, to)], &racks);
            assert_eq!(checks.join("|"), expected);
        }
    }

    #[test]
    fn resolved_plan_skips_started_moves_and_counts_the_load() {
        let plan = resolved(&[("t1", 0, &[2, 3]), ("t1", 1, &[3, 2])]).unwrap();
        assert_eq!(steps(&plan), [step(1, 0, &[1, 2], &[2, 3])]);
        let loads = plan.brokers.iter().map(|broker| &broker.load).map(
            |PlannedLoad { before, after, .. }| {
                [
                    before.replicas,
                    after.replicas,
                    before.leaders,
                    after.leaders,
                ]
            },
        );
        assert_eq!(
            loads.collect::<Vec<_>>(),
            [[1, 0, 1, 0], [2, 2, 0, 1], [1, 2, 1, 1]]
        );
    }

    #[test]
    fn resolved_plan_reports_every_unknown_name() {
        let entries = [
            ("t2", 0, &[1, 2][..]),
            ("t1", 2, &[1, 2]),
            ("t1", 0, &[1, 9]),
        ];
        let error = resolved(&entries).unwrap_err().to_string();
        for cause in [
            "t2:0: the topic does not",
            "t1:2: the topic's last",
            "t1:0: broker 9",
        ] {
            assert!(error.contains(cause), "{error}");
        }
    }
}
