//! The search's state: where each replica is, and what that adds up to on each broker.

use super::band::{Band, Transfer};
use crate::Goal;
use crate::brokers::{Brokers, Slot};
use crate::partitions::{Choice, Handle, Part, Parts, holds};
use crate::problem::Problem;
use crate::tally::Tally;

/// Moves the item `out` between two brokers, and the item `back` the other way.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub(super) from: Slot,
    pub(super) to: Slot,
    pub(super) out: usize,
    pub(super) back: Option<usize>,
}

impl Step {
    pub(super) fn single(out: usize, from: Slot, to: Slot) -> Self {
        Self {
            from,
            to,
            out,
            back: None,
        }
    }

    /// Returns each item that moves, with its source and destination.
    pub(super) fn legs(self) -> impl Iterator<Item = (usize, Slot, Slot)> {
        let back = self.back.map(|item| (item, self.to, self.from));
        std::iter::once((self.out, self.from, self.to)).chain(back)
    }
}

/// A partition that takes part. Its options are its *homes*, which already hold its data.
#[derive(Clone, Copy)]
struct Item {
    partition: usize,
    bytes: u64,
    handle: Handle,
}

#[derive(Clone, Copy)]
struct Usage {
    count: u32,
    bytes: i128,
    /// The headroom minus the planned copies. A replica that leaves does not add to it, because
    /// moves run in any order, and its space is free only after its own move.
    room: i128,
}

pub(crate) struct Layout<'a> {
    problem: &'a Problem<'a>,
    pub(super) brokers: &'a Brokers,
    parts: Parts,
    /// In ascending order of size, so that a sorted list of items is sorted by size too.
    items: Vec<Item>,
    usage: Vec<Usage>,
    pub(super) tally: Tally,
    /// The items of each topic that must be spread.
    pub(super) by_topic: Vec<Vec<usize>>,
    /// The items that can move off each broker. Empty while there is no index.
    pub(super) by_broker: Vec<Vec<usize>>,
    pub(super) ignores_headroom: bool,
    /// The partitions that fit nowhere.
    pub(super) unplaced: Vec<usize>,
}

impl<'a> Layout<'a> {
    /// Partitions start on their homes if the goal prefers those. Otherwise, only their fixed
    /// members are placed.
    pub(super) fn new(problem: &'a Problem<'a>) -> Self {
        let (brokers, rows) = (&problem.brokers, &problem.cluster.rows);
        let usage = brokers.iter().map(|(_, info)| Usage {
            count: 0,
            bytes: 0,
            room: info.headroom.map_or(i128::MAX / 2, i128::from),
        });
        let mut layout = Self {
            problem,
            brokers,
            parts: Parts::default(),
            items: Vec::new(),
            usage: usage.collect(),
            tally: Tally::new(problem),
            by_topic: Vec::new(),
            by_broker: Vec::new(),
            ignores_headroom: false,
            unplaced: Vec::new(),
        };
        let mut choice = Choice::default();
        for (partition, row) in rows.iter().enumerate() {
            let (subject, bytes) = (problem.subject(partition), row.bytes.unwrap_or(0));
            let mut placed = subject.replicas;
            if problem.takes_part[partition] {
                problem.goal.describe(brokers, &subject, &mut choice);
                let handle = layout.parts.add(row.topic, &choice);
                if choice.homes == 0 {
                    placed = &choice.fixed;
                } else {
                    layout.parts.members_mut(handle).copy_from_slice(placed);
                }
                layout.items.push(Item {
                    partition,
                    bytes,
                    handle,
                });
            }
            for slot in placed {
                layout.record(row.topic, bytes, *slot, 1);
            }
        }
        // Scattering equal sizes keeps a run of steps from moving one topic only.
        let scatter = |index: usize| (index as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (layout.items).sort_unstable_by_key(|item| (item.bytes, scatter(item.partition)));
        let handles = layout.items.iter_mut().map(|item| &mut item.handle);
        layout.parts.reorder(handles);
        layout
    }

    /// Returns each partition that takes part, with the brokers that it has chosen.
    pub(crate) fn chosen(&self) -> impl Iterator<Item = (usize, &[Slot])> {
        (self.items.iter()).map(|item| (item.partition, self.parts.get(item.handle).members))
    }

    pub(crate) fn into_unplaced(self) -> Vec<usize> {
        self.unplaced
    }

    pub(super) fn len(&self) -> usize {
        self.items.len()
    }

    pub(super) fn part(&self, item: usize) -> Part<'_> {
        self.parts.get(self.items[item].handle)
    }

    pub(super) fn partition(&self, item: usize) -> usize {
        self.items[item].partition
    }

    pub(super) fn size(&self, item: usize) -> i128 {
        self.items[item].bytes.into()
    }

    pub(super) fn topic(&self, item: usize) -> usize {
        self.items[item].handle.topic()
    }

    pub(super) fn count(&self, slot: Slot) -> u32 {
        self.usage[usize::from(slot)].count
    }

    pub(super) fn bytes(&self, slot: Slot) -> i128 {
        self.usage[usize::from(slot)].bytes
    }

    pub(super) fn room(&self, slot: Slot) -> i128 {
        if self.ignores_headroom {
            return i128::MAX;
        }
        self.usage[usize::from(slot)].room
    }

    pub(super) fn band(&self) -> Band {
        let open = || self.brokers.open();
        let bytes = open().map(|slot| self.bytes(slot)).sum();
        Band::new(
            self.problem.evens_bytes.then_some(bytes),
            open().map(|slot| i128::from(self.count(slot))).sum(),
            open().map(|_| 1).sum(),
        )
    }

