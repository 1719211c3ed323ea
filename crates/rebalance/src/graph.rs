//! The graph of possible moves between brokers, and cheapest paths in it.

use std::collections::VecDeque;

use crate::brokers::{Brokers, Slot};

/// A path's length is its cost times this, plus its number of edges, which is always smaller.
const SCALE: i32 = 1 << 11;
const _: () = assert!(crate::MAX_BROKERS < SCALE as usize);
/// The length of a path that does not exist. Adding a real length keeps it above `LONGEST`.
const MISSING: i32 = 1 << 29;
const LONGEST: i32 = MISSING / 2;

/// The effect of a move on the number of replicas that the plan copies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cost {
    /// Returns a replica to where it was.
    Saves,
    Neutral,
    Adds,
}

impl Cost {
    const CHEAPEST_FIRST: [Self; 3] = [Self::Saves, Self::Neutral, Self::Adds];

    pub(crate) fn of(from_is_home: bool, to_is_home: bool) -> Self {
        match (from_is_home, to_is_home) {
            (false, true) => Self::Saves,
            (true, false) => Self::Adds,
            _ => Self::Neutral,
        }
    }

    fn length(self) -> i32 {
        (self as i32 - 1) * SCALE + 1
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Edge {
    pub(crate) from: Slot,
    pub(crate) to: Slot,
    pub(crate) cost: Cost,
}

/// The destinations that a counter applies to.
#[derive(Clone, Copy)]
pub(crate) enum Scope {
    Open,
    OpenInRack(usize),
    Broker(Slot),
}

/// Counts the partitions that can move along each edge.
///
/// A replica can usually move to almost any broker. An edge's count is therefore the sum of three
/// scopes, and a partition only updates the exceptions: its own racks and brokers.
pub(crate) struct Graph<'a> {
    brokers: &'a Brokers,
    /// One row for each source broker, with a counter for each scope and cost.
    counts: Vec<[i32; 3]>,
    width: usize,
    /// The length of the cheapest edge between each pair of brokers, cached for searches.
    lengths: Vec<Vec<i32>>,
    /// The rows of `lengths` that are out of date.
    is_stale: Vec<bool>,
}

impl<'a> Graph<'a> {
    pub(crate) fn new(brokers: &'a Brokers) -> Self {
        let width = 1 + brokers.racks + brokers.len();
        Self {
            brokers,
            counts: vec![[0; 3]; width * brokers.len()],
            width,
            lengths: vec![Vec::new(); brokers.len()],
            is_stale: vec![true; brokers.len()],
        }
    }

    fn position(&self, from: Slot, scope: Scope) -> usize {
        let column = match scope {
            Scope::Open => 0,
            Scope::OpenInRack(rack) => 1 + rack,
            Scope::Broker(to) => 1 + self.brokers.racks + usize::from(to),
        };
        usize::from(from) * self.width + column
    }

    pub(crate) fn add(&mut self, from: Slot, scope: Scope, cost: Cost, change: i32) {
        let position = self.position(from, scope);
        self.counts[position][cost as usize] += change;
        self.is_stale[usize::from(from)] = true;
    }

    pub(crate) fn has(&self, Edge { from, to, cost }: Edge) -> bool {
        let count = |scope| self.counts[self.position(from, scope)][cost as usize];
        let broker = self.brokers.get(to);
        let mut total = count(Scope::Broker(to));
        if broker.is_open {
            total += count(Scope::Open) + count(Scope::OpenInRack(broker.rack));
        }
        total > 0
    }

    /// Whether only parts that list the destination as an option can move along the edge.
    pub(crate) fn needs_option(&self, Edge { from, to, cost }: Edge) -> bool {
        let count = |scope| self.counts[self.position(from, scope)][cost as usize];
        let broker = self.brokers.get(to);
        !broker.is_open || count(Scope::Open) + count(Scope::OpenInRack(broker.rack)) == 0
    }

    fn cheapest(&self, from: Slot, to: Slot) -> Option<Edge> {
        let mut edges = Cost::CHEAPEST_FIRST
            .into_iter()
            .map(|cost| Edge { from, to, cost });
        edges.find(|edge| self.has(*edge))
    }

    fn lengths_from(&mut self, from: Slot) -> &[i32] {
        let row = usize::from(from);
        if std::mem::take(&mut self.is_stale[row]) {
            let edges = self.brokers.iter().map(|(to, _)| self.cheapest(from, to));
            let lengths = edges.map(|edge| edge.map_or(MISSING, |edge| edge.cost.length()));
            self.lengths[row] = lengths.collect();
        }
        &self.lengths[row]
    }

    /// Finds the cheapest paths from `sources` with the Bellman-Ford algorithm. There are no
    /// negative cycles, because the assignment is the cheapest one for its loads.
    ///
    /// Ties go to the path with the fewest edges. Such a path has no shortcut, so its moves cannot
    /// conflict even if several belong to one partition.
    pub(crate) fn paths(&mut self, sources: &[Slot]) -> Paths {
        let mut lengths = vec![LONGEST; self.brokers.len()];
        let mut previous = vec![None; self.brokers.len()];
        let mut is_queued = vec![false; self.brokers.len()];
        let mut queue: VecDeque<Slot> = sources.iter().copied().collect();
        for source in sources {
            lengths[usize::from(*source)] = 0;
            is_queued[usize::from(*source)] = true;
        }
        while let Some(from) = queue.pop_front() {
            is_queued[usize::from(from)] = false;
            let (start, edges) = (lengths[usize::from(from)], self.lengths_from(from));
            // Most brokers improve no path, and this check vectorises.
            let gains = edges
                .iter()
                .zip(&lengths)
                .map(|(edge, best)| best - start - edge);
            if gains.fold(0, i32::max) == 0 {
                continue;
            }
            for (to, edge) in (0..=Slot::MAX).zip(edges) {
                let at = usize::from(to);
                if start + edge < lengths[at] {
                    (lengths[at], previous[at]) = (start + edge, Some(from));
                    if !std::mem::replace(&mut is_queued[at], true) {
                        queue.push_back(to);
                    }
                }
            }
        }
        let steps = (0..=Slot::MAX).zip(previous);
        let last_edges = steps.map(|(to, from)| self.cheapest(from?, to)).collect();
        Paths {
            lengths,
            last_edges,
        }
    }
}

/// The result of a search.
pub(crate) struct Paths {
    lengths: Vec<i32>,
    last_edges: Vec<Option<Edge>>,
}

impl Paths {
    /// Returns the total cost of the path to a broker, if there is one.
    pub(crate) fn price(&self, to: Slot) -> Option<i32> {
        let length = self.lengths[usize::from(to)];
        (length < LONGEST).then_some(length.div_euclid(SCALE))
    }

    pub(crate) fn to(&self, to: Slot) -> Vec<Edge> {
        let last = |to: Slot| self.last_edges[usize::from(to)];
        let mut path: Vec<_> = std::iter::successors(last(to), |edge| last(edge.from)).collect();
        path.reverse();
        path
    }
}
