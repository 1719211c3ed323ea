//! Builds a plan: first the replicas, then the preferred leaders among them.

use std::collections::BTreeMap;

use crate::assignment::Assignment;
use crate::brokers::{Brokers, Slot};
use crate::lists::Lists;
use crate::partitions::Choice;
use crate::problem::Problem;
use crate::tally::Tally;
use crate::{
    BrokerChange, Cluster, Goal, Move, Plan, PlanError, SkipReason, even_load, leaders, search,
};

/// Returns the moves that take `cluster` to `goal`.
pub fn plan(cluster: &Cluster, goal: &Goal) -> Result<Plan, PlanError> {
    let mut problem = Problem::new(cluster, goal)?;
    let mut full_broker = None;
    let mut after = if goal.only_reorders() {
        demoted_last(&problem)
    } else if problem.has_sizes || (goal.rebalances() && Tally::new(&problem).spreads_any()) {
        let (layout, full) = search::solve(&problem);
        full_broker = full.map(|slot| problem.brokers.get(slot).id);
        let after = arrange(&problem, layout.chosen());
        for partition in layout.into_unplaced() {
            problem.skip(partition, SkipReason::NoRoom);
        }
        after
    } else {
        by_count(&problem)
    };
    leaders::choose(&problem, &mut after);
    Ok(Plan {
        full_broker,
        ..describe(problem, &after)
    })
}

/// Computes the totals of a plan whose moves were edited or come from elsewhere. The moves keep
/// their order, except that repairs go first.
pub(crate) fn recount(cluster: &Cluster, goal: &Goal, edited: Plan) -> Result<Plan, PlanError> {
    let mut problem = Problem::new(cluster, goal)?;
    problem.skipped = edited.skipped;
    let order: BTreeMap<usize, usize> = edited
        .moves
        .iter()
        .map(|it| it.partition)
        .zip(0..)
        .collect();
    let mut after = Lists::new();
    for (partition, old) in cluster.replicas.iter().enumerate() {
        let new = order
            .get(&partition)
            .map_or(old, |at| edited.moves[*at].replicas.as_slice());
        after.push(new.iter().map(|id| problem.brokers.slot(*id)));
    }
    let mut plan = describe(problem, &after);
    plan.moves.sort_by_key(|it| {
        (
            plan.repaired.binary_search(&it.partition).is_err(),
            order.get(&it.partition),
        )
    });
    plan.full_broker = edited.full_broker;
    Ok(plan)
}

fn demoted_last(problem: &Problem<'_>) -> Lists<Slot> {
    let mut after = problem.before.clone();
    for index in (0..problem.takes_part.len()).filter(|index| problem.takes_part[*index]) {
        let replicas = after.get_mut(index);
        replicas.sort_by_key(|slot| problem.brokers.get(*slot).is_demoted);
    }
    after
}

fn by_count(problem: &Problem<'_>) -> Lists<Slot> {
    let mut assignment = Assignment::new(&problem.brokers, &problem.cluster.topic_sizes);
    let mut choice = Choice::default();
    for (index, takes_part) in problem.takes_part.iter().enumerate() {
        let subject = problem.subject(index);
        if *takes_part {
            (problem.goal).describe(&problem.brokers, &subject, &mut choice);
            assignment.add(index, subject.row.topic, &choice);
        } else {
            assignment.pin(subject.row.topic, subject.replicas);
        }
    }
    even_load::solve(&mut assignment);
    arrange(problem, assignment.chosen())
}

/// Orders the chosen replicas. A new one takes the position of one that leaves, or else goes last.
fn arrange<'a>(
    problem: &Problem<'_>,
    chosen: impl Iterator<Item = (usize, &'a [Slot])>,
) -> Lists<Slot> {
    let mut choices: Vec<&[Slot]> = problem.before.iter().collect();
    for (index, slots) in chosen {
        choices[index] = slots;
    }
    let (mut after, mut target) = (Lists::new(), Vec::new());
    for (old, chosen) in problem.before.iter().zip(choices) {
        let mut added = chosen.iter().filter(|slot| !old.contains(slot));
        for slot in old {
            let stays = chosen.contains(slot);
            target.extend(if stays { Some(slot) } else { added.next() });
        }
        target.extend(added);
        after.push(target.drain(..));
    }
    after
}

