//! Numbers the states of the quorum and caches their transitions. Millions of states share far
//! fewer of them, so the real code runs only once for each transition.

use std::collections::HashMap;

use crate::basics::Set;
use crate::quorum::{Input, Proposal, Quorum, Row, Summary};

/// A state of the quorum, with what the model reads from it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Handle {
    number: usize,
    pub(crate) epochs: u8,
    pub(crate) row: Row,
    pub(crate) fenced: Set,
    pub(crate) proposal: Option<Proposal>,
}

impl PartialEq for Handle {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl std::hash::Hash for Handle {
    fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
        self.number.hash(hasher);
    }
}

/// The next state and whether the partition's row has changed, as from [`Quorum::after`].
type Transition = Option<(Handle, bool)>;

#[derive(Default)]
pub(crate) struct Quorums {
    states: Vec<(Quorum, Vec<(Input, Transition)>)>,
    numbers: HashMap<Summary, usize>,
}

impl Quorums {
    pub(crate) fn add(&mut self, quorum: Quorum) -> Handle {
        let summary = quorum.summary();
        let epochs = summary.epochs;
        let (row, fenced, proposal) = (summary.row, summary.fenced, summary.proposal);
        let number = *self.numbers.entry(summary).or_insert_with(|| {
            self.states.push((quorum, Vec::new()));
            self.states.len() - 1
        });
        Handle {
            number,
            epochs,
            row,
            fenced,
            proposal,
        }
    }

    pub(crate) fn after(&mut self, from: Handle, input: Input) -> Transition {
        let (quorum, known) = &self.states[from.number];
        if let Some((_, transition)) = known.iter().find(|(other, _)| *other == input) {
            return *transition;
        }
        let next = quorum.after(input);
        let transition = next.map(|(next, has_changed)| (self.add(next), has_changed));
        self.states[from.number].1.push((input, transition));
        transition
    }

    pub(crate) fn len(&self) -> usize {
        self.states.len()
    }
}