    /// Whether any item is too large for an open broker.
    pub(super) fn is_tight(&self) -> bool {
        let largest = self.items.last().map(|item| i128::from(item.bytes));
        (self.brokers.open()).any(|slot| Some(self.room(slot)) < largest)
    }

    /// Returns how many of the smallest items may fit on one of `brokers`.
    pub(super) fn fitting(&self, brokers: impl Iterator<Item = Slot>) -> usize {
        if matches!(self.problem.goal, Goal::ReplicationFactor(_)) {
            // Choosing another replica to drop takes no room.
            return self.len();
        }
        let room = brokers.map(|slot| self.room(slot)).max();
        (self.items).partition_point(|item| Some(i128::from(item.bytes)) <= room)
    }

    pub(super) fn is_home(&self, item: usize, slot: Slot) -> bool {
        holds(self.part(item).options, slot)
    }

    pub(super) fn has_room(&self, item: usize, slot: Slot) -> bool {
        self.size(item) <= self.room(slot) || self.is_home(item, slot)
    }

    /// Returns the members that the goal lets move.
    pub(super) fn movable(&self, item: usize) -> &[Slot] {
        let part = self.part(item);
        &part.members[part.fixed..]
    }

    /// Whether the plan copies the item so far.
    pub(super) fn is_copied(&self, item: usize) -> bool {
        (self.movable(item).iter()).any(|slot| !self.is_home(item, *slot))
    }

    /// Whether an item that can move off `from` may go to `to`.
    pub(super) fn can_move(&self, item: usize, from: Slot, to: Slot) -> bool {
        let part = self.part(item);
        !holds(part.members, to)
            && !holds(part.barred, to)
            && self.brokers.keeps_spread(part.members, from, to)
            && ((part.is_open && self.brokers.get(to).is_open) || holds(part.options, to))
            && self.has_room(item, to)
    }

    /// Returns how much more the plan copies after a step. An empty replica costs one byte.
    pub(super) fn cost(&self, step: Step) -> i128 {
        let cost = |(item, from, to)| {
            let copies = i128::from(self.is_home(item, from)) - i128::from(self.is_home(item, to));
            copies * (self.size(item) + 1)
        };
        step.legs().map(cost).sum()
    }

    pub(super) fn transfer(&self, step: Step) -> Transfer {
        let out = self.size(step.out);
        let back = step.back.map_or(0, |item| self.size(item));
        let (from, to) = (self.bytes(step.from), self.bytes(step.to));
        let (giver, receiver) = if out < back { (to, from) } else { (from, to) };
        Transfer {
            giver,
            receiver,
            shift: (out - back).abs(),
            traffic: out + back,
        }
    }

    pub(super) fn index_topics(&mut self) {
        self.by_topic = vec![Vec::new(); self.problem.cluster.topic_sizes.len()];
        for item in 0..self.len() {
            let topic = self.topic(item);
            if self.tally.spreads(topic) {
                self.by_topic[topic].push(item);
            }
        }
    }

    /// Builds or drops the index by broker, which makes each step more expensive.
    pub(super) fn index_brokers(&mut self, is_wanted: bool) {
        if !is_wanted {
            self.by_broker.clear();
        } else if self.by_broker.is_empty() {
            let mut lists = vec![Vec::new(); self.brokers.len()];
            for item in 0..self.len() {
                for slot in self.movable(item) {
                    lists[usize::from(*slot)].push(item);
                }
            }
            self.by_broker = lists;
        }
    }

    /// Replaces the member `from`, which may be the [`Slot::MAX`] of a replica that is not placed.
    pub(super) fn shift(&mut self, item: usize, from: Slot, to: Slot) {
        let mut members = self.parts.members_mut(self.items[item].handle).iter_mut();
        if let Some(member) = members.find(|slot| **slot == from) {
            *member = to;
        }
        if from != Slot::MAX {
            self.record_member(item, from, -1);
        }
        self.record_member(item, to, 1);
        if let Some(list) = self.by_broker.get_mut(usize::from(from)) {
            list.remove(list.partition_point(|other| *other < item));
        }
        if let Some(list) = self.by_broker.get_mut(usize::from(to)) {
            list.insert(list.partition_point(|other| *other < item), item);
        }
    }

    /// Returns an item to its old replicas. Call [`Self::drop_items`] with it afterwards.
    pub(super) fn give_up(&mut self, item: usize) {
        let Item {
            partition, bytes, ..
        } = self.items[item];
        let (members, fixed) = (self.part(item).members.to_vec(), self.part(item).fixed);
        for slot in members[fixed..].iter().filter(|slot| **slot != Slot::MAX) {
            self.record_member(item, *slot, -1);
        }
        let old = self.problem.before.get(partition).iter();
        for slot in old.filter(|slot| !holds(&members[..fixed], **slot)) {
            self.record(self.topic(item), bytes, *slot, 1);
        }
        self.unplaced.push(partition);
    }

    /// Removes the items that were given up, which renumbers the others.
    pub(super) fn drop_items(&mut self) {
        self.unplaced.sort_unstable();
        (self.items).retain(|item| self.unplaced.binary_search(&item.partition).is_err());
    }

    fn record_member(&mut self, item: usize, slot: Slot, sign: i32) {
        if !self.is_home(item, slot) {
            self.usage[usize::from(slot)].room -= i128::from(sign) * self.size(item);
        }
        self.record(self.topic(item), self.items[item].bytes, slot, sign);
    }

    fn record(&mut self, topic: usize, bytes: u64, slot: Slot, sign: i32) {
        let usage = &mut self.usage[usize::from(slot)];
        usage.count = usage.count.saturating_add_signed(sign);
        usage.bytes += i128::from(sign) * i128::from(bytes);
        self.tally.add(topic, slot, sign);
    }
}
