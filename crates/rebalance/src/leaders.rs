//! Chooses the preferred leaders among the planned replicas.
//!
//! The flow solver only knows each broker's total. The topics that must be spread are therefore
//! evened out first, one by one, and stay fixed while it runs. A last pass evens out the totals
//! further without harming those topics. No stage undoes an earlier one, so a second plan is empty.

use std::collections::VecDeque;
use std::ops::Range;

use crate::assignment::Assignment;
use crate::brokers::Slot;
use crate::even_load;
use crate::lists::Lists;
use crate::partitions::Choice;
use crate::problem::Problem;
use crate::tally::Tally;

/// Moves each partition's preferred leader to the front of its list.
pub(crate) fn choose(problem: &Problem<'_>, after: &mut Lists<Slot>) {
    let mut leaders = Leaders::new(problem, after);
    let spreads = problem.goal.rebalances() && leaders.tally.spreads_any();
    if spreads {
        let mut start = 0;
        for (topic, size) in problem.cluster.topic_sizes.iter().enumerate() {
            if leaders.tally.spreads(topic) {
                leaders.even_out(Some(topic), start..start + size);
            }
            start += size;
        }
    }
    leaders.solve_flow(spreads);
    while spreads && leaders.even_out(None, 0..leaders.current.len()) {}
    for (index, leader) in leaders.current.iter().enumerate() {
        let replicas = after.get_mut(index);
        if let Some(position) = replicas.iter().position(|slot| Some(*slot) == *leader) {
            replicas[..=position].rotate_right(1);
        }
        // The order of the followers decides which of them takes over after a failure.
        if *replicas != *problem.before.get(index) {
            replicas[1..].sort_by_key(|slot| {
                let broker = problem.brokers.get(*slot);
                (broker.is_demoted, broker.only_follows)
            });
        }
    }
}

/// For each broker that a search has reached, the broker and the partition that led there.
type Trail = Vec<Option<(Slot, usize)>>;

struct Leaders<'a> {
    problem: &'a Problem<'a>,
    /// Each partition's possible leaders, or none if it keeps its first replica.
    options: Lists<Slot>,
    current: Vec<Option<Slot>>,
    totals: Vec<u32>,
    tally: Tally,
    /// The partitions that each broker could give up in the current pass. A search rotates these
    /// queues, so that the next one does not start with the partitions that it found useless.
    queues: Vec<VecDeque<usize>>,
}

impl<'a> Leaders<'a> {
    fn new(problem: &'a Problem<'a>, after: &Lists<Slot>) -> Self {
        let brokers = &problem.brokers;
        let mut leaders = Self {
            problem,
            options: Lists::new(),
            current: vec![None; problem.takes_part.len()],
            totals: vec![0; brokers.len()],
            tally: Tally::new(problem),
            queues: vec![VecDeque::new(); brokers.len()],
        };
        let mut options = Vec::new();
        for (index, target) in after.iter().enumerate() {
            if problem.takes_part[index] {
                (problem.goal).list_leaders(brokers, &problem.subject(index), target, &mut options);
            }
            if let Some(first) = options.first().or(target.first()) {
                leaders.assign(index, *first);
            }
            leaders.options.push(options.drain(..));
        }
        leaders
    }

    fn assign(&mut self, partition: usize, leader: Slot) {
        let topic = self.problem.cluster.rows[partition].topic;
        if let Some(old) = self.current[partition].replace(leader) {
            self.totals[usize::from(old)] -= 1;
            self.tally.add(topic, old, -1);
        }
        self.totals[usize::from(leader)] += 1;
        self.tally.add(topic, leader, 1);
    }

    fn solve_flow(&mut self, keeps_spread_topics: bool) {
        let problem = self.problem;
        let mut assignment = Assignment::new(&problem.brokers, &problem.cluster.topic_sizes);
        let mut choice = Choice::default();
        for (index, options) in self.options.iter().enumerate() {
            let topic = problem.cluster.rows[index].topic;
            if options.len() < 2 || (keeps_spread_topics && self.tally.spreads(topic)) {
                assignment.pin(topic, self.current[index].as_slice());
            } else {
                choice.reset(1);
                choice.options.extend(options);
                choice.homes = usize::from(problem.before.get(index).first() == options.first());
                assignment.add(index, topic, &choice);
            }
        }
        even_load::solve(&mut assignment);
        for (index, chosen) in assignment.chosen() {
            self.assign(index, chosen[0]);
        }
    }

