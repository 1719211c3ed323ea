//! Evens out the number of replicas, of one topic or in total.

use std::collections::BinaryHeap;
use std::ops::ControlFlow;

use super::band;
use super::layout::{Layout, Step};
use super::{HARMLESS, Mode, Search};
use crate::brokers::Slot;
use crate::partitions::holds;
use crate::spread::scattered;

/// How many searches for a swap may fail for one topic in one round.
const FAILED_SWAPS_MAX: usize = 32;
const FAILURES_BEFORE_ROOM_CHECK: usize = 16;

#[derive(Clone, Copy)]
pub(super) enum Scope {
    Topic(usize),
    All,
}

/// The range of a topic's replicas that counts as a broker's fair share.
#[derive(Clone, Copy, Default)]
pub(super) struct Share {
    least: i64,
    most: i64,
}

impl Share {
    /// A share is the mean of the open brokers, rounded either way. Unless the topic is named,
    /// anything within 10 % of the mean is fair too.
    pub(super) fn of_topics(layout: &Layout<'_>) -> Vec<Self> {
        let brokers = layout.brokers.open().map(|_| 1).sum::<i64>().max(1);
        let slack = i64::from(!layout.tally.is_named);
        let share = |topic| {
            let counts = layout.tally.of(topic);
            if counts.is_empty() {
                return Self::default();
            }
            let open = layout.brokers.open();
            let total: i64 = open.map(|slot| i64::from(counts[usize::from(slot)])).sum();
            let round_up = |amount: i64, by: i64| (amount + by - 1) / by;
            Self {
                least: (total / brokers).min(round_up(total * (10 - slack), brokers * 10)),
                most: round_up(total, brokers).max(total * (10 + slack) / (brokers * 10)),
            }
        };
        (0..layout.by_topic.len()).map(share).collect()
    }

    /// Returns how a move changes the squared distances from the share. Squares also even out the
    /// brokers that racks keep from reaching it.
    pub(super) fn harm(self, counts: &[u32], from: Slot, to: Slot) -> i64 {
        let penalty = |count: i64| (count - count.clamp(self.least, self.most)).pow(2);
        let change = |slot: Slot, by: i64| {
            let count = counts.get(usize::from(slot)).map(|count| i64::from(*count));
            count.map_or(0, |count| penalty(count + by) - penalty(count))
        };
        change(from, -1) + change(to, 1)
    }
}

/// What a move may cost. Each broker offers all of its replicas at one price before the next.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Price {
    /// It only redirects a copy that is already planned.
    Nothing,
    /// Its bytes have to move anyway. The order is scattered, so that small topics spread too.
    Due,
    /// Anything, smallest first.
    Any,
}

impl Price {
    /// Returns how many of a rack's emptiest brokers to consider for each replica.
    fn sinks_per_rack(self) -> usize {
        match self {
            // Few bytes are due towards the end, so most of these offers fail.
            Self::Due => 2,
            Self::Nothing | Self::Any => 8,
        }
    }
}

/// The items that a broker could give up, in ascending order of size.
#[derive(Clone, Default)]
struct Offers {
    all: Vec<usize>,
    /// Those that the plan already copies.
    copied: Vec<usize>,
}

impl Offers {
    /// Brokers that have the same partitions need different `offset`s, so that replica sets mix.
    fn queue(&self, offset: usize, is_rough: bool) -> impl Iterator<Item = (usize, Price)> {
        let Self { all, copied } = self;
        let due = scattered(if is_rough { all.len() } else { 0 });
        (copied.iter().map(|item| (*item, Price::Nothing)))
            .chain(due.map(move |at| (all[(at + offset) % all.len()], Price::Due)))
            .chain(all.iter().map(|item| (*item, Price::Any)))
    }
}

/// Orders brokers by their count in the scope, and then by the load that matters next.
type Rank = (u32, i128);

/// The state of one call of [`Search::level`].
struct Pass {
    scope: Scope,
    /// The open brokers of each rack, in ascending order.
    sinks: Vec<Vec<(Rank, Slot)>>,
    failed_swaps: usize,
}

