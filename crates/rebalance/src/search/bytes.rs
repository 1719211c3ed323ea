//! Evens out bytes, and trims the copies. Both look for a step between two given brokers, among a
//! bounded sample of their replicas whose sizes are near the ideal one.

use std::cmp::Reverse;
use std::ops::ControlFlow;

use super::band::{self, Bar};
use super::layout::Step;
use super::{HARMLESS, Mode, Search};
use crate::brokers::Slot;
use crate::partitions::holds;

/// How many replicas to examine on each side of an ideal size.
const SCANNED: usize = 64;
/// How many of those that can move to consider.
const SAMPLED: usize = 8;
/// How many partners may have nothing to offer before a broker is left as it is.
const PARTNERS: usize = 32;
/// How many of the largest copies to try to avoid.
const TRIMMED: usize = 1_000;

/// Why a pair of brokers is not tried again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Failure {
    /// No step was good enough for the current pass.
    NoGain,
    /// No replica can move, usually because of racks, so later passes need not look either.
    NoMove,
}

impl Search<'_> {
    /// Repeats each pass until it finds nothing. A pass has a bar, and may or may not harm the
    /// topics and counts.
    pub(super) fn even_bytes(&mut self, passes: &[(Bar, bool)]) -> ControlFlow<Step> {
        let brokers = self.layout.brokers.len();
        let mut failures = vec![vec![None; brokers]; brokers];
        for (bar, may_harm) in passes {
            loop {
                let steps = self.steps;
                self.relieve(*bar, *may_harm, &mut failures)?;
                for failure in failures.iter_mut().flatten() {
                    failure.take_if(|failure| *failure == Failure::NoGain);
                }
                if self.steps == steps {
                    break;
                }
            }
        }
        ControlFlow::Continue(())
    }

    /// Repeatedly pairs the broker that is furthest from the mean with the opposite extreme, or
    /// with the next best partner.
    fn relieve(
        &mut self,
        bar: Bar,
        may_harm: bool,
        failures: &mut [Vec<Option<Failure>>],
    ) -> ControlFlow<Step> {
        let brokers = self.layout.brokers;
        let online = brokers.iter().filter(|(_, info)| info.is_online);
        let mut order: Vec<Slot> = online.map(|(slot, _)| slot).collect();
        let mut unsettled = order.clone();
        loop {
            let bytes = |slot: Slot| self.layout.bytes(slot);
            let excess = |slot: &Slot| self.band.excess(bar, bytes(*slot));
            let worst = unsettled.iter().copied().max_by_key(excess);
            let Some(worst) = worst.filter(|slot| excess(slot) > 0) else {
                return ControlFlow::Continue(());
            };
            order.sort_by_key(|slot| (bytes(*slot), *slot));
            let takers = order.iter().map(|to| (worst, *to));
            let givers = order.iter().rev().map(|from| (*from, worst));
            let pairs = takers.chain(givers).filter(|(from, to)| {
                brokers.get(*to).is_open && self.band.is_uneven(bar, bytes(*from), bytes(*to))
            });
            let is_over = bytes(worst) > self.band.mean;
            let pairs = pairs.filter(|(from, _)| (*from == worst) == is_over);
            let results = pairs.filter_map(|(from, to)| {
                let failure = &mut failures[usize::from(from)][usize::from(to)];
                let step = failure.map_or_else(|| self.best_step(from, to, bar, may_harm), Err);
                *failure = step.err();
                // Other racks and full disks must not hide the partners behind them.
                let is_full = self.layout.room(to) < self.band.wanted(bytes(from), bytes(to));
                let counts = failure.is_none_or(|it| it == Failure::NoGain && !is_full);
                counts.then_some(step)
            });
            match results.take(self.sample(PARTNERS)).find_map(Result::ok) {
                Some(step) => self.take(step)?,
                None => unsettled.retain(|slot| *slot != worst),
            }
        }
    }

    /// Returns the least harmful step that is a real gain, with the most progress per byte copied.
    fn best_step(&self, from: Slot, to: Slot, bar: Bar, may_harm: bool) -> Result<Step, Failure> {
        let layout = &self.layout;
        let wanted = self.band.wanted(layout.bytes(from), layout.bytes(to));
        let wanted = wanted.min(layout.room(to)).max(0);
        let outgoing: Vec<usize> = self.near(from, to, wanted, SAMPLED).collect();
        if outgoing.is_empty() {
            return Err(Failure::NoMove);
        }
        let smallest = self.smallest(to, from);
        let steps = outgoing.iter().map(|out| Step::single(*out, from, to));
        let steps = steps.flat_map(|step| self.variants(step, wanted, &smallest));
        let rated = steps.filter_map(|step| {
            let transfer = layout.transfer(step);
            if !self.band.is_gain(bar, transfer) {
                return None;
            }
            let harm = self.harm(step).max(HARMLESS);
            let spoils_named_topic = layout.tally.is_named && harm.0 > 0;
            if (harm > HARMLESS && !may_harm) || spoils_named_topic {
                return None;
            }
            // The fixed part of the cost favours one large step over many small ones.
            let cost = layout.cost(step);
            let rate =
                (self.band.progress(transfer, wanted) << 16) / (cost.max(0) + wanted / 2 + 1);
            Some(((harm, Reverse(rate), cost), step))
        });
        let best = rated.min_by_key(|(rating, _)| *rating);
        best.map(|(_, step)| step).ok_or(Failure::NoGain)
    }

    /// Returns the largest copies to their homes, alone or in exchange for a cheaper copy, wherever
    /// that harms nothing. Returns whether it changed anything.
    pub(super) fn trim(&mut self) -> bool {
        self.start(Mode::Fine);
        let steps = self.steps;
        let copied = (0..self.layout.len()).rev();
        let copied = copied.filter(|item| self.layout.is_copied(*item));
        for item in copied.take(TRIMMED).collect::<Vec<_>>() {
            while let Some(step) = self.cheapest_return(item) {
                let _ = self.take(step);
            }
        }
        self.steps > steps
    }

    fn cheapest_return(&self, item: usize) -> Option<Step> {
        let (layout, part) = (&self.layout, self.layout.part(item));
        let copies = (part.members.iter()).filter(|slot| !layout.is_home(item, **slot));
        let pairs = copies.flat_map(|from| part.options.iter().map(move |to| (*from, *to)));
        let pairs = pairs.filter(|(from, to)| layout.can_move(item, *from, *to));
        let steps = pairs.filter_map(|(from, to)| {
            let smallest = self.smallest(to, from);
            let steps = self.variants(Step::single(item, from, to), 0, &smallest);
            let steps = steps.filter(|step| layout.cost(*step) < 0 && self.harm(*step) <= HARMLESS);
            let steps =
                steps.filter(|step| self.band.allows(band::TRIM_GUARD, layout.transfer(*step)));
            steps.min_by_key(|step| layout.cost(*step))
        });
        steps.min_by_key(|step| layout.cost(*step))
    }

    /// Returns a move, and its swaps with the `smallest` items, with those that make it shift
    /// about `wanted` bytes, and with those that keep its topic spread.
    pub(super) fn variants(
        &self,
        step: Step,
        wanted: i128,
        smallest: &[usize],
    ) -> impl Iterator<Item = Step> {
        let (layout, Step { from, to, out, .. }) = (&self.layout, step);
        let ideal = layout.size(out) - wanted;
        let fitting = (ideal > 0).then(|| self.near(to, from, ideal, SAMPLED / 2));
        let scanned = if self.harm(step).0 > 0 { SCANNED } else { 0 };
        let siblings = layout.by_topic[layout.topic(out)]
            .iter()
            .take(self.sample(scanned));
        let siblings = siblings.copied().filter(move |item| {
            holds(layout.movable(*item), to) && layout.can_move(*item, to, from)
        });
        let others = smallest
            .iter()
            .copied()
            .chain(fitting.into_iter().flatten());
        let backs = std::iter::once(None)
            .chain(others.chain(siblings.take(self.sample(SAMPLED))).map(Some));
        backs.map(move |back| Step { back, ..step })
    }

    /// Returns the smallest items that can move, and some whose move would cancel a copy.
    pub(super) fn smallest(&self, from: Slot, to: Slot) -> Vec<usize> {
        let layout = &self.layout;
        let held = layout.by_broker[usize::from(from)].iter().take(4 * SCANNED);
        let returns = (held.copied())
            .filter(|item| layout.is_home(*item, to) && layout.can_move(*item, from, to));
        let smallest = self.near(from, to, 0, SAMPLED);
        smallest.chain(returns.take(SAMPLED)).collect()
    }

    /// Returns up to `count` items on each side of `size` that can move.
    fn near(&self, from: Slot, to: Slot, size: i128, count: usize) -> impl Iterator<Item = usize> {
        let layout = &self.layout;
        let held = &layout.by_broker[usize::from(from)];
        let (below, above) = held.split_at(held.partition_point(|item| layout.size(*item) < size));
        let (scanned, count) = (self.sample(SCANNED), self.sample(count));
        let can_move = move |item: &&usize| layout.can_move(**item, from, to);
        let below = below.iter().rev().take(scanned).filter(can_move);
        let above = above.iter().take(scanned).filter(can_move);
        below.take(count).chain(above.take(count)).copied()
    }
}
