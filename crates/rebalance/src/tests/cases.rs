//! Random clusters and goals, and the rules that their plans must follow.

use dmq_ids::Rng;

use super::{MB, Model, Row};
use crate::{Goal, Plan};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Without sizes, and without topics for a rebalance to spread.
    CountsOnly,
    /// Half of the clusters have sizes, and half of those have nearly full disks.
    Any,
}

/// Returns a size between 10 kB and 160 MB, most of which are small.
pub(super) fn skewed(rng: &mut Rng) -> u64 {
    rng.between(10_000, 20_000) << rng.below(14)
}

/// Returns a random cluster and goal. Half of the clusters have faults of every kind.
pub(super) fn draw(kind: Kind, seed: u64, brokers: u32, partitions: usize) -> (Model, Goal) {
    let rng = &mut Rng::new(seed);
    let faults = if rng.once_in(2) { 100 } else { 0 };
    let (count, racks) = (2 + rng.scaled(brokers - 1), 1 + rng.below(5));
    let names: String = (0..count)
        .map(|_| ['-', 'a', 'b', 'c', 'd'][rng.below(racks)])
        .collect();
    let mut model = Model::new(&names);
    for broker in &mut model.brokers {
        broker.is_online = !rng.chance(faults);
        broker.is_cordoned = rng.chance(2 * faults);
    }
    model.brokers.retain(|_| !rng.chance(faults / 2));
    let (used, mut topic) = (1 + rng.scaled(count), 0);
    for _ in 0..=rng.below(partitions) {
        topic += u32::from(rng.once_in(5));
        let mut unused: Vec<u32> = (0..if rng.once_in(3) { count } else { used }).collect();
        let size = (1 + rng.below(4)).min(unused.len());
        let replicas: Vec<_> = (0..size)
            .map(|_| unused.remove(rng.below(unused.len())))
            .collect();
        let mut isr = replicas.clone();
        isr.retain(|id| model.is_online(*id) && !rng.chance(faults));
        model.rows.push(Row {
            topic,
            replicas,
            leader: rng.pick(&isr).copied(),
            isr,
            failed: Vec::new(),
            min_insync: 1 + u32::from(rng.chance(faults / 2)),
            bytes: None,
            is_selected: !rng.chance(faults),
        });
    }
    let goal = match rng.below(4) {
        0 => Goal::Drain((0..=rng.below(2)).map(|_| rng.scaled(count)).collect()),
        1 => Goal::ReplicationFactor(1 + rng.scaled(4)),
        _ => Goal::Rebalance,
    };
    if kind == Kind::CountsOnly && goal == Goal::Rebalance {
        model = model.without_topics();
    }
    if kind == Kind::Any {
        model.names_topics = rng.once_in(4);
        if rng.once_in(2) {
            measure(&mut model, rng, faults);
        }
    }
    (model, goal)
}

fn measure(model: &mut Model, rng: &mut Rng, faults: u64) {
    for row in &mut model.rows {
        row.bytes = (!rng.chance(faults / 4)).then(|| skewed(rng));
    }
    if rng.once_in(2) {
        for broker in &mut model.brokers {
            let room = i64::try_from(rng.between(0, 200 * MB)).unwrap() - 30_000_000;
            broker.headroom = (!rng.once_in(5)).then_some(room);
        }
    }
}

/// Runs `check` on every drawn case that has a plan.
pub(super) fn for_plans(
    kind: Kind,
    seeds: u64,
    brokers: u32,
    partitions: usize,
    check: impl Fn(&Case<'_>),
) {
    let mut with_moves = 0;
    for seed in 0..seeds {
        let (model, goal) = &draw(kind, seed, brokers, partitions);
        if let Ok(plan) = &model.plan(goal) {
            with_moves += u64::from(!plan.moves.is_empty());
            let after = &model.apply(plan);
            check(&Case {
                seed,
                model,
                goal,
                plan,
                after,
            });
        }
    }
    assert!(with_moves > seeds / 3, "only {with_moves} plans had moves");
}

pub(super) struct Case<'a> {
    pub(super) seed: u64,
    pub(super) model: &'a Model,
    pub(super) goal: &'a Goal,
    pub(super) plan: &'a Plan,
    pub(super) after: &'a Model,
}

impl Case<'_> {
    pub(super) fn is_frozen(&self, index: usize) -> bool {
        let is_skipped = self.plan.skipped.iter().any(|row| row.partition == index);
        is_skipped || !self.model.rows[index].is_selected
    }

    /// Returns the replica sets that a partition may end up with.
    pub(super) fn best_targets(&self, index: usize) -> Vec<Vec<u32>> {
        let row = &self.model.rows[index];
        if self.is_frozen(index) {
            return vec![row.replicas.clone()];
        }
        let mut targets = legal_targets(self.model, self.goal, row);
        let best = targets.iter().map(|ids| crowding(self.model, ids)).min();
        targets.retain(|ids| Some(crowding(self.model, ids)) == best);
        targets
    }
}

/// States the rules of each goal independently of the planner.
pub(super) fn is_legal(model: &Model, goal: &Goal, row: &Row, target: &[u32]) -> bool {
    let added: Vec<_> = target
        .iter()
        .filter(|id| !row.replicas.contains(id))
        .collect();
    let removed: Vec<_> = row
        .replicas
        .iter()
        .filter(|id| !target.contains(id))
        .collect();
    let worth = |id: &u32| {
        let (leads, is_registered) = (row.leader == Some(*id), model.broker(*id).is_some());
        (
            leads,
            row.isr.contains(id),
            model.is_online(*id),
            is_registered,
        )
    };
    added.iter().all(|id| model.is_open(**id))
        && match goal {
            Goal::Rebalance => added.len() == removed.len(),
            Goal::RebalanceLeaders | Goal::Demote(_) => added.is_empty() && removed.is_empty(),
            Goal::Drain(ids) => {
                added.len() == removed.len()
                    && removed.iter().all(|id| ids.contains(id))
                    && !target.iter().any(|id| ids.contains(id))
            }
            Goal::ReplicationFactor(factor) => {
                target.len() == *factor as usize
                    && (added.is_empty() || removed.is_empty())
                    && removed
                        .iter()
                        .all(|id| target.iter().all(|kept| worth(kept) >= worth(id)))
            }
        }
}

/// The number of brokers in clusters that are searched exhaustively.
pub(super) const SMALL: u32 = 6;

pub(super) fn legal_targets(model: &Model, goal: &Goal, row: &Row) -> Vec<Vec<u32>> {
    let members = |set: u32| {
        (0..SMALL)
            .filter(|id| (set >> id) & 1 == 1)
            .collect::<Vec<_>>()
    };
    let subsets = (0..1 << SMALL).map(members);
    subsets
        .filter(|target| is_legal(model, goal, row, target))
        .collect()
}

/// Counts the ordered pairs of replicas that share a rack.
pub(super) fn crowding(model: &Model, ids: &[u32]) -> usize {
    let racks = || {
        ids.iter()
            .filter_map(|id| model.broker(*id))
            .map(|broker| &broker.rack)
    };
    racks()
        .map(|rack| racks().filter(|other| *other == rack).count())
        .sum()
}