impl Search<'_> {
    /// Repeatedly moves a replica from the fullest broker to the emptiest that can take it. Each
    /// replica is offered only once at each price, so a pass takes linear time.
    pub(super) fn level(&mut self, scope: Scope) -> ControlFlow<Step> {
        let brokers = self.layout.brokers;
        let online = brokers.iter().filter(|(_, info)| info.is_online);
        let ranked = |slot| (self.rank(scope, slot), slot);
        let mut sources: BinaryHeap<_> = online.map(|(slot, _)| ranked(slot)).collect();
        let (fullest, emptiest) = (sources.peek(), brokers.open().map(ranked).min());
        if !(fullest.zip(emptiest)).is_some_and(|(from, to)| self.helps(scope, from.1, to.1)) {
            return ControlFlow::Continue(());
        }
        let mut pass = self.pass(scope);
        let offers = self.offers(&pass);
        let queue = |(slot, offers)| Offers::queue(offers, slot, self.mode == Mode::Rough);
        let mut queues: Vec<_> = offers.iter().enumerate().map(queue).collect();
        while let Some((_, from)) = sources.pop() {
            let emptiest = pass.sinks.iter().map(|rack| rack[0]).min();
            if !emptiest.is_some_and(|(_, to)| self.helps(scope, from, to)) {
                continue;
            }
            let queue = &mut queues[usize::from(from)];
            if let Some(step) = self.first_move(&mut pass, from, queue) {
                self.take(step)?;
                self.rank_again(&mut pass, from);
                self.rank_again(&mut pass, step.to);
                sources.push((self.rank(scope, from), from));
            }
        }
        ControlFlow::Continue(())
    }

    fn pass(&self, scope: Scope) -> Pass {
        let rank = |rack: Vec<Slot>| {
            let ranked = rack.iter().map(|slot| (self.rank(scope, *slot), *slot));
            let mut ranked: Vec<_> = ranked.collect();
            ranked.sort_unstable();
            ranked
        };
        let racks = self.layout.brokers.open_racks();
        Pass {
            scope,
            sinks: racks.into_iter().map(rank).collect(),
            failed_swaps: 0,
        }
    }

    /// Lists each broker's items that could move to an emptier broker. Uneven racks or full disks
    /// rule out most items, and one pass over all of them is far faster than one for each broker.
    fn offers(&self, pass: &Pass) -> Vec<Offers> {
        let layout = &self.layout;
        // Returns each rack's emptiest broker with this much room, and the least room among those.
        let emptiest_with = |size: i128| {
            let has_room = |(_, to): &(Rank, Slot)| layout.room(*to) >= size;
            let racks = pass.sinks.iter();
            let mut sinks: Vec<_> = racks
                .filter_map(|it| it.iter().copied().find(has_room))
                .collect();
            sinks.sort_unstable();
            let room = sinks.iter().map(|(_, to)| layout.room(*to)).min();
            (sinks, room.unwrap_or(i128::MAX))
        };
        let (homes, _) = emptiest_with(i128::MIN);
        let (mut roomy, mut room) = emptiest_with(0);
        let mut offers = vec![Offers::default(); layout.brokers.len()];
        let offer = |item: usize| {
            if layout.size(item) > room {
                (roomy, room) = emptiest_with(layout.size(item));
            }
            let (part, is_copied) = (layout.part(item), layout.is_copied(item));
            let emptiest = if part.is_open { &roomy } else { &homes };
            for &from in layout.movable(item) {
                let sinks = emptiest.iter().map(|(_, to)| *to);
                let mut sinks = sinks.take_while(|to| self.helps(pass.scope, from, *to));
                if sinks.any(|to| layout.brokers.keeps_spread(part.members, from, to)) {
                    let offers = &mut offers[usize::from(from)];
                    offers.all.push(item);
                    offers.copied.extend(is_copied.then_some(item));
                }
            }
        };
        match pass.scope {
            Scope::Topic(topic) => layout.by_topic[topic].iter().copied().for_each(offer),
            Scope::All => (0..layout.len()).for_each(offer),
        }
        offers
    }

    fn rank(&self, scope: Scope, slot: Slot) -> Rank {
        let layout = &self.layout;
        match scope {
            Scope::Topic(topic) => (
                layout.tally.of(topic)[usize::from(slot)],
                layout.count(slot).into(),
            ),
            Scope::All => (layout.count(slot), layout.bytes(slot)),
        }
    }

    fn rank_again(&self, pass: &mut Pass, slot: Slot) {
        let rack_of = |slot| self.layout.brokers.get(slot).rack;
        let mut racks = pass.sinks.iter_mut();
        if let Some(rack) = racks.find(|rack| rack_of(rack[0].1) == rack_of(slot))
            && let Some(position) = rack.iter().position(|(_, other)| *other == slot)
        {
            let entry = (self.rank(pass.scope, slot), slot);
            rack.remove(position);
            rack.insert(rack.partition_point(|other| *other < entry), entry);
        }
    }

    /// Whether moving a replica makes the scope more even.
    fn helps(&self, scope: Scope, from: Slot, to: Slot) -> bool {
        match scope {
            Scope::Topic(topic) => {
                from != to && self.shares[topic].harm(self.layout.tally.of(topic), from, to) < 0
            }
            Scope::All => self.layout.count(from) > self.layout.count(to) + 1,
        }
    }

    /// Takes offers until one can move. After a few failures, it is worth finding out whether the
    /// emptier brokers are nearly full, which rules out most offers without reading them.
    fn first_move(
        &self,
        pass: &mut Pass,
        from: Slot,
        queue: impl Iterator<Item = (usize, Price)>,
    ) -> Option<Step> {
        let mut fitting = usize::MAX;
        queue.enumerate().find_map(|(failures, (item, price))| {
            if failures == FAILURES_BEFORE_ROOM_CHECK {
                let sinks = self.layout.brokers.open();
                let sinks = sinks.filter(|to| self.helps(pass.scope, from, *to));
                fitting = self.layout.fitting(sinks);
            }
            let may_fit = item < fitting || price == Price::Nothing;
            may_fit.then(|| self.best_move(pass, item, from, price))?
        })
    }

    /// Sends an item back to one of its homes if possible, and otherwise to the emptiest broker.
    fn best_move(&self, pass: &mut Pass, item: usize, from: Slot, price: Price) -> Option<Step> {
        let (layout, scope) = (&self.layout, pass.scope);
        let surplus = (layout.bytes(from) - self.band.mean).max(0);
        if (price == Price::Due && layout.size(item) > surplus)
            || !holds(layout.movable(item), from)
        {
            return None;
        }
        let part = layout.part(item);
        let can_move = |to: Slot| layout.can_move(item, from, to);
        let failed_swaps = &mut pass.failed_swaps;
        let mut step = |to| self.approve(Step::single(item, from, to), scope, price, failed_swaps);
        let homes = part.options.iter().copied();
        let homes = homes.filter(|to| can_move(*to) && self.helps(scope, from, *to));
        let home = (homes.filter_map(&mut step)).min_by_key(|step| self.rank(scope, step.to));
        if home.is_some()
            || !part.is_open
            || (price == Price::Nothing && layout.is_home(item, from))
        {
            return home;
        }
        let mut best: Option<(Rank, Step)> = None;
        for rack in &pass.sinks {
            let bound = best.map(|(rank, _)| rank);
            let is_better = |rank: Rank| bound.is_none_or(|bound| rank < bound);
            if !is_better(rack[0].0) || !layout.brokers.keeps_spread(part.members, from, rack[0].1)
            {
                continue;
            }
            let sinks = rack.iter().copied();
            let sinks =
                sinks.take_while(|(rank, to)| is_better(*rank) && self.helps(scope, from, *to));
            let mut sinks = sinks
                .filter(|(_, to)| can_move(*to))
                .take(price.sinks_per_rack());
            best = (sinks.find_map(|(rank, to)| Some((rank, step(to)?)))).or(best);
        }
        best.map(|(_, step)| step)
    }

    /// Returns the move if it harms nothing that matters more. A topic that cannot spread without
    /// upsetting the bytes swaps places with another one instead.
    fn approve(
        &self,
        step: Step,
        scope: Scope,
        price: Price,
        failed_swaps: &mut usize,
    ) -> Option<Step> {
        let layout = &self.layout;
        let due = || (self.band).due(layout.bytes(step.from), layout.bytes(step.to));
        if (price == Price::Due && layout.size(step.out) > due()) || self.harm(step) >= HARMLESS {
            return None;
        }
        let is_topic = matches!(scope, Scope::Topic(_));
        let guard = match self.mode {
            Mode::Probe => band::PROBE_GUARD,
            Mode::Rough | Mode::Fine => band::GUARD,
        };
        let is_safe = |step: &Step| self.band.allows(guard, layout.transfer(*step));
        if self.mode == Mode::Rough || (is_topic && layout.tally.is_named) || is_safe(&step) {
            return Some(step);
        }
        if !is_topic || price != Price::Any || *failed_swaps == self.sample(FAILED_SWAPS_MAX) {
            return None;
        }
        let smallest = self.smallest(step.to, step.from);
        let swaps = self.variants(step, 0, &smallest).filter(|swap| {
            let spreads_both = swap.back.is_some() && swap.legs().all(|it| self.topic_harm(it) < 0);
            is_safe(swap) || (spreads_both && self.band.keeps_level(guard, layout.transfer(*swap)))
        });
        let swaps = swaps.filter(|swap| self.harm(*swap).0 < 0);
        let swap = swaps.min_by_key(|swap| (self.harm(*swap), layout.cost(*swap)));
        *failed_swaps += usize::from(swap.is_none());
        swap
    }
}
