//! Gives every partition all of its replicas, with the best rack spread.
//!
//! A full disk never costs a partition its rack spread: the partition is given up instead.

use super::layout::Layout;
use crate::brokers::Slot;
use crate::partitions::holds;
use crate::problem::Problem;

/// Returns the layout, and whether any replica was placed. Another partition may have taken the
/// only broker that suits one that is left over, so those go first in a second attempt.
pub(super) fn place<'a>(problem: &'a Problem<'a>) -> (Layout<'a>, bool) {
    let first = attempt(Layout::new(problem), &[]);
    if first.0.unplaced.is_empty() {
        return first;
    }
    let second = attempt(Layout::new(problem), &first.0.unplaced);
    if second.0.unplaced.is_empty() {
        second
    } else {
        first
    }
}

/// Places the sorted `urgent` partitions, and then the others. The largest go first, because the
/// small ones fit into what they leave.
fn attempt<'a>(mut layout: Layout<'a>, urgent: &[usize]) -> (Layout<'a>, bool) {
    let total: i128 = (0..layout.len()).map(|item| layout.size(item)).sum();
    let placer = Placer {
        open_racks: layout.brokers.open_racks(),
        average: total / layout.len().max(1) as i128,
    };
    let mut has_placed = false;
    let mut order: Vec<usize> = (0..layout.len()).rev().collect();
    order.sort_by_key(|item| urgent.binary_search(&layout.partition(*item)).is_err());
    for item in order {
        match placer.complete(&mut layout, item) {
            Some(has_changed) => has_placed |= has_changed,
            None => layout.give_up(item),
        }
    }
    layout.drop_items();
    (layout, has_placed)
}

struct Placer {
    open_racks: Vec<Vec<Slot>>,
    average: i128,
}

impl Placer {
    /// Returns whether the item changed, or `None` if a replica fits nowhere.
    fn complete(&self, layout: &mut Layout<'_>, item: usize) -> Option<bool> {
        let mut has_changed = false;
        while let Some((from, crowding)) = self.next_change(layout, item) {
            let to = self.candidates(layout, item, crowding);
            let to = to.filter(|slot| layout.has_room(item, *slot));
            let to = to.min_by_key(|slot| self.load(layout, item, *slot))?;
            layout.shift(item, from, to);
            has_changed = true;
        }
        Some(has_changed)
    }

    /// Returns a missing or crowded member, and the number of members in the best rack for it.
    fn next_change(&self, layout: &Layout<'_>, item: usize) -> Option<(Slot, usize)> {
        let (part, members) = (layout.part(item), placed(layout, item));
        let in_rack = |slot: Slot| layout.brokers.in_rack_of(slot, members);
        let best_rack =
            |below| (0..below).find(|count| self.candidates(layout, item, *count).next().is_some());
        if members.len() < part.members.len() {
            return Some((Slot::MAX, best_rack(members.len() + 1)?));
        }
        let crowded = (part.homes.iter().copied()).filter(|slot| holds(members, *slot));
        let crowded =
            crowded.max_by_key(|slot| (in_rack(*slot), self.load(layout, item, *slot)))?;
        Some((crowded, best_rack(in_rack(crowded) - 1)?))
    }

    /// Returns the brokers that could join the item in a rack with `crowding` of its members.
    fn candidates<'a>(
        &'a self,
        layout: &'a Layout<'a>,
        item: usize,
        crowding: usize,
    ) -> impl Iterator<Item = Slot> {
        let (part, members) = (layout.part(item), placed(layout, item));
        let fits = move |slot: Slot| layout.brokers.in_rack_of(slot, members) == crowding;
        let racks: &[Vec<Slot>] = if part.is_open { &self.open_racks } else { &[] };
        let open = racks.iter().filter(move |rack| fits(rack[0])).flatten();
        let homes = part.options.iter().filter(move |slot| fits(**slot));
        let barred = part.barred;
        (homes.chain(open).copied())
            .filter(move |slot| !holds(members, *slot) && !holds(barred, *slot))
    }

    /// Large replicas even out the bytes, and small ones the counts.
    fn load(&self, layout: &Layout<'_>, item: usize, slot: Slot) -> (i128, i128) {
        let (count, bytes) = (layout.count(slot).into(), layout.bytes(slot));
        if layout.size(item) > self.average {
            (bytes, count)
        } else {
            (count, bytes)
        }
    }
}

fn placed<'a>(layout: &'a Layout<'_>, item: usize) -> &'a [Slot] {
    let members = layout.part(item).members;
    &members[..members.partition_point(|slot| *slot != Slot::MAX)]
}
