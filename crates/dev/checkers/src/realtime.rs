//! Derives lower bounds on indexes from the real-time order of operations.

use crate::operation::{Moment, Operation};

/// An index that is known to be committed, and the position in the history of the operation that
/// reported it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Floor {
    pub(super) index: u64,
    pub(super) shown_by: usize,
}

/// Returns, for each operation, the highest index that any response reported before the operation
/// was sent. Runs in O(n log n).
pub(super) fn floors(history: &[Operation]) -> Vec<Option<Floor>> {
    let mut by_invocation: Vec<usize> = (0..history.len()).collect();
    by_invocation.sort_by_key(|at| history[*at].invoked);
    let mut responses: Vec<(Moment, Floor)> = history
        .iter()
        .enumerate()
        .filter_map(|(at, operation)| {
            let floor = Floor {
                index: operation.index()?,
                shown_by: at,
            };
            Some((operation.returned?, floor))
        })
        .collect();
    responses.sort_by_key(|(returned, _)| *returned);
    let mut responses = responses.into_iter().peekable();
    let (mut floor, mut floors) = (None::<Floor>, vec![None; history.len()]);
    for at in by_invocation {
        let invoked = history[at].invoked;
        while let Some((_, completed)) = responses.next_if(|(returned, _)| *returned < invoked) {
            floor = floor
                .filter(|floor| floor.index >= completed.index)
                .or(Some(completed));
        }
        floors[at] = floor;
    }
    floors
}
