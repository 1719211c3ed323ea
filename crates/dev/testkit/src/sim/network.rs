//! The simulated network. It delays, drops, duplicates and reorders messages, and can cut each
//! direction of a link separately.

use std::collections::BTreeSet;

use dmq_ids::Rng;

use super::params::{MS, Params};

/// The links that are cut, and the fault rates of the others.
#[derive(Debug)]
pub(super) struct Network {
    rng: Rng,
    cut: BTreeSet<(usize, usize)>,
    loss: u64,
    duplication: u64,
    late: u64,
    delay_max: u64,
    lost: u64,
    doubled: u64,
    delayed: u64,
}

impl Network {
    pub(super) fn new(params: &Params, rng: Rng) -> Self {
        let quiet = params.cuts.calm_network;
        Self {
            rng,
            cut: BTreeSet::new(),
            loss: if quiet { 0 } else { params.loss },
            duplication: if quiet { 0 } else { params.duplication },
            late: if quiet { 0 } else { params.late },
            delay_max: params.delay_max,
            lost: 0,
            doubled: 0,
            delayed: 0,
        }
    }

    /// Returns the delivery delays for one message: none if it is lost, two if it is duplicated.
    pub(super) fn delays(&mut self, from: usize, to: usize) -> impl Iterator<Item = u64> + use<> {
        let mut delays = [None, None];
        if !self.is_open(from, to) {
        } else if self.rng.chance(self.loss) {
            self.lost += 1;
        } else {
            delays[0] = Some(self.delay());
            if self.rng.chance(self.duplication) {
                self.doubled += 1;
                delays[1] = Some(self.delay());
            }
        }
        delays.into_iter().flatten()
    }

    /// Returns the number of lost, duplicated and late messages.
    pub(super) fn counts(&self) -> (u64, u64, u64) {
        (self.lost, self.doubled, self.delayed)
    }

    fn delay(&mut self) -> u64 {
        let usual = self.rng.between(50, self.delay_max);
        if self.rng.chance(self.late) {
            self.delayed += 1;
            usual + self.rng.between(10, 900) * MS
        } else {
            usual
        }
    }

    /// Whether the link from `from` to `to` is up.
    pub(super) fn is_open(&self, from: usize, to: usize) -> bool {
        !self.cut.contains(&(from, to))
    }

    /// Whether the next chunk of a stream arrives. A stream breaks in the cases where a message
    /// would be lost.
    pub(super) fn carries(&mut self, from: usize, to: usize) -> bool {
        self.is_open(from, to) && !self.rng.chance(self.loss)
    }

    /// Cuts a link in one direction.
    pub(super) fn cut(&mut self, from: usize, to: usize) {
        self.cut.insert((from, to));
    }

    /// Cuts all links to and from a node.
    pub(super) fn isolate(&mut self, node: usize, nodes: usize) {
        for other in (0..nodes).filter(|other| *other != node) {
            self.cut(node, other);
            self.cut(other, node);
        }
    }

    /// Restores all links.
    pub(super) fn heal(&mut self) {
        self.cut.clear();
    }

    /// Restores all links and stops dropping, duplicating and holding back messages.
    pub(super) fn calm(&mut self) {
        self.heal();
        self.loss = 0;
        self.duplication = 0;
        self.late = 0;
    }
}
