//! Evens out the brokers' loads by shifting load along cheapest paths.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::assignment::Assignment;
use crate::brokers::Slot;

/// Makes the loads as even as the choices allow, at the lowest cost.
pub(crate) fn solve(assignment: &mut Assignment<'_>) {
    assignment.start();
    even_out(assignment);
    while trade_remainders(assignment) {}
}

/// Shifts load until no broker has a path to one whose load is lower by two or more. Every shift
/// lowers the sum of the squared loads, so this terminates.
fn even_out(assignment: &mut Assignment<'_>) {
    let mut unsettled: Vec<Slot> = assignment.brokers.iter().map(|(slot, _)| slot).collect();
    loop {
        unsettled.sort_by_key(|slot| (assignment.load(*slot), Reverse(*slot)));
        let Some(&source) = unsettled.last() else {
            return;
        };
        let paths = assignment.graph.paths(&[source]);
        let mut reached = unsettled.clone();
        reached.retain(|slot| paths.price(*slot).is_some());
        // Stopping at the mean avoids moves that a later round would have to undo.
        let total: usize = reached.iter().map(|slot| assignment.load(*slot)).sum();
        let (floor, ceiling) = (total / reached.len(), total.div_ceil(reached.len()));
        let before = assignment.load(source);
        for sink in reached {
            if assignment.load(source) <= floor.max(assignment.load(sink) + 1) {
                break;
            }
            let path = paths.to(sink);
            while assignment.load(source) > floor.max(assignment.load(sink) + 1)
                && assignment.load(sink) < ceiling
                && assignment.push(&path)
            {}
        }
        if assignment.load(source) == before {
            // These brokers are within one of the highest load, and no path leads out of the group.
            unsettled.retain(|slot| paths.price(*slot).is_none());
        }
    }
}

/// When the load does not divide evenly, it matters which brokers have one more than the others.
/// Passes that extra unit on wherever it saves a move, and returns whether it did.
fn trade_remainders(assignment: &mut Assignment<'_>) -> bool {
    let mut by_load: BTreeMap<usize, Vec<Slot>> = BTreeMap::new();
    for (slot, _) in assignment.brokers.iter() {
        by_load.entry(assignment.load(slot)).or_default().push(slot);
    }
    by_load.iter().any(|(load, sinks)| {
        let Some(sources) = by_load.get(&(load + 1)) else {
            return false;
        };
        let paths = assignment.graph.paths(sources);
        let saves = |sink: &&Slot| paths.price(**sink).is_some_and(|price| price < 0);
        let sink = sinks.iter().find(saves);
        sink.is_some_and(|sink| assignment.push(&paths.to(*sink)))
    })
}