fn describe(mut problem: Problem<'_>, after: &Lists<Slot>) -> Plan {
    let mut plan = Plan {
        skipped: std::mem::take(&mut problem.skipped),
        evens_bytes: problem.evens_bytes,
        ..Plan::default()
    };
    plan.skipped.sort_by_key(|row| row.partition);
    let brokers = &problem.brokers;
    let mixed_racks = MixedRacks::new(brokers);
    let mut receives = vec![false; brokers.len()];
    for (partition, (old, new)) in problem.before.iter().zip(after.iter()).enumerate() {
        if old == new {
            continue;
        }
        if brokers.racks_of(new) < brokers.racks_of(old).min(new.len()) {
            plan.fewer_racks.push(partition);
        }
        if !problem.goal.only_reorders() && new.iter().any(|slot| !brokers.get(*slot).is_online) {
            plan.waiting.push(partition);
        }
        if (mixed_racks.as_ref()).is_some_and(|racks| racks.overload(old, new)) {
            plan.mixed_racks.push(partition);
        }
        let failed = problem.cluster.failed.get(partition);
        if failed.iter().any(|id| !new.contains(&brokers.slot(*id))) {
            plan.repaired.push(partition);
        }
        let added = || new.iter().filter(|slot| !old.contains(slot));
        added().for_each(|slot| receives[usize::from(*slot)] = true);
        let bytes = match added().count() {
            0 => Some(0),
            copies => (problem.cluster.rows[partition].bytes)
                .map(|bytes| bytes.saturating_mul(copies as u64)),
        };
        plan.moves.push(Move {
            partition,
            replicas: new.iter().map(|slot| brokers.get(*slot).id).collect(),
            bytes,
        });
    }
    (plan.moves).sort_by_key(|step| plan.repaired.binary_search(&step.partition).is_err());
    let loads = (problem.loads(&problem.before).into_iter()).zip(problem.loads(after));
    for ((slot, info), (before, after)) in brokers.iter().zip(loads) {
        plan.brokers.push(BrokerChange {
            id: info.id,
            before,
            after,
            receives: receives[usize::from(slot)],
        });
    }
    plan
}

/// The open brokers of a cluster in which only some have a rack.
struct MixedRacks<'a> {
    brokers: &'a Brokers,
    open: Vec<Slot>,
    racks: usize,
}

impl<'a> MixedRacks<'a> {
    fn new(brokers: &'a Brokers) -> Option<Self> {
        let any = |has_rack| (brokers.open()).any(|slot| brokers.get(slot).has_rack == has_rack);
        (any(true) && any(false)).then(|| Self {
            brokers,
            open: brokers.open().collect(),
            racks: brokers.open_racks().len(),
        })
    }

    /// Whether the partition needs a replica in every rack, and so gets one in a rack that has too
    /// few brokers for that. Either that rack or the partition's crowded one is the unnamed one.
    fn overload(&self, old: &[Slot], new: &[Slot]) -> bool {
        let brokers = self.brokers;
        let is_rackless = |slot: &&Slot| !brokers.get(**slot).has_rack;
        let was_crowded = old.iter().filter(is_rackless).count() > 1;
        let mut added = new.iter().filter(|slot| !old.contains(slot));
        self.racks <= new.len()
            && added.any(|slot| {
                (was_crowded || is_rackless(&slot))
                    && brokers.in_rack_of(*slot, old) == 0
                    && brokers.in_rack_of(*slot, &self.open) * new.len() < self.open.len()
            })
    }
}
