//! The flow solver's state: which brokers each partition has chosen, and which moves remain possible.

use std::cmp::Ordering;

use crate::brokers::{Brokers, Slot};
use crate::graph::{Cost, Edge, Graph, Scope};
use crate::partitions::{Choice, Handle, Parts, filter_for, holds};
use crate::spread::{Spread, scattered};

/// How many more partitions to examine for a better topic spread, once one that can move is found.
const LOOKAHEAD: usize = 16;

/// A member or option of the part that is being counted.
#[derive(Clone, Copy)]
struct Candidate {
    slot: Slot,
    rack: usize,
    /// The number of members in that rack.
    in_rack: usize,
    is_home: bool,
}

impl Candidate {
    /// Whether moving this member to `other`'s rack leaves the rack spread as it is.
    fn can_reach(&self, other: &Self) -> bool {
        self.rack == other.rack || self.in_rack == other.in_rack + 1
    }
}

pub(crate) struct Assignment<'a> {
    pub(crate) brokers: &'a Brokers,
    pub(crate) graph: Graph<'a>,
    loads: Vec<usize>,
    spread: Spread,
    parts: Parts,
    /// Each added partition and its part.
    added: Vec<(usize, Handle)>,
    /// The parts that can move off each broker.
    movable: Vec<Vec<Handle>>,
    /// Where the last search of each broker's `movable` list ended.
    cursors: Vec<usize>,
    listed: Vec<Candidate>,
}

impl<'a> Assignment<'a> {
    pub(crate) fn new(brokers: &'a Brokers, topic_sizes: &[usize]) -> Self {
        Self {
            brokers,
            graph: Graph::new(brokers),
            loads: vec![0; brokers.len()],
            spread: Spread::new(brokers, topic_sizes),
            parts: Parts::default(),
            added: Vec::new(),
            movable: vec![Vec::new(); brokers.len()],
            cursors: vec![0; brokers.len()],
            listed: Vec::new(),
        }
    }

    pub(crate) fn load(&self, slot: Slot) -> usize {
        self.loads[usize::from(slot)]
    }

    /// Adds load that never moves.
    pub(crate) fn pin(&mut self, topic: usize, slots: &[Slot]) {
        for slot in slots {
            self.loads[usize::from(*slot)] += 1;
            self.spread.add(topic, *slot, 1);
        }
    }

    /// Adds a partition, which must have enough options. Call [`Self::start`] after the last one.
    pub(crate) fn add(&mut self, partition: usize, topic: usize, choice: &Choice) {
        self.pin(topic, &choice.fixed);
        self.added.push((partition, self.parts.add(topic, choice)));
    }

    /// Makes every partition's first choice: the cheapest one with the best rack spread.
    pub(crate) fn start(&mut self) {
        let open_racks = self.brokers.open_racks();
        let order = scattered(self.added.len()).map(|index| self.added[index].1);
        for handle in order.collect::<Vec<_>>() {
            let part = self.parts.get(handle);
            for at in part.fixed..part.members.len() {
                let slot = self.best_member(handle, at, &open_racks);
                self.parts.members_mut(handle)[at] = slot;
                self.pin(handle.topic(), &[slot]);
                self.movable[usize::from(slot)].push(handle);
            }
            self.count_moves(handle, 1);
        }
    }

    /// Returns the best broker to join the first `chosen` members.
    fn best_member(&self, handle: Handle, chosen: usize, open_racks: &[Vec<Slot>]) -> Slot {
        let part = self.parts.get(handle);
        let members = &part.members[..chosen];
        let mut best = (usize::MAX, true, usize::MAX, Slot::MAX);
        for (at, slot) in part.options.iter().enumerate() {
            if !holds(members, *slot) {
                let in_rack = self.brokers.in_rack_of(*slot, members);
                best = best.min((in_rack, at >= part.homes.len(), self.load(*slot), *slot));
            }
        }
        if !part.is_open || matches!(best, (0, false, ..)) {
            return best.3;
        }
        // The topic's count on the best broker, once a tie has made it relevant.
        let mut of_topic = None;
        let count = |slot| self.spread.count(handle.topic(), slot);
        for rack in open_racks {
            let in_rack = self.brokers.in_rack_of(rack[0], members);
            if (in_rack, true) > (best.0, best.1) {
                continue;
            }
            for &slot in rack {
                let load = self.load(slot);
                let wins = match (in_rack, load).cmp(&(best.0, best.2)) {
                    Ordering::Less => true,
                    Ordering::Equal => {
                        let held = *of_topic.get_or_insert_with(|| count(best.3));
                        held > 0 && count(slot) < held
                    }
                    Ordering::Greater => false,
                };
                if wins && !holds(members, slot) && !holds(part.barred, slot) {
                    (best, of_topic) = ((in_rack, true, load, slot), None);
                }
            }
        }
        best.3
    }