    fn loads(&self, topic: Option<usize>) -> &[u32] {
        topic.map_or(&self.totals, |topic| self.tally.of(topic))
    }

    /// Passes leaderships along chains of partitions, until no broker can reach one that leads two
    /// fewer of `topic`, or in total. Returns whether anything changed.
    fn even_out(&mut self, topic: Option<usize>, partitions: Range<usize>) -> bool {
        self.queues.iter_mut().for_each(VecDeque::clear);
        for partition in partitions.filter(|index| self.options.get(*index).len() > 1) {
            if let Some(leader) = self.current[partition] {
                self.queues[usize::from(leader)].push_back(partition);
            }
        }
        let online = self.problem.brokers.iter().filter(|(_, it)| it.is_online);
        let mut unsettled: Vec<Slot> = online.map(|(slot, _)| slot).collect();
        let (mut trail, mut has_changed) = (vec![None; self.totals.len()], false);
        while let Some(source) = self.busiest(topic, &unsettled) {
            trail.fill(None);
            let Some(mut to) = self.find_chain(topic, source, &mut trail) else {
                // These brokers are within one of the highest load, and no chain leads out of them.
                unsettled.retain(|slot| *slot != source && trail[usize::from(*slot)].is_none());
                continue;
            };
            while let Some((from, partition)) = trail[usize::from(to)] {
                let queue = &mut self.queues[usize::from(from)];
                if let Some(position) = queue.iter().rposition(|other| *other == partition) {
                    queue.swap_remove_back(position);
                }
                self.queues[usize::from(to)].push_back(partition);
                self.assign(partition, to);
                to = from;
            }
            has_changed = true;
        }
        has_changed
    }

    /// Returns the busiest of `brokers`, unless they are all within one of each other.
    fn busiest(&self, topic: Option<usize>, brokers: &[Slot]) -> Option<Slot> {
        let loads = self.loads(topic);
        let load = |slot: Slot| loads[usize::from(slot)];
        let least = brokers.iter().map(|slot| load(*slot)).min()?;
        let busy = (brokers.iter().copied()).filter(|slot| load(*slot) > least + 1);
        busy.max_by_key(|slot| (load(*slot), self.totals[usize::from(*slot)]))
    }

    /// Searches breadth first for a broker that leads at least two fewer than `source`.
    fn find_chain(
        &mut self,
        topic: Option<usize>,
        source: Slot,
        trail: &mut Trail,
    ) -> Option<Slot> {
        let mut frontier = VecDeque::from([source]);
        while let Some(from) = frontier.pop_front() {
            for _ in 0..self.queues[usize::from(from)].len() {
                let queue = &mut self.queues[usize::from(from)];
                let partition = queue.pop_front()?;
                queue.push_back(partition);
                let reached = frontier.len();
                for &to in self.options.get(partition) {
                    let is_new = to != source && trail[usize::from(to)].is_none();
                    if is_new && (topic.is_some() || self.keeps_spread(partition, from, to)) {
                        trail[usize::from(to)] = Some((from, partition));
                        frontier.push_back(to);
                    }
                }
                let load = |slot: Slot| self.loads(topic)[usize::from(slot)];
                let sinks = frontier.range(reached..).copied();
                let sinks = sinks.filter(|slot| load(*slot) + 1 < load(source));
                let sink = sinks.min_by_key(|slot| (load(*slot), self.totals[usize::from(*slot)]));
                if sink.is_some() {
                    return sink;
                }
            }
        }
        None
    }

    fn keeps_spread(&self, partition: usize, from: Slot, to: Slot) -> bool {
        let counts = self.tally.of(self.problem.cluster.rows[partition].topic);
        counts.is_empty() || counts[usize::from(from)] > counts[usize::from(to)]
    }
}
