//! Chooses the history to continue, and sorts the others into its ancestors and its rivals.

use dmq_metadata::{BrokerId, Image};

use super::ancestry::is_ancestor;
use super::history::History;
use super::{Rebuild, report};
use crate::Error;

/// A history and its last state.
pub(super) struct Candidate {
    pub(super) history: History,
    pub(super) state: Image,
}

pub(super) struct Choice {
    pub(super) chosen: History,
    /// The earlier generations that the chosen history continues.
    pub(super) ancestors: Vec<Candidate>,
    pub(super) abandoned: Vec<Candidate>,
}

impl Rebuild<'_> {
    /// `histories` starts with the highest offset. `state_of` is called only if there are several.
    pub(super) fn choose(
        &self,
        mut histories: Vec<History>,
        state_of: impl Fn(&History) -> Result<Image, Error>,
    ) -> Result<Choice, Error> {
        if histories.is_empty() {
            return Err(Error("none of these brokers has any metadata".to_owned()));
        }
        if let Some(id) = self.from_broker
            && !histories.iter().any(|it| self.names(it))
        {
            return Err(Error(format!(
                "--from-broker={id}: no copy of that broker has any metadata"
            )));
        }
        if histories.len() == 1 {
            return Ok(Choice {
                chosen: histories.remove(0),
                ancestors: Vec::new(),
                abandoned: Vec::new(),
            });
        }
        let (mut rivals, mut behind) = (Vec::<Candidate>::new(), Vec::new());
        for history in histories {
            let state = state_of(&history)?;
            let candidate = Candidate { history, state };
            if rivals.iter().any(|later| self.precedes(&candidate, later)) {
                behind.push(candidate);
            } else {
                rivals.push(candidate);
            }
        }
        let named = rivals.iter().position(|it| self.names(&it.history));
        let position = named.or((rivals.len() == 1).then_some(0));
        let position = position.ok_or_else(|| Error(report::choice(&rivals)))?;
        let chosen = rivals.remove(position);
        let others = rivals.into_iter().chain(behind);
        let (ancestors, abandoned): (Vec<_>, Vec<_>) =
            others.partition(|it| self.precedes(it, &chosen));
        Ok(Choice {
            chosen: chosen.history,
            ancestors,
            abandoned,
        })
    }

    fn names(&self, history: &History) -> bool {
        self.from_broker
            .is_some_and(|id| history.brokers().contains(&BrokerId(id)))
    }

    fn precedes(&self, older: &Candidate, newer: &Candidate) -> bool {
        let (old, new) = (&older.history.newest, &newer.history.newest);
        // That quorum would have served the copy. The cause may be a confirmation that the user
        // regrets, so it does not overrule them.
        let was_accepted = self.backup.is_some_and(|backup| {
            backup.is_current_offset(new.end_offset()) && !backup.is_lost_offset(old.end_offset())
        });
        let is_whole = older
            .history
            .copies()
            .all(|it| it.end.reached <= old.end_offset());
        old.generation() < new.generation()
            && is_whole
            && ((was_accepted && !self.names(&older.history))
                || is_ancestor(&older.state, &older.history.brokers(), &newer.state))
    }
}