    /// Adds a part's possible moves to the graph, or removes them if `sign` is -1. This must agree
    /// with [`Self::can_move`].
    fn count_moves(&mut self, handle: Handle, sign: i32) {
        let (part, brokers) = (self.parts.get(handle), self.brokers);
        let (members, options) = (part.members, part.options);
        let unused = options.iter().filter(|slot| !holds(members, **slot));
        let listed = members.iter().chain(part.barred).chain(unused);
        self.listed.clear();
        self.listed.extend(listed.map(|slot| Candidate {
            slot: *slot,
            rack: brokers.get(*slot).rack,
            in_rack: brokers.in_rack_of(*slot, members),
            is_home: holds(part.homes, *slot),
        }));
        let (members, others) = self.listed.split_at(members.len());
        let unused = &others[part.barred.len()..];
        for from in &members[part.fixed..] {
            let mut add = |scope, to_is_home, change: i32| {
                if change != 0 {
                    let cost = Cost::of(from.is_home, to_is_home);
                    self.graph.add(from.slot, scope, cost, sign * change);
                }
            };
            for to in unused.iter().filter(|to| from.can_reach(to)) {
                add(Scope::Broker(to.slot), to.is_home, 1);
            }
            if !part.is_open {
                continue;
            }
            let reaches_empty_racks = i32::from(from.in_rack == 1);
            add(Scope::Open, false, reaches_empty_racks);
            for (at, to) in members.iter().enumerate() {
                if members[..at].iter().all(|other| other.rack != to.rack) {
                    let change = i32::from(from.can_reach(to)) - reaches_empty_racks;
                    add(Scope::OpenInRack(to.rack), false, change);
                }
            }
            // An edge from a broker to itself is never on a cheapest path, so it can stay.
            for to in self.listed.iter().filter(|to| to.slot != from.slot) {
                if from.can_reach(to) && brokers.get(to.slot).is_open {
                    add(Scope::Broker(to.slot), false, -1);
                }
            }
        }
    }

    /// Whether a part that is movable on `from` can move along the edge.
    fn can_move(&self, handle: Handle, Edge { from, to, cost }: Edge) -> bool {
        let (part, brokers) = (self.parts.get(handle), self.brokers);
        let (members, options) = (part.members, part.options);
        ((part.is_open && brokers.get(to).is_open) || holds(options, to))
            && !holds(members, to)
            && !holds(part.barred, to)
            && Cost::of(holds(part.homes, from), holds(part.homes, to)) == cost
            && brokers.keeps_spread(members, from, to)
    }

    /// Returns the position in `movable` of a part that can move along the edge. Each search
    /// resumes where the last one ended, so that a series of moves takes one pass over the list.
    fn find(&mut self, edge: Edge) -> Option<usize> {
        if !self.graph.has(edge) {
            return None;
        }
        let movable = &self.movable[usize::from(edge.from)];
        let cursor = self.cursors[usize::from(edge.from)].min(movable.len());
        let mut positions = (cursor..movable.len()).chain(0..cursor);
        let filter = if self.graph.needs_option(edge) {
            filter_for(edge.to)
        } else {
            0
        };
        let can_move = |at: usize| movable[at].passes(filter) && self.can_move(movable[at], edge);
        let penalty = |at: usize| self.spread.penalty(movable[at].topic(), edge.from, edge.to);
        let mut end = positions.find(|at| can_move(*at))?;
        let mut best = (penalty(end), end);
        for at in positions.take(LOOKAHEAD) {
            if best.0 == 0 {
                break;
            }
            if penalty(at) < best.0 && can_move(at) {
                best = (penalty(at), at);
            }
            end = at;
        }
        self.cursors[usize::from(edge.from)] = end + 1;
        Some(best.1)
    }

    /// Moves and returns the part at `position` in the `movable` list of `from`.
    fn shift(&mut self, position: usize, from: Slot, to: Slot) -> Handle {
        let handle = self.movable[usize::from(from)].swap_remove(position);
        self.movable[usize::from(to)].push(handle);
        self.count_moves(handle, -1);
        let mut members = self.parts.members_mut(handle).iter_mut();
        if let Some(member) = members.find(|slot| **slot == from) {
            *member = to;
        }
        self.count_moves(handle, 1);
        self.loads[usize::from(from)] -= 1;
        self.spread.add(handle.topic(), from, -1);
        self.pin(handle.topic(), &[to]);
        handle
    }

    /// Moves one unit of load along the whole path, or changes nothing and returns false.
    pub(crate) fn push(&mut self, path: &[Edge]) -> bool {
        let Some((edge, rest)) = path.split_first() else {
            return true;
        };
        if !rest.iter().all(|edge| self.graph.has(*edge)) {
            return false;
        }
        let Some(position) = self.find(*edge) else {
            return false;
        };
        let handle = self.shift(position, edge.from, edge.to);
        if self.push(rest) {
            return true;
        }
        // This move took away the last option of a later edge.
        let arrived = &self.movable[usize::from(edge.to)];
        if let Some(position) = arrived.iter().rposition(|other| *other == handle) {
            self.shift(position, edge.to, edge.from);
        }
        false
    }

    /// Returns each added partition with the brokers that it has chosen.
    pub(crate) fn chosen(&self) -> impl Iterator<Item = (usize, &[Slot])> {
        let added = self.added.iter();
        added.map(|(partition, handle)| (*partition, self.parts.get(*handle).members))
    }
}
