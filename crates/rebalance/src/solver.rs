//! Builds a plan: first the replicas, then the preferred leaders among them.

use crate::assignment::Assignment;
use crate::brokers::{Brokers, Slot};
use crate::goal::{Subject, Verdict};
use crate::lists::Lists;
use crate::partitions::Choice;
use crate::{BrokerChange, Cluster, Goal, Load, Move, Plan, PlanError, Skipped, even_load};

/// Returns the moves that take `cluster` to `goal`.
pub fn plan(cluster: &Cluster, goal: &Goal) -> Result<Plan, PlanError> {
    goal.check()?;
    let brokers = Brokers::new(cluster, goal.drained())?;
    let mut before = Lists::new();
    for replicas in cluster.replicas.iter() {
        before.push(replicas.iter().map(|id| brokers.slot(*id)));
    }
    let mut planner = Planner {
        cluster,
        goal,
        brokers,
        before,
        after: Lists::new(),
        takes_part: Vec::new(),
    };
    let skipped = planner.select()?;
    planner.choose_replicas();
    planner.choose_leaders();
    Ok(planner.finish(skipped))
}

struct Planner<'a> {
    cluster: &'a Cluster,
    goal: &'a Goal,
    brokers: Brokers,
    before: Lists<Slot>,
    after: Lists<Slot>,
    takes_part: Vec<bool>,
}

impl Planner<'_> {
    fn subject(&self, index: usize) -> Subject<'_> {
        Subject {
            index,
            row: self.cluster.rows[index],
            replicas: self.before.get(index),
            isr: self.cluster.isrs.get(index),
        }
    }

    /// Decides which partitions take part, and reserves room for their targets.
    fn select(&mut self) -> Result<Vec<Skipped>, PlanError> {
        let open = self.brokers.iter().filter(|(_, info)| info.is_open).count();
        let (mut choice, mut skipped) = (Choice::default(), Vec::new());
        for (partition, row) in self.cluster.rows.iter().enumerate() {
            let mut verdict = Verdict::Unaffected;
            if row.is_selected {
                let subject = self.subject(partition);
                self.goal.describe(&self.brokers, &subject, &mut choice);
                verdict = self.goal.judge(&self.brokers, open, &subject, &choice)?;
            }
            if let Verdict::Skip(reason) = verdict {
                skipped.push(Skipped { partition, reason });
            }
            let takes_part = matches!(verdict, Verdict::Choose);
            self.takes_part.push(takes_part);
            if takes_part {
                self.after.push(std::iter::repeat_n(Slot::MAX, choice.size));
            } else {
                self.after.push(self.before.get(partition).iter().copied());
            }
        }
        Ok(skipped)
    }

    fn choose_replicas(&mut self) {
        let mut assignment = Assignment::new(&self.brokers, &self.cluster.topic_sizes);
        let mut choice = Choice::default();
        for index in 0..self.takes_part.len() {
            let subject = self.subject(index);
            if self.takes_part[index] {
                self.goal.describe(&self.brokers, &subject, &mut choice);
                assignment.add(index, subject.row.topic, &choice);
            } else {
                assignment.pin(subject.row.topic, subject.replicas);
            }
        }
        even_load::solve(&mut assignment);
        for (index, chosen) in assignment.chosen() {
            // A new replica takes the position of one that leaves. Any others go last.
            let old = self.before.get(index);
            let mut added = chosen.iter().filter(|slot| !old.contains(slot));
            let mut target = self.after.get_mut(index).iter_mut();
            let kept = old.iter().filter_map(|slot| {
                if chosen.contains(slot) {
                    Some(slot)
                } else {
                    added.next()
                }
            });
            kept.zip(&mut target)
                .for_each(|(slot, place)| *place = *slot);
            added.zip(target).for_each(|(slot, place)| *place = *slot);
        }
    }

    /// Only a rebalance replaces a preferred leader that is still a replica.
    fn choose_leaders(&mut self) {
        let mut assignment = Assignment::new(&self.brokers, &self.cluster.topic_sizes);
        let mut choice = Choice::default();
        for index in 0..self.takes_part.len() {
            let (topic, replicas) = (self.cluster.rows[index].topic, self.after.get(index));
            let Some(first) = replicas.first() else {
                continue;
            };
            let is_kept = self.before.get(index).first() == Some(first);
            choice.reset(1);
            if self.takes_part[index] && (!is_kept || *self.goal == Goal::Rebalance) {
                let is_online = |slot: &&Slot| self.brokers.get(**slot).is_online;
                choice.options.extend(replicas.iter().filter(is_online));
                choice.homes = usize::from(is_kept);
            }
            if choice.options.is_empty() {
                assignment.pin(topic, &[*first]);
            } else {
                assignment.add(index, topic, &choice);
            }
        }
        even_load::solve(&mut assignment);
        for (index, chosen) in assignment.chosen() {
            let replicas = self.after.get_mut(index);
            if let Some(position) = replicas.iter().position(|slot| chosen.contains(slot)) {
                replicas[..=position].rotate_right(1);
            }
        }
    }

    fn finish(&self, skipped: Vec<Skipped>) -> Plan {
        let brokers = &self.brokers;
        let mut plan = Plan {
            skipped,
            ..Plan::default()
        };
        for (partition, (old, new)) in self.before.iter().zip(self.after.iter()).enumerate() {
            if old == new {
                continue;
            }
            if brokers.racks_of(new) < brokers.racks_of(old).min(new.len()) {
                plan.fewer_racks.push(partition);
            }
            if new.iter().any(|slot| !brokers.get(*slot).is_online) {
                plan.waiting.push(partition);
            }
            let replicas = new.iter().map(|slot| brokers.get(*slot).id).collect();
            plan.moves.push(Move {
                partition,
                replicas,
            });
        }
        let loads = self
            .loads(&self.before)
            .into_iter()
            .zip(self.loads(&self.after));
        for ((_, info), (before, after)) in brokers.iter().zip(loads) {
            let id = info.id;
            plan.brokers.push(BrokerChange { id, before, after });
        }
        plan
    }

    fn loads(&self, partitions: &Lists<Slot>) -> Vec<Load> {
        let mut loads = vec![Load::default(); self.brokers.len()];
        for (position, slot) in partitions.iter().flat_map(|list| list.iter().enumerate()) {
            let load = &mut loads[usize::from(*slot)];
            load.replicas += 1;
            load.leaders += u64::from(position == 0);
        }
        loads
    }
}
